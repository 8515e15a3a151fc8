//! What a version says of targets that are ill, before it judges anybody.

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

/// How often each illness is shown: a version may be wrong every tenth time only.
const ROUNDS: u32 = 64;
/// Rounds that there are in any case, and the time for all others.
const LEAST: u32 = 3;
const PATIENCE: Duration = Duration::from_millis(700);

/// Why a version may judge nobody.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fooled {
    /// it takes an ill target for a healthy one
    #[error("it passes a target that {}", .0.does())]
    Passes(Illness),
    /// it has no answer in time, or breaks
    #[error("it breaks on a target that {}: {why}", .illness.does())]
    Breaks {
        /// what the target does
        illness: Illness,
        /// how it ended
        why: String,
    },
}

impl HealthCheck {
    /// Shows this version targets that are ill, which nobody dials; only one with sockets of its own dials a port of this machine.
    ///
    /// # Errors
    /// [`Fooled`]
    pub fn meets_the_ill(&self, call: CheckCall) -> BoxFuture<'_, Result<(), Fooled>> {
        Box::pin(self.shown(call, None))
    }

    /// Has it check a real target, and then that target as it would be if it were ill. Answers whether it was well, so that there
    /// was something to spoil.
    ///
    /// # Errors
    /// [`Fooled`]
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
                // What it does with sockets of its own does not pass through the host.
                refused(&plugin, call).await
            } else {
                all_shown(&plugin, call, well.as_deref()).await
            }
        });
        // a host that is being stopped makes nothing active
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
            // nothing of this waits, and others want these threads, too
            tokio::task::yield_now().await;
            let steps = match well {
                None => illness.born(|bytes| chance.fill_bytes(bytes)),
                Some(steps) if !illness.touches(steps) => continue,
                Some(steps) => {
                    // What it says of the next target must not depend on this one.
                    let _ = look(plugin, &call, steps.to_vec(), round).await;
                    let mut steps = steps.to_vec();
                    illness.spoil(&mut steps, |bytes| chance.fill_bytes(bytes));
                    steps
                }
            };
            let (mut result, read) = look(plugin, &call, steps.clone(), round).await;
            if is_broken(&result).is_some() {
                // this machine may have been busy
                (result, _) = look(plugin, &call, steps, round).await;
            }
            if let Some(why) = is_broken(&result) {
                return Err(Fooled::Breaks { illness, why });
            }
            let passes = match result {
                // who does not listen cannot know
                Ok(Verdict { outcome: Outcome::Passed, .. }) => read || !illness.is_in_answers(),
                // settings may say that a wrong answer is a warning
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

/// Has it dial a port of this machine that refuses. Where there is none to have, it is shown nothing.
async fn refused(plugin: &Plugin<CheckWorld>, call: CheckCall) -> Result<(), Fooled> {
    // It is ours, so that nobody else answers there, and nobody listens.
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
            // this machine may have been busy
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

/// One call whose target is these steps, in an instance that has seen others. Answers whether it listened, too.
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

/// How a call ended that the guest broke, or did not end. What it says itself that it cannot tell is an answer.
fn is_broken(result: &Result<Verdict, Failure>) -> Option<String> {
    let Err(Failure::Plugin(error)) = result else { return None };
    let broke =
        matches!(error, PluginError::Trap { .. } | PluginError::Deadline { .. } | PluginError::Cpu { .. });
    broke.then(|| error.to_string())
}
