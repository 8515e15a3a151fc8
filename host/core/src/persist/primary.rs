//! Applies commands to the [recorded primary](crate::primary) of a service.

use super::{Reply, Row, RowChange, RowKey, Rows, StoredRecord, remove};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Overlay;
use crate::model::published_facts::PublishedFacts;
use crate::model::service::ServiceMetadata;
use crate::primary::{PrimaryOp, PrimaryRecord, ServerObservation, address_of};
use crate::verdicts::facts;
use crate::verdicts::roles::Role;
use std::collections::BTreeSet;

pub(super) type Applied = (Reply, Vec<RowChange>);

pub(super) fn stored_record<R: Rows>(
    rows: &R,
    service: &ServiceKey,
) -> Result<Option<StoredRecord>, R::Error> {
    Ok(match rows.get(&RowKey::Primary(service.clone()))? {
        Some(Row::Primary(record)) => Some(*record),
        _ => None,
    })
}

pub(super) fn stored_service<R: Rows>(rows: &R, service: &ServiceKey) -> Result<ServiceMetadata, R::Error> {
    Ok(match rows.get(&RowKey::Service(service.clone()))? {
        Some(Row::Service(stored)) => stored,
        _ => ServiceMetadata::default(),
    })
}

pub(super) fn replace(
    service: &ServiceKey,
    stored: Option<&StoredRecord>,
    new: Option<StoredRecord>,
) -> Applied {
    let is_changed = stored != new.as_ref();
    let row = new.map(|new| Row::Primary(Box::new(new)));
    (
        Reply::Done,
        Vec::from_iter(is_changed.then(|| RowChange { key: RowKey::Primary(service.clone()), row })),
    )
}

pub(super) fn run<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    op: &PrimaryOp,
    at: Millis,
) -> Result<Applied, R::Error> {
    let stored = stored_record(rows, service)?;
    let mut record = stored.clone().map(PrimaryRecord::from);
    match (op, &mut record) {
        (PrimaryOp::Reconcile { passing }, record) => {
            let settings = stored_service(rows, service)?;
            if !settings.records_primary() {
                *record = None;
            } else if record.is_none() {
                let listed = listed_servers(rows, service, passing)?.into_iter();
                let listed =
                    listed.map(|ListedServer { id, role, is_passing, is_stale, had_writers, .. }| {
                        (
                            id,
                            ServerObservation { role, is_passing, is_stale, ..Default::default() },
                            had_writers,
                        )
                    });
                let is_implied = !facts::declares_single_primary(&settings.metadata);
                *record = Some(PrimaryRecord::new(at, is_implied, listed.collect()));
            }
        }
        (PrimaryOp::Report(_), None) => {}
        (PrimaryOp::Report(reports), Some(record)) => reports.iter().for_each(|one| record.report(one, at)),
        (PrimaryOp::Choose(_), None) => return Ok((Reply::Missing, Vec::new())),
        (PrimaryOp::Choose(server), Some(record)) => {
            if record.choose(server, at).is_err() {
                return Ok((Reply::Conflict, Vec::new()));
            }
        }
    }
    Ok(replace(service, stored.as_ref(), record.map(StoredRecord::V2)))
}

/// Returns the removal of a service's record, if it has one that `settings` do not ask for.
pub(super) fn removal_unless_wanted<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    settings: &ServiceMetadata,
) -> Result<Option<RowChange>, R::Error> {
    let unwanted = stored_record(rows, service)?.filter(|record| match record {
        StoredRecord::V1(_) => !facts::declares_single_primary(&settings.metadata),
        StoredRecord::V2(_) => !settings.records_primary(),
    });
    Ok(unwanted.map(|_| remove(RowKey::Primary(service.clone()))))
}

/// Returns the removal of a service's record, if it has one.
pub(super) fn removal<R: Rows>(rows: &R, service: &ServiceKey) -> Result<Option<RowChange>, R::Error> {
    let key = RowKey::Primary(service.clone());
    Ok(rows.get(&key)?.map(|_| remove(key)))
}

/// A server as the rows show it when its service gets a record.
pub(super) struct ListedServer {
    pub id: String,
    pub role: Option<Role>,
    pub is_passing: bool,
    pub is_stale: bool,
    pub is_enabled: bool,
    /// Whether writers may have got it.
    pub had_writers: bool,
}

/// Returns the servers with which a record starts.
///
/// The roles come from the rows, because the member that proposes this may have missed a failover.
pub(super) fn listed_servers<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    passing: &[String],
) -> Result<Vec<ListedServer>, R::Error> {
    let has_persistent_instances = !rows.instances_of(service)?.is_empty();
    let passing: BTreeSet<_> = passing.iter().cloned().collect();
    let with_overlays = rows.overlays_of(service)?.into_iter().filter_map(|key| match key {
        RowKey::Overlay(_, id) => Some(id),
        _ => None,
    });
    let mut servers = Vec::new();
    for id in &passing | &with_overlays.collect() {
        let overlay = match rows.get(&RowKey::Overlay(service.clone(), id.clone()))? {
            Some(Row::Overlay(overlay)) => overlay,
            _ => Overlay::default(),
        };
        let address = address_of(&id);
        let (is_healthy, is_enabled) = match rows.get(&RowKey::Instance(service.clone(), address.into()))? {
            Some(Row::Instance(instance)) if instance.metadata_id() == id => {
                (instance.healthy, instance.enabled)
            }
            _ if has_persistent_instances => continue,
            _ => (!overlay.is_failed(), true),
        };
        let facts = PublishedFacts::new(&overlay.facts);
        let role = facts.role().or_else(|| facts.rejected_role());
        let is_rejected = facts.rejected_role_name().is_some();
        if role.is_none() && !is_rejected && !passing.contains(&id) {
            continue;
        }
        let is_enabled = overlay.enabled.unwrap_or(is_enabled);
        let had_writers = is_healthy && role != Some(Role::Replica) && is_enabled && !is_rejected;
        let is_stale = facts.is_stale();
        servers.push(ListedServer { id, role, is_passing: is_healthy, is_stale, is_enabled, had_writers });
    }
    Ok(servers)
}
