//! The member list, member states and the schedule of liveness reports.

use super::owner::{MemberView, NodeId};
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Delay from readiness to the first report. Source: Nacos `ServerMemberManager`.
pub const FIRST_REPORT_DELAY: Millis = Millis::from_secs(5);
/// Interval between reports, which go to the members round-robin. Source: Nacos `MemberInfoReportTask`.
pub const REPORT_INTERVAL: Millis = Millis::from_secs(2);
/// Interval between reports to each member that is not UP. Source: Nacos 3 `UnhealthyMemberInfoReportTask`.
pub const RECHECK_INTERVAL: Millis = Millis::from_secs(5);
/// Consecutive failures tolerated before a member is DOWN. Source: Nacos `nacos.core.member.fail-access-cnt`.
pub const MAX_FAILURES: u32 = 3;

/// Why a report to a member failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportFailure {
    /// Its host refused the connection, so its process is not running.
    Refused,
    /// Any other cause, which may be temporary.
    Other,
}

/// Liveness state of a member. Source: Nacos `NodeState`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum MemberState {
    /// Not serving yet.
    Starting,
    /// Serving.
    Up,
    /// A report failed.
    Suspicious,
    /// Too many reports failed.
    Down,
    /// Isolated by an operator.
    Isolation,
}

impl MemberState {
    /// Parses a state name, ignoring case.
    pub fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Starting, Self::Up, Self::Suspicious, Self::Down, Self::Isolation];
        all.into_iter().find(|state| state.as_str().eq_ignore_ascii_case(name))
    }

    /// Returns the name that Nacos uses.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "STARTING",
            Self::Up => "UP",
            Self::Suspicious => "SUSPICIOUS",
            Self::Down => "DOWN",
            Self::Isolation => "ISOLATION",
        }
    }

    /// Returns whether a member in this state owns clients (N324).
    pub const fn is_serving(self) -> bool {
        matches!(self, Self::Up | Self::Suspicious)
    }
}

/// Another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its liveness state.
    pub state: MemberState,
    /// Consecutive failed reports.
    pub failures: u32,
    /// Its id, or `None` until it has been reached.
    pub id: Option<NodeId>,
    /// Whether it is unfit, and has left its clients and checks to the others.
    pub is_withdrawn: bool,
}

/// The addresses of the other members. An address that the Raft group contributes has the id of its member.
/// One without an id belongs to the node that is found there.
pub type MemberEntries = BTreeMap<String, Option<NodeId>>;

/// The other members, by address.
#[derive(Clone, Debug)]
pub struct MemberList {
    self_id: NodeId,
    address: String,
    peers: BTreeMap<String, Peer>,
    /// Round-robin position.
    last_reported: String,
    report_at: Option<Millis>,
    recheck_at: Option<Millis>,
}

impl MemberList {
    /// Creates a list that contains only this node.
    pub fn new(self_id: NodeId, address: &str) -> Self {
        Self {
            self_id,
            address: address.to_owned(),
            peers: BTreeMap::new(),
            last_reported: String::new(),
            report_at: None,
            recheck_at: None,
        }
    }

    /// Replaces the addresses and returns whether anything changed. Remaining members keep their state; one
    /// that moved is recognised by its id once reached.
    pub fn set_addresses(&mut self, addresses: &[String]) -> bool {
        self.set_entries(&addresses.iter().map(|address| (address.clone(), None)).collect())
    }

    /// Like [`MemberList::set_addresses`], but the state of an entry with an id is that of this member, even
    /// if it had another address. So the member does not leave the ring for a moment.
    pub fn set_entries(&mut self, entries: &MemberEntries) -> bool {
        let others = entries.iter().filter(|(address, _)| **address != self.address);
        let peers = others.map(|(address, id)| {
            let here = self.peers.get(address);
            let known = if id.is_some() {
                let same = here.into_iter().chain(self.peers.values()).find(|peer| peer.id == *id);
                same.or_else(|| here.filter(|peer| peer.id.is_none()))
            } else {
                here
            };
            let new = Peer { state: MemberState::Up, failures: 0, id: None, is_withdrawn: false };
            (address.clone(), known.cloned().unwrap_or(new))
        });
        let peers = peers.collect();
        std::mem::replace(&mut self.peers, peers) != self.peers
    }

    /// Schedules the first reports, once this node is ready.
    pub fn start_reports(&mut self, now: Millis) {
        self.report_at = Some(now + FIRST_REPORT_DELAY);
        self.recheck_at = Some(now + RECHECK_INTERVAL);
    }

    /// Returns when [`MemberList::tick`] is next due.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.report_at.into_iter().chain(self.recheck_at).min()
    }

    /// Returns the addresses to report to now.
    pub fn tick(&mut self, now: Millis) -> BTreeSet<String> {
        let mut due = BTreeSet::new();
        if self.report_at.is_some_and(|at| at <= now) {
            self.report_at = Some(now + REPORT_INTERVAL);
            let next = self
                .peers
                .range(self.last_reported.clone()..)
                .find(|(address, _)| **address != self.last_reported);
            if let Some((address, _)) = next.or_else(|| self.peers.iter().next()) {
                self.last_reported.clone_from(address);
                due.insert(address.clone());
            }
        }
        if self.recheck_at.is_some_and(|at| at <= now) {
            self.recheck_at = Some(now + RECHECK_INTERVAL);
            let not_up = self.peers.iter().filter(|(_, peer)| peer.state != MemberState::Up);
            due.extend(not_up.map(|(address, _)| address.clone()));
        }
        due
    }

    /// Records that `id` at `address` responded or sent a report. Returns whether anything changed.
    pub fn record_success(&mut self, address: &str, id: NodeId, starting: bool) -> bool {
        let Some(peer) = self.peers.get_mut(address).filter(|_| id != self.self_id) else { return false };
        let state = if starting { MemberState::Starting } else { MemberState::Up };
        let new = Peer { state, failures: 0, id: Some(id), ..*peer };
        let changed = *peer != new;
        *peer = new;
        changed
    }

    /// Records whether the member at `address` has withdrawn.
    pub fn set_withdrawn(&mut self, address: &str, is_withdrawn: bool) {
        if let Some(peer) = self.peers.get_mut(address) {
            peer.is_withdrawn = is_withdrawn;
        }
    }

    /// Records that `address` no longer leads to the member that was reached there.
    pub fn forget_id(&mut self, address: &str) {
        if let Some(peer) = self.peers.get_mut(address) {
            peer.id = None;
        }
    }

    /// Records a failed report, and returns whether the member's state changed. A refused connection marks it
    /// DOWN at once.
    pub fn record_failure(&mut self, address: &str, failure: ReportFailure) -> bool {
        let Some(peer) = self.peers.get_mut(address) else { return false };
        peer.failures = peer.failures.saturating_add(1);
        let state = match peer.state {
            MemberState::Isolation => return false,
            _ if failure == ReportFailure::Refused || peer.failures > MAX_FAILURES => MemberState::Down,
            MemberState::Down => MemberState::Down,
            _ => MemberState::Suspicious,
        };
        std::mem::replace(&mut peer.state, state) != state
    }

    /// Returns the other members, by address.
    pub fn peers(&self) -> &BTreeMap<String, Peer> {
        &self.peers
    }

    /// Returns the view that Distro uses. A member listed under two addresses is serving if either is.
    pub fn view(&self) -> MemberView {
        let mut view = MemberView::default();
        for peer in self.peers.values() {
            if let Some(id) = peer.id {
                *view.others.entry(id).or_default() |= peer.state.is_serving() && !peer.is_withdrawn;
            }
        }
        let in_state = |state: MemberState| -> BTreeSet<NodeId> {
            self.peers.values().filter(|peer| peer.state == state).filter_map(|peer| peer.id).collect()
        };
        view.suspected = &in_state(MemberState::Suspicious) - &in_state(MemberState::Up);
        view
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "10.0.0.1:8848";
    const B: &str = "10.0.0.2:8848";
    const C: &str = "10.0.0.3:8848";

    fn members() -> MemberList {
        let mut members = MemberList::new(NodeId(1), A);
        assert!(members.set_addresses(&[A, B, C].map(str::to_owned)));
        members
    }

    fn state(members: &MemberList, address: &str) -> MemberState {
        members.peers()[address].state
    }

    #[test]
    fn n311_reports_are_sent_round_robin_every_two_seconds() {
        let mut members = members();
        assert_eq!(members.next_deadline(), None);
        members.start_reports(Millis(0));
        let mut reported = Vec::new();
        for second in 0..=12 {
            reported.extend(members.tick(Millis::from_secs(second)).into_iter().map(|to| (second, to)));
        }
        let expected = [(5, B), (7, C), (9, B), (11, C)].map(|(second, to)| (second, to.to_owned()));
        assert_eq!(reported, expected);
    }

    #[test]
    fn members_that_are_not_up_are_retried_every_five_seconds() {
        let mut members = members();
        members.start_reports(Millis(0));
        members.record_failure(C, ReportFailure::Other);
        members.tick(Millis::from_secs(4));
        assert_eq!(members.tick(Millis::from_secs(5)), BTreeSet::from([B.to_owned(), C.to_owned()]));
        members.record_success(C, NodeId(3), false);
        members.tick(Millis::from_secs(9));
        assert_eq!(members.tick(Millis::from_secs(10)), BTreeSet::new());
    }

    #[test]
    fn n315_n316_n318_failures_mark_suspicious_then_down_and_success_restores() {
        let mut members = members();
        assert_eq!(state(&members, B), MemberState::Up);
        let states: Vec<_> = (0..5)
            .map(|_| {
                members.record_failure(B, ReportFailure::Other);
                state(&members, B)
            })
            .collect();
        use MemberState::{Down, Suspicious};
        assert_eq!(states, [Suspicious, Suspicious, Suspicious, Down, Down]);
        assert!(members.record_success(B, NodeId(2), false));
        let expected = Peer { state: MemberState::Up, failures: 0, id: Some(NodeId(2)), is_withdrawn: false };
        assert_eq!(members.peers()[B], expected);
    }

    #[test]
    fn n317_a_refused_connection_is_down_at_once() {
        let mut members = members();
        assert!(members.record_failure(B, ReportFailure::Refused));
        assert_eq!(state(&members, B), MemberState::Down);
        assert!(!members.record_failure(B, ReportFailure::Other));
        assert_eq!(state(&members, B), MemberState::Down);
    }

    #[test]
    fn n314_a_received_report_makes_the_sender_up_and_unknown_ones_are_ignored() {
        let mut members = members();
        members.record_failure(B, ReportFailure::Other);
        assert!(members.record_success(B, NodeId(2), false));
        assert_eq!((state(&members, B), members.peers()[B].failures), (MemberState::Up, 0));
        assert!(!members.record_success("10.0.0.9:8848", NodeId(9), false));
        assert_eq!(members.peers().len(), 2);
    }

    #[test]
    fn n324_suspicious_members_serve_but_down_or_starting_ones_do_not() {
        let mut members = members();
        members.record_success(B, NodeId(2), false);
        members.record_success(C, NodeId(3), true);
        members.record_failure(B, ReportFailure::Other);
        assert_eq!(members.view().ring(NodeId(1)), [1, 2].map(NodeId).into());
        members.record_failure(B, ReportFailure::Refused);
        members.record_success(C, NodeId(3), false);
        assert_eq!(members.view().ring(NodeId(1)), [1, 3].map(NodeId).into());
        members.set_withdrawn(C, true);
        assert_eq!(
            (members.view().ring(NodeId(1)), state(&members, C)),
            ([NodeId(1)].into(), MemberState::Up)
        );
    }

    #[test]
    fn a_node_that_changes_its_address_stays_the_same_member() {
        let mut members = members();
        members.record_success(B, NodeId(2), false);
        let moved = "10.0.0.22:8848";
        assert!(members.set_addresses(&[A, moved, C].map(str::to_owned)));
        assert_eq!(members.view().ring(NodeId(1)), [NodeId(1)].into());
        members.record_success(moved, NodeId(2), false);
        assert!(members.view().is_serving(NodeId(2)));
    }

    #[test]
    fn an_entry_with_an_id_has_the_state_of_that_member() {
        let mut members = members();
        members.record_success(B, NodeId(2), false);
        members.record_success(C, NodeId(9), false);
        members.set_entries(&[("moved:1".into(), Some(NodeId(2))), (C.into(), Some(NodeId(3)))].into());
        assert_eq!(members.view().ring(NodeId(1)), [1, 2].map(NodeId).into());
    }

    #[test]
    fn n307_this_node_is_never_its_own_peer() {
        let mut members = members();
        assert!(!members.peers().contains_key(A));
        assert!(
            !members.record_success(B, NodeId(1), false),
            "a response from this node under another address"
        );
        assert!(!members.set_addresses(&[A, B, C].map(str::to_owned)));
    }
}
