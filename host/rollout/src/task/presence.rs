//! Finds out whether this node has a plugin where it needs it, for status.

use super::RolloutTask;
use crate::package::VersionOrigin;
use crate::plugins::PluginIdentity;
use crate::selection::named_plugins;
use crate::status::PluginPresence;
use muster_core::Millis;
use muster_core::rollout::DesiredPlugin;
use muster_core::verdicts::plugin::PluginKind;

/// Intervals between two searches for a plugin's users, each of which reads all services.
const USAGE_INTERVAL: Millis = Millis::from_secs(10);
const USAGE_INTERVAL_WHILE_ABSENT: Millis = Millis(500);

impl RolloutTask {
    pub(super) fn update_presence(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let is_absent = self.active(identity).is_none();
        // The settings in use do not follow a switch of the lookup.
        let is_needed_at_start = match identity.0 {
            PluginKind::MemberLookup => self.is_lookup(identity),
            _ => named_plugins(&self.context.settings.load()).any(|(_, named)| named == *identity),
        };
        let is_from_directory = row.active_id().is_some_and(|active| {
            let files = self.store.get(identity).and_then(|entry| entry.files(&active));
            row.is_shared(&active) || files.is_some_and(|files| files.origin == VersionOrigin::Directory)
        });
        let is_settled = row.active.is_some() && row.candidate.is_none();
        let plugin = self.plugin(identity);
        let file = plugin.file.clone();
        let is_expected = row.in_use().next().is_some() && plugin.obstacle.is_none();
        let is_arriving = is_absent && (plugin.candidate.is_some() || is_expected);
        let lacks_active_file = file.as_ref().map(|file| file.id()) != row.active_id();
        let presence = PluginPresence {
            is_arriving,
            is_missing: is_absent
                && row.active.is_some()
                && self.is_used(identity, USAGE_INTERVAL_WHILE_ABSENT),
            is_abandoned: is_settled
                && is_from_directory
                && file.is_none()
                && !self.is_used(identity, USAGE_INTERVAL),
            needs_copy: is_settled && is_needed_at_start && self.has_directory && lacks_active_file,
        };
        self.plugin(identity).presence = presence;
    }

    fn is_used(&mut self, identity: &PluginIdentity, max_age: Millis) -> bool {
        let now = self.context.clock.now();
        if let Some((_, is_used)) = self.plugin(identity).usage.filter(|(at, _)| now.since(*at) < max_age) {
            return is_used;
        }
        let is_used = !self.users(identity).settings.is_empty();
        self.plugin(identity).usage = Some((now, is_used));
        is_used
    }
}
