//! The cases in which an invariant need not hold. Each is a limit that the reference states, and each ends.

use super::World;
use super::invariants::{Invariant, assert_invariant};

/// The time after the repair of the network within which every rule holds again.
pub(super) const RECOVERS_WITHIN: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exemption {
    /// A member misses heartbeats, writes and verdicts in a partition, a freeze or under packet loss. It ends
    /// [`RECOVERS_WITHIN`] after the last lost or late message.
    LostMessages,
    /// Writes cross a broken link only by anti-entropy. It ends [`RECOVERS_WITHIN`] after the repair.
    BrokenLink,
    /// Ephemeral writes are acknowledged before they are replicated. It ends with the client's next heartbeat,
    /// or when the instance expires.
    WriteLostInACrash,
    /// A member's saved lists are its own. It ends with that member's restart hold.
    SavedLists,
    /// The others have forgotten the removals that a member has missed. It ends when that member has reloaded.
    LongAbsence,
    /// An empty list is not pushed. It ends with that member's restart hold.
    RestartHold,
    /// The subscriber drops the list of its new member as older. It ends when that list changes.
    SlowerClock,
    /// A new process cannot be told from a client that reconnects. It ends when the failure is detected.
    ReusedAddress,
    /// A newcomer's record names another check than its member has, because the binding has changed or a member
    /// lags. It ends when the failure is detected.
    ChangedBinding,
    /// A member that reaches no target carries a failure over from a wrong check to the right one. It ends when
    /// the others have outvoted it.
    MemberWithoutRoutes,
}

impl Exemption {
    /// Returns its case in the table "When a list can be wrong" of `limits.md`.
    pub(crate) const fn case(self) -> &'static str {
        match self {
            Self::LostMessages => "lost messages",
            Self::BrokenLink => "a broken link",
            Self::WriteLostInACrash => "a crash",
            Self::SavedLists => "a start with saved lists",
            Self::LongAbsence => "a long absence",
            Self::RestartHold => "a start without saved lists",
            Self::SlowerClock => "a slower clock",
            Self::ReusedAddress => "a reused address",
            Self::ChangedBinding => "a changed binding",
            Self::MemberWithoutRoutes => "a member that reaches no instance",
        }
    }
}

/// When each kind of fault was last in effect.
#[derive(Default)]
pub(super) struct FaultTimes {
    /// It lies in the future while a late message is under way.
    pub(super) lost_message: Option<u64>,
    broken_link: Option<u64>,
    /// When a member last became ready.
    pub(super) start: u64,
}

impl World {
    /// Asserts an invariant, unless a network fault or one of the `cases` that apply exempts it.
    #[track_caller]
    pub(super) fn assert_unless_exempt(
        &self,
        invariant: Invariant,
        holds: bool,
        cases: &[(Exemption, bool)],
        detail: impl FnOnce() -> String,
    ) {
        let listed = invariant.exemptions();
        assert!(cases.iter().all(|(case, _)| listed.contains(case)), "{invariant:?} must list {cases:?}");
        let applies = |exemption: &Exemption| match exemption {
            Exemption::LostMessages => self.is_recent(self.last_lost_message()),
            Exemption::BrokenLink => self.is_recent(self.last_broken_link()),
            other => cases.contains(&(*other, true)),
        };
        assert_invariant(invariant, holds || listed.iter().any(applies), || {
            format!("{}; the last network fault was at {:?}", detail(), self.last_network_fault())
        });
    }

    fn is_recent(&self, fault: Option<u64>) -> bool {
        fault.is_some_and(|at| self.now < at + RECOVERS_WITHIN)
    }

    /// Returns whether a node's lists may be out of date because of a network fault.
    pub(super) fn may_have_missed_writes(&self) -> bool {
        self.is_recent(self.last_network_fault())
    }

    pub(super) fn last_lost_message(&self) -> Option<u64> {
        let mut sides = self.side.iter().chain(self.http.iter().map(|client| &client.side));
        let is_split = sides.any(|side| *side != self.side[0]) || self.absence.has_frozen_nodes();
        self.fault_times.lost_message.max(is_split.then_some(self.now))
    }

    fn last_broken_link(&self) -> Option<u64> {
        self.broken_link.map(|_| self.now).or(self.fault_times.broken_link)
    }

    pub(super) fn last_network_fault(&self) -> Option<u64> {
        self.last_lost_message().max(self.last_broken_link())
    }

    /// Returns the last time at which the network had a fault, or a member was not ready.
    pub(super) fn last_fault(&self) -> u64 {
        let all_serve = self.nodes.iter().all(|node| node.as_ref().is_some_and(|node| node.ready));
        let last_start = if all_serve { self.fault_times.start } else { self.now };
        last_start.max(self.last_network_fault().unwrap_or_default())
    }

    /// Records the faults that are in effect. Call it before one is repaired.
    pub(super) fn record_faults(&mut self) {
        self.fault_times.lost_message = self.last_lost_message();
        self.fault_times.broken_link = self.last_broken_link();
    }

    /// Leaves out the nodes that [`Exemption::SavedLists`] exempts from a comparison.
    pub(super) fn without_saved_lists(
        &self,
        invariant: Invariant,
        nodes: impl Iterator<Item = usize>,
    ) -> Vec<usize> {
        assert!(invariant.exemptions().contains(&Exemption::SavedLists), "{invariant:?} must list it");
        nodes.filter(|node| !self.has_saved_lists(*node)).collect()
    }

    pub(super) fn has_saved_lists(&self, node: usize) -> bool {
        self.nodes[node].as_ref().is_some_and(|node| node.naming.last_known_count() > 0)
    }
}
