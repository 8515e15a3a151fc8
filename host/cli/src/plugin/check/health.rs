//! Conformance checks for health checks.

use super::settings::SECRET_MARKER;
use super::targets::{self, TargetBehavior};
use super::{CheckOutcome, ConformanceReport};
use crate::plugin::call::{LoadedPlugin, synthetic_target};
use crate::plugin::{Failure, failed, load_one};
use muster_core::plugin::{SettingKind, Settings};
use muster_wasm::{CheckCall, LiveCall, TestCallReport, TraceEnd};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Deadline of one call. Long enough for non-blocking work on a busy machine.
const DEADLINE: Duration = Duration::from_millis(500);
/// Extra time allowed on a busy machine.
const DEADLINE_TOLERANCE: Duration = Duration::from_secs(2);
/// Number of calls that establish the memory baseline of an instance.
const WARMUP_CALLS: usize = 20;
const MEMORY_TEST_CALLS: usize = 200;
const MAX_MEMORY_GROWTH: u64 = 512 << 10;

/// The plugin under test and its settings.
struct HealthCheckHarness<'a> {
    loaded: &'a LoadedPlugin,
    settings: Arc<Settings>,
    /// Calls that leaked a secret.
    leaks: Vec<String>,
}

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let mut harness =
        HealthCheckHarness { loaded, settings: Arc::new(plugin_settings.clone()), leaks: Vec::new() };
    harness.remove_rejected_secrets().await?;
    let closed = targets::closed().await.map_err(failed)?;
    let dead = harness.call("a closed port", closed, false).await?;
    let rule = "reports failed for a closed port, not passed or a fault";
    report.add("closed-port", rule, check_failed(&dead));
    for (name, rule, behavior) in [
        ("honours-deadline", "meets the deadline when the target never responds", TargetBehavior::Silent),
        ("slow-target", "meets the deadline when the target responds slowly", TargetBehavior::Trickles),
        ("target-hangs-up", "returns a verdict when the target closes immediately", TargetBehavior::Closes),
        ("noise", "returns a verdict for 64 KiB of random bytes", TargetBehavior::Noise),
        ("echo", "returns a verdict when the target echoes the request", TargetBehavior::Echoes),
    ] {
        let target = targets::open(behavior).await.map_err(failed)?;
        let trial = harness.call(name, target, false).await?;
        report.add(name, rule, verdict(&trial).map(drop).and_then(|()| check_deadline(&trial)));
    }
    let rule = "replaying a trace gives the same verdict, byte for byte";
    report.add("replays", rule, check_replay(loaded, &dead).await?);
    let rule = "instance memory does not grow across calls";
    report.add("bounded-memory", rule, harness.check_memory().await?);
    let rule = "reports a denied connection as inconclusive or a fault, not as a target failure";
    report.add("own-errors", rule, harness.check_denied().await?);
    if loaded.descriptor.settings.iter().any(|spec| spec.kind == SettingKind::Secret) {
        let rule = "does not leak secrets in verdicts, errors or the log";
        let leaks = &harness.leaks;
        let found = if leaks.is_empty() {
            Ok(())
        } else {
            Err(format!("{SECRET_MARKER:?} was leaked: {}", leaks.join(", ")))
        };
        report.add("keeps-secrets", rule, found);
    }
    Ok(())
}

impl HealthCheckHarness<'_> {
    fn build_call(&self, reach: SocketAddr) -> CheckCall {
        let target = synthetic_target(&reach.ip().to_string(), reach.port());
        CheckCall {
            target,
            address: reach,
            settings: Arc::clone(&self.settings),
            deadline: DEADLINE,
            trace: false,
        }
    }

    async fn call(&mut self, what: &str, reach: SocketAddr, reuse: bool) -> Result<TestCallReport, Failure> {
        let call = LiveCall::Check(self.build_call(reach));
        let trial = self.loaded.host.record(self.loaded.name(), call, reuse).await.map_err(failed)?;
        if trial.leaks_secret {
            self.leaks.push(what.to_owned());
        }
        Ok(trial)
    }

    /// Removes generated secrets that the plugin rejects, such as one that must be a certificate.
    async fn remove_rejected_secrets(&mut self) -> Result<(), Failure> {
        let target = targets::open(TargetBehavior::Closes).await.map_err(failed)?;
        loop {
            let trial = self.call("generated secrets", target, false).await?;
            let TraceEnd::Error { code, message } = &trial.trace.end else { return Ok(()) };
            let is_rejected = |(key, value): &(&String, &String)| {
                *value == SECRET_MARKER && message.contains(&format!("setting '{key}'"))
            };
            let rejected = self.settings.iter().find(is_rejected).map(|(key, _)| key.clone());
            let Some(key) = rejected.filter(|_| code == "plugin.fault.bad-settings") else { return Ok(()) };
            Arc::make_mut(&mut self.settings).remove(&key);
        }
    }

    async fn check_memory(&mut self) -> Result<CheckOutcome, Failure> {
        let target = targets::open(TargetBehavior::Noise).await.map_err(failed)?;
        let (mut early, mut late) = (0, 0);
        for nth in 1..=MEMORY_TEST_CALLS {
            let trial = self.call("many calls", target, true).await?;
            if let Err(error) = verdict(&trial) {
                return Ok(Err(format!("call {nth}: {error}")));
            }
            let used = trial.cost.memory;
            // Track the peak: the host replaces an instance that has grown too much.
            if nth <= WARMUP_CALLS {
                early = used.max(early);
            }
            late = used.max(late);
        }
        let grown = late.saturating_sub(early);
        Ok(if grown <= MAX_MEMORY_GROWTH {
            Ok(())
        } else {
            Err(format!(
                "memory grew from {} KiB in the first {WARMUP_CALLS} calls to {} KiB after {MEMORY_TEST_CALLS}",
                early >> 10,
                late >> 10
            ))
        })
    }

    /// Runs the plugin with no connections allowed, so that `dial` and `fetch` return `denied`.
    async fn check_denied(&mut self) -> Result<CheckOutcome, Failure> {
        let mut component = self.loaded.component.clone();
        component.manifest.limits.connections = 0;
        load_one(&self.loaded.host, component).await?;
        let target = targets::open(TargetBehavior::Echoes).await.map_err(failed)?;
        let trial = self.call("own errors", target, false).await?;
        load_one(&self.loaded.host, self.loaded.component.clone()).await?;
        let was_denied = trial
            .trace
            .steps
            .iter()
            .any(|step| step.output.as_ref().is_some_and(|out| out["error"] == "denied"));
        Ok(match &trial.trace.end {
            TraceEnd::Answer(output) if output["outcome"] == "inconclusive" => Ok(()),
            TraceEnd::Error { code, .. } if code.starts_with("plugin.fault.") => Ok(()),
            // The plugin did not try to connect.
            TraceEnd::Answer(_) if !was_denied => Ok(()),
            TraceEnd::Answer(output) => {
                Err(format!("reported {} after a connection was denied", output["outcome"]))
            }
            TraceEnd::TimedOut => Err("timed out after a connection was denied".into()),
            TraceEnd::Error { code, message } => Err(format!("{code}: {message}")),
        })
    }
}

fn check_failed(trial: &TestCallReport) -> CheckOutcome {
    match verdict(trial)? {
        "failed" | "failed-now" | "timed-out" => Ok(()),
        other => Err(format!("reported {other}")),
    }
}

/// Returns the outcome, or an error if the plugin faulted.
fn verdict(trial: &TestCallReport) -> Result<&str, String> {
    match &trial.trace.end {
        TraceEnd::Answer(output) => Ok(output["outcome"].as_str().unwrap_or("nothing")),
        TraceEnd::TimedOut => Ok("timed-out"),
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}")),
    }
}

fn check_deadline(trial: &TestCallReport) -> CheckOutcome {
    let max = DEADLINE + DEADLINE_TOLERANCE;
    if trial.took <= max {
        Ok(())
    } else {
        Err(format!("took {:?} with a deadline of {DEADLINE:?}", trial.took))
    }
}

/// Checks that replaying a trace does not diverge.
pub(super) async fn check_replay(
    loaded: &LoadedPlugin,
    trial: &TestCallReport,
) -> Result<CheckOutcome, Failure> {
    let replay = loaded.host.replay(loaded.name(), &trial.trace).await.map_err(failed)?;
    Ok(replay.diverged.map_or(Ok(()), |divergence| Err(divergence.to_string())))
}
