//! Lists single instances again, after a change of their overlay or of one of their several clients.
//!
//! In an outage, both happen to many instances. A rebuild for each would take most of the CPU.

use super::Registry;
use crate::base::ids::ServiceKey;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::Listed;
use crate::naming::lists::draft::{ListDraft, ServiceOverlays};
use std::sync::Arc;

/// A draft that is right except at the keys of `changed`.
#[derive(Debug)]
pub(super) struct OutdatedDraft {
    draft: ListDraft,
    changed: InstanceList,
}

impl Registry {
    /// Sets the draft aside until [`Self::repair_draft`] has listed `changed` again.
    pub(super) fn outdate_draft<'a>(
        &mut self,
        key: &ServiceKey,
        changed: impl IntoIterator<Item = &'a Arc<Instance>>,
    ) {
        if let Some(draft) = self.services.get_mut(key).and_then(|service| service.draft.take()) {
            self.outdated_drafts
                .insert(key.clone(), OutdatedDraft { draft, changed: InstanceList::default() });
        }
        let Some(outdated) = self.outdated_drafts.get_mut(key) else { return };
        for instance in changed {
            outdated.changed.put(instance.sort_key(), Some(Listed::from_rendered(instance.clone())));
        }
    }

    fn latest_draft(&self, key: &ServiceKey) -> Option<&ListDraft> {
        self.services.get(key)?.draft.as_ref().or_else(|| Some(&self.outdated_drafts.get(key)?.draft))
    }

    /// Notes that the overlay `id` changes in this step.
    pub(in crate::naming) fn note_overlay_change(&mut self, key: &ServiceKey, id: &str) {
        if self.latest_draft(key).is_some() {
            self.changed_overlays.entry(key.clone()).or_default().push(id.to_owned());
        }
    }

    /// Brings the draft up to date, unless it has to be rebuilt.
    pub(in crate::naming) fn repair_draft(&mut self, key: &ServiceKey) {
        for id in self.changed_overlays.remove(key).unwrap_or_default() {
            match self.latest_draft(key).and_then(|draft| draft.instances.get_by_id(&id)).cloned() {
                Some(listed) => self.outdate_draft(key, [listed.rendered()]),
                // A rebuild finds out whether the overlay is an orphan.
                None => self.invalidate_draft(key),
            }
        }
        let Some(OutdatedDraft { mut draft, changed }) = self.outdated_drafts.remove(key) else { return };
        let Some(service) = self.services.get_mut(key) else { return };
        let overlays = self.overlays.get(key);
        let is_changed = |instance: &Arc<Instance>| changed.get(instance.sort_key()).is_some();
        let mut publications: Vec<_> =
            service.publications.iter().filter(|(_, one)| one.instances.iter().any(is_changed)).collect();
        publications.sort_unstable_by_key(|(client, publication)| publication.rank(client));
        let published = publications.into_iter().flat_map(|(_, publication)| publication.instances.iter());
        let last_known = self.last_known.instances(key).filter(|_| service.ephemeral);
        let committed = ServiceOverlays::new(overlays, &self.host_drains, key.namespace());
        draft.repair(&changed, published.chain(last_known), committed);

        let presence = self.overlay_presence.entry(key.clone()).or_default();
        let is_listed = |instance: &Instance| draft.instances.get(instance.sort_key()).is_some();
        presence.extend(changed.iter().map(|instance| (instance.metadata_id(), is_listed(instance))));
        presence.retain(|id, _| overlays.is_some_and(|overlays| overlays.contains_key(id)));
        service.draft = Some(draft);
    }
}
