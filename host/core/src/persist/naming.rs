//! Applies commands to services, instances, switches, plugins and labels.

use super::{
    HealthTransition, Labels, MAX_LABELLED_NETWORKS, MetadataEdit, Reply, Row, RowChange, RowKey, Rows,
    primary, put, remove,
};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::{Metadata, Overlay};
use crate::model::service::{Selector, ServiceMetadata};
use crate::rollout::DesiredPlugin;
use crate::verdicts::plugin::PluginKind;
use std::collections::BTreeMap;

pub(super) fn create_service<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    metadata: &ServiceMetadata,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let key = RowKey::Service(service.clone());
    if rows.get(&key)?.is_some() {
        return Ok((Reply::Exists, Vec::new()));
    }
    Ok((Reply::Done, vec![put(key, Row::Service(metadata.clone()))]))
}

pub(super) fn update_service<R: Rows>(
    rows: &R,
    (service, ephemeral): (&ServiceKey, bool),
    protect_threshold: f32,
    metadata: &Metadata,
    selector: &Selector,
) -> Result<Vec<RowChange>, R::Error> {
    let mut row = service_row(rows, service, ephemeral)?;
    row.protect_threshold = protect_threshold;
    row.metadata.clone_from(metadata);
    row.selector.clone_from(selector);
    let removal = primary::removal_unless_wanted(rows, service, &row)?;
    Ok([put(RowKey::Service(service.clone()), Row::Service(row))].into_iter().chain(removal).collect())
}

pub(super) fn delete_service<R: Rows>(
    rows: &R,
    service: &ServiceKey,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    if !rows.instances_of(service)?.is_empty() {
        return Ok((Reply::NotEmpty, Vec::new()));
    }
    let key = RowKey::Service(service.clone());
    let row = rows.get(&key)?.map(|_| key);
    let removals = row.into_iter().chain(rows.overlays_of(service)?).map(remove);
    Ok((Reply::Done, removals.chain(primary::removal(rows, service)?).collect()))
}

pub(super) fn remove_cluster<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    cluster: &str,
) -> Result<Vec<RowChange>, R::Error> {
    let mut row = service_row(rows, service, false)?;
    let removed = row.clusters.remove(cluster);
    row.previous.remove(cluster);
    Ok(removed.map(|_| put(RowKey::Service(service.clone()), Row::Service(row))).into_iter().collect())
}

pub(super) fn set_facts<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    facts: &BTreeMap<String, Metadata>,
) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = Vec::new();
    for (id, facts) in facts {
        let (key, overlay) = overlay_row(rows, service, id)?;
        if overlay.facts != *facts {
            let overlay = Overlay { facts: facts.clone(), ..overlay };
            let row = (overlay != Overlay::default()).then_some(Row::Overlay(overlay));
            changes.push(RowChange { key, row });
        }
    }
    Ok(changes)
}

pub(super) fn set_overlay<R: Rows>(
    rows: &R,
    (service, id): (&ServiceKey, &str),
    overlay: Option<&Overlay>,
) -> Result<Vec<RowChange>, R::Error> {
    let (key, stored) = overlay_row(rows, service, id)?;
    Ok(match overlay {
        Some(overlay) => {
            let overlay = Overlay { facts: stored.facts, drain: stored.drain, ..overlay.clone() };
            vec![put(key, Row::Overlay(overlay))]
        }
        None => rows.get(&key)?.map(|_| remove(key)).into_iter().collect(),
    })
}

pub(super) fn patch_overlay<R: Rows>(
    rows: &R,
    (service, id): (&ServiceKey, &str),
    enabled: Option<bool>,
    weight: Option<f64>,
    metadata: Option<&Metadata>,
) -> Result<Vec<RowChange>, R::Error> {
    let (key, mut overlay) = overlay_row(rows, service, id)?;
    overlay.enabled = enabled.or(overlay.enabled);
    overlay.weight = weight.or(overlay.weight);
    if let Some(metadata) = metadata {
        overlay.metadata.clone_from(metadata);
    }
    Ok(vec![put(key, Row::Overlay(overlay))])
}

/// Sets the mark of a drain to `new`, if it is `expected`.
pub(super) fn replace_drain<R: Rows>(
    rows: &R,
    (service, id): (&ServiceKey, &str),
    expected: Option<Millis>,
    new: Option<Millis>,
) -> Result<Vec<RowChange>, R::Error> {
    let (key, stored) = overlay_row(rows, service, id)?;
    if stored.drain != expected {
        return Ok(Vec::new());
    }
    let overlay = Overlay { drain: new, ..stored };
    Ok(vec![RowChange { key, row: (overlay != Overlay::default()).then_some(Row::Overlay(overlay)) }])
}

pub(super) fn update_plugin<R: Rows>(
    rows: &R,
    (kind, name): (PluginKind, &str),
    update: impl FnOnce(Option<&DesiredPlugin>) -> Option<DesiredPlugin>,
) -> Result<Vec<RowChange>, R::Error> {
    let key = RowKey::Plugin(kind, name.to_owned());
    let row = match rows.get(&key)? {
        Some(Row::Plugin(row)) => Some(row),
        _ => None,
    };
    let new = update(row.as_deref());
    Ok(new.map(|new| put(key, Row::Plugin(Box::new(new)))).into_iter().collect())
}

pub(super) fn set_labels<R: Rows>(
    rows: &R,
    network: &str,
    labels: Option<&BTreeMap<String, String>>,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let mut all = match rows.get(&RowKey::Labels)? {
        Some(Row::Labels(all)) => all,
        _ => Labels::new(),
    };
    let previous = all.remove(network);
    match labels {
        Some(_) if all.len() >= MAX_LABELLED_NETWORKS => return Ok((Reply::TooMany, Vec::new())),
        Some(labels) => drop(all.insert(network.to_owned(), labels.clone())),
        None if previous.is_none() => return Ok((Reply::Missing, Vec::new())),
        None => {}
    }
    Ok((Reply::Done, vec![put(RowKey::Labels, Row::Labels(all))]))
}

pub(super) fn set_health<R: Rows>(
    rows: &R,
    transitions: &[HealthTransition],
) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = BTreeMap::new();
    for transition in transitions {
        let key = RowKey::Instance(transition.service.clone(), transition.address.clone());
        if let Some(Row::Instance(mut instance)) = rows.get(&key)? {
            instance.healthy = transition.healthy;
            instance.check = instance.check.with(|details| details.failed = transition.failed.clone());
            changes.insert(key, Row::Instance(instance));
        }
    }
    Ok(changes.into_iter().map(|(key, row)| put(key, row)).collect())
}

pub(super) fn edit_metadata<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    metadata_ids: &[String],
    edit: &MetadataEdit,
) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = BTreeMap::new();
    for id in metadata_ids {
        let (key, mut overlay) = overlay_row(rows, service, id)?;
        match edit {
            MetadataEdit::Put(pairs) => {
                overlay.metadata = overlay.metadata.iter().chain(pairs.iter()).collect()
            }
            MetadataEdit::Remove(keys) => {
                let is_retained = |(key, _): &(&str, &str)| keys.iter().all(|removed| removed != key);
                overlay.metadata = overlay.metadata.iter().filter(is_retained).collect();
            }
        }
        changes.insert(key, Row::Overlay(overlay));
    }
    Ok(changes.into_iter().map(|(key, row)| put(key, row)).collect())
}

pub(super) fn set_switch<R: Rows>(rows: &R, entry: &str, value: &str) -> Result<Vec<RowChange>, R::Error> {
    let mut switches = match rows.get(&RowKey::Switches)? {
        Some(Row::Switches(switches)) => switches,
        _ => Box::default(),
    };
    Ok(match switches.set(entry, value) {
        Ok(true) => vec![put(RowKey::Switches, Row::Switches(switches))],
        Ok(false) | Err(_) => Vec::new(),
    })
}

pub(super) fn service_row<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    ephemeral: bool,
) -> Result<ServiceMetadata, R::Error> {
    Ok(match rows.get(&RowKey::Service(service.clone()))? {
        Some(Row::Service(row)) => row,
        _ => ServiceMetadata { ephemeral, ..ServiceMetadata::default() },
    })
}

fn overlay_row<R: Rows>(rows: &R, service: &ServiceKey, id: &str) -> Result<(RowKey, Overlay), R::Error> {
    let key = RowKey::Overlay(service.clone(), id.to_owned());
    let overlay = match rows.get(&key)? {
        Some(Row::Overlay(overlay)) => overlay,
        _ => Overlay::default(),
    };
    Ok((key, overlay))
}

#[cfg(test)]
mod tests {
    use super::super::{Command, MemoryRows};
    use super::*;
    use crate::model::instance::Instance;
    use crate::model::service::ClusterSettings;

    fn service() -> ServiceKey {
        ServiceKey::new("", "", "orders")
    }

    fn register(rows: &mut MemoryRows) {
        let instance = Instance { ephemeral: false, ..Instance::new("10.0.0.5", 3306) };
        rows.run(&Command::RegisterInstance { service: service(), instance });
    }

    fn transition(healthy: bool) -> Command {
        Command::SetHealth {
            transitions: vec![HealthTransition {
                service: service(),
                address: "10.0.0.5:3306".into(),
                healthy,
                failed: Default::default(),
            }],
        }
    }

    #[test]
    fn n352_health_transition_of_a_removed_instance_is_ignored() {
        let mut rows = MemoryRows::default();
        assert_eq!(rows.run(&transition(false)), (Reply::Done, vec![]));
        register(&mut rows);
        assert_eq!(rows.run(&transition(false)).1.len(), 1);
    }

    #[test]
    fn n351_n133_service_and_cluster_updates_are_independent() {
        let mut rows = MemoryRows::default();
        let settings = ClusterSettings { check_port: 9000, ..ClusterSettings::default() };
        let cluster =
            Command::UpdateCluster { service: service(), ephemeral: false, cluster: "A".into(), settings };
        let update = Command::UpdateService {
            service: service(),
            ephemeral: false,
            protect_threshold: 0.5,
            metadata: Metadata::new(),
            selector: Selector::None,
        };
        rows.run(&update);
        rows.run(&cluster);
        rows.run(&update);
        let Some(Row::Service(row)) = rows.0.get(&RowKey::Service(service())) else { unreachable!() };
        assert_eq!((row.protect_threshold, row.clusters["A"].check_port), (0.5, 9000));
    }

    #[test]
    fn a_service_with_persistent_instances_cannot_be_deleted() {
        let mut rows = MemoryRows::default();
        rows.run(&Command::CreateService { service: service(), metadata: ServiceMetadata::default() });
        register(&mut rows);
        assert_eq!(rows.run(&Command::DeleteService { service: service() }), (Reply::NotEmpty, vec![]));
        rows.run(&Command::DeregisterInstance { service: service(), address: "10.0.0.5:3306".into() });
        assert_eq!(rows.run(&Command::DeleteService { service: service() }).0, Reply::Done);
        assert_eq!(rows, MemoryRows::default());
    }

    #[test]
    fn n070_patch_keeps_omitted_fields() {
        let mut rows = MemoryRows::default();
        let id = "10.0.0.5:3306:DEFAULT";
        let patch = |enabled, weight, metadata| Command::PatchOverlay {
            service: service(),
            metadata_id: id.into(),
            enabled,
            weight,
            metadata,
        };
        rows.run(&patch(Some(false), None, Some(Metadata::from([("a".into(), "1".into())]))));
        rows.run(&patch(None, Some(5.0), None));
        let (_, overlay) = overlay_row(&rows, &service(), id).unwrap();
        assert_eq!(
            (overlay.enabled, overlay.weight, overlay.metadata.iter().count()),
            (Some(false), Some(5.0), 1)
        );
    }

    #[test]
    fn setting_a_switch_keeps_the_other_stored_ones() {
        let mut rows = MemoryRows::default();
        let set = |entry: &str, value: &str| Command::SetSwitch { entry: entry.into(), value: value.into() };
        rows.run(&set("healthCheckTimes", "1"));
        rows.run(&set("check", "false"));
        assert_eq!(rows.run(&set("check", "perhaps")), (Reply::Done, vec![]));
        let Some(Row::Switches(switches)) = rows.0.get(&RowKey::Switches) else { unreachable!() };
        assert_eq!((switches.check_times, switches.health_check_enabled), (1, false));
    }

    #[test]
    fn n084_batch_delete_removes_only_overlay_keys() {
        let mut rows = MemoryRows::default();
        let batch =
            |edit| Command::BatchMetadata { service: service(), metadata_ids: vec!["x".into()], edit };
        rows.run(&batch(MetadataEdit::Put(Metadata::from([
            ("a".into(), "1".into()),
            ("b".into(), "2".into()),
        ]))));
        rows.run(&batch(MetadataEdit::Remove(vec!["a".into()])));
        let (_, overlay) = overlay_row(&rows, &service(), "x").unwrap();
        assert_eq!(overlay.metadata, Metadata::from([("b".into(), "2".into())]));
    }
}
