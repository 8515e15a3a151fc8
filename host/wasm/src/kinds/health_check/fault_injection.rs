//! Fault injection: tests a plugin version against failing targets before it checks real instances.

use super::{HealthCheck, ask, taped};
use crate::error::PluginError;
use crate::input::requests::CheckCall;
use crate::runtime::call::{Failure, Report};
use crate::runtime::plugin::Plugin;
use crate::sandbox::probe_replay::Opening;
use crate::sandbox::world::CheckWorld;
use crate::trace::{Illness, Step, Tape};
use futures_util::future::BoxFuture;
use muster_core::plugin::{Outcome, Target, Verdict};
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::Instant;

/// Maximum number of rounds per fault. A version may be wrong only every tenth time.
const ROUNDS: u32 = 64;
/// Number of rounds that always run, and the time budget for further ones.
const LEAST: u32 = 3;
const PATIENCE: Duration = Duration::from_millis(700);

/// Reason why a version failed fault injection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fooled {
    /// It reports a failing target as healthy.
    #[error("it passes a target that {}", .0.does())]
    Passes(Illness),
    /// It traps or exceeds its time limits.
    #[error("it crashes on a target that {}: {why}", .illness.does())]
    Breaks {
        /// The injected fault.
        illness: Illness,
        /// The resulting error.
        why: String,
    },
}

impl HealthCheck {
    /// Tests this version against simulated failing targets. Nothing is dialled, except a local port if the
    /// plugin uses WASI sockets.
    ///
    /// # Errors
    /// Returns [`FaultInjectionError`] if the version passes a failing target or crashes.
    pub fn meets_the_ill(&self, call: CheckCall) -> BoxFuture<'_, Result<(), Fooled>> {
        Box::pin(self.shown(call, None))
    }

    /// Records a probe of a real target, then replays it with injected faults. Returns `false` if the target
    /// was not healthy, so that nothing could be injected.
    ///
    /// # Errors
    /// Returns [`FaultInjectionError`] if the version passes a failing target or crashes.
    pub fn meets_the_spoilt(&self, call: CheckCall) -> BoxFuture<'_, Result<bool, Fooled>> {
        Box::pin(async move {
            let plugin = self.of.current();
            if plugin.manifest.grants.wasi_sockets {
                return Ok(true);
            }
            let (tape, name) = (Tape::record([], 0), plugin.name.clone());
            let (its, asked) = (tape.clone(), call.clone());
            let live = async move { taped(&plugin, asked, its, false).await.result };
            let ended = self.host.run(&name, live).await;
            if !matches!(ended, Ok(Ok(Verdict { outcome: Outcome::Passed, .. }))) {
                return Ok(false);
            }
            self.shown(call, Some(tape.finish(false).0)).await.map(|()| true)
        })
    }

    async fn shown(&self, call: CheckCall, well: Option<Vec<Step>>) -> Result<(), Fooled> {
        let plugin = self.of.current();
        let name = plugin.name.clone();
        let shown = self.host.run(&name, async move {
            if plugin.manifest.grants.wasi_sockets {
                // Traffic on WASI sockets bypasses the host.
                refused(&plugin, call).await
            } else {
                all_shown(&plugin, call, well.as_deref()).await
            }
        });
        // A host that is shutting down activates nothing.
        shown.await.unwrap_or(Ok(()))
    }
}

async fn all_shown(
    plugin: &Plugin<CheckWorld>,
    call: CheckCall,
    well: Option<&[Step]>,
) -> Result<(), Fooled> {
    let (began, mut chance) = (Instant::now(), StdRng::seed_from_u64(1));
    for round in 0..ROUNDS {
        if round >= LEAST && began.elapsed() > PATIENCE {
            break;
        }
        for illness in Illness::ALL {
            // Nothing here blocks, so yield to other tasks on these threads.
            tokio::task::yield_now().await;
            let steps = match well {
                None => illness.born(|bytes| chance.fill_bytes(bytes)),
                Some(steps) if !illness.touches(steps) => continue,
                Some(steps) => {
                    // The verdict on the next target must not depend on this one.
                    let _ = look(plugin, &call, steps.to_vec(), round).await;
                    let mut steps = steps.to_vec();
                    illness.spoil(&mut steps, |bytes| chance.fill_bytes(bytes));
                    steps
                }
            };
            let (mut result, read) = look(plugin, &call, steps.clone(), round).await;
            if is_broken(&result).is_some() {
                // Retry in case the machine was busy.
                (result, _) = look(plugin, &call, steps, round).await;
            }
            if let Some(why) = is_broken(&result) {
                return Err(Fooled::Breaks { illness, why });
            }
            let passes = match result {
                // A check that never reads cannot detect a bad response.
                Ok(Verdict { outcome: Outcome::Passed, .. }) => read || !illness.is_in_answers(),
                // Settings may map a bad response to a warning.
                Ok(Verdict { outcome: Outcome::Warning, .. }) => !illness.is_in_answers(),
                _ => false,
            };
            if passes {
                return Err(Fooled::Passes(illness));
            }
        }
    }
    Ok(())
}

/// Probes a local port that refuses connections. Skipped if no port can be bound.
async fn refused(plugin: &Plugin<CheckWorld>, call: CheckCall) -> Result<(), Fooled> {
    // Bind without listening, so that no other process can accept on the port.
    let port = TcpSocket::new_v4().and_then(|port| {
        port.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        Ok((port.local_addr()?, port))
    });
    let Ok((reach, _port)) = port else { return Ok(()) };
    let target =
        Target { address: reach.ip().to_string(), port: reach.port(), ..Target::clone(&call.target) };
    let call = CheckCall { target: Arc::new(target), reach, ..call };
    let (began, illness) = (Instant::now(), Illness::Refuses);
    for round in 0..ROUNDS {
        if round > 0 && began.elapsed() > PATIENCE {
            break;
        }
        tokio::task::yield_now().await;
        let dials = || ask(plugin, &call, Opening::None, None, None, false);
        let mut result = dials().await.result;
        if is_broken(&result).is_some() {
            // Retry in case the machine was busy.
            result = dials().await.result;
        }
        if let Some(why) = is_broken(&result) {
            return Err(Fooled::Breaks { illness, why });
        }
        if matches!(result, Ok(Verdict { outcome: Outcome::Passed | Outcome::Warning, .. })) {
            return Err(Fooled::Passes(illness));
        }
    }
    Ok(())
}

/// Runs one probe against `steps` in a reused instance. Also returns whether the guest read a response.
async fn look(
    plugin: &Plugin<CheckWorld>,
    call: &CheckCall,
    steps: Vec<Step>,
    round: u32,
) -> (Result<Verdict, Failure>, bool) {
    let tape = Tape::improvise(steps, false, round.into());
    let Report { result, .. } = taped(plugin, call.clone(), tape.clone(), true).await;
    (result, tape.has_listened())
}

/// Returns the error if the guest trapped or exceeded its time limits. A fault that it reports itself is not
/// a crash.
fn is_broken(result: &Result<Verdict, Failure>) -> Option<String> {
    let Err(Failure::Plugin(error)) = result else { return None };
    let broke =
        matches!(error, PluginError::Trap { .. } | PluginError::Deadline { .. } | PluginError::Cpu { .. });
    broke.then(|| error.to_string())
}
