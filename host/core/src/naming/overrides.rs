//! Operators' overrides: the part of an overlay that health checks did not write.

use super::Naming;
use crate::base::hash::HashMap;
use crate::base::ids::ServiceKey;
use crate::model::instance::{Instance, Metadata, Overlay, is_check_result_key};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An overlay: its service, and its `ip:port:cluster`.
pub(super) type OverlayKey = (ServiceKey, String);

/// An instance as its client registered it, and the values that operators set instead.
#[derive(Clone, Debug, PartialEq)]
pub struct OverriddenInstance {
    /// The instance without its overlay.
    pub registered: Arc<Instance>,
    /// The overlay without the results of health checks.
    pub overrides: Overlay,
    /// Whether the drain of its host disables it.
    pub is_host_drained: bool,
}

/// A value of an instance that operators can override.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverrideField {
    /// The enabled flag, and a drain.
    Enabled,
    /// Only a drain.
    Drain,
    /// The weight.
    Weight,
    /// All metadata keys.
    Metadata,
}

impl OverrideField {
    /// The fields that cover all overrides.
    pub const ALL: [Self; 3] = [Self::Enabled, Self::Weight, Self::Metadata];

    /// Returns its name in the admin API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Drain => "drain",
            Self::Weight => "weight",
            Self::Metadata => "metadata",
        }
    }

    /// Returns the field with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain([Self::Drain]).find(|field| field.as_str() == name)
    }
}

fn is_check_result((key, _): &(&str, &str)) -> bool {
    is_check_result_key(key)
}

/// Returns the operators' part of `overlay`, if there is one.
pub(super) fn operator_part(overlay: &Overlay) -> Option<Overlay> {
    let metadata = overlay.metadata.iter().filter(|pair| !is_check_result(pair)).collect();
    Some(Overlay { metadata, facts: Metadata::new(), ..*overlay }).filter(|part| *part != Overlay::default())
}

/// Returns that part without the drain, which has an end of its own.
fn overridden_values(overlay: &Overlay) -> Option<Overlay> {
    operator_part(&Overlay { drain: None, ..overlay.clone() })
}

impl Naming {
    /// Returns the overlay's metadata that replaces an instance's overrides with `metadata`, and keeps its
    /// check's results.
    pub fn with_check_results(&self, service: &ServiceKey, id: &str, metadata: &Metadata) -> Metadata {
        let stored = self.registry.overlays.get(service).and_then(|overlays| overlays.get(id));
        let results = stored.into_iter().flat_map(|overlay| overlay.metadata.iter()).filter(is_check_result);
        metadata.iter().filter(|pair| !is_check_result(pair)).chain(results).collect()
    }

    /// Returns the instances of a service that have overrides, by [`Instance::metadata_id`].
    pub fn overridden_instances(&self, service: &ServiceKey) -> BTreeMap<String, OverriddenInstance> {
        let overlays = self.registry.overlays.get(service).into_iter().flatten();
        let mut overrides: BTreeMap<_, _> =
            overlays.filter_map(|(id, overlay)| Some((id, operator_part(overlay)?))).collect();
        let hosts = &self.registry.host_drains;
        if overrides.is_empty() && hosts.is_empty() {
            return BTreeMap::new();
        }
        // As in a snapshot, the first of several registrations of an instance counts.
        let publications =
            self.registry.services.get(service).into_iter().flat_map(|entry| entry.newest_first());
        let published = publications.flat_map(|(_, publication)| publication.instances.iter());
        let mut found = BTreeMap::new();
        for instance in published.chain(self.registry.last_known.instances(service)) {
            let id = instance.metadata_id();
            let is_host_drained = hosts.covering(service.namespace(), &instance.ip).is_some();
            if let Some(overrides) = overrides.remove(&id).or_else(|| is_host_drained.then(Overlay::default))
            {
                let registered = instance.clone();
                found.entry(id).or_insert(OverriddenInstance { registered, overrides, is_host_drained });
            }
        }
        found
    }

    /// Returns the ids of a service's overlays at an address, in all service clusters.
    pub fn overlay_ids_at(&self, service: &ServiceKey, ip: &str, port: u16) -> Vec<String> {
        let prefix = Instance::metadata_id_of(ip, port, "");
        let all = self.registry.overlays.get(service).into_iter().flat_map(|all| all.range(prefix.clone()..));
        all.map(|(id, _)| id).take_while(|id| id.starts_with(&prefix)).cloned().collect()
    }

    /// Has the overrides of `instances` removed, which their client has deregistered, so that they do
    /// not apply to the next process at that address. They stay for an instance that is still published,
    /// unless that publication's precedence is above `newest`, so that it has arrived since.
    pub(super) fn end_overrides(&mut self, service: &ServiceKey, instances: &[Arc<Instance>], newest: u64) {
        let Some(overlays) = self.registry.overlays.get(service) else { return };
        let overrides = |instance: &Instance| operator_part(overlays.get(&instance.metadata_id())?);
        let mut ended: HashMap<_, _> =
            instances.iter().filter_map(|one| Some((one.sort_key(), overrides(one)?))).collect();
        if let Some(entry) = self.registry.services.get(service).filter(|_| !ended.is_empty()) {
            let earlier = entry.publications.iter().filter(|(_, one)| one.precedence <= newest);
            for instance in earlier.flat_map(|(_, one)| one.instances.iter()) {
                ended.remove(&instance.sort_key());
            }
        }
        let ended =
            instances.iter().filter_map(|one| Some((one.metadata_id(), ended.remove(&one.sort_key())?)));
        for (id, overrides) in ended.collect::<Vec<_>>() {
            self.end_drain(service, &id);
            if let Some(values) = overridden_values(&overrides) {
                self.clean_up.add(service, &id);
                self.ending_overrides.insert((service.clone(), id), values);
            }
        }
    }

    /// Gives up the removal of an instance's overrides once the committed `overlay` has other ones, or none.
    /// A write that changes nothing counts too: an operator has set the same values again.
    pub(super) fn follow_overrides(&mut self, key: &OverlayKey, overlay: Option<&Overlay>) {
        let Some(ending) = self.ending_overrides.get(key) else { return };
        let known = self.registry.overlays.get(&key.0).and_then(|all| all.get(&key.1));
        let is_repeated = overlay == known && !self.inherited.contains_key(key);
        if is_repeated || overlay.and_then(overridden_values).as_ref() != Some(ending) {
            self.ending_overrides.remove(key);
        }
    }

    /// Returns an instance's overlay without the overrides of `fields`, or `None` if it has none of them.
    /// A drain stays.
    pub fn overlay_without(
        &self,
        service: &ServiceKey,
        metadata_id: &str,
        fields: &[OverrideField],
    ) -> Option<Overlay> {
        let stored = self.registry.overlays.get(service)?.get(metadata_id)?;
        let mut overlay = stored.clone();
        for field in fields {
            match field {
                OverrideField::Enabled => overlay.enabled = None,
                OverrideField::Drain => {}
                OverrideField::Weight => overlay.weight = None,
                OverrideField::Metadata => {
                    overlay.metadata = stored.metadata.iter().filter(is_check_result).collect()
                }
            }
        }
        (overlay != *stored).then_some(overlay)
    }
}
