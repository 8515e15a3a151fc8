//! The reasons of health transitions. Only one member runs a check; the others learn its verdict from the
//! health log entry that is committed with the transition.

use crate::access::audit::{AuditEntry, CONFIRMED_BY_MEMBERS, ResourceChange, instance_resource};
use crate::base::hash::HashMap;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Instance;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

/// Time after which a reason is dropped if its transition was not observed.
const MAX_AGE: Millis = Millis::from_secs(30);
const MAX_PENDING: usize = 100_000;

/// A code and a message, separated by a space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason(ArcStr);

impl Reason {
    /// Creates a reason. `code` contains no space, and may be empty.
    pub fn new(code: &str, message: &str) -> Self {
        Self([code, message].join(" ").into())
    }

    /// Returns the new health and its reason from an item of the health log.
    pub(crate) fn of_transition(change: &ResourceChange) -> Option<(bool, Self)> {
        let field = |name: &str| change.fields.iter().find(|field| &*field.name == name);
        let reason = match &*field("because")?.after {
            CONFIRMED_BY_MEMBERS => Self::new("", CONFIRMED_BY_MEMBERS),
            text => Self(text.into()),
        };
        Some((&*field("healthy")?.after == "true", reason))
    }

    /// Returns the code, which may be empty.
    pub fn code(&self) -> &str {
        self.0.split_once(' ').map_or(&self.0, |(code, _)| code)
    }

    /// Returns the message, which may be empty.
    pub fn message(&self) -> &str {
        self.0.split_once(' ').map_or("", |(_, message)| message)
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [("code", self.code()), ("message", self.message())].into_iter().filter(|(_, text)| !text.is_empty())
    }

    pub(super) fn size(&self) -> usize {
        self.0.len()
    }
}

/// Reasons whose transitions have not been observed yet.
#[derive(Debug, Default)]
pub struct CheckReasons(HashMap<(Box<str>, bool), (Millis, Reason)>);

impl CheckReasons {
    /// Stores the reasons in an entry of the health log.
    pub fn record(&mut self, now: Millis, entry: &AuditEntry) {
        for change in entry.changes.iter().take(MAX_PENDING.saturating_sub(self.0.len())) {
            if let Some((healthy, reason)) = Reason::of_transition(change) {
                self.0.insert((change.resource.clone(), healthy), (now, reason));
            }
        }
    }

    /// Removes and returns the reason for the current health of `instance`, if a check caused it.
    pub fn take(&mut self, service: &ServiceKey, instance: &Instance) -> Option<Reason> {
        if self.0.is_empty() {
            return None;
        }
        let resource = instance_resource(service, &instance.address());
        self.0.remove(&(resource, instance.healthy)).map(|(_, reason)| reason)
    }

    /// Drops old reasons.
    pub fn expire(&mut self, now: Millis) {
        self.0.retain(|_, (at, _)| now.since(*at) < MAX_AGE);
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
    }
}
