//! Executes one plugin call, from acquiring a permit to classifying the outcome.

mod faults;
mod report;
mod request;

pub use report::Cost;
pub(crate) use report::{Failure, Report};
pub(crate) use request::{Describe, Export, Request, Trouble, Validate};

use super::circuit_breaker::End;
use super::engine::TICK;
use super::plugin::{Guest, Plugin};
use crate::PluginError;
use crate::imports::first_step;
use crate::sandbox::guest_state::{CallState, Scene};
use crate::sandbox::probe_replay::{Opening, Otherwise};
use crate::sandbox::wasi::Dialled;
use crate::sandbox::world::World;
use crate::trace::HeldUp;
use faults::{broke, cannot_begin, for_want_of, overloaded, too_late, troubled};
use std::future::poll_fn;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

/// Executes a call and records its outcome. Must run on the guest runtime.
pub(crate) async fn call<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    export: &E,
) -> Report<E::Answer> {
    let arrived = Instant::now();
    if request.tape.is_some() {
        return tried(plugin, request, arrived, export).await;
    }
    // Return the pooled connection for the next call.
    let refused = |error: PluginError, kept| {
        plugin.meter.failed(&error, Duration::ZERO);
        Report { kept, ..Report::not_begun(error) }
    };
    let admitted = match plugin.admit(arrived, request.party) {
        Ok(admitted) => admitted,
        Err(error) => return refused(error, request.kept),
    };
    let (_permits, began) = match permits(plugin, arrived, request.deadline).await {
        Ok(permits) => permits,
        Err(error) => return refused(error, request.kept),
    };
    let report = bounded(plugin, request, began, export).await;
    let ended = began + report.took;
    match &report.result {
        Ok(_) | Err(Failure::OutsideTooSlow) => {
            plugin.meter.answered(report.took);
            admitted.ended(End::Good, ended);
        }
        Err(Failure::EndpointTooSlow) => {
            plugin.meter.failed(&plugin.endpoint_timed_out(report.took), report.took);
            admitted.ended(End::Neither, ended);
        }
        Err(_) if report.otherwise => {
            admitted.ended(End::Neither, ended);
        }
        Err(Failure::Plugin(error)) => {
            plugin.meter.failed(error, report.took);
            let end = if error.counts_against(W::KIND) { End::Fault } else { End::Neither };
            if admitted.ended(end, ended) {
                drop(plugin.forget());
            }
            tracing::debug!(plugin = &*plugin.name, code = error.code(), %error, "plugin call failed");
        }
    }
    report
}

/// Executes a recorded or replayed call. The usual limits apply, but the outcome is not counted.
async fn tried<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    arrived: Instant,
    export: &E,
) -> Report<E::Answer> {
    let (_permits, began) = match permits(plugin, arrived, request.deadline).await {
        Ok(permits) => permits,
        Err(error) => return Report::not_begun(error),
    };
    bounded(plugin, request, began, export).await
}

/// Acquires a per-plugin and a global permit. Returns them with the time of acquisition.
async fn permits<W: World>(
    plugin: &Plugin<W>,
    arrived: Instant,
    within: Duration,
) -> Result<([SemaphorePermit<'_>; 2], Instant), PluginError> {
    let (own, any) = (&plugin.permits, &plugin.core.in_flight);
    if let Ok(own) = own.try_acquire()
        && let Ok(any) = any.try_acquire()
    {
        return Ok(([own, any], arrived));
    }
    let ends = arrived + within;
    let own = permit(own, ends).await;
    let own = own.ok_or_else(|| overloaded(plugin, "the plugin's limit of in-flight calls is reached"))?;
    let any = permit(any, ends).await;
    let any = any.ok_or_else(|| overloaded(plugin, "the global limit of in-flight calls is reached"))?;
    Ok(([own, any], Instant::now()))
}

async fn permit(semaphore: &Semaphore, ends: Instant) -> Option<SemaphorePermit<'_>> {
    // The semaphores are never closed.
    timeout_at(ends, semaphore.acquire()).await.ok()?.ok()
}

async fn bounded<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    began: Instant,
    export: &E,
) -> Report<E::Answer> {
    let deadline =
        plugin.manifest.limits.deadline.map_or(request.deadline, |most| most.min(request.deadline));
    let ends = began + deadline;
    let (tape, reuse) = (request.tape, request.reuse);
    let mut call = CallState::new(&plugin.manifest, request.reach, ends, request.trace, tape.clone());
    (call.settings, call.unsealed, call.question) = (request.settings, request.unsealed, request.question);
    if let Some(cpu) = request.cpu {
        call.ticks = u32::try_from(cpu.as_millis()).unwrap_or(u32::MAX);
    }
    let may_share = tape.is_none() || reuse;
    let ticks = call.ticks;
    (call.opening, call.kept) = (request.opening, request.kept);
    // Whether a slow target left the guest little time.
    let mut was_late = false;
    if matches!(call.opening, Opening::Known(_)) {
        // Wait for the target without occupying an instance.
        let opened = timeout_at(ends, Box::pin(first_step::play(&mut call))).await;
        let judged = if opened.is_err() {
            Some(Err(Failure::OutsideTooSlow))
        } else {
            export.again(&mut call).map(Ok)
        };
        if let Some(result) = judged {
            let report = Report::without_guest(result, Instant::now() - began);
            return Report { kept: call.kept, ..report };
        }
        was_late = began.elapsed() > deadline / 2;
    }
    let _running = plugin.core.ticker.running();
    let mut guest = if may_share { plugin.take_idle(request.realm.as_deref()) } else { None };
    // Boxed because the future is large and would be copied once per enclosing function.
    let running = Box::pin(run(plugin, &mut guest, call, request.realm, export));
    let mut busy = Busy::default();
    let end = if tape.is_some() || plugin.manifest.grants.wasi_sockets {
        timeout_at(ends, measured(running, &mut busy)).await
    } else {
        timeout_at(ends, running).await
    };
    let now = Instant::now();
    let took = now - began;
    let Some(mut guest) = guest else {
        let error = match end {
            Err(_) if was_late => too_late(plugin),
            Ok(Err(error)) => cannot_begin(plugin, error),
            Ok(Ok(_)) | Err(_) => PluginError::Deadline { plugin: plugin.name.to_string(), after: deadline },
        };
        return Report::without_guest(Err(Failure::Plugin(error)), took);
    };
    let (waiting, elsewhere) = (guest.store.data().call.waiting, guest.store.data().call.elsewhere);
    // A timeout of another endpoint says nothing about the check's target.
    let too_slow = || if elsewhere { Failure::EndpointTooSlow } else { Failure::OutsideTooSlow };
    let said = |guest: &Guest<W>| guest.store.data().stderr.text();
    let otherwise = matches!(&end, Ok(Err(error)) if error.is::<Otherwise>());
    let result = match end {
        Ok(Ok(Ok(answer))) => Ok(answer),
        Ok(Ok(Err(trouble))) => Err(Failure::Plugin(troubled(plugin, trouble))),
        Ok(Err(error)) if error.is::<HeldUp>() => Err(too_slow()),
        Ok(Err(error)) => Err(Failure::Plugin(broke(plugin, error, said(&guest)))),
        Err(_) if waiting => Err(too_slow()),
        Err(_) if was_late => Err(Failure::Plugin(too_late(plugin))),
        Err(_) => Err(by_itself(&guest, busy, took).unwrap_or_else(|| {
            Failure::Plugin(PluginError::Deadline { plugin: plugin.name.to_string(), after: deadline })
        })),
    };
    if let Some(tape) = &tape {
        tape.logged(&guest.store.data().stderr.whole());
    }
    let cost = Cost { computing: busy.total, ..cost(plugin, &guest) };
    if tape.is_none() {
        let used = ticks.saturating_sub(guest.store.data().call.ticks);
        plugin.meter.used(used.into(), cost.memory);
    }
    let Scene { reach, trace, refusal, learnt, kept } = guest.store.data_mut().end();
    if result.is_ok() && may_share {
        plugin.give_back(guest, now);
    }
    // A failed guest may have left the connection in any state.
    let kept = kept.filter(|_| result.is_ok());
    let refused = refusal.as_ref().map(ToString::to_string);
    // The outcome of a recorded call must not depend on host state, which a replay does not consult.
    let result = match refusal.filter(|refusal| refusal.is_grant() && tape.is_none()) {
        Some(refusal) => result.map_err(|failure| for_want_of(&refusal, failure)),
        None => result,
    };
    Report { result, took, trace, reach, cost, refused, learnt, kept, otherwise }
}

/// Time a call spent running rather than waiting.
#[derive(Clone, Copy, Default)]
struct Busy {
    total: Duration,
    /// Duration of the most recent poll.
    last: Duration,
}

impl Busy {
    /// Returns whether a timed-out guest was waiting. The timeout polls it once more: a waiting guest returns
    /// at once, while one that is computing or starved of a thread runs until the next tick.
    fn was_waiting(self, took: Duration) -> bool {
        self.last < TICK / 8 && self.total < took / 2
    }
}

/// Measures the time spent polling `running`.
async fn measured<F: Future>(mut running: std::pin::Pin<Box<F>>, busy: &mut Busy) -> F::Output {
    poll_fn(|context| {
        let began = Instant::now();
        let polled = running.as_mut().poll(context);
        busy.last = began.elapsed();
        busy.total += busy.last;
        polled
    })
    .await
}

/// Classifies the timeout of a guest that was waiting on WASI sockets. Returns `None` if it was not waiting
/// for a known peer.
fn by_itself<W: World>(guest: &Guest<W>, busy: Busy, took: Duration) -> Option<Failure> {
    match guest.store.data().sockets.as_ref().filter(|_| busy.was_waiting(took))?.dialled() {
        Dialled::Nobody => None,
        Dialled::Target => Some(Failure::OutsideTooSlow),
        Dialled::Others => Some(Failure::EndpointTooSlow),
    }
}

/// Returns the resources used by the call.
fn cost<W: World>(plugin: &Plugin<W>, guest: &Guest<W>) -> Cost {
    let (state, limits) = (guest.store.data(), &plugin.manifest.limits);
    Cost {
        computing: Duration::ZERO,
        memory: state.memory.used(),
        traffic: limits.traffic.saturating_sub(state.call.traffic),
        connections: limits.connections.saturating_sub(state.call.connections),
    }
}

async fn run<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    slot: &mut Option<Box<Guest<W>>>,
    call: CallState,
    realm: Option<Box<str>>,
    export: &E,
) -> wasmtime::Result<Result<E::Answer, Trouble>> {
    let guest = match slot {
        Some(guest) => {
            guest.store.data_mut().begin(call);
            // The previous call's epoch deadline has passed (pitfall 6).
            guest.store.set_epoch_deadline(1);
            guest
        }
        None => slot.insert(plugin.instantiate(call, realm).await?),
    };
    export.call(&mut guest.store, &guest.exports).await
}
