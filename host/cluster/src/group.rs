//! Raft group membership: bootstrap, admission of members and status display.
//!
//! The member with the lowest id bootstraps the group once, when all listed members are reachable, none
//! belongs to a group, and all see the same members. The leader then admits listed members one at a time. A
//! node with an empty data directory at the address of another member (after a disk replacement) replaces
//! that member; a voter that moves there does not. Otherwise only an operator removes members: an absent
//! member may return, and a group that shrinks automatically can split in two. A removed member that still
//! runs is disconnected, and refused when it reconnects.
//!
//! The address of a connected node that is not a voter has been [verified](super::addresses).

use super::frame::StatusReport;
use super::hub::ClusterHub;
use muster_core::cluster::fitness::Defect;
use muster_core::cluster::{MemberState, NodeId};
use muster_raft::{MembershipError, RaftGroupId, RaftRole, RaftStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between membership checks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between the checks of a node whose address keeps it from founding a group.
const FOUNDER_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The key of [`raft_info`] in `extendInfo`.
const RAFT_INFO: &str = "raftMetaData";
/// Nacos's Raft group names, shown in its console. Muster has one log for all of them. Source: Nacos naming
/// `Constants`.
const NACOS_GROUPS: [&str; 4] = [
    "naming_persistent_service_v2",
    "naming_service_metadata",
    "naming_instance_metadata",
    "naming_persistent_service",
];

/// Returns the displayed Raft address of a node: the main port minus 1000.
pub fn raft_address(host: &str, port: u16) -> String {
    let port = port.checked_sub(crate::member::RAFT_OFFSET).filter(|port| *port > 0).unwrap_or(port);
    format!("{host}:{port}")
}

/// Returns `extendInfo.raftMetaData` of this node (N319, N353).
pub fn raft_info(status: &RaftStatus) -> serde_json::Value {
    let members: Vec<&str> = status.members.iter().map(|member| member.address.as_str()).collect();
    let mut group = serde_json::json!({"raftGroupMember": members, "term": status.term});
    if let Some(leader) = &status.leader {
        group["leader"] = leader.address.as_str().into();
    }
    let groups: BTreeMap<&str, serde_json::Value> =
        NACOS_GROUPS.into_iter().map(|name| (name, group.clone())).collect();
    serde_json::json!({"metaDataMap": groups})
}

/// Returns the addresses in the [`raft_info`] of another member.
pub(super) fn reported_raft_addresses(report: &StatusReport) -> Vec<&str> {
    let info = report.info.get(RAFT_INFO);
    let members = info.and_then(|info| info["metaDataMap"][NACOS_GROUPS[0]]["raftGroupMember"].as_array());
    members.into_iter().flatten().filter_map(serde_json::Value::as_str).collect()
}

/// The next membership change to make.
#[derive(Debug, PartialEq, Eq)]
enum MembershipAction {
    Nothing,
    /// Bootstrap the group with these members (id to address).
    Bootstrap(BTreeMap<u64, String>),
    Admit(NodeId, String),
    /// Record the new addresses of these voters.
    Move(BTreeMap<u64, String>),
}

/// The last known state of another member.
#[derive(Debug)]
struct PeerObservation {
    id: NodeId,
    linked: bool,
    up: bool,
    /// Whether the lookup names it.
    listed: bool,
    report: StatusReport,
}

/// This node's view of the group.
struct MembershipSnapshot<'a> {
    own_id: NodeId,
    address: String,
    group: Option<RaftGroupId>,
    reached_members: BTreeSet<NodeId>,
    /// One entry for every other member; `None` if it has never reported.
    others: Vec<Option<PeerObservation>>,
    bootstrap_expect: Option<usize>,
    /// Connected members.
    linked: BTreeSet<u64>,
    status: &'a RaftStatus,
}

impl MembershipSnapshot<'_> {
    fn next_action(&self) -> MembershipAction {
        match self.group {
            None => self.bootstrap_action(),
            Some(group) if self.status.role == RaftRole::Leader => self.admission_action(group),
            Some(_) => MembershipAction::Nothing,
        }
    }

    fn bootstrap_action(&self) -> MembershipAction {
        let enough = self.others.len() + 1 >= self.bootstrap_expect.unwrap_or(2).max(1);
        let agrees = |peer: &PeerObservation| {
            peer.linked && peer.report.group.is_none() && peer.report.reached_members == self.reached_members
        };
        let mut members = BTreeMap::from([(self.own_id.0, self.address.clone())]);
        for other in &self.others {
            let Some(peer) = other.as_ref().filter(|peer| agrees(peer)) else {
                return MembershipAction::Nothing;
            };
            members.insert(peer.id.0, to_raft_address(&peer.report.address));
        }
        let all_reached = self.reached_members.iter().map(|id| id.0).eq(members.keys().copied());
        let has_lowest_id = members.keys().next() == Some(&self.own_id.0);
        if enough && all_reached && has_lowest_id {
            MembershipAction::Bootstrap(members)
        } else {
            MembershipAction::Nothing
        }
    }

    fn admission_action(&self, group: RaftGroupId) -> MembershipAction {
        let moves = self.possible_moves(group);
        if !moves.is_empty() {
            return MembershipAction::Move(moves);
        }
        for peer in self.available_peers(group).filter(|peer| peer.listed) {
            let address = to_raft_address(&peer.report.address);
            let known = self.status.members.iter().find(|member| member.id == peer.id.0);
            let mut previous =
                self.status.members.iter().filter(|item| item.address == address && item.id != peer.id.0);
            let voter = known.filter(|member| member.voter);
            // A previous member that is still connected has moved and will report its new address soon.
            let is_running = |id| id == self.own_id.0 || self.linked.contains(&id);
            let address_is_free = previous.clone().all(|previous| !is_running(previous.id));
            // A voter only completes a replacement that was interrupted.
            if address_is_free
                && voter.is_none_or(|voter| voter.address == address && previous.next().is_some())
            {
                return MembershipAction::Admit(peer.id, address);
            }
        }
        MembershipAction::Nothing
    }

    /// Returns the connected members that belong to `group` or to none.
    fn available_peers(&self, group: RaftGroupId) -> impl Iterator<Item = &PeerObservation> {
        let peers = self.others.iter().flatten();
        peers.filter(move |peer| {
            peer.linked && peer.up && peer.report.group.is_none_or(|theirs| theirs == group)
        })
    }

    /// Returns the new addresses of the voters that have moved, as far as no two members would
    /// then share one.
    ///
    /// A shared address marks a replacement, which removes the other member for good. But that member may
    /// only be slower to return, as when two pods swap addresses.
    fn possible_moves(&self, group: RaftGroupId) -> BTreeMap<u64, String> {
        let members = &self.status.members;
        let peers =
            self.available_peers(group).map(|peer| (peer.id.0, to_raft_address(&peer.report.address)));
        let mut moves: BTreeMap<u64, String> = peers.chain([(self.own_id.0, self.address.clone())]).collect();
        moves.retain(|id, new| {
            members.iter().any(|member| member.id == *id && member.voter && member.address != *new)
        });
        loop {
            let is_taken = |(id, new): &(&u64, &String)| {
                let mut others = members.iter().filter(|member| member.id != **id);
                others.any(|member| moves.get(&member.id).unwrap_or(&member.address) == *new)
            };
            let Some(blocked) = moves.iter().find(is_taken).map(|(id, _)| *id) else { return moves };
            moves.remove(&blocked);
        }
    }
}

/// Converts a member's main address to its displayed Raft address.
pub(super) fn to_raft_address(address: &str) -> String {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.map_or_else(|| address.to_owned(), |(host, port)| raft_address(host, port))
}

impl ClusterHub {
    /// Bootstraps the group and admits members until shutdown.
    pub(super) async fn maintain_group(self: &Arc<Self>) {
        let mut disconnected = BTreeSet::new();
        let mut may_found = false;
        loop {
            self.learn_former_groups().await;
            let status = self.store().status();
            self.options().members.set_info(RAFT_INFO, raft_info(&status));
            let mut snapshot = self.membership_snapshot(&status);
            self.exclude_removed_members(&mut snapshot, &mut disconnected).await;
            let defect = self.store().fitness().defect;
            let may_be_outsider = matches!(defect, Some(Defect::Starting | Defect::Refused));
            match &snapshot.next_action() {
                MembershipAction::Nothing => {}
                // An outsider would take an empty node that is meant for the cluster into its own group.
                MembershipAction::Admit(..) if may_be_outsider || self.awaits_members().await => {}
                // The store records a sole voter's address at the start, and fails beside another change.
                MembershipAction::Move(_) if defect == Some(Defect::Starting) && self.is_sole_voter() => {}
                MembershipAction::Bootstrap(_) if !may_found => {
                    may_found = self.check_founder().await;
                    // The members may have changed meanwhile.
                    continue;
                }
                MembershipAction::Bootstrap(members) => match self.store().bootstrap(members.clone()).await {
                    Ok(group) => tracing::info!(%group, ?members, "bootstrapped raft group"),
                    Err(error) => tracing::error!(%error, "failed to bootstrap raft group"),
                },
                MembershipAction::Admit(id, address) => match self.store().add_member(id.0, address).await {
                    Ok(None) => {
                        tracing::info!(member = id.0, address, "member joined the raft group as a voter")
                    }
                    Ok(Some(previous)) => tracing::warn!(
                        member = id.0,
                        address,
                        previous,
                        "member returned with an empty data directory and replaced its previous id"
                    ),
                    Err(MembershipError::CatchingUp { .. }) => {
                        tracing::info!(
                            member = id.0,
                            address,
                            "member is still catching up; it becomes a voter afterwards"
                        )
                    }
                    Err(error) => {
                        tracing::warn!(member = id.0, %error, "failed to add member as a voter; retrying")
                    }
                },
                MembershipAction::Move(moves) => match self.store().move_members(moves.clone()).await {
                    Ok(()) => tracing::info!(?moves, "recorded the new addresses of members"),
                    Err(error) => {
                        tracing::warn!(
                            ?moves,
                            %error,
                            "failed to record the new addresses of members; retrying"
                        )
                    }
                },
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether this node may found a group. If not, it says why and pauses.
    async fn check_founder(&self) -> bool {
        let may_found = !self.has_foreign_address().await;
        if !may_found {
            tracing::error!(
                address = self.options().address,
                "node.address does not lead to this node, so it founds no raft group; correct it and restart"
            );
            sleep(FOUNDER_RETRY_INTERVAL).await;
        }
        may_found
    }

    /// Keeps removed members from being admitted over a connection that predates their removal.
    ///
    /// Each is disconnected once and recorded in `disconnected`. The handshake decides whether it may return.
    async fn exclude_removed_members(
        &self,
        snapshot: &mut MembershipSnapshot<'_>,
        disconnected: &mut BTreeSet<u64>,
    ) {
        let members = &snapshot.status.members;
        let is_member = |id: u64| members.iter().any(|member| member.id == id);
        disconnected.retain(|id| !is_member(*id));
        for &id in &snapshot.linked {
            if snapshot.group.is_none() || is_member(id) || disconnected.contains(&id) {
                continue;
            }
            let was_removed = self.store().was_removed(id).await;
            if was_removed == Some(false) {
                continue;
            }
            let peers = snapshot.others.iter_mut().flatten();
            peers.filter(|peer| peer.id.0 == id).for_each(|peer| peer.linked = false);
            if let (Some(true), Some(link)) = (was_removed, self.links().get(NodeId(id))) {
                tracing::info!(member = id, "disconnecting a member that was removed from the raft group");
                self.links().remove(&link);
                disconnected.insert(id);
            }
        }
    }

    fn membership_snapshot<'a>(&self, status: &'a RaftStatus) -> MembershipSnapshot<'a> {
        let options = self.options();
        let reached = self.reached_members();
        let state = self.state();
        let peers = state.members.peers().iter();
        let others = peers.map(|(address, peer)| {
            let id = peer.id?;
            let report = state.reports.get(address)?.clone();
            let linked = options.links.get(id).is_some();
            Some(PeerObservation {
                id,
                linked,
                up: matches!(peer.state, MemberState::Up | MemberState::Starting),
                listed: options.members.is_listed(address),
                report,
            })
        });
        MembershipSnapshot {
            own_id: options.id,
            address: to_raft_address(&options.address),
            group: self.store().group(),
            reached_members: reached,
            others: others.collect(),
            bootstrap_expect: options.bootstrap_expect,
            linked: options.links.connected(),
            status,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_raft::Member;

    fn status(role: RaftRole, voters: &[u64]) -> RaftStatus {
        let member = |id: &u64| Member { id: *id, address: format!("10.0.0.{id}:7848"), voter: true };
        RaftStatus {
            node_id: 1,
            role,
            term: 4,
            leader: voters.first().map(member),
            last_applied: None,
            last_log: None,
            snapshot_index: None,
            purged: None,
            members: voters.iter().map(member).collect(),
        }
    }

    fn peer(id: u64, group: Option<RaftGroupId>, reached: &[u64]) -> Option<PeerObservation> {
        let report = StatusReport {
            address: format!("10.0.0.{id}:8848"),
            starting: false,
            withdrawn: false,
            group,
            former_groups: Vec::new(),
            reached_members: reached.iter().copied().map(NodeId).collect(),
            applied: None,
            info: BTreeMap::new(),
        };
        Some(PeerObservation { id: NodeId(id), linked: true, up: true, listed: true, report })
    }

    fn membership_snapshot(
        group: Option<RaftGroupId>,
        others: Vec<Option<PeerObservation>>,
        status: &RaftStatus,
    ) -> MembershipSnapshot<'_> {
        let known = others.iter().flatten().map(|peer| peer.id);
        let reached = known.chain([NodeId(1)]).collect();
        MembershipSnapshot {
            own_id: NodeId(1),
            address: "10.0.0.1:7848".into(),
            group,
            reached_members: reached,
            others,
            bootstrap_expect: None,
            linked: BTreeSet::new(),
            status,
        }
    }

    #[test]
    fn lowest_id_bootstraps_when_all_members_agree() {
        let status = status(RaftRole::Learner, &[]);
        let three = || vec![peer(2, None, &[1, 2, 3]), peer(3, None, &[1, 2, 3])];
        let all = membership_snapshot(None, three(), &status).next_action();
        let MembershipAction::Bootstrap(members) = all else { panic!("{all:?}") };
        assert_eq!(members.into_keys().collect::<Vec<_>>(), [1, 2, 3]);

        let higher = MembershipSnapshot { own_id: NodeId(9), ..membership_snapshot(None, three(), &status) };
        assert_eq!(higher.next_action(), MembershipAction::Nothing);
        let missing = vec![peer(2, None, &[1, 2]), None];
        assert_eq!(membership_snapshot(None, missing, &status).next_action(), MembershipAction::Nothing);
        let other_list = vec![peer(2, None, &[1, 2]), peer(3, None, &[1, 2, 3])];
        assert_eq!(membership_snapshot(None, other_list, &status).next_action(), MembershipAction::Nothing);
        let already_in_group = vec![peer(2, RaftGroupId::new(7), &[1, 2])];
        assert_eq!(
            membership_snapshot(None, already_in_group, &status).next_action(),
            MembershipAction::Nothing
        );
    }

    #[test]
    fn single_node_bootstraps_only_if_configured() {
        let status = status(RaftRole::Learner, &[]);
        assert_eq!(membership_snapshot(None, vec![], &status).next_action(), MembershipAction::Nothing);
        let explicit =
            MembershipSnapshot { bootstrap_expect: Some(1), ..membership_snapshot(None, vec![], &status) };
        assert!(matches!(explicit.next_action(), MembershipAction::Bootstrap(_)));
        let two_of_three = vec![peer(2, None, &[1, 2])];
        let waiting = MembershipSnapshot {
            bootstrap_expect: Some(3),
            ..membership_snapshot(None, two_of_three, &status)
        };
        assert_eq!(waiting.next_action(), MembershipAction::Nothing);
    }

    #[test]
    fn only_the_leader_admits_new_and_moved_members() {
        let ours = RaftGroupId::new(5);
        let leader_status = status(RaftRole::Leader, &[1, 2]);
        let others = || vec![peer(2, ours, &[]), peer(3, None, &[])];
        let expected = MembershipAction::Admit(NodeId(3), "10.0.0.3:7848".into());
        assert_eq!(membership_snapshot(ours, others(), &leader_status).next_action(), expected);
        assert_eq!(
            membership_snapshot(ours, others(), &status(RaftRole::Follower, &[1, 2])).next_action(),
            MembershipAction::Nothing
        );
        let mut moved = peer(2, ours, &[]);
        moved.as_mut().unwrap().report.address = "10.0.7.2:8848".into();
        assert_eq!(
            membership_snapshot(ours, vec![moved], &leader_status).next_action(),
            MembershipAction::Move(BTreeMap::from([(2, "10.0.7.2:7848".into())]))
        );
        let foreign = vec![peer(4, RaftGroupId::new(6), &[])];
        assert_eq!(
            membership_snapshot(ours, foreign, &leader_status).next_action(),
            MembershipAction::Nothing
        );
    }

    #[test]
    fn a_node_that_the_lookup_omits_may_move_but_is_not_admitted() {
        let ours = RaftGroupId::new(5);
        let mut leader_status = status(RaftRole::Leader, &[1, 2]);
        leader_status.members[1].address = "10.0.7.2:7848".into();
        let action = |id| {
            let omitted = peer(id, ours, &[]).map(|peer| PeerObservation { listed: false, ..peer });
            membership_snapshot(ours, vec![omitted], &leader_status).next_action()
        };
        assert_eq!(action(2), MembershipAction::Move([(2, "10.0.0.2:7848".into())].into()));
        assert_eq!(action(3), MembershipAction::Nothing);
    }

    #[test]
    fn voters_that_swap_addresses_move_together_and_replace_nobody() {
        let ours = RaftGroupId::new(5);
        let leader_status = status(RaftRole::Leader, &[1, 2, 3]);
        let at = |id, host| {
            let mut observation = peer(id, ours, &[]);
            observation.as_mut().unwrap().report.address = format!("10.0.0.{host}:8848");
            observation
        };
        let moves = |pairs: [(u64, u64); 2]| {
            MembershipAction::Move(pairs.map(|(id, host)| (id, format!("10.0.0.{host}:7848"))).into())
        };
        let snapshot = |others| membership_snapshot(ours, others, &leader_status);
        assert_eq!(snapshot(vec![at(2, 3), None]).next_action(), MembershipAction::Nothing);
        assert_eq!(snapshot(vec![at(2, 3), at(3, 2)]).next_action(), moves([(2, 3), (3, 2)]));
        let moved_leader = MembershipSnapshot { address: "10.0.0.2:7848".into(), ..snapshot(vec![at(2, 1)]) };
        assert_eq!(moved_leader.next_action(), moves([(1, 2), (2, 1)]));
    }

    #[test]
    fn empty_node_replaces_disconnected_member_at_same_address() {
        let ours = RaftGroupId::new(5);
        let leader_status = status(RaftRole::Leader, &[1, 2, 3]);
        let fresh = || {
            let mut observation = peer(9, None, &[]);
            observation.as_mut().unwrap().report.address = "10.0.0.3:8848".into();
            vec![observation]
        };
        assert_eq!(
            membership_snapshot(ours, fresh(), &leader_status).next_action(),
            MembershipAction::Admit(NodeId(9), "10.0.0.3:7848".into())
        );
        let still_connected = MembershipSnapshot {
            linked: BTreeSet::from([3]),
            ..membership_snapshot(ours, fresh(), &leader_status)
        };
        assert_eq!(still_connected.next_action(), MembershipAction::Nothing);
        let mut at_the_leader = fresh();
        at_the_leader[0].as_mut().unwrap().report.address = "10.0.0.1:8848".into();
        let action = membership_snapshot(ours, at_the_leader, &leader_status).next_action();
        assert_eq!(action, MembershipAction::Nothing);
        // An interrupted replacement: both nodes are in the group.
        let mut both = status(RaftRole::Leader, &[1, 2, 3, 9]);
        both.members[3].address = "10.0.0.3:7848".into();
        assert_eq!(
            membership_snapshot(ours, fresh(), &both).next_action(),
            MembershipAction::Admit(NodeId(9), "10.0.0.3:7848".into())
        );
    }

    #[test]
    fn n353_raft_metadata_uses_nacos_group_names() {
        let info = raft_info(&status(RaftRole::Follower, &[1, 2]));
        for name in ["naming_persistent_service_v2", "naming_service_metadata", "naming_instance_metadata"] {
            let group = &info["metaDataMap"][name];
            assert_eq!(group["leader"], "10.0.0.1:7848");
            assert_eq!(group["raftGroupMember"], serde_json::json!(["10.0.0.1:7848", "10.0.0.2:7848"]));
            assert_eq!(group["term"], 4);
        }
        assert!(
            raft_info(&status(RaftRole::Candidate, &[]))["metaDataMap"][NACOS_GROUPS[0]]
                .get("leader")
                .is_none()
        );
    }
}
