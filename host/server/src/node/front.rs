//! Builds the HTTP front end from the node's components.

use super::parts::{self, Common};
use super::registry::Registry;
use crate::http::{self, Backup, Cluster, Core, Numbers, Rooms};
use crate::overview::Overview;
use muster_access::Access;
use muster_config::Configs;
use muster_config::http::Centre;
use muster_protocols::http::{Bodies, Front};
use muster_registry::http::{Plugins, Traffic};
use std::sync::Arc;

pub(super) fn front(node: &Common<'_>, registry: &Registry, configs: &Configs, overview: Overview) -> Front {
    let rooms = rooms(node, registry, configs, overview);
    let limits = parts::param_limits(node.settings);
    let traffic = Traffic { naming: registry.naming.clone(), status: node.status.clone(), limits };
    let settings = parts::http_settings(node.settings);
    Front {
        bodies: Bodies::within(settings.limits),
        settings,
        router: http::router(&rooms, &node.paces),
        status: node.status.clone(),
        gates: vec![Arc::new(traffic)],
        guard: Arc::new(node.access.clone()),
        otherwise: http::otherwise,
    }
}

fn rooms(node: &Common<'_>, registry: &Registry, configs: &Configs, overview: Overview) -> Rooms {
    let Common { clock, status, store, links, port, access, .. } = node;
    let Registry { naming, push, grpc, plugins, grants, binder, rollouts, lives, roster, .. } = registry;
    let published = naming.published().clone();
    let used = move || published.namespaces();
    Rooms {
        services: registry.services.clone(),
        plugins: Arc::new(Plugins {
            plugins: plugins.clone(),
            grants: grants.clone(),
            binder: binder.clone(),
            rollouts: rollouts.clone(),
            lives: lives.clone(),
            naming: naming.clone(),
            members: roster.clone(),
            links: links.clone(),
        }),
        lookup: Arc::new(registry.lookup.clone()),
        configs: Centre::new(configs.clone(), status.clone(), used, registry.services.peers.clone()),
        access: Arc::new(Access::clone(access)),
        core: Arc::new(Core {
            members: roster.clone(),
            status: status.clone(),
            port: *port,
            access: access.clone(),
            history_days: node.settings.config.history.as_secs() / (24 * 3600),
        }),
        loader: registry.loader.clone(),
        store: Arc::new(store.clone()),
        cluster: Arc::new(Cluster {
            overview: overview.clone(),
            members: roster.clone(),
            links: links.clone(),
        }),
        backup: Arc::new(Backup {
            store: store.clone(),
            files: registry.files.clone(),
            clock: clock.clone(),
        }),
        numbers: Arc::new(Numbers {
            status: status.clone(),
            overview,
            store: store.clone(),
            naming: naming.clone(),
            configs: configs.clone(),
            members: roster.clone(),
            lookup: registry.lookup.clone(),
            links: links.clone(),
            pushes: push.clone(),
            grpc: grpc.clone(),
            plugins: plugins.clone(),
            rollouts: rollouts.clone(),
        }),
    }
}
