//! The plan for one declared service.

use super::plan::{self, Action, Change, Phase};
use crate::{Failure, warn};
use muster_api::naming::ServiceContents;
use muster_command::service_client::{ServiceClient, with_replication};
use muster_settings::declaration::DeclaredService;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Number of services that are handled at once. Their requests share batches.
pub(super) const CONCURRENT_SERVICES: usize = 64;

/// A declared service and the changes that it needs.
pub(super) struct ServicePlan<'a> {
    pub(super) declared: &'a DeclaredService,
    pub(super) client: ServiceClient<'a>,
    pub(super) current: Option<ServiceContents>,
    pub(super) changes: Vec<Change>,
}

impl<'a> ServicePlan<'a> {
    pub(super) async fn new(
        client: ServiceClient<'a>,
        declared: &'a DeclaredService,
        prune: bool,
    ) -> Result<Self, Failure> {
        let (current, changes) = plan_service(&client, declared, prune).await?;
        Ok(Self { declared, client, current, changes })
    }

    pub(super) fn changes_of(&self, phase: Phase) -> &[Change] {
        let first_removal = self.changes.partition_point(|change| change.action != Action::Delete);
        let (additions, removals) = self.changes.split_at(first_removal);
        if phase == Phase::Add { additions } else { removals }
    }

    /// Verifies that the changes up to `phase` have had their effect. An operator's update of an instance may
    /// override the new registration, which shows only now; a second round corrects that.
    pub(super) async fn converge(&self, phase: Phase, prune: bool) -> Result<(), Failure> {
        let remaining = async || {
            let (_, mut changes) = plan_service(&self.client, self.declared, prune).await?;
            changes.retain(|change| phase == Phase::Prune || change.action != Action::Delete);
            Ok::<_, Failure>(changes)
        };
        let mut changes = remaining().await?;
        if !changes.is_empty() {
            for change in &changes {
                self.client.send(&change.request).await?;
            }
            changes = remaining().await?;
        }
        changes.first().map_or(Ok(()), |change| {
            Err(Failure::failed(format!(
                "it still differs from the file, which needs to {}",
                self.describe(change)
            )))
        })
    }

    pub(super) fn summarize(&self, change: &Change) -> String {
        let action = change.action.as_str();
        let name = change.name.as_ref().map(|name| format!("{name} of ")).unwrap_or_default();
        format!("{action} {} {name}{}", change.kind, self.client.label())
    }

    pub(super) fn describe(&self, change: &Change) -> String {
        let separator = if change.details.is_empty() { "" } else { ": " };
        format!("{}{separator}{}", self.summarize(change), change.details.join(", "))
    }

    pub(super) fn report(&self, change: &Change, status: &str) -> Value {
        let key = &self.client.key;
        json!({
            "action": change.action,
            "kind": change.kind,
            "namespaceId": key.namespace(),
            "groupName": key.group(),
            "serviceName": key.name(),
            "name": change.name,
            "details": change.details,
            "status": status,
        })
    }
}

/// Reads the current state, has the node validate the checks, and returns the state with the changes.
async fn plan_service(
    client: &ServiceClient<'_>,
    declared: &DeclaredService,
    prune: bool,
) -> Result<(Option<ServiceContents>, Vec<Change>), Failure> {
    let current = client.current_state_with_origins().await?;
    if let Some(current) = current.as_ref().filter(|current| current.ephemeral != declared.ephemeral) {
        let kind = if current.ephemeral { "ephemeral" } else { "persistent" };
        return Err(Failure::failed(format!(
            "it exists as a service of {kind} instances; declare `ephemeral = {}`, or delete it first",
            current.ephemeral
        )));
    }
    let mut stored_checkers = BTreeSet::new();
    let mut declared = declared.clone();
    let no_service = ServiceContents::default();
    let state = current.as_ref().unwrap_or(&no_service);
    for (cluster, check) in &mut declared.checks {
        let invalid = |reason| Failure::failed(format!("check of cluster {cluster}: {reason}"));
        let mut validated = client.validate_check(cluster, &check.checker).await.map_err(invalid)?;
        if let Some(completed) = with_replication(state, cluster, check) {
            *check = completed;
            validated = client.validate_check(cluster, &check.checker).await.map_err(invalid)?;
        }
        if validated.stored {
            stored_checkers.insert(cluster.clone());
        } else {
            for warning in validated.warnings {
                warn(format!("the new check of {}, cluster {cluster}: {warning}", client.label()));
            }
        }
    }
    let stored_checkers = stored_checkers.iter().map(String::as_str).collect();
    let changes = plan::plan(&declared, current.as_ref(), &stored_checkers, prune);
    Ok((current, changes))
}
