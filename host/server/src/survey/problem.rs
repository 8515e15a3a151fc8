//! Problems: codes with values for the console, and sentences for `muster status`.

use muster_api::overview::{self as api, ProblemCode as Code, Severity};
use muster_api::views::ServiceSummary;
use muster_core::Millis;
use muster_core::cluster::quorum::Quorum;
use muster_core::verdicts::concern::ConcernKind;
use std::cmp::Reverse;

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

impl Impact {
    pub(crate) const fn of(code: Code) -> Self {
        match code {
            Code::SettingsDiffer | Code::PluginsDiffer | Code::LastKnownDiffer | Code::MemberNotCompared => {
                Self::Transition
            }
            Code::ServiceDown
            | Code::ServiceProtected
            | Code::ServiceSpared
            | Code::ServiceUnverified
            | Code::ServiceUnchecked
            | Code::ServiceFlapping
            | Code::ServiceWarning
            | Code::BatchesSkipped
            | Code::ServiceMultiplePrimaries
            | Code::ServiceNoPrimary
            | Code::ServiceWritableReplicas
            | Code::ServiceUnrecordedPrimary
            | Code::ServiceDegraded
            | Code::ServiceEmpty
            | Code::ConfigStale
            | Code::ReloadFailed
            | Code::RestartPending
            | Code::ChecksLate
            | Code::SiteSilent
            | Code::SiteEmpty
            | Code::PluginSkipped
            | Code::PluginFileMissing
            | Code::ProviderUnavailable
            | Code::GroupAmbiguous
            | Code::CertificateExpiring
            | Code::SecretsExposed
            // It becomes `PluginFailing` if it lasts.
            | Code::LookupFailing => Self::Notice,
            _ => Self::Fault,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) code: Code,
    pub(crate) severity: Severity,
    pub(crate) since: Option<Millis>,
    pub(crate) subject: Subject,
    /// At least one. They may name members and services, so they are only for callers who may read members.
    pub(crate) findings: Vec<ProblemText>,
}

/// A problem in words.
#[derive(Clone, Debug)]
pub(crate) struct ProblemText {
    /// The description of the problem.
    pub(crate) what: String,
    /// The remedy.
    pub(crate) advice: String,
}

impl ProblemText {
    pub(crate) fn new(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { what: what.into(), advice: advice.into() }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Subject {
    Service { service: Box<ServiceSummary> },
    Quorum { quorum: Quorum },
    Member { member: String, value: Option<u64>, detail: Option<String>, advice: String },
    Plugin { plugin: String, members: Vec<String>, detail: Option<String> },
    Config { namespace_id: String, group_name: String, data_id: String, listeners: u64 },
}

impl Problem {
    pub(crate) fn new(code: Code, subject: Subject, findings: Vec<ProblemText>) -> Self {
        let severity = if code <= Code::ServiceProtected { Severity::Critical } else { Severity::Warning };
        Self { code, severity, since: None, subject, findings }
    }

    pub(crate) fn of_member(code: Code, member: &str, what: String, advice: impl Into<String>) -> Self {
        let finding = ProblemText::new(what, advice);
        let member = member.to_owned();
        let advice = finding.advice.clone();
        Self::new(code, Subject::Member { member, value: None, detail: None, advice }, vec![finding])
    }

    /// Returns whether it says only that instances are down, which an incident or their flapping says too.
    pub(crate) fn is_covered(&self) -> bool {
        let Subject::Service { service } = &self.subject else { return false };
        let is_flapping = service.concerns.iter().any(|concern| concern.kind == ConcernKind::Flapping);
        let has_incident = !service.incidents.is_empty();
        match self.code {
            Code::ServiceDown | Code::ServiceEmpty => has_incident,
            Code::ServiceDegraded => has_incident || is_flapping,
            _ => false,
        }
    }

    /// Returns whether it says only that clients still get the failing instances that an incident names.
    pub(crate) const fn follows_from_incident(&self) -> bool {
        let Subject::Service { service } = &self.subject else { return false };
        matches!(self.code, Code::ServiceSpared | Code::ServiceProtected) && !service.incidents.is_empty()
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

impl From<Problem> for api::Problem {
    fn from(Problem { code, severity, since, subject, .. }: Problem) -> Self {
        let since = since.map(|since| since.0);
        match subject {
            Subject::Service { service } => Self::Service { code, severity, since, service },
            Subject::Quorum { quorum } => Self::Quorum { code, severity, since, quorum },
            Subject::Member { member, value, detail, advice } => {
                Self::Member { code, severity, since, member, value, detail, advice }
            }
            Subject::Plugin { plugin, members, detail } => {
                Self::Plugin { code, severity, since, plugin, members, detail }
            }
            Subject::Config { namespace_id, group_name, data_id, listeners } => {
                Self::Config { code, severity, since, namespace_id, group_name, data_id, listeners }
            }
        }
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
