//! Raft group membership: bootstrap, admission of members and status display.
//!
//! The member with the lowest id bootstraps the group once, when all listed members are reachable, none
//! belongs to a group, and all see the same members. The leader then admits listed members one at a time. A
//! node with an empty data directory at the address of another member (after a disk replacement) replaces
//! that member. Otherwise only an operator removes members: an absent member may return, and a group that
//! shrinks automatically can split in two.

use super::frame::Report;
use super::hub::Hub;
use muster_core::cluster::{MemberState, NodeId};
use muster_raft::{Group, MembersError, RaftStatus, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between membership checks.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Offset from the main port down to the Raft port that Nacos displays. Source: Nacos `MemberUtil`.
const RAFT_OFFSET: u16 = 1_000;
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
    let port = port.checked_sub(RAFT_OFFSET).filter(|port| *port > 0).unwrap_or(port);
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

/// The next membership change to make.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Nothing,
    /// Bootstrap the group with these members (id to address).
    Found(BTreeMap<u64, String>),
    Admit(NodeId, String),
    /// A listed member belongs to another group.
    Stranger(NodeId, Group),
}

/// The last known state of another member.
#[derive(Debug)]
struct Seen {
    id: NodeId,
    linked: bool,
    up: bool,
    report: Report,
}

/// This node's view of the group.
struct Outlook<'a> {
    this: NodeId,
    address: String,
    group: Option<Group>,
    sees: BTreeSet<NodeId>,
    /// One entry for every other listed member; `None` if it has never reported.
    others: Vec<Option<Seen>>,
    expect: Option<usize>,
    /// Connected members.
    linked: BTreeSet<u64>,
    status: &'a RaftStatus,
}

impl Outlook<'_> {
    fn step(&self) -> Step {
        match self.group {
            None => self.founding(),
            Some(group) if self.status.role == Role::Leader => self.admission(group),
            Some(group) => self.stranger(group).unwrap_or(Step::Nothing),
        }
    }

    fn founding(&self) -> Step {
        let enough = self.others.len() + 1 >= self.expect.unwrap_or(2).max(1);
        let agrees =
            |seen: &Seen| seen.linked && seen.report.group.is_none() && seen.report.sees == self.sees;
        let mut members = BTreeMap::from([(self.this.0, self.address.clone())]);
        for other in &self.others {
            let Some(seen) = other.as_ref().filter(|seen| agrees(seen)) else { return Step::Nothing };
            members.insert(seen.id.0, shown(&seen.report.address));
        }
        let all = self.sees.iter().map(|id| id.0).eq(members.keys().copied());
        let lowest = members.keys().next() == Some(&self.this.0);
        if enough && all && lowest { Step::Found(members) } else { Step::Nothing }
    }

    fn admission(&self, group: Group) -> Step {
        for seen in self.others.iter().flatten() {
            let address = shown(&seen.report.address);
            let known = self.status.members.iter().find(|member| member.id == seen.id.0);
            let mut former =
                self.status.members.iter().filter(|one| one.address == address && one.id != seen.id.0);
            let settled = known.is_some_and(|member| member.voter && member.address == address);
            let fits = seen.report.group.is_none_or(|theirs| theirs == group);
            // A previous member that is still connected has moved and will report its new address soon.
            let free = former.clone().all(|former| !self.linked.contains(&former.id));
            if seen.linked && seen.up && fits && free && (!settled || former.next().is_some()) {
                return Step::Admit(seen.id, address);
            }
        }
        self.stranger(group).unwrap_or(Step::Nothing)
    }

    fn stranger(&self, group: Group) -> Option<Step> {
        let mut others = self.others.iter().flatten();
        others.find_map(|seen| {
            let theirs = seen.report.group.filter(|theirs| *theirs != group)?;
            Some(Step::Stranger(seen.id, theirs))
        })
    }
}

/// Converts a member's main address to its displayed Raft address.
fn shown(address: &str) -> String {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.map_or_else(|| address.to_owned(), |(host, port)| raft_address(host, port))
}

impl Hub {
    /// Bootstraps the group and admits members until shutdown.
    pub(super) async fn keep_group(self: &Arc<Self>) {
        let mut last = Step::Nothing;
        loop {
            let status = self.store().status();
            self.options().members.tell("raftMetaData", raft_info(&status));
            let step = self.outlook(&status).step();
            match &step {
                Step::Nothing => {}
                Step::Found(members) => match self.store().found(members.clone()).await {
                    Ok(group) => tracing::info!(%group, ?members, "bootstrapped raft group"),
                    Err(error) => tracing::error!(%error, "failed to bootstrap raft group"),
                },
                Step::Admit(id, address) => match self.store().admit(id.0, address).await {
                    Ok(None) => {
                        tracing::info!(member = id.0, address, "member joined the raft group as a voter")
                    }
                    Ok(Some(former)) => tracing::warn!(
                        member = id.0,
                        address,
                        former,
                        "member returned with an empty data directory and replaced its previous id"
                    ),
                    Err(MembersError::CatchingUp { .. }) => {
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
                Step::Stranger(id, group) if step != last => {
                    tracing::error!(
                        member = id.0, theirs = %group, ours = ?self.store().group(),
                        "a listed member belongs to another raft group: it holds different durable \
                         data, which may exist nowhere else. Remove it from the list, or save its \
                         data with `muster raft export` before you give it an empty data directory"
                    );
                }
                Step::Stranger(..) => {}
            }
            last = step;
            sleep(LOOK_EVERY).await;
        }
    }

    fn outlook<'a>(&self, status: &'a RaftStatus) -> Outlook<'a> {
        let options = self.options();
        let sees = self.sees();
        let state = self.state();
        let peers = state.members.peers().iter();
        let others = peers.map(|(address, peer)| {
            let (id, report) = (peer.id?, state.reports.get(address)?.clone());
            let linked = options.links.get(id).is_some();
            Some(Seen {
                id,
                linked,
                up: matches!(peer.state, MemberState::Up | MemberState::Starting),
                report,
            })
        });
        Outlook {
            this: options.id,
            address: shown(&options.address),
            group: self.store().group(),
            sees,
            others: others.collect(),
            expect: options.expect,
            linked: options.links.connected(),
            status,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_raft::Member;

    fn status(role: Role, voters: &[u64]) -> RaftStatus {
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

    fn seen(id: u64, group: Option<Group>, sees: &[u64]) -> Option<Seen> {
        let report = Report {
            address: format!("10.0.0.{id}:8848"),
            starting: false,
            group,
            sees: sees.iter().copied().map(NodeId).collect(),
            applied: None,
            info: BTreeMap::new(),
            answers_any: true,
            takes_attachments: true,
        };
        Some(Seen { id: NodeId(id), linked: true, up: true, report })
    }

    fn outlook(group: Option<Group>, others: Vec<Option<Seen>>, status: &RaftStatus) -> Outlook<'_> {
        let known = others.iter().flatten().map(|seen| seen.id);
        let sees = known.chain([NodeId(1)]).collect();
        Outlook {
            this: NodeId(1),
            address: "10.0.0.1:7848".into(),
            group,
            sees,
            others,
            expect: None,
            linked: BTreeSet::new(),
            status,
        }
    }

    #[test]
    fn the_lowest_founds_when_all_are_there_and_agree() {
        let status = status(Role::Learner, &[]);
        let three = || vec![seen(2, None, &[1, 2, 3]), seen(3, None, &[1, 2, 3])];
        let all = outlook(None, three(), &status).step();
        let Step::Found(members) = all else { panic!("{all:?}") };
        assert_eq!(members.into_keys().collect::<Vec<_>>(), [1, 2, 3]);

        let higher = Outlook { this: NodeId(9), ..outlook(None, three(), &status) };
        assert_eq!(higher.step(), Step::Nothing);
        let missing = vec![seen(2, None, &[1, 2]), None];
        assert_eq!(outlook(None, missing, &status).step(), Step::Nothing);
        let other_list = vec![seen(2, None, &[1, 2]), seen(3, None, &[1, 2, 3])];
        assert_eq!(outlook(None, other_list, &status).step(), Step::Nothing);
        let of_a_group = vec![seen(2, Group::new(7), &[1, 2])];
        assert_eq!(outlook(None, of_a_group, &status).step(), Step::Nothing);
    }

    #[test]
    fn a_node_founds_alone_only_where_that_is_said() {
        let status = status(Role::Learner, &[]);
        assert_eq!(outlook(None, vec![], &status).step(), Step::Nothing);
        let said = Outlook { expect: Some(1), ..outlook(None, vec![], &status) };
        assert!(matches!(said.step(), Step::Found(_)));
        let two_of_three = vec![seen(2, None, &[1, 2])];
        let waiting = Outlook { expect: Some(3), ..outlook(None, two_of_three, &status) };
        assert_eq!(waiting.step(), Step::Nothing);
    }

    #[test]
    fn the_leader_lets_in_who_has_no_group_or_moved_and_nobody_else_does() {
        let ours = Group::new(5);
        let led = status(Role::Leader, &[1, 2]);
        let others = || vec![seen(2, ours, &[]), seen(3, None, &[])];
        let wanted = Step::Admit(NodeId(3), "10.0.0.3:7848".into());
        assert_eq!(outlook(ours, others(), &led).step(), wanted);
        assert_eq!(outlook(ours, others(), &status(Role::Follower, &[1, 2])).step(), Step::Nothing);
        let mut moved = seen(2, ours, &[]);
        moved.as_mut().unwrap().report.address = "10.0.7.2:8848".into();
        assert_eq!(outlook(ours, vec![moved], &led).step(), Step::Admit(NodeId(2), "10.0.7.2:7848".into()));
        let stranger = vec![seen(4, Group::new(6), &[])];
        assert_eq!(outlook(ours, stranger, &led).step(), Step::Stranger(NodeId(4), Group::new(6).unwrap()));
    }

    #[test]
    fn whoever_comes_empty_to_the_address_of_a_member_that_is_gone_takes_its_place() {
        let ours = Group::new(5);
        let led = status(Role::Leader, &[1, 2, 3]);
        let fresh = || {
            let mut seen = seen(9, None, &[]);
            seen.as_mut().unwrap().report.address = "10.0.0.3:8848".into();
            vec![seen]
        };
        assert_eq!(outlook(ours, fresh(), &led).step(), Step::Admit(NodeId(9), "10.0.0.3:7848".into()));
        let still_there = Outlook { linked: BTreeSet::from([3]), ..outlook(ours, fresh(), &led) };
        assert_eq!(still_there.step(), Step::Nothing);
        // An interrupted replacement: both nodes are in the group.
        let mut both = status(Role::Leader, &[1, 2, 3, 9]);
        both.members[3].address = "10.0.0.3:7848".into();
        assert_eq!(outlook(ours, fresh(), &both).step(), Step::Admit(NodeId(9), "10.0.0.3:7848".into()));
    }

    #[test]
    fn n353_raft_metadata_has_the_names_of_nacos() {
        let info = raft_info(&status(Role::Follower, &[1, 2]));
        for name in ["naming_persistent_service_v2", "naming_service_metadata", "naming_instance_metadata"] {
            let group = &info["metaDataMap"][name];
            assert_eq!(group["leader"], "10.0.0.1:7848");
            assert_eq!(group["raftGroupMember"], serde_json::json!(["10.0.0.1:7848", "10.0.0.2:7848"]));
            assert_eq!(group["term"], 4);
        }
        assert!(
            raft_info(&status(Role::Candidate, &[]))["metaDataMap"][NACOS_GROUPS[0]].get("leader").is_none()
        );
    }
}
