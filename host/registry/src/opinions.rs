//! Second opinions: other members probe a target before it is marked unhealthy.

use crate::naming::{NamingHandle, OpinionRequest};
use crate::probe::{ProbeContext, ProbeRunner};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, RequestKind};
use muster_core::Millis;
use muster_core::naming::{MAX_SAVED_STATE_BYTES, ProbeReport};
use muster_core::plugin::{Outcome, Target};
use muster_core::service::CheckerSettings;
use muster_core::targets::TargetAllowList;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// Maximum number of targets with requests in flight. Further ones wait.
const MAX_OUTBOUND_REQUESTS: usize = 64;
/// Capacity of the queue of waiting requests.
pub const OPINION_QUEUE_CAPACITY: usize = 1_024;
/// Maximum number of concurrent probes for other members: all that four can request.
const MAX_INBOUND_PROBES: usize = 4 * MAX_OUTBOUND_REQUESTS;
/// Time added to the probe timeout for the network round trip.
const NETWORK_ALLOWANCE: Duration = Duration::from_secs(2);

/// Request to probe a target that the sender found unhealthy.
pub const SECOND_OPINION: RequestKind = RequestKind { name: "look" };

/// A probe requested by another member.
#[derive(Debug, Serialize, Deserialize)]
pub struct SecondOpinionRequest {
    target: Arc<Target>,
    checker: CheckerSettings,
    timeout: Millis,
    /// The state that the failing probe started from. Releases before 0.6.0 neither send nor read it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    state: Vec<u8>,
}

/// Starts the executor that requests second opinions.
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
                Some(request) = requests.recv(), if running.len() < MAX_OUTBOUND_REQUESTS => running.push(collect_opinions(&links, &naming, request)),
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

async fn collect_opinions(links: &MemberLinks, naming: &NamingHandle, request: OpinionRequest) {
    let OpinionRequest { job, members } = request;
    let time_limit = Duration::from_millis(job.timeout.0) + NETWORK_ALLOWANCE;
    let responses = members.into_iter().map(|member| {
        let checker = CheckerSettings::clone(&job.checker);
        let probe = SecondOpinionRequest {
            target: job.target.clone(),
            checker,
            timeout: job.timeout,
            state: job.state.clone(),
        };
        async move { links.request(member, SECOND_OPINION, &probe, time_limit).await }
    });
    let outcomes: Vec<Outcome> = join_all(responses).await.into_iter().flatten().collect();
    let id = job.id;
    if naming.step(move |naming, _| naming.receive_opinions(id, &outcomes)).await.is_err() {
        tracing::debug!("failed to deliver second opinions to the naming loop");
    }
}

/// Runs single probes, for other members and for operators who test a checker. Cheap to clone.
#[derive(Clone)]
pub struct SecondOpinionProber {
    context: ProbeContext,
    permits: Arc<Semaphore>,
}

impl SecondOpinionProber {
    /// Creates a prober with this node's plugins, secrets and target allow-list.
    pub fn new(plugins: PluginHost, secrets: SecretStore, targets: Arc<TargetAllowList>) -> Self {
        // Without trials, only the active versions run.
        let context = ProbeContext { plugins, secrets, targets, trials: Default::default() };
        Self { context, permits: Arc::new(Semaphore::new(MAX_INBOUND_PROBES)) }
    }

    /// Returns what a probe needs and the permit for one, or `None` if the concurrency limit is reached.
    pub(crate) fn reserve(&self) -> Option<(ProbeContext, tokio::sync::OwnedSemaphorePermit)> {
        Some((self.context.clone(), self.permits.clone().try_acquire_owned().ok()?))
    }

    /// Gives a second opinion, or `None` if this node is too busy or still compiling the check. An inconclusive one
    /// would leave the decision to the member that asks.
    pub async fn probe(&self, request: SecondOpinionRequest) -> Option<Outcome> {
        let SecondOpinionRequest { target, checker, timeout, state } = request;
        if state.len() > MAX_SAVED_STATE_BYTES {
            return None;
        }
        let ProbeReport { verdict, .. } = self.run_from(target, Arc::new(checker), timeout, state).await?;
        (verdict.code != "plugin.overloaded").then_some(verdict.outcome)
    }

    /// Runs one probe without a state, or returns `None` if the concurrency limit is reached.
    pub(crate) async fn run(
        &self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
    ) -> Option<ProbeReport> {
        self.run_from(target, checker, timeout, Vec::new()).await
    }

    async fn run_from(
        &self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
        state: Vec<u8>,
    ) -> Option<ProbeReport> {
        // The probe outlives a caller that goes away, so it holds the permit itself.
        let permit = self.permits.clone().try_acquire_owned().ok()?;
        let report = ProbeRunner::new(self.context.clone()).probe(target, checker, timeout, state);
        // Like every probe, it runs on the guest threads.
        let task = self.context.plugins.guest_runtime().spawn(async move {
            let _permit = permit;
            report.await
        });
        task.await.ok()
    }
}
