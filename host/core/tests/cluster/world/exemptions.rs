//! The cases in which an invariant need not hold. Each is a limit that the reference states, and each ends.
//!
//! Wherever the product may be wrong, the oracle calls [`World::assert_unless_exempt`] instead of skipping
//! the case. A plain condition is only for a case that the invariant is not about, or for the invariant's
//! deadline.

use super::World;
use super::invariants::Invariant;

/// The time after the repair of the network within which every rule holds again.
pub(super) const RECOVERS_WITHIN: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exemption {
    /// A member misses heartbeats, writes and verdicts in a partition, a freeze or under packet loss. It ends
    /// [`RECOVERS_WITHIN`] after the last lost or late message.
    LostMessages,
    /// Writes cross a broken link only by anti-entropy. It ends [`RECOVERS_WITHIN`] after the repair.
    BrokenLink,
    /// Ephemeral writes are acknowledged before they are replicated. It ends with the client's next heartbeat
    /// or connection, or when the instance expires.
    WriteLostInACrash,
    /// A member's saved lists are its own. It ends with that member's restart hold.
    SavedLists,
    /// The others have forgotten the removals that a member has missed. It ends when that member has reloaded.
    LongAbsence,
    /// An empty list is not pushed. It ends with that member's restart hold.
    RestartHold,
    /// The subscriber drops the list of its new member as older. It ends when that member repeats its first
    /// push, or has read the later clock. If the members differed after a fault, it ends when the list
    /// changes.
    SlowerClock,
    /// A new process cannot be told from a client that reconnects. It ends when the failure is detected.
    ReusedAddress,
    /// A newcomer's record names another check than its member has, because the binding has changed or a member
    /// lags. It ends when the failure is detected.
    ChangedBinding,
    /// A member that reaches no target carries a failure over from a wrong check to the right one. It ends when
    /// the others have outvoted it.
    MemberWithoutRoutes,
    /// A registration arrives after the last inquiry about a silent client, and crosses the timeout of the
    /// previous registration. The exemption ends when the responsible member has the registration.
    LateRegistration,
    /// A member cannot know that a process works while its heartbeats are missing. The exemption ends with
    /// the next one.
    MissedHeartbeats,
    /// A member has the pass of a process only in a retained instance, such as one of a saved list. A crash
    /// may have kept that pass from the others, whose older record then replaces it. The exemption ends when
    /// all members have the pass of a live registration.
    RetainedPass,
    /// A member that has missed a registration takes the next one for a newcomer's, whose record then
    /// replaces the pass. The exemption ends when all members have the pass of the same registration.
    MissedRegistration,
    /// Every passing instance is retained, or its holder seems down. Such an instance may be gone, so it
    /// holds back no newcomer before a failed probe. The exemption ends when a live registration passes.
    RetainedReplacement,
    /// A drain counts a replacement whose end the leader cannot know yet. The exemption ends when the failure
    /// is detected.
    UndetectedFailure,
    /// The end of a drain needs a commit, which can be late while a member is down or starting. The exemption
    /// ends two rounds of anti-entropy after the last member is ready.
    DrainDuringRestart,
    /// Several servers got writers before the service had a record. The exemption ends when one of them is
    /// left or chosen.
    InheritedPrimaries,
    /// A member lacks the newest record, or the members could not probe or commit. The exemption ends when
    /// the member has caught up, and all servers have been probed.
    MissedFailover,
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
            Self::LateRegistration => "a late registration",
            Self::MissedHeartbeats => "missed heartbeats",
            Self::RetainedPass => "a pass that is only retained",
            Self::MissedRegistration => "a missed registration",
            Self::RetainedReplacement => "only retained instances pass",
            Self::UndetectedFailure => "an undetected failure",
            Self::DrainDuringRestart => "a drain while a member is down or starting",
            Self::InheritedPrimaries => "several primaries before the record",
            Self::MissedFailover => "a fault of members during a database failover",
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
    /// Asserts an invariant, unless a network fault or one of the `cases` that apply exempts it. The
    /// evaluation counts as either judged or exempt.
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
        if listed.iter().any(applies) {
            return self.evaluations.record_exempt(invariant);
        }
        self.assert_invariant(invariant, holds, || {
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
        self.last_start().max(self.last_network_fault().unwrap_or_default())
    }

    /// Returns the last time at which a member was not ready.
    pub(super) fn last_start(&self) -> u64 {
        let all_serve = self.nodes.iter().all(|node| node.as_ref().is_some_and(|node| node.ready));
        if all_serve { self.fault_times.start } else { self.now }
    }

    /// Records the faults that are in effect. Call it before one is repaired.
    pub(super) fn record_faults(&mut self) {
        self.fault_times.lost_message = self.last_lost_message();
        self.fault_times.broken_link = self.last_broken_link();
    }

    pub(super) fn has_saved_lists(&self, node: usize) -> bool {
        self.nodes[node].as_ref().is_some_and(|node| node.naming.last_known_count() > 0)
    }
}
