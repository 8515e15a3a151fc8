//! The running processes. Each registers, subscribes, and moves to the next member when its connection ends.

use super::connection::Connection;
use super::decoder::{DecodeError, Decoded, Decoder};
use super::journal::Journal;
use super::layout::{Layout, Replica};
use super::ledger::Ledger;
use crate::grpc::{Message, payload};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Duration, sleep};

const HEALTH_REQUEST_INTERVAL: Duration = Duration::from_secs(5);
/// Growth of the pause between attempts to connect, with each round of all members. Source: the Java SDK's `RpcClient`.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(100);
const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The state of all processes together.
pub(super) struct Shared {
    pub(super) accepts_gzip: bool,
    /// The gRPC addresses, which change with a restart.
    members: Mutex<Vec<SocketAddr>>,
    decoder: Mutex<Decoder>,
    ledger: Mutex<Ledger>,
    fault: Mutex<Option<anyhow::Error>>,
}

impl Shared {
    pub(super) fn address(&self, member: usize) -> SocketAddr {
        lock(&self.members)[member]
    }

    pub(super) fn set_members(&self, members: Vec<SocketAddr>) {
        *lock(&self.members) = members;
    }

    pub(super) fn decode(&self, message: Message) -> Result<Decoded, DecodeError> {
        lock(&self.decoder).decode(message)
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    /// Fails if a process has received a message that it cannot decode.
    pub(super) fn ensure_no_fault(&self) -> anyhow::Result<()> {
        lock(&self.fault).take().map_or(Ok(()), Err)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Processes that run until they are stopped, or this is dropped.
pub(super) struct Fleet {
    pub(super) layout: Layout,
    pub(super) shared: Arc<Shared>,
    /// The request for each service.
    subscriptions: Vec<Bytes>,
    running: BTreeMap<Replica, AbortHandle>,
    tasks: JoinSet<()>,
}

impl Fleet {
    pub(super) fn new(
        layout: Layout,
        members: Vec<SocketAddr>,
        accepts_gzip: bool,
        journal: Journal,
    ) -> Self {
        let shared = Arc::new(Shared {
            accepts_gzip,
            members: members.into(),
            decoder: Decoder::new(layout, accepts_gzip).into(),
            ledger: Ledger::new(layout, journal).into(),
            fault: Mutex::default(),
        });
        let subscriptions =
            (0..layout.services()).map(|service| payload::subscribe(&layout.name(service))).collect();
        Self { layout, shared, subscriptions, running: BTreeMap::new(), tasks: JoinSet::new() }
    }

    pub(super) fn running(&self) -> Vec<Replica> {
        self.running.keys().copied().collect()
    }

    pub(super) fn start(&mut self, replica: Replica) {
        let mut requests = self.layout.registrations(replica);
        requests
            .extend(self.layout.subscriptions(replica).map(|service| self.subscriptions[service].clone()));
        self.shared.ledger().add(replica);
        self.running.insert(replica, self.tasks.spawn(run(self.shared.clone(), replica, requests)));
    }

    /// Closes the connection of `replica` without a deregistration.
    pub(super) fn stop(&mut self, replica: Replica) {
        self.shared.ledger().remove(replica);
        if let Some(task) = self.running.remove(&replica) {
            task.abort();
        }
    }
}

async fn run(shared: Arc<Shared>, replica: Replica, requests: Vec<Bytes>) {
    let members = lock(&shared.members).len();
    let first = usize::from(replica.application) + usize::from(replica.number);
    // Like the Java SDK, a process closes its old connection only once it has a new one.
    let mut current = None;
    let mut failures = 0;
    for member in (0..members).cycle().skip(first) {
        let Ok(connection) = Connection::open(&shared, replica, member).await else {
            sleep(MAX_RECONNECT_DELAY.min(RECONNECT_BACKOFF.mul_f64((1 + failures / members) as f64))).await;
            failures += 1;
            continue;
        };
        failures = 0;
        let on_ready = || shared.ledger().connected(replica, member);
        let Err(error) = serve(current.insert(connection), &requests, on_ready).await;
        if error.is::<DecodeError>() {
            lock(&shared.fault).get_or_insert(error);
            return;
        }
        shared.ledger().disconnected(replica, member, &error);
    }
}

/// Sends `requests`, and then keeps the connection alive. Returns why it ended.
async fn serve(
    connection: &mut Connection<'_>,
    requests: &[Bytes],
    on_ready: impl FnOnce(),
) -> anyhow::Result<Infallible> {
    for request in requests {
        connection.call(request).await?;
    }
    on_ready();
    let health_request = payload::health_check();
    loop {
        connection.listen(HEALTH_REQUEST_INTERVAL).await?;
        connection.call(&health_request).await?;
    }
}
