//! Problems that a member reports about itself, or that the leader reports about it.

use crate::survey::cluster::{ClusterSurvey, SurveyedMember};
use crate::survey::problem::{Problem, ProblemText};
use muster_api::access::{ClientAccess, ProviderStatus};
use muster_api::members::{MemberCondition, RaftCorruption, ServerCertificate, StatusReport};
use muster_api::overview::ProblemCode as Code;
use muster_api::reasons::ErrorReason;
use muster_base::date::format_utc;
use muster_base::units::format_size;
use muster_cluster::ConnectFailure;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::cluster::lag::Lag;
use muster_core::naming::VERDICT_BACKLOG;

/// Maximum replication lag. Beyond it the log may be purged before the member catches up, which forces a
/// snapshot transfer.
const MAX_LAG_ENTRIES: u64 = 1_000;
/// Minimum free space for the data directory. A new snapshot is written before the old one is deleted.
const MIN_FREE_BYTES: u64 = 1 << 30;
/// The time of a sync from which a disk is named as the cause of a backlog, in milliseconds.
const SLOW_SYNC_MS: u64 = 200;
/// The time of a sync from which a disk is named as the cause of a missing leader, in milliseconds.
const STALLED_SYNC_MS: u64 = 3_000;
/// Consecutive failures from which a lookup is reported.
const MIN_LOOKUP_FAILURES: u32 = 3;
/// Remaining validity below which a certificate is reported. Automatic renewal usually leaves 30 days.
const MIN_CERTIFICATE_SECONDS: u64 = 14 * 24 * 3600;

pub(super) fn problems(survey: &ClusterSurvey, member: &SurveyedMember) -> Vec<Problem> {
    let name = member.listed.address.as_str();
    let Some(status) = &member.status else {
        return vec![silence(survey, member)];
    };
    if let Some(RaftCorruption { what, remedy }) = &status.raft.corruption {
        // All its other problems follow from the corruption.
        let text = format!("{name} serves no durable data: {what}");
        return vec![Problem::of_member(Code::DataCorrupt, name, text, remedy).with_detail(Some(what))];
    }
    let replication = match staleness(name, status) {
        Some(stale) => vec![Some(stale)],
        None => vec![readiness(name, status), writes(survey, name, status), progress(survey, member)],
    };
    let local = [
        quarantine(name, status),
        disk(name, status),
        lookup(member),
        reload(name, status),
        pending_restart(name, status),
        late_checks(name, status),
        verdict_backlog(survey, name, status),
    ];
    let certificates = status.certificates.iter().flatten().map(|one| certificate(name, one));
    let providers = status.access.iter().flat_map(|access| &access.providers).map(|one| provider(name, one));
    replication
        .into_iter()
        .chain(local)
        .chain(certificates)
        .chain(providers)
        .chain(secrets(name, status))
        .flatten()
        .collect()
}

fn silence(survey: &ClusterSurvey, member: &SurveyedMember) -> Problem {
    let name = &member.listed.address;
    let reason = member.error.as_deref().unwrap_or("no response");
    if member.is_up {
        let what = format!("{name} did not report its status: {reason}");
        return Problem::of_member(
            Code::MemberUnknown,
            name,
            what,
            "check its load, its network and its log",
        );
    }
    if let Some(advice) = &member.advice {
        let is_foreign = matches!(
            member.failure,
            Some(
                ConnectFailure::ForeignGroup(_)
                    | ConnectFailure::FormerGroup
                    | ConnectFailure::FormerGroupServes
                    | ConnectFailure::Recovered
            )
        );
        let code = if is_foreign { Code::GroupsDiffer } else { Code::MemberDown };
        return Problem::of_member(code, name, format!("{name} is not connected: {reason}"), advice)
            .with_since(member.last_report())
            .with_detail(Some(reason));
    }
    let omitted =
        if member.listed.is_omitted { "; it is in the Raft group, but the lookup omits it" } else { "" };
    let what = format!("{name} is DOWN: {reason}{omitted}");
    Problem::of_member(Code::MemberDown, name, what, down_advice(survey, member))
        .with_since(member.last_report())
}

fn down_advice(survey: &ClusterSurvey, member: &SurveyedMember) -> String {
    const START: &str = "check its log and start it, with its data directory if that still exists";
    let others = || survey.members.iter().filter(|other| other.listed.address != member.listed.address);
    let unmatched = survey.group().iter().filter(|voter| !others().any(|other| other.is(voter)));
    // An entry that was never reached may be another name of any member that is not accounted for.
    let candidates: Vec<NodeId> = match unmatched.clone().find(|voter| member.is(voter)) {
        Some(voter) => vec![NodeId(voter.id)],
        None if member.listed.id.is_some() => Vec::new(),
        None => unmatched.map(|voter| NodeId(voter.id)).collect(),
    };
    // Removing a member takes a quorum, and is wrong for one that runs.
    if candidates.iter().chain(&member.listed.id).any(|id| survey.comparison.reached.contains(id)) {
        return format!("{START}; if it runs, check the network between it and this member");
    }
    if !survey.quorum().available {
        return format!("{START}; no member can be removed until there is a quorum again");
    }
    let id = match candidates.as_slice() {
        [] => {
            return "it is not in the Raft group: start it with cluster settings, or remove it from \
                    the member list"
                .into();
        }
        [id] => id.to_string(),
        _ => "MEMBER".to_owned(),
    };
    let unlist = if member.listed.is_omitted { "" } else { "remove it from the member list and " };
    format!("{START}; if it is permanently lost, {unlist}run `muster raft remove {id}`")
}

fn staleness(name: &str, status: &StatusReport) -> Option<Problem> {
    let consequence = match status.lag? {
        Lag::None => return None,
        Lag::Serving => "serves old data",
        Lag::Withdrawn => "has sent its clients to the others",
    };
    let reason =
        status.data_fresh.as_ref().and_then(|fresh| fresh.reason.as_deref()).unwrap_or("it is behind");
    let what = format!("{name} is stale and {consequence}: {reason}");
    let advice = "remove the cause, and it recovers by itself; see \"Unfit members\" in the manual";
    Some(Problem::of_member(Code::MemberStale, name, what, advice).with_detail(Some(reason)))
}

fn readiness(name: &str, status: &StatusReport) -> Option<Problem> {
    let reason = status.ready.failure()?;
    let advice = match status.fitness.as_deref() {
        Some("missing-key") => "add the key to its config.encryption.keys, and send SIGHUP",
        Some("refused" | "removed") => "see \"Unfit members\" in the manual",
        _ => "wait, or check its log",
    };
    let refuses = status.data_loaded.as_ref().is_some_and(|loaded| !loaded.ok);
    let consequence = if refuses { " and refuses clients" } else { "" };
    let what = format!("{name} is not ready{consequence}: {reason}");
    Some(Problem::of_member(Code::MemberNotReady, name, what, advice).with_detail(Some(reason)))
}

/// Without a quorum, the failures of all members are one problem.
fn writes(survey: &ClusterSurvey, name: &str, status: &StatusReport) -> Option<Problem> {
    let reason = status.writes_possible.failure().filter(|_| survey.quorum().available)?;
    let ProblemText { what, advice } = write_failure(survey, name, &status.writes_possible);
    Some(Problem::of_member(Code::WritesFailing, name, what, advice).with_detail(Some(reason)))
}

/// Describes failing durable writes.
pub(super) fn write_failure(survey: &ClusterSurvey, members: &str, writes: &MemberCondition) -> ProblemText {
    let reason = writes.failure().unwrap_or_default();
    let advice = if writes.cause == Some(ErrorReason::DiskFull) {
        "free or add space on the disk; writes resume automatically"
    } else if writes.cause != Some(ErrorReason::NoLeader) {
        "check the logs of these members"
    } else if slowest_disk(survey).is_some_and(|(time, _)| time >= STALLED_SYNC_MS) {
        "check the members' disks, since a sync takes seconds; writes resume once they respond"
    } else if survey.quorum().available {
        "other members accept writes; check the network between this one and the leader"
    } else if survey.members.iter().any(|member| member.advice.is_some()) {
        "repair the members that are not connected, as described below; if their newest data is lost, see \
         \"Recover from the loss of a quorum\" in \"Back up and upgrade\" in the manual"
    } else {
        "start the members that are down, or repair the network to them; only if the quorum is permanently \
         lost, run `muster raft recover` on one remaining member"
    };
    ProblemText::new(format!("durable writes fail through {members}: {reason}"), advice)
}

fn progress(survey: &ClusterSurvey, member: &SurveyedMember) -> Option<Problem> {
    let name = &member.listed.address;
    // Only the leader has the authoritative membership.
    survey.leader()?;
    if !survey.group().iter().any(|other| other.voter && member.is(other)) {
        let advice = if survey.group().iter().any(|other| member.is(other)) {
            "wait for it to catch up; if that takes more than a minute, check the leader's log"
        } else {
            "add it to every member's list: the leader admits only nodes that its lookup names. If it is \
             listed, start the listed nodes that are down, and check the leader's log"
        };
        return Some(Problem::of_member(
            Code::MemberNotVoter,
            name,
            format!("{name} is not a voter yet"),
            advice,
        ));
    }
    let (lag, _) = survey.progress(member).filter(|(lag, _)| *lag > MAX_LAG_ENTRIES)?;
    let what = format!("{name} is {lag} log entries behind");
    let advice = "wait; if the lag does not shrink, check its disk and network";
    Some(Problem::of_member(Code::MemberLagging, name, what, advice).with_value(lag))
}

fn quarantine(name: &str, status: &StatusReport) -> Option<Problem> {
    let count = Some(status.raft.quarantined).filter(|count| *count > 0)?;
    let what = format!("{name} could not apply {count} committed commands");
    let advice = "list them with `muster raft status`, and see \
                  \"A Raft command is quarantined\" in the manual";
    Some(Problem::of_member(Code::CommandsQuarantined, name, what, advice).with_value(count))
}

fn disk(name: &str, status: &StatusReport) -> Option<Problem> {
    if status.disk.file_bytes.is_none() {
        return Some(Problem::of_member(
            Code::DataFileMissing,
            name,
            format!("the data file of {name} was deleted; its data is lost when the process exits"),
            "restart it: it replicates all data from the others if they have a quorum; otherwise restore \
             a backup",
        ));
    }
    let free = status.disk.free_bytes.filter(|free| *free < MIN_FREE_BYTES)?;
    let what = format!("{name} has {} left on its data volume", format_size(free));
    let advice = "free disk space: a node with a full disk rejects new durable data";
    Some(Problem::of_member(Code::DiskLow, name, what, advice).with_value(free))
}

fn lookup(member: &SurveyedMember) -> Option<Problem> {
    let name = &member.listed.address;
    let failures = member.activity.as_ref()?.details.lookup.failures;
    (failures >= MIN_LOOKUP_FAILURES).then(|| {
        let what = format!("the member lookup has failed {failures} times in a row on {name}");
        Problem::of_member(Code::LookupFailing, name, what, "try it with `muster lookup show`")
            .with_value(failures.into())
    })
}

fn reload(name: &str, status: &StatusReport) -> Option<Problem> {
    let reason = status.reload.as_ref()?.failure()?;
    let what = format!("the last reload of {name} failed: {reason}");
    let advice =
        "it keeps the previous values, but may not start again; fix the error in its log, and send SIGHUP";
    Some(Problem::of_member(Code::ReloadFailed, name, what, advice).with_detail(Some(reason)))
}

fn pending_restart(name: &str, status: &StatusReport) -> Option<Problem> {
    let keys = Some(status.pending_restart.join(", ")).filter(|keys| !keys.is_empty())?;
    let what = format!("changed settings of {name} are not in effect: {keys}");
    let advice = "restart it, or undo the change and reload it";
    Some(Problem::of_member(Code::RestartPending, name, what, advice).with_detail(Some(&keys)))
}

fn late_checks(name: &str, status: &StatusReport) -> Option<Problem> {
    let seconds = status.registry.as_ref()?.checks_late_ms? / 1_000;
    let what = format!("health checks on {name} start {seconds} s late, because they wait for other checks");
    let advice = "lengthen their intervals or shorten their timeouts, or see \"Late checks\" in \
                  \"Health checks\" in the manual";
    Some(Problem::of_member(Code::ChecksLate, name, what, advice))
}

/// Returns the longest time of a sync in milliseconds, with its member.
fn slowest_disk(survey: &ClusterSurvey) -> Option<(u64, &str)> {
    let times =
        survey.members.iter().map(|one| Some((one.status.as_ref()?.disk.sync_ms?, &*one.listed.address)));
    times.flatten().max()
}

fn verdict_backlog(survey: &ClusterSurvey, name: &str, status: &StatusReport) -> Option<Problem> {
    let seconds =
        status.registry.as_ref()?.verdict_backlog_ms.filter(|age| *age > VERDICT_BACKLOG.0)? / 1_000;
    let slow_disk = slowest_disk(survey).filter(|(time, _)| *time >= SLOW_SYNC_MS);
    let (cause, advice) = match (status.writes_possible.failure(), slow_disk) {
        (Some(reason), None) => (format!("durable writes fail: {reason}"), "repair the durable writes"),
        (_, Some((time, member))) => {
            (format!("a disk sync takes {time} ms on {member}"), "give the data directories faster disks")
        }
        (None, None) => (
            "the disks are fast, so the members lack CPU or their network is slow".to_owned(),
            "check the members' CPU limits, their logs and the network between them",
        ),
    };
    let what = format!("results of health checks on {name} have waited {seconds} s for their write; {cause}");
    let advice = format!("failing instances keep their calls meanwhile: {advice}");
    Some(Problem::of_member(Code::VerdictBacklog, name, what, advice).with_detail(Some(&cause)))
}

fn secrets(name: &str, status: &StatusReport) -> [Option<Problem>; 2] {
    let Some(encryption) = &status.encryption else { return [None, None] };
    let missing = (!encryption.missing_keys.is_empty()).then(|| {
        let keys = encryption.missing_keys.join(", ");
        let what = format!("{name} cannot decrypt the secrets that need the key {keys}");
        let advice = "add the key to its config.encryption.keys, and send SIGHUP; if the key is lost, \
                      publish those configurations again";
        Problem::of_member(Code::EncryptionKeyMissing, name, what, advice).with_detail(Some(&keys))
    });
    let exposed = status.access.as_ref().filter(|access| access.clients == ClientAccess::Open).map(|_| {
        let what = format!("{name} serves secrets in plain text to clients without a login");
        let advice = "set access.clients = \"login\"; see \"Require clients to log in\" in the manual";
        Problem::of_member(Code::SecretsExposed, name, what, advice)
    });
    [missing, exposed]
}

fn provider(
    member: &str,
    ProviderStatus { name, error, ambiguous_groups }: &ProviderStatus,
) -> Option<Problem> {
    if error.is_none() && !ambiguous_groups.is_empty() {
        let detail = format!("names of several groups grant nothing: {}", ambiguous_groups.join(", "));
        let advice = "assign their roles to the group's DN, and take them from the short name";
        let problem =
            Problem::of_member(Code::GroupAmbiguous, member, format!("on {member}, {detail}"), advice);
        return Some(problem.with_detail(Some(&detail)));
    }
    let title = if name == "ldap" { "LDAP directory" } else { "OIDC provider" };
    let detail = format!("the {title} is unavailable: {}", error.as_ref()?);
    let advice =
        format!("new logins may fail, and open ones keep their last groups; run `muster access test {name}`");
    Some(
        Problem::of_member(Code::ProviderUnavailable, member, format!("on {member}, {detail}"), advice)
            .with_detail(Some(&detail)),
    )
}

fn certificate(
    name: &str,
    ServerCertificate { port, service, not_after, seconds_left, .. }: &ServerCertificate,
) -> Option<Problem> {
    let (code, verb) = match seconds_left {
        0 => (Code::CertificateExpired, "expired"),
        1..MIN_CERTIFICATE_SECONDS => (Code::CertificateExpiring, "expires"),
        _ => return None,
    };
    let (subject, advice) = match port.strip_prefix("check:").zip(service.as_ref()) {
        Some((check, service)) => (
            format!("the client certificate of the {check} check of {service}"),
            "replace it in the check's secret; an expired one gives no verdicts",
        ),
        None => {
            (format!("the certificate of {port}.tls"), "replace the certificate, and send SIGHUP to the node")
        }
    };
    let detail = format!("{subject} {verb} at {}", format_utc(Millis(*not_after), "%F %T UTC"));
    Some(Problem::of_member(code, name, format!("on {name}, {detail}"), advice).with_detail(Some(&detail)))
}
