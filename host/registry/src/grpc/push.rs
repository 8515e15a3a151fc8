//! Pushes to gRPC connections.
//!
//! A list is encoded and compressed once for all subscribers that get the same one, and queued in one slot
//! per connection and service.

use super::{GrpcNaming, client};
use crate::encoded::InstanceIndices;
use crate::filters::SubscriberInfo;
use crate::naming::Pusher;
use crate::push_queue::PushBatch;
use crate::wire::{KeySet, push_key};
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::tasks::TaskResult;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::grpc::{CompressedTail, Connection, EncodedMessage, ServerRequest};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const PUSH: &str = "NotifySubscriberRequest";
/// Size of the largest list that is not compressed. It takes three packets.
const MAX_PLAIN_BYTES: usize = 4 << 10;
/// Interval at which the permissions of subscribers that missed a push are checked again.
const DENIED_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Subscribers with equal variants get the same bytes.
#[derive(PartialEq, Eq, Hash)]
struct ListVariant {
    clusters: ArcStr,
    indices: InstanceIndices,
    keys: KeySet,
    uses_gzip: bool,
}

/// An encoded list, shared by its recipients. Each has its own request id and `lastRefTime`.
struct EncodedPush {
    grpc_naming: Arc<GrpcNaming>,
    service: ServiceKey,
    /// The ServiceInfo up to the value of `lastRefTime`.
    before_time: Vec<u8>,
    after_time: PushTail,
}

enum PushTail {
    Plain(Bytes),
    Compressed(CompressedTail),
}

impl std::fmt::Debug for EncodedPush {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EncodedPush").field("service", &self.service).finish_non_exhaustive()
    }
}

impl ServerRequest for EncodedPush {
    fn encode(&self, id: u64, connection: &Connection) -> EncodedMessage {
        let time = connection.list_times().for_push(self.grpc_naming.clock.list_time(), &self.service);
        let start = format!(r#"{{"headers":{{}},"requestId":"{id}","module":"naming","serviceInfo":"#);
        let head = [start.as_bytes(), &self.before_time, time.0.to_string().as_bytes()].concat();
        match &self.after_time {
            PushTail::Plain(tail) => EncodedMessage::from_parts(PUSH, &head, tail.clone(), Bytes::new()),
            PushTail::Compressed(tail) => EncodedMessage::compressed(PUSH, &head, tail),
        }
    }

    fn on_ack(&self, _: &Arc<Connection>, after: Millis) {
        self.grpc_naming.server.push_metrics().record_ack(after);
    }

    /// Schedules a retry for this client only.
    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.grpc_naming.server.push_metrics().failed();
            self.grpc_naming.retry_push(client(connection), self.service.clone()).await;
        })
    }
}

impl Pusher for GrpcNaming {
    fn push(&self, since: Millis, snapshot: Arc<ServiceSnapshot>, to: Vec<Arc<Subscription>>) {
        let connections = to.into_iter().filter(|to| matches!(to.client, ClientId::Connection(_)));
        self.push_queue.put(since, snapshot, connections);
    }

    fn existence_changed(&self, service: &ServiceKey, exists: bool) {
        let target = self.watches().changed(service, exists);
        let may_read = |id: &str| self.server.connection(id).is_some_and(|target| target.may_read(service));
        for (id, message) in target.into_iter().filter(|(id, _)| may_read(id)) {
            self.notify_watcher(&id, message);
        }
    }
}

impl GrpcNaming {
    /// Fans out pushes until `stop` is cancelled.
    pub(super) async fn run_pushes(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        self.push_queue.run(stop, |batch| self.fan_out(batch)).await;
        Ok(())
    }

    /// Returns since when a push has been waiting for its turn, or for the subscriber's permission.
    pub(crate) fn waiting_since(&self, subscription: &Subscription) -> Option<Millis> {
        let ClientId::Connection(id) = &subscription.client else { return None };
        let queued = self.push_queue.waiting_since(subscription);
        self.denied.lock().get(&(id.clone(), subscription.service.clone())).copied().or(queued)
    }

    /// Pushes the lists that subscribers missed, once they may read them again.
    pub(super) async fn retry_denied(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        while stop.run_until_cancelled(tokio::time::sleep(DENIED_RETRY_INTERVAL)).await.is_some() {
            let denied: Vec<_> = self.denied.lock().keys().cloned().collect();
            for key in denied {
                let (id, service) = &key;
                if self.server.connection(id).is_none_or(|connection| connection.may_read(service)) {
                    self.denied.lock().remove(&key);
                    self.retry_push(ClientId::Connection(key.0), key.1).await;
                }
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(())
    }

    async fn retry_push(&self, client: ClientId, service: ServiceKey) {
        self.naming.step_eventually(move |naming, now| naming.push_failed(now, &client, &service)).await;
    }

    /// Returns a subscriber's connection if it is open and may read the service. Remembers one that may not.
    fn connection_for(&self, id: &ArcStr, service: &ServiceKey) -> Option<Arc<Connection>> {
        let connection = self.server.connection(id)?;
        if connection.may_read(service) {
            return Some(connection);
        }
        self.denied.lock().entry((id.clone(), service.clone())).or_insert(self.clock.now());
        None
    }

    async fn fan_out(self: &Arc<Self>, batch: Arc<PushBatch>) {
        let snapshot = self.lists.newest(batch.snapshot.clone());
        let slot = push_key(&snapshot.key);
        let mut lists: HashMap<ListVariant, Arc<EncodedPush>> = HashMap::new();
        let connected = |to: &Arc<Subscription>| match &to.client {
            ClientId::Connection(id) => Some((to.clusters.clone(), self.connection_for(id, &to.service)?)),
            ClientId::Address { .. } => None,
        };
        let mut turns = batch.turns();
        while let Some(turn) = turns.next().await {
            let turn: Vec<_> = turn.into_iter().filter_map(connected).collect();
            let subscribers: Vec<_> = turn
                .iter()
                .map(|(clusters, connection)| (&**clusters, SubscriberInfo::from_connection(connection)))
                .collect();
            let selections = self.lists.select_for(&snapshot, &subscribers).await;
            for ((clusters, connection), indices) in turn.into_iter().zip(selections) {
                let keys = self.keys_for(&connection);
                let uses_gzip = connection.uses_gzip();
                let list = lists.entry(ListVariant { clusters, indices, keys, uses_gzip });
                let list = list.or_insert_with_key(|variant| self.encode_push(&snapshot, variant));
                connection.push(self.clock.now(), slot.clone(), list.clone(), batch.since);
            }
        }
    }

    fn encode_push(self: &Arc<Self>, snapshot: &ServiceSnapshot, variant: &ListVariant) -> Arc<EncodedPush> {
        let ListVariant { clusters, indices, keys, uses_gzip } = variant;
        let (hosts, protected) = self.lists_with(*keys).encode(snapshot, clusters, indices);
        let mut head = Vec::with_capacity(320);
        let time = self.write_head(&snapshot.key, clusters, protected, *keys, Millis(0), &mut head);
        let tail = [&head[time.end..], &hosts, b"}"].concat();
        head.truncate(time.start);
        let after_time = if *uses_gzip && hosts.len() > MAX_PLAIN_BYTES {
            PushTail::Compressed(CompressedTail::new(&tail))
        } else {
            PushTail::Plain(tail.into())
        };
        let grpc_naming = self.clone();
        let service = snapshot.key.clone();
        Arc::new(EncodedPush { grpc_naming, service, before_time: head, after_time })
    }
}
