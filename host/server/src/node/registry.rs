//! Starts the registry: the naming loop, its executors and the member lookup.

use super::error::StartError;
use super::rollout_target::RolloutTarget;
use super::setup::{self, LoadedPlugins, StartContext};
use super::validators::{self, NodeValidators, StoredConfigs};
use crate::http::LoaderApi;
use crate::survey::activity::ActivityMonitor;
use arc_swap::ArcSwap;
use muster_cluster::{MemberClient, MemberList, MemberRoster};
use muster_config::ConfigService;
use muster_config::grpc::ConfigGrpcService;
use muster_core::cluster::NodeId;
use muster_core::model::switches::Switches;
use muster_dns::DnsResponder;
use muster_lookup::{ActiveLookup, LookupAdmin, LookupHandle, LookupPreviewer};
use muster_protocols::grpc::{GrpcRouteTable, GrpcServer};
use muster_protocols::tls::ReloadableTls;
use muster_raft::InitialRows;
use muster_registry::filters::{FilterBinder, PushFilters};
use muster_registry::lists::ListBuilder;
use muster_registry::naming::{self, EffectExecutors, NamingHandle, NamingSender, PublishedServices, Pusher};
use muster_registry::udp::{UdpOptions, UdpPush};
use muster_registry::{grpc, http, named_checks, opinions, probe};
use muster_rollout::desired_state::DesiredPlugins;
use muster_rollout::grants::PluginGrants;
use muster_rollout::plugins::PluginsError;
use muster_rollout::{PluginFiles, RolloutContext, RolloutHandle, VersionReporter};
use muster_wasm::PluginHost;
use std::sync::Arc;
use tokio::sync::mpsc;

pub(super) struct RegistryInputs {
    pub(super) rows: InitialRows,
    pub(super) requests: NamingSender,
    pub(super) inbox: naming::NamingInbox,
}

pub(super) struct RunningRegistry {
    pub(super) naming: NamingHandle,
    pub(super) dns: Option<Arc<DnsResponder>>,
    pub(super) plugins: PluginHost,
    pub(super) binder: FilterBinder,
    pub(super) rollouts: RolloutHandle,
    pub(super) rollout_context: RolloutContext,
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

/// The components that are created before any task of the registry runs.
struct RegistryParts {
    plugins: PluginHost,
    naming: NamingHandle,
    switches: Arc<ArcSwap<Switches>>,
    lists: ListBuilder,
    push: UdpPush,
    server: Arc<GrpcServer>,
    grpc_naming: Arc<grpc::GrpcNaming>,
    rollouts: RolloutHandle,
    binder: FilterBinder,
    grants: PluginGrants,
    members: MemberList,
}

pub(super) async fn start(
    context: &StartContext<'_>,
    plugins: LoadedPlugins,
    inputs: RegistryInputs,
    configs: &ConfigService,
    tls: ReloadableTls,
) -> Result<RunningRegistry, StartError> {
    let StartContext { settings, stages, clock, store, .. } = context;
    let LoadedPlugins { host: plugins, granted, lookup_file, mut installed } = plugins;
    let (rollouts, rollout_requests) = RolloutHandle::new();
    let parts = create_parts(context, plugins, rollouts, inputs.requests, tls).await?;
    start_validators(context, &parts, configs).await?;
    let dns = dns_responder(context, &parts);
    let active_lookup = ActiveLookup::new(parts.rollouts.trials().clone());
    let rollout_context = rollout_context(context, &parts, active_lookup.clone(), configs);
    let files = installed.files();
    Box::pin(start_tasks(context, &parts, inputs.rows, inputs.inbox, &rollout_context, configs)).await?;

    let RegistryParts { plugins, rollouts, members, .. } = &parts;
    let start_lookup = |granted| {
        setup::start_lookup(
            context,
            plugins,
            granted,
            rollouts.clone(),
            members.clone(),
            active_lookup.clone(),
        )
    };
    let lookup = match (start_lookup(granted).await, lookup_file) {
        (Err(error @ StartError::Lookup(_)), Some(file)) => {
            tracing::warn!(%error, "the recorded lookup failed; starting with its file in plugins.directory");
            installed.run_file(&file);
            start_lookup(muster_lookup::load_file(plugins, file).await?).await?
        }
        (started, _) => started?,
    };
    // Record new plugin files as active only now that the filters and the lookup work.
    installed.save().map_err(PluginsError::from)?;
    rollouts.start(&stages.work, rollout_requests, rollout_context.clone(), installed, settings);
    let plugin_status =
        VersionReporter::new(plugins.clone(), rollouts.clone(), members.list(), clock.clone());
    members.set_id(NodeId(store.node_id()));
    members.set_info("raftMetaData", muster_cluster::raft_info(&store.status()));
    let roster = MemberRoster::new(members.list(), Arc::clone(&context.status), clock.clone());
    let lookup = lookup_admin(context, &parts, lookup, &roster);
    let services = naming_api(context, &parts, &roster);
    let loader = Arc::new(LoaderApi { registry: services.clone(), grpc_enabled: settings.grpc.enabled });
    let activity = ActivityMonitor::start(
        &stages.work,
        services.clone(),
        store.clone(),
        lookup.handle.clone(),
        configs.index().clone(),
        context.ports,
    );
    Ok(RunningRegistry {
        naming: parts.naming,
        dns,
        plugins: parts.plugins,
        binder: parts.binder,
        rollouts: parts.rollouts,
        rollout_context,
        files,
        plugin_status,
        members: parts.members,
        roster,
        lookup,
        services,
        loader,
        activity,
    })
}

/// Validates the filters and named checks, binds the UDP port, and creates the components.
async fn create_parts(
    context: &StartContext<'_>,
    plugins: PluginHost,
    rollouts: RolloutHandle,
    requests: NamingSender,
    tls: ReloadableTls,
) -> Result<RegistryParts, StartError> {
    let StartContext { settings, clock, secrets, store, .. } = context;
    let filters = PushFilters::load(&plugins, secrets, &settings.filters, &settings.subscribers).await?;
    filters.report_failures(context.plugin_failures.clone(), clock.clone());
    named_checks::validate(settings, &plugins, secrets).await?;
    let published = Arc::new(PublishedServices::new(settings.health.rules.clone()));
    let switches = Arc::<ArcSwap<Switches>>::default();
    let naming = NamingHandle::new(requests, store.clone(), Arc::clone(&published), Arc::clone(&switches));
    let lists = ListBuilder::new(published, filters.clone(), settings.naming.protection);
    let lists = lists.with_status(Arc::clone(&context.status));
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
    let grpc_naming = grpc::GrpcNaming::new(
        naming.clone(),
        lists.clone(),
        Arc::clone(&switches),
        clock.clone(),
        setup::push_options(settings),
        server.clone(),
    );
    filters.follow_trials(rollouts.trials().clone());
    let binder = FilterBinder {
        filters,
        plugins: plugins.clone(),
        secrets: secrets.clone(),
        desired: DesiredPlugins::default(),
        rollouts: rollouts.clone(),
        naming: naming.clone(),
        sync_lock: Arc::default(),
    };
    let members = MemberList::new(&context.host, context.port);
    let grants = PluginGrants::new(settings, plugins.clone(), secrets.clone());
    Ok(RegistryParts {
        plugins,
        naming,
        switches,
        lists,
        push,
        server,
        grpc_naming,
        rollouts,
        binder,
        grants,
        members,
    })
}

async fn start_validators(
    context: &StartContext<'_>,
    parts: &RegistryParts,
    configs: &ConfigService,
) -> Result<(), StartError> {
    validators::prepare(&parts.plugins, &context.settings.validators).await?;
    configs.set_validators(Arc::new(NodeValidators {
        settings: context.current_settings.clone(),
        plugins: parts.plugins.clone(),
        trials: parts.rollouts.trials().clone(),
    }));
    Ok(())
}

fn rollout_context(
    context: &StartContext<'_>,
    parts: &RegistryParts,
    lookup: ActiveLookup,
    configs: &ConfigService,
) -> RolloutContext {
    RolloutContext {
        settings: context.current_settings.clone(),
        plugins: parts.plugins.clone(),
        secrets: context.secrets.clone(),
        desired: parts.binder.desired.clone(),
        store: context.store.clone(),
        links: context.links.clone(),
        members: parts.members.list(),
        registry: Arc::new(RolloutTarget {
            published: Arc::clone(parts.naming.published()),
            binder: parts.binder.clone(),
            grpc: parts.server.clone(),
            lookup,
            failures: context.plugin_failures.clone(),
            members: parts.members.clone(),
        }),
        configs: Arc::new(StoredConfigs(configs.clone())),
        clock: context.clock.clone(),
    }
}

/// Starts the naming loop, and then the tasks that execute its effects.
async fn start_tasks(
    context: &StartContext<'_>,
    parts: &RegistryParts,
    rows: InitialRows,
    inbox: naming::NamingInbox,
    rollout_context: &RolloutContext,
    configs: &ConfigService,
) -> Result<(), StartError> {
    let StartContext { settings, stages, clock, secrets, store, links, .. } = context;
    let RegistryParts { naming, push, grpc_naming, binder, .. } = parts;
    let (probes, probe_jobs) = mpsc::channel(settings.health.max_in_flight.get());
    let writes = naming::WriteSignals::default();
    let (opinion_requests, opinion_receiver) = mpsc::channel(settings.probe_limits().opinion_requests(1));
    let pushers: Vec<Arc<dyn Pusher>> = vec![Arc::new(push.clone()), grpc_naming.clone()];
    let executors = EffectExecutors {
        published: Arc::clone(naming.published()),
        switches: Arc::clone(&parts.switches),
        desired: binder.desired.clone(),
        grants: Some(parts.grants.clone()),
        pushers,
        probes,
        links: links.clone(),
        opinion_requests,
        writes: writes.clone(),
    };
    let member = links.is_some().then_some(NodeId(store.node_id()));
    let inputs = setup::NamingInputs { rows, inbox, executors, member, fitness: context.status.fitness() };
    setup::start_naming(settings, stages, clock, inputs).await?;
    rollout_context.compile_checks(settings).await;
    push.start(&stages.push);
    grpc_naming.start(&stages.push);
    serve_grpc(&parts.server, grpc_naming, configs, context);
    let prober = probe::ProbeContext {
        plugins: parts.plugins.clone(),
        secrets: secrets.clone(),
        trials: parts.rollouts.trials().clone(),
        targets: Arc::new(settings.health.targets.clone()),
    };
    probe::start(&stages.work, prober, naming.clone(), probe_jobs);
    let retrying_binder = binder.clone();
    stages.work.spawn("filters", |stop| retrying_binder.retry_failed(stop));
    if let Some(links) = links {
        opinions::start(&stages.work, links.clone(), naming.clone(), opinion_receiver);
    }
    naming::start_writes(&stages.work, &writes, naming, store, clock);
    Ok(())
}

fn lookup_admin(
    context: &StartContext<'_>,
    parts: &RegistryParts,
    handle: LookupHandle,
    roster: &MemberRoster,
) -> Arc<LookupAdmin> {
    let node = setup::lookup_node(context, &parts.plugins);
    let previewer = LookupPreviewer::new(node, parts.members.clone(), parts.rollouts.clone());
    Arc::new(LookupAdmin { handle, previewer, members: roster.clone(), links: context.links.clone() })
}

fn naming_api(
    context: &StartContext<'_>,
    parts: &RegistryParts,
    roster: &MemberRoster,
) -> Arc<http::NamingApi> {
    let StartContext { settings, clock, secrets, store, links, .. } = context;
    let RegistryParts { naming, lists, push, plugins, grants, server, .. } = parts;
    Arc::new(http::NamingApi {
        naming: naming.clone(),
        lists: lists.clone(),
        pushes: push.clone(),
        grpc_naming: parts.grpc_naming.clone(),
        plugins: plugins.clone(),
        rollouts: parts.rollouts.clone(),
        grants: grants.clone(),
        members: roster.clone(),
        peers: MemberClient::new(NodeId(store.node_id()), roster.clone(), links.clone()),
        grpc: server.clone(),
        status: context.status.clone(),
        machine: Arc::default(),
        clock: clock.clone(),
        limits: setup::param_limits(settings),
        port: context.port,
        prober: probe::TestProber::new(
            plugins.clone(),
            secrets.clone(),
            Arc::new(settings.health.targets.clone()),
        ),
        subscriber_counts: http::survey::SubscriberCountCache::default(),
        situation: http::survey::SituationCache::new(context.events.shared_history(), store.clone()),
    })
}

fn dns_responder(context: &StartContext<'_>, parts: &RegistryParts) -> Option<Arc<DnsResponder>> {
    let StartContext { settings, status, clock, .. } = context;
    settings.dns.bind.map(|_| {
        let published = Arc::clone(parts.naming.published());
        Arc::new(DnsResponder::new(settings, published, parts.lists.clone(), status.clone(), clock.clone()))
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
    context.stages.push.spawn_until_stopped("config-reminders", listeners.clone().remind_listeners());
    context.stages.push.spawn_until_stopped("config-catch-up", listeners.clone().release_listeners());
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
