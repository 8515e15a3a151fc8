//! The subjects on which members can differ.

use crate::base::time::Millis;

/// Minimum duration of a difference. Anti-entropy runs twice in this time.
pub const SETTLE_TIME: Millis = Millis::from_secs(10);

/// The subject of a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Topic {
    /// The member list lacks a member that others list.
    MemberList,
    /// The member has no contact with one that it lists.
    Contact,
    /// The voters of the Raft group.
    Voters,
    /// The applied log entries.
    DurableData,
    /// The ephemeral instances.
    EphemeralData,
    /// The last-known instances.
    LastKnown,
    /// The wall clock.
    Clock,
    /// The active plugin versions.
    Plugins,
    /// The settings that must be equal.
    Settings,
    /// The member's notes are missing or incomplete.
    Unknown,
}

impl Topic {
    /// All topics.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// Returns the name used in metrics and events.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Returns whether a difference was seen, rather than nothing could be compared.
    pub const fn is_observed(self) -> bool {
        !matches!(self, Self::Unknown)
    }
}

/// A difference in one round of notes.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) topic: Topic,
    pub(super) member: String,
    pub(super) detail: String,
    /// For how long every round must show it.
    pub(super) settle_time: Millis,
}

impl Observation {
    /// Creates an observation that may be a change in progress.
    pub(super) fn tentative(topic: Topic, member: &str, detail: impl Into<String>) -> Self {
        Self { topic, member: member.to_owned(), detail: detail.into(), settle_time: SETTLE_TIME }
    }

    /// Creates an observation that is reported at once.
    pub(super) fn certain(topic: Topic, member: &str, detail: impl Into<String>) -> Self {
        Self { settle_time: Millis(0), ..Self::tentative(topic, member, detail) }
    }
}
