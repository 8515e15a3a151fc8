//! Applies changed overlays to a service's list. In an outage, a rebuild for each would take most of the CPU.

use super::Registry;
use crate::ids::ServiceKey;

impl Registry {
    /// Notes that the overlay `id` changes in this step.
    pub(in crate::naming) fn note_overlay_change(&mut self, key: &ServiceKey, id: &str) {
        if self.services.get(key).is_some_and(|service| service.draft.is_some()) {
            self.changed_overlays.entry(key.clone()).or_default().push(id.to_owned());
        }
    }

    /// Updates the draft with the noted overlays, or drops it if it has to be rebuilt.
    pub(in crate::naming) fn apply_overlay_changes(&mut self, key: &ServiceKey) {
        let Some(ids) = self.changed_overlays.remove(key) else { return };
        let Some(service) = self.services.get_mut(key) else { return };
        let Some(mut draft) = service.draft.take() else { return };
        if draft.apply_overlays(&ids, service.instances(), self.overlays.get(key)) {
            service.draft = Some(draft);
        }
    }
}
