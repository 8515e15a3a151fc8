//! Services with their instance and subscriber counts.

use super::counts::SubscriberCounts;
use crate::catalog::MAX_INLINE_ITEMS;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::long_reply;
pub use muster_api::views::{ServiceName, ServiceSummary};
use muster_cluster::Aggregated;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::health::CheckRules;
use muster_core::named_check::SelectedCheck;
use muster_core::naming::{Protection, ServiceSnapshot};
use std::collections::BTreeSet;

pub(crate) fn of(
    snapshot: &ServiceSnapshot,
    protection: Protection,
    rules: &CheckRules,
    counts: &SubscriberCounts,
) -> ServiceSummary {
    ServiceSummary {
        name: ServiceName(snapshot.key.clone()),
        ephemeral: snapshot.ephemeral,
        health: snapshot.summary(protection),
        subscribers: counts.of(&snapshot.key),
        checkers: checkers(snapshot, rules),
    }
}

/// Returns whether `check` probes the instances of a service.
pub(crate) fn is_probed(snapshot: &ServiceSnapshot, check: &SelectedCheck) -> bool {
    if snapshot.ephemeral { check.covers_ephemeral() } else { !check.settings.checker.is_none() }
}

fn checkers(snapshot: &ServiceSnapshot, rules: &CheckRules) -> BTreeSet<String> {
    let stored = snapshot.metadata.as_deref();
    if snapshot.ephemeral && stored.is_none() && !rules.may_cover(&snapshot.key) {
        return BTreeSet::new();
    }
    let checks = snapshot.clusters().into_keys().flat_map(|name| snapshot.checks_of(rules, name));
    checks.filter(|check| is_probed(snapshot, check)).map(|check| check.settings.checker.kind).collect()
}

/// Returns the services that the caller may read in `namespaceId`, or in all namespaces, sorted.
/// With `address`, only those that have an instance whose `ip:port` contains it.
///
/// # Errors
/// Fails if the node is overloaded or shutting down.
pub async fn services(call: &Call<'_>) -> Result<Aggregated<Vec<ServiceSummary>>, ApiError> {
    let counts = SubscriberCounts::fetch(call.app).await?;
    let missing = counts.missing();
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let protection = call.app.lists.protection();
    let namespace = call.params.get("namespaceId").map(str::to_owned);
    let address = call.params.get("address").map(str::to_owned);
    let is_cheap = address.is_none() && published.len() <= MAX_INLINE_ITEMS;
    let summarize = move || {
        let mut summaries = Vec::new();
        for namespace in namespace.map_or_else(|| published.namespaces(), |one| [one].into()) {
            let keys = published.index(&namespace).all;
            let may_read_all =
                principal.allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, &namespace));
            let visible = keys
                .range(0..keys.partition_point(|_| true))
                .filter(|key| may_read_all || principal.allows(Action::Read, &(*key).into()));
            let services = visible.filter_map(|key| published.get(key)).filter(|service| {
                address.as_ref().is_none_or(|part| {
                    service.snapshot.instances.iter().any(|instance| instance.address().contains(part))
                })
            });
            summaries.extend(
                services.map(|service| of(&service.snapshot, protection, &published.check_rules(), &counts)),
            );
        }
        summaries
    };
    let value = if is_cheap {
        summarize()
    } else {
        call.app.lists.catalog().offload(&long_reply::caller(call), summarize).await?
    };
    Ok(Aggregated { value, missing })
}
