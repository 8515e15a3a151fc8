//! Conformance checks for health checks.

use super::settings::{self, SECRET_MARKER};
use super::targets::{self, TargetBehavior};
use super::{CheckOutcome, ConformanceReport, NotPassed, simulated, skip_unless};
use crate::call::{LoadedPlugin, synthetic_target};
use crate::{Failure, load_one};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{CallTrace, CheckCall, LiveCall, TestCallReport, TraceEnd, TraceStep};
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
    leaks: Vec<&'static str>,
}

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    traces: &[CallTrace],
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let mut harness =
        HealthCheckHarness { loaded, settings: Arc::new(plugin_settings.clone()), leaks: Vec::new() };
    harness.remove_rejected_secrets().await?;
    let connected = |result: &TestCallReport| {
        skip_unless(result.cost.connections > 0, "it did not connect to the target")
    };
    let closed = targets::closed().await.map_err(Failure::failed)?;
    let closed_result = harness.call("a closed port", closed, false).await?;
    let rule = "reports failed for a closed port, not passed or a fault";
    report.add("closed-port", rule, check_failed(&closed_result).and(connected(&closed_result)));
    for (name, rule, behavior) in [
        ("honours-deadline", "meets the deadline when the target never responds", TargetBehavior::Silent),
        ("slow-target", "meets the deadline when the target responds slowly", TargetBehavior::Trickles),
        ("target-hangs-up", "returns a verdict when the target closes immediately", TargetBehavior::Closes),
        ("noise", "returns a verdict for 64 KiB of random bytes", TargetBehavior::Noise),
        ("echo", "returns a verdict when the target echoes the request", TargetBehavior::Echoes),
    ] {
        let target = targets::open(behavior).await.map_err(Failure::failed)?;
        let result = harness.call(name, target, false).await?;
        report.add(name, rule, check_timely_verdict(&result).and(connected(&result)));
    }
    if !loaded.is_replayable() {
        simulated::skip("traffic on wasi-sockets cannot be simulated", report);
    } else if verdict(&closed_result).is_err() {
        // A plugin that hangs would take seconds for each fault.
        simulated::skip("needs a verdict for a closed port", report);
    } else {
        simulated::check(loaded, harness.build_call(closed), traces, report).await?;
    }
    let outcome = if loaded.is_replayable() {
        check_replay(loaded, &closed_result).await?
    } else {
        Err(NotPassed::Skipped("traffic on wasi-sockets is not recorded"))
    };
    report.add("replays", "replaying a trace gives the same result, byte for byte", outcome);
    let rule = "instance memory does not grow across calls";
    report.add("bounded-memory", rule, harness.check_memory().await?);
    let rule = "reports a denied connection as inconclusive or a fault, not as a target failure";
    report.add("own-errors", rule, harness.check_denied().await?);
    harness.leaks.dedup();
    settings::check_secrets(loaded, &harness.settings, &harness.leaks, report);
    Ok(())
}

impl HealthCheckHarness<'_> {
    fn build_call(&self, address: SocketAddr) -> CheckCall {
        let target = synthetic_target(&address.ip().to_string(), address.port());
        CheckCall { is_mock: true, ..CheckCall::new(target, address, Arc::clone(&self.settings), DEADLINE) }
    }

    async fn call(
        &mut self,
        label: &'static str,
        address: SocketAddr,
        reuse: bool,
    ) -> Result<TestCallReport, Failure> {
        let record = async || {
            let call = LiveCall::Check(self.build_call(address));
            self.loaded.host.record(self.loaded.name(), call, reuse).await.map_err(Failure::failed)
        };
        let mut result = record().await?;
        // A busy machine can suspend any plugin at its deadline, so a miss counts only if it repeats.
        if matches!(&result.outcome, TraceEnd::Error { code, .. } if code == "plugin.deadline") {
            result = record().await?;
        }
        if result.leaks_secret {
            self.leaks.push(label);
        }
        Ok(result)
    }

    /// Removes generated secrets that the plugin rejects, such as one that must be a certificate.
    async fn remove_rejected_secrets(&mut self) -> Result<(), Failure> {
        let target = targets::open(TargetBehavior::Closes).await.map_err(Failure::failed)?;
        loop {
            let result = self.call("generated secrets", target, false).await?;
            let is_generated =
                |key: &String| self.settings.get(key).is_some_and(|value| value == SECRET_MARKER);
            let Some(key) = result.rejected_setting.filter(is_generated) else { return Ok(()) };
            Arc::make_mut(&mut self.settings).remove(&key);
        }
    }

    async fn check_memory(&mut self) -> Result<CheckOutcome, Failure> {
        let target = targets::open(TargetBehavior::Noise).await.map_err(Failure::failed)?;
        let mut baseline = 0;
        let mut peak = 0;
        for nth in 1..=MEMORY_TEST_CALLS {
            let result = self.call("many calls", target, true).await?;
            if let Err(error) = verdict(&result) {
                return Ok(Err(format!("call {nth}: {error}").into()));
            }
            let used = result.cost.memory;
            // Track the peak: the host replaces an instance that has grown too much.
            if nth <= WARMUP_CALLS {
                baseline = used.max(baseline);
            }
            peak = used.max(peak);
        }
        let growth = peak.saturating_sub(baseline);
        Ok(if growth <= MAX_MEMORY_GROWTH {
            Ok(())
        } else {
            Err(format!(
                "memory grew from {} KiB in the first {WARMUP_CALLS} calls to {} KiB after \
                 {MEMORY_TEST_CALLS}",
                baseline >> 10,
                peak >> 10
            )
            .into())
        })
    }

    /// Runs the plugin with no connections allowed, so that `dial` and `fetch` return `denied`.
    async fn check_denied(&mut self) -> Result<CheckOutcome, Failure> {
        let mut component = self.loaded.component.clone();
        component.manifest.limits.connections = 0;
        load_one(&self.loaded.host, component).await?;
        let target = targets::open(TargetBehavior::Echoes).await.map_err(Failure::failed)?;
        let result = self.call("own errors", target, false).await?;
        load_one(&self.loaded.host, self.loaded.component.clone()).await?;
        let is_denied = |step: &TraceStep| step.output.as_ref().is_some_and(|out| out["error"] == "denied");
        let was_denied = result.denial_hint.is_some() || result.trace.steps.iter().any(is_denied);
        Ok(match &result.trace.end {
            TraceEnd::Error { code, message } if !code.starts_with("plugin.fault.") => {
                Err(format!("{code}: {message}").into())
            }
            _ if !was_denied => Err(NotPassed::Skipped("none of its connections was denied")),
            TraceEnd::Error { .. } => Ok(()),
            TraceEnd::Answer(output) if output["outcome"] == "inconclusive" => Ok(()),
            TraceEnd::Answer(output) => {
                Err(format!("reported {} after a connection was denied", output["outcome"]).into())
            }
            TraceEnd::TimedOut => Err("timed out after a connection was denied".to_owned().into()),
        })
    }
}

fn check_failed(result: &TestCallReport) -> CheckOutcome {
    match verdict(result)? {
        "failed" | "failed-now" | "timed-out" => Ok(()),
        other => {
            let denial = result.denial_hint.as_ref().map(|hint| format!(" after a denial: {hint}"));
            Err(format!("reported {other}{}", denial.unwrap_or_default()).into())
        }
    }
}

/// Returns the outcome, or an error if the plugin faulted.
fn verdict(result: &TestCallReport) -> Result<&str, String> {
    match &result.outcome {
        TraceEnd::Answer(output) => Ok(output["outcome"].as_str().unwrap_or("nothing")),
        TraceEnd::TimedOut => Ok("timed-out"),
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}")),
    }
}

fn check_timely_verdict(result: &TestCallReport) -> CheckOutcome {
    verdict(result)?;
    let max = DEADLINE + DEADLINE_TOLERANCE;
    if result.took <= max {
        Ok(())
    } else {
        Err(format!("took {:?} with a deadline of {DEADLINE:?}", result.took).into())
    }
}

/// Checks that replaying a trace does not diverge.
pub(super) async fn check_replay(
    loaded: &LoadedPlugin,
    result: &TestCallReport,
) -> Result<CheckOutcome, Failure> {
    let replay = loaded.host.replay(loaded.name(), &result.trace).await.map_err(Failure::failed)?;
    Ok(replay.diverged.map_or(Ok(()), |divergence| Err(divergence.to_string().into())))
}
