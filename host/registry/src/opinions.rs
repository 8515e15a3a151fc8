//! Second opinions: other members probe a target before it is marked unhealthy.

use crate::naming::{Ask, NamingHandle};
use crate::probe::Runner;
use crate::secrets::Secrets;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use muster_base::tasks::Tasks;
use muster_cluster::{Links, Subject};
use muster_core::Millis;
use muster_core::plugin::{Outcome, Target};
use muster_core::service::CheckerSettings;
use muster_core::targets::Targets;
use muster_wasm::PluginHost;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// Maximum number of targets with requests in flight. Further ones wait.
const ASKING: usize = 64;
/// Capacity of the queue of waiting requests.
pub const QUEUE: usize = 1_024;
/// Maximum number of concurrent probes for other members. Further ones are inconclusive.
const LOOKING: usize = 64;
/// Time added to the probe timeout for the network round trip.
const WAY_MOST: Duration = Duration::from_secs(2);

/// Request to probe a target that the sender found unhealthy.
pub const LOOK: Subject = Subject { name: "look", is_old: true };

/// A probe requested by another member.
#[derive(Debug, Serialize, Deserialize)]
pub struct Look {
    target: Arc<Target>,
    checker: CheckerSettings,
    timeout: Millis,
}

/// Starts the executor that requests second opinions.
pub fn start(tasks: &Tasks, links: Links, naming: NamingHandle, mut asks: mpsc::Receiver<Ask>) {
    tasks.spawn("second opinions", |stop| async move {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(()) = running.next() => {}
                Some(ask) = asks.recv(), if running.len() < ASKING => running.push(carry(&links, &naming, ask)),
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

async fn carry(links: &Links, naming: &NamingHandle, ask: Ask) {
    let Ask { job, members } = ask;
    let within = Duration::from_millis(job.timeout.0) + WAY_MOST;
    let answers = members.into_iter().map(|member| {
        let checker = CheckerSettings::clone(&job.checker);
        let look = Look { target: job.target.clone(), checker, timeout: job.timeout };
        async move { links.ask(member, LOOK, &look, within).await }
    });
    let outcomes: Vec<Outcome> =
        join_all(answers).await.into_iter().map(|answer| answer.unwrap_or(Outcome::Inconclusive)).collect();
    let id = job.id;
    if naming.step(move |naming, _| naming.opinions(id, &outcomes)).await.is_err() {
        tracing::debug!("failed to deliver second opinions to the naming loop");
    }
}

/// Probes targets for other members. Cheap to clone.
#[derive(Clone)]
pub struct Observer {
    plugins: PluginHost,
    secrets: Secrets,
    targets: Arc<Targets>,
    room: Arc<Semaphore>,
}

impl std::fmt::Debug for Observer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Observer").finish_non_exhaustive()
    }
}

impl Observer {
    /// Creates a prober with this node's plugins, secrets and target allow-list.
    pub fn new(plugins: PluginHost, secrets: Secrets, targets: Arc<Targets>) -> Self {
        Self { plugins, secrets, targets, room: Arc::new(Semaphore::new(LOOKING)) }
    }

    /// Runs the probe, unless the concurrency limit is reached.
    pub async fn look(&self, look: Look) -> Outcome {
        let Ok(_room) = self.room.try_acquire() else { return Outcome::Inconclusive };
        let mut runner = Runner::new(self.plugins.clone(), self.secrets.clone(), self.targets.clone());
        let Look { target, checker, timeout } = look;
        let report = runner.look(target, Arc::new(checker), timeout);
        // Like every probe, it runs on the guest threads.
        let made = self.plugins.guest_runtime().spawn(report);
        made.await.map_or(Outcome::Inconclusive, |report| report.verdict.outcome)
    }
}
