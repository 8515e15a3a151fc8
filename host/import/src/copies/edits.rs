//! Tells the values that an operator has set for a copy in Nacos from those that were there before. No I/O.
//!
//! Nacos lists a copy with the stored values of its address on top, and does not say when they were set. So a
//! value is an *edit* if Nacos began to show it although the link did not write it. Any other value that
//! hides a written one is a leftover, which the link replaces. A drain is the exception, because it must
//! outlast the restart that it is made for: the link ends one only after a drain has ended on Muster.

use crate::source::Instance;

/// The values that Nacos has shown for a copy, other than edits.
#[derive(Debug)]
pub(super) struct KnownValues(pub Instance);

impl KnownValues {
    /// Takes the values in which `listed` agrees with `written`.
    pub(super) fn confirm(&mut self, written: &Instance, listed: &Instance) {
        if listed.weight == written.weight {
            self.0.weight = listed.weight;
        }
        if listed.enabled == written.enabled {
            self.0.enabled = listed.enabled;
        }
        let mut metadata = listed.metadata.clone();
        metadata.retain(|key, value| !self.is_edited_key(written, key, value));
        self.0.metadata = metadata;
    }

    fn is_edited_key(&self, written: &Instance, key: &str, value: &str) -> bool {
        [&self.0, written].iter().all(|other| other.metadata.get(key).is_none_or(|known| known != value))
    }

    /// Returns the overrides that Nacos should have: the edits, and otherwise the written weight and flag.
    pub(super) fn overrides(&self, written: &Instance, listed: &Instance, may_undrain: bool) -> Instance {
        let mut overrides = listed.clone();
        let replaces_weight = if listed.weight == 0.0 { may_undrain } else { listed.weight == self.0.weight };
        if replaces_weight {
            overrides.weight = written.weight;
        }
        let replaces_flag = if listed.enabled { self.0.enabled } else { may_undrain };
        if replaces_flag {
            overrides.enabled = written.enabled;
        }
        overrides.metadata.retain(|key, value| self.is_edited_key(written, key, value));
        overrides
    }
}

/// Returns whether consumers send an instance no requests.
pub(super) fn is_drained(instance: &Instance) -> bool {
    !instance.enabled || instance.weight == 0.0
}

/// Returns how Nacos lists `written` with `overrides` on top.
pub(super) fn overlaid(written: &Instance, overrides: Instance) -> Instance {
    let metadata = written.metadata.clone().into_iter().chain(overrides.metadata).collect();
    Instance { metadata, ..overrides }
}

/// Returns whether two instances differ in a value that operators can set.
pub(super) fn differ(left: &Instance, right: &Instance) -> bool {
    (left.weight, left.enabled, &left.metadata) != (right.weight, right.enabled, &right.metadata)
}
