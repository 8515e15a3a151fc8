//! gRPC clients that each provide many services and subscribe to one, as Dubbo applications do.

use crate::cluster::{Cluster, MEMBERS};
use crate::grpc::{Client, payload};
use std::io::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Clients that provide the same services.
const REPLICAS: usize = 10;
/// Clients that connect and register at a time.
const MAX_CONNECTING: usize = 64;
/// Times that a client may be sent away by members that run. One that is starved of CPU withdraws for a while.
const MAX_UNEXPECTED_MOVES: usize = 5;
/// Pause before the client then tries the next member, as an SDK would.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const PUSH: &str = "NotifySubscriberRequest";

pub(super) struct Fleet {
    pub(super) clients: usize,
    services_per_client: usize,
    members: Vec<SocketAddr>,
    connecting: Semaphore,
    /// Clients that move do not wait behind those that have yet to start.
    moving: Semaphore,
    /// Clients that have registered and have a complete list.
    settled: AtomicUsize,
    /// Times that a client has registered and subscribed.
    connections: AtomicUsize,
    unexpected_moves: AtomicUsize,
    expects_failover: AtomicBool,
}

impl Fleet {
    pub(super) fn new(cluster: &Cluster, clients: usize, services_per_client: usize) -> Arc<Self> {
        Arc::new(Self {
            clients: clients - clients % REPLICAS,
            services_per_client,
            members: cluster.members.iter().map(|member| member.grpc).collect(),
            connecting: Semaphore::new(MAX_CONNECTING),
            moving: Semaphore::new(MAX_CONNECTING),
            settled: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
            unexpected_moves: AtomicUsize::new(0),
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

    pub(super) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    /// Returns how often a client was refused or lost its connection, other than in the expected failover.
    pub(super) fn unexpected_moves(&self) -> usize {
        self.unexpected_moves.load(Ordering::Relaxed)
    }

    /// Counts such an event, shows the first, and pauses.
    pub(super) async fn after_refusal(&self, member: usize, error: &anyhow::Error) -> anyhow::Result<()> {
        if self.unexpected_moves.fetch_add(1, Ordering::Relaxed) == 0 {
            writeln!(std::io::stderr(), "member {member} sent a client away: {error:#}")?;
        }
        sleep(RECONNECT_DELAY).await;
        Ok(())
    }

    /// Announces that the clients of the last member will lose their connections.
    pub(super) fn expect_failover(&self) {
        self.expects_failover.store(true, Ordering::Relaxed);
    }

    /// Spreads the clients over the members. A client only ends with an error.
    pub(super) fn start(self: &Arc<Self>) -> JoinSet<anyhow::Result<()>> {
        (0..self.clients).map(|index| self.clone().run_client(index)).collect()
    }

    async fn run_client(self: Arc<Self>, index: usize) -> anyhow::Result<()> {
        let (mut member, mut was_complete, mut moves) = (index % MEMBERS, false, 0);
        loop {
            let error = self.follow(index, member, &mut was_complete).await?;
            if member == MEMBERS - 1 && self.expects_failover.load(Ordering::Relaxed) {
                member = index % (MEMBERS - 1);
                continue;
            }
            self.after_refusal(member, &error).await?;
            if moves == MAX_UNEXPECTED_MOVES {
                return Err(error.context("the members keep sending a client away"));
            }
            (member, moves) = ((member + 1) % MEMBERS, moves + 1);
        }
    }

    /// Follows a client's list at one member, and returns why the connection ended. Fails for a partial list after a
    /// complete one.
    async fn follow(
        &self,
        index: usize,
        member: usize,
        was_complete: &mut bool,
    ) -> anyhow::Result<anyhow::Error> {
        let (mut client, mut list) = match self.connect(index, member).await {
            Ok(connected) => connected,
            Err(error) => return Ok(error),
        };
        self.connections.fetch_add(1, Ordering::Relaxed);
        let mut is_settled = false;
        loop {
            if *was_complete {
                ensure_complete(&list)?;
            }
            if !is_settled && is_complete(&list) {
                (*was_complete, is_settled) = (true, true);
                self.settled.fetch_add(1, Ordering::Relaxed);
            }
            match client.push(PUSH).await {
                Ok(push) => list = push.json().to_vec(),
                Err(error) => {
                    self.settled.fetch_sub(usize::from(is_settled), Ordering::Relaxed);
                    return Ok(error);
                }
            }
        }
    }

    /// Registers and subscribes. Returns the client and its first list.
    async fn connect(&self, index: usize, member: usize) -> anyhow::Result<(Client, Vec<u8>)> {
        let queue = if member == index % MEMBERS { &self.connecting } else { &self.moving };
        let _permit = queue.acquire().await?;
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
