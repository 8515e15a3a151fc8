//! Applies commands to the [recorded primary](crate::primary) of a service.

use super::{Reply, Row, RowChange, RowKey, Rows, put, remove};
use crate::facts;
use crate::ids::ServiceKey;
use crate::instance::Overlay;
use crate::primary::{NotWritable, PrimaryOp, PrimaryRecord, ServerObservation, address_of};
use crate::published_facts::PublishedFacts;
use crate::time::Millis;
use std::collections::BTreeSet;

pub(super) fn run<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    op: &PrimaryOp,
    at: Millis,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let key = RowKey::Primary(service.clone());
    let stored = match rows.get(&key)? {
        Some(Row::Primary(record)) => Some(*record),
        _ => None,
    };
    let new = match (op, stored.clone()) {
        (PrimaryOp::Start { passing }, None) => start(rows, service, passing, at)?,
        (PrimaryOp::Start { .. }, Some(_)) | (PrimaryOp::Report(_), None) => None,
        (PrimaryOp::Report(reports), Some(mut record)) => {
            reports.iter().for_each(|report| record.report(report, at));
            Some(record)
        }
        (PrimaryOp::Choose(_), None) => return Ok((Reply::Missing, Vec::new())),
        (PrimaryOp::Choose(server), Some(mut record)) => match record.choose(server, at) {
            Ok(()) => Some(record),
            Err(NotWritable) => return Ok((Reply::Conflict, Vec::new())),
        },
    };
    let changed = new.filter(|new| stored.as_ref() != Some(new));
    Ok((Reply::Done, changed.map(|new| put(key, Row::Primary(Box::new(new)))).into_iter().collect()))
}

/// Returns the removal of a service's record, if it has one.
pub(super) fn removal<R: Rows>(rows: &R, service: &ServiceKey) -> Result<Option<RowChange>, R::Error> {
    let key = RowKey::Primary(service.clone());
    Ok(rows.get(&key)?.map(|_| remove(key)))
}

/// Returns the first record of a service, if it declares a single primary.
///
/// The roles come from the rows, because the member that proposes this may have missed a failover.
fn start<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    passing: &[String],
    at: Millis,
) -> Result<Option<PrimaryRecord>, R::Error> {
    let Some(Row::Service(stored)) = rows.get(&RowKey::Service(service.clone()))? else { return Ok(None) };
    if !facts::declares_single_primary(&stored.metadata) {
        return Ok(None);
    }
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
        let observation = ServerObservation {
            role,
            is_passing: is_healthy,
            is_stale: facts.is_stale(),
            is_enabled: overlay.enabled.unwrap_or(is_enabled),
        };
        let is_listed = observation.can_take_writes() && observation.is_enabled && !is_rejected;
        servers.push((id, observation, is_listed));
    }
    Ok(Some(PrimaryRecord::new(at, &servers)))
}
