//! The latest calls of a filter or a validator. They stay in memory, because they change too often to be
//! stored.

use super::KeptCall;
use crate::call_input::CallInput;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum number of recent calls per plugin.
const MAX_RECENT_CALLS: usize = 128;

/// The latest call on each subject, oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentCalls(Mutex<VecDeque<(u64, Arc<KeptCall>)>>);

impl RecentCalls {
    /// Adds a call, instead of an earlier one with the same hash of its subject.
    pub(super) fn push(&self, subject: u64, call: KeptCall) {
        let mut calls = self.0.lock();
        let oldest = (calls.len() >= MAX_RECENT_CALLS).then_some(0);
        let replaced = calls.iter().position(|(known, _)| *known == subject).or(oldest);
        let replaced = replaced.and_then(|at| calls.remove(at));
        calls.push_back((subject, Arc::new(call)));
        // Freeing a long list must not hold up other calls.
        drop(calls);
        drop(replaced);
    }

    /// Returns the calls, newest first.
    pub(super) fn all(&self) -> Vec<Arc<KeptCall>> {
        self.0.lock().iter().rev().map(|(_, call)| call.clone()).collect()
    }

    pub(super) fn forget(&self, is_stale: impl Fn(&CallInput) -> bool) {
        self.0.lock().retain(|(_, call)| !is_stale(&call.input));
    }
}
