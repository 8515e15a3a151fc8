//! Incremental construction of a service's next instance list.
//!
//! A change costs the same in a service of any size, with any overlays. The list is rebuilt only when the
//! change alone does not determine the result.

use super::instances::Instances;
use crate::instance::{Instance, Overlay};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A service's overlays, by [`Instance::metadata_id`].
pub(super) type Overlays = BTreeMap<String, Overlay>;

/// Returns `instance` with its overlay applied.
pub(super) fn seen(overlays: Option<&Overlays>, instance: &Arc<Instance>) -> Arc<Instance> {
    let overlay = overlays.and_then(|all| all.get(&instance.metadata_id()));
    overlay.map_or_else(|| instance.clone(), |overlay| Arc::new(overlay.apply(instance)))
}

/// The last published list with the changes since then.
#[derive(Debug)]
pub(super) struct Draft {
    pub instances: Instances,
    /// Addresses that several clients publish. Only one instance is shown, so a change may reveal another.
    pub contested: Instances,
    /// Overlays whose instance was added (`true`) or removed since the last snapshot.
    pub moved: BTreeMap<String, bool>,
}

impl Draft {
    /// Builds a draft from all published instances, in order of precedence.
    pub(super) fn of<'a>(
        published: impl Iterator<Item = &'a Arc<Instance>>,
        overlays: Option<&Overlays>,
    ) -> Self {
        let (instances, contested) = Instances::of(published.map(|one| seen(overlays, one)).collect());
        Self { instances, contested, moved: BTreeMap::new() }
    }

    /// Returns whether another client also publishes one of `instances`.
    pub(super) fn is_contested(&self, instances: &[Arc<Instance>]) -> bool {
        instances.iter().any(|one| self.contested.get(one.place()).is_some())
    }

    /// Replaces a client's instances. Returns `false` if other clients are affected; the draft must then be
    /// rebuilt.
    pub(super) fn follow(
        &mut self,
        gone: &[Arc<Instance>],
        new: &[Arc<Instance>],
        overlays: Option<&Overlays>,
    ) -> bool {
        let mut put = |at: &Instance, gone: Option<&Arc<Instance>>, new: Option<&Arc<Instance>>| {
            if let Some((id, _)) = overlays.and_then(|all| all.get_key_value(&at.metadata_id())) {
                self.moved.insert(id.clone(), new.is_some());
            }
            let [gone, new] = [gone, new].map(|one| one.map(|one| seen(overlays, one)));
            self.contested.get(at.place()).is_none() && self.instances.put(at.place(), new) == gone
        };
        match (gone, new) {
            ([gone], [new]) if gone.place() == new.place() => put(new, Some(gone), Some(new)),
            _ => {
                gone.iter().all(|one| put(one, Some(one), None))
                    && new.iter().all(|one| put(one, None, Some(one)))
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
        fn a_draft_that_followed_equals_one_that_is_made_anew(
            steps in prop::collection::vec((0..4_usize, prop::collection::vec((0..8_u16, 0..2_u8), 0..3)), 0..40),
        ) {
            let (overlays, mut clients) = (disabling(3), vec![Vec::new(); 4]);
            let mut draft = Draft::of([].iter(), None);
            for (client, new) in steps {
                let gone = std::mem::replace(&mut clients[client], new.into_iter().map(at).collect());
                let anew = Draft::of(clients.iter().flatten(), Some(&overlays));
                if draft.follow(&gone, &clients[client], Some(&overlays)) {
                    prop_assert_eq!(&draft.instances, &anew.instances);
                } else {
                    draft = anew;
                }
            }
        }
    }

    #[test]
    fn neither_overlays_nor_twins_elsewhere_make_the_list_anew() {
        let (overlays, all) = (disabling(2), [(1, 0), (1, 1), (2, 0)].map(at));
        let mut draft = Draft::of(all.iter(), Some(&overlays));
        assert!(draft.follow(&all[2..], &[at((3, 0))], Some(&overlays)));
        assert_eq!(draft.moved, [(all[2].metadata_id(), false)].into());
        assert!(!draft.follow(&all[..1], &[], Some(&overlays)));
    }
}
