//! Changes that a Go or Python client may have forgotten.
//!
//! Both SDKs mark a configuration as current even if a notification has arrived meanwhile: Go after a listen
//! response that does not name it, and Python after fetching it. The client would then keep the old content
//! until its full check, five minutes later. So a change counts as known only once a listen request or
//! response has named it.

use super::MAX_NOTIFY_ATTEMPTS;
use arcstr::ArcStr;
use muster_core::config::ConfigKey;
use std::collections::HashMap;

/// Maximum reminders per round. One is enough if the client still listens to its configuration.
const MAX_REMINDERS: usize = 100;

/// The unconfirmed changes of one connection, each with the client's spelling of the tenant.
#[derive(Default)]
pub(super) struct UnconfirmedChanges {
    changes: HashMap<ConfigKey, Option<ArcStr>>,
    /// Rounds since the last change.
    rounds: u8,
}

impl UnconfirmedChanges {
    pub(super) fn are_needed_by(agent: &str) -> bool {
        agent.starts_with("Nacos-Go-Client") || agent.starts_with("Nacos-Python-Client")
    }

    pub(super) fn insert(&mut self, key: ConfigKey, tenant: Option<ArcStr>) {
        self.changes.insert(key, tenant);
        self.rounds = 0;
    }

    pub(super) fn remove(&mut self, key: &ConfigKey) {
        self.changes.remove(key);
    }

    pub(super) fn take(&mut self) -> HashMap<ConfigKey, Option<ArcStr>> {
        std::mem::take(&mut self.changes)
    }

    /// Starts a round, and returns the changes to notify again.
    /// The first round leaves the client time to react.
    pub(super) fn next_round(&mut self) -> Vec<(ConfigKey, Option<ArcStr>)> {
        self.rounds = self.rounds.saturating_add(1);
        let count = if (2..=MAX_NOTIFY_ATTEMPTS).contains(&self.rounds) { MAX_REMINDERS } else { 0 };
        self.changes.iter().take(count).map(|(key, tenant)| (key.clone(), tenant.clone())).collect()
    }
}
