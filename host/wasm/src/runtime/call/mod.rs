//! Executes one plugin call, from acquiring a permit to classifying the outcome.

mod faults;
mod report;
mod request;

pub(crate) use faults::capped_report;
pub use report::CallCost;
pub(crate) use report::{CallFailure, CallReport};
pub(crate) use request::{CallRequest, DescribeCall, GuestError, GuestExport, GuestResult, ValidateCall};

use super::circuit_breaker::CallOutcome;
use super::plugin::{GuestInstance, LoadedPlugin, OutOfCpu};
use crate::PluginError;
use crate::call_clock::{self, MAX_DELAY, thread_cpu_time, timeout_at};
use crate::imports::{dial, probe_prefix};
use crate::net::connection::ConnectMode;
use crate::net::route::TargetRoute;
use crate::sandbox::guest_state::{CallState, FinishedCall};
use crate::sandbox::probe_replay::{PrefixMismatch, ProbeReplay};
use crate::sandbox::wasi::{DialledPeers, SocketPolicy};
use crate::trace::RecordedTimeout;
use faults::{
    attribute_to_denial, attribute_to_shortage, guest_error, instantiation_error, late_response_error,
    overloaded, report_backtrace, starved, trap_error,
};
use muster_core::verdicts::plugin::PluginKind;
use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Tenant of instances that serve recorded or replayed calls. Not a valid namespace name.
const TAPE_TENANT: &str = "on a tape";

/// Executes a call and records its outcome. Must run on the guest runtime.
pub(crate) async fn call<E: GuestExport>(
    plugin: &LoadedPlugin,
    request: CallRequest,
    export: &E,
) -> CallReport<E::Output> {
    // Return the pooled connection for the next call.
    let reject = |error: PluginError, pooled| {
        plugin.meter.record_failure(&error, Duration::ZERO);
        CallReport { pooled, ..CallReport::not_started(error) }
    };
    // Compilation does not count towards the deadline.
    if let Err(error) = plugin.compile().await {
        return reject(error, request.pooled);
    }
    let arrived = Instant::now();
    if request.tape.is_some() {
        // The usual limits apply to a recorded or replayed call, but its outcome is not counted.
        return match acquire_permits(plugin, arrived, request.deadline).await {
            Ok(permits) => call_on_clock(plugin, request, Some(permits), export).await,
            Err(error) => CallReport::not_started(error),
        };
    }
    let admitted = match plugin.admit(arrived, request.caller) {
        Ok(admitted) => admitted,
        Err(error) => return reject(error, request.pooled),
    };
    // A cached prefix needs no instance, so its permits are acquired afterwards.
    let waits_in_host = matches!(request.replay, ProbeReplay::Cached(_)) && !plugin.limits_own_calls();
    let permits = if waits_in_host {
        None
    } else {
        match acquire_permits(plugin, arrived, request.deadline).await {
            Ok(permits) => Some(permits),
            Err(error) => return reject(error, request.pooled),
        }
    };
    let report = call_on_clock(plugin, request, permits, export).await;
    let ended = Instant::now();
    match &report.result {
        Ok(_) | Err(CallFailure::IoTimedOut) => {
            plugin.meter.record_call(report.took);
            admitted.finish(CallOutcome::Success, ended);
        }
        Err(CallFailure::EndpointTimedOut) => {
            plugin.meter.record_failure(&plugin.endpoint_timed_out(report.took), report.took);
            admitted.finish(CallOutcome::Neutral, ended);
        }
        Err(_) if report.replay_mismatch => {
            admitted.finish(CallOutcome::Neutral, ended);
        }
        Err(CallFailure::Plugin(error)) => {
            plugin.meter.record_failure(error, report.took);
            if !error.counts_toward_quarantine(plugin.kind()) {
                admitted.finish(CallOutcome::Neutral, ended);
            } else if admitted.fail(&report.scope, cpu_permille(plugin, error, report.cost.cpu_time), ended) {
                drop(plugin.clear_caches());
            }
            tracing::debug!(plugin = &*plugin.name, code = error.code(), %error, "plugin call failed");
        }
    }
    report
}

/// Returns the share of its CPU limit that a failed call has used. Replacing its instance takes an epoch too.
fn cpu_permille(plugin: &LoadedPlugin, error: &PluginError, used: Duration) -> u16 {
    if matches!(error, PluginError::Cpu { .. } | PluginError::Deadline { .. }) {
        return 1000;
    }
    let share = (used.as_millis() + 1) * 1000 / plugin.manifest.cpu().as_millis().max(1);
    u16::try_from(share).unwrap_or(u16::MAX)
}

/// Acquires a per-plugin and a global permit.
async fn acquire_permits(
    plugin: &LoadedPlugin,
    arrived: Instant,
    timeout: Duration,
) -> Result<[SemaphorePermit<'_>; 2], PluginError> {
    let per_plugin = &plugin.permits;
    let global = &plugin.shared.in_flight;
    if let Ok(per_plugin) = per_plugin.try_acquire()
        && let Ok(global) = global.try_acquire()
    {
        return Ok([per_plugin, global]);
    }
    // The wait for an instance is not the target's fault.
    let _hold = call_clock::hold();
    let expires_at = arrived + timeout;
    let per_plugin = acquire_permit(per_plugin, expires_at).await;
    let per_plugin = per_plugin.ok_or_else(|| PluginError::Overloaded {
        plugin: plugin.name.to_string(),
        text: "the plugin's limit of in-flight calls is reached".to_owned(),
        is_own_limit: true,
    })?;
    let global = acquire_permit(global, expires_at).await;
    let global =
        global.ok_or_else(|| overloaded(plugin, "the global limit of in-flight calls is reached"))?;
    Ok([per_plugin, global])
}

async fn acquire_permit(semaphore: &Semaphore, expires_at: Instant) -> Option<SemaphorePermit<'_>> {
    // The semaphores are never closed.
    tokio::time::timeout_at(expires_at, semaphore.acquire()).await.ok()?.ok()
}

/// Runs a health check on a clock of its own. Other kinds judge no target, and keep to real time.
async fn call_on_clock<E: GuestExport>(
    plugin: &LoadedPlugin,
    request: CallRequest,
    permits: Option<[SemaphorePermit<'_>; 2]>,
    export: &E,
) -> CallReport<E::Output> {
    let cap = request.deadline + MAX_DELAY;
    let running = pin!(call_with_limits(plugin, request, permits, export));
    if plugin.kind() != PluginKind::HealthCheck {
        return running.await;
    }
    call_clock::run(&plugin.shared.io_watch, cap, running).await.unwrap_or_else(|| capped_report(plugin, cap))
}

async fn call_with_limits<E: GuestExport>(
    plugin: &LoadedPlugin,
    request: CallRequest,
    permits: Option<[SemaphorePermit<'_>; 2]>,
    export: &E,
) -> CallReport<E::Output> {
    let deadline = plugin.manifest.limits.deadline.map_or(request.deadline, |max| max.min(request.deadline));
    let started = call_clock::now();
    let expires_at = started + deadline;
    let tape = request.tape;
    let reuse = request.reuse;
    let mut call = CallState::new(&plugin.manifest, request.scope, expires_at, request.trace, tape.clone());
    call.settings = request.settings;
    call.secrets = request.secrets;
    call.check_input = request.check_input;
    if let Some(cpu) = request.cpu {
        call.ticks = u32::try_from(cpu.as_millis()).unwrap_or(u32::MAX);
    }
    // A check's clock stands while it computes, so its deadline limits the computation separately.
    let deadline_ticks = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
    let deadline_limits_cpu = plugin.kind() == PluginKind::HealthCheck && deadline_ticks <= call.ticks;
    if deadline_limits_cpu {
        call.ticks = deadline_ticks;
    }
    let may_share = tape.is_none() || reuse;
    call.replay = request.replay;
    call.pooled = request.pooled;
    call.handover = request.handover;
    // Whether a slow target left the guest little time.
    let mut target_was_slow = false;
    if matches!(call.replay, ProbeReplay::Cached(_)) {
        // Wait for the target without occupying an instance.
        let prefix_result = timeout_at(expires_at, Box::pin(probe_prefix::run_prefix(&mut call))).await;
        let early_result = if prefix_result.is_err() {
            call.notes.trouble = None;
            Some(Err(CallFailure::IoTimedOut))
        } else {
            export.cached_output(&mut call).map(Ok)
        };
        if let Some(result) = early_result {
            let report = CallReport::without_guest(result, call_clock::guest_now() - started);
            return CallReport { pooled: call.pooled, scope: call.scope, notes: call.notes, ..report };
        }
        target_was_slow = call.remaining() < deadline / 2;
    }
    let _permits = match permits {
        Some(permits) => permits,
        None => match acquire_permits(plugin, Instant::now(), deadline).await {
            Ok(permits) => permits,
            Err(error) => return CallReport::not_started(error),
        },
    };
    if plugin.manifest.grants.wasi_sockets
        && call.scope.route().is_some_and(TargetRoute::has_several_addresses)
    {
        // The guest connects by itself, and would wait for a silent address, so the name resolves to one that
        // accepts. If none does, the guest finds that out too.
        let _ = Box::pin(dial::connect_target(&mut call, Some(deadline / 2), ConnectMode::ProbePort)).await;
    }
    let _running = plugin.shared.ticker.running();
    // An instance that has replayed a tape must not serve live calls.
    let tenant = if reuse { Some(TAPE_TENANT.into()) } else { request.tenant };
    let mut guest = if may_share { plugin.take_idle(tenant.as_deref()) } else { None };
    // Boxed because the future is large and would be copied once per enclosing function.
    let running = Box::pin(run(plugin, &mut guest, call, tenant, export));
    let mut busy = Duration::ZERO;
    let call_result = if tape.is_some() {
        timeout_at(expires_at, measure_busy_time(running, &mut busy)).await
    } else {
        timeout_at(expires_at, running).await
    };
    let now = Instant::now();
    let took = (call_clock::guest_now() - started).max(busy);
    let Some(mut guest) = guest else {
        let Ok(Err(error)) = call_result else {
            return CallReport::without_guest(Err(starved(plugin)), took);
        };
        let failure = CallFailure::Plugin(instantiation_error(plugin, &error));
        let backtrace = report_backtrace(plugin, &error, &failure, tape.is_some());
        return CallReport { backtrace, ..CallReport::without_guest(Err(failure), took) };
    };
    let missed_deadline =
        || CallFailure::Plugin(PluginError::Deadline { plugin: plugin.name.to_string(), after: deadline });
    let waiting = guest.store.data().call.waiting;
    let on_endpoint = guest.store.data().call.on_endpoint;
    // A timeout of another endpoint says nothing about the check's target.
    let timeout_failure =
        || if on_endpoint { CallFailure::EndpointTimedOut } else { CallFailure::IoTimedOut };
    let stderr = |guest: &GuestInstance| guest.store.data().stderr.summary();
    let replay_mismatch = matches!(&call_result, Ok(Err(error)) if error.is::<PrefixMismatch>());
    let mut backtrace = Vec::new();
    let mut result = match call_result {
        Ok(Ok(Ok(output))) => Ok(output),
        Ok(Ok(Err(trouble))) => Err(CallFailure::Plugin(guest_error(plugin, trouble))),
        Ok(Err(error)) if error.is::<RecordedTimeout>() => Err(timeout_failure()),
        Ok(Err(error)) => {
            let failure = if error.is::<OutOfCpu>() && deadline_limits_cpu {
                missed_deadline()
            } else {
                CallFailure::Plugin(trap_error(plugin, &error, stderr(&guest)))
            };
            if !replay_mismatch {
                backtrace = report_backtrace(plugin, &error, &failure, tape.is_some());
            }
            Err(failure)
        }
        Err(_) if waiting => Err(timeout_failure()),
        Err(_) if target_was_slow => Err(CallFailure::Plugin(late_response_error(plugin))),
        Err(_) if was_starved(plugin, &guest.store.data().call, deadline_ticks) => Err(starved(plugin)),
        Err(_) => Err(socket_timeout(&guest).unwrap_or_else(missed_deadline)),
    };
    if let Some(tape) = &tape {
        tape.scan_log(&guest.store.data().stderr.contents());
    } else if let Err(CallFailure::Plugin(
        PluginError::Trap { text, .. } | PluginError::Fault { message: text, .. },
    )) = &mut result
    {
        guest.store.data().call.redact_message(text);
    }
    let mut cost = CallCost { cpu_time: busy, ..cost(plugin, &guest) };
    if tape.is_none() {
        let used = guest.store.data().call.used_ticks;
        plugin.meter.record_usage(used.into(), cost.memory);
        cost.cpu_time = Duration::from_millis(used.into());
    }
    let FinishedCall { scope, trace, denial, cache_update, pooled, saved_state, mut notes } =
        guest.store.data_mut().end_call();
    if result.is_ok() && may_share {
        plugin.release_instance(guest, now);
    }
    // A failed guest may have left the connection in any state.
    let pooled = pooled.filter(|_| result.is_ok());
    let saved_state = saved_state.filter(|_| result.is_ok());
    let denial_hint = denial.as_ref().map(ToString::to_string);
    // The outcome of a recorded call must not depend on host state, which a replay does not consult.
    let result = match denial.filter(|denial| denial.is_missing_grant() && tape.is_none()) {
        Some(denial) => result.map_err(|failure| attribute_to_denial(&denial, failure)),
        None if tape.is_none() => {
            result.map_err(|failure| attribute_to_shortage(plugin, notes.trouble.as_ref(), failure))
        }
        None => result,
    };
    if matches!(result, Err(CallFailure::IoTimedOut)) {
        notes.trouble = None;
    }
    CallReport {
        result,
        took,
        trace,
        scope,
        cost,
        denial_hint,
        cache_update,
        pooled,
        saved_state,
        replay_mismatch,
        notes,
        backtrace,
    }
}

/// Returns whether a call that ran out of real time mostly waited for a thread. The timeout polls it once
/// more: a guest with work to do then runs until a tick makes it yield, and a sleeping one does not.
fn was_starved(plugin: &LoadedPlugin, call: &CallState, deadline_ticks: u32) -> bool {
    plugin.kind() != PluginKind::HealthCheck
        && call.yielded_at >= Some(call.deadline)
        && call.used_ticks < deadline_ticks / 2
}

/// Measures the CPU time spent polling `running`. Real time would include the time for which the thread was
/// preempted.
async fn measure_busy_time<F: Future>(mut running: std::pin::Pin<Box<F>>, busy: &mut Duration) -> F::Output {
    poll_fn(|context| {
        let started = thread_cpu_time();
        let polled = running.as_mut().poll(context);
        *busy += thread_cpu_time().saturating_sub(started);
        polled
    })
    .await
}

/// Classifies the timeout of a guest that was waiting on WASI sockets. Returns `None` if it was not waiting
/// for a known peer.
fn socket_timeout(guest: &GuestInstance) -> Option<CallFailure> {
    let state = guest.store.data();
    match state.sockets.as_ref()?.dialled() {
        DialledPeers::None => None,
        DialledPeers::Target => Some(CallFailure::IoTimedOut),
        DialledPeers::Others => Some(CallFailure::EndpointTimedOut),
    }
}

/// Returns the resources used by the call.
fn cost(plugin: &LoadedPlugin, guest: &GuestInstance) -> CallCost {
    let state = guest.store.data();
    let limits = &plugin.manifest.limits;
    CallCost {
        cpu_time: Duration::ZERO,
        memory: state.memory.used(),
        traffic: limits.traffic.saturating_sub(state.call.traffic),
        connections: [Some(state.call.connections), state.sockets.as_ref().map(SocketPolicy::remaining)]
            .into_iter()
            .flatten()
            .map(|remaining| limits.connections.saturating_sub(remaining))
            .fold(0, u32::saturating_add),
    }
}

async fn run<E: GuestExport>(
    plugin: &LoadedPlugin,
    slot: &mut Option<Box<GuestInstance>>,
    call: CallState,
    tenant: Option<Box<str>>,
    export: &E,
) -> GuestResult<E::Output> {
    let guest = match slot {
        Some(guest) => {
            guest.store.data_mut().begin_call(call);
            // The previous call's epoch deadline has passed (pitfall 6).
            guest.store.set_epoch_deadline(1);
            guest
        }
        None => slot.insert(plugin.instantiate(call, tenant).await?),
    };
    export.call(plugin, &mut guest.store, &guest.exports).await
}
