//! Reads and replaces the check records of published instances.

use super::Registry;
use crate::base::ids::{ClientId, ServiceKey};
use crate::model::instance::Instance;
use crate::model::listed::Listed;
use crate::verdicts::check_state::CheckRecord;
use std::sync::Arc;

impl Registry {
    /// Returns the listed instance that a registration of `instance` replaces.
    pub(in crate::naming) fn find_listed(&self, key: &ServiceKey, instance: &Instance) -> Option<Listed> {
        let list = self.services.get(key).and_then(|service| {
            let published = service.snapshot.as_ref().map(|snapshot| &snapshot.instances);
            service.draft.as_ref().map(|draft| &draft.instances).or(published)
        });
        match list {
            Some(list) => list.get(instance.sort_key()).cloned(),
            None => {
                let known =
                    self.last_known.instances(key).find(|known| known.sort_key() == instance.sort_key());
                known.cloned().map(Listed::from_rendered)
            }
        }
    }

    /// Returns an equal record that is in use, if there is a recent one. Most instances have the same.
    pub(in crate::naming) fn share_record(&mut self, record: CheckRecord) -> CheckRecord {
        if let Some(known) = self.recent_records.iter().find(|known| **known == record) {
            return known.clone();
        }
        if record.registration.is_none() {
            self.recent_records.rotate_right(1);
            self.recent_records[0] = record.clone();
        }
        record
    }

    /// Sets the record of the instance at `position` in a publication, and returns whether it has changed.
    pub(in crate::naming) fn set_record(
        &mut self,
        client: &ClientId,
        key: &ServiceKey,
        position: usize,
        check: CheckRecord,
    ) -> bool {
        let slot = self.publication(client, key).and_then(|one| one.instances.get_mut(position));
        let Some(slot) = slot.filter(|instance| instance.check != check) else { return false };
        let new = Arc::new(Instance { check, ..Instance::clone(slot) });
        let previous = std::mem::replace(slot, new.clone());
        self.changed_records.insert(key.clone());
        self.update_draft(key, &[previous], &[new]);
        true
    }
}
