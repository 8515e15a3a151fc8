//! Trouble on the node's side that broke a step of a probe, and the rule that keeps it out of verdicts.

use crate::sanitize::one_line;
use muster_core::plugin::{Outcome, Verdict};

/// Maximum length of a message, in bytes.
const MAX_MESSAGE_LEN: usize = 256;

/// The cause of a failed step, with a description for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnTrouble {
    /// The client certificate is outside its validity period, or was rejected.
    Certificate(String),
    /// A certificate, key or list of CAs cannot be parsed.
    TlsSetting(String),
    /// The name servers gave no answer.
    Resolver(String),
    /// The node lacks CPU, memory, file descriptors or local ports.
    Shortage(String),
}

impl OwnTrouble {
    pub(crate) fn out_of_sockets() -> Self {
        Self::Shortage("the node is out of file descriptors, local ports or socket memory".to_owned())
    }

    pub(crate) fn tls_setting(key: &str, problem: &str) -> Self {
        Self::TlsSetting(format!("the setting {key:?} {problem}"))
    }

    /// Makes a failure inconclusive. A target that passed regardless is healthy.
    pub(crate) fn excuse(&self, verdict: Verdict) -> Verdict {
        let (code, reason) = match self {
            _ if verdict.outcome.is_pass() => return verdict,
            // With this code, a member gives no second opinion.
            Self::Shortage(reason) => ("plugin.overloaded", reason),
            _ if verdict.outcome == Outcome::Inconclusive => return verdict,
            Self::Certificate(reason) => ("host.client-certificate", reason),
            Self::TlsSetting(reason) => ("host.tls-setting", reason),
            Self::Resolver(reason) => ("host.resolver-failed", reason),
        };
        Verdict::from_host(Outcome::Inconclusive, code, one_line(reason, MAX_MESSAGE_LEN))
    }
}
