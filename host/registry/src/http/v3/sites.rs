//! `/v3/admin/muster/serving` and `/v3/admin/muster/sites/copies`: the instances that sites share.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::{HttpResult, Table};
use crate::http::{long_reply, reply, survey};
use muster_api::sites::{ListServing, ListSiteCopies, ServingList, ServingService, SiteCopy};
use muster_core::ServiceKey;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::naming::{ListingCursor, ServiceSnapshot};
use muster_core::scope::{Names, Scope};
use muster_protocols::http::V3;
use muster_protocols::{async_handler, route};

const MAX_LISTED_COPIES: usize = 10_000;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ListServing>(V3, async_handler!(serving));
    route!(table, V3, ListSiteCopies => async copies);
}

async fn serving(call: &Call<'_>) -> HttpResult {
    let ListServing { namespace, group, service, run, revision } = call.parse()?;
    let group = group.unwrap_or_else(|| "*".into());
    // A permission that matches a pattern as text matches all that the pattern does. A listing of only the
    // readable services would look as if the others had no instances.
    let all =
        ResourceRef { kind: ResourceKind::Services, namespace: &namespace, group: &group, name: &service };
    call.authorize_action(Action::Read, all)?;
    let [namespace, group, service] = [namespace, group, service].map(|text| Names::patterns([text]));
    let scope = Scope { namespace, group, service, ..Scope::default() };
    let known = run.and_then(|run| run.parse::<u64>().ok()).zip(revision);
    // Every snapshot up to this revision is published before the scan begins.
    let cursor = call.app.naming.step(move |naming, now| naming.listing_cursor(now, known)).await?;
    let ListingCursor { run, revision, after, is_complete } = cursor
        .ok_or_else(|| ApiError::unavailable(&"this member is starting, or cut off from the others"))?;
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let scan = move || {
        let is_listed = |snapshot: &ServiceSnapshot| {
            after.is_none_or(|after| snapshot.revision > after)
                && scope.covers_service(&snapshot.key)
                && principal.allows(Action::Read, &(&snapshot.key).into())
        };
        let services = published.snapshots(is_listed).into_iter();
        let services = services.map(|snapshot| ServingService::new(&snapshot.key, &snapshot.serving()));
        services.filter(|service| after.is_some() || !service.instances.is_empty()).collect::<Vec<_>>()
    };
    let services = if after == Some(revision) { Vec::new() } else { survey::offload(call, scan).await? };
    let items = services.iter().map(|service| 1 + service.instances.len()).sum();
    let list = ServingList {
        cluster_id: call.app.naming.cluster_id(),
        run: run.to_string(),
        revision,
        delta: after.is_some(),
        complete: is_complete,
        services,
    };
    long_reply::json(call, items, reply::enveloped(list)).await
}

async fn copies(call: &Call<'_>, request: ListSiteCopies) -> Result<Vec<SiteCopy>, ApiError> {
    let ListSiteCopies { namespace_id, group_name, service_name, ip, port } = request;
    let key = service_name.map(|name| {
        ServiceKey::new(namespace_id.as_deref().unwrap_or_default(), &group_name.unwrap_or_default(), &name)
    });
    match (&key, &ip) {
        (Some(key), _) => call.authorize_action(Action::Read, key)?,
        (None, Some(_)) => {}
        (None, None) => return Err(ApiError::illegal("serviceName or ip is required")),
    }
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let search = move || {
        let services = match key {
            Some(key) => published.get(&key).map(|found| found.snapshot.clone()).into_iter().collect(),
            None => published.snapshots(|snapshot| {
                snapshot.has_site_instances()
                    && namespace_id.as_ref().is_none_or(|id| id == snapshot.key.namespace())
                    && principal.allows(Action::Read, &(&snapshot.key).into())
            }),
        };
        let copies = services.iter().flat_map(|snapshot| snapshot.site_instances()).filter(|copy| {
            ip.as_ref().is_none_or(|ip| copy.instance.ip.eq_ignore_ascii_case(ip))
                && port.is_none_or(|port| port == copy.instance.port)
        });
        let views = copies.take(MAX_LISTED_COPIES).map(|copy| SiteCopy {
            site: copy.site.site.to_string(),
            silent: copy.site.is_silent,
            gets_calls: copy.gets_calls,
            instance: (&**copy.instance).into(),
        });
        views.collect()
    };
    survey::offload(call, search).await
}
