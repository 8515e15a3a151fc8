//! Services with their instance and subscriber counts.

use super::situation::Survey;
use super::states::StateView;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::long_reply;
pub use muster_api::views::{ServiceName, ServiceSummary};
use muster_cluster::{Aggregated, MissingMember};
use muster_core::access::Action;
use muster_core::checks::health::CheckRules;
use muster_core::checks::named_check::SelectedCheck;
use muster_core::config::WildcardPattern;
use muster_core::events::InstanceOutage;
use muster_core::incidents::{Grouping, ServiceSituation, count_causes};
use muster_core::model::listed::Health;
use muster_core::naming::{HealthSummary, Protection, ServiceSnapshot};
use muster_core::verdicts::facts::KEY_SINGLE_PRIMARY;
use muster_core::verdicts::roles::Role;
use muster_core::{Metadata, Millis, ServiceKey};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The services that a caller may read.
pub struct VisibleServices {
    /// Sorted.
    pub summaries: Vec<ServiceSummary>,
    /// Their incidents.
    pub grouping: Arc<Grouping>,
    /// The number of lost instances, including those of services that no longer exist.
    pub lost: usize,
    /// The time before which losses are unknown, if it is recent.
    pub losses_known_since: Option<Millis>,
}

/// The time as of which services are summarized.
#[derive(Clone, Copy, Debug)]
pub enum AsOf {
    /// That of the request, which then reads every visible instance.
    Now,
    /// In a large registry, that of the incidents. All readers share the work.
    Survey,
}

pub(crate) fn of(
    snapshot: &ServiceSnapshot,
    protection: Protection,
    rules: &CheckRules,
    view: &StateView,
    survey: &Survey,
) -> ServiceSummary {
    let outages = outages(survey, &snapshot.key);
    let oldest = outages.iter().min_by_key(|outage| outage.since);
    let concerns = survey.situation.services.get(&snapshot.key).map(ServiceSituation::concerns);
    let emptied_at = view.states.outage(&snapshot.key).and_then(|outage| outage.emptied_at);
    let emptied_at = emptied_at.or(view.states.copies_lost_at(&snapshot.key));
    let mut health = snapshot.summary(protection, view.of(snapshot));
    health.may_be_empty &= emptied_at.is_none();
    let fallback_sites = snapshot.fallback_sites();
    if !fallback_sites.is_empty() {
        // Callers get no own instance.
        health = HealthSummary { effective_healthy: 0, protected: false, spared: None, ..health };
    }
    let since = oldest.map_or(emptied_at, |outage| outage.is_exact.then_some(outage.since));
    let primary = snapshot.primary_status();
    ServiceSummary {
        name: ServiceName(snapshot.key.clone()),
        removed: !snapshot.exists_here() && emptied_at.is_some(),
        fallback_sites,
        destination: view.destination(snapshot, outages.iter().map(|outage| &*outage.address.cluster)),
        ephemeral: snapshot.ephemeral,
        health,
        subscribers: view.subscribers.of(&snapshot.key),
        checkers: checkers(snapshot, rules),
        passes_writable_replicas: primary.is_some() && passes_writable_replicas(snapshot, rules),
        lacks_primary_record: lacks_primary_record(snapshot),
        primary,
        lost: outages.iter().filter(|outage| outage.is_lost).count(),
        since: since.map(|since| since.0),
        cause: count_causes(outages).into_iter().next(),
        concerns: concerns.unwrap_or_default(),
        incidents: Vec::new(),
    }
}

fn outages<'a>(survey: &'a Survey, service: &ServiceKey) -> &'a [InstanceOutage] {
    survey.situation.services.get(service).map_or(&[], |service| &service.outages)
}

/// Returns whether a service, or a listed or lost instance of it, has the lower-case `text`.
fn mentions(snapshot: &ServiceSnapshot, survey: &Survey, text: &str) -> bool {
    let has = |value: &str| value.to_lowercase().contains(text);
    let matches = |ip: &str, port: u16, cluster: &str, metadata: &Metadata| {
        has(&format!("{ip}:{port}")) || has(cluster) || metadata.iter().any(|(_, value)| has(value))
    };
    let mut lost = outages(survey, &snapshot.key).iter().filter(|outage| outage.is_lost);
    has(snapshot.key.as_grouped())
        || snapshot.instances.iter().any(|one| matches(&one.ip, one.port, &one.cluster, &one.metadata))
        || lost.any(|one| matches(&one.address.ip, one.address.port, &one.address.cluster, &one.metadata))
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

/// Returns whether a database check of the service sees a replica, and nothing says whether it has one
/// primary.
fn lacks_primary_record(snapshot: &ServiceSnapshot) -> bool {
    snapshot.metadata.as_deref().is_some_and(|stored| {
        stored.metadata.get(KEY_SINGLE_PRIMARY).is_none()
            && stored.clusters.values().any(|own| own.checker.can_follow_replication())
            && !stored.records_primary()
            && snapshot
                .instances
                .iter()
                .any(|one| one.health() == Health::Standby || one.role() == Some(Role::Replica))
    })
}

/// Returns whether the bundled `MYSQL` check is used for writers, and passes a replica that accepts writes.
/// It reports such a server as a replica, so the recorded primary does not keep it from them.
fn passes_writable_replicas(snapshot: &ServiceSnapshot, rules: &CheckRules) -> bool {
    let mut checks = snapshot.clusters().into_keys().flat_map(|name| snapshot.checks_of(rules, name));
    checks.any(|check| {
        let checker = &check.settings.checker;
        let setting =
            |name: &str| checker.settings.get(name).map(String::as_str).filter(|text| !text.is_empty());
        let is_for_writers = setting("mode").map_or(setting("cmd").is_none(), |mode| mode == "master");
        checker.kind == "MYSQL"
            && is_for_writers
            && !checker.follows_replication()
            && matches!(setting("writable-replica"), None | Some("warn"))
    })
}

/// Returns the services that the caller may read in `namespaceId`, or in all namespaces, sorted.
/// The parameters `name`, `address` and `search` select among their summaries.
///
/// # Errors
/// Fails if the node is overloaded or shutting down.
pub async fn services(call: &Call<'_>, as_of: AsOf) -> Result<Aggregated<VisibleServices>, ApiError> {
    let (view, survey) = tokio::join!(StateView::fetch(call.app), Survey::fetch(call.app));
    let view = view?;
    let survey = survey?;
    let mut missing = [view.subscribers.missing(), survey.missing.clone()].concat();
    if !view.is_current() {
        missing.push(MissingMember::new(&call.app.members.address(), "its data is not up to date"));
    }
    let missing = MissingMember::merge(missing);
    let published = call.app.naming.published().clone();
    let principal = call.principal.clone();
    let protection = call.app.lists.protection();
    let namespace = call.params.get("namespaceId").map(str::to_owned);
    let name = WildcardPattern::wildcard(call.params.or("name", ""));
    let address = call.params.get("address").map(str::to_owned);
    let search = call.params.get("search").map(str::to_lowercase);
    let summarize = move || {
        let is_visible = |key: &ServiceKey| {
            namespace.as_ref().is_none_or(|one| one == key.namespace())
                && principal.allows(Action::Read, &key.into())
        };
        let is_selected = |service: &ServiceSnapshot| {
            let has_address = |part| service.instances.iter().any(|one| one.address().contains(part));
            name.matches(service.key.name())
                && address.as_deref().is_none_or(has_address)
                && search.as_ref().is_none_or(|text| mentions(service, &survey, text))
        };
        let grouping = survey.grouping(is_visible);
        let rules = published.check_rules();
        let compute = |snapshot: &ServiceSnapshot| of(snapshot, protection, &rules, &view, &survey);
        let shared = match as_of {
            AsOf::Now => None,
            AsOf::Survey => survey.summaries(compute),
        };
        let mut summaries = Vec::new();
        for namespace in namespace.clone().map_or_else(|| published.namespaces(), |one| [one].into()) {
            let keys = published.index(&namespace).all;
            let visible = keys.iter().filter(|key| is_visible(key)).filter_map(|key| published.get(key));
            summaries.extend(visible.filter(|one| is_selected(&one.snapshot)).map(|one| {
                let known = shared.and_then(|summaries| summaries.get(&one.snapshot.key)).cloned();
                known.unwrap_or_else(|| compute(&one.snapshot))
            }));
        }
        let listed = summaries.len();
        let removed = view.removed(|key| published.get(key).is_some());
        let removed = removed.filter(|one| is_visible(&one.key) && is_selected(one));
        summaries.extend(removed.map(|one| ServiceSummary { removed: true, ..compute(&one) }));
        if summaries.len() > listed {
            summaries.sort_by(|a, b| a.name.0.cmp(&b.name.0));
            // A service may have been removed between the two readings.
            summaries.dedup_by(|a, b| a.name == b.name);
        }
        for summary in &mut summaries {
            summary.incidents = grouping.ids.get(&summary.name.0).cloned().unwrap_or_default();
            summary.lost += grouping.further_losses.get(&summary.name.0).copied().unwrap_or(0);
        }
        let lost = survey.losses.iter().filter(|service| is_visible(service)).count();
        let lost = lost + grouping.further_losses.values().sum::<usize>();
        let losses_known_since = survey.situation.losses_known_since();
        VisibleServices { summaries, grouping, lost, losses_known_since }
    };
    Ok(Aggregated { value: offload(call, summarize).await?, missing })
}

/// Runs `work`, which grows with the registry, on a blocking thread and in one of the caller's slots.
///
/// # Errors
/// Fails if the node is overloaded or shutting down.
pub async fn offload<T: Send + 'static>(
    call: &Call<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    Ok(call.app.lists.catalog().offload(&long_reply::caller(call), work).await?)
}
