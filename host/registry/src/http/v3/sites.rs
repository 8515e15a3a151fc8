//! `/v3/admin/muster/serving` and `/v3/admin/muster/sites/copies`: the instances that sites share.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::{HttpResult, Table};
use crate::http::{long_reply, reply, survey};
use muster_api::sites::{ListServing, ListSiteCopies, ServingList, ServingService, SiteCopy};
use muster_core::ServiceKey;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::base::scope::{Names, Scope};
use muster_core::naming::ListingCursor;
use muster_core::sites::MAX_PATTERNS;
use muster_protocols::http::V3;
use muster_protocols::{async_handler, route};

const MAX_LISTED_COPIES: usize = 10_000;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ListServing>(V3, async_handler!(serving));
    route!(table, V3, ListSiteCopies => async copies);
}

/// Returns the patterns of a scope as resources. A permission that matches a pattern as text matches all
/// that the pattern does.
pub(super) fn resources(scope: &Scope) -> impl Iterator<Item = ResourceRef<'_>> {
    let [namespace, group] =
        [&scope.namespace, &scope.group].map(|names| names.included().next().unwrap_or("*"));
    let kind = ResourceKind::Services;
    scope.service.included().map(move |name| ResourceRef { kind, namespace, group, name })
}

/// Checks that the caller may perform `action` on the whole scope, which has one namespace and one group.
pub(super) fn authorize_scope(call: &Call<'_>, action: Action, scope: &Scope) -> Result<(), ApiError> {
    resources(scope).try_for_each(|resource| call.authorize_action(action, resource))
}

async fn serving(call: &Call<'_>) -> HttpResult {
    let ListServing { namespace, group, service, services, run, revision } = call.parse()?;
    let service = match (service, services) {
        (Some(one), None) => Names::patterns([one]),
        (None, Some(list)) if list.split(',').count() <= MAX_PATTERNS => Names::patterns(list.split(',')),
        (None, Some(_)) => {
            return Err(ApiError::illegal(format!("services: must have at most {MAX_PATTERNS} patterns")));
        }
        _ => return Err(ApiError::illegal("either service or services is required")),
    };
    let [namespace, group] =
        [namespace, group.unwrap_or_else(|| "*".into())].map(|text| Names::patterns([text]));
    let scope = Scope { namespace, group, service, ..Scope::default() };
    // A listing of only the readable services would look as if the others had no instances.
    authorize_scope(call, Action::Read, &scope)?;
    let known = run.and_then(|run| run.parse::<u64>().ok()).zip(revision);
    // Every snapshot up to this revision is published before the scan begins.
    let cursor = call.app.naming.step(move |naming, now| naming.listing_cursor(now, known)).await?;
    let cursor = cursor
        .ok_or_else(|| ApiError::unavailable(&"this member is starting, or cut off from the others"))?;
    let ListingCursor { run, revision, after, is_complete, .. } = cursor;
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let scan = move || {
        let is_listed =
            |key: &ServiceKey| scope.covers_service(key) && principal.allows(Action::Read, &key.into());
        let snapshots = published.snapshots(|snapshot| cursor.needs(snapshot) && is_listed(&snapshot.key));
        let entries = cursor.entries(snapshots).filter(|(key, _)| is_listed(key));
        entries.map(|(key, entry)| ServingService::new(&key, &entry)).collect::<Vec<_>>()
    };
    let services = if after == Some(revision) { Vec::new() } else { survey::offload(call, scan).await? };
    let items = services.iter().map(|service| {
        let ServingService { instances, last_resort, withdrawn, .. } = service;
        1 + instances.len()
            + last_resort.as_ref().map_or(0, Vec::len)
            + withdrawn.as_ref().map_or(0, Vec::len)
    });
    let items = items.sum();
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
            silent: copy.site.is_silent(),
            last_resort: copy.is_last_resort,
            evacuated: copy.site.copies.is_evacuated,
            gets_calls: copy.gets_calls,
            instance: (&**copy.instance).into(),
        });
        views.collect()
    };
    survey::offload(call, search).await
}
