//! Executes the probes that the naming loop schedules and submits their results.
//!
//! Concurrency limits and queueing are decided by the naming loop. Failures that are not the target's fault
//! (a missing, broken or rejected plugin, an unreadable secret) are inconclusive.

use crate::naming::{NamingHandle, Proposal};
use crate::rollout::{Call, Lane, Trial, Trials};
use crate::secrets::{SecretGrants, Secrets};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_core::Millis;
use muster_core::naming::{ProbeJob, Report, TargetId};
use muster_core::network;
use muster_core::persist::outcome::DeleteOutcome;
use muster_core::plugin::{Descriptor, Outcome, Settings, Target, Verdict};
use muster_core::service::CheckerSettings;
use muster_core::targets::{OffLimits, Targets};
use muster_raft::Behalf;
use muster_wasm::{CheckCall, HealthCheck, PluginError, PluginHost, ResolveError};
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::task::JoinSet;

/// Maximum number of cached resolved settings. When it is reached, the cache is cleared.
const KEPT_SETTINGS: usize = 1_024;
/// Maximum number of durable writes in flight.
const PROPOSALS: usize = 64;

/// The dependencies of a probe.
#[derive(Clone)]
pub struct Prober {
    /// The plugin host.
    pub plugins: PluginHost,
    /// Resolves secret references in settings.
    pub secrets: Secrets,
    /// Candidate versions, which run for some of the targets.
    pub trials: Trials,
    /// The target allow-list.
    pub targets: Arc<Targets>,
}

impl std::fmt::Debug for Prober {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Prober").finish_non_exhaustive()
    }
}

/// Starts the probe executor on the guest threads, which saves two cross-thread wakeups per probe.
pub fn start(tasks: &Tasks, prober: Prober, naming: NamingHandle, mut jobs: mpsc::Receiver<Box<ProbeJob>>) {
    let guests = prober.plugins.guest_runtime();
    tasks.spawn_on("probes", &guests, |stop| async move {
        let mut runner = Runner::of(prober);
        let mut running = JoinSet::new();
        loop {
            tokio::select! {
                Some(ended) = running.join_next() => ended?,
                job = jobs.recv() => match job {
                    Some(job) => {
                        naming.check_lateness().observe(Duration::from_millis(job.lateness.0));
                        let (run, naming) = (runner.run(*job), naming.clone());
                        if let Some(beside) = run.beside {
                            running.spawn(beside);
                        }
                        running.spawn(async move { hand_in(&naming, run.report.await).await });
                    }
                    None => return Ok(()),
                },
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

async fn hand_in(naming: &NamingHandle, (id, report): (TargetId, Report)) {
    if naming.probed(id, report).await.is_err() {
        tracing::warn!("failed to deliver probe result to the naming loop");
    }
}

/// Starts the executor for durable writes proposed by the naming loop, which also retries failed ones.
pub fn start_proposals(
    tasks: &Tasks,
    naming: NamingHandle,
    clock: Clock,
    mut proposals: mpsc::Receiver<Proposal>,
) {
    tasks.spawn("proposals", |stop| async move {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(result) = running.next() => {
                    if let Err(error) = result {
                        tracing::warn!(error = &error as &dyn std::error::Error, "durable write failed");
                    }
                }
                Some(Proposal { command, turned }) = proposals.recv(), if running.len() < PROPOSALS => {
                    let (naming, behalf) = (naming.clone(), Behalf::of_checks(turned, clock.date()));
                    running.push(async move {
                        let written = naming.carry_out::<DeleteOutcome>(command);
                        match behalf {
                            Some(behalf) => behalf.cover(written).await,
                            None => written.await,
                        }
                        .map(drop)
                    });
                }
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

/// Resolved settings, with the descriptor and grants used to resolve them: another version may have other
/// secrets, and grants can be revoked.
type Resolved = HashMap<Arc<CheckerSettings>, (Arc<Descriptor>, Arc<SecretGrants>, Arc<Settings>)>;

/// Runs probes and caches their resolved settings.
pub(crate) struct Runner {
    prober: Prober,
    settings: Resolved,
    /// The cache for versions on trial.
    of_trials: Resolved,
}

/// A probe that is ready to run.
struct Run {
    report: BoxFuture<'static, (TargetId, Report)>,
    /// A shadow call, which the report does not wait for.
    beside: Option<BoxFuture<'static, ()>>,
}

/// A health check version with its resolved settings and target allow-list.
#[derive(Clone)]
struct Version {
    check: HealthCheck,
    settings: Arc<Settings>,
    targets: Arc<Targets>,
}

impl Runner {
    /// Creates a runner that uses only the active versions.
    pub(crate) fn new(plugins: PluginHost, secrets: Secrets, targets: Arc<Targets>) -> Self {
        Self::of(Prober { plugins, secrets, trials: Trials::default(), targets })
    }

    fn of(prober: Prober) -> Self {
        Self { prober, settings: HashMap::new(), of_trials: HashMap::new() }
    }

    /// Runs one probe with the active version. The future must be polled on the guest threads.
    pub(crate) fn look(
        &mut self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
    ) -> impl Future<Output = Report> + Send + use<> {
        let active = self.active(&checker);
        guarded(async move {
            match active {
                Ok(active) => active.check(&target, timeout).await.report(),
                Err(why) => why,
            }
        })
    }

    /// Returns the active version of a check.
    ///
    /// # Errors
    /// Returns the inconclusive report for the probe.
    fn active(&mut self, checker: &Arc<CheckerSettings>) -> Result<Version, Report> {
        let kind = &checker.kind;
        let check =
            self.prober.plugins.health_check(kind).ok_or_else(|| {
                could_not_tell("plugin.missing", format!("unknown health check {kind}"))
            })?;
        let settings = resolve(&mut self.settings, &self.prober.secrets, &check.descriptor(), checker);
        let settings = settings.map_err(|message| could_not_tell("settings.secret", message))?;
        Ok(Version { check, settings, targets: self.prober.targets.clone() })
    }

    fn run(&mut self, job: ProbeJob) -> Run {
        let active = match self.active(&job.checker) {
            Ok(active) => active,
            Err(why) => return Run::ended(job.id, why),
        };
        let Some(trial) = self.prober.trials.of(&job.checker.kind) else { return Run::alone(active, job) };
        // A missing secret was already reported, during validation or for the active version.
        let secrets = &self.prober.secrets;
        let told = resolve(&mut self.of_trials, secrets, &trial.descriptor, &job.checker);
        let Ok(settings) = told else { return Run::alone(active, job) };
        let other = Version { check: trial.check.clone(), settings, targets: active.targets.clone() };
        let is_called_off = active.check.is_called_off();
        match trial.lane(&job.target, is_called_off, || self.prober.plugins.has_room()) {
            Lane::Active => Run::timed(active, trial, job),
            Lane::Shadow(permit) => Run::shadowed(active, other, trial, permit, job),
            Lane::Canary => Run::by_turns(other, active, trial, job),
            Lane::Probation => Run::by_turns(active, other, trial, job),
            Lane::Watched(permit) => Run::watched(active, other, trial, permit, job),
        }
    }
}

/// Resolves the secrets in a check's settings, using the cache.
///
/// # Errors
/// Returns a message that describes the problem with a secret.
fn resolve(
    known: &mut Resolved,
    secrets: &Secrets,
    descriptor: &Arc<Descriptor>,
    checker: &Arc<CheckerSettings>,
) -> Result<Arc<Settings>, String> {
    let granted = secrets.granted();
    if let Some((by, with, settings)) = known.get(checker)
        && Arc::ptr_eq(by, descriptor)
        && Arc::ptr_eq(with, &granted)
    {
        return Ok(settings.clone());
    }
    let resolved = secrets.resolve_granted(descriptor, &checker.settings);
    let settings = Arc::new(resolved.map_err(|error| error.to_string())?);
    if known.len() >= KEPT_SETTINGS {
        known.clear();
    }
    known.insert(checker.clone(), (descriptor.clone(), granted, settings.clone()));
    Ok(settings)
}

impl Run {
    fn new(id: TargetId, report: impl Future<Output = Report> + Send + 'static) -> Self {
        let report = Box::pin(async move { (id, guarded(report).await) });
        Self { report, beside: None }
    }

    fn ended(id: TargetId, report: Report) -> Self {
        Self::new(id, std::future::ready(report))
    }

    fn alone(active: Version, job: ProbeJob) -> Self {
        Self::new(job.id, async move { active.check(&job.target, job.timeout).await.report() })
    }

    /// Runs the active version and records its latency as the baseline for the candidate.
    fn timed(active: Version, trial: Arc<Trial>, job: ProbeJob) -> Self {
        Self::new(job.id, async move {
            let answer = active.check(&job.target, job.timeout).await;
            if let Some(call) = answer.call() {
                trial.active_took(&call);
            }
            answer.report()
        })
    }

    /// Runs the candidate concurrently with the active version. The report does not wait for it.
    fn shadowed(
        active: Version,
        candidate: Version,
        trial: Arc<Trial>,
        permit: OwnedSemaphorePermit,
        job: ProbeJob,
    ) -> Self {
        let (told, heard) = oneshot::channel();
        let job = Arc::new(job);
        let looked_at = job.clone();
        let beside = async move {
            let _permit = permit;
            let answer = candidate.check(&looked_at.target, looked_at.timeout).await;
            if answer.has_passed()
                && trial.is_unshown()
                && let Ok(call) = candidate.call(&looked_at.target, looked_at.timeout).await
            {
                trial.show_spoilt(call).await;
            }
            // Without the active version's result there is nothing to compare.
            let active: Option<Answer> = heard.await.ok();
            if let Some(call) = answer.call() {
                trial.judged(&looked_at.target, &call, active.as_ref().and_then(Answer::call).as_ref());
            }
        };
        let run = Self::new(job.id, async move {
            let answer = active.check(&job.target, job.timeout).await;
            // The candidate may have been rolled back.
            let _ = told.send(answer.clone());
            answer.report()
        });
        let beside = AssertUnwindSafe(beside).catch_unwind().map(drop);
        Self { beside: Some(Box::pin(beside)), ..run }
    }

    /// Reports the new version's verdict, and runs the previous version concurrently for comparison.
    fn watched(
        active: Version,
        former: Version,
        trial: Arc<Trial>,
        permit: OwnedSemaphorePermit,
        job: ProbeJob,
    ) -> Self {
        let (told, heard) = oneshot::channel();
        let (looked_at, beside) = ((job.target.clone(), job.timeout), (former.clone(), trial.clone()));
        let beside = async move {
            let _permit = permit;
            let ((former, trial), (target, timeout)) = (beside, looked_at);
            let answer = former.check(&target, timeout).await;
            // If the new version failed, the report calls the previous version itself and counts it there.
            let active: Option<Answer> = heard.await.ok();
            if let (Some(active), Some(former)) = (active.as_ref().and_then(Answer::call), answer.call()) {
                trial.watched(&target, &active, &former);
            }
        };
        let run = Self::new(job.id, async move {
            let tried = active.check(&job.target, job.timeout).await;
            let Some(call) = tried.call() else { return tried.report() };
            if trial.counts(&call) {
                // The shadow call may have been dropped.
                let _ = told.send(tried.clone());
                return tried.report();
            }
            let answer = former.check(&job.target, job.timeout).await;
            trial.judged(&job.target, &call, answer.call().as_ref());
            answer.report()
        });
        let beside = AssertUnwindSafe(beside).catch_unwind().map(drop);
        Self { beside: Some(Box::pin(beside)), ..run }
    }

    /// Runs the candidate. If its verdict does not count on its own, runs the other version with a fresh
    /// timeout.
    fn by_turns(candidate: Version, other: Version, trial: Arc<Trial>, job: ProbeJob) -> Self {
        Self::new(job.id, async move {
            let tried = candidate.check(&job.target, job.timeout).await;
            let Some(call) = tried.call() else { return tried.report() };
            if trial.counts(&call) {
                trial.judged(&job.target, &call, None);
                return tried.report();
            }
            let answer = other.check(&job.target, job.timeout).await;
            trial.judged(&job.target, &call, answer.call().as_ref());
            answer.report()
        })
    }
}

/// Turns a panic in a host function into an inconclusive report. It says nothing about the target and must
/// not stop the node.
async fn guarded(report: impl Future<Output = Report>) -> Report {
    let panicked = |_| could_not_tell("plugin.trap", "a host function panicked".to_owned());
    AssertUnwindSafe(report).catch_unwind().await.unwrap_or_else(panicked)
}

/// The outcome of calling one version.
#[derive(Clone)]
enum Answer {
    /// Not called, because the target has no usable address.
    Unreached(Verdict, Millis),
    /// The result and duration of the call.
    Called(Result<Verdict, PluginError>, Duration),
}

impl Answer {
    fn has_passed(&self) -> bool {
        matches!(self, Self::Called(Ok(Verdict { outcome: Outcome::Passed, .. }), _))
    }

    fn call(&self) -> Option<Call<'_>> {
        match self {
            Self::Unreached(..) => None,
            Self::Called(result, took) => {
                Some(Call { result: result.as_ref().map(|verdict| verdict.outcome), took: *took })
            }
        }
    }

    fn report(self) -> Report {
        match self {
            Self::Unreached(verdict, took) => Report { verdict, took },
            Self::Called(result, took) => {
                let took = Millis(u64::try_from(took.as_millis()).unwrap_or(u64::MAX));
                let verdict = result.unwrap_or_else(|error| {
                    tracing::debug!(error = &error as &dyn std::error::Error, "health check call failed");
                    Verdict::of_host(Outcome::Inconclusive, error.code(), error.to_string())
                });
                Report { verdict, took }
            }
        }
    }
}

impl Version {
    /// Builds the plugin call for `target`.
    ///
    /// # Errors
    /// Returns the verdict for a target without a usable address.
    async fn call(&self, target: &Arc<Target>, timeout: Millis) -> Result<CheckCall, Verdict> {
        let deadline = Duration::from_millis(timeout.0);
        let reach = reach(&target.address, target.port, deadline, Some(&self.targets)).await?;
        let (target, settings) = (Arc::clone(target), self.settings.clone());
        Ok(CheckCall { target, reach, settings, deadline, trace: false })
    }

    async fn check(&self, target: &Arc<Target>, timeout: Millis) -> Answer {
        match self.call(target, timeout).await {
            Ok(call) => {
                let run = self.check.check_here(call).await;
                Answer::Called(run.result, run.took)
            }
            Err(verdict) => Answer::Unreached(verdict, timeout),
        }
    }
}

/// Returns the first allowed address of a target.
///
/// Host names are resolved here so that the plugin cannot choose another address. Without `targets` (for a
/// manually specified target), all addresses are allowed.
///
/// # Errors
/// Returns a failed verdict if the name does not exist, and an inconclusive one if the resolver fails or no
/// address is allowed.
pub async fn reach(
    address: &str,
    port: u16,
    patience: Duration,
    targets: Option<&Targets>,
) -> Result<SocketAddr, Verdict> {
    if let Some(ip) = network::literal(address) {
        return first_allowed(&[ip], targets).map(|ip| SocketAddr::new(ip, port));
    }
    let (outcome, code, why) = match tokio::time::timeout(patience, muster_wasm::resolve(address)).await {
        Ok(Ok(found)) => return first_allowed(&found, targets).map(|ip| SocketAddr::new(ip, port)),
        Ok(Err(ResolveError::Missing(why))) => (Outcome::Failed, "host.unresolved", why),
        Ok(Err(ResolveError::Unknown(why))) => (Outcome::Inconclusive, "host.resolver-failed", why),
        Err(_) => (Outcome::Inconclusive, "host.resolver-timeout", "timed out".to_owned()),
    };
    Err(Verdict::of_host(outcome, code, format!("the name {address} cannot be resolved: {why}")))
}

/// Returns the first address that `targets` allows.
///
/// # Errors
/// Returns a verdict that explains why the first address is denied.
fn first_allowed(found: &[IpAddr], targets: Option<&Targets>) -> Result<IpAddr, Verdict> {
    let judge = |ip: &IpAddr| targets.map_or(Ok(()), |targets| targets.judge(*ip));
    let allowed = found.iter().find(|ip| judge(ip).is_ok());
    let refused = || found.iter().find_map(|ip| judge(ip).err());
    allowed.copied().ok_or_else(|| {
        let why =
            refused().map_or_else(|| "the name has no address".to_owned(), |why: OffLimits| why.to_string());
        Verdict::of_host(Outcome::Inconclusive, "host.off-limits", why)
    })
}

fn could_not_tell(code: &str, message: String) -> Report {
    Report { verdict: Verdict::of_host(Outcome::Inconclusive, code, message), took: Millis(0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn literal_addresses_are_taken_as_they_are() {
        let soon = Duration::from_millis(100);
        for (address, reached) in [("127.0.0.1", "127.0.0.1:80"), ("::1", "[::1]:80"), ("[::1]", "[::1]:80")]
        {
            assert_eq!(reach(address, 80, soon, None).await.unwrap(), reached.parse().unwrap());
        }
    }

    #[tokio::test]
    async fn what_may_not_be_dialled_is_inconclusive_and_says_why() {
        let (soon, targets) = (Duration::from_secs(5), Targets::default());
        for address in ["169.254.169.254", "::ffff:169.254.169.254", "fe80::1%eth0"] {
            let verdict = reach(address, 80, soon, Some(&targets)).await.unwrap_err();
            assert_eq!((verdict.outcome, &*verdict.code), (Outcome::Inconclusive, "host.off-limits"));
            assert!(verdict.message.ends_with("health.targets does not name it"), "{}", verdict.message);
        }
    }

    #[test]
    fn of_the_addresses_of_a_name_the_first_one_that_may_be_dialled_is() {
        let targets = Targets::new(vec!["loopback".parse().unwrap()]).unwrap();
        let found: Vec<IpAddr> =
            ["10.0.0.1", "127.0.0.2", "127.0.0.3"].map(|ip| ip.parse().unwrap()).to_vec();
        assert_eq!(first_allowed(&found, Some(&targets)), Ok(found[1]));
        assert_eq!(first_allowed(&found, None), Ok(found[0]));
        let verdict = first_allowed(&found[..1], Some(&targets)).unwrap_err();
        assert!(verdict.message.contains("10.0.0.1"), "{}", verdict.message);
    }

    #[tokio::test]
    async fn a_panic_in_a_check_is_inconclusive() {
        let report = guarded(async { panic!("a host function") }).await;
        assert_eq!((report.verdict.outcome, &*report.verdict.code), (Outcome::Inconclusive, "plugin.trap"));
    }

    #[tokio::test]
    async fn a_name_that_does_not_exist_is_a_soft_failure_and_never_a_hard_one() {
        // The label is too long for DNS, so no query is sent.
        let name = format!("{}.invalid", "x".repeat(64));
        let verdict = reach(&name, 80, Duration::from_secs(5), None).await.unwrap_err();
        assert!(matches!(verdict.outcome, Outcome::Failed | Outcome::Inconclusive), "{verdict:?}");
    }
}
