//! Calls health-check plugins, using the core crate's types.

use crate::bindings::since_v0_1_8::health_check::exports::muster::plugin::checker;
use crate::bindings::since_v0_1_8::health_probe::exports::muster::plugin::prober;
use crate::error::PluginError;
use crate::input::redaction::redact_message;
use crate::input::requests::{CheckCall, CheckInput};
use crate::input::settings_change::SettingsChange;
use crate::net::handover::Handover;
use crate::net::last_pass;
use crate::net::route::TargetRoute;
use crate::policy::call_scope::{CallScope, GrantedEndpoints, endpoints};
use crate::runtime::call::{
    self, CallFailure, CallReport, CallRequest, GuestError, GuestExport, GuestResult,
};
use crate::runtime::caller::PluginCaller;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::{HostInner, PluginSlot};
use crate::runtime::validation;
use crate::sandbox::guest_state::{CallState, GuestState, HostCall};
use crate::sandbox::probe_notes::ProbeNotes;
use crate::sandbox::probe_replay::ProbeReplay;
use crate::sandbox::world::{Exports, WrongWorld};
use crate::sanitize;
use crate::trace::TraceTape;
use futures_util::future::BoxFuture;
use muster_core::base::network::parse_ip_literal;
use muster_core::verdicts::plugin::{Descriptor, Outcome, SettingError, Settings, Target, Verdict};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;
use tokio::time::Instant;
use wasmtime::Store;

/// Maximum length in bytes of a verdict's code, and of its message and each fact's key and value.
const MAX_CODE_LEN: usize = 64;
const MAX_MESSAGE_LEN: usize = 256;
/// Maximum number of facts per verdict.
const MAX_FACTS: usize = 16;

/// Handle to a loaded health check. Follows the active version, unless obtained from a
/// [`crate::PluginVersion`].
#[derive(Clone)]
pub struct HealthCheck {
    host: Arc<HostInner>,
    version: VersionRef,
    is_test: bool,
}

/// The version that a handle calls.
#[derive(Clone)]
pub(crate) enum VersionRef {
    /// Whichever is active.
    Active(PluginSlot),
    /// A fixed version.
    Pinned(Arc<LoadedPlugin>),
}

impl VersionRef {
    fn current(&self) -> Arc<LoadedPlugin> {
        match self {
            Self::Active(slot) => slot.load_full(),
            Self::Pinned(plugin) => Arc::clone(plugin),
        }
    }
}

/// Result of one probe.
#[derive(Clone, Debug)]
pub struct CheckRun {
    /// The verdict on the target, or the error that prevented one.
    pub result: Result<Verdict, PluginError>,
    /// Duration of the call, without the time for which the node held it up.
    pub took: Duration,
    /// The guest's host calls, if tracing was requested.
    pub trace: Vec<HostCall>,
    /// The state for the next probe.
    /// It is that of the call, unless the guest saved one and returned a verdict.
    pub state: Vec<u8>,
    /// Whether the verdict holds for every instance at this address: the check is pure, and this run read
    /// neither its target's details nor a state, and saved none.
    pub is_shareable: bool,
}

impl HealthCheck {
    pub(crate) fn new(host: Arc<HostInner>, version: VersionRef) -> Self {
        Self { host, version, is_test: false }
    }

    /// Returns a handle for trying settings out.
    /// Its faults delay no target's probes, and a target's faults do not affect it.
    #[must_use]
    pub fn for_tests(self) -> Self {
        Self { is_test: true, ..self }
    }

    /// Returns the plugin's descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.version.current().descriptor)
    }

    /// Returns the keys of the settings that only an administrator or the settings file may set.
    pub fn privileged_settings(&self) -> Vec<String> {
        let plugin = self.version.current();
        let grants = &plugin.manifest.grants;
        let ports = grants.ports.iter().filter(|key| !grants.privileged_settings.contains(key));
        grants.privileged_settings.iter().chain(ports).cloned().collect()
    }

    /// Returns whether an operator has disabled the plugin, so that every call fails immediately.
    pub fn is_disabled(&self) -> bool {
        self.version.current().is_disabled()
    }

    /// Returns whether all traffic of this version passes through the host, which recording and replay need.
    pub fn is_replayable(&self) -> bool {
        !self.version.current().manifest.grants.wasi_sockets
    }

    /// Validates stored settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingError>, PluginError>> {
        Box::pin(validation::validate(&self.host, self.version.current(), settings))
    }

    /// Like [`HealthCheck::validate`], for the settings of a request, to which stricter rules may apply.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate_change<'a>(
        &'a self,
        settings: &'a Settings,
        change: SettingsChange,
    ) -> BoxFuture<'a, Result<validation::SettingsReport, PluginError>> {
        Box::pin(validation::validate_change(&self.host, self.version.current(), settings, change))
    }

    /// Runs the check on the guest threads.
    ///
    /// A timeout while the guest waits for its target is the target's failure: `failed` with the code
    /// `timed-out`. Anything else that prevents a verdict is a [`PluginError`], including a compilation
    /// on first use that takes longer than the deadline.
    pub fn check(&self, call: CheckCall) -> BoxFuture<'_, CheckRun> {
        Box::pin(async move {
            let plugin = self.version.current();
            let use_cache = self.uses_replay_cache();
            let name = Arc::clone(&plugin.name);
            let is_test = self.is_test;
            let state = call.state.clone();
            let run =
                self.host.run(&name, async move { check(&plugin, call, use_cache, is_test).await }).await;
            run.unwrap_or_else(|error| CheckRun {
                result: Err(error),
                took: Duration::ZERO,
                trace: Vec::new(),
                state,
                is_shareable: false,
            })
        })
    }

    /// Like [`HealthCheck::check`], but on the current thread, which must be a guest thread (see
    /// `PluginHost::guest_runtime`).
    #[doc(hidden)]
    pub fn check_inline(&self, call: CheckCall) -> BoxFuture<'_, CheckRun> {
        Box::pin(
            async move { check(&self.version.current(), call, self.uses_replay_cache(), self.is_test).await },
        )
    }

    /// Returns whether the probe replay cache is used. A candidate version always executes, so that it can be
    /// evaluated.
    const fn uses_replay_cache(&self) -> bool {
        matches!(self.version, VersionRef::Active(_))
    }
}

async fn check(plugin: &LoadedPlugin, call: CheckCall, use_cache: bool, is_test: bool) -> CheckRun {
    if !plugin.code.is_compiled() && tokio::time::timeout(call.deadline, plugin.compile()).await.is_err() {
        let text = "the plugin is still being compiled".to_owned();
        let plugin = plugin.name.to_string();
        let result = Err(PluginError::Overloaded { plugin, text, is_own_limit: false });
        return CheckRun {
            result,
            took: Duration::ZERO,
            trace: Vec::new(),
            state: call.state,
            is_shareable: false,
        };
    }
    // A traced call must execute the guest.
    let use_cache = use_cache && !call.trace;
    let pooled = plugin.pool.take(&call);
    let mut has_pooled = pooled.is_some();
    let replay = if use_cache {
        plugin.replay_cache.lookup(&call.settings, has_pooled)
    } else {
        ProbeReplay::Disabled
    };
    let connects_in_guest = !has_pooled && !matches!(replay, ProbeReplay::Cached(_));
    let offers_handover =
        connects_in_guest && !call.trace && !plugin.limits_own_calls() && plugin.is_short_of_instances();
    let first = CallRequest { replay, pooled, ..request(plugin, &call, is_test) };
    let mut report = if offers_handover {
        Box::pin(call_with_handover(plugin, first, &call, is_test)).await
    } else {
        call::call(plugin, first, &call).await
    };
    if let (Some(update), Ok(verdict)) = (report.cache_update.take(), &report.result) {
        plugin.replay_cache.update(&call.settings, has_pooled, update, verdict);
    }
    if let Some(pooled) = report.pooled.take() {
        if matches!(report.result, Err(CallFailure::IoTimedOut)) {
            // The pooled connection was not used: a new one timed out, and this one may be dead too.
            has_pooled = false;
        } else {
            plugin.pool_connection(&call, pooled);
        }
    }
    if report.replay_mismatch {
        if plugin.replay_cache.disable() {
            tracing::warn!(
                plugin = &*plugin.name,
                "plugin is declared pure but a probe deviated from the cached prefix; disabling its \
                 replay cache"
            );
        }
        has_pooled = false;
        // Retry with the full deadline: the lost time is not the target's fault.
        report = call::call(plugin, request(plugin, &call, is_test), &call).await;
    }
    if let Some(not_after) = report.notes.certificate_expiry.filter(|_| !is_test) {
        plugin.certificates.record(Instant::now(), call.address, &call.target, not_after);
    }
    let is_shareable = is_shareable(plugin, &report);
    let result = match report.result {
        Ok(verdict) => Ok(verdict),
        Err(CallFailure::IoTimedOut) if has_pooled => Ok(stale_connection_verdict(report.took)),
        Err(CallFailure::IoTimedOut) => Ok(timeout_verdict(report.took)),
        Err(CallFailure::EndpointTimedOut) => Err(plugin.endpoint_timed_out(report.took)),
        Err(CallFailure::Plugin(error)) => Err(error),
    };
    let result = result.map(|mut verdict| {
        redact_message(&plugin.descriptor, &call.settings, &mut verdict.message);
        explain(verdict, &call.target, &report.scope, &report.notes, report.denial_hint.as_deref())
    });
    if let Ok(verdict) = &result {
        plugin.meter.record_verdict(verdict.outcome);
        let tcp_peer = report.scope.route().and_then(|route| route.tcp_peer);
        if let Some(peer) = tcp_peer.filter(|_| verdict.outcome.is_pass() && !call.is_mock) {
            last_pass::record(&call.target.address, peer);
        }
    }
    CheckRun {
        result,
        took: report.took,
        trace: report.trace,
        state: report.saved_state.unwrap_or(call.state),
        is_shareable,
    }
}

/// See [`CheckRun::is_shareable`].
pub(crate) fn is_shareable(plugin: &LoadedPlugin, report: &CallReport<Verdict>) -> bool {
    let has_verdict = matches!(report.result, Ok(_) | Err(CallFailure::IoTimedOut));
    has_verdict && plugin.replay_cache.is_pure() && !report.notes.is_specific
}

/// Runs a check that gives up its instance if its target is slow to accept.
async fn call_with_handover(
    plugin: &LoadedPlugin,
    first: CallRequest,
    call: &CheckCall,
    is_test: bool,
) -> CallReport<Verdict> {
    let started = Instant::now();
    let (offer, handed_over) = oneshot::channel();
    let first = CallRequest { handover: Some(Box::new(Handover::Offered(offer))), ..first };
    let attempt = tokio::select! {
        report = call::call(plugin, first, call) => return report,
        Ok(attempt) = handed_over => attempt,
    };
    let notes = ProbeNotes { is_specific: attempt.is_specific, ..ProbeNotes::default() };
    let finished = match attempt.finish(&plugin.shared.io_watch).await {
        Some(Ok(finished)) => finished,
        Some(Err(_)) => {
            plugin.meter.record_call(started.elapsed());
            let report = CallReport::without_guest(Err(CallFailure::IoTimedOut), started.elapsed());
            return CallReport { notes, ..report };
        }
        None => return call::capped_report(plugin, started.elapsed()),
    };
    // It gets the full deadline, because the rest may be too short to start an instance.
    let second = CallRequest { handover: Some(Box::new(finished)), ..request(plugin, call, is_test) };
    call::call(plugin, second, call).await
}

/// Runs a recorded or replayed check.
pub(crate) async fn call_with_tape(
    plugin: &LoadedPlugin,
    call: &CheckCall,
    tape: TraceTape,
    reuse: bool,
) -> CallReport<Verdict> {
    call::call(plugin, CallRequest { tape: Some(tape), reuse, ..request(plugin, call, false) }, call).await
}

fn request(plugin: &LoadedPlugin, call: &CheckCall, is_test: bool) -> CallRequest {
    let caller = if is_test {
        PluginCaller::for_test(&call.settings)
    } else {
        PluginCaller::for_check(&call.target, &call.settings, &plugin.manifest.grants.privileged_settings)
    };
    CallRequest {
        tenant: plugin.tenant(&call.target.namespace),
        caller,
        scope: CallScope::Target(
            TargetRoute::new(call.address, call.other_addresses.clone(), call.is_mock),
            extra_endpoints(plugin, &call.settings),
        ),
        deadline: call.deadline,
        settings: Some(Arc::clone(&call.settings)),
        secrets: plugin.sealed.for_call(&call.settings),
        trace: call.trace,
        check_input: Some(CheckInput {
            target: Arc::clone(&call.target),
            settings: Arc::clone(&call.settings),
            descriptor: Arc::clone(&plugin.descriptor),
            sealed: plugin.sealed.clone(),
            state: call.state.clone(),
            ports_setting: plugin.manifest.grants.ports.clone(),
            is_address_only: plugin.manifest.instances.address_only,
        }),
        ..CallRequest::default()
    }
}

/// Returns the URLs besides the target that the check may fetch, subject to host grants. `None` for most
/// checks.
fn extra_endpoints(plugin: &LoadedPlugin, settings: &Settings) -> Option<Arc<GrantedEndpoints>> {
    let keys = &plugin.manifest.grants.fetch;
    let build = || endpoints(keys, keys, &plugin.descriptor.with_defaults(settings));
    (!keys.is_empty()).then(build)
}

/// Adds what only the host knows to a verdict: a denial, its own trouble, or the address behind a failure.
pub(crate) fn explain(
    verdict: Verdict,
    target: &Target,
    scope: &CallScope,
    notes: &ProbeNotes,
    denial: Option<&str>,
) -> Verdict {
    if let Some(denial) = denial {
        return after_denial(verdict, denial);
    }
    if let Some(trouble) = &notes.trouble {
        return trouble.excuse(verdict);
    }
    let is_failure = matches!(verdict.outcome, Outcome::Failed | Outcome::FailedNow);
    let describe = |route: &TargetRoute| route.describe(parse_ip_literal(&target.address).is_none());
    let Some(place) = scope.route().filter(|_| is_failure).and_then(describe) else { return verdict };
    let suffix = format!(" ({})", sanitize::one_line(&place, MAX_MESSAGE_LEN / 2));
    let message = sanitize::one_line(&verdict.message, MAX_MESSAGE_LEN - suffix.len()) + &suffix;
    Verdict { message: message.trim_start().to_owned(), ..verdict }
}

/// Returns the verdict of a probe during which the host denied something. Its failure says nothing about the
/// target, so it becomes inconclusive and names the denial. A target that passed regardless is healthy.
fn after_denial(verdict: Verdict, denial: &str) -> Verdict {
    /// Leaves room for the denial.
    const MAX_OWN_MESSAGE_LEN: usize = 80;
    let code = match verdict.outcome {
        Outcome::Passed | Outcome::Warning => return verdict,
        Outcome::Inconclusive => verdict.code,
        Outcome::Failed | Outcome::FailedNow => "denied".to_owned(),
    };
    let message = format!(
        "{} (denied by the node: {denial})",
        sanitize::one_line(&verdict.message, MAX_OWN_MESSAGE_LEN)
    );
    let message = sanitize::one_line(message.trim_start(), MAX_MESSAGE_LEN);
    Verdict { outcome: Outcome::Inconclusive, code, message, facts: verdict.facts }
}

/// A pooled connection may have died silently. It has been dropped, so the next probe is conclusive.
fn stale_connection_verdict(took: Duration) -> Verdict {
    let message = format!(
        "no response within {} ms on a reused connection; the next check reconnects",
        took.as_millis()
    );
    Verdict::from_host(Outcome::Inconclusive, "old-connection", message)
}

pub(crate) fn timeout_verdict(took: Duration) -> Verdict {
    let message = format!("no response within {} ms", took.as_millis());
    Verdict::from_host(Outcome::Failed, "timed-out", message)
}

impl GuestExport for CheckCall {
    type Output = Verdict;

    async fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        let result = match exports {
            Exports::Prober(exports) => {
                exports.muster_plugin_prober().call_probe(store).await?.map(Verdict::from)
            }
            Exports::Checker(exports) => {
                let settings = plugin.guest_settings(&self.settings);
                let Target { address, port, namespace, group, service, cluster, metadata } = &*self.target;
                let metadata: Vec<_> =
                    metadata.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
                let target = checker::Target {
                    address,
                    port: *port,
                    namespace,
                    group,
                    service,
                    cluster,
                    metadata: &metadata,
                };
                exports.muster_plugin_checker().call_check(store, target, &settings).await?.map(Verdict::from)
            }
            _ => return Err(WrongWorld.into()),
        };
        Ok(result.map_err(GuestError::from))
    }

    fn cached_output(&self, call: &mut CallState) -> Option<Verdict> {
        let (verdict, pooled) = call.replay.cached_verdict()?;
        if pooled.is_some() {
            call.pooled = pooled;
        }
        Some(verdict)
    }
}

/// Both worlds define identical but distinct verdict types.
macro_rules! verdict {
    ($wit:ident) => {
        impl From<$wit::Verdict> for Verdict {
            fn from(verdict: $wit::Verdict) -> Self {
                let outcome = match verdict.outcome {
                    $wit::Outcome::Passed => Outcome::Passed,
                    $wit::Outcome::Warning => Outcome::Warning,
                    $wit::Outcome::Failed => Outcome::Failed,
                    $wit::Outcome::FailedNow => Outcome::FailedNow,
                    $wit::Outcome::Inconclusive => Outcome::Inconclusive,
                };
                truncate_verdict(outcome, &verdict.code, &verdict.message, verdict.facts)
            }
        }
    };
}

verdict!(checker);
verdict!(prober);

fn truncate_verdict(outcome: Outcome, code: &str, message: &str, facts: Vec<(String, String)>) -> Verdict {
    let truncate =
        |(key, value)| (sanitize::truncate(key, MAX_MESSAGE_LEN), sanitize::truncate(value, MAX_MESSAGE_LEN));
    Verdict {
        outcome,
        code: sanitize::one_line(code, MAX_CODE_LEN),
        message: sanitize::one_line(message, MAX_MESSAGE_LEN),
        facts: facts.into_iter().take(MAX_FACTS).map(truncate).collect(),
    }
}
