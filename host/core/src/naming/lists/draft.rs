//! Keeps the instance list of a service up to date between snapshots, without rebuilding it for each change.
//!
//! A *publication* is the set of instances that one client has registered in one service. An *overlay* is the
//! durable row with an instance's overrides, drain, failure and facts. The *draft* has one entry for each
//! address and service cluster: the published instance with its overlay applied.
//!
//! A change of one publication costs the same in a service of any size, with any overlays. The exception is a
//! *contested* address, which several clients publish. For example, if two connections publish 10.0.0.2:8080
//! and the listed one closes, the other registration must appear. Only then are the other publications read,
//! by `ListDraft::repair`.
//!
//! `naming/registry/` owns the drafts and calls this file. To change how an overlay affects an instance, see
//! `model/listed/`. To change which instances a query gets, see `calls.rs`.

use crate::checks::own_verdicts::OwnVerdicts;
use crate::model::host_drain::HostDrains;
use crate::model::instance::{Instance, Overlay};
use crate::model::instance_list::InstanceList;
use crate::model::listed::{Corrections, FactMasks, Listed, PrimaryRules};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A service's overlays, by [`Instance::metadata_id`].
pub(in crate::naming) type Overlays = BTreeMap<String, Overlay>;

/// The committed rows that apply to the instances of a service: their overlays, and the drains of whole
/// hosts.
#[derive(Clone, Copy, Default)]
pub(in crate::naming) struct ServiceOverlays<'a> {
    stored: Option<&'a Overlays>,
    /// The drains of hosts, and the service's namespace to look them up with. `None` if no host is drained.
    host_drains: Option<(&'a HostDrains, &'a str)>,
}

impl<'a> ServiceOverlays<'a> {
    pub(in crate::naming) fn new(
        stored: Option<&'a Overlays>,
        hosts: &'a HostDrains,
        namespace: &'a str,
    ) -> Self {
        Self { stored, host_drains: (!hosts.is_empty()).then_some((hosts, namespace)) }
    }

    /// Returns the overlay that applies to `instance`.
    ///
    /// The drain of a host is a row of its own, which also covers future instances. So every instance on that
    /// host gets the mark of a drain here, whether or not it has a stored overlay.
    fn of(self, instance: &Instance) -> Option<Cow<'a, Overlay>> {
        let stored = self.stored.and_then(|all| all.get(&instance.metadata_id()));
        match self.host_drains.and_then(|(all, namespace)| all.covering(namespace, &instance.ip)) {
            Some(drain) => {
                Some(Cow::Owned(Overlay { drain: Some(drain.since), ..stored.cloned().unwrap_or_default() }))
            }
            None => stored.map(Cow::Borrowed),
        }
    }
}

/// Returns the list entry for `instance` with its overlay, and without this member's corrections.
fn with_overlay(overlays: ServiceOverlays<'_>, instance: &Arc<Instance>) -> Listed {
    Listed::new(instance, overlays.of(instance).as_deref(), Corrections::NONE)
}

/// What this member knows about a service beyond the committed results of its checks.
///
/// Corrections apply to each snapshot, and are never stored in the draft.
#[derive(Clone, Copy)]
pub(in crate::naming) struct ListCorrections<'a> {
    /// How to show the instances whose published facts, such as a role, are outdated.
    pub masks: Option<&'a FactMasks>,
    /// The verdicts that this member has reached while it was disconnected from the majority.
    pub own_verdicts: Option<&'a OwnVerdicts>,
    /// The recorded primary, which overrules the health and the roles of the servers.
    pub primary: Option<&'a PrimaryRules<'a>>,
}

/// The list of a service as of its latest change, from which the next snapshot is made.
#[derive(Debug)]
pub(in crate::naming) struct ListDraft {
    pub instances: InstanceList,
    /// The addresses that several clients publish. Only one registration is listed for each, so its removal
    /// reveals another registration. `None` if no address is contested, as in most services.
    pub contested: Option<Box<InstanceList>>,
    /// The number of [dependent](is_dependent) instances. At 0, `change.rs` need not compare whole lists.
    pub dependents: usize,
}

/// Returns whether the other instances decide how `instance` is listed.
///
/// A failing instance is hidden only while another instance replaces it, and a newcomer is held back only
/// while another instance passes. See `calls.rs`.
pub(super) fn is_dependent(instance: &Listed) -> bool {
    !instance.healthy || instance.awaits_admission()
}

impl ListDraft {
    /// Builds a draft from all published instances. They must be in order of precedence, which decides the
    /// registration that is listed at a contested address.
    pub(in crate::naming) fn build<'a>(
        published: impl Iterator<Item = &'a Arc<Instance>>,
        overlays: ServiceOverlays<'_>,
    ) -> Self {
        let (instances, contested) =
            InstanceList::deduplicate(published.map(|instance| with_overlay(overlays, instance)).collect());
        let contested = (!contested.is_empty()).then(|| Box::new(contested));
        let dependents = instances.iter().filter(|instance| is_dependent(instance)).count();
        Self { instances, contested, dependents }
    }

    /// Returns the list for a snapshot: the draft with this member's corrections. The draft itself stays
    /// unchanged.
    pub(in crate::naming) fn corrected(
        &self,
        overlays: ServiceOverlays<'_>,
        ListCorrections { masks, own_verdicts, primary }: ListCorrections<'_>,
    ) -> InstanceList {
        let own =
            own_verdicts.map(|all| all.in_effect(&self.instances, self.dependents > 0)).unwrap_or_default();
        let mut list = self.instances.clone();
        let correct = |listed: &Listed| {
            let id = listed.metadata_id();
            let corrections = Corrections { mask: masks.and_then(|all| all.get(&id)).copied(), primary };
            let overlay = overlays.of(listed);
            if let Some(corrected) = listed.corrected(overlay.as_deref(), own.get(&*id).copied(), corrections)
            {
                list.put(listed.sort_key(), Some(corrected));
            }
        };
        // The recorded primary can affect every server. A mask or an own verdict affects only the instance
        // that it names.
        if primary.is_some() {
            self.instances.iter().for_each(correct);
        } else {
            let masked = masks.into_iter().flat_map(FactMasks::keys).map(String::as_str);
            masked.chain(own.keys().copied()).filter_map(|id| self.instances.get_by_id(id)).for_each(correct);
        }
        list
    }

    /// Returns whether any of `instances` is at a contested address.
    pub(in crate::naming) fn is_contested(&self, instances: &[Arc<Instance>]) -> bool {
        self.contested
            .as_ref()
            .is_some_and(|all| instances.iter().any(|one| all.get(one.sort_key()).is_some()))
    }

    /// Rebuilds the entries at the addresses of `changed`, and keeps all other entries. `published` has the
    /// service's published instances in order of precedence, as for [`Self::build`].
    pub(in crate::naming) fn repair<'a>(
        &mut self,
        changed: &InstanceList,
        published: impl Iterator<Item = &'a Arc<Instance>>,
        overlays: ServiceOverlays<'_>,
    ) {
        let part = Self::build(published.filter(|one| changed.get(one.sort_key()).is_some()), overlays);
        let now_contested = part.contested.unwrap_or_default();
        let mut contested = self.contested.take().unwrap_or_default();
        for key in changed.iter().map(|instance| instance.sort_key()) {
            self.instances.put(key, part.instances.get(key).cloned());
            contested.put(key, now_contested.get(key).cloned());
        }
        self.contested = (!contested.is_empty()).then_some(contested);
        self.dependents = self.instances.iter().filter(|instance| is_dependent(instance)).count();
    }

    /// Replaces the `removed` instances of one client by its `new` instances.
    ///
    /// Returns `false` if another client also publishes one of the addresses. The draft may then be half
    /// updated, and the caller must [repair](Self::repair) it.
    pub(in crate::naming) fn apply_change(
        &mut self,
        removed: &[Arc<Instance>],
        new: &[Arc<Instance>],
        overlays: ServiceOverlays<'_>,
    ) -> bool {
        let mut put = |changed: &Instance, removed: Option<&Arc<Instance>>, new: Option<&Arc<Instance>>| {
            let [removed, new] =
                [removed, new].map(|instance| instance.map(|instance| with_overlay(overlays, instance)));
            let [before, after] =
                [&removed, &new].map(|one| usize::from(one.as_ref().is_some_and(is_dependent)));
            self.dependents = (self.dependents + after).saturating_sub(before);
            // If the replaced entry is not this client's old instance, another client publishes the address
            // too.
            self.contested.as_ref().is_none_or(|all| all.get(changed.sort_key()).is_none())
                && self.instances.put(changed.sort_key(), new) == removed
        };
        match (removed, new) {
            ([removed], [new]) if removed.sort_key() == new.sort_key() => put(new, Some(removed), Some(new)),
            _ => {
                removed.iter().all(|instance| put(instance, Some(instance), None))
                    && new.iter().all(|instance| put(instance, None, Some(instance)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at((port, weight): (u16, u8)) -> Arc<Instance> {
        Arc::new(Instance { weight: weight.into(), ..Instance::new("127.0.0.1", port) })
    }

    fn stored(overlays: &Overlays) -> ServiceOverlays<'_> {
        ServiceOverlays { stored: Some(overlays), host_drains: None }
    }

    fn disabling(port: u16) -> Overlays {
        [(at((port, 0)).metadata_id(), Overlay { enabled: Some(false), ..Overlay::default() })].into()
    }

    proptest! {
           #[test]
           fn incremental_draft_equals_rebuilt_draft(
               steps in prop::collection::vec((0..4_usize, prop::collection::vec((0..8_u16, 0..2_u8), 0..3)), 0..40),
           ) {
               let (overlays, mut clients) = (disabling(3), vec![Vec::new(); 4]);
               let mut draft = ListDraft::build([].iter(), ServiceOverlays::default());
               for (client, new) in steps {
                   let removed = std::mem::replace(&mut clients[client], new.into_iter().map(at).collect());
                   let rebuilt = ListDraft::build(clients.iter().flatten(), stored(&overlays));
                   if !draft.apply_change(&removed, &clients[client], stored(&overlays)) {
                       let (changed, _) = InstanceList::deduplicate(
    removed.iter().chain(&clients[client]).cloned().map(Listed::from_rendered).collect());
                       draft.repair(&changed, clients.iter().flatten(), stored(&overlays));
                   }
                   prop_assert_eq!(&draft.instances, &rebuilt.instances);
                   prop_assert_eq!(&draft.contested, &rebuilt.contested);
               }
           }
       }

    #[test]
    fn a_repair_applies_a_changed_overlay_and_keeps_the_other_entries() {
        let all = [(1, 0), (1, 1), (2, 0)].map(at);
        let mut overlays = disabling(2);
        let mut draft = ListDraft::build(all.iter(), stored(&overlays));
        let other = draft.instances.get(all[2].sort_key()).unwrap().clone();
        overlays.extend(disabling(1));
        draft.repair(
            &[Listed::from_rendered(all[0].clone())].into_iter().collect(),
            all.iter(),
            stored(&overlays),
        );
        assert_eq!(draft.instances, ListDraft::build(all.iter(), stored(&overlays)).instances);
        assert!(Arc::ptr_eq(other.rendered(), draft.instances.get(other.sort_key()).unwrap().rendered()));
    }

    #[test]
    fn overlays_and_unrelated_duplicates_need_no_rebuild() {
        let (overlays, all) = (disabling(2), [(1, 0), (1, 1), (2, 0)].map(at));
        let mut draft = ListDraft::build(all.iter(), stored(&overlays));
        assert!(draft.apply_change(&all[2..], &[at((3, 0))], stored(&overlays)));
        assert!(!draft.apply_change(&all[..1], &[], stored(&overlays)));
    }
}
