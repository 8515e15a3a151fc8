//! Applies changes of checks that can be undone. Storing the same check again keeps the previous one.

use super::naming::service_row;
use super::{Row, RowChange, RowKey, Rows, put, remove};
use crate::base::ids::ServiceKey;
use crate::checks::check_binding::{BindingScope, BoundCheck, StoredBinding};
use crate::model::service::ClusterSettings;

pub(super) fn replace<R: Rows>(
    rows: &R,
    (service, ephemeral): (&ServiceKey, bool),
    cluster: &str,
    settings: Option<&ClusterSettings>,
) -> Result<Vec<RowChange>, R::Error> {
    let mut row = service_row(rows, service, ephemeral)?;
    if row.clusters.get(cluster) == settings {
        return Ok(Vec::new());
    }
    // A check of an earlier release skips batches, and must do so again after an undo.
    let skipped_batches = row.ephemeral && !row.previous.contains_key(cluster);
    let previous = row.clusters.remove(cluster).map(|old| {
        let batches = old.batches().or(skipped_batches.then_some(false));
        old.with_batches(batches)
    });
    match settings {
        Some(settings) => drop(row.clusters.insert(cluster.to_owned(), settings.clone())),
        // No quota counts removed clusters, so only the last one is kept.
        None => row.previous.retain(|name, _| row.clusters.contains_key(name)),
    }
    row.previous.insert(cluster.to_owned(), previous);
    Ok(vec![put(RowKey::Service(service.clone()), Row::Service(row))])
}

pub(super) fn bind<R: Rows>(
    rows: &R,
    scope: &BindingScope,
    check: Option<&BoundCheck>,
    evict: Option<&str>,
) -> Result<Vec<RowChange>, R::Error> {
    let key = RowKey::CheckBinding(scope.id());
    let stored = binding_row(rows, &key)?;
    if stored.as_ref().and_then(|stored| stored.check.as_ref()) == check {
        return Ok(Vec::new());
    }
    let mut changes = Vec::new();
    if let Some(other) = evict.map(|id| RowKey::CheckBinding(id.to_owned())).filter(|other| *other != key)
        && binding_row(rows, &other)?.is_some_and(|other| other.check.is_none())
    {
        changes.push(remove(other));
    }
    let row = StoredBinding::next(stored.as_ref(), scope.clone(), check.cloned());
    changes.push(put(key, Row::CheckBinding(Box::new(row))));
    Ok(changes)
}

fn binding_row<R: Rows>(rows: &R, key: &RowKey) -> Result<Option<StoredBinding>, R::Error> {
    Ok(match rows.get(key)? {
        Some(Row::CheckBinding(row)) => Some(*row),
        _ => None,
    })
}
