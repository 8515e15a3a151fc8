//! Pushes to gRPC connections.
//!
//! A list is encoded once for all subscribers that get the same one, and queued in one slot per connection
//! and service.

use super::{Services, client};
use crate::encoded::Which;
use crate::filters::TOGETHER;
use crate::naming::Pusher;
use crate::udp::Turn;
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::tasks::TaskResult;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::grpc::{Connection, Place, Question, start};
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// An encoded list, shared by its recipients.
struct List {
    services: Arc<Services>,
    service: ServiceKey,
    /// The message from the ServiceInfo to the end.
    rest: Bytes,
}

impl std::fmt::Debug for List {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("List").field("service", &self.service).finish_non_exhaustive()
    }
}

impl Question for List {
    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        let own = format!(r#"{{"headers":{{}},"requestId":"{id}","module":"naming","serviceInfo":"#);
        let length = own.len() + self.rest.len();
        let mut message = start("NotifySubscriberRequest", length, own.len());
        message.extend_from_slice(own.as_bytes());
        (message.into(), self.rest.clone())
    }

    fn taken(&self, _: &Arc<Connection>, after: Millis) {
        self.services.server.pushes().acknowledged(after);
    }

    /// Schedules a retry for this client only.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.services.server.pushes().failed();
            let (client, service) = (client(by), self.service.clone());
            let again =
                self.services.naming.step(move |naming, now| naming.push_failed(now, &client, &service));
            if again.await.is_err() {
                tracing::warn!(connection = &*by.id, "push not retried: the node is shutting down");
            }
        })
    }
}

impl Pusher for Services {
    fn push(&self, since: Millis, snapshot: Arc<ServiceSnapshot>, to: Vec<Arc<Subscription>>) {
        let ours = to.into_iter().filter(|to| matches!(to.client, ClientId::Connection(_)));
        let dropped = self.turns.put(since, snapshot, ours);
        if dropped > 0 {
            self.server.pushes().dropped(dropped);
            tracing::warn!(dropped, "push queue is full; some subscribers were not notified");
        }
    }

    fn existence(&self, service: &ServiceKey, exists: bool) {
        let to = self.watches().changed(service, exists);
        let hears = |id: &str| self.server.connection(id).is_some_and(|to| to.may_hear_of(service));
        for (id, message) in to.into_iter().filter(|(id, _)| hears(id)) {
            self.tell(&id, message);
        }
    }
}

impl Services {
    /// Fans out pushes until `stop` is cancelled.
    pub(super) async fn push_all(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        self.turns.each(stop, |turn| self.fan_out(turn)).await;
        Ok(())
    }

    async fn fan_out(self: &Arc<Self>, Turn { since, snapshot, to }: Turn) {
        let snapshot = self.lists.newest(snapshot);
        let place: Place = format!("{}@@{}", snapshot.key.namespace(), snapshot.key.grouped()).into();
        let mut lists: HashMap<(ArcStr, Which), Arc<dyn Question>> = HashMap::new();
        let connected = |to: &Arc<Subscription>| match &to.client {
            ClientId::Connection(id) => {
                let connection = self.server.connection(id)?;
                connection.may_hear_of(&snapshot.key).then(|| (to.clusters.clone(), connection))
            }
            ClientId::Address { .. } => None,
        };
        for some in to.chunks(TOGETHER) {
            let some: Vec<_> = some.iter().filter_map(connected).collect();
            let who: Vec<_> =
                some.iter().map(|(clusters, connection)| (&**clusters, self.who(connection))).collect();
            let which = self.lists.which(&snapshot, &who).await;
            for ((clusters, connection), which) in some.iter().zip(which) {
                let key = (clusters.clone(), which);
                let list = match lists.get(&key) {
                    Some(list) => list.clone(),
                    None => {
                        let list = self.pushed(&snapshot, &key.0, &key.1);
                        lists.entry(key).or_insert(list).clone()
                    }
                };
                connection.push(self.clock.now(), place.clone(), list, since);
            }
        }
    }

    fn pushed(
        self: &Arc<Self>,
        snapshot: &ServiceSnapshot,
        clusters: &str,
        which: &Which,
    ) -> Arc<dyn Question> {
        let (hosts, protected) = self.lists.encode(snapshot, clusters, which);
        let mut rest = Vec::with_capacity(hosts.len() + 320);
        self.head(&snapshot.key, clusters, protected, &mut rest);
        rest.extend_from_slice(&hosts);
        rest.push(b'}');
        Arc::new(List { services: self.clone(), service: snapshot.key.clone(), rest: rest.into() })
    }
}
