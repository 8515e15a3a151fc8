//! `/v3/admin/muster/address`: the instances of one host, in all services.

use crate::http::call::Call;
use crate::http::router::{HttpResult, Table};
use crate::http::survey::retained;
use crate::http::{long_reply, reply};
use muster_api::naming::{AddressInstance, AddressInstances, GetAddress, InstanceState, ReadConsistency};
use muster_cluster::{Aggregated, missing_members};
use muster_core::ServiceKey;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::instance::Instance;
use muster_core::naming::OriginKind;
use muster_protocols::async_handler;
use muster_protocols::http::V3;
use std::net::Ipv6Addr;
use std::sync::Arc;

/// Maximum number of services whose overrides are read in one step of the naming loop.
const SERVICES_PER_STEP: usize = 64;

/// A service with instances at the address.
struct FoundService {
    key: ServiceKey,
    instances: Vec<Arc<Instance>>,
    /// The instances at other addresses that consumers call.
    called_elsewhere: Vec<Arc<Instance>>,
}

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<GetAddress>(V3, async_handler!(list));
}

async fn list(call: &Call<'_>) -> HttpResult {
    let request: GetAddress = call.parse()?;
    match request.consistency {
        Some(ReadConsistency::Strong) => call.app.naming.read_barrier().await?,
        Some(ReadConsistency::Local) | None => call.app.lists.ensure_all_current()?,
    }
    let searched =
        ResourceRef::all_in(ResourceKind::Services, request.namespace_id.as_deref().unwrap_or("*"));
    let complete = call.principal.allows(Action::Read, &searched);
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let search = move || {
        let GetAddress { ip, port, namespace_id, .. } = request;
        // An IPv6 address has several spellings.
        let ipv6 = ip.parse::<Ipv6Addr>().ok();
        let is_here = |instance: &Instance| {
            port.is_none_or(|port| port == instance.port)
                && (instance.ip.eq_ignore_ascii_case(&ip)
                    || (ipv6.is_some() && instance.ip.parse().ok() == ipv6))
        };
        let mut found = Vec::new();
        for service in published.all() {
            let key = &service.snapshot.key;
            let all = &service.snapshot.instances;
            let instances: Vec<_> = all.iter().filter(|one| is_here(one)).cloned().collect();
            if !instances.is_empty()
                && namespace_id.as_ref().is_none_or(|id| id == key.namespace())
                && principal.allows(Action::Read, &key.into())
            {
                let others = service.snapshot.served().filter(|one| !is_here(one));
                let called_elsewhere =
                    others.filter(|one| one.enabled && one.healthy && one.weight > 0.0).cloned().collect();
                found.push(FoundService { key: key.clone(), instances, called_elsewhere });
            }
        }
        found.sort_unstable_by(|left, right| left.key.cmp(&right.key));
        found
    };
    let found = call.app.lists.catalog().offload(&long_reply::caller(call), search).await?;
    let ephemeral: Vec<_> = found
        .iter()
        .filter(|service| service.instances.iter().chain(&service.called_elsewhere).any(|one| one.ephemeral))
        .map(|service| &service.key)
        .collect();
    let Aggregated { value: reported, missing } = retained::fetch(call.app, &ephemeral).await;
    let reported = Arc::new(reported);
    let mut instances = Vec::new();
    for services in found.chunks(SERVICES_PER_STEP) {
        let keys: Vec<_> = services.iter().map(|service| service.key.clone()).collect();
        let reported = reported.clone();
        let details = call
            .app
            .naming
            .step(move |naming, now| {
                keys.iter()
                    .map(|key| (naming.overridden_instances(key), naming.origins_with(now, key, &reported)))
                    .collect::<Vec<_>>()
            })
            .await?;
        for (service, (overridden, origins)) in services.iter().zip(details) {
            let key = &service.key;
            // A retained instance has lost its client, so it may be dead.
            let kinds = service.called_elsewhere.iter().map(|one| origins.of(one).kind);
            let available_elsewhere = kinds.filter(|kind| *kind != OriginKind::Retained).count();
            instances.extend(service.instances.iter().map(|instance| {
                let overridden = overridden.get(&instance.metadata_id());
                AddressInstance {
                    namespace_id: key.namespace().to_owned(),
                    group_name: key.group().to_owned(),
                    service_name: key.name().to_owned(),
                    writable: call.principal.allows(Action::Write, &key.into()),
                    available_elsewhere,
                    instance: InstanceState {
                        registered: overridden.map(|one| (&*one.registered).into()),
                        overrides: Some(overridden.map(|one| (&one.overrides).into()).unwrap_or_default()),
                        origin: Some(origins.of(instance)),
                        ..InstanceState::from(&**instance)
                    },
                }
            }));
        }
    }
    let list = AddressInstances { complete, instances, missing_members: missing_members(missing) };
    long_reply::json(call, list.instances.len(), reply::enveloped(list)).await
}
