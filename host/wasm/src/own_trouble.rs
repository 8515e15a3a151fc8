//! Trouble on the node's side that broke a step of a probe, and the rule that keeps it out of verdicts.

use crate::sanitize::one_line;
use muster_core::verdicts::facts::ROLE;
use muster_core::verdicts::plugin::{Outcome, Verdict};

/// Maximum length of a message, in bytes.
const MAX_MESSAGE_LEN: usize = 256;

/// The cause of a failed step, with a description for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnTrouble {
    /// The client certificate is outside its validity period.
    Certificate(String),
    /// The server has rejected a client certificate within its validity period. Either side may be wrong.
    RejectedCertificate(String),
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

    /// Makes a failure inconclusive, unless the target may be its cause. A target that passed regardless, or
    /// told its role, keeps its verdict.
    pub(crate) fn excuse(&self, verdict: Verdict) -> Verdict {
        let has_role = verdict.facts.iter().any(|(key, _)| key == ROLE);
        let (code, reason) = match self {
            _ if verdict.outcome.is_pass() || has_role => return verdict,
            // With this code, a member gives no second opinion.
            Self::Shortage(reason) => ("plugin.overloaded", reason),
            _ if verdict.outcome == Outcome::Inconclusive => return verdict,
            // With this code, the instance is spared until another one passes.
            Self::RejectedCertificate(reason) => {
                let message = one_line(reason, MAX_MESSAGE_LEN);
                return Verdict::from_host(Outcome::Failed, "host.certificate-rejected", message);
            }
            Self::Certificate(reason) => ("host.client-certificate", reason),
            Self::TlsSetting(reason) => ("host.tls-setting", reason),
            Self::Resolver(reason) => ("host.resolver-failed", reason),
        };
        Verdict::from_host(Outcome::Inconclusive, code, one_line(reason, MAX_MESSAGE_LEN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_with_a_role_is_never_excused() {
        for trouble in [OwnTrouble::out_of_sockets(), OwnTrouble::Certificate("expired".to_owned())] {
            let mut verdict = Verdict::from_host(Outcome::FailedNow, "redis.role", "");
            assert_eq!(trouble.excuse(verdict.clone()).outcome, Outcome::Inconclusive);
            verdict.facts.push((ROLE.to_owned(), "replica".to_owned()));
            assert_eq!(trouble.excuse(verdict).outcome, Outcome::FailedNow);
        }
    }
}
