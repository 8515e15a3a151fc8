//! Joins the cluster.

use super::error::StartError;
use super::parts::Common;
use super::ports::{self, Taken};
use super::registry::Registry;
use super::renewals;
use crate::overview::{Overview, STATUS};
use muster_cluster::{Answers, Hub, HubOptions, Links, Psk};
use muster_config::Configs;
use muster_config::listening::LISTENING;
use muster_core::cluster::NodeId;
use muster_registry::opinions::{LOOK, Observer};
use muster_registry::rollout::{FILE, VERSIONS, Versions};
use muster_registry::shutdown;
use std::num::NonZeroUsize;
use std::sync::Arc;

/// Connects to the other members and waits until this node has caught up. Does nothing on a standalone node.
pub(super) async fn join(
    node: &Common<'_>,
    registry: &Registry,
    configs: &Configs,
    overview: &Overview,
    cluster: Option<(Taken, Psk, Links)>,
) -> Result<Option<Arc<Hub>>, StartError> {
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
        expect: node.settings.cluster.expect.map(NonZeroUsize::get),
        answers: answers(node, registry, configs, overview.clone()),
    };
    let rules = Arc::new(registry.naming.clone());
    let hub = Hub::new(options, rules, node.clock.clone(), node.stages.work.clone());
    hub.start(ports::listen("cluster.bind", socket, address)?).await.map_err(StartError::Cluster)?;
    renewals::start_sending(&node.stages.work, node.access.clone(), registry.services.peers.clone());
    hub.until_current().await;
    Ok(Some(hub))
}

/// Registers the handlers for requests from other members.
fn answers(node: &Common<'_>, registry: &Registry, configs: &Configs, overview: Overview) -> Answers {
    let mut answers = Answers::default();
    muster_registry::http::member_requests(&mut answers, &registry.services);
    registry.loader.member_requests(&mut answers);
    renewals::receive(&mut answers, node.access.clone());
    let targets = Arc::new(node.settings.health.targets.clone());
    let observer = Observer::new(registry.plugins.clone(), node.secrets.clone(), targets);
    answers.on(LOOK, move |look| {
        let observer = observer.clone();
        async move { Some(observer.look(look).await) }
    });
    shutdown::listen(&mut answers, registry.naming.clone());
    let files = registry.files.clone();
    answers.on(FILE, move |part| {
        let files = files.clone();
        async move { tokio::task::spawn_blocking(move || files.piece(&part)).await.ok() }
    });
    let index = configs.index().clone();
    answers.on(LISTENING, move |wanted| Arc::clone(&index).heard(wanted));
    let lives = registry.lives.clone();
    answers
        .on(VERSIONS, move |asked: Versions| std::future::ready(Some(lives.versions(asked.name.as_deref()))));
    answers.on(STATUS, move |()| {
        let overview = overview.clone();
        async move { Some(overview.shown().await) }
    });
    answers
}
