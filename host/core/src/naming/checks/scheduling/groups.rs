//! An index of the targets whose probes would be equal, such as the 40 interfaces of one provider.
//!
//! `sharing` decides which targets of a group share a probe. `ResolvedCheck::group_key` says what must be
//! equal.

use crate::base::hash::HashMap;
use crate::base::time::Millis;
use crate::naming::checks::selection::GroupKey;
use crate::naming::{MAX_STEP_ITEMS, TargetId};
use std::collections::BTreeSet;

/// At least two targets with the same key.
#[derive(Debug)]
pub(super) struct ProbeGroup {
    members: BTreeSet<TargetId>,
    /// Whether the latest result held for all targets of the group (`ProbeReport::is_shareable`). That is
    /// assumed before the first result.
    pub is_shareable: bool,
    /// The start of the latest shared probe.
    pub last_start: Option<Millis>,
}

impl ProbeGroup {
    /// Returns as many of the group's targets other than `id` as one step handles.
    pub(super) fn others(&self, id: TargetId) -> impl Iterator<Item = TargetId> {
        let all = self.members.range(id..).chain(self.members.range(..id));
        all.copied().filter(move |other| *other != id).take(MAX_STEP_ITEMS)
    }
}

#[derive(Debug, Default)]
pub(super) struct ProbeGroups {
    /// Targets that are alone with their key. They need no allocated group, and their probes do not read this
    /// map.
    single: HashMap<GroupKey, TargetId>,
    groups: HashMap<GroupKey, ProbeGroup>,
}

impl ProbeGroups {
    pub(super) fn insert(&mut self, key: GroupKey, id: TargetId) {
        if let Some(group) = self.groups.get_mut(&key) {
            group.members.insert(id);
        } else if let Some(first) = self.single.remove(&key) {
            let members = [first, id].into();
            self.groups.insert(key, ProbeGroup { members, is_shareable: true, last_start: None });
        } else {
            self.single.insert(key, id);
        }
    }

    pub(super) fn remove(&mut self, key: GroupKey, id: TargetId) {
        let Some(group) = self.groups.get_mut(&key) else {
            self.single.remove(&key);
            return;
        };
        group.members.remove(&id);
        if group.members.len() == 1 {
            self.single.extend(group.members.first().map(|last| (key, *last)));
            self.groups.remove(&key);
        }
    }

    /// Returns the group, unless its targets are probed separately.
    pub(super) fn sharing(&self, key: GroupKey) -> Option<&ProbeGroup> {
        self.groups.get(&key).filter(|group| group.is_shareable)
    }

    pub(super) fn get_mut(&mut self, key: GroupKey) -> Option<&mut ProbeGroup> {
        self.groups.get_mut(&key)
    }

    /// Returns a target with which a new target would share its probes.
    pub(super) fn any_member(&self, key: GroupKey) -> Option<TargetId> {
        self.single.get(&key).or_else(|| self.sharing(key)?.members.first()).copied()
    }
}
