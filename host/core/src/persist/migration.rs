//! Applies changes to the state of a migration.

use super::{Reply, Row, RowChange, RowKey, Rows, put, remove};
use crate::base::time::Millis;
use crate::config::ConfigKey;
use crate::migration::{ItemRecord, KeyedMd5, LinkReport, Migration, MigrationChange as Change};
use std::collections::{BTreeMap, BTreeSet};

type ApplyOutput = (Reply, Vec<RowChange>);

/// Replies `Missing` if there is no migration, and `Conflict` if another link has the lease.
pub(super) fn run<R: Rows>(rows: &R, change: &Change, at: Millis) -> Result<ApplyOutput, R::Error> {
    let mut migration = match (rows.get(&RowKey::Migration)?, change) {
        (Some(Row::Migration(migration)), _) => migration,
        (_, Change::Acquire { holder, source, namespaces, writable, renewals: None }) => {
            let migration = Migration {
                source: source.clone(),
                namespaces: namespaces.clone(),
                writable: *writable,
                switching: false,
                refusal: None,
                holder: Some(holder.clone()),
                renewals: 0,
                reported: at,
                report: LinkReport::default(),
                findings: None,
            };
            return Ok((Reply::Done, vec![put(RowKey::Migration, Row::Migration(Box::new(migration)))]));
        }
        _ => return Ok((Reply::Missing, Vec::new())),
    };
    match change {
        Change::Acquire { renewals, .. } if *renewals != Some(migration.renewals) => {
            return Ok((Reply::Conflict, Vec::new()));
        }
        Change::Renew { holder, .. }
        | Change::Release { holder }
        | Change::Record { holder, .. }
        | Change::Settle { holder, .. }
            if migration.holder.as_ref() != Some(holder) =>
        {
            return Ok((Reply::Conflict, Vec::new()));
        }
        Change::Acquire { holder, namespaces, .. } => {
            migration.report.lag_millis = migration.lag(at).0;
            migration.findings = None;
            migration.holder = Some(holder.clone());
            migration.namespaces = namespaces.clone();
            migration.renewals += 1;
            migration.reported = at;
        }
        Change::Renew { report, .. } => {
            migration.report = report.clone();
            migration.renewals += 1;
            migration.reported = at;
        }
        Change::Release { .. } => migration.holder = None,
        Change::Record { bases, .. } | Change::Overwrite { conflicts: bases } => {
            return Ok((Reply::Done, set_bases(rows, bases)?));
        }
        Change::Settle { side, refusal, .. } if migration.switching && *side != migration.writable => {
            migration.switching = false;
            migration.refusal = refusal.clone();
            if refusal.is_none() {
                migration.writable = *side;
            }
        }
        // The switch was cancelled or forced meanwhile.
        Change::Settle { .. } => return Ok((Reply::Done, Vec::new())),
        Change::Switch { side, force } => {
            if *force {
                migration.writable = *side;
            }
            migration.switching = *side != migration.writable;
            migration.refusal = None;
        }
        Change::End {} => return Ok((Reply::Done, vec![remove(RowKey::Migration)])),
    }
    Ok((Reply::Done, vec![put(RowKey::Migration, Row::Migration(migration))]))
}

/// Removes bases, unless a migration is in progress.
pub(super) fn forget<R: Rows>(rows: &R, keys: &[ConfigKey]) -> Result<ApplyOutput, R::Error> {
    if rows.get(&RowKey::Migration)?.is_some() {
        return Ok((Reply::Conflict, Vec::new()));
    }
    let keys: BTreeSet<_> = keys.iter().collect();
    let bases: Vec<_> = keys.into_iter().map(|key| KeyedMd5 { key: key.clone(), md5: None }).collect();
    Ok((Reply::Done, set_bases(rows, &bases)?))
}

/// Replies as [`run`] does.
pub(super) fn record_items<R: Rows>(rows: &R, record: &ItemRecord) -> Result<ApplyOutput, R::Error> {
    let mut changes = Vec::new();
    match (rows.get(&RowKey::Migration)?, &record.holder) {
        (Some(Row::Migration(mut migration)), Some(_)) if migration.holder == record.holder => {
            if record.findings.is_some() {
                migration.findings.clone_from(&record.findings);
                changes.push(put(RowKey::Migration, Row::Migration(migration)));
            }
        }
        (Some(_), _) => return Ok((Reply::Conflict, changes)),
        (None, Some(_)) => return Ok((Reply::Missing, changes)),
        (None, None) => {}
    }
    for (name, base) in &record.bases {
        let key = RowKey::ItemBase(name.clone());
        let row = base.clone().map(Row::ItemBase);
        if rows.get(&key)? != row {
            changes.push(RowChange { key, row });
        }
    }
    Ok((Reply::Done, changes))
}

fn set_bases<R: Rows>(rows: &R, bases: &[KeyedMd5]) -> Result<Vec<RowChange>, R::Error> {
    let distinct: BTreeMap<_, _> = bases.iter().map(|base| (&base.key, base.md5)).collect();
    let mut changes = Vec::new();
    for (key, md5) in distinct {
        let key = RowKey::MigrationBase(key.clone());
        let row = md5.map(Row::MigrationBase);
        if rows.get(&key)? != row {
            changes.push(RowChange { key, row });
        }
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::MigrationSide::{Muster, Nacos};
    use crate::migration::ReadOnly;
    use crate::persist::{Command, MemoryRows};

    fn run(rows: &mut MemoryRows, change: Change) -> Reply {
        rows.run(&Command::Migration { change: Box::new(change), at: Millis(1) }).0
    }

    fn acquire(holder: &str, renewals: Option<u64>) -> Change {
        let (holder, source, namespaces) = (holder.into(), "http://nacos".into(), vec!["dev".into()]);
        Change::Acquire { holder, source, namespaces, writable: Muster, renewals }
    }

    #[test]
    fn a_lease_passes_only_if_it_was_not_renewed() {
        let mut rows = MemoryRows::default();
        let renew = || Change::Renew { holder: "a".into(), report: LinkReport::default() };
        for (change, reply) in [
            (acquire("a", None), Reply::Done),
            (acquire("b", None), Reply::Conflict),
            (renew(), Reply::Done),
            (acquire("b", Some(0)), Reply::Conflict),
            (acquire("b", Some(1)), Reply::Done),
            (renew(), Reply::Conflict),
            (Change::End {}, Reply::Done),
            (renew(), Reply::Missing),
            (acquire("c", Some(2)), Reply::Missing),
        ] {
            assert_eq!(run(&mut rows, change.clone()), reply, "{change:?}");
        }
    }

    #[test]
    fn neither_side_is_writable_during_a_switch() {
        let mut rows = MemoryRows::default();
        let switch = |side, force| Change::Switch { side, force };
        let settle = |refusal: Option<&str>| Change::Settle {
            holder: "a".into(),
            side: Nacos,
            refusal: refusal.map(Into::into),
        };
        for (change, admitted) in [
            (acquire("a", None), Ok(())),
            (switch(Nacos, false), Err(ReadOnly::Switching)),
            (settle(Some("a conflict")), Ok(())),
            (switch(Nacos, false), Err(ReadOnly::Switching)),
            (switch(Muster, false), Ok(())),
            (settle(None), Ok(())),
            (switch(Nacos, false), Err(ReadOnly::Switching)),
            (settle(None), Err(ReadOnly::Following)),
            (acquire("b", Some(0)), Err(ReadOnly::Following)),
            (switch(Muster, true), Ok(())),
        ] {
            assert_eq!(run(&mut rows, change.clone()), Reply::Done);
            let Row::Migration(migration) = &rows.0[&RowKey::Migration] else { unreachable!() };
            assert_eq!(migration.admit(&ConfigKey::new("dev", "G", "a.yml")), admitted, "{change:?}");
            assert_eq!(migration.admit(&ConfigKey::new("unlinked", "G", "a.yml")), Ok(()));
        }
    }
}
