//! Starts the registry: the naming loop, its executors and the member lookup.

use super::error::StartError;
use super::setup::{self, LoadedPlugins, StartContext};
use crate::http::LoaderApi;
use crate::survey::activity::ActivityMonitor;
use arc_swap::ArcSwap;
use muster_cluster::{MemberClient, MemberList, MemberRoster};
use muster_config::ConfigService;
use muster_config::grpc::ConfigGrpcService;
use muster_core::cluster::NodeId;
use muster_core::switches::Switches;
use muster_protocols::grpc::{GrpcRouteTable, GrpcServer};
use muster_protocols::tls::ReloadableTls;
use muster_raft::InitialRows;
use muster_registry::check_failures::CheckFailures;
use muster_registry::desired_state::DesiredPlugins;
use muster_registry::dns::DnsResponder;
use muster_registry::filters::{FilterBinder, PushFilters};
use muster_registry::grants::PluginGrants;
use muster_registry::lists::ListBuilder;
use muster_registry::lookup::{ActiveLookup, LookupAdmin, LookupPreviewer};
use muster_registry::naming::{self, EffectExecutors, NamingHandle, NamingSender, PublishedServices, Pusher};
use muster_registry::plugins::PluginsError;
use muster_registry::rollout::{self, PluginFiles, RolloutHandle, VersionReporter};
use muster_registry::rollout_target::RolloutTarget;
use muster_registry::udp::{UdpOptions, UdpPush};
use muster_registry::{grpc, http, named_checks, opinions, probe};
use muster_wasm::PluginHost;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Capacity of the proposal queue. Further proposals are dropped, and the naming state retries them.
const MAX_QUEUED_PROPOSALS: usize = 1_024;

pub(super) struct RegistryInputs {
    pub(super) rows: InitialRows,
    pub(super) requests: NamingSender,
    pub(super) inbox: naming::NamingInbox,
}

pub(super) struct RunningRegistry {
    pub(super) naming: NamingHandle,
    pub(super) push: UdpPush,
    pub(super) dns: Option<Arc<DnsResponder>>,
    pub(super) grpc: Arc<GrpcServer>,
    pub(super) plugins: PluginHost,
    pub(super) grants: PluginGrants,
    pub(super) binder: FilterBinder,
    pub(super) rollouts: RolloutHandle,
    pub(super) rollout_context: rollout::RolloutContext,
    pub(super) files: PluginFiles,
    pub(super) plugin_status: VersionReporter,
    pub(super) members: MemberList,
    pub(super) roster: MemberRoster,
    pub(super) lookup: Arc<LookupAdmin>,
    /// State of the routes that also handle member requests, and so must exist before this node joins.
    pub(super) services: Arc<http::NamingApi>,
    pub(super) loader: Arc<LoaderApi>,
    pub(super) activity: Arc<ActivityMonitor>,
}

pub(super) async fn start(
    context: &StartContext<'_>,
    plugins: LoadedPlugins,
    inbox: RegistryInputs,
    configs: &ConfigService,
    tls: ReloadableTls,
) -> Result<RunningRegistry, StartError> {
    let StartContext { settings, stages, clock, secrets, store, links, .. } = context;
    let LoadedPlugins { host: plugins, granted, installed } = plugins;
    let filters = PushFilters::load(&plugins, secrets, &settings.filters, &settings.subscribers).await?;
    filters.report_failures(context.status.plugin_failures.clone(), clock.clone());
    named_checks::validate(settings, &plugins, secrets).await?;
    let published = Arc::new(PublishedServices::new(settings.health.rules.clone()));
    let switches = Arc::<ArcSwap<Switches>>::default();
    let naming =
        NamingHandle::new(inbox.requests, store.clone(), Arc::clone(&published), Arc::clone(&switches));
    let lists = ListBuilder::new(Arc::clone(&published), filters.clone(), settings.naming.protection);
    let lists = lists.with_status(Arc::clone(&context.status));
    let dns = settings.dns.bind.map(|_| {
        Arc::new(DnsResponder::new(
            settings,
            published.clone(),
            lists.clone(),
            context.status.clone(),
            clock.clone(),
        ))
    });
    let options = UdpOptions {
        ack_timeout: settings.udp.ack_timeout,
        max_pending: settings.udp.max_pending,
        lists: lists.clone(),
        switches: Arc::clone(&switches),
        authenticator: Arc::new(context.access.clone()),
        clock: clock.clone(),
    };
    let push = setup::bind_udp(settings, options).await?;
    let server =
        GrpcServer::new(Arc::clone(&context.status), clock.clone(), setup::grpc_options(settings), tls);
    let services = grpc::GrpcNaming::new(
        naming.clone(),
        lists.clone(),
        Arc::clone(&switches),
        clock.clone(),
        setup::push_options(settings),
        server.clone(),
    );
    let (rollouts, rollout_requests) = RolloutHandle::new();
    filters.follow_trials(rollouts.trials().clone());
    let desired = DesiredPlugins::default();
    let binder = FilterBinder {
        filters,
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        desired: desired.clone(),
        naming: naming.clone(),
        sync_lock: Arc::default(),
    };
    let members = MemberList::new(&context.host, context.port);
    let active_lookup = ActiveLookup::new(members.clone(), rollouts.trials().clone());
    let rollout_context = rollout::RolloutContext {
        settings: context.current_settings.clone(),
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        desired: desired.clone(),
        store: store.clone(),
        links: links.clone(),
        registry: Arc::new(RolloutTarget {
            published: Arc::clone(&published),
            binder: binder.clone(),
            grpc: server.clone(),
            lookup: active_lookup.clone(),
        }),
        clock: clock.clone(),
    };
    let files = installed.files();
    let grants = PluginGrants::new(settings, plugins.clone(), secrets.clone());
    let (probes, probe_jobs) = mpsc::channel(settings.health.max_in_flight.get());
    let (proposals, commands) = mpsc::channel(MAX_QUEUED_PROPOSALS);
    let (opinion_requests, opinion_receiver) = mpsc::channel(opinions::OPINION_QUEUE_CAPACITY);
    let pushers: Vec<Arc<dyn Pusher>> = vec![Arc::new(push.clone()), services.clone()];
    let executors = EffectExecutors {
        published,
        switches,
        desired,
        grants: Some(grants.clone()),
        pushers,
        probes,
        links: links.clone(),
        opinion_requests,
        proposals,
    };
    let id = NodeId(store.node_id());
    let inputs = setup::NamingInputs {
        rows: inbox.rows,
        inbox: inbox.inbox,
        executors,
        member: links.is_some().then_some(id),
    };
    setup::start_naming(settings, stages, context.data_dir, clock, inputs).await?;
    rollout_context.compile_checks(settings).await;
    push.start(&stages.push);
    services.start(&stages.push);
    serve_grpc(&server, &services, configs, context);
    let prober = probe::ProbeContext {
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        trials: rollouts.trials().clone(),
        targets: Arc::new(settings.health.targets.clone()),
    };
    let failures = CheckFailures { failures: context.status.plugin_failures.clone(), clock: clock.clone() };
    probe::start(&stages.work, prober, failures, naming.clone(), probe_jobs);
    let retrying_binder = binder.clone();
    stages.work.spawn("filters", |stop| retrying_binder.retry_failed(stop));
    if let Some(links) = links {
        opinions::start(&stages.work, links.clone(), naming.clone(), opinion_receiver);
    }
    probe::start_proposals(&stages.work, naming.clone(), clock.clone(), commands);

    let lookup =
        setup::start_lookup(context, &plugins, granted, rollouts.clone(), members.clone(), active_lookup)
            .await?;
    // Record new plugin files as active only now that the filters and the lookup work.
    installed.save().map_err(PluginsError::from)?;
    rollouts.start(&stages.work, rollout_requests, rollout_context.clone(), installed, settings);
    let plugin_status =
        VersionReporter::new(plugins.clone(), rollouts.clone(), members.list(), clock.clone());
    members.set_id(id);
    members.set_info("raftMetaData", muster_cluster::raft_info(&store.status()));
    let roster = MemberRoster::new(members.list(), Arc::clone(&context.status), clock.clone());
    let previewer = LookupPreviewer::new(
        plugins.clone(),
        settings,
        (&context.host, context.port),
        members.clone(),
        links.is_some(),
    );
    let lookup =
        Arc::new(LookupAdmin { handle: lookup, previewer, members: roster.clone(), links: links.clone() });
    let services = Arc::new(http::NamingApi {
        naming: naming.clone(),
        lists,
        pushes: push.clone(),
        plugins: plugins.clone(),
        grants: grants.clone(),
        members: roster.clone(),
        peers: MemberClient::new(id, roster.clone(), links.clone()),
        grpc: server.clone(),
        status: context.status.clone(),
        machine: Arc::default(),
        clock: clock.clone(),
        limits: setup::param_limits(settings),
        port: context.port,
        prober: opinions::SecondOpinionProber::new(
            plugins.clone(),
            secrets.clone(),
            Arc::new(settings.health.targets.clone()),
        ),
        subscriber_counts: http::survey::SubscriberCountCache::default(),
    });
    let loader = Arc::new(LoaderApi {
        grpc: server.clone(),
        grpc_enabled: settings.grpc.enabled,
        peers: services.peers.clone(),
        status: context.status.clone(),
        machine: services.machine.clone(),
        clock: clock.clone(),
    });
    let activity = ActivityMonitor::start(
        &stages.work,
        services.clone(),
        store.clone(),
        lookup.handle.clone(),
        configs.index().clone(),
        context.ports,
    );
    Ok(RunningRegistry {
        naming,
        push,
        dns,
        grpc: server,
        plugins,
        grants,
        binder,
        rollouts,
        rollout_context,
        files,
        plugin_status,
        members,
        roster,
        lookup,
        services,
        loader,
        activity,
    })
}

/// Registers the gRPC request handlers.
fn serve_grpc(
    server: &GrpcServer,
    services: &Arc<grpc::GrpcNaming>,
    configs: &ConfigService,
    context: &StartContext<'_>,
) {
    let listeners = ConfigGrpcService::new(configs.clone(), context.clock.clone());
    let mut table = GrpcRouteTable::new();
    services.register_routes(&mut table);
    listeners.register_handlers(&mut table);
    table.serve_without_data(crate::without_data::GRPC_REQUESTS);
    context.access.set_grpc_requests(table.requirements());
    server.set_handlers(
        table.with_rate_limits(&context.rate_limits),
        vec![services.clone(), listeners],
        Arc::new(context.access.clone()),
    );
}
