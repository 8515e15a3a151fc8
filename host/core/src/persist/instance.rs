//! Stores persistent instances, and whether an import or a client has written them.

use super::{Reply, Row, RowChange, RowKey, Rows, put};
use crate::base::ids::ServiceKey;
use crate::model::instance::Instance;
use crate::verdicts::check_state::CheckUpdate;
use std::collections::BTreeMap;

/// Stores an instance, or removes it if `instance` is `None`.
pub(super) fn set<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    address: String,
    instance: Option<&Instance>,
    is_import: bool,
) -> Result<Vec<RowChange>, R::Error> {
    let mark = RowKey::ImportMark(service.clone(), address.clone());
    let key = RowKey::Instance(service.clone(), address);
    let mut changes = Vec::with_capacity(1);
    if instance.is_some() || rows.get(&key)?.is_some() {
        changes.push(RowChange { key, row: instance.cloned().map(Row::Instance) });
    }
    let row = (is_import && instance.is_some()).then_some(Row::ImportMark);
    if rows.get(&mark)? != row {
        changes.push(RowChange { key: mark, row });
    }
    Ok(changes)
}

/// Replies `Exists` if the stored instance is a client's, even one with equal values.
pub(super) fn import<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    address: &str,
    instance: Option<&Instance>,
    overwrite: bool,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let is_a_clients = rows.get(&RowKey::Instance(service.clone(), address.to_owned()))?.is_some()
        && rows.get(&RowKey::ImportMark(service.clone(), address.to_owned()))?.is_none();
    if is_a_clients && !overwrite {
        return Ok((Reply::Exists, Vec::new()));
    }
    Ok((Reply::Done, set(rows, service, address.to_owned(), instance, true)?))
}

pub(super) fn record_checks<R: Rows>(rows: &R, updates: &[CheckUpdate]) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = BTreeMap::new();
    for update in updates {
        let key = RowKey::Instance(update.service.clone(), update.client.text().to_owned());
        let row = match changes.get(&key) {
            Some(changed) => Some(Row::clone(changed)),
            None => rows.get(&key)?,
        };
        let Some(Row::Instance(instance)) = row else { continue };
        let check = instance.check.updated(update);
        if check != instance.check && instance.metadata_id() == update.metadata_id {
            changes.insert(key, Row::Instance(Instance { check, ..instance }));
        }
    }
    Ok(changes.into_iter().map(|(key, row)| put(key, row)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persist::{Command, MemoryRows};

    #[test]
    fn an_import_changes_only_what_an_import_has_written() {
        let (service, instance) = (ServiceKey::new("", "", "db"), Instance::new("127.0.0.1", 1));
        let import = |exists: bool, overwrite| Command::ImportInstance {
            service: service.clone(),
            address: instance.address(),
            instance: exists.then(|| Box::new(instance.clone())),
            overwrite,
        };
        let mut rows = MemoryRows::default();
        for (command, reply, count) in [
            (import(true, false), Reply::Done, 2),
            (import(false, false), Reply::Done, 0),
            (import(true, false), Reply::Done, 2),
            (
                Command::RegisterInstance { service: service.clone(), instance: instance.clone() },
                Reply::Done,
                1,
            ),
            (import(false, false), Reply::Exists, 1),
            (import(true, false), Reply::Exists, 1),
            (import(true, true), Reply::Done, 2),
            (
                Command::DeregisterInstance { service: service.clone(), address: instance.address() },
                Reply::Done,
                0,
            ),
        ] {
            assert_eq!((rows.run(&command).0, rows.0.len()), (reply, count), "{command:?}");
        }
    }
}
