//! Applies commands to the [recorded primary](crate::primary) of a service.

use super::{Reply, Row, RowChange, RowKey, Rows, remove};
use crate::facts;
use crate::ids::ServiceKey;
use crate::instance::Overlay;
use crate::primary::{PrimaryOp, PrimaryRecord, StoredRecord, address_of, v1};
use crate::published_facts::PublishedFacts;
use crate::service::ServiceMetadata;
use crate::time::Millis;
use std::collections::BTreeSet;

type Applied = (Reply, Vec<RowChange>);

fn stored_record<R: Rows>(rows: &R, service: &ServiceKey) -> Result<Option<StoredRecord>, R::Error> {
    Ok(match rows.get(&RowKey::Primary(service.clone()))? {
        Some(Row::Primary(record)) => Some(*record),
        _ => None,
    })
}

fn stored_service<R: Rows>(rows: &R, service: &ServiceKey) -> Result<ServiceMetadata, R::Error> {
    Ok(match rows.get(&RowKey::Service(service.clone()))? {
        Some(Row::Service(stored)) => stored,
        _ => ServiceMetadata::default(),
    })
}

fn replace(service: &ServiceKey, stored: Option<&StoredRecord>, new: Option<StoredRecord>) -> Applied {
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
                let listed = listed.map(|(server, seen, is_listed)| (server, seen.into(), is_listed));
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

pub(super) fn run_v1<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    op: &v1::PrimaryOp,
    at: Millis,
) -> Result<Applied, R::Error> {
    use v1::PrimaryOp::{Choose, Report, Start};
    let stored = stored_record(rows, service)?;
    let record = match (op, stored.clone()) {
        (Start { passing }, None)
            if facts::declares_single_primary(&stored_service(rows, service)?.metadata) =>
        {
            v1::PrimaryRecord::new(at, &listed_servers(rows, service, passing)?)
        }
        (Report(reports), Some(StoredRecord::V1(mut record))) => {
            reports.iter().for_each(|report| record.report(report, at));
            record
        }
        (Choose(server), Some(StoredRecord::V1(mut record))) => match record.choose(server, at) {
            Ok(()) => record,
            Err(_) => return Ok((Reply::Conflict, Vec::new())),
        },
        (Choose(server), _) => return run(rows, service, &PrimaryOp::Choose(server.clone()), at),
        // The next probe repeats a report that has crossed the conversion.
        (Start { .. } | Report(_), _) => return Ok((Reply::Done, Vec::new())),
    };
    Ok(replace(service, stored.as_ref(), Some(StoredRecord::V1(record))))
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

/// Returns the servers with which a record starts, each with whether it may have got writers.
///
/// The roles come from the rows, because the member that proposes this may have missed a failover.
fn listed_servers<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    passing: &[String],
) -> Result<Vec<(String, v1::ServerObservation, bool)>, R::Error> {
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
        let observation = v1::ServerObservation {
            role,
            is_passing: is_healthy,
            is_stale: facts.is_stale(),
            is_enabled: overlay.enabled.unwrap_or(is_enabled),
        };
        let is_listed = observation.can_take_writes() && observation.is_enabled && !is_rejected;
        servers.push((id, observation, is_listed));
    }
    Ok(servers)
}
