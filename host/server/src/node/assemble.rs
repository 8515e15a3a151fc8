//! Startup: first opens the node's resources, then starts its components.

use super::data_dir::{DATA_FILE, DataDir, SITES_DIRECTORY};
use super::error::StartError;
use super::limits::rate_limits;
use super::ports::{self, BoundPort, GrpcPorts, Ports};
use super::ready::{self, ReadyFile};
use super::{
    Node, PortsTls, SettingsReloader, ShutdownStages, events, fitness, frontend, members, registry,
    secret_files, setup,
};
use crate::http::{ConsoleFiles, WebConsole};
use crate::status::{StatusCollector, StatusSources};
use arc_swap::ArcSwap;
use muster_access::AccountIndex;
use muster_api::members::MemberPorts;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, ServerStatus};
use muster_cluster::{MemberLinks, Psk};
use muster_config::{ConfigIndex, ConfigService};
use muster_core::events::ProposalLocation;
use muster_core::persist::{RowChange, RowFamily};
use muster_dns::DnsSockets;
use muster_events::Events;
use muster_raft::{ChangeFeed, InitialRows, RowObserver, Store, Transport};
use muster_registry::naming::{self, NamingInbox, NamingSender};
use muster_settings::Settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_sites::{SiteContext, Sites};
use std::num::NonZeroU64;
use std::sync::Arc;
use tokio::time::Instant;

/// Passes committed changes to the configuration index, the accounts and the event bus.
struct ChangeDispatcher {
    events: Events,
    configs: Arc<ConfigIndex>,
    accounts: Arc<AccountIndex>,
    /// The console's address in browsers, without a final slash.
    console_url: Option<String>,
}

impl RowObserver for ChangeDispatcher {
    fn changed(&self, changes: Vec<RowChange>) {
        let events = self.events.prepare(
            &changes,
            |key| self.configs.stored(key),
            |id| self.configs.proposals().get(id),
            |proposal| ProposalLocation {
                namespace_name: proposal
                    .keys()
                    .next()
                    .and_then(|key| self.configs.namespace_name(key.namespace())),
                link: self.console_url.as_ref().map(|url| format!("{url}/#/proposals?id={}", proposal.id)),
            },
        );
        let (access_changes, others): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|change| change.key.family() == RowFamily::Access);
        self.accounts.changed(access_changes);
        self.configs.changed(others);
        self.events.publish(events);
    }

    fn naming_changed(&self, changes: &[RowChange]) {
        self.events.follow_service_rows(changes);
    }
}

/// The resources that are opened before any task runs.
pub(super) struct OpenedNode {
    started_at: Instant,
    data_dir: DataDir,
    ready: ReadyFile,
    secrets: SecretStore,
    http: BoundPort,
    grpc: Option<GrpcPorts>,
    tls: PortsTls,
    /// The member port, shared key and connections; `None` on a standalone node.
    cluster: Option<(BoundPort, Psk, MemberLinks)>,
    /// The advertised host.
    host: String,
    plugins: setup::LoadedPlugins,
    /// Index of configurations; follows the store from its first row.
    configs: Arc<ConfigIndex>,
    /// Users and permissions; follows the store likewise.
    accounts: Arc<AccountIndex>,
    events: Events,
    /// Whether the data directory was empty.
    is_new: bool,
    pub(super) store: Store,
    requests: NamingSender,
    inbox: NamingInbox,
}

impl OpenedNode {
    /// Locks the data directory, binds the ports, and opens plugins and store concurrently. Also returns the
    /// initial rows.
    pub(super) async fn open(settings: &Settings) -> Result<(Self, InitialRows), StartError> {
        let started_at = Instant::now();
        settings.require_access_choice()?;
        let data_dir = DataDir::open(&settings.node.data_dir)?;
        let is_new = data_dir.is_new();
        if is_new {
            tracing::info!(
                data_dir = %settings.node.data_dir.display(),
                "no durable data found; starting empty"
            );
        }
        let ready = ReadyFile::new(data_dir.file("muster.ready"))?;
        let secrets = SecretStore::load(&settings.secrets)?.with_grants(settings.plugins.granted_secrets());
        let tls = PortsTls {
            http: setup::initial_tls(setup::http_tls(settings)?),
            grpc: setup::initial_tls(setup::grpc_tls(settings)?),
        };
        setup::bootstrap_password(settings, &secrets)?;
        setup::nacos_tokens(settings, &secrets)?;
        setup::identity_providers(settings, &secrets)?;
        let key = setup::member_key(settings, &secrets)?;
        let keyring = setup::keyring(settings, &secrets)?;
        let Ports { http, grpc, cluster } = Ports::bind(settings)?;
        muster_base::self_connections::watch(http.1);
        let cluster = cluster.zip(key).map(|(port, key)| (port, key, MemberLinks::default()));
        let default_host = || setup::advertised_address(http.1.ip()).to_string();
        let host = settings.node.address.clone().unwrap_or_else(default_host);
        let (requests, committed, inbox) = naming::queues();
        let options = setup::raft_options(settings, &data_dir, &host, http.1.port());
        let transport = cluster.as_ref().map(|(_, _, links)| Arc::new(links.clone()) as Arc<dyn Transport>);
        let configs = Arc::new(ConfigIndex::default());
        let accounts = Arc::new(AccountIndex::default());
        configs.set_keyring(keyring);
        let events = Events::new(&settings.hooks);
        let console_url = (settings.http.console_url.clone())
            .or_else(|| Some(settings.access.oidc.as_ref()?.console_url.clone()))
            .or_else(|| settings.http.console.then(|| ready::console_url(settings, http.1, &host)))
            .map(|url| url.trim_end_matches('/').to_owned());
        let dispatcher = ChangeDispatcher {
            events: events.clone(),
            configs: configs.clone(),
            accounts: accounts.clone(),
            console_url,
        };
        let feed = ChangeFeed { naming: committed, observer: Some(Arc::new(dispatcher)) };
        // Poll the store first: its file is read on another thread while this one creates the plugin host.
        let (opened, plugins) =
            tokio::join!(Store::open_with_transport(transport, options, feed), setup::load_plugins(settings));
        let (store, rows) = opened?;
        let standalone_id = settings.node.id.map_or(1, NonZeroU64::get);
        if cluster.is_none() && store.node_id() != standalone_id && store.has_peers().await {
            // Report the first error.
            let _ = store.shutdown().await;
            return Err(StartError::MemberData { path: settings.node.data_dir.clone() });
        }
        let plugins = match plugins {
            Ok(loaded) => loaded,
            Err(error) => {
                // Report the first error.
                let _ = store.shutdown().await;
                return Err(error);
            }
        };
        tracing::debug!(after = ?started_at.elapsed(), "plugins and store are open");
        let opened = Self {
            started_at,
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
            accounts,
            events,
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
        stages: ShutdownStages,
        rows: InitialRows,
        console: ConsoleFiles,
    ) -> Result<Node, StartError> {
        let Self { started_at, data_dir, ready, secrets, http, grpc, tls, cluster, host, store, .. } = self;
        let (http_socket, http) = http;
        let clock = Clock::system();
        let status = Arc::new(NodeStatus::default());
        fitness::initialize(&status, &store);
        super::clocks::start_ticking(&stages.work, clock.clone());
        let start_secrets = super::reload::StartSecrets::resolve(settings, &secrets);
        setup::watch_store(&stages.work, store.clone());
        let access = setup::access(settings, &secrets, self.accounts, store.clone(), clock.clone())?;
        access.start(&stages.work, self.is_new);
        let configs =
            ConfigService::new(self.configs, store.clone(), clock.clone(), setup::config_options(settings));
        configs.set_rules(setup::config_rules(settings));
        let context = setup::StartContext {
            settings,
            current_settings: Arc::new(ArcSwap::from_pointee(settings.clone())),
            stages: &stages,
            data_dir: &data_dir,
            clock: clock.clone(),
            status: Arc::clone(&status),
            store: store.clone(),
            secrets: secrets.clone(),
            access: access.clone(),
            plugin_failures: Default::default(),
            events: self.events,
            rate_limits: rate_limits(settings)?,
            links: cluster.as_ref().map(|(_, _, links)| links.clone()),
            host,
            port: http.port(),
            ports: MemberPorts {
                http: http.port(),
                grpc: grpc.as_ref().map(|ports| ports.clients.1.port()),
                member: cluster.as_ref().map(|((_, address), ..)| address.port()),
            },
        };
        let inputs = registry::RegistryInputs { rows, requests: self.requests, inbox: self.inbox };
        let registry =
            Box::pin(registry::start(&context, self.plugins, inputs, &configs, tls.grpc.clone())).await?;
        configs.set_peers(&registry.services.peers);
        let monitor = Arc::new(fitness::FitnessMonitor {
            store: store.clone(),
            status: Arc::clone(&status),
            configs: configs.clone(),
            binder: registry.binder.clone(),
            roster: registry.roster.clone(),
            links: context.links.clone(),
            clock: clock.clone(),
            state: Default::default(),
        });
        monitor.clone().spawn(&stages.work);
        super::migration::watch(&stages.work, Arc::clone(&status), configs.clone(), registry.naming.clone());
        let hooks = events::start_hooks(&context, &registry).await?;
        let site_context = SiteContext {
            naming: registry.naming.clone(),
            secrets: secrets.clone(),
            directory: data_dir.file(SITES_DIRECTORY),
            tasks: stages.work.clone(),
            clock: clock.clone(),
        };
        let sites = Box::pin(Sites::start(site_context, &settings.sites)).await;
        let reloader = SettingsReloader {
            sites: sites.clone(),
            current: context.current_settings.clone(),
            status: Arc::clone(&status),
            tls: tls.clone(),
            providers: context.access.providers().clone(),
            secrets,
            start_secrets,
            grants: registry.services.grants.clone(),
            binder: registry.binder.clone(),
            hooks,
            configs: configs.clone(),
            rollouts: registry.rollout_context.clone(),
            clock: clock.clone(),
        };
        secret_files::watch(&stages.work, reloader.clone());
        let collector = StatusCollector::new(StatusSources {
            status: Arc::clone(&status),
            store: store.clone(),
            access: access.clone(),
            grpc: registry.services.grpc.clone(),
            configs: configs.clone(),
            data_file: data_dir.file(DATA_FILE),
            has_backup_secret: super::setup::backup_secret(context.settings, &context.secrets).is_some(),
            sites,
            limits: super::setup::param_limits(context.settings),
            naming: registry.naming.clone(),
            plugins: registry.plugins.clone(),
            plugin_failures: context.plugin_failures.clone(),
            rollouts: registry.rollouts.clone(),
            members: registry.members.list(),
            ports: [("http", tls.http.clone()), ("grpc", tls.grpc.clone())],
            clock: clock.clone(),
        });
        context
            .stages
            .work
            .spawn_until_stopped("election-count", collector.clone().count_elections_from_join());
        let agreement = members::agreement_monitor(&context, &registry, &configs);
        let hub = members::join(&context, &registry, &configs, &collector, &agreement, cluster).await?;

        access.wait_initialized().await;
        // Apply the stored filter bindings before any list is served.
        let _ = registry.naming.step(|_, _| ()).await;
        registry.binder.sync_bindings().await;
        let udp = registry.services.pushes.local_addr();
        let udp = udp.map_err(|source| StartError::bind("udp.bind", http, source))?;
        let console = settings.http.console.then(|| WebConsole::new(&settings.http.context_path, console));
        let frontend =
            frontend::frontend(&context, &registry, &configs, collector, agreement.clone(), console);
        let mut dns_address = None;
        if let Some((address, responder)) = settings.dns.bind.zip(registry.dns.as_ref()) {
            let sockets = DnsSockets::bind(address).await;
            let sockets = sockets.map_err(|source| StartError::bind("dns.bind", address, source))?;
            dns_address = Some(sockets.serve(&stages.front, responder, &settings.dns));
        }
        let listener = ports::listen("http.bind", http_socket, http)?;
        monitor.update().await;
        events::start_observer(&context, &registry).await;
        agreement.start(&stages.front);
        registry.members.mark_ready();
        hub.iter().for_each(muster_cluster::ClusterHub::ready);
        status.set(ServerStatus::Up, None);
        monitor.update().await;
        let http_tls = tls.http.clone();
        stages.front.spawn("http", |stop| muster_protocols::http::serve(listener, frontend, http_tls, stop));
        let mut grpc_address = None;
        if let Some(GrpcPorts { clients: (socket, address), members }) = grpc {
            let clients = ports::listen("grpc.bind", socket, address)?;
            let listen = |(socket, address)| ports::listen("grpc.cluster-bind", socket, address);
            registry.services.grpc.start(&stages.front, clients, members.map(listen).transpose()?);
            grpc_address = Some(address);
        }
        let line = ready::line(http, udp, grpc_address, dns_address);
        ready.write(&line)?;
        tracing::info!(
            %http,
            %udp,
            grpc = grpc_address.map(tracing::field::display),
            after = ?started_at.elapsed(),
            "ready"
        );
        if settings.http.console {
            tracing::info!("the console is at {}", ready::console_url(settings, http, &context.host));
        }
        let shutdown_timeout = settings.http.shutdown_timeout;
        Ok(Node {
            stages,
            store,
            configs,
            ready,
            ready_line: line,
            shutdown_timeout,
            http,
            udp,
            reloader,
            status,
            naming: registry.naming.clone(),
            plugins: registry.plugins.clone(),
            data_dir,
        })
    }
}
