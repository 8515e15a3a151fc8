//! In-memory index of proposals.

use muster_core::config::{ConfigKey, MAX_PROPOSALS, Proposal};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The latest proposal of each configuration that has one.
#[derive(Debug, Default)]
pub struct ProposalIndex(RwLock<BTreeMap<ConfigKey, Arc<Proposal>>>);

impl ProposalIndex {
    pub(crate) fn set(&self, key: ConfigKey, proposal: Option<Proposal>) {
        match proposal {
            Some(proposal) => self.0.write().insert(key, Arc::new(proposal)),
            None => self.0.write().remove(&key),
        };
    }

    /// Returns the latest proposal for `key`, which may be decided.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Proposal>> {
        self.0.read().get(key).cloned()
    }

    /// Returns the undecided proposals, in the order of their keys.
    pub(crate) fn waiting(&self) -> Vec<(ConfigKey, Arc<Proposal>)> {
        let all = self.0.read();
        let waiting = all.iter().filter(|(_, proposal)| proposal.decision.is_none());
        waiting.map(|(key, proposal)| (key.clone(), proposal.clone())).collect()
    }

    /// Returns one of the oldest decided proposals if too many are retained. It is chosen at random, so that
    /// concurrent writes remove different ones.
    pub(crate) fn evictable(&self) -> Option<ConfigKey> {
        let all = self.0.read();
        let mut decided: Vec<_> =
            all.iter().filter_map(|(key, proposal)| Some((proposal.decision.as_ref()?.at, key))).collect();
        let excess = decided.len().checked_sub(MAX_PROPOSALS)?;
        decided.sort_unstable();
        decided.get(rand::random_range(0..=excess)).map(|(_, key)| (*key).clone())
    }
}
