//! Collects the members' reports, and derives the leader and the quorum from them.

use super::activity::{ACTIVITY, Activity, ActivityMonitor, View};
use super::status::{RaftMember, Status};
use crate::overview::{NodeOverview, STATUS};
use muster_base::clock::Clock;
use muster_base::member::{Member, MemberState};
use muster_cluster::{MemberClient, MemberRoster, MissingMember, PeerResponse, raft_address};
use muster_core::Millis;
use muster_core::cluster::quorum::Quorum;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Where the reports come from.
pub(crate) struct Surveyor {
    pub(crate) peers: MemberClient,
    pub(crate) roster: MemberRoster,
    pub(crate) overview: NodeOverview,
    pub(crate) activity: Arc<ActivityMonitor>,
    pub(crate) clock: Clock,
}

/// The reports of all members.
#[derive(Debug)]
pub(crate) struct ClusterSurvey {
    /// This node first.
    pub(crate) members: Vec<SurveyedMember>,
    pub(crate) missing: Vec<MissingMember>,
}

#[derive(Debug)]
pub(crate) struct SurveyedMember {
    pub(crate) listed: Member,
    pub(crate) status: Option<Status>,
    pub(crate) activity: Option<Activity>,
    /// Whether it responded, if only to say that it does not support the request.
    pub(crate) is_up: bool,
}

impl Surveyor {
    pub(crate) async fn survey(&self, view: View) -> ClusterSurvey {
        let own_status = async { serde_json::from_value(self.overview.to_json().await).ok() };
        let (mut statuses, mut activities) = tokio::join!(
            self.peers.gather::<Status>(STATUS, &(), own_status),
            self.peers.gather(ACTIVITY, &view, self.activity.report(view)),
        );
        let mut listed = self.roster.members(|_| true);
        // A member may be listed under several addresses.
        let mut seen = BTreeSet::new();
        listed.retain(|member| member.id.is_none_or(|id| seen.insert(id)));
        let members = listed.into_iter().map(|listed| {
            let (status, activity) =
                (take(&mut statuses.value, &listed), take(&mut activities.value, &listed));
            let is_older =
                statuses.missing.iter().any(|one| one.member == listed.address && one.is_older_release());
            SurveyedMember {
                is_up: status.is_some() || activity.is_some() || is_older,
                listed,
                status,
                activity,
            }
        });
        let members = members.collect();
        ClusterSurvey {
            members,
            missing: MissingMember::merge([statuses.missing, activities.missing].concat()),
        }
    }
}

fn take<T>(responses: &mut Vec<PeerResponse<T>>, member: &Member) -> Option<T> {
    let index = responses.iter().position(|response| Some(response.id) == member.id)?;
    Some(responses.swap_remove(index).value)
}

impl SurveyedMember {
    /// Returns the state. The member list learns of a change only with the next periodic report.
    pub(crate) fn state(&self) -> MemberState {
        match self.listed.state {
            _ if !self.is_up => MemberState::Down,
            MemberState::Suspicious | MemberState::Down => MemberState::Up,
            state => state,
        }
    }

    pub(crate) fn info(&self, key: &str) -> Option<&Value> {
        self.listed.extend_info.get(key)
    }

    /// Returns when its last periodic report arrived.
    pub(crate) fn last_report(&self) -> Option<Millis> {
        self.info("lastRefreshTime")?.as_u64().map(Millis)
    }

    /// A member that has not been reached since this node started is known only by its address.
    pub(crate) fn is(&self, other: &RaftMember) -> bool {
        self.listed.id.map_or_else(
            || raft_address(&self.listed.ip, self.listed.port) == other.address,
            |id| id.0 == other.id,
        )
    }
}

impl ClusterSurvey {
    /// Returns the leader of the newest term, unless it or the majority is down.
    pub(crate) fn leader(&self) -> Option<&SurveyedMember> {
        self.named_leader().filter(|_| self.quorum().available)
    }

    fn named_leader(&self) -> Option<&SurveyedMember> {
        let newest = self
            .statuses()
            .filter(|status| status.raft.leader.is_some())
            .max_by_key(|status| status.raft.term)?;
        let leader = newest.raft.leader.as_ref()?;
        self.members.iter().find(|member| member.is_up && member.is(leader))
    }

    /// Returns the status that knows the group best: the leader's, or else the one with the longest log.
    pub(crate) fn authority(&self) -> Option<&Status> {
        let leader = self.named_leader().and_then(|leader| leader.status.as_ref());
        leader.or_else(|| self.statuses().max_by_key(|status| status.raft.last_log))
    }

    pub(crate) fn group(&self) -> &[RaftMember] {
        self.authority().map_or(&[], |status| &status.raft.members)
    }

    pub(crate) fn quorum(&self) -> Quorum {
        let voters = || self.group().iter().filter(|member| member.voter);
        let up = voters().filter(|voter| self.members.iter().any(|member| member.is_up && member.is(voter)));
        Quorum::new(voters().count(), up.count(), self.named_leader().is_some())
    }

    /// Returns how many entries `member` is behind the leader, and the last one that it has.
    pub(crate) fn progress(&self, member: &SurveyedMember) -> Option<(u64, u64)> {
        let leader = &self.leader()?.status.as_ref()?.raft;
        let lag = *leader.lag.get(&self.group().iter().find(|other| member.is(other))?.id)?;
        // A leader that has not reached the member yet counts the whole log.
        Some((lag, leader.last_log?.checked_sub(lag)?))
    }

    pub(crate) fn activities(&self) -> impl Iterator<Item = &Activity> {
        self.members.iter().filter_map(|member| member.activity.as_ref())
    }

    fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.members.iter().filter_map(|member| member.status.as_ref())
    }
}
