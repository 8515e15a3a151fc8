//! Problems as codes with values, and how they follow from the members' reports.

use super::cluster::{ClusterSurvey, SurveyedMember};
use muster_core::Millis;
use muster_core::cluster::quorum::Quorum;
use muster_core::config::ConfigKey;
use muster_core::naming::ServiceStatus;
use muster_registry::http::survey::ServiceSummary;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum replication lag. Beyond it the log may be purged before the member catches up, which forces a
/// snapshot transfer.
pub const MAX_LAG_ENTRIES: u64 = 1_000;
/// Minimum free space for the data directory. A new snapshot is written before the old one is deleted.
pub const MIN_FREE_BYTES: u64 = 1 << 30;
/// Consecutive failures from which a lookup is reported.
const MIN_LOOKUP_FAILURES: u32 = 3;

/// The kinds of problems, worst first within a severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Code {
    NoQuorum,
    DataCorrupt,
    WritesFailing,
    ServiceDown,
    ServiceProtected,
    MemberDown,
    ServiceDegraded,
    ServiceEmpty,
    MemberNotReady,
    CommandsQuarantined,
    DiskLow,
    PluginQuarantined,
    PluginFailing,
    LookupFailing,
    MemberLagging,
    MemberUnlisted,
    RolloutPaused,
    ConfigStale,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Severity {
    Critical,
    Warning,
}

#[derive(Debug, Serialize)]
pub(crate) struct Problem {
    code: Code,
    severity: Severity,
    pub(crate) since: Option<Millis>,
    #[serde(flatten)]
    pub(crate) subject: Subject,
}

#[derive(Debug, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum Subject {
    Service { service: ServiceSummary },
    Quorum { quorum: Quorum },
    Member { member: String, value: Option<u64>, detail: Option<String> },
    Plugin { plugin: String, members: Vec<String>, detail: Option<String> },
    Config { namespace_id: String, group_name: String, data_id: String, listeners: u64 },
}

impl Problem {
    pub(crate) fn new(code: Code, since: Option<Millis>, subject: Subject) -> Self {
        let severity = if code <= Code::ServiceProtected { Severity::Critical } else { Severity::Warning };
        Self { code, severity, since, subject }
    }

    /// Returns the problem of a service, if it has one. `since` is when it got into its state; an empty service has
    /// such a time only if it was seen to lose its instances.
    pub(crate) fn of_service(
        service: &ServiceSummary,
        since: impl FnOnce() -> Option<Millis>,
    ) -> Option<Self> {
        let code = match service.health.status {
            ServiceStatus::Down => Code::ServiceDown,
            ServiceStatus::Degraded if service.health.protected => Code::ServiceProtected,
            ServiceStatus::Degraded => Code::ServiceDegraded,
            ServiceStatus::Empty if service.subscribers > 0 => Code::ServiceEmpty,
            ServiceStatus::Empty | ServiceStatus::Healthy => return None,
        };
        let mut problem = Self::new(code, since(), Subject::Service { service: service.clone() });
        if code == Code::ServiceEmpty && problem.since.is_some() {
            problem.severity = Severity::Critical;
        }
        Some(problem)
    }
}

/// Sorts problems worst first. Among those of a kind, the one that affects the most clients is first.
pub(crate) fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(|problem| {
        let impact = match &problem.subject {
            Subject::Service { service } => (service.subscribers as u64, service.health.unhealthy()),
            Subject::Config { listeners, .. } => (*listeners, 0),
            Subject::Quorum { .. } | Subject::Member { .. } | Subject::Plugin { .. } => (0, 0),
        };
        (problem.severity, problem.code, Reverse(impact))
    });
}

pub(crate) fn of_quorum(survey: &ClusterSurvey) -> Option<Problem> {
    let quorum = survey.quorum();
    let since = survey.activities().filter_map(|activity| activity.leaderless_since).min();
    (!quorum.available).then(|| Problem::new(Code::NoQuorum, since, Subject::Quorum { quorum }))
}

pub(crate) fn of_members(survey: &ClusterSurvey) -> Vec<Problem> {
    let mut members: Vec<_> = survey.members.iter().collect();
    members.sort_by_key(|member| &member.listed.address);
    let mut problems: Vec<_> = members.into_iter().flat_map(|member| of_member(survey, member)).collect();
    // A member that was never reached may be in the group under another address.
    if survey.members.iter().all(|member| member.listed.id.is_some()) {
        let unlisted =
            survey.group().iter().filter(|other| !survey.members.iter().any(|member| member.is(other)));
        problems.extend(unlisted.map(|other| {
            let subject = Subject::Member { member: other.address.clone(), value: None, detail: None };
            Problem::new(Code::MemberUnlisted, None, subject)
        }));
    }
    problems
}

fn of_member(survey: &ClusterSurvey, member: &SurveyedMember) -> Vec<Problem> {
    let subject = |value, detail| Subject::Member { member: member.listed.address.clone(), value, detail };
    let with_value = |code, value| Problem::new(code, None, subject(Some(value), None));
    let with_detail =
        |code, detail: Option<&String>| Problem::new(code, None, subject(None, detail.cloned()));
    if !member.is_up {
        return vec![Problem::new(Code::MemberDown, member.last_report(), subject(None, None))];
    }
    let Some(status) = &member.status else { return Vec::new() };
    if let Some(corruption) = &status.raft.corruption {
        // All its other problems follow from the corruption.
        return vec![with_detail(Code::DataCorrupt, Some(&corruption.what))];
    }
    let (ready, writes, quarantined) = (&status.ready, &status.writes_possible, status.raft.quarantined);
    let lag = survey.progress(member).map(|(lag, _)| lag);
    let lookup_failures = member.activity.as_ref().map(|activity| activity.details.lookup.failures);
    let problems = [
        (!ready.ok).then(|| with_detail(Code::MemberNotReady, ready.reason.as_ref())),
        (!writes.ok && survey.quorum().available)
            .then(|| with_detail(Code::WritesFailing, writes.reason.as_ref())),
        (quarantined > 0).then(|| with_value(Code::CommandsQuarantined, quarantined)),
        status
            .disk
            .free_bytes
            .filter(|free| *free < MIN_FREE_BYTES)
            .map(|free| with_value(Code::DiskLow, free)),
        lag.filter(|lag| *lag > MAX_LAG_ENTRIES).map(|lag| with_value(Code::MemberLagging, lag)),
        lookup_failures
            .filter(|failures| *failures >= MIN_LOOKUP_FAILURES)
            .map(|failures| with_value(Code::LookupFailing, failures.into())),
    ];
    problems.into_iter().flatten().collect()
}

/// Returns one problem per plugin and kind, with the members that report it.
pub(crate) fn of_plugins(survey: &ClusterSurvey, is_visible: impl Fn(&str) -> bool) -> Vec<Problem> {
    let mut found = BTreeMap::<(Code, &String), (Vec<String>, Option<(Millis, &String)>)>::new();
    for member in &survey.members {
        let Some(status) = &member.status else { continue };
        let quarantined =
            status.quarantined_plugins.iter().map(|plugin| (Code::PluginQuarantined, plugin, None));
        let failing = status
            .plugin_failures
            .items
            .iter()
            .filter(|one| !status.quarantined_plugins.contains(&one.plugin));
        let failing = failing.map(|one| (Code::PluginFailing, &one.plugin, Some((one.since, &one.message))));
        for (code, plugin, failure) in quarantined.chain(failing).filter(|(_, plugin, _)| is_visible(plugin))
        {
            let (members, oldest) = found.entry((code, plugin)).or_default();
            members.push(member.listed.address.clone());
            *oldest = oldest.iter().copied().chain(failure).min();
        }
    }
    let problems = found.into_iter().map(|((code, plugin), (mut members, oldest))| {
        members.sort();
        members.dedup();
        let (since, detail) = oldest.unzip();
        Problem::new(
            code,
            since,
            Subject::Plugin { plugin: plugin.clone(), members, detail: detail.cloned() },
        )
    });
    problems.collect()
}

/// Returns one problem per configuration, and the total number of stale listeners.
pub(crate) fn of_configs(
    survey: &ClusterSurvey,
    is_visible: impl Fn(&ConfigKey) -> bool,
) -> (Vec<Problem>, u64) {
    let mut found = BTreeMap::<&ConfigKey, (u64, Millis)>::new();
    for stale in
        survey.activities().flat_map(|activity| &activity.stale.items).filter(|one| is_visible(&one.key))
    {
        let (listeners, since) = found.entry(&stale.key).or_insert((0, stale.since));
        (*listeners, *since) = (listeners.saturating_add(stale.listeners), stale.since.min(*since));
    }
    let total = found.values().fold(0, |total: u64, (listeners, _)| total.saturating_add(*listeners));
    let problems = found.into_iter().map(|(key, (listeners, since))| {
        let [namespace_id, group_name, data_id] =
            [key.namespace(), key.group(), key.data_id()].map(str::to_owned);
        Problem::new(
            Code::ConfigStale,
            Some(since),
            Subject::Config { namespace_id, group_name, data_id, listeners },
        )
    });
    (problems.collect(), total)
}
