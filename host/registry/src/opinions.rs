//! Second opinions: other members probe a target before it is marked unhealthy.

use crate::naming::{NamingHandle, OpinionRequest};
use crate::probe::busy_gate::BusyGate;
use crate::probe::{OVERLOADED, ProbeContext, ProbeRunner, pacing};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, RequestKind};
use muster_core::base::targets::TargetAllowList;
use muster_core::checks::health::is_failure_certain;
use muster_core::model::service::CheckerSettings;
use muster_core::naming::{
    CheckTypeId, MAX_ACCEPTED_OPINIONS, MAX_SAVED_STATE_BYTES, Naming, ProbeLimits, ProbeReport,
};
use muster_core::verdicts::plugin::{Outcome, Target};
use muster_core::{Millis, ServiceKey};
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// Time beyond its timeout for which a probe may wait for those of other requests.
const QUEUE_ALLOWANCE: Duration = Duration::from_secs(4);
/// Time for the network round trip.
const NETWORK_ALLOWANCE: Duration = Duration::from_secs(2);

/// Request to probe a target that the sender found unhealthy.
pub const SECOND_OPINION: RequestKind = RequestKind { name: "look" };

/// A probe requested by another member.
#[derive(Debug, Serialize, Deserialize)]
pub struct SecondOpinionRequest {
    target: Arc<Target>,
    checker: CheckerSettings,
    timeout: Millis,
    /// The state that the failing probe started from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    state: Vec<u8>,
    /// Empty. Members of 0.10.0 do not read it, but refuse a request without it.
    #[serde(default)]
    version: String,
}

/// The response to a [`SecondOpinionRequest`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SecondOpinion {
    /// It holds only for the instance in the request.
    Single(Outcome),
    /// See [`ProbeReport::is_shareable`].
    Shareable {
        /// The outcome of the probe.
        outcome: Outcome,
    },
}

/// Starts the executor that requests second opinions. The naming state limits their number.
pub fn start(
    tasks: &Tasks,
    links: MemberLinks,
    naming: NamingHandle,
    mut requests: mpsc::Receiver<OpinionRequest>,
) {
    tasks.spawn("second opinions", |stop| async move {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(()) = running.next() => {}
                Some(request) = requests.recv() => {
                    running.push(collect_opinions(&links, &naming, request));
                }
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

async fn collect_opinions(links: &MemberLinks, naming: &NamingHandle, request: OpinionRequest) {
    let OpinionRequest { job, members } = request;
    let time_limit = 2 * Duration::from_millis(job.timeout.0) + QUEUE_ALLOWANCE + NETWORK_ALLOWANCE;
    let id = job.id;
    let checker = CheckerSettings::clone(&job.checker);
    let probe = SecondOpinionRequest {
        target: job.target,
        version: String::new(),
        checker,
        timeout: job.timeout,
        state: job.state,
    };
    let mut responses: FuturesUnordered<_> = members
        .into_iter()
        .map(|member| links.request::<SecondOpinion>(member, SECOND_OPINION, &probe, time_limit))
        .collect();
    let mut outcomes = Vec::new();
    let mut is_shareable = true;
    // A member that has failed together with the target must not delay the decision.
    while !is_failure_certain(&outcomes, responses.len())
        && let Some(response) = responses.next().await
    {
        let Ok(opinion) = response else { continue };
        is_shareable &= matches!(opinion, SecondOpinion::Shareable { .. });
        let (SecondOpinion::Single(outcome) | SecondOpinion::Shareable { outcome }) = opinion;
        outcomes.push(outcome);
    }
    let receive = if is_shareable { Naming::receive_shared_opinions } else { Naming::receive_opinions };
    if naming.deliver(move |naming, now| receive(naming, now, id, &outcomes)).await.is_err() {
        tracing::debug!("failed to deliver second opinions to the naming loop");
    }
}

/// Runs probes for other members. Cheap to clone.
#[derive(Clone)]
pub struct SecondOpinionProber(Arc<ProberState>);

struct ProberState {
    plugins: PluginHost,
    runner: Mutex<ProbeRunner>,
    /// Permits for requests, whether they wait or run.
    accepted: Semaphore,
    running: Semaphore,
    /// See [`ProbeLimits::busy`].
    busy: BusyGate,
}

impl SecondOpinionProber {
    /// Creates a prober with this node's plugins, secrets and target allow-list.
    pub fn new(
        plugins: PluginHost,
        secrets: SecretStore,
        targets: Arc<TargetAllowList>,
        limits: ProbeLimits,
    ) -> Self {
        // Without trials, only the active versions run.
        let context = ProbeContext { plugins: plugins.clone(), secrets, targets, trials: Default::default() };
        Self(Arc::new(ProberState {
            plugins,
            runner: Mutex::new(ProbeRunner::new(context)),
            accepted: Semaphore::new(MAX_ACCEPTED_OPINIONS),
            running: Semaphore::new(limits.opinion_probes()),
            busy: BusyGate::new(limits.busy),
        }))
    }

    /// Gives a second opinion, or `None` if this node is too busy or still compiling the check.
    /// An inconclusive one would leave the decision to the member that asks.
    ///
    /// It uses its own version of the check, so the others overrule a member that has missed a release.
    pub async fn probe(&self, request: SecondOpinionRequest) -> Option<SecondOpinion> {
        if request.state.len() > MAX_SAVED_STATE_BYTES {
            return None;
        }
        let _accepted = self.0.accepted.try_acquire().ok()?;
        let prober = self.0.clone();
        // Like every probe, it runs on the guest threads.
        let task = self.0.plugins.guest_runtime().spawn(async move { prober.run(request).await });
        let ProbeReport { verdict, is_shareable, .. } = task.await.ok()??;
        let outcome = verdict.outcome;
        let opinion =
            if is_shareable { SecondOpinion::Shareable { outcome } } else { SecondOpinion::Single(outcome) };
        (verdict.code != OVERLOADED).then_some(opinion)
    }
}

impl ProberState {
    async fn run(&self, request: SecondOpinionRequest) -> Option<ProbeReport> {
        let SecondOpinionRequest { target, checker, timeout, state, .. } = request;
        let service = ServiceKey::new(&target.namespace, &target.group, &target.service);
        let check_type = CheckTypeId::of(&checker.kind);
        // The fair queue comes first, so that the waiting requests of one service hold nothing.
        let permits = async {
            Some((self.busy.acquire(check_type, service).await, self.running.acquire().await.ok()?))
        };
        let patience = Duration::from_millis(timeout.0) + QUEUE_ALLOWANCE;
        let (busy, _running) = tokio::time::timeout(patience, permits).await.ok()??;
        let checker = Arc::new(checker);
        let report = self.runner.lock().probe(target, checker.clone(), timeout, state);
        Some(pacing::run(&self.plugins, &checker.kind, Box::pin(report), async move { drop(busy) }).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn single_opinion_is_sent_as_its_outcome() {
        let outcome = Outcome::Failed;
        assert_eq!(json!(SecondOpinion::Single(outcome)), json!(outcome));
        for opinion in [SecondOpinion::Single(outcome), SecondOpinion::Shareable { outcome }] {
            assert_eq!(from_value::<SecondOpinion>(json!(opinion)).unwrap(), opinion);
        }
    }
}
