//! Incremental construction of a service's next instance list.
//!
//! A change costs the same in a service of any size, with any overlays. The list is rebuilt only when the
//! change alone does not determine the result.

use super::instances::InstanceList;
use crate::facts;
use crate::instance::{Instance, Overlay};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A service's overlays, by [`Instance::metadata_id`].
pub(super) type Overlays = BTreeMap<String, Overlay>;

/// Returns `instance` with its overlay applied.
pub(super) fn with_overlay(overlays: Option<&Overlays>, instance: &Arc<Instance>) -> Arc<Instance> {
    match overlays.and_then(|all| all.get(&instance.metadata_id())) {
        Some(overlay) => Arc::new(overlay.apply(instance)),
        None if facts::has_reserved(&instance.metadata) => Arc::new(Overlay::default().apply(instance)),
        None => instance.clone(),
    }
}

/// The last published list with the changes since then.
#[derive(Debug)]
pub(super) struct ListDraft {
    pub instances: InstanceList,
    /// Addresses that several clients publish. Only one instance is shown, so a change may reveal another.
    /// `None` if there are none, as in most services.
    pub contested: Option<Box<InstanceList>>,
    /// The number of instances whose listing depends on the check records of the others.
    pub dependents: usize,
}

fn is_dependent(instance: &Instance) -> bool {
    !instance.healthy || instance.check.awaits_readiness()
}

impl ListDraft {
    /// Builds a draft from all published instances, in order of precedence.
    pub(super) fn build<'a>(
        published: impl Iterator<Item = &'a Arc<Instance>>,
        overlays: Option<&Overlays>,
    ) -> Self {
        let (instances, contested) =
            InstanceList::deduplicate(published.map(|instance| with_overlay(overlays, instance)).collect());
        let contested = (!contested.is_empty()).then(|| Box::new(contested));
        let dependents = instances.iter().filter(|instance| is_dependent(instance)).count();
        Self { instances, contested, dependents }
    }

    /// Returns whether another client also publishes one of `instances`.
    pub(super) fn is_contested(&self, instances: &[Arc<Instance>]) -> bool {
        self.contested
            .as_ref()
            .is_some_and(|all| instances.iter().any(|one| all.get(one.sort_key()).is_some()))
    }

    /// Lists the instances `ids` with their current overlays. Returns `false` unless exactly one client
    /// publishes each; the draft must then be rebuilt.
    pub(super) fn apply_overlays<'a>(
        &mut self,
        ids: &[String],
        mut published: impl Iterator<Item = &'a Arc<Instance>>,
        overlays: Option<&Overlays>,
    ) -> bool {
        let listed: Option<Vec<_>> = ids.iter().map(|id| self.instances.get_by_id(id).cloned()).collect();
        let Some(listed) = listed.filter(|listed| !self.is_contested(listed)) else { return false };
        let mut keys: BTreeSet<_> = listed.iter().map(|instance| instance.sort_key()).collect();
        while !keys.is_empty() {
            let Some(instance) = published.find(|&one| keys.remove(&one.sort_key())) else { return false };
            let new = with_overlay(overlays, instance);
            self.dependents += usize::from(is_dependent(&new));
            let old = self.instances.put(instance.sort_key(), Some(new));
            self.dependents -= usize::from(old.as_deref().is_some_and(is_dependent));
        }
        true
    }

    /// Replaces a client's instances. Returns `false` if other clients are affected; the draft must then be
    /// rebuilt.
    pub(super) fn apply_change(
        &mut self,
        removed: &[Arc<Instance>],
        new: &[Arc<Instance>],
        overlays: Option<&Overlays>,
    ) -> bool {
        let mut put = |changed: &Instance, removed: Option<&Arc<Instance>>, new: Option<&Arc<Instance>>| {
            let [removed, new] =
                [removed, new].map(|instance| instance.map(|instance| with_overlay(overlays, instance)));
            let [before, after] =
                [&removed, &new].map(|one| usize::from(one.as_deref().is_some_and(is_dependent)));
            self.dependents = (self.dependents + after).saturating_sub(before);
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

    fn disabling(port: u16) -> Overlays {
        [(at((port, 0)).metadata_id(), Overlay { enabled: Some(false), ..Overlay::default() })].into()
    }

    proptest! {
        #[test]
        fn incremental_draft_equals_rebuilt_draft(
            steps in prop::collection::vec((0..4_usize, prop::collection::vec((0..8_u16, 0..2_u8), 0..3)), 0..40),
        ) {
            let (overlays, mut clients) = (disabling(3), vec![Vec::new(); 4]);
            let mut draft = ListDraft::build([].iter(), None);
            for (client, new) in steps {
                let removed = std::mem::replace(&mut clients[client], new.into_iter().map(at).collect());
                let rebuilt = ListDraft::build(clients.iter().flatten(), Some(&overlays));
                if draft.apply_change(&removed, &clients[client], Some(&overlays)) {
                    prop_assert_eq!(&draft.instances, &rebuilt.instances);
                } else {
                    draft = rebuilt;
                }
            }
        }
    }

    #[test]
    fn changed_overlay_needs_a_rebuild_only_for_a_contested_or_absent_instance() {
        let all = [(1, 0), (1, 1), (2, 0)].map(at);
        let id = |port| [at((port, 0)).metadata_id()];
        let mut draft = ListDraft::build(all.iter(), None);
        for overlays in [Some(&disabling(2)), None] {
            assert!(draft.apply_overlays(&id(2), all.iter(), overlays));
            assert_eq!(draft.instances, ListDraft::build(all.iter(), overlays).instances);
        }
        assert!(!draft.apply_overlays(&id(1), all.iter(), None));
        assert!(!draft.apply_overlays(&id(3), all.iter(), None));
    }

    #[test]
    fn overlays_and_unrelated_duplicates_need_no_rebuild() {
        let (overlays, all) = (disabling(2), [(1, 0), (1, 1), (2, 0)].map(at));
        let mut draft = ListDraft::build(all.iter(), Some(&overlays));
        assert!(draft.apply_change(&all[2..], &[at((3, 0))], Some(&overlays)));
        assert!(!draft.apply_change(&all[..1], &[], Some(&overlays)));
    }
}
