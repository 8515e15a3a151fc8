//! `/v3/admin/muster/members`: the state of the cluster and of every member.

use super::V3;
use crate::survey::activity::View;
use crate::survey::cluster::{ClusterSurvey, SurveyedMember, Surveyor};
use crate::survey::status::Status;
use crate::survey::{problem, rules};
use muster_cluster::Aggregated;
use muster_protocols::async_handler;
use muster_protocols::http::router::{GET, HttpResult, HttpRoutes};
use muster_protocols::http::{HttpCall, reply};
use serde_json::{Value, json};

pub(super) fn routes(table: &mut HttpRoutes<'_, Surveyor>) {
    table.read(V3, GET, "/v3/admin/muster/members", async_handler!(members));
}

async fn members(call: &HttpCall<'_, Surveyor>) -> HttpResult {
    let survey = call.app.survey(View::Members).await;
    let (leader, own) = (survey.leader(), survey.members.first());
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
    let value = json!({
        "time": call.app.clock.date(),
        "standalone": call.app.peers.is_standalone(),
        "quorum": survey.quorum(),
        "leader": leader.map(|leader| &leader.listed.address),
        "term": term,
        "leaderSince": led.map(|(_, since)| since),
        "committed": raft.and_then(|raft| raft.committed),
        "snapshot": raft.and_then(|raft| raft.snapshot),
        "writesPossible": is_writable && leader.is_some(),
        "writesPerSecond": own.and_then(|own| own.activity.as_ref()).map_or(0.0, |own| own.writes_per_second),
        "lookup": call.app.activity.lookup(),
        "members": members.collect::<Vec<_>>(),
        "problems": problems,
    });
    reply::data(&Aggregated { value, missing: survey.missing })
}

fn member_view(survey: &ClusterSurvey, member: &SurveyedMember, is_self: bool) -> Value {
    let in_group = survey.group().iter().find(|other| member.is(other));
    let is_voter = in_group.is_some_and(|other| other.voter);
    let is_leader = survey.leader().is_some_and(|leader| std::ptr::eq(leader, member));
    let raft = member.status.as_ref().map(|status| &status.raft);
    let (lag, last_entry) = survey.progress(member).unzip();
    // A leader takes a moment to notice that its majority is gone.
    let role = raft.map(|raft| if raft.role() == "leader" && !is_leader { "isolated" } else { raft.role() });
    json!({
        "address": member.listed.address,
        "id": member.listed.id.map(|id| id.0).or(in_group.map(|other| other.id)).map(|id| id.to_string()),
        "self": is_self,
        "state": member.state(),
        "downSince": member.last_report().filter(|_| !member.is_up),
        // Until a member has been reached, the list has this node's version for it.
        "version": member.listed.id.and(member.info("version")),
        "role": role,
        "voter": is_voter,
        "term": raft.map(|raft| raft.term),
        "applied": raft.map_or(last_entry, |raft| raft.last_applied),
        "lag": lag,
        "lastRefreshTime": member.last_report(),
        "raftPort": member.info("raftPort").and_then(|port| port.as_str()?.parse::<u16>().ok()),
        "raftMetaData": member.info("raftMetaData"),
        "status": member.status.as_ref().map(status_view),
        "details": member.activity.as_ref().map(|activity| &activity.details),
        "ifStopped": member.is_up.then(|| stop_impact(survey, member, is_voter, is_leader)),
    })
}

fn status_view(status: &Status) -> Value {
    let mut view = json!(status.disk);
    view["ready"] = json!(status.ready);
    view["dataCurrent"] = json!(status.data_current);
    view["writesPossible"] = json!(status.writes_possible);
    view["lastLog"] = status.raft.last_log.into();
    view["snapshot"] = status.raft.snapshot.into();
    view["quarantinedCommands"] = status.raft.quarantined.into();
    view
}

fn stop_impact(survey: &ClusterSurvey, member: &SurveyedMember, is_voter: bool, is_leader: bool) -> Value {
    let quorum = survey.quorum();
    let (voters_left, writes) = quorum.without_member(is_voter);
    let members_left = survey.members.iter().filter(|other| other.is_up).count().saturating_sub(1) as u64;
    let details = member.activity.as_ref().map(|activity| &activity.details);
    let connections = details.map(|details| details.connections);
    json!({
        "writes": writes,
        "votersLeft": voters_left,
        "election": is_leader && voters_left >= quorum.needed,
        "membersLeft": members_left,
        "connections": connections,
        "connectionsPerMember": connections.filter(|_| members_left > 0).map(|count| count.div_ceil(members_left)),
        "checks": details.and_then(|details| details.checks),
    })
}
