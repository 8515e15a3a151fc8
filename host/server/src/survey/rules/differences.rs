//! Problems that follow from comparing the members' notes.

use super::plugin_files;
use crate::survey::cluster::{ClusterSurvey, SurveyedMember};
use crate::survey::problem::Problem;
use muster_api::overview::ProblemCode as Code;
use muster_core::cluster::agreement::{Difference, Topic};
use muster_core::cluster::lag::Lag;

pub(super) fn problems(survey: &ClusterSurvey, member: &SurveyedMember) -> Vec<Problem> {
    let status = member.status.as_ref();
    // Another problem of this member has the cause.
    let is_explained = |topic| match topic {
        Topic::Unknown => status.is_none_or(|status| !status.ready.ok),
        Topic::DurableData => status.is_some_and(|status| {
            status.raft.corruption.is_some() || status.lag.is_some_and(|lag| lag != Lag::None)
        }),
        Topic::Plugins => plugin_files::differ_only_in_presence(survey),
        _ => false,
    };
    let differences = survey.comparison.differences.iter();
    differences
        .filter(|one| one.member == member.listed.address && !is_explained(one.topic))
        .map(problem)
        .collect()
}

fn problem(Difference { topic, member, detail }: &Difference) -> Problem {
    let (code, advice) = match topic {
        Topic::MemberList => (
            Code::MemberListDiffers,
            "make every member's lookup name all members, and check that the names resolve correctly on \
             each; `muster lookup show` has the lists",
        ),
        Topic::Contact => (
            Code::MemberUnreachable,
            "check the network between them, that address in its member list, and cluster.secret on both",
        ),
        Topic::Voters => (
            Code::VotersDiffer,
            "compare `muster raft status` on the members, and make sure that it reaches the leader",
        ),
        Topic::DurableData => (
            Code::MemberBehind,
            "it serves old configurations and credentials; check its disk, its log and its connection to \
             the leader",
        ),
        Topic::EphemeralData => (
            Code::InstancesDiffer,
            "check its connections, its clock and its log; if they are in order, restart it, which loads all \
             instances again",
        ),
        Topic::Clock => {
            (Code::ClockDiffers, "synchronise the system clocks, for example with NTP; no restart is needed")
        }
        Topic::LastKnown => (
            Code::LastKnownDiffer,
            "wait: they are removed when their providers register, or when the restart hold or the \
             import ends",
        ),
        Topic::Plugins => (
            Code::PluginsDiffer,
            "unless a rolling change is in progress, find the cause with `muster plugin status --cluster`",
        ),
        Topic::Settings => (
            Code::SettingsDiffer,
            "unless a rolling change is in progress, give every member the same values, and reload or \
             restart those that you change",
        ),
        Topic::Unknown => (Code::MemberUnknown, "check its load, its network and its log"),
    };
    let summary = match topic {
        // All members may have the same wrong list.
        Topic::MemberList => "does not list all members",
        _ if topic.is_observed() => "differs from the others",
        _ => "cannot be compared with the others",
    };
    Problem::of_member(code, member, format!("{member} {summary}: {detail}"), advice)
        .with_detail(Some(detail))
}
