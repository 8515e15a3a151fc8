//! Starts the registry: the naming loop, its executors and the member lookup.

use super::error::StartError;
use super::parts::{self, Common, LoadedPlugins};
use crate::http::Loader;
use arc_swap::ArcSwap;
use muster_cluster::{Members, Peers, Roster};
use muster_config::Configs;
use muster_config::grpc::Listeners;
use muster_core::cluster::NodeId;
use muster_core::switches::Switches;
use muster_protocols::grpc::{Server, Table};
use muster_protocols::tls::CurrentTls;
use muster_raft::InitialRows;
use muster_registry::agreed::Agreed;
use muster_registry::filters::{Binder, Filters};
use muster_registry::grants::Grants;
use muster_registry::lists::Lists;
use muster_registry::lookup::LookupHandle;
use muster_registry::naming::{self, Executors, NamingHandle, Published, Pusher, Requests};
use muster_registry::plugins::PluginsError;
use muster_registry::rollout::{self, Files, Lives, Rollouts};
use muster_registry::rollout_target::RolloutTarget;
use muster_registry::udp::{UdpOptions, UdpPush};
use muster_registry::{grpc, http, opinions, probe};
use muster_wasm::PluginHost;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Further proposals are dropped, and the naming state retries them.
const PROPOSALS: usize = 1_024;

pub(super) struct Inbox {
    pub(super) rows: InitialRows,
    pub(super) requests: Requests,
    pub(super) inbox: naming::Inbox,
}

pub(super) struct Registry {
    pub(super) naming: NamingHandle,
    pub(super) push: UdpPush,
    pub(super) grpc: Arc<Server>,
    pub(super) plugins: PluginHost,
    pub(super) grants: Grants,
    pub(super) binder: Binder,
    pub(super) rollouts: Rollouts,
    pub(super) files: Files,
    pub(super) lives: Lives,
    pub(super) members: Members,
    pub(super) roster: Roster,
    pub(super) lookup: LookupHandle,
    /// State of the routes that also handle member requests, and so must exist before this node joins.
    pub(super) services: Arc<http::Services>,
    pub(super) loader: Arc<Loader>,
}

pub(super) async fn start(
    node: &Common<'_>,
    plugins: LoadedPlugins,
    inbox: Inbox,
    configs: &Configs,
    tls: CurrentTls,
) -> Result<Registry, StartError> {
    let Common { settings, stages, clock, secrets, store, links, .. } = node;
    let LoadedPlugins { host: plugins, granted, kept } = plugins;
    let filters = Filters::load(&plugins, secrets, &settings.filters, &settings.subscribers).await?;
    let published = Arc::new(Published::default());
    let switches = Arc::<ArcSwap<Switches>>::default();
    let naming =
        NamingHandle::new(inbox.requests, store.clone(), Arc::clone(&published), Arc::clone(&switches));
    let lists = Lists::new(Arc::clone(&published), filters.clone(), settings.naming.protection);
    let lists = lists.of(Arc::clone(&node.status));
    let options = UdpOptions {
        ack_timeout: settings.udp.ack_timeout,
        max_pending: settings.udp.max_pending,
        lists: lists.clone(),
        switches: Arc::clone(&switches),
        guard: Arc::new(node.access.clone()),
        clock: clock.clone(),
    };
    let push = parts::bind_udp(settings, options).await?;
    let server = Server::new(Arc::clone(&node.status), clock.clone(), parts::grpc_options(settings), tls);
    let services = grpc::Services::new(
        naming.clone(),
        lists.clone(),
        Arc::clone(&switches),
        clock.clone(),
        parts::push_options(settings),
        server.clone(),
    );
    let (rollouts, wishes) = Rollouts::new();
    let agreed = Agreed::default();
    let binder = Binder {
        filters,
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        agreed: agreed.clone(),
        naming: naming.clone(),
        turn: Arc::default(),
    };
    let versions = rollout::Parts {
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        agreed: agreed.clone(),
        store: store.clone(),
        links: links.clone(),
        registry: Arc::new(RolloutTarget { published: Arc::clone(&published), binder: binder.clone() }),
        clock: clock.clone(),
    };
    let files = kept.files();
    let grants = Grants::new(settings, plugins.clone(), secrets.clone());
    let (probes, probe_jobs) = mpsc::channel(settings.health.max_in_flight.get());
    let (proposals, commands) = mpsc::channel(PROPOSALS);
    let (asks, asked) = mpsc::channel(opinions::QUEUE);
    let pushers: Vec<Arc<dyn Pusher>> = vec![Arc::new(push.clone()), services.clone()];
    let executors = Executors {
        published,
        switches,
        agreed,
        grants: Some(grants.clone()),
        pushers,
        probes,
        links: links.clone(),
        asks,
        proposals,
    };
    let id = NodeId(store.node_id());
    let loop_of = parts::NamingLoop {
        rows: inbox.rows,
        inbox: inbox.inbox,
        executors,
        member: links.is_some().then_some(id),
    };
    parts::start_naming(settings, stages, node.data_dir, clock, loop_of).await?;
    push.start(&stages.push);
    services.start(&stages.push);
    serve_grpc(&server, &services, configs, node);
    let prober = probe::Prober {
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        trials: rollouts.trials().clone(),
        targets: Arc::new(settings.health.targets.clone()),
    };
    probe::start(&stages.work, prober, naming.clone(), probe_jobs);
    let follower = binder.clone();
    stages.work.spawn("filters", |stop| follower.catch_up(stop));
    if let Some(links) = links {
        opinions::start(&stages.work, links.clone(), naming.clone(), asked);
    }
    probe::start_proposals(&stages.work, naming.clone(), clock.clone(), commands);

    let members = Members::new(&node.host, node.port);
    let lookup = parts::start_lookup(node, &plugins, granted, rollouts.clone(), members.clone()).await?;
    // Record new plugin files as active only now that the filters and the lookup work.
    kept.save().map_err(PluginsError::from)?;
    rollouts.start(&stages.work, wishes, versions, kept, settings);
    let lives = Lives::new(plugins.clone(), rollouts.clone(), members.list(), clock.clone());
    members.identify(id);
    members.tell("raftMetaData", muster_cluster::raft_info(&store.status()));
    let roster = Roster::new(members.list(), Arc::clone(&node.status), clock.clone());
    let services = Arc::new(http::Services {
        naming: naming.clone(),
        lists,
        pushes: push.clone(),
        plugins: plugins.clone(),
        grants: grants.clone(),
        members: roster.clone(),
        peers: Peers::new(id, roster.clone(), links.clone()),
        grpc: server.clone(),
        status: node.status.clone(),
        machine: Arc::default(),
        clock: clock.clone(),
        limits: parts::param_limits(settings),
        port: node.port,
    });
    let loader = Arc::new(Loader {
        grpc: server.clone(),
        grpc_enabled: settings.grpc.enabled,
        peers: services.peers.clone(),
        status: node.status.clone(),
        machine: services.machine.clone(),
        clock: clock.clone(),
    });
    Ok(Registry {
        naming,
        push,
        grpc: server,
        plugins,
        grants,
        binder,
        rollouts,
        files,
        lives,
        members,
        roster,
        lookup,
        services,
        loader,
    })
}

/// Registers the gRPC request handlers.
fn serve_grpc(server: &Server, services: &Arc<grpc::Services>, configs: &Configs, node: &Common<'_>) {
    let listeners = Listeners::new(configs.clone(), node.clock.clone());
    let mut table = Table::new();
    services.requests(&mut table);
    listeners.requests(&mut table);
    table.serve_without_data(crate::without_data::REQUESTS);
    node.access.tell_of(table.declared());
    server.serving(
        table.paced(&node.paces),
        vec![services.clone(), listeners],
        Arc::new(node.access.clone()),
    );
}
