//! All clients of a node that was killed reconnect at once, register and subscribe. None may receive an empty list.

use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::report::grouped;
use crate::requests::count_instances;
use crate::wait::{eventually, with_timeout};
use anyhow::Context as _;
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The hold outlasts the reconnection on any machine.
const SETTINGS: &str = "[naming]\nrestart-hold = \"10m\"\n";
const INSTANCES_PER_SERVICE: usize = 10;
/// Clients that connect at a time: fewer than the listen backlog.
const MAX_CONNECTING: usize = 256;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let (instances, dir) = (context.size(50_000, 500), temp_dir()?);
    let connections = context.max_connections().min(instances);
    let node = context.nodes.start(&dir, SETTINGS)?;
    let clients = Fleet::new(node.grpc, instances, connections, false).connect().await?;
    // The node saves its lists in the background.
    eventually("the node to save its lists", async || {
        let saved = std::fs::read_to_string(dir.path().join("data/remembered.jsonl")).unwrap_or_default();
        let addresses: HashSet<_> = saved.split('"').filter(|text| text.starts_with("127.")).collect();
        Ok(addresses.len() >= instances)
    })
    .await?;
    // The node first, so that it does not see its clients leave.
    drop(node);
    drop(clients);

    let node = context.nodes.start(&dir, SETTINGS)?;
    let start = Instant::now();
    let mut clients = Fleet::new(node.grpc, instances, connections, true).connect().await?;
    let elapsed = start.elapsed();
    Metrics::scrape(&node).await?.ensure("muster_instances", instances)?;
    clients.try_join_next().transpose()?.transpose()?;
    let name = format!(
        "{} clients restore {} instances and subscriptions",
        grouped(connections),
        grouped(instances)
    );
    context.report.add(&name, elapsed.as_secs_f64(), "s")
}

/// Clients that share the instances among them, with one subscription for each instance.
struct Fleet {
    address: SocketAddr,
    instances: usize,
    connections: usize,
    is_restart: bool,
    connecting: Semaphore,
    /// Gets a permit for every client that has received all its lists in full.
    complete: Semaphore,
}

impl Fleet {
    fn new(address: SocketAddr, instances: usize, connections: usize, is_restart: bool) -> Arc<Self> {
        let (connecting, complete) = (Semaphore::new(MAX_CONNECTING), Semaphore::new(0));
        Arc::new(Self { address, instances, connections, is_restart, connecting, complete })
    }

    /// Returns the running clients once all their lists are complete. A client only ends with an error.
    async fn connect(self: Arc<Self>) -> anyhow::Result<JoinSet<anyhow::Result<()>>> {
        let mut clients: JoinSet<_> =
            (0..self.connections).map(|index| self.clone().run_client(index)).collect();
        with_timeout("complete lists", async {
            tokio::select! {
                permits = self.complete.acquire_many(u32::try_from(self.connections)?) => Ok(permits.map(drop)?),
                ended = clients.join_next() => ended.context("no clients")??,
            }
        })
        .await?;
        Ok(clients)
    }

    async fn run_client(self: Arc<Self>, index: usize) -> anyhow::Result<()> {
        let service =
            |instance: usize| format!("service-{}-", instance % self.instances / INSTANCES_PER_SERVICE);
        let assigned = (index..self.instances).step_by(self.connections);
        let permit = self.connecting.acquire().await?;
        let mut client = Client::connect(self.address).await?;
        for instance in assigned.clone() {
            client.call(&payload::register(&service(instance), instance)).await?;
        }
        let mut incomplete = Vec::new();
        // These services belong to clients that connect much earlier or later.
        for name in assigned.map(|instance| service(instance + self.instances / 2)) {
            if !self.is_complete(&client.call(&payload::subscribe(&name)).await?)? {
                incomplete.push(name);
            }
        }
        drop(permit);
        while !incomplete.is_empty() {
            let push = client.push("NotifySubscriberRequest").await?;
            if self.is_complete(push.json())? {
                incomplete.retain(|name| !push.contains(name));
            }
        }
        self.complete.add_permits(1);
        loop {
            self.is_complete(client.push("NotifySubscriberRequest").await?.json())?;
        }
    }

    fn is_complete(&self, list: &[u8]) -> anyhow::Result<bool> {
        let count = count_instances(list);
        anyhow::ensure!(
            count > 0 || !self.is_restart,
            "empty list after the restart: {}",
            list.escape_ascii()
        );
        Ok(count == INSTANCES_PER_SERVICE)
    }
}
