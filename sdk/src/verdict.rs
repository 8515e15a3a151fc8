//! Constructors for verdicts.

use crate::bindings::prober::exports::muster::plugin::prober::{Outcome, Verdict};

impl Verdict {
    fn with_outcome(outcome: Outcome, code: &str, message: impl Into<String>) -> Self {
        Self { outcome, code: code.to_owned(), message: message.into(), facts: Vec::new() }
    }

    /// Reports that the instance is healthy.
    pub fn passed() -> Self {
        Self::with_outcome(Outcome::Passed, "", "")
    }

    /// Reports that the instance is healthy, with a warning. `code` is a short, stable identifier such as
    /// `disk.nearly-full`.
    pub fn warning(code: &str, message: impl Into<String>) -> Self {
        Self::with_outcome(Outcome::Warning, code, message)
    }

    /// Reports a failure that counts towards the threshold at which the instance becomes unhealthy.
    pub fn failed(code: &str, message: impl Into<String>) -> Self {
        Self::with_outcome(Outcome::Failed, code, message)
    }

    /// Reports a failure that makes the instance unhealthy immediately.
    pub fn failed_now(code: &str, message: impl Into<String>) -> Self {
        Self::with_outcome(Outcome::FailedNow, code, message)
    }

    /// Reports that the check could not determine the instance's health, which stays unchanged.
    pub fn inconclusive(code: &str, message: impl Into<String>) -> Self {
        Self::with_outcome(Outcome::Inconclusive, code, message)
    }

    /// Attaches a fact about the instance, such as `role` = `primary`.
    ///
    /// The node follows the replication of a database by `role`, the server's `id`, and as `source` the `id`
    /// of the server from which it streams now.
    #[must_use]
    pub fn fact(mut self, key: &str, value: impl Into<String>) -> Self {
        self.facts.push((key.to_owned(), value.into()));
        self
    }
}
