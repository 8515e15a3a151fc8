//! `/v3/admin/muster/members`: the state of the cluster and of every member.

use crate::survey::activity::View;
use crate::survey::cluster::{ClusterSurvey, SurveyedMember, Surveyor};
use crate::survey::{problem, rules};
use muster_api::members::{GetMembers, Member, MemberStatus, Members, StatusReport, StopImpact};
use muster_cluster::missing_members;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::{HttpCall, HttpRoutes, V3};
use muster_protocols::route;

pub(super) fn routes(table: &mut HttpRoutes<'_, Surveyor>) {
    route!(table, V3, GetMembers => async members);
}

async fn members(call: &HttpCall<'_, Surveyor>, _: GetMembers) -> Result<Members, ApiError> {
    let survey = call.app.survey(View::Members).await;
    let leader = survey.leader();
    let own = survey.members.first();
    let raft = survey.authority().map(|status| &status.raft);
    let term = raft.map_or(0, |raft| raft.term);
    let led = leader.and_then(|leader| leader.activity.as_ref()?.led).filter(|(led, _)| *led == term);
    let mut problems = rules::of_members(&survey);
    problems.extend(rules::of_quorum(&survey));
    problem::sort(&mut problems);
    let mut members: Vec<_> = survey.members.iter().collect();
    members.sort_by_key(|member| (&member.listed.ip, member.listed.port));
    let own_id = Some(call.app.peers.own_id());
    let members = members.into_iter().map(|member| member_view(&survey, member, member.listed.id == own_id));
    let is_writable = own.and_then(|own| own.status.as_ref()).is_some_and(|status| status.writes_possible.ok);
    Ok(Members {
        time: call.app.clock.date().0,
        standalone: call.app.peers.is_standalone(),
        quorum: survey.quorum(),
        leader: leader.map(|leader| leader.listed.address.clone()),
        term,
        leader_since: led.map(|(_, since)| since.0),
        committed: raft.and_then(|raft| raft.committed),
        snapshot: raft.and_then(|raft| raft.snapshot),
        writes_possible: is_writable && leader.is_some(),
        writes_per_second: own.and_then(|own| own.activity.as_ref()).map_or(0.0, |own| own.writes_per_second),
        lookup: call.app.activity.lookup(),
        members: members.collect(),
        problems: problems.into_iter().map(Into::into).collect(),
        missing_members: missing_members(survey.missing),
    })
}

fn member_view(survey: &ClusterSurvey, member: &SurveyedMember, is_self: bool) -> Member {
    let in_group = survey.group().iter().find(|other| member.is(other));
    let is_voter = in_group.is_some_and(|other| other.voter);
    let is_leader = survey.leader().is_some_and(|leader| std::ptr::eq(leader, member));
    let raft = member.status.as_ref().map(|status| &status.raft);
    let (lag, last_entry) = survey.progress(member).unzip();
    // A leader takes a moment to notice that its majority is gone.
    let role = raft.map(|raft| if raft.role() == "leader" && !is_leader { "isolated" } else { raft.role() });
    let last_report = member.last_report().map(|time| time.0);
    Member {
        address: member.listed.address.clone(),
        id: member.listed.id.map(|id| id.0).or(in_group.map(|other| other.id)).map(|id| id.to_string()),
        is_self,
        state: member.state(),
        down_since: last_report.filter(|_| !member.is_up),
        // Until a member has been reached, the list has this node's version for it.
        version: member
            .listed
            .id
            .and(member.info("version"))
            .and_then(|version| version.as_str())
            .map(Into::into),
        role: role.map(Into::into),
        voter: is_voter,
        term: raft.map(|raft| raft.term),
        applied: raft.map_or(last_entry, |raft| raft.last_applied),
        lag,
        last_refresh_time: last_report,
        raft_port: member.info("raftPort").and_then(|port| port.as_str()?.parse::<u16>().ok()),
        raft_meta_data: member.info("raftMetaData").and_then(|data| data.as_object()).cloned(),
        status: member.status.as_ref().map(status_view),
        details: member.activity.as_ref().map(|activity| activity.details.clone()),
        if_stopped: member.is_up.then(|| stop_impact(survey, member, is_voter, is_leader)),
    }
}

fn status_view(status: &StatusReport) -> MemberStatus {
    MemberStatus {
        ready: status.ready.clone(),
        data_current: status.data_current.clone(),
        writes_possible: status.writes_possible.clone(),
        last_log: status.raft.last_log,
        snapshot: status.raft.snapshot,
        quarantined_commands: status.raft.quarantined,
        disk: status.disk.clone(),
    }
}

fn stop_impact(
    survey: &ClusterSurvey,
    member: &SurveyedMember,
    is_voter: bool,
    is_leader: bool,
) -> StopImpact {
    let quorum = survey.quorum();
    let (voters_left, writes) = quorum.without_member(is_voter);
    let members_left = survey.members.iter().filter(|other| other.is_up).count().saturating_sub(1) as u64;
    let details = member.activity.as_ref().map(|activity| &activity.details);
    let connections = details.map(|details| details.connections);
    StopImpact {
        writes,
        voters_left,
        election: is_leader && voters_left >= quorum.needed,
        members_left,
        connections,
        connections_per_member: connections
            .filter(|_| members_left > 0)
            .map(|count| count.div_ceil(members_left)),
        checks: details.and_then(|details| details.checks),
    }
}
