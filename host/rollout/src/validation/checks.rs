//! Tests a health check on simulated failures and on recorded probes. No target is contacted.

use crate::samples::ProbeSample;
use muster_core::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::plugin::{Outcome, Settings, Target, Verdict};
use muster_core::rollout::{CallEffect, Comparison, Difference, VerdictSummary};
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{CheckCall, HealthCheck, PluginError, RecordedProbe, TargetFault};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for one replayed probe.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of rounds over all cases. A version may be wrong only now and then.
const MAX_ROUNDS: u32 = 64;
/// Number of rounds that always run, and the time budget for further ones.
const MIN_ROUNDS: u32 = 3;
const TIME_BUDGET: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A real probe that had this outcome.
    Recorded(Outcome),
    /// A real probe of a healthy target, with an IPv6 address instead of its own.
    Ipv6,
    Simulated(TargetFault),
}

/// One input for both versions.
#[derive(Clone)]
struct Case {
    origin: Origin,
    probe: RecordedProbe,
    /// The facts that are published for the target.
    facts: Arc<[String]>,
    active: CheckCall,
    candidate: CheckCall,
}

/// Rejects a version that passes a simulated failure or crashes on it. For a version that cannot be compared
/// with an active one.
pub(super) async fn test_alone(check: &HealthCheck) -> Result<(), String> {
    check.test_synthetic_faults(simulated_call(check)).await.map_err(|failure| failure.to_string())
}

/// Gives both versions the same responses and compares their verdicts.
///
/// # Errors
/// Returns a description if the candidate crashes.
pub(super) async fn compare_checks(
    candidate: &HealthCheck,
    active: &HealthCheck,
    samples: &[Arc<ProbeSample>],
    secrets: &SecretStore,
) -> Result<Comparison, String> {
    let mut pending = Vec::new();
    for case in cases(candidate, active, samples, secrets) {
        let expected = replay(active, &case.active, &case.probe, 0).await;
        if let Some(expected) = expected.and_then(|result| case.baseline(result)) {
            pending.push((case, expected, None));
        }
    }
    let started = Instant::now();
    for round in (0..MAX_ROUNDS).take_while(|round| *round < MIN_ROUNDS || started.elapsed() < TIME_BUDGET) {
        // All cases run in one instance, healthy ones first: no verdict may depend on an earlier target.
        for (case, expected, difference) in &mut pending {
            let verdict = match replay(candidate, &case.candidate, &case.probe, round).await {
                None => continue,
                Some(Err(error)) if is_crash(&error) => {
                    return Err(format!("it crashes on {}: {error}", case.subject()));
                }
                Some(result) => result.unwrap_or_else(|error| inconclusive(&error)),
            };
            if difference.is_none() {
                *difference = case.difference(expected, &verdict);
            }
        }
    }
    let mut comparison = Comparison::default();
    for (case, expected, difference) in pending {
        // One thorough confirmation is enough to pause the rollout.
        let rounds = if comparison.differences.is_empty() { MAX_ROUNDS } else { MIN_ROUNDS };
        let is_confirmed = difference.is_some() && case.is_steady(active, &expected, rounds).await;
        comparison.record(difference.filter(|_| is_confirmed));
    }
    Ok(comparison)
}

fn cases(
    candidate: &HealthCheck,
    active: &HealthCheck,
    samples: &[Arc<ProbeSample>],
    secrets: &SecretStore,
) -> Vec<Case> {
    let recorded = samples.iter().filter_map(|sample| {
        let call = |check: &HealthCheck| {
            let settings = secrets.resolve_granted(&check.descriptor(), &sample.checker.settings).ok()?;
            Some(replay_call(sample.target.clone(), sample.address, settings))
        };
        let (origin, probe) = (Origin::Recorded(sample.outcome), sample.probe.clone());
        Some(Case {
            origin,
            probe,
            facts: sample.facts.clone(),
            active: call(active)?,
            candidate: call(candidate)?,
        })
    });
    let mut cases: Vec<Case> = recorded.collect();
    let healthy = cases.first().filter(|case| case.origin == Origin::Recorded(Outcome::Passed)).cloned();
    for fault in TargetFault::ALL {
        let (origin, probe) = (Origin::Simulated(fault), RecordedProbe::simulated(fault));
        // With real settings the check gets further than with made-up ones.
        let injected = healthy.as_ref().and_then(|case| Some((case, case.probe.with_fault(fault)?)));
        cases.extend(injected.map(|(case, probe)| Case { origin, probe, ..case.clone() }));
        cases.push(Case {
            origin,
            probe,
            facts: Arc::default(),
            active: simulated_call(active),
            candidate: simulated_call(candidate),
        });
    }
    cases.extend(healthy.map(|mut case| {
        for call in [&mut case.active, &mut case.candidate] {
            call.address.set_ip(Ipv6Addr::LOCALHOST.into());
            call.target =
                Arc::new(Target { address: call.address.ip().to_string(), ..Target::clone(&call.target) });
        }
        Case { origin: Origin::Ipv6, ..case }
    }));
    cases
}

impl Case {
    /// Returns the verdict to compare with, or `None` if the active version does not reproduce the recording.
    fn baseline(&self, result: Result<Verdict, PluginError>) -> Option<Verdict> {
        match self.origin {
            Origin::Recorded(outcome) => result.ok().filter(|verdict| verdict.outcome == outcome),
            Origin::Ipv6 => result.ok(),
            Origin::Simulated(_) => Some(result.unwrap_or_else(|error| inconclusive(&error))),
        }
    }

    /// Returns whether the active version gives `expected` in all `rounds`.
    async fn is_steady(&self, active: &HealthCheck, expected: &Verdict, rounds: u32) -> bool {
        let effect = |verdict: &Verdict| CallEffect::of_verdict(verdict, &self.facts);
        for round in 0..rounds {
            match replay(active, &self.active, &self.probe, round).await {
                Some(Ok(verdict)) if effect(&verdict) != effect(expected) => return false,
                Some(Ok(_)) | None => {}
                // Each further round might take its whole timeout.
                Some(Err(_)) => break,
            }
        }
        true
    }

    fn difference(&self, active: &Verdict, candidate: &Verdict) -> Option<Difference> {
        let is_down = |verdict: &Verdict| matches!(verdict.outcome, Outcome::Failed | Outcome::FailedNow);
        let effect = |verdict| CallEffect::of_verdict(verdict, &self.facts);
        let summaries = || VerdictSummary::pair([active, candidate], &self.facts);
        let (fault, description) = match self.origin {
            _ if effect(active) == effect(candidate) => return None,
            Origin::Recorded(_) => return Some(Difference::health(&self.active.target, true, summaries())),
            // Detecting a simulated failure that the active version misses needs no decision.
            Origin::Simulated(_) if is_down(candidate) && !is_down(active) => return None,
            Origin::Simulated(fault) => (fault_code(fault), fault.description()),
            Origin::Ipv6 => ("ipv6", "has an IPv6 address"),
        };
        let ([active, candidate], description) = (summaries(), description.to_owned());
        Some(Difference::Simulated { fault: fault.to_owned(), description, active, candidate })
    }

    fn subject(&self) -> String {
        match self.origin {
            Origin::Recorded(_) => {
                format!(
                    "a response that {} of {} sent earlier",
                    self.active.address, self.active.target.service
                )
            }
            Origin::Ipv6 => "a target that has an IPv6 address".to_owned(),
            Origin::Simulated(fault) => format!("a target that {}", fault.description()),
        }
    }
}

const fn fault_code(fault: TargetFault) -> &'static str {
    match fault {
        TargetFault::Refuses => "refuses",
        TargetFault::Unreachable => "unreachable",
        TargetFault::TimesOut => "times-out",
        TargetFault::Closes => "closes",
        TargetFault::Noise => "noise",
    }
}

/// Replays a probe. Returns `None` if that says nothing about the version.
async fn replay(
    check: &HealthCheck,
    call: &CheckCall,
    probe: &RecordedProbe,
    round: u32,
) -> Option<Result<Verdict, PluginError>> {
    let result = match check.replay(call.clone(), probe, round).await? {
        // The machine may have been busy.
        Err(PluginError::Deadline { .. } | PluginError::Cpu { .. }) => {
            check.replay(call.clone(), probe, round).await?
        }
        result => result,
    };
    (!matches!(result, Err(PluginError::Overloaded { .. } | PluginError::Stopped { .. }))).then_some(result)
}

const fn is_crash(error: &PluginError) -> bool {
    matches!(error, PluginError::Trap { .. } | PluginError::Deadline { .. } | PluginError::Cpu { .. })
}

/// Returns the verdict that a failed call amounts to.
fn inconclusive(error: &PluginError) -> Verdict {
    Verdict::from_host(
        Outcome::Inconclusive,
        error.code(),
        error.to_string().chars().take(256).collect::<String>(),
    )
}

/// Uses default settings, so that the test needs no service.
fn simulated_call(check: &HealthCheck) -> CheckCall {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let settings = check.descriptor().with_samples(Settings::new(), "made-up");
    replay_call(Arc::new(simulated_target(&address.ip().to_string())), address, settings)
}

pub(crate) fn simulated_target(address: &str) -> Target {
    Target {
        address: address.to_owned(),
        port: 1,
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "made-up".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    }
}

fn replay_call(target: Arc<Target>, address: SocketAddr, settings: Settings) -> CheckCall {
    CheckCall { target, address, settings: Arc::new(settings), deadline: REPLAY_TIMEOUT, trace: false }
}
