//! Problems: codes with values for the console, and sentences for `muster status`.

use muster_core::Millis;
use muster_core::cluster::quorum::Quorum;
use muster_registry::http::survey::ServiceSummary;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// The kinds of problems, worst first within a severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Code {
    GroupsDiffer,
    NoQuorum,
    DataCorrupt,
    DataFileMissing,
    MemberStale,
    WritesFailing,
    MemberListDiffers,
    MemberBehind,
    InstancesDiffer,
    CertificateExpired,
    ServiceDown,
    ServiceProtected,
    MemberDown,
    MemberUnknown,
    MemberUnreachable,
    VotersDiffer,
    ClockDiffers,
    ServiceMultiplePrimaries,
    ServiceNoPrimary,
    ServiceDegraded,
    ServiceEmpty,
    MemberNotReady,
    CommandsQuarantined,
    DiskLow,
    PluginQuarantined,
    PluginFailing,
    LookupFailing,
    MemberLagging,
    MemberNotVoter,
    MemberUnlisted,
    RolloutPaused,
    SettingsDiffer,
    PluginsDiffer,
    LastKnownDiffer,
    MemberNotCompared,
    ReloadFailed,
    CertificateExpiring,
    ConfigStale,
}

/// The effect of a problem on the cluster as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impact {
    /// The cluster needs attention: `muster status` exits with 1.
    Fault,
    /// The members may answer differently, as is normal during a rolling change.
    Transition,
    /// The cluster itself is healthy.
    Notice,
}

impl Code {
    pub(crate) const fn impact(self) -> Impact {
        match self {
            Self::SettingsDiffer | Self::PluginsDiffer | Self::LastKnownDiffer | Self::MemberNotCompared => {
                Impact::Transition
            }
            Self::ServiceDown
            | Self::ServiceProtected
            | Self::ServiceMultiplePrimaries
            | Self::ServiceNoPrimary
            | Self::ServiceDegraded
            | Self::ServiceEmpty
            | Self::ConfigStale
            | Self::ReloadFailed
            | Self::CertificateExpiring
            // It becomes `PluginFailing` if it lasts.
            | Self::LookupFailing => Impact::Notice,
            _ => Impact::Fault,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    Critical,
    Warning,
}

#[derive(Debug, Serialize)]
pub(crate) struct Problem {
    pub(crate) code: Code,
    pub(crate) severity: Severity,
    pub(crate) since: Option<Millis>,
    #[serde(flatten)]
    pub(crate) subject: Subject,
    /// At least one. They may name members and services, so they are only for callers who may read members.
    #[serde(skip)]
    pub(crate) findings: Vec<Finding>,
}

/// A problem in words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What is wrong.
    pub what: String,
    /// How to fix it.
    #[serde(rename = "do")]
    pub advice: String,
}

impl Finding {
    pub(crate) fn new(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { what: what.into(), advice: advice.into() }
    }
}

#[derive(Debug, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum Subject {
    Service { service: ServiceSummary },
    Quorum { quorum: Quorum },
    Member { member: String, value: Option<u64>, detail: Option<String>, advice: String },
    Plugin { plugin: String, members: Vec<String>, detail: Option<String> },
    Config { namespace_id: String, group_name: String, data_id: String, listeners: u64 },
}

impl Problem {
    pub(crate) fn new(code: Code, subject: Subject, findings: Vec<Finding>) -> Self {
        let severity = if code <= Code::ServiceProtected { Severity::Critical } else { Severity::Warning };
        Self { code, severity, since: None, subject, findings }
    }

    pub(crate) fn of_member(code: Code, member: &str, what: String, advice: impl Into<String>) -> Self {
        let finding = Finding::new(what, advice);
        let (member, advice) = (member.to_owned(), finding.advice.clone());
        Self::new(code, Subject::Member { member, value: None, detail: None, advice }, vec![finding])
    }

    pub(crate) fn with_since(self, since: Option<Millis>) -> Self {
        Self { since, ..self }
    }

    /// Sets the number of a member's problem.
    pub(crate) fn with_value(mut self, number: u64) -> Self {
        if let Subject::Member { value, .. } = &mut self.subject {
            *value = Some(number);
        }
        self
    }

    /// Sets the cause of a member's problem.
    pub(crate) fn with_detail(mut self, cause: Option<&str>) -> Self {
        if let Subject::Member { detail, .. } = &mut self.subject {
            *detail = cause.map(str::to_owned);
        }
        self
    }
}

/// Sorts problems worst first. Among those of a kind, the one that affects the most clients is first.
pub(crate) fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(|problem| {
        let clients = match &problem.subject {
            Subject::Service { service } => (service.subscribers as u64, service.health.unhealthy()),
            Subject::Config { listeners, .. } => (*listeners, 0),
            Subject::Quorum { .. } | Subject::Member { .. } | Subject::Plugin { .. } => (0, 0),
        };
        (problem.severity, problem.code, Reverse(clients))
    });
}
