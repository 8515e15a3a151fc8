//! Calls health-check plugins, using the core crate's types.

mod fault_injection;

pub use fault_injection::Fooled;

use crate::bindings::since_v0_1_4::health_check::exports::muster::plugin::checker;
use crate::bindings::since_v0_1_4::health_probe::exports::muster::plugin::prober;
use crate::error::PluginError;
use crate::input::requests::{CheckCall, Question};
use crate::input::sealed_secrets::lower;
use crate::policy::call_scope::{Endpoints, Reach, endpoints};
use crate::runtime::call::{self, Export, Failure, Report, Request, Trouble};
use crate::runtime::circuit_breaker::Party;
use crate::runtime::plugin::Plugin;
use crate::runtime::registry::{HostInner, Of};
use crate::runtime::validation;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::guest_state::{CallState, GuestState, HostCall};
use crate::sandbox::probe_replay::Opening;
use crate::sandbox::world::{CheckExports, CheckWorld};
use crate::sanitize;
use crate::trace::Tape;
use futures_util::future::BoxFuture;
use muster_core::plugin::{Descriptor, Outcome, SettingProblem, Settings, Target, Verdict};
use std::{sync::Arc, time::Duration};
use wasmtime::Store;

/// Maximum length in bytes of a verdict's code, and of its message and each fact's key and value.
const CODE: usize = 64;
const MESSAGE: usize = 256;
/// Tenant of instances that serve recorded or replayed calls. Not a valid namespace name.
const TAPED: &str = "on a tape";
/// Maximum number of facts per verdict.
const FACTS: usize = 16;

/// Handle to a loaded health check. Follows the active version, unless obtained from a
/// [`crate::PluginVersion`].
#[derive(Clone)]
pub struct HealthCheck {
    host: Arc<HostInner>,
    of: Of<CheckWorld>,
}

/// Result of one probe.
#[derive(Clone, Debug)]
pub struct CheckRun {
    /// The verdict on the target, or the error that prevented one.
    pub result: Result<Verdict, PluginError>,
    /// Wall-clock time of the call, excluding the wait for a permit.
    pub took: Duration,
    /// The guest's host calls, if tracing was requested.
    pub trace: Vec<HostCall>,
}

impl HealthCheck {
    pub(crate) fn new(host: Arc<HostInner>, of: Of<CheckWorld>) -> Self {
        Self { host, of }
    }

    /// Returns the plugin's descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.of.current().descriptor)
    }

    /// Returns whether an operator has disabled the plugin, so that every call fails immediately.
    pub fn is_called_off(&self) -> bool {
        self.of.current().is_called_off()
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingProblem>, PluginError>> {
        Box::pin(async move { validation::validate(&self.host, self.of.current(), settings).await })
    }

    /// Runs the check on the guest threads.
    ///
    /// A timeout while the guest waits for its target is the target's failure: `failed` with the code
    /// `timed-out`. Anything else that prevents a verdict is a [`PluginError`].
    pub fn check(&self, call: CheckCall) -> BoxFuture<'_, CheckRun> {
        Box::pin(async move {
            let (plugin, learns) = (self.of.current(), self.learns());
            let name = Arc::clone(&plugin.name);
            let run = self.host.run(&name, async move { check(&plugin, call, learns).await }).await;
            run.unwrap_or_else(|error| CheckRun {
                result: Err(error),
                took: Duration::ZERO,
                trace: Vec::new(),
            })
        })
    }

    /// Like [`HealthCheck::check`], but on the current thread, which must be a guest thread (see
    /// `PluginHost::guest_runtime`).
    #[doc(hidden)]
    pub fn check_here(&self, call: CheckCall) -> BoxFuture<'_, CheckRun> {
        Box::pin(async move { check(&self.of.current(), call, self.learns()).await })
    }

    /// Returns whether the probe replay cache is used. A candidate version always executes, so that it can be
    /// evaluated.
    const fn learns(&self) -> bool {
        matches!(self.of, Of::Newest(_))
    }
}

async fn check(plugin: &Plugin<CheckWorld>, call: CheckCall, learns: bool) -> CheckRun {
    // A traced call must execute the guest.
    let learns = learns && !call.trace;
    let kept = plugin.kept(&call);
    let mut has_kept = kept.is_some();
    let opening = if learns { plugin.openings.of(&call.settings, has_kept) } else { Opening::None };
    let mut report = ask(plugin, &call, opening, kept, None, false).await;
    if let (Some(learnt), Ok(verdict)) = (report.learnt.take(), &report.result) {
        plugin.openings.learn(&call.settings, has_kept, learnt, verdict);
    }
    if let Some(kept) = report.kept.take() {
        if matches!(report.result, Err(Failure::OutsideTooSlow)) {
            // The pooled connection was not used: a new one timed out, and this one may be dead too.
            has_kept = false;
        } else {
            plugin.keep(&call, kept);
        }
    }
    if report.otherwise {
        if plugin.openings.give_up() {
            tracing::warn!(
                plugin = &*plugin.name,
                "plugin is declared pure but a probe deviated from the cached prefix; disabling its replay cache"
            );
        }
        has_kept = false;
        // Retry with the full deadline: the lost time is not the target's fault.
        report = ask(plugin, &call, Opening::None, None, None, false).await;
    }
    let result = match report.result {
        Ok(verdict) => Ok(verdict),
        Err(Failure::OutsideTooSlow) if has_kept => Ok(silent(report.took)),
        Err(Failure::OutsideTooSlow) => Ok(timed_out(report.took)),
        Err(Failure::EndpointTooSlow) => Err(plugin.endpoint_timed_out(report.took)),
        Err(Failure::Plugin(error)) => Err(error),
    };
    if let Ok(verdict) = &result {
        plugin.meter.judged(verdict.outcome);
    }
    CheckRun { result, took: report.took, trace: report.trace }
}

/// Runs a recorded or replayed check.
pub(crate) async fn taped(
    plugin: &Plugin<CheckWorld>,
    call: CheckCall,
    tape: Tape,
    reuse: bool,
) -> Report<Verdict> {
    ask(plugin, &call, Opening::None, None, Some(tape), reuse).await
}

async fn ask(
    plugin: &Plugin<CheckWorld>,
    call: &CheckCall,
    opening: Opening,
    kept: Option<Kept>,
    tape: Option<Tape>,
    reuse: bool,
) -> Report<Verdict> {
    let request = Request {
        // An instance that has replayed a tape must not serve live calls.
        realm: if reuse { Some(TAPED.into()) } else { plugin.realm(&call.target.namespace) },
        party: Party::of(&call.target.namespace, &call.target.group, &call.target.service),
        reach: Reach::Target(call.reach, urls(plugin, &call.settings)),
        deadline: call.deadline,
        cpu: None,
        settings: Some(Arc::clone(&call.settings)),
        unsealed: plugin.sealed.of_call(&call.settings),
        trace: call.trace,
        tape,
        reuse,
        opening,
        kept,
        question: Some(Question {
            target: Arc::clone(&call.target),
            settings: Arc::clone(&call.settings),
            descriptor: Arc::clone(&plugin.descriptor),
            sealed: plugin.sealed.clone(),
        }),
    };
    let export = Check { target: &call.target, settings: &call.settings, plugin };
    call::call(plugin, request, &export).await
}

/// Returns the URLs besides the target that the check may fetch, subject to host grants. `None` for most
/// checks.
fn urls(plugin: &Plugin<CheckWorld>, settings: &Settings) -> Option<Arc<Endpoints>> {
    let keys = &plugin.manifest.grants.fetch;
    let named = || endpoints(keys, keys, &plugin.descriptor.with_defaults(settings));
    (!keys.is_empty()).then(named)
}

/// A pooled connection may have died silently. It has been dropped, so the next probe is conclusive.
fn silent(took: Duration) -> Verdict {
    let message = format!(
        "no response within {} ms on a reused connection; the next check reconnects",
        took.as_millis()
    );
    Verdict::of_host(Outcome::Inconclusive, "old-connection", message)
}

fn timed_out(took: Duration) -> Verdict {
    let message = format!("no response within {} ms", took.as_millis());
    Verdict::of_host(Outcome::Failed, "timed-out", message)
}

struct Check<'a> {
    target: &'a Target,
    settings: &'a Settings,
    plugin: &'a Plugin<CheckWorld>,
}

impl Export<CheckWorld> for Check<'_> {
    type Answer = Verdict;

    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &CheckExports,
    ) -> wasmtime::Result<Result<Verdict, Trouble>> {
        let answer = match exports {
            CheckExports::Prober(exports) => {
                exports.muster_plugin_prober().call_probe(store).await?.map(Verdict::from)
            }
            CheckExports::Checker(exports) => {
                let settings = lower(&self.plugin.descriptor, &self.plugin.sealed, self.settings);
                let Target { address, port, namespace, group, service, cluster, metadata } = self.target;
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
        };
        Ok(answer.map_err(Trouble::from))
    }

    fn again(&self, call: &mut CallState) -> Option<Verdict> {
        let (verdict, kept) = call.opening.judged()?;
        if kept.is_some() {
            call.kept = kept;
        }
        Some(verdict)
    }
}

/// Both worlds define identical but distinct verdict types.
macro_rules! verdict {
    ($wit:ident) => {
        impl From<$wit::Verdict> for Verdict {
            fn from(said: $wit::Verdict) -> Self {
                let outcome = match said.outcome {
                    $wit::Outcome::Passed => Outcome::Passed,
                    $wit::Outcome::Warning => Outcome::Warning,
                    $wit::Outcome::Failed => Outcome::Failed,
                    $wit::Outcome::FailedNow => Outcome::FailedNow,
                    $wit::Outcome::Inconclusive => Outcome::Inconclusive,
                };
                bounded(outcome, &said.code, &said.message, said.facts)
            }
        }
    };
}

verdict!(checker);
verdict!(prober);

fn bounded(outcome: Outcome, code: &str, message: &str, facts: Vec<(String, String)>) -> Verdict {
    let fit = |(key, value)| (sanitize::cut(key, MESSAGE), sanitize::cut(value, MESSAGE));
    Verdict {
        outcome,
        code: sanitize::one_line(code, CODE),
        message: sanitize::one_line(message, MESSAGE),
        facts: facts.into_iter().take(FACTS).map(fit).collect(),
    }
}
