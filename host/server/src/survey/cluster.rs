//! Collects the members' reports, and derives the leader and the quorum from them.

use super::activity::{ACTIVITY, Activity, ActivityMonitor, View};
use super::agreement::{AgreementMonitor, MEMBER_TIMEOUT, distinct_members};
use crate::status::{STATUS, StatusCollector};
use futures_util::future::join_all;
use muster_api::members::{MemberReport, RaftMember, StatusReport};
use muster_base::clock::Clock;
use muster_cluster::member::{Member, MemberState};
use muster_cluster::{
    ConnectFailure, MemberClient, MemberLinks, MemberRoster, MissingMember, PeerRequestError, PeerResponse,
    raft_address,
};
use muster_core::Millis;
use muster_core::cluster::agreement::Comparison;
use muster_core::cluster::quorum::Quorum;
use serde_json::{Value, json};
use std::sync::Arc;

/// Where the reports come from.
pub(crate) struct Surveyor {
    pub(crate) peers: MemberClient,
    /// `None` on a standalone node.
    pub(crate) links: Option<MemberLinks>,
    pub(crate) roster: MemberRoster,
    pub(crate) collector: StatusCollector,
    pub(crate) activity: Arc<ActivityMonitor>,
    pub(crate) agreement: Arc<AgreementMonitor>,
    pub(crate) clock: Clock,
}

/// The reports of all members.
#[derive(Debug, Default)]
pub(crate) struct ClusterSurvey {
    /// This node first.
    pub(crate) members: Vec<SurveyedMember>,
    /// The statuses as they were received.
    pub(crate) reports: Vec<MemberReport>,
    pub(crate) comparison: Arc<Comparison>,
    pub(crate) missing: Vec<MissingMember>,
}

#[derive(Debug)]
pub(crate) struct SurveyedMember {
    pub(crate) listed: Member,
    pub(crate) status: Option<StatusReport>,
    /// Why there is no status.
    pub(crate) error: Option<String>,
    /// The remedy, if the cause is known.
    pub(crate) advice: Option<String>,
    /// Why it is not connected, if that is known.
    pub(crate) failure: Option<ConnectFailure>,
    pub(crate) activity: Option<Activity>,
    /// Whether it responded.
    pub(crate) is_up: bool,
}

impl Surveyor {
    pub(crate) async fn survey(&self, view: View) -> ClusterSurvey {
        let listed = distinct_members(&self.roster);
        let (responses, mut activities, comparison) = tokio::join!(
            self.request_reports(&listed),
            self.peers.gather(ACTIVITY, &view, self.activity.report(view)),
            self.agreement.compare(),
        );
        let (reports, missing): (Vec<_>, Vec<_>) = responses.into_iter().unzip();
        let members = listed.into_iter().zip(&reports).map(|(listed, report)| {
            let activity = take(&mut activities.value, &listed);
            let failure = self.connect_failure(&listed).filter(|_| report.status.is_null());
            SurveyedMember { failure, ..SurveyedMember::new(listed, report, activity) }
        });
        let members = members.collect();
        let missing = MissingMember::merge(missing.into_iter().flatten().chain(activities.missing).collect());
        ClusterSurvey { members, reports, comparison, missing }
    }

    /// Returns the status of every member, this node first.
    pub(crate) async fn reports(&self) -> Vec<MemberReport> {
        let responses = self.request_reports(&distinct_members(&self.roster)).await;
        responses.into_iter().map(|(report, _)| report).collect()
    }

    fn connect_failure(&self, member: &Member) -> Option<ConnectFailure> {
        self.links.as_ref()?.connect_failure(&member.address)
    }

    async fn request_reports(&self, members: &[Member]) -> Vec<(MemberReport, Option<MissingMember>)> {
        let requests: Vec<_> = members
            .iter()
            .enumerate()
            .map(|(index, member)| self.request_report(member, index == 0))
            .collect();
        join_all(requests).await
    }

    async fn request_report(&self, member: &Member, is_local: bool) -> (MemberReport, Option<MissingMember>) {
        let status = match self.links.as_ref().zip(member.id) {
            _ if is_local => Ok(json!(self.collector.report().await)),
            Some((links, id)) => links.request(id, STATUS, &(), MEMBER_TIMEOUT).await,
            None => Err(PeerRequestError::NeverReached),
        };
        let (status, missing) = match status {
            Ok(status) => (status, None),
            Err(error) => (Value::Null, Some(MissingMember::failed(&member.address, error))),
        };
        let failure = missing.as_ref().and_then(|_| self.connect_failure(member));
        let report = MemberReport {
            member: member.address.clone(),
            id: member.id,
            state: member.state,
            version: member.extend_info.get("version").and_then(Value::as_str).map(str::to_owned),
            older: failure == Some(ConnectFailure::OlderRelease),
            error: failure
                .as_ref()
                .map(|failure| failure.to_string())
                .or_else(|| Some(missing.as_ref()?.reason.clone())),
            advice: failure.map(|failure| connection_advice(&failure).to_owned()),
            status,
        };
        (report, missing)
    }
}

const fn connection_advice(failure: &ConnectFailure) -> &'static str {
    match failure {
        ConnectFailure::SecretMismatch(_) => {
            "give both the same secret; while you change it, keep the old one as cluster.previous-secret"
        }
        ConnectFailure::ForeignGroup(_) => {
            "if it is of another cluster, take it out of the member list. Otherwise either of the two \
             groups may have the newest data: keep all data directories, and choose which group serves as \
             in \"A member of another cluster\" in the manual"
        }
        ConnectFailure::FormerGroup => {
            "stop it, move its data directory to a safe place, and start it again; see \"Recover from the \
             loss of a quorum\" in the manual"
        }
        ConnectFailure::FormerGroupServes => {
            "if this node runs on a copy of a member's data, stop this node and leave that one alone. \
             Otherwise stop that one, which may accept writes that this cluster never gets; see \"Recover \
             from the loss of a quorum\" in the manual"
        }
        ConnectFailure::Recovered => {
            "that group has the data that counts. Stop each member of the former group, move its data \
             directory to a safe place, and start it again"
        }
        ConnectFailure::AddressTaken(_) | ConnectFailure::AddressUnreachable(_) => {
            "it is not admitted; set its node.address to an address that leads to it, and restart it"
        }
        ConnectFailure::RefusesThisAddress => {
            "set node.address on this node to an address that leads to it, and restart it"
        }
        ConnectFailure::PreviousRelease => "upgrade it; to downgrade the cluster, restore a backup",
        ConnectFailure::SameId | ConnectFailure::Yielded => {
            "the node that refuses clients may have the newest data. To decide, stop each node whose data \
             you do not want, run `mv DATA-DIR DATA-DIR.unwanted` there, and start it again; see \"A member \
             of another cluster\" in the manual"
        }
        ConnectFailure::AwaitsMembers => {
            "start the listed nodes that are down with cluster settings, or take them out of the member \
             list. If several have data, stop each whose data you do not want, run `mv DATA-DIR \
             DATA-DIR.unwanted` there, and start it again; see \"A member of another cluster\" in the manual"
        }
        ConnectFailure::Unlisted => {
            "add it to every member's list; it then replaces the member that was there"
        }
        ConnectFailure::UnconfirmedMove => {
            "if this node has moved, put all current addresses in every member's list; if it runs on a copy \
             of a member's data directory, give it another cluster.secret"
        }
        ConnectFailure::OlderRelease => {
            "a stopped node opens the data of any earlier release; see \"Upgrades\" in the manual"
        }
        ConnectFailure::Outdated => {
            "start it with its newest data directory; if that is lost and the others have a leader, with an \
             empty one"
        }
        ConnectFailure::Copy => "stop it; to add a member there, start it with an empty data directory",
        ConnectFailure::Removed => {
            "stop it and take it out of the member list; to add it again, start it with an empty data \
             directory"
        }
        ConnectFailure::RefusesThisMember => "ask that member for the state of the cluster",
        ConnectFailure::WrongNode => {
            "correct the record or the member list; the members then connect by themselves"
        }
    }
}

fn take<T>(responses: &mut Vec<PeerResponse<T>>, member: &Member) -> Option<T> {
    let index = responses.iter().position(|response| Some(response.id) == member.id)?;
    Some(responses.swap_remove(index).value)
}

impl SurveyedMember {
    fn new(listed: Member, report: &MemberReport, activity: Option<Activity>) -> Self {
        let (status, error) = match report.read_status() {
            Ok(status) => (status, report.error.clone()),
            Err(error) => (None, Some(format!("its response cannot be read: {error}"))),
        };
        let is_up = !report.status.is_null() || activity.is_some();
        let advice = report.advice.clone();
        Self { listed, status, error, advice, failure: None, activity, is_up }
    }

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
    /// Creates a survey from the statuses alone.
    #[cfg(test)]
    pub(crate) fn from_reports(reports: &[MemberReport]) -> Self {
        let member = |report: &MemberReport| {
            let (host, port) = report.member.rsplit_once(':').unwrap_or_default();
            let listed = Member::new(host, port.parse().unwrap_or_default(), report.state);
            SurveyedMember::new(
                Member { id: report.id, address: report.member.clone(), ..listed },
                report,
                None,
            )
        };
        Self { members: reports.iter().map(member).collect(), ..Self::default() }
    }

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
    pub(crate) fn authority(&self) -> Option<&StatusReport> {
        let leader = self.named_leader().and_then(|leader| leader.status.as_ref());
        leader.or_else(|| self.statuses().max_by_key(|status| status.raft.last_log))
    }

    pub(crate) fn group(&self) -> &[RaftMember] {
        self.authority().map_or(&[], |status| &status.raft.members)
    }

    pub(crate) fn quorum(&self) -> Quorum {
        let voters = || self.group().iter().filter(|member| member.voter);
        let up = voters().filter(|voter| self.members.iter().any(|member| member.is_up && member.is(voter)));
        // This member may not list every voter, or reach the leader.
        // A member that can write proves that there is one.
        let has_unlisted = voters().any(|voter| !self.members.iter().any(|member| member.is(voter)));
        let can_write = self.statuses().any(|status| status.writes_possible.failure().is_none());
        let proven = if has_unlisted && can_write { voters().count() / 2 + 1 } else { 0 };
        Quorum::new(voters().count(), up.count().max(proven), can_write || self.named_leader().is_some())
    }

    /// Returns how many entries `member` is behind the leader, and the last one that it has.
    pub(crate) fn progress(&self, member: &SurveyedMember) -> Option<(u64, u64)> {
        let leader = &self.leader()?.status.as_ref()?.raft;
        let lag = leader.lag_of(self.group().iter().find(|other| member.is(other))?.id)?;
        // A leader that has not reached the member yet counts the whole log.
        Some((lag, leader.last_log?.checked_sub(lag)?))
    }

    pub(crate) fn activities(&self) -> impl Iterator<Item = &Activity> {
        self.members.iter().filter_map(|member| member.activity.as_ref())
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &StatusReport> {
        self.members.iter().filter_map(|member| member.status.as_ref())
    }
}
