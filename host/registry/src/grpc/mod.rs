//! The naming module of the gRPC server: requests, pushes and fuzzy watches.

mod errors;
mod fuzzy;
mod messages;
mod push;
mod requests;
mod service_list;
mod watch;

use crate::lists::ListBuilder;
use crate::naming::NamingHandle;
use crate::push_queue::PushQueue;
use crate::wire::{KeySet, ServiceInfoHead};
use arc_swap::ArcSwap;
use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use fuzzy::FuzzyWatches;
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::access::ResourceKind;
use muster_core::model::switches::Switches;
use muster_core::naming::ParamLimits;
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::grpc::{
    ClientInfo, Connection, ConnectionObserver, GrpcRouteTable, GrpcServer, ResourceUse, UsedResource,
};
use muster_protocols::grpc_handler;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Weak};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use watch::WatchNotification;

/// The module label of naming connections.
const NAMING: &str = "naming";

/// Settings of the naming module.
#[derive(Clone, Debug)]
pub struct GrpcNamingOptions {
    /// The time after startup in which deletions of services are held back.
    pub restart_hold: Millis,
    /// Parameter limits.
    pub limits: ParamLimits,
    /// Prefixes of the names of the clients that get [`KeySet::Nacos2`].
    pub strict_clients: Vec<String>,
}

impl Default for GrpcNamingOptions {
    fn default() -> Self {
        Self {
            restart_hold: muster_core::naming::RESTART_HOLD,
            limits: ParamLimits::default(),
            strict_clients: Vec::new(),
        }
    }
}

/// The naming module, shared by all connections.
pub struct GrpcNaming {
    this: Weak<Self>,
    naming: NamingHandle,
    lists: ListBuilder,
    strict_lists: ListBuilder,
    switches: Arc<ArcSwap<Switches>>,
    clock: Clock,
    options: GrpcNamingOptions,
    server: Arc<GrpcServer>,
    push_queue: PushQueue,
    /// The subscriptions that missed a push for lack of a login or a permission, and since when.
    denied: Mutex<HashMap<(ArcStr, ServiceKey), Millis>>,
    watches: Mutex<FuzzyWatches>,
    watches_changed: Notify,
}

impl GrpcNaming {
    /// Creates the module for the connections of `server`.
    pub fn new(
        naming: NamingHandle,
        lists: ListBuilder,
        switches: Arc<ArcSwap<Switches>>,
        clock: Clock,
        options: GrpcNamingOptions,
        server: Arc<GrpcServer>,
    ) -> Arc<Self> {
        let held_until = clock.now() + options.restart_hold;
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            naming,
            strict_lists: lists.with_keys(KeySet::Nacos2),
            lists,
            switches,
            clock,
            options,
            server,
            push_queue: PushQueue::default(),
            denied: Mutex::default(),
            watches: Mutex::new(FuzzyWatches::with_hold(held_until)),
            watches_changed: Notify::new(),
        })
    }

    /// Registers the naming requests.
    pub fn register_routes(self: &Arc<Self>, table: &mut GrpcRouteTable) {
        let mut routes = table.scope(self, ResourceKind::Services);
        routes.write("InstanceRequest", "InstanceResponse", grpc_handler!(requests::ephemeral));
        routes.write("PersistentInstanceRequest", "InstanceResponse", grpc_handler!(requests::persistent));
        routes.write("BatchInstanceRequest", "BatchInstanceResponse", grpc_handler!(requests::batch));
        routes.read(
            "SubscribeServiceRequest",
            "SubscribeServiceResponse",
            grpc_handler!(requests::subscribe),
        );
        routes.read("ServiceQueryRequest", "QueryServiceResponse", grpc_handler!(requests::query));
        routes.read("ServiceListRequest", "ServiceListResponse", grpc_handler!(service_list::list));
        routes.read("NamingFuzzyWatchRequest", "NamingFuzzyWatchResponse", grpc_handler!(watch::watch));
    }

    /// Spawns the push tasks.
    pub fn start(self: &Arc<Self>, tasks: &Tasks) {
        let grpc_naming = self.clone();
        tasks.spawn("grpc-push", |stop| grpc_naming.run_pushes(stop));
        let grpc_naming = self.clone();
        tasks.spawn("grpc-denied", |stop| grpc_naming.retry_denied(stop));
        let grpc_naming = self.clone();
        tasks.spawn("grpc-fuzzy", |stop| grpc_naming.sync_watches(stop));
    }

    fn notify_watcher(&self, id: &ArcStr, message: Arc<fuzzy::WatchMessage>) {
        if let Some((connection, grpc_naming)) = self.server.connection(id).zip(self.this.upgrade()) {
            connection.send_request(self.clock.now(), Arc::new(WatchNotification { grpc_naming, message }));
        }
    }

    async fn sync_watches(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        loop {
            let due = self.watches().next_deadline();
            tokio::select! {
                () = self.clock.sleep_until(due) => {}
                () = self.watches_changed.notified() => {}
                () = stop.cancelled() => return Ok(()),
            }
            // Send while holding the lock, so that later changes are sent later.
            let mut watches = self.watches();
            let due = watches.due(self.clock.now(), |key| self.has_instances(key));
            due.into_iter().for_each(|(id, message)| self.notify_watcher(&id, message));
        }
    }

    fn has_instances(&self, key: &str) -> bool {
        let service = fuzzy::parse_service_key(key);
        let found = service.and_then(|service| self.naming.published().get(&service));
        found.is_some_and(|found| found.snapshot.has_instances_anywhere())
    }

    /// Selects a client's JSON keys by the name that it reported when it connected.
    fn keys_for(&self, connection: &Connection) -> KeySet {
        let agent = connection.setup().map_or("", |setup| &setup.agent);
        let is_strict = self.options.strict_clients.iter().any(|prefix| agent.starts_with(prefix));
        if is_strict { KeySet::Nacos2 } else { KeySet::AllVersions }
    }

    const fn lists_with(&self, keys: KeySet) -> &ListBuilder {
        match keys {
            KeySet::AllVersions => &self.lists,
            KeySet::Nacos2 => &self.strict_lists,
        }
    }

    /// Writes the head of a ServiceInfo, with the bare service name that gRPC clients expect (N022).
    /// Returns the position of its time.
    fn write_head(
        &self,
        service: &ServiceKey,
        clusters: &str,
        protected: bool,
        keys: KeySet,
        last_ref_time: Millis,
        out: &mut Vec<u8>,
    ) -> Range<usize> {
        let head = ServiceInfoHead {
            service,
            clusters,
            cache_millis: self.switches.load().default_push_cache_millis,
            last_ref_time,
            protected,
        };
        head.write_bare(keys, out)
    }

    fn watches(&self) -> MutexGuard<'_, FuzzyWatches> {
        self.watches.lock()
    }

    async fn remove_client(&self, connection: &Connection) {
        let client = client(connection);
        let is_moving = connection.is_moving();
        // Nothing else removes a connection's instances.
        self.naming.step_eventually(move |naming, now| naming.end_connection(now, &client, is_moving)).await;
    }
}

fn client(connection: &Connection) -> ClientId {
    ClientId::Connection(connection.id.clone())
}

impl ConnectionObserver for GrpcNaming {
    fn uses<'a>(&'a self, connections: &'a [ArcStr]) -> BoxFuture<'a, Option<Vec<ResourceUse>>> {
        let ids = connections.to_vec();
        Box::pin(async move {
            let step = self.naming.step(move |naming, _| {
                let mut uses = Vec::new();
                for id in ids {
                    let client = ClientId::Connection(id.clone());
                    let published = naming.view().published_by(&client).into_iter().flatten();
                    let subscribed = naming.view().subscribed_by(&client).into_iter().flatten();
                    let used = published
                        .map(|entry| UsedResource::Registration(entry.service))
                        .chain(subscribed.map(|entry| UsedResource::Subscription(entry.service.clone())));
                    uses.extend(used.map(|used| (id.clone(), used)));
                }
                uses
            });
            let mut uses = step.await.ok()?;
            let watches = self.watches();
            for id in connections {
                let watch = |pattern| (id.clone(), UsedResource::Watch(ResourceKind::Services, pattern));
                uses.extend(watches.patterns_of(id).into_iter().map(watch));
            }
            Some(uses)
        })
    }

    /// Creates the client before its first request is handled.
    fn on_connect<'a>(
        &'a self,
        connection: &'a Arc<Connection>,
        setup: &'a ClientInfo,
    ) -> BoxFuture<'a, bool> {
        let client = client(connection);
        Box::pin(async move {
            &*setup.module != NAMING
                || self.naming.step(move |naming, now| naming.connect(now, &client)).await.is_ok()
        })
    }

    /// Removes the client and its instances at once (N225), unless it is moving. Not during shutdown, when
    /// the remaining subscribers would see every provider disappear.
    fn on_disconnect<'a>(&'a self, connection: &'a Arc<Connection>, stopping: bool) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.watches().remove_connection(&connection.id);
            if !stopping && connection.setup().is_some_and(|setup| &*setup.module == NAMING) {
                self.remove_client(connection).await;
            }
        })
    }
}
