//! gRPC clients that each provide many services and subscribe to one, as Dubbo applications do.

use crate::cluster::{Cluster, MEMBERS};
use crate::grpc::{Client, payload};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Clients that provide the same services.
const REPLICAS: usize = 10;
/// Clients that connect and register at a time.
const MAX_CONNECTING: usize = 64;
const PUSH: &str = "NotifySubscriberRequest";

pub(super) struct Fleet {
    pub(super) clients: usize,
    services_per_client: usize,
    members: Vec<SocketAddr>,
    connecting: Semaphore,
    /// Clients that have registered and have a complete list.
    settled: AtomicUsize,
    expects_failover: AtomicBool,
}

impl Fleet {
    pub(super) fn new(cluster: &Cluster, clients: usize, services_per_client: usize) -> Arc<Self> {
        Arc::new(Self {
            clients: clients - clients % REPLICAS,
            services_per_client,
            members: cluster.members.iter().map(|member| member.grpc).collect(),
            connecting: Semaphore::new(MAX_CONNECTING),
            settled: AtomicUsize::new(0),
            expects_failover: AtomicBool::new(false),
        })
    }

    pub(super) fn instances(&self) -> usize {
        self.clients * self.services_per_client
    }

    pub(super) fn services(&self) -> usize {
        self.instances() / REPLICAS
    }

    pub(super) fn is_settled(&self) -> bool {
        self.settled.load(Ordering::Relaxed) == self.clients
    }

    /// Lets the clients of the last member move to the others. Any other lost connection is an error.
    pub(super) fn expect_failover(&self) {
        self.expects_failover.store(true, Ordering::Relaxed);
    }

    /// Spreads the clients over the members. A client only ends with an error.
    pub(super) fn start(self: &Arc<Self>) -> JoinSet<anyhow::Result<()>> {
        (0..self.clients).map(|index| self.clone().run_client(index)).collect()
    }

    async fn run_client(self: Arc<Self>, index: usize) -> anyhow::Result<()> {
        let mut member = index % MEMBERS;
        let (mut client, mut list) = self.connect(index, member).await?;
        while !is_complete(&list) {
            list = client.push(PUSH).await?.json().to_vec();
        }
        self.settled.fetch_add(1, Ordering::Relaxed);
        loop {
            match client.push(PUSH).await {
                Ok(push) => list = push.json().to_vec(),
                Err(_) if member == MEMBERS - 1 && self.expects_failover.load(Ordering::Relaxed) => {
                    self.settled.fetch_sub(1, Ordering::Relaxed);
                    member = index % (MEMBERS - 1);
                    (client, list) = self.connect(index, member).await?;
                    self.settled.fetch_add(1, Ordering::Relaxed);
                }
                Err(error) => return Err(error),
            }
            ensure_complete(&list)?;
        }
    }

    /// Registers and subscribes. Returns the client and its first list.
    async fn connect(&self, index: usize, member: usize) -> anyhow::Result<(Client, Vec<u8>)> {
        let _permit = self.connecting.acquire().await?;
        let mut client = Client::connect(self.members[member]).await?;
        let first = index / REPLICAS * self.services_per_client;
        for provided in first..first + self.services_per_client {
            client.call(&payload::register(&service(provided), index)).await?;
        }
        let consumed = service((first + index % REPLICAS + self.services() / 2) % self.services());
        let list = client.call(&payload::subscribe(&consumed)).await?.to_vec();
        Ok((client, list))
    }
}

pub(super) fn service(index: usize) -> String {
    format!("service-{index}")
}

fn is_complete(list: &[u8]) -> bool {
    memchr::memmem::find_iter(list, payload::INSTANCE_VERSION).count() == REPLICAS
}

/// Fails unless `list` has one instance for each of its providers in the fleet.
pub(super) fn ensure_complete(list: &[u8]) -> anyhow::Result<()> {
    anyhow::ensure!(is_complete(list), "incomplete list: {}", list.escape_ascii());
    Ok(())
}
