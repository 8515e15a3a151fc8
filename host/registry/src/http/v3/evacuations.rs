//! `/v3/admin/muster/sites/evacuations`: moves the calls of a scope to the other sites, and back.

use super::sites::authorize_scope;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::Table;
use crate::http::{NamingApi, codes, survey};
use http::StatusCode;
use muster_api::sites::{
    EndEvacuation, Evacuate, EvacuationGap, EvacuationPlan, ListEvacuations, PlanEvacuation,
};
use muster_cluster::{RequestKind, missing_members};
use muster_core::ServiceKey;
use muster_core::access::Action;
use muster_core::naming::{CallDirection, ServicePart, Shortfall};
use muster_core::persist::Command;
use muster_core::sites::{Evacuation, EvacuationScope, MAX_EVACUATIONS};
use muster_protocols::http::V3;
use muster_protocols::route;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Requests the number of services and parts of them in a scope of which a member has no copy.
pub(crate) const STRANDED: RequestKind = RequestKind { name: "stranded-services" };

const MAX_LISTED_GAPS: usize = 10_000;
/// Maximum number of gaps that a refusal names.
const MAX_NAMED_GAPS: usize = 5;

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, ListEvacuations => list);
    route!(table, V3, PlanEvacuation => async plan);
    route!(table, V3, Evacuate => async begin);
    route!(table, V3, EndEvacuation => async end);
}

fn list(call: &Call<'_>, _: ListEvacuations) -> Result<Vec<Evacuation>, ApiError> {
    call.app.lists.ensure_all_current()?;
    let published = call.app.published();
    let is_visible = |evacuation: &&Evacuation| {
        let scope = evacuation.scope.scope();
        let has_readable_service = |id: &String| {
            scope.namespace.matches(id)
                && call.principal.can_see_namespace(id)
                && published.index(id).all.iter().any(|key| scope.covers_service(key) && call.may_read(key))
        };
        super::sites::resources(&scope).all(|resource| call.may_read(resource))
            || published.namespaces().iter().any(has_readable_service)
    };
    Ok(published.evacuations().iter().filter(is_visible).cloned().collect())
}

fn authorize(call: &Call<'_>, action: Action, scope: &EvacuationScope) -> Result<(), ApiError> {
    scope.validate().map_err(|error| ApiError::illegal(error.to_string()))?;
    authorize_scope(call, action, &scope.scope())
}

fn exists(call: &Call<'_>, scope: &EvacuationScope) -> bool {
    let id = scope.id();
    call.app.published().evacuations().iter().any(|evacuation| evacuation.scope.id() == id)
}

async fn plan(call: &Call<'_>, request: PlanEvacuation) -> Result<EvacuationPlan, ApiError> {
    let PlanEvacuation { scope, end } = request;
    authorize(call, Action::Read, &scope)?;
    if end { plan_end(call, &scope).await } else { survey_scope(call, &scope).await }
}

/// Returns this member's plan for the end of an evacuation. All members have the same own instances.
async fn plan_end(call: &Call<'_>, scope: &EvacuationScope) -> Result<EvacuationPlan, ApiError> {
    call.app.naming.read_barrier().await?;
    if !exists(call, scope) {
        return Err(ApiError::illegal(format!("no evacuation has exactly {scope}; see `muster site list`")));
    }
    survey::offload(call, planner(call.app, scope, CallDirection::Back)).await
}

/// Returns this member's plan, with the members whose callers could not follow it. Each reads the sites
/// itself.
async fn survey_scope(call: &Call<'_>, scope: &EvacuationScope) -> Result<EvacuationPlan, ApiError> {
    call.app.lists.ensure_all_current()?;
    let (own, others) = tokio::join!(
        survey::offload(call, planner(call.app, scope, CallDirection::Away)),
        call.app.peers.request_all::<usize>(STRANDED, scope)
    );
    let own = own?;
    let stranded = count_stranded(&own);
    let without_copies = others.value.into_iter().filter(|response| response.value > stranded);
    Ok(EvacuationPlan {
        members_without_copies: without_copies.map(|response| response.member).collect(),
        missing_members: missing_members(others.missing),
        ..own
    })
}

/// Handles [`STRANDED`].
pub(crate) async fn respond(app: Arc<NamingApi>, scope: EvacuationScope) -> Option<usize> {
    app.lists.ensure_all_current().ok()?;
    let plan = tokio::task::spawn_blocking(planner(&app, &scope, CallDirection::Away)).await.ok()?;
    Some(count_stranded(&plan))
}

fn count_stranded(plan: &EvacuationPlan) -> usize {
    plan.gaps.iter().filter(|gap| gap.copies == 0).count()
}

/// Returns the function that makes the plan of this member. It may take long.
fn planner(
    app: &NamingApi,
    scope: &EvacuationScope,
    direction: CallDirection,
) -> impl FnOnce() -> EvacuationPlan + Send + use<> {
    let published = app.naming.published().clone();
    let filters = app.lists.filters().clone();
    let mut lasting = Vec::new();
    if direction == CallDirection::Back {
        let all = published.evacuations();
        lasting.extend(
            all.iter().filter(|other| other.scope.id() != scope.id()).map(|other| other.scope.scope()),
        );
    }
    let scope = scope.scope();
    move || {
        let moves = |key: &ServiceKey| {
            scope.covers_service(key) && !lasting.iter().any(|other| other.covers_service(key))
        };
        let mut services = published.snapshots(|snapshot| moves(&snapshot.key));
        services.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let mut plan = EvacuationPlan::default();
        let mut sites = BTreeSet::new();
        for service in services {
            let filter_key = filters.selection_key(&service.key);
            let Some(outlook) = service.evacuation_outlook(direction, filter_key.as_deref()) else {
                continue;
            };
            plan.services += 1;
            sites.extend(outlook.sites);
            let room = MAX_LISTED_GAPS - plan.gaps.len();
            plan.omitted_gaps += outlook.shortfalls.len().saturating_sub(room);
            plan.gaps.extend(outlook.shortfalls.into_iter().take(room).map(|one| gap(&service.key, one)));
        }
        EvacuationPlan { sites: sites.into_iter().collect(), ..plan }
    }
}

fn gap(service: &ServiceKey, Shortfall { part, instances, copies }: Shortfall<'_>) -> EvacuationGap {
    let (cluster_name, metadata) = match part {
        ServicePart::Whole => (None, None),
        ServicePart::Cluster(name) => (Some(name.to_owned()), None),
        ServicePart::Metadata(key, value) => (None, Some(format!("{key}={value}"))),
    };
    EvacuationGap {
        namespace_id: service.namespace().to_owned(),
        group_name: service.group().to_owned(),
        service_name: service.name().to_owned(),
        cluster_name,
        metadata,
        instances,
        copies,
    }
}

/// Returns why a plan needs `force`.
fn objection(scope: &EvacuationScope, plan: &EvacuationPlan) -> Option<String> {
    if plan.services == 0 {
        return Some(format!("no service in {scope} has an instance in service here"));
    }
    let mut named = name_gaps(plan);
    named.extend(plan.members_without_copies.iter().map(|member| format!("member {member} lacks copies")));
    (!named.is_empty()).then(|| named.join("; "))
}

fn name_gaps(plan: &EvacuationPlan) -> Vec<String> {
    let describe = |gap: &EvacuationGap| {
        let service = ServiceKey::new(&gap.namespace_id, &gap.group_name, &gap.service_name);
        let cluster = gap.cluster_name.as_ref().map(|name| format!("the service cluster {name} of "));
        let part = cluster.or_else(|| gap.metadata.as_ref().map(|pair| format!("{pair} of ")));
        let cause = match gap.copies {
            0 => "has nowhere to go".to_owned(),
            copies if gap.instances == 1 => format!("has 1 instance here, and {copies} elsewhere"),
            copies => format!("has {} instances here, and {copies} elsewhere", gap.instances),
        };
        format!("{}{service} {cause}", part.unwrap_or_default())
    };
    let mut named: Vec<_> = plan.gaps.iter().take(MAX_NAMED_GAPS).map(describe).collect();
    let further = plan.gaps.len() + plan.omitted_gaps - named.len();
    named.extend((further > 0).then(|| format!("and {further} more")));
    named
}

async fn begin(call: &Call<'_>, Evacuate { scope, force }: Evacuate) -> Result<EvacuationPlan, ApiError> {
    authorize(call, Action::Write, &scope)?;
    // Otherwise, concurrent requests would all find room.
    let _guard = call.app.naming.lock_bindings().await;
    call.app.naming.read_barrier().await?;
    let plan = survey_scope(call, &scope).await?;
    if let Some(objection) = objection(&scope, &plan).filter(|_| !force) {
        let text = format!("{objection}. Nothing was changed. Correct the scope, or set force");
        return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
    }
    if call.app.published().evacuations().len() >= MAX_EVACUATIONS && !exists(call, &scope) {
        let text =
            format!("there are already {MAX_EVACUATIONS} evacuations; end one. See `muster site list`");
        return Err(ApiError::illegal(text));
    }
    let user = call.principal.account.as_ref().map(|account| account.name.to_string());
    let evacuation = Evacuation { scope, since: call.app.clock.date(), user };
    call.app.naming.propose::<()>(Command::Evacuate(Box::new(evacuation))).await?;
    Ok(plan)
}

async fn end(call: &Call<'_>, EndEvacuation { scope, force }: EndEvacuation) -> Result<String, ApiError> {
    authorize(call, Action::Write, &scope)?;
    let plan = plan_end(call, &scope).await?;
    if !force && !plan.gaps.is_empty() {
        let text = format!(
            "the evacuation lasts, because the calls would return to fewer instances: {}. Start the missing \
             ones, or pass --force",
            name_gaps(&plan).join("; ")
        );
        return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
    }
    call.app.naming.propose::<()>(Command::EndEvacuation(Box::new(scope))).await?;
    Ok("ok".into())
}
