//! Problems of the Raft group.

use super::member::write_failure;
use crate::survey::cluster::ClusterSurvey;
use crate::survey::problem::{Problem, ProblemText, Subject};
use muster_api::members::{MemberCondition, RaftMember};
use muster_api::overview::ProblemCode as Code;
use muster_cluster::raft_address;
use muster_core::cluster::NodeId;
use std::collections::BTreeMap;

pub(crate) fn of_quorum(survey: &ClusterSurvey) -> Option<Problem> {
    let quorum = survey.quorum();
    if quorum.available {
        return None;
    }
    let mut unwritable = BTreeMap::<&str, (&MemberCondition, Vec<&str>)>::new();
    for member in &survey.members {
        let intact = member.status.as_ref().filter(|status| status.raft.corruption.is_none());
        if let Some(writes) = intact.map(|status| &status.writes_possible)
            && let Some(reason) = writes.failure()
        {
            unwritable.entry(reason).or_insert((writes, Vec::new())).1.push(&member.listed.address);
        }
    }
    let mut findings: Vec<_> = unwritable
        .into_values()
        .map(|(writes, members)| write_failure(survey, &members.join(", "), writes))
        .collect();
    // A leader takes a moment to notice that its majority is gone.
    if findings.is_empty() {
        let what = format!(
            "there is no leader with a quorum; {} of the {} voters respond",
            quorum.up, quorum.voters
        );
        findings.push(ProblemText::new(what, "start or repair the members that have a problem"));
    }
    let since = survey.activities().filter_map(|activity| activity.leaderless_since).min();
    Some(Problem::new(Code::NoQuorum, Subject::Quorum { quorum }, findings).with_since(since))
}

/// Reports the members of the group that have no entry, as when another node has taken their address.
pub(super) fn problems(survey: &ClusterSurvey) -> Vec<Problem> {
    // A member that was never reached may be in the group under another address.
    if survey.members.iter().any(|member| member.listed.id.is_none()) {
        return Vec::new();
    }
    let is_listed = |other: &&RaftMember| survey.members.iter().any(|member| member.is(other));
    survey.group().iter().filter(|other| !is_listed(other)).map(|other| unlisted(survey, other)).collect()
}

fn unlisted(survey: &ClusterSurvey, RaftMember { id, address, .. }: &RaftMember) -> Problem {
    let is_replaced =
        survey.members.iter().any(|member| raft_address(&member.listed.ip, member.listed.port) == *address);
    if is_replaced && !survey.quorum().available {
        let what = format!("{id} belongs to the Raft group, but the node at {address} runs without its data");
        let advice = "start it with its data directory; if that is lost, see \
                      \"Recover from the loss of a quorum\" in \"Back up and upgrade\" in the manual";
        return Problem::of_member(Code::MemberUnlisted, address, what, advice);
    }
    let advice = if survey.comparison.reached.contains(&NodeId(*id)) {
        "other members are in contact with it: add it to this member's list, and check that its name \
         resolves correctly"
            .into()
    } else if is_replaced {
        let what = format!("the node at {address} has not replaced its former id {id} in the Raft group yet");
        let advice = "wait until it has caught up; the leader then replaces the id";
        return Problem::of_member(Code::MemberUnlisted, address, what, advice);
    } else if survey.quorum().available {
        format!("if it is permanently lost, remove it: muster raft remove {id}")
    } else {
        "add it to the member list; no member can be removed until there is a quorum again".into()
    };
    let what = format!("{id} at {address} belongs to the Raft group but is not in the member list");
    Problem::of_member(Code::MemberUnlisted, address, what, advice)
}
