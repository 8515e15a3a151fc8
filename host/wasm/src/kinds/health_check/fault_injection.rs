//! Fault injection: tests a plugin version against failing targets before it checks real instances.

use super::{HealthCheck, call_with_tape, invoke};
use crate::error::PluginError;
use crate::input::requests::CheckCall;
use crate::runtime::call::{CallFailure, CallReport};
use crate::runtime::plugin::LoadedPlugin;
use crate::sandbox::probe_replay::ProbeReplay;
use crate::sandbox::world::CheckWorld;
use crate::trace::{TargetFault, TraceStep, TraceTape};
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
const MAX_ROUNDS: u32 = 64;
/// Number of rounds that always run, and the time budget for further ones.
const MIN_ROUNDS: u32 = 3;
const TIME_BUDGET: Duration = Duration::from_millis(700);

/// Reason why a version failed fault injection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FaultInjectionError {
    /// It reports a failing target as healthy.
    #[error("it passes a target that {}", .0.description())]
    FalsePass(TargetFault),
    /// It traps or exceeds its time limits.
    #[error("it crashes on a target that {}: {reason}", .fault.description())]
    Crashed {
        /// The injected fault.
        fault: TargetFault,
        /// The resulting error.
        reason: String,
    },
}

impl HealthCheck {
    /// Tests this version against simulated failing targets. Nothing is dialled, except a local port if the
    /// plugin uses WASI sockets.
    ///
    /// # Errors
    /// Returns [`FaultInjectionError`] if the version passes a failing target or crashes.
    pub fn test_synthetic_faults(&self, call: CheckCall) -> BoxFuture<'_, Result<(), FaultInjectionError>> {
        Box::pin(self.inject_faults(call))
    }

    async fn inject_faults(&self, call: CheckCall) -> Result<(), FaultInjectionError> {
        let plugin = self.version.current();
        let name = plugin.name.clone();
        let result = self.host.run(&name, async move {
            if plugin.manifest.grants.wasi_sockets {
                // Traffic on WASI sockets bypasses the host.
                test_refused_port(&plugin, call).await
            } else {
                inject_all_faults(&plugin, call).await
            }
        });
        // A host that is shutting down activates nothing.
        result.await.unwrap_or(Ok(()))
    }
}

async fn inject_all_faults(
    plugin: &LoadedPlugin<CheckWorld>,
    call: CheckCall,
) -> Result<(), FaultInjectionError> {
    let (started, mut rng) = (Instant::now(), StdRng::seed_from_u64(1));
    for round in 0..MAX_ROUNDS {
        if round >= MIN_ROUNDS && started.elapsed() > TIME_BUDGET {
            break;
        }
        for fault in TargetFault::ALL {
            // Nothing here blocks, so yield to other tasks on these threads.
            tokio::task::yield_now().await;
            let steps = fault.synthetic_steps(|bytes| rng.fill_bytes(bytes));
            let (mut result, has_read) = probe_with_steps(plugin, &call, steps.clone(), round).await;
            if crash_reason(&result).is_some() {
                // Retry in case the machine was busy.
                (result, _) = probe_with_steps(plugin, &call, steps, round).await;
            }
            if let Some(reason) = crash_reason(&result) {
                return Err(FaultInjectionError::Crashed { fault, reason });
            }
            let passes = match result {
                // A check that never reads cannot detect a bad response.
                Ok(Verdict { outcome: Outcome::Passed, .. }) => has_read || !fault.requires_read(),
                // Settings may map a bad response to a warning.
                Ok(Verdict { outcome: Outcome::Warning, .. }) => !fault.requires_read(),
                _ => false,
            };
            if passes {
                return Err(FaultInjectionError::FalsePass(fault));
            }
        }
    }
    Ok(())
}

/// Probes a local port that refuses connections. Skipped if no port can be bound.
async fn test_refused_port(
    plugin: &LoadedPlugin<CheckWorld>,
    call: CheckCall,
) -> Result<(), FaultInjectionError> {
    // Bind without listening, so that no other process can accept on the port.
    let port = TcpSocket::new_v4().and_then(|port| {
        port.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        Ok((port.local_addr()?, port))
    });
    let Ok((address, _port)) = port else { return Ok(()) };
    let target =
        Target { address: address.ip().to_string(), port: address.port(), ..Target::clone(&call.target) };
    let call = CheckCall { target: Arc::new(target), address, ..call };
    let (started, fault) = (Instant::now(), TargetFault::Refuses);
    for round in 0..MAX_ROUNDS {
        if round > 0 && started.elapsed() > TIME_BUDGET {
            break;
        }
        tokio::task::yield_now().await;
        let probe = || invoke(plugin, &call, ProbeReplay::Disabled, None, None, false);
        let mut result = probe().await.result;
        if crash_reason(&result).is_some() {
            // Retry in case the machine was busy.
            result = probe().await.result;
        }
        if let Some(reason) = crash_reason(&result) {
            return Err(FaultInjectionError::Crashed { fault, reason });
        }
        if matches!(result, Ok(Verdict { outcome: Outcome::Passed | Outcome::Warning, .. })) {
            return Err(FaultInjectionError::FalsePass(fault));
        }
    }
    Ok(())
}

/// Runs one probe against `steps` in a reused instance. Also returns whether the guest read a response.
async fn probe_with_steps(
    plugin: &LoadedPlugin<CheckWorld>,
    call: &CheckCall,
    steps: Vec<TraceStep>,
    round: u32,
) -> (Result<Verdict, CallFailure>, bool) {
    let tape = TraceTape::lenient(steps, false, round.into());
    let CallReport { result, .. } = call_with_tape(plugin, call.clone(), tape.clone(), true).await;
    (result, tape.has_read())
}

/// Returns the error if the guest trapped or exceeded its time limits. A fault that it reports itself is not
/// a crash.
fn crash_reason(result: &Result<Verdict, CallFailure>) -> Option<String> {
    let Err(CallFailure::Plugin(error)) = result else { return None };
    let crashed =
        matches!(error, PluginError::Trap { .. } | PluginError::Deadline { .. } | PluginError::Cpu { .. });
    crashed.then(|| error.to_string())
}
