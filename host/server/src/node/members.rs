//! Joins the cluster.

use super::error::StartError;
use super::parts::StartContext;
use super::ports::{self, BoundPort};
use super::registry::RunningRegistry;
use super::renewals;
use crate::overview::{NodeOverview, STATUS};
use muster_cluster::{ClusterHub, HubOptions, MemberLinks, Psk, RequestHandlers};
use muster_config::ConfigService;
use muster_config::listening::LISTENING;
use muster_core::cluster::NodeId;
use muster_registry::opinions::{SECOND_OPINION, SecondOpinionProber};
use muster_registry::rollout::{FETCH_FILE, PLUGIN_VERSIONS, VersionsRequest};
use muster_registry::shutdown;
use std::num::NonZeroUsize;
use std::sync::Arc;

/// Connects to the other members and waits until this node has caught up. Does nothing on a standalone node.
pub(super) async fn join(
    node: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    overview: &NodeOverview,
    cluster: Option<(BoundPort, Psk, MemberLinks)>,
) -> Result<Option<Arc<ClusterHub>>, StartError> {
    let Some(((socket, address), psk, links)) = cluster else { return Ok(None) };
    let id = NodeId(node.store.node_id());
    shutdown::announce_on_stop(&node.stages.front, id, links.clone(), registry.naming.clone());
    let options = HubOptions {
        id,
        address: format!("{}:{}", node.host, node.port),
        psk,
        links,
        members: registry.members.clone(),
        store: node.store.clone(),
        bootstrap_expect: node.settings.cluster.bootstrap_expect.map(NonZeroUsize::get),
        handlers: member_handlers(node, registry, configs, overview.clone()),
    };
    let replication = Arc::new(registry.naming.clone());
    let hub = ClusterHub::new(options, replication, node.clock.clone(), node.stages.work.clone());
    hub.start(ports::listen("cluster.bind", socket, address)?).await.map_err(StartError::Cluster)?;
    renewals::start_sending(&node.stages.work, node.access.clone(), registry.services.peers.clone());
    hub.wait_until_current().await;
    Ok(Some(hub))
}

/// Registers the handlers for requests from other members.
fn member_handlers(
    node: &StartContext<'_>,
    registry: &RunningRegistry,
    configs: &ConfigService,
    overview: NodeOverview,
) -> RequestHandlers {
    let mut handlers = RequestHandlers::default();
    muster_registry::http::member_requests(&mut handlers, &registry.services);
    registry.loader.member_requests(&mut handlers);
    renewals::receive(&mut handlers, node.access.clone());
    let targets = Arc::new(node.settings.health.targets.clone());
    let observer = SecondOpinionProber::new(registry.plugins.clone(), node.secrets.clone(), targets);
    handlers.register(SECOND_OPINION, move |request| {
        let observer = observer.clone();
        async move { Some(observer.probe(request).await) }
    });
    shutdown::listen(&mut handlers, registry.naming.clone());
    let files = registry.files.clone();
    handlers.register(FETCH_FILE, move |part| {
        let files = files.clone();
        async move { tokio::task::spawn_blocking(move || files.read_chunk(&part)).await.ok() }
    });
    let index = configs.index().clone();
    handlers.register(LISTENING, move |expected| Arc::clone(&index).serve_listener_query(expected));
    let lives = registry.plugin_status.clone();
    handlers.register(PLUGIN_VERSIONS, move |requested: VersionsRequest| {
        std::future::ready(Some(lives.versions(requested.name.as_deref())))
    });
    handlers.register(STATUS, move |()| {
        let overview = overview.clone();
        async move { Some(overview.to_json().await) }
    });
    handlers
}
