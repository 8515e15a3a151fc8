//! Executes the probes that the naming loop schedules and submits their results.
//!
//! Concurrency limits and queueing are decided by the naming loop. Failures that are not the target's fault
//! (a missing, broken or rejected plugin, an unreadable secret) are inconclusive.

pub(crate) mod busy_gate;
pub(crate) mod pacing;
mod test_prober;
mod trial;

pub(crate) use test_prober::MAX_QUEUED_PROBES;
pub use test_prober::TestProber;

use crate::naming::NamingHandle;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use muster_base::tasks::Tasks;
use muster_core::Millis;
use muster_core::base::targets::TargetAllowList;
use muster_core::model::service::CheckerSettings;
use muster_core::naming::{ProbeJob, ProbeReport, TargetId};
use muster_core::verdicts::plugin::{Descriptor, Outcome, PluginKind, Settings, Target, Verdict};
use muster_rollout::ActiveTrials;
use muster_settings::plugin_secrets::{SecretGrants, SecretStore};
use muster_wasm::{CheckCall, HealthCheck, PluginError, PluginHost, resolve_target};
use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use trial::{ObservedProbe, Trial};

/// Maximum number of cached resolved settings. When it is reached, the cache is cleared.
const MAX_CACHED_SETTINGS: usize = 1_024;
/// The code of a call that the node was too busy for.
pub(crate) const OVERLOADED: &str = "plugin.overloaded";

// The naming state keeps whatever a plugin may save.
const _: () = assert!(muster_wasm::MAX_STATE_BYTES == muster_core::naming::MAX_SAVED_STATE_BYTES);

/// The dependencies of a probe.
#[derive(Clone)]
pub struct ProbeContext {
    /// The plugin host.
    pub plugins: PluginHost,
    /// Resolves secret references in settings.
    pub secrets: SecretStore,
    /// Candidate versions, which run for some of the targets.
    pub trials: ActiveTrials,
    /// The target allow-list.
    pub targets: Arc<TargetAllowList>,
}

/// Starts the probe executor on the guest threads, which saves two cross-thread wakeups per probe.
pub fn start(
    tasks: &Tasks,
    context: ProbeContext,
    naming: NamingHandle,
    mut jobs: mpsc::Receiver<Box<ProbeJob>>,
) {
    let guest_runtime = context.plugins.guest_runtime();
    tasks.spawn_on("probes", &guest_runtime, |stop| async move {
        let shared = Arc::new((naming.clone(), context.plugins.clone()));
        let mut runner = ProbeRunner::new(context);
        let mut running = JoinSet::new();
        loop {
            tokio::select! {
                Some(result) = running.join_next() => result?,
                job = jobs.recv() => match job {
                    Some(job) => {
                        naming.check_lateness().observe(Duration::from_millis(job.lateness.0));
                        let id = job.id;
                        let checker = job.checker.clone();
                        let run = runner.run(*job);
                        if let Some(shadow) = run.shadow {
                            running.spawn(shadow);
                        }
                        running.spawn(run_and_report(shared.clone(), id, checker, run.report));
                    }
                    None => return Ok(()),
                },
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

async fn run_and_report(
    shared: Arc<(NamingHandle, PluginHost)>,
    id: TargetId,
    checker: Arc<CheckerSettings>,
    probe: BoxFuture<'static, (TargetId, ProbeReport)>,
) {
    let (naming, plugins) = &*shared;
    let on_idle = async {
        // It fails only if the loop has stopped, which is logged below.
        let _ = naming.deliver(move |naming, now| naming.mark_probe_idle(now, id)).await;
    };
    let (_, report) = pacing::run(plugins, &checker.kind, probe, on_idle).await;
    if naming.complete_probe(id, report).await.is_err() {
        tracing::warn!("failed to deliver probe result to the naming loop");
    }
}

/// Resolved settings, with the descriptor and grants used to resolve them: another version may have other
/// secrets, and grants can be revoked.
type ResolvedSettingsCache =
    HashMap<Arc<CheckerSettings>, (Arc<Descriptor>, Arc<SecretGrants>, Arc<Settings>)>;

/// Runs probes and caches their resolved settings.
pub(crate) struct ProbeRunner {
    context: ProbeContext,
    settings: ResolvedSettingsCache,
    /// The cache for versions on trial.
    trial_settings: ResolvedSettingsCache,
}

/// A probe that is ready to run.
struct PendingProbe {
    report: BoxFuture<'static, (TargetId, ProbeReport)>,
    /// Shadow calls and recording, which the report does not wait for.
    shadow: Option<BoxFuture<'static, ()>>,
}

/// A health check version with its resolved settings and target allow-list.
#[derive(Clone)]
struct CheckVersion {
    check: HealthCheck,
    settings: Arc<Settings>,
    targets: Arc<TargetAllowList>,
}

impl ProbeRunner {
    pub(crate) fn new(context: ProbeContext) -> Self {
        Self { context, settings: HashMap::new(), trial_settings: HashMap::new() }
    }

    /// Runs one probe on request, with the active version. The future must be polled on the guest threads.
    pub(crate) fn probe(
        &mut self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
        state: Vec<u8>,
    ) -> impl Future<Output = ProbeReport> + Send + use<> {
        let active =
            self.active(&checker).map(|active| CheckVersion { check: active.check.for_tests(), ..active });
        catch_panic(async move {
            match active {
                Ok(active) => active.check(&target, timeout, &state).await.report(),
                Err(report) => report,
            }
        })
    }

    /// Returns the active version of a check.
    ///
    /// # Errors
    /// Returns the inconclusive report for the probe.
    fn active(&mut self, checker: &Arc<CheckerSettings>) -> Result<CheckVersion, ProbeReport> {
        let kind = &checker.kind;
        let check = self
            .context
            .plugins
            .health_check(kind)
            .ok_or_else(|| inconclusive("plugin.missing", format!("unknown health check {kind}")))?;
        let settings = resolve(&mut self.settings, &self.context.secrets, &check.descriptor(), checker)?;
        Ok(CheckVersion { check, settings, targets: self.context.targets.clone() })
    }

    fn run(&mut self, job: ProbeJob) -> PendingProbe {
        let active = match self.active(&job.checker) {
            Ok(active) => active,
            Err(report) => return PendingProbe::finished(job.id, report),
        };
        let Some(calls) = self.context.trials.calls(PluginKind::HealthCheck, &job.checker.kind) else {
            return PendingProbe::active_only(active, job);
        };
        let trial = self.context.trials.get(PluginKind::HealthCheck, &job.checker.kind).and_then(|state| {
            let check =
                if state.is_probation() { &state.baseline } else { &state.candidate }.health_check()?;
            // A missing secret was already reported, during validation or for the active version. A version
            // that lacks a setting is no baseline for this check.
            let settings =
                resolve(&mut self.trial_settings, &self.context.secrets, &check.descriptor(), &job.checker)
                    .ok()?;
            let other = CheckVersion { check, settings, targets: active.targets.clone() };
            let shadow = state.shadow_permit(&job, || self.context.plugins.has_spare_capacity());
            Some(Trial { state, other, shadow })
        });
        ObservedProbe { job, active, plugins: self.context.plugins.clone(), calls, trial }.start()
    }
}

/// Resolves the secrets in a check's settings, using the cache.
///
/// # Errors
/// Returns the inconclusive report if a secret is unavailable, or if the version lacks a setting.
fn resolve(
    cache: &mut ResolvedSettingsCache,
    secrets: &SecretStore,
    descriptor: &Arc<Descriptor>,
    checker: &Arc<CheckerSettings>,
) -> Result<Arc<Settings>, ProbeReport> {
    let granted = secrets.granted();
    if let Some((cached_descriptor, cached_grants, settings)) = cache.get(checker)
        && Arc::ptr_eq(cached_descriptor, descriptor)
        && Arc::ptr_eq(cached_grants, &granted)
    {
        return Ok(settings.clone());
    }
    ensure_declared(descriptor, &checker.settings)?;
    let resolved = secrets.resolve_granted(descriptor, &checker.settings);
    let settings = Arc::new(resolved.map_err(|error| inconclusive("settings.secret", error.to_string()))?);
    if cache.len() >= MAX_CACHED_SETTINGS {
        cache.clear();
    }
    cache.insert(checker.clone(), (descriptor.clone(), granted, settings.clone()));
    Ok(settings)
}

/// Fails for a setting of another version, as after an automatic rollback. This version would ignore it, and
/// for example fail every server that needs the password.
fn ensure_declared(descriptor: &Descriptor, settings: &Settings) -> Result<(), ProbeReport> {
    let is_declared = |key: &String| descriptor.settings.iter().any(|spec| spec.key == *key);
    let Some(key) = settings.keys().find(|key| !is_declared(key)) else { return Ok(()) };
    let message = format!(
        "{} {} has no setting '{key}': change the check, or install a version that has it",
        descriptor.name, descriptor.version
    );
    Err(inconclusive("settings.unknown", message))
}

impl PendingProbe {
    fn new(id: TargetId, report: impl Future<Output = ProbeReport> + Send + 'static) -> Self {
        let report = Box::pin(async move { (id, catch_panic(report).await) });
        Self { report, shadow: None }
    }

    fn finished(id: TargetId, report: ProbeReport) -> Self {
        Self::new(id, std::future::ready(report))
    }

    fn active_only(active: CheckVersion, job: ProbeJob) -> Self {
        Self::new(job.id, async move { active.check(&job.target, job.timeout, &job.state).await.report() })
    }
}

/// Turns a panic in a host function into an inconclusive report. It says nothing about the target and must
/// not stop the node.
async fn catch_panic(report: impl Future<Output = ProbeReport>) -> ProbeReport {
    let panicked = |_| inconclusive("plugin.trap", "a host function panicked".to_owned());
    AssertUnwindSafe(report).catch_unwind().await.unwrap_or_else(panicked)
}

/// The outcome of calling one version.
#[derive(Clone)]
enum CheckAttempt {
    /// Not called, because the target has no usable address.
    Unresolved(Verdict, Millis),
    /// The result and duration of the call, and the state for the next probe.
    Called { result: Result<Verdict, PluginError>, elapsed: Duration, state: Vec<u8>, is_shareable: bool },
}

impl CheckAttempt {
    /// An unusable address and an overloaded node are the same for all instances. Repeating the probe for
    /// each would multiply the load.
    fn is_shareable(&self) -> bool {
        match self {
            Self::Unresolved(..) => true,
            Self::Called { result: Err(error), .. } => error.code() == OVERLOADED,
            Self::Called { is_shareable, .. } => *is_shareable,
        }
    }

    fn report(self) -> ProbeReport {
        let is_shareable = self.is_shareable();
        match self {
            Self::Unresolved(verdict, elapsed) => {
                ProbeReport { verdict, duration: elapsed, state: None, is_shareable }
            }
            Self::Called { result, elapsed, state, .. } => {
                let elapsed = Millis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
                let verdict = result.unwrap_or_else(|error| {
                    tracing::debug!(error = &error as &dyn std::error::Error, "health check call failed");
                    Verdict::from_host(Outcome::Inconclusive, error.code(), error.to_string())
                });
                ProbeReport { verdict, duration: elapsed, state: Some(state), is_shareable }
            }
        }
    }
}

impl CheckVersion {
    /// Builds the plugin call for `target`.
    ///
    /// # Errors
    /// Returns the verdict for a target without a usable address.
    async fn build_call(
        &self,
        target: &Arc<Target>,
        timeout: Millis,
        state: &[u8],
    ) -> Result<CheckCall, Verdict> {
        let deadline = Duration::from_millis(timeout.0);
        let addresses = resolve_target(&target.address, target.port, deadline, Some(&self.targets)).await?;
        let call = CheckCall::new(Arc::clone(target), addresses, self.settings.clone(), deadline);
        Ok(CheckCall { state: state.to_vec(), ..call })
    }

    async fn check(&self, target: &Arc<Target>, timeout: Millis, state: &[u8]) -> CheckAttempt {
        match self.build_call(target, timeout, state).await {
            Ok(call) => {
                let run = self.check.check_inline(call).await;
                CheckAttempt::Called {
                    result: run.result,
                    elapsed: run.took,
                    state: run.state,
                    is_shareable: run.is_shareable,
                }
            }
            Err(verdict) => CheckAttempt::Unresolved(verdict, timeout),
        }
    }
}

fn inconclusive(code: &str, message: String) -> ProbeReport {
    ProbeReport {
        verdict: Verdict::from_host(Outcome::Inconclusive, code, message),
        duration: Millis(0),
        state: None,
        is_shareable: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_of_another_version_is_inconclusive() {
        let descriptor = Descriptor {
            name: "ping".into(),
            version: "1".into(),
            summary: String::new(),
            settings: Vec::new(),
        };
        assert!(ensure_declared(&descriptor, &Settings::new()).is_ok());
        let settings = Settings::from([("password".into(), "sesame".into())]);
        let verdict = ensure_declared(&descriptor, &settings).unwrap_err().verdict;
        assert_eq!((verdict.outcome, &*verdict.code), (Outcome::Inconclusive, "settings.unknown"));
    }

    #[tokio::test]
    async fn a_panic_in_a_check_is_inconclusive() {
        let report = catch_panic(async { panic!("a host function") }).await;
        assert_eq!((report.verdict.outcome, &*report.verdict.code), (Outcome::Inconclusive, "plugin.trap"));
    }
}
