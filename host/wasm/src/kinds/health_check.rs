//! A health check, in core's words.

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

/// Bytes of a verdict's code, of its message and of a fact's key or value.
const CODE: usize = 64;
const MESSAGE: usize = 256;
/// Whose instances those are that serve calls on a tape: no namespace has such a name.
const TAPED: &str = "on a tape";
/// Facts of one verdict.
const FACTS: usize = 16;

/// A loaded health check. Follows the plugin's newest version, unless it is that of a [`crate::PluginVersion`].
#[derive(Clone)]
pub struct HealthCheck {
    host: Arc<HostInner>,
    of: Of<CheckWorld>,
}

/// How a check ended.
#[derive(Clone, Debug)]
pub struct CheckRun {
    /// a verdict on the target, or what kept the plugin from giving one
    pub result: Result<Verdict, PluginError>,
    /// wall time of the call, without the wait for a place
    pub took: Duration,
    /// what the guest asked of the host, when that was wanted
    pub trace: Vec<HostCall>,
}

impl HealthCheck {
    pub(crate) fn new(host: Arc<HostInner>, of: Of<CheckWorld>) -> Self {
        Self { host, of }
    }

    /// What the plugin says it is.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.of.current().descriptor)
    }

    /// Whether an operator called it off: every call ends at once, without an answer.
    pub fn is_called_off(&self) -> bool {
        self.of.current().is_called_off()
    }

    /// What is wrong with the settings: first by the schema, then by the plugin itself. Secrets are not shown to it.
    ///
    /// # Errors
    /// [`PluginError`]: the plugin could not be asked, or broke.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingProblem>, PluginError>> {
        Box::pin(async move { validation::validate(&self.host, self.of.current(), settings).await })
    }

    /// Runs the check on the guests' threads.
    ///
    /// A call whose time is up while the guest waits for its target is the target's failure: `failed` with the code
    /// `timed-out`. Everything else that keeps the guest from a verdict is a [`PluginError`].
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

    /// [`HealthCheck::check`] on the caller's threads, which must be the guests' (see `PluginHost::guest_runtime`).
    #[doc(hidden)]
    pub fn check_here(&self, call: CheckCall) -> BoxFuture<'_, CheckRun> {
        Box::pin(async move { check(&self.of.current(), call, self.learns()).await })
    }

    /// Whether what was learnt of checks is made use of. A version that is on trial has to show what it does.
    const fn learns(&self) -> bool {
        matches!(self.of, Of::Newest(_))
    }
}

async fn check(plugin: &Plugin<CheckWorld>, call: CheckCall, learns: bool) -> CheckRun {
    // who wants to see what the guest asks sees it ask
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
            // nobody asked on it: it was a new connection that is silent, and this one may be dead as well
            has_kept = false;
        } else {
            plugin.keep(&call, kept);
        }
    }
    if report.otherwise {
        if plugin.openings.give_up() {
            tracing::warn!(
                plugin = &*plugin.name,
                "its checks are not pure, as its manifest says: one began otherwise"
            );
        }
        has_kept = false;
        // with all of its time: what was lost is not the target's fault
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

/// The same for the plugin's author.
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
        // an instance that a tape has answered is for nobody else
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

/// The URLs beyond the target that it may ask, as far as their places are allowed; none for most checks.
fn urls(plugin: &Plugin<CheckWorld>, settings: &Settings) -> Option<Arc<Endpoints>> {
    let keys = &plugin.manifest.grants.fetch;
    let named = || endpoints(keys, keys, &plugin.descriptor.with_defaults(settings));
    (!keys.is_empty()).then(named)
}

/// An old connection may lead nowhere by now, without anybody saying so. It is gone, so the next check is not in doubt.
fn silent(took: Duration) -> Verdict {
    let message = format!(
        "no answer within {} ms on the connection of an earlier check; the next one makes a new one",
        took.as_millis()
    );
    Verdict::of_host(Outcome::Inconclusive, "old-connection", message)
}

fn timed_out(took: Duration) -> Verdict {
    let message = format!("no answer within {} ms", took.as_millis());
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

/// Both worlds have the same words for it, each as types of its own.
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
