//! Finds the changes that the node would refuse, before the first is made.

use super::bindings::BindingChange;
use super::plan::{Action, Phase};
use super::service::ServicePlan;
use crate::{Failure, Progress};
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_api::batch::MAX_BATCH_REQUESTS;
use muster_api::naming::{ServiceChangeKind, ValidateServiceChange};
use muster_command::service_client::{Request, ServiceClient};
use muster_core::checks::check_binding::MAX_CHECK_BINDINGS;
use muster_settings::declaration::DeclaredService;
use serde_json::json;
use std::collections::BTreeMap;

/// Checks that the node would accept every change after those before it.
pub(super) async fn admit_services(plans: &[ServicePlan<'_>]) -> Result<(), Failure> {
    // The quota usage of the changes so far, by kind of item and scope of the quota.
    let mut added = BTreeMap::<_, i32>::new();
    let total = plans.iter().map(|plan| plan.changes.len()).sum();
    let progress = &Progress::counting("Validating", "changes", Some(total));
    let of_phase = |phase| {
        plans.iter().flat_map(move |plan| plan.changes_of(phase).iter().map(move |change| (plan, change)))
    };
    let validations = Phase::ALL.into_iter().flat_map(of_phase).map(|(plan, change)| {
        let ServicePlan { declared, client, .. } = plan;
        let key = &declared.key;
        let place = match change.kind {
            "check" => [key.namespace(), key.group(), key.name()],
            _ => [key.namespace(), "", ""],
        };
        let pending = added.entry((change.kind, place)).or_default();
        let request = validation(client, declared, &change.request, *pending);
        *pending += match change.action {
            Action::Create => 1,
            Action::Update => 0,
            Action::Delete => -1,
        };
        async move {
            let verdict = client.server.send(&request, |request| request.read_only()).await;
            progress.advance(1);
            verdict.map(drop).map_err(|failure| {
                Failure::failed(format!("cannot {}: {failure}\nnothing was changed", plan.summarize(change)))
            })
        }
    });
    stream::iter(validations).buffered(MAX_BATCH_REQUESTS).try_collect().await
}

fn validation(
    client: &ServiceClient<'_>,
    declared: &DeclaredService,
    request: &Request,
    pending: i32,
) -> ValidateServiceChange {
    use ServiceChangeKind::{Check, Instance, Override, Removal, Service};
    let (kind, instance, metadata) = match request {
        Request::SaveService { state, .. } => (Service, None, json!(state.metadata)),
        Request::ReplaceCheck { check, .. } => (Check, None, json!(check.metadata)),
        Request::Register { instance, .. } => (Instance, Some(instance), json!(instance.values.metadata)),
        Request::Patch { instance, metadata, .. } => (Override, Some(instance), json!(metadata)),
        _ => (Removal, None, json!({})),
    };
    let cluster = match request {
        Request::ReplaceCheck { cluster, .. } => Some(cluster),
        _ => instance.map(|instance| &instance.cluster_name),
    };
    let check = cluster.and_then(|cluster| declared.checks.get(cluster));
    ValidateServiceChange {
        service: client.service(),
        kind,
        cluster_name: cluster.cloned(),
        ip: instance.map(|instance| instance.ip.clone()),
        port: instance.map(|instance| instance.port),
        metadata: Some(metadata.to_string()),
        check_type: check.map(|check| check.checker.kind.clone()),
        pending: Some(pending),
    }
}

/// Checks that the node has room for the new bindings.
pub(super) fn admit_bindings(changes: &[BindingChange]) -> Result<(), Failure> {
    let added = changes.iter().filter(|change| change.action == Action::Create).count();
    match changes.iter().find_map(|change| change.room) {
        Some(room) if added > room => Err(Failure::failed(format!(
            "too many bindings: the file adds {added}, but there is room for {room} of {MAX_CHECK_BINDINGS}; \
             see `muster check list` and `muster check unbind`\nnothing was changed"
        ))),
        _ => Ok(()),
    }
}
