//! Conformance checks for health checks.

use super::scene::{self, Manner};
use super::settings::MARKER;
use super::{Found, Report};
use crate::plugin::ask::{Loaded, checked};
use crate::plugin::{Failure, failed, load_one};
use muster_core::plugin::{SettingKind, Settings};
use muster_wasm::{CheckCall, End, LiveCall, Trial};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Deadline of one call. Long enough for non-blocking work on a busy machine.
const DEADLINE: Duration = Duration::from_millis(500);
/// Extra time allowed on a busy machine.
const LATE: Duration = Duration::from_secs(2);
/// Number of calls that establish the memory baseline of an instance.
const WARM: usize = 20;
const CALLS: usize = 200;
const GROWTH: u64 = 512 << 10;

/// The plugin under test and its settings.
struct Stage<'a> {
    loaded: &'a Loaded,
    settings: Arc<Settings>,
    /// Calls that leaked a secret.
    leaks: Vec<String>,
}

pub(super) async fn check(loaded: &Loaded, told: &Settings, report: &mut Report) -> Result<(), Failure> {
    let mut stage = Stage { loaded, settings: Arc::new(told.clone()), leaks: Vec::new() };
    stage.leave_out_misfits().await?;
    let closed = scene::closed().await.map_err(failed)?;
    let dead = stage.call("a closed port", closed, false).await?;
    let rule = "reports failed for a closed port, not passed or a fault";
    report.add("closed-port", rule, is_down(&dead));
    for (name, rule, manner) in [
        (
            "honours-deadline",
            "meets the deadline when the target never responds",
            Manner::Silent,
        ),
        ("slow-target", "meets the deadline when the target responds slowly", Manner::Drips),
        ("target-hangs-up", "returns a verdict when the target closes immediately", Manner::HangsUp),
        ("noise", "returns a verdict for 64 KiB of random bytes", Manner::Noise),
        ("echo", "returns a verdict when the target echoes the request", Manner::Echoes),
    ] {
        let target = scene::open(manner).await.map_err(failed)?;
        let trial = stage.call(name, target, false).await?;
        report.add(name, rule, verdict(&trial).map(drop).and_then(|()| in_time(&trial)));
    }
    let rule = "replaying a trace gives the same verdict, byte for byte";
    report.add("replays", rule, again(loaded, &dead).await?);
    let rule = "instance memory does not grow across calls";
    report.add("bounded-memory", rule, stage.memory().await?);
    let rule = "reports a denied connection as inconclusive or a fault, not as a target failure";
    report.add("own-errors", rule, stage.denied().await?);
    if loaded.descriptor.settings.iter().any(|spec| spec.kind == SettingKind::Secret) {
        let rule = "does not leak secrets in verdicts, errors or the log";
        let leaks = &stage.leaks;
        let found = if leaks.is_empty() {
            Ok(())
        } else {
            Err(format!("{MARKER:?} was leaked: {}", leaks.join(", ")))
        };
        report.add("keeps-secrets", rule, found);
    }
    Ok(())
}

impl Stage<'_> {
    fn question(&self, reach: SocketAddr) -> CheckCall {
        let target = checked(&reach.ip().to_string(), reach.port());
        CheckCall { target, reach, settings: Arc::clone(&self.settings), deadline: DEADLINE, trace: false }
    }

    async fn call(&mut self, what: &str, reach: SocketAddr, reuse: bool) -> Result<Trial, Failure> {
        let call = LiveCall::Check(self.question(reach));
        let trial = self.loaded.host.record(self.loaded.name(), call, reuse).await.map_err(failed)?;
        if trial.shows_secret {
            self.leaks.push(what.to_owned());
        }
        Ok(trial)
    }

    /// Removes generated secrets that the plugin rejects, such as one that must be a certificate.
    async fn leave_out_misfits(&mut self) -> Result<(), Failure> {
        let target = scene::open(Manner::HangsUp).await.map_err(failed)?;
        loop {
            let trial = self.call("generated secrets", target, false).await?;
            let End::Error { code, message } = &trial.trace.end else { return Ok(()) };
            let is_misfit = |(key, value): &(&String, &String)| {
                *value == MARKER && message.contains(&format!("setting '{key}'"))
            };
            let misfit = self.settings.iter().find(is_misfit).map(|(key, _)| key.clone());
            let Some(key) = misfit.filter(|_| code == "plugin.fault.bad-settings") else { return Ok(()) };
            Arc::make_mut(&mut self.settings).remove(&key);
        }
    }

    async fn memory(&mut self) -> Result<Found, Failure> {
        let target = scene::open(Manner::Noise).await.map_err(failed)?;
        let (mut early, mut late) = (0, 0);
        for nth in 1..=CALLS {
            let trial = self.call("many calls", target, true).await?;
            if let Err(broke) = verdict(&trial) {
                return Ok(Err(format!("call {nth}: {broke}")));
            }
            let used = trial.cost.memory;
            // Track the peak: the host replaces an instance that has grown too much.
            if nth <= WARM {
                early = used.max(early);
            }
            late = used.max(late);
        }
        let grown = late.saturating_sub(early);
        Ok(if grown <= GROWTH {
            Ok(())
        } else {
            Err(format!(
                "memory grew from {} KiB in the first {WARM} calls to {} KiB after {CALLS}",
                early >> 10,
                late >> 10
            ))
        })
    }

    /// Runs the plugin with no connections allowed, so that `dial` and `fetch` return `denied`.
    async fn denied(&mut self) -> Result<Found, Failure> {
        let mut component = self.loaded.component.clone();
        component.manifest.limits.connections = 0;
        load_one(&self.loaded.host, component).await?;
        let target = scene::open(Manner::Echoes).await.map_err(failed)?;
        let trial = self.call("own errors", target, false).await?;
        load_one(&self.loaded.host, self.loaded.component.clone()).await?;
        let asked = trial
            .trace
            .steps
            .iter()
            .any(|step| step.output.as_ref().is_some_and(|out| out["error"] == "denied"));
        Ok(match &trial.trace.end {
            End::Answer(said) if said["outcome"] == "inconclusive" => Ok(()),
            End::Error { code, .. } if code.starts_with("plugin.fault.") => Ok(()),
            // The plugin did not try to connect.
            End::Answer(_) if !asked => Ok(()),
            End::Answer(said) => Err(format!("reported {} after a connection was denied", said["outcome"])),
            End::TimedOut => Err("timed out after a connection was denied".into()),
            End::Error { code, message } => Err(format!("{code}: {message}")),
        })
    }
}

fn is_down(trial: &Trial) -> Found {
    match verdict(trial)? {
        "failed" | "failed-now" | "timed-out" => Ok(()),
        other => Err(format!("reported {other}")),
    }
}

/// Returns the outcome, or an error if the plugin faulted.
fn verdict(trial: &Trial) -> Result<&str, String> {
    match &trial.trace.end {
        End::Answer(said) => Ok(said["outcome"].as_str().unwrap_or("nothing")),
        End::TimedOut => Ok("timed-out"),
        End::Error { code, message } => Err(format!("{code}: {message}")),
    }
}

fn in_time(trial: &Trial) -> Found {
    let most = DEADLINE + LATE;
    if trial.took <= most { Ok(()) } else { Err(format!("took {:?} with a deadline of {DEADLINE:?}", trial.took)) }
}

/// Checks that replaying a trace does not diverge.
pub(super) async fn again(loaded: &Loaded, trial: &Trial) -> Result<Found, Failure> {
    let replay = loaded.host.replay(loaded.name(), &trial.trace).await.map_err(failed)?;
    Ok(replay.diverged.map_or(Ok(()), |off| Err(off.to_string())))
}
