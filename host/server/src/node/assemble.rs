//! Startup: first opens the node's resources, then starts its components.

use super::data_dir::{DATA, DataDir};
use super::error::StartError;
use super::limits::paces;
use super::ports::{self, GrpcPorts, Ports, Taken};
use super::ready::{self, ReadyFile};
use super::{Node, PortsTls, Stages, durable, front, members, parts, registry};
use crate::overview::{self, Overview};
use muster_access::Known;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, Status};
use muster_cluster::{Links, Psk};
use muster_config::{Configs, Index};
use muster_core::persist::{Change, Family};
use muster_protocols::tls::CurrentTls;
use muster_raft::{Feed, Follow, InitialRows, Store, Transport};
use muster_registry::naming::{self, Inbox, Requests};
use muster_registry::secrets::Secrets;
use muster_settings::Settings;
use std::num::NonZeroU64;
use std::sync::Arc;
use tokio::time::Instant;

/// Passes committed changes to the configuration index and the accounts.
struct Followers {
    configs: Arc<Index>,
    known: Arc<Known>,
}

impl Follow for Followers {
    fn changed(&self, changes: Vec<Change>) {
        let (of_access, others): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|change| change.key.family() == Family::Access);
        self.known.changed(of_access);
        self.configs.changed(others);
    }
}

/// The resources that are opened before any task runs.
pub(super) struct Opened {
    began: Instant,
    data_dir: DataDir,
    ready: ReadyFile,
    secrets: Secrets,
    http: Taken,
    grpc: Option<GrpcPorts>,
    tls: PortsTls,
    /// The member port, shared key and connections; `None` on a standalone node.
    cluster: Option<(Taken, Psk, Links)>,
    /// The advertised host.
    host: String,
    plugins: parts::LoadedPlugins,
    /// Index of configurations; follows the store from its first row.
    configs: Arc<Index>,
    /// Users and permissions; follows the store likewise.
    known: Arc<Known>,
    /// Whether the data directory was empty.
    is_new: bool,
    pub(super) store: Store,
    requests: Requests,
    inbox: Inbox,
}

impl Opened {
    /// Locks the data directory, binds the ports, and opens plugins and store concurrently. Also returns the
    /// initial rows.
    pub(super) async fn open(settings: &Settings) -> Result<(Self, InitialRows), StartError> {
        let began = Instant::now();
        let data_dir = DataDir::open(&settings.node.data_dir)?;
        let is_new = data_dir.is_new();
        if is_new {
            tracing::info!(data_dir = %settings.node.data_dir.display(), "no durable data found; starting empty");
        }
        let ready = ReadyFile::new(data_dir.file("muster.ready"))?;
        let secrets = Secrets::load(&settings.secrets)?.granting(settings.plugins.granted_secrets());
        let tls = PortsTls {
            http: CurrentTls::new(parts::http_tls(settings)?),
            grpc: CurrentTls::new(parts::grpc_tls(settings)?),
        };
        parts::first_password(settings, &secrets)?;
        let key = parts::member_key(settings, &secrets)?;
        let Ports { http, grpc, cluster } = Ports::take(settings)?;
        muster_base::self_connections::watch(http.1);
        let cluster = cluster.zip(key).map(|(taken, key)| (taken, key, Links::default()));
        let own = || parts::own_address(http.1.ip()).to_string();
        let host = settings.node.address.clone().unwrap_or_else(own);
        let (requests, committed, inbox) = naming::queues();
        let options = parts::raft_options(settings, &data_dir, &host, http.1.port());
        let transport = cluster.as_ref().map(|(_, _, links)| Arc::new(links.clone()) as Arc<dyn Transport>);
        let (configs, known) = (Arc::new(Index::default()), Arc::new(Known::default()));
        let followers = Followers { configs: configs.clone(), known: known.clone() };
        let feed = Feed { naming: committed, configurations: Some(Arc::new(followers)) };
        // Poll the store first: its file is read on another thread while this one creates the plugin host.
        let (opened, plugins) =
            tokio::join!(Store::open_on(transport, options, feed), parts::load_plugins(settings));
        let (store, rows) = opened?;
        let alone = settings.node.id.map_or(1, NonZeroU64::get);
        if cluster.is_none() && store.node_id() != alone && store.has_others().await {
            // Report the first error.
            let _ = store.shutdown().await;
            return Err(StartError::OfMember { path: settings.node.data_dir.clone() });
        }
        let plugins = match plugins {
            Ok(loaded) => loaded,
            Err(error) => {
                // Report the first error.
                let _ = store.shutdown().await;
                return Err(error);
            }
        };
        tracing::debug!(after = ?began.elapsed(), "plugins and store are open");
        let opened = Self {
            began,
            data_dir,
            ready,
            secrets,
            http,
            grpc,
            tls,
            cluster,
            host,
            plugins,
            configs,
            known,
            is_new,
            store,
            requests,
            inbox,
        };
        Ok((opened, rows))
    }

    /// Starts the registry, joins the cluster and starts listening.
    pub(super) async fn serve(
        self,
        settings: &Settings,
        stages: Stages,
        rows: InitialRows,
    ) -> Result<Node, StartError> {
        let Self { began, data_dir, ready, secrets, http, grpc, tls, cluster, host, store, .. } = self;
        let (http_socket, http) = http;
        let clock = Clock::system();
        let status = Arc::new(NodeStatus::default());
        durable::tell(&stages.work, store.clone(), Arc::clone(&status));
        parts::keep_time(&stages.work, clock.clone());
        parts::watch_store(&stages.work, store.clone());
        let access = parts::access(settings, &secrets, self.known, store.clone(), clock.clone())?;
        access.start(&stages.work, self.is_new);
        let configs =
            Configs::new(self.configs, store.clone(), clock.clone(), parts::config_options(settings));
        let node = parts::Common {
            settings,
            stages: &stages,
            data_dir: &data_dir,
            clock: clock.clone(),
            status: Arc::clone(&status),
            store: store.clone(),
            secrets: secrets.clone(),
            access: access.clone(),
            paces: paces(settings)?,
            links: cluster.as_ref().map(|(_, _, links)| links.clone()),
            host,
            port: http.port(),
        };
        let inbox = registry::Inbox { rows, requests: self.requests, inbox: self.inbox };
        let registry = registry::start(&node, self.plugins, inbox, &configs, tls.grpc.clone()).await?;
        let overview = Overview::new(overview::Parts {
            status: Arc::clone(&status),
            store: store.clone(),
            access: access.clone(),
            data_file: data_dir.file(DATA),
            naming: registry.naming.clone(),
            plugins: registry.plugins.clone(),
            members: registry.members.list(),
        });
        let hub = members::join(&node, &registry, &configs, &overview, cluster).await?;

        access.settled().await;
        // Apply the stored filter bindings before any list is served.
        let _ = registry.naming.step(|_, _| ()).await;
        registry.binder.follow().await;
        let udp = registry.push.local_addr().map_err(|source| StartError::bind("udp.bind", http, source))?;
        let front = front::front(&node, &registry, &configs, overview);
        let listener = ports::listen("http.bind", http_socket, http)?;
        registry.members.ready();
        hub.iter().for_each(muster_cluster::Hub::ready);
        durable::say(&store, &status);
        status.set(Status::Up, None);
        let of_http = tls.http.clone();
        stages.front.spawn("http", |stop| muster_protocols::http::serve(listener, front, of_http, stop));
        let mut grpc_address = None;
        if let Some(GrpcPorts { clients: (socket, address), members }) = grpc {
            let clients = ports::listen("grpc.bind", socket, address)?;
            let listen = |(socket, address)| ports::listen("grpc.cluster-bind", socket, address);
            registry.grpc.start(&stages.front, clients, members.map(listen).transpose()?);
            grpc_address = Some(address);
        }
        let line = ready::line(http, udp, grpc_address);
        ready.write(&line)?;
        tracing::info!(%http, %udp, grpc = ?grpc_address, after = ?began.elapsed(), "ready");
        let grace = settings.http.grace;
        Ok(Node { stages, store, configs, ready, line, grace, http, udp, tls, secrets, data_dir })
    }
}
