//! Pushes to gRPC connections.
//!
//! A list is encoded once for all subscribers that get the same one, and queued in one slot per connection
//! and service.

use super::{GrpcNaming, client};
use crate::encoded::InstanceIndices;
use crate::filters::{FILTER_BATCH_SIZE, SubscriberInfo};
use crate::naming::Pusher;
use crate::udp::PushBatch;
use crate::wire::{KeySet, push_key};
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::tasks::TaskResult;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::grpc::{Connection, ServerRequest, encode_prefix};
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// An encoded list, shared by its recipients.
struct EncodedPush {
    grpc_naming: Arc<GrpcNaming>,
    service: ServiceKey,
    /// The message from the ServiceInfo to the end.
    tail: Bytes,
}

impl std::fmt::Debug for EncodedPush {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EncodedPush").field("service", &self.service).finish_non_exhaustive()
    }
}

impl ServerRequest for EncodedPush {
    fn encode(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        let prefix = format!(r#"{{"headers":{{}},"requestId":"{id}","module":"naming","serviceInfo":"#);
        let length = prefix.len() + self.tail.len();
        let mut message = encode_prefix("NotifySubscriberRequest", length, prefix.len());
        message.extend_from_slice(prefix.as_bytes());
        (message.into(), self.tail.clone())
    }

    fn on_ack(&self, _: &Arc<Connection>, after: Millis) {
        self.grpc_naming.server.push_metrics().record_ack(after);
    }

    /// Schedules a retry for this client only.
    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.grpc_naming.server.push_metrics().failed();
            let client = client(connection);
            let service = self.service.clone();
            let retry =
                self.grpc_naming.naming.step(move |naming, now| naming.push_failed(now, &client, &service));
            if retry.await.is_err() {
                tracing::warn!(connection = &*connection.id, "push not retried: the node is shutting down");
            }
        })
    }
}

impl Pusher for GrpcNaming {
    fn push(&self, since: Millis, snapshot: Arc<ServiceSnapshot>, to: Vec<Arc<Subscription>>) {
        let connections = to.into_iter().filter(|to| matches!(to.client, ClientId::Connection(_)));
        let dropped = self.push_queue.put(since, snapshot, connections);
        if dropped > 0 {
            self.server.push_metrics().dropped(dropped);
            tracing::warn!(dropped, "push queue is full; some subscribers were not notified");
        }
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

    async fn fan_out(self: &Arc<Self>, PushBatch { since, snapshot, to }: PushBatch) {
        let snapshot = self.lists.newest(snapshot);
        let slot = push_key(&snapshot.key);
        let mut lists: HashMap<(ArcStr, InstanceIndices, KeySet), Arc<dyn ServerRequest>> = HashMap::new();
        let connected = |to: &Arc<Subscription>| match &to.client {
            ClientId::Connection(id) => {
                let connection = self.server.connection(id)?;
                connection.may_read(&snapshot.key).then(|| (to.clusters.clone(), connection))
            }
            ClientId::Address { .. } => None,
        };
        for chunk in to.chunks(FILTER_BATCH_SIZE) {
            let chunk: Vec<_> = chunk.iter().filter_map(connected).collect();
            let subscribers: Vec<_> = chunk
                .iter()
                .map(|(clusters, connection)| (&**clusters, SubscriberInfo::from_connection(connection)))
                .collect();
            let selections = self.lists.select_for(&snapshot, &subscribers).await;
            for ((clusters, connection), selections) in chunk.iter().zip(selections) {
                let key = (clusters.clone(), selections, self.keys_for(connection));
                let list = match lists.get(&key) {
                    Some(list) => list.clone(),
                    None => {
                        let list = self.encode_push(&snapshot, &key.0, &key.1, key.2);
                        lists.entry(key).or_insert(list).clone()
                    }
                };
                connection.push(self.clock.now(), slot.clone(), list, since);
            }
        }
    }

    fn encode_push(
        self: &Arc<Self>,
        snapshot: &ServiceSnapshot,
        clusters: &str,
        indices: &InstanceIndices,
        keys: KeySet,
    ) -> Arc<dyn ServerRequest> {
        let (hosts, protected) = self.lists_with(keys).encode(snapshot, clusters, indices);
        let mut tail = Vec::with_capacity(hosts.len() + 320);
        self.write_head(&snapshot.key, clusters, protected, keys, &mut tail);
        tail.extend_from_slice(&hosts);
        tail.push(b'}');
        Arc::new(EncodedPush { grpc_naming: self.clone(), service: snapshot.key.clone(), tail: tail.into() })
    }
}
