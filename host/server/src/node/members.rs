//! Joins the cluster.

use super::clocks;
use super::error::StartError;
use super::ports::{self, BoundPort};
use super::registry::RunningRegistry;
use super::renewals;
use super::setup::{self, StartContext};
use crate::status::{STATUS, StatusCollector};
use crate::survey::agreement::{AgreementMonitor, AgreementSources};
use crate::survey::unchecked;
use muster_cluster::{ClusterHub, HubOptions, MemberLinks, Psk, RequestHandlers, ServiceRecordFile};
use muster_config::listening::LISTENER_QUERY;
use muster_config::{ConfigService, KEY_QUERY};
use muster_core::cluster::NodeId;
use muster_registry::opinions::{SECOND_OPINION, SecondOpinionProber};
use muster_registry::shutdown;
use muster_rollout::{FETCH_FILE, PLUGIN_VERSIONS, SKIPPED_FILES, VersionsRequest};
use std::num::NonZeroUsize;
use std::sync::Arc;

/// Connects to the other members and waits until this node has caught up.
/// A node that gets no complete list of instances from them, or is standalone, restores its last-known ones.
pub(super) async fn join(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    collector: &StatusCollector,
    agreement: &Arc<AgreementMonitor>,
    cluster: Option<(BoundPort, Psk, MemberLinks)>,
) -> Result<Option<Arc<ClusterHub>>, StartError> {
    let service_record = ServiceRecordFile(context.data_dir.file(ServiceRecordFile::NAME));
    let Some(((socket, address), psk, links)) = cluster else {
        service_record.reset(&context.store).await;
        return setup::start_last_known(context, &registry.naming).await.map(|()| None);
    };
    let id = NodeId(context.store.node_id());
    shutdown::announce_on_stop(&context.stages.front, id, links.clone(), registry.naming.clone());
    let options = HubOptions {
        id,
        address: format!("{}:{}", context.host, context.port),
        psk,
        links: links.clone(),
        members: registry.members.clone(),
        store: context.store.clone(),
        bootstrap_expect: context.settings.cluster.bootstrap_expect.map(NonZeroUsize::get),
        service_record,
        handlers: member_handlers(context, registry, configs, collector, agreement),
    };
    let replication = Arc::new(registry.naming.clone());
    let hub = ClusterHub::new(options, replication, context.clock.clone(), context.stages.work.clone());
    hub.start(ports::listen("cluster.bind", socket, address)?).await.map_err(StartError::Cluster)?;
    setup::start_last_known(context, &registry.naming).await?;
    renewals::start_sending(&context.stages.work, context.access.clone(), registry.services.peers.clone());
    hub.wait_until_current().await;
    // An unfit member must know of the fit ones before its first client arrives.
    context.store.exchange_progress().await;
    clocks::start_reading(&context.stages.work, context.clock.clone(), links, registry.naming.clone()).await;
    Ok(Some(hub))
}

/// Creates the monitor that compares this node with the other members.
pub(super) fn agreement_monitor(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
) -> Arc<AgreementMonitor> {
    AgreementMonitor::new(AgreementSources {
        roster: registry.roster.clone(),
        links: context.links.clone(),
        store: context.store.clone(),
        naming: registry.naming.clone(),
        rollouts: registry.rollouts.clone(),
        settings: context.current_settings.clone(),
        configs: configs.clone(),
        events: context.events.clone(),
        clock: context.clock.clone(),
    })
}

/// Registers the handlers for requests from other members.
fn member_handlers(
    context: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    collector: &StatusCollector,
    agreement: &Arc<AgreementMonitor>,
) -> RequestHandlers {
    let mut handlers = RequestHandlers::default();
    muster_registry::http::member_requests(&mut handlers, &registry.services);
    registry.loader.member_requests(&mut handlers);
    registry.lookup.member_requests(&mut handlers);
    registry.activity.member_requests(&mut handlers);
    agreement.member_requests(&mut handlers);
    unchecked::member_requests(&mut handlers, &registry.naming);
    context.events.member_requests(&mut handlers);
    clocks::register_handlers(&mut handlers, &context.clock);
    renewals::register_handler(&mut handlers, context.access.clone());
    let targets = Arc::new(context.settings.health.targets.clone());
    let prober = SecondOpinionProber::new(
        registry.plugins.clone(),
        context.secrets.clone(),
        targets,
        context.settings.probe_limits(),
    );
    handlers.register_with(
        SECOND_OPINION,
        &prober,
        |prober, request| async move { prober.probe(request).await },
    );
    shutdown::listen(&mut handlers, &registry.naming);
    handlers.register_with(FETCH_FILE, &registry.files, |files, chunk| async move {
        tokio::task::spawn_blocking(move || files.read_chunk(&chunk)).await.ok()
    });
    handlers.register_with(LISTENER_QUERY, configs.index(), |index, query| index.serve_listener_query(query));
    let index = configs.index().clone();
    handlers.register(KEY_QUERY, move |()| std::future::ready(Some(index.keyring().fingerprints())));
    let plugin_status = registry.plugin_status.clone();
    handlers.register(PLUGIN_VERSIONS, move |request: VersionsRequest| {
        std::future::ready(Some(plugin_status.versions(request.name.as_deref())))
    });
    let plugin_status = registry.plugin_status.clone();
    handlers.register(SKIPPED_FILES, move |request: VersionsRequest| {
        std::future::ready(Some(plugin_status.skipped_files(request.name.as_deref())))
    });
    handlers.register_with(STATUS, collector, |collector, ()| async move { Some(collector.report().await) });
    handlers
}
