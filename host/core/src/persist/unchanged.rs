//! Changes the rows that still have the values which their proposer has seen.

use super::{Row, RowChange, RowKey, Rows, primary, remove};
use crate::base::ids::ServiceKey;
use crate::model::instance::Overlay;
use crate::model::service::ServiceMetadata;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The rows of a [`Command::ReplaceUnchanged`](super::Command::ReplaceUnchanged). Each is skipped by itself
/// if it has another value.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UnchangedRows {
    /// The overlays to replace.
    pub overlays: Vec<OverlayReplacement>,
    /// The services to remove unless they have persistent instances, each with its expected metadata.
    /// Their overlays stay.
    pub services: Vec<(ServiceKey, ServiceMetadata)>,
}

/// A conditional change of an overlay. `None` stands for no row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OverlayReplacement {
    /// The service.
    pub service: ServiceKey,
    /// `ip:port:cluster`
    pub metadata_id: String,
    /// The value that the row must have.
    pub expected: Option<Overlay>,
    /// The value that it gets.
    pub new: Option<Overlay>,
}

pub(super) fn replace<R: Rows>(rows: &R, batch: &UnchangedRows) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = Vec::new();
    for OverlayReplacement { service, metadata_id, expected, new } in &batch.overlays {
        let key = RowKey::Overlay(service.clone(), metadata_id.clone());
        if rows.get(&key)? == expected.clone().map(Row::Overlay) {
            changes.push(RowChange { key, row: new.clone().map(Row::Overlay) });
        }
    }
    for (service, expected) in &batch.services {
        let key = RowKey::Service(service.clone());
        let is_unchanged = matches!(rows.get(&key)?, Some(Row::Service(stored)) if stored == *expected);
        if is_unchanged && rows.instances_of(service)?.is_empty() {
            changes.push(remove(key));
            changes.extend(primary::removal(rows, service)?);
        }
    }
    // A row may change only once.
    let last: BTreeMap<_, _> = changes.into_iter().map(|change| (change.key, change.row)).collect();
    Ok(last.into_iter().map(|(key, row)| RowChange { key, row }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persist::{Command, MemoryRows};

    #[test]
    fn only_the_rows_that_have_not_changed_are_removed() {
        let service = |name: &str| ServiceKey::new("", "", name);
        let weighted = |weight| Some(Overlay { weight: Some(weight), ..Overlay::default() });
        let protected = |protect_threshold| ServiceMetadata { protect_threshold, ..Default::default() };
        let (mut rows, mut batch) = (MemoryRows::default(), UnchangedRows::default());
        for (name, weight, threshold) in [("same", 2.0, 0.0), ("changed", 3.0, 0.5)] {
            let (service, metadata_id) = (service(name), "127.0.0.1:80:DEFAULT".to_owned());
            rows.run(&Command::CreateService { service: service.clone(), metadata: protected(threshold) });
            rows.run(&Command::SetOverlay {
                service: service.clone(),
                metadata_id: metadata_id.clone(),
                overlay: weighted(weight),
            });
            batch.services.push((service.clone(), protected(0.0)));
            batch.overlays.push(OverlayReplacement {
                service,
                metadata_id,
                expected: weighted(2.0),
                new: None,
            });
        }
        rows.run(&Command::ReplaceUnchanged(Box::new(batch)));
        let overlay = RowKey::Overlay(service("changed"), "127.0.0.1:80:DEFAULT".into());
        assert_eq!(Vec::from_iter(rows.0.into_keys()), [RowKey::Service(service("changed")), overlay]);
    }
}
