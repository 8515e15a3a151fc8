//! A request's changes to the settings of a check. Rules for new values never apply to stored ones.

use muster_core::verdicts::plugin::Settings;
use std::collections::BTreeSet;

/// The occasion of a validation. The default is that of settings that are in use already.
#[derive(Clone, Debug, Default)]
pub struct SettingsChange {
    new_keys: BTreeSet<String>,
    older_release: Option<&'static str>,
}

impl SettingsChange {
    /// Describes a request that replaces `stored`. During an upgrade, other members may run `older_release`.
    pub fn new(requested: &Settings, stored: Option<&Settings>, older_release: Option<&'static str>) -> Self {
        let is_new = |key: &&String| stored.and_then(|stored| stored.get(*key)) != requested.get(*key);
        Self { new_keys: requested.keys().filter(is_new).cloned().collect(), older_release }
    }

    pub(crate) fn is_new(&self, key: &str) -> bool {
        self.new_keys.contains(key)
    }

    pub(crate) fn has_member_before(&self, release: &str) -> bool {
        // No member is known to have a release that cannot be read.
        let number = |part: &str| part.parse().unwrap_or(u32::MAX);
        self.older_release
            .is_some_and(|older| older.split('.').map(number).lt(release.split('.').map(number)))
    }
}
