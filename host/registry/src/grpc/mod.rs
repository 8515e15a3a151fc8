//! The naming module of the gRPC server: requests, pushes and fuzzy watches.

mod fuzzy;
mod messages;
mod push;
mod refusal;
mod requests;
mod watch;

use crate::filters::Who;
use crate::http::Limits;
use crate::lists::Lists;
use crate::naming::{NamingError, NamingHandle};
use crate::udp::Turns;
use crate::wire::Head;
use arc_swap::ArcSwap;
use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use fuzzy::Watches;
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::access::Thing;
use muster_core::switches::Switches;
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::answers;
use muster_protocols::grpc::{Connection, Module, Server, Setup, Table};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use watch::Watching;

/// Maximum number of subscribers queued for a push.
const MOST_WAITING: usize = 1 << 20;
/// Delay before a step is retried when the naming executor is overloaded.
const PAUSE: Duration = Duration::from_millis(100);
/// The module label of naming connections.
const NAMING: &str = "naming";

/// Settings of the naming module.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// How long after the start deletions of services are held back.
    pub restart_hold: Millis,
    /// Parameter limits.
    pub limits: Limits,
}

impl Default for Options {
    fn default() -> Self {
        Self { restart_hold: muster_core::naming::RESTART_HOLD, limits: Limits::default() }
    }
}

/// The naming module, shared by all connections.
pub struct Services {
    this: Weak<Self>,
    naming: NamingHandle,
    lists: Lists,
    switches: Arc<ArcSwap<Switches>>,
    clock: Clock,
    options: Options,
    server: Arc<Server>,
    turns: Turns,
    watches: Mutex<Watches>,
    watch_work: Notify,
}

impl std::fmt::Debug for Services {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("grpc::Services").finish_non_exhaustive()
    }
}

impl Services {
    /// Creates the module for the connections of `server`.
    pub fn new(
        naming: NamingHandle,
        lists: Lists,
        switches: Arc<ArcSwap<Switches>>,
        clock: Clock,
        options: Options,
        server: Arc<Server>,
    ) -> Arc<Self> {
        let held_until = clock.now() + options.restart_hold;
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            naming,
            lists,
            switches,
            clock,
            options,
            server,
            turns: Turns::new(MOST_WAITING),
            watches: Mutex::new(Watches::holding(held_until)),
            watch_work: Notify::new(),
        })
    }

    /// Registers the naming requests.
    pub fn requests(self: &Arc<Self>, table: &mut Table) {
        let mut of_services = table.of(self, Thing::Services);
        of_services.write("InstanceRequest", "InstanceResponse", answers!(requests::ephemeral));
        of_services.write("PersistentInstanceRequest", "InstanceResponse", answers!(requests::persistent));
        of_services.write("BatchInstanceRequest", "BatchInstanceResponse", answers!(requests::batch));
        of_services.read(
            "SubscribeServiceRequest",
            "SubscribeServiceResponse",
            answers!(requests::subscribe),
        );
        of_services.read("ServiceQueryRequest", "QueryServiceResponse", answers!(requests::query));
        of_services.read("ServiceListRequest", "ServiceListResponse", answers!(requests::list));
        of_services.read("NamingFuzzyWatchRequest", "NamingFuzzyWatchResponse", answers!(watch::watch));
    }

    /// Spawns the push tasks.
    pub fn start(self: &Arc<Self>, push: &Tasks) {
        let services = self.clone();
        push.spawn("grpc-push", |stop| services.push_all(stop));
        let services = self.clone();
        push.spawn("grpc-fuzzy", |stop| services.sync_watches(stop));
    }

    fn tell(&self, id: &ArcStr, message: Arc<fuzzy::WatchMessage>) {
        if let Some((connection, services)) = self.server.connection(id).zip(self.this.upgrade()) {
            connection.ask(self.clock.now(), Arc::new(Watching { services, message }));
        }
    }

    async fn sync_watches(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        loop {
            let due = self.watches().next_deadline();
            tokio::select! {
                () = self.clock.reach(due) => {}
                () = self.watch_work.notified() => {}
                () = stop.cancelled() => return Ok(()),
            }
            // Send while holding the lock, so that later changes are sent later.
            let mut watches = self.watches();
            let due = watches.due(self.clock.now(), |key| self.is_there(key));
            due.into_iter().for_each(|(id, message)| self.tell(&id, message));
        }
    }

    fn is_there(&self, key: &str) -> bool {
        let service = fuzzy::service_of(key);
        let found = service.and_then(|service| self.naming.published().get(&service));
        found.is_some_and(|found| !found.snapshot.instances.is_empty())
    }

    fn who<'a>(&self, connection: &'a Connection) -> Who<'a> {
        let setup = connection.setup();
        Who {
            ip: &connection.ip,
            app: setup.map_or("", |setup| &setup.app),
            agent: setup.map_or("", |setup| &setup.agent),
        }
    }

    /// Writes the head of a ServiceInfo, with the bare service name that gRPC clients expect (N022).
    fn head(&self, service: &ServiceKey, clusters: &str, protected: bool, out: &mut Vec<u8>) {
        let head = Head {
            service,
            clusters,
            cache_millis: self.switches.load().default_push_cache_millis,
            last_ref_time: self.clock.date(),
            protected,
        };
        head.write_bare(out);
    }

    fn watches(&self) -> MutexGuard<'_, Watches> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn forget_client(&self, connection: &Connection) {
        loop {
            let client = client(connection);
            match self.naming.step(move |naming, now| naming.disconnect(now, &client)).await {
                Ok(()) => return,
                Err(NamingError::Stopped) => {
                    tracing::debug!(connection = &*connection.id, "client not removed: the node is shutting down");
                    return;
                }
                // Keep retrying: nothing else removes a connection's instances.
                Err(NamingError::Overloaded) => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}

fn client(connection: &Connection) -> ClientId {
    ClientId::Connection(connection.id.clone())
}

impl Module for Services {
    /// Creates the client before its first request is handled.
    fn comes<'a>(&'a self, connection: &'a Arc<Connection>, setup: &'a Setup) -> BoxFuture<'a, bool> {
        let client = client(connection);
        Box::pin(async move {
            &*setup.module != NAMING
                || self.naming.step(move |naming, now| naming.connect(now, &client)).await.is_ok()
        })
    }

    /// Removes the client and its instances at once (N225). Not during shutdown, when the remaining
    /// subscribers would see every provider disappear.
    fn goes<'a>(&'a self, connection: &'a Arc<Connection>, stopping: bool) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.watches().forget(&connection.id);
            if !stopping && connection.setup().is_some_and(|setup| &*setup.module == NAMING) {
                self.forget_client(connection).await;
            }
        })
    }
}
