//! The results of the conformance checks.

use serde_json::{Value, json};

/// Why a rule does not hold, or is not known to.
#[derive(Debug)]
pub(super) enum NotPassed {
    /// The plugin broke the rule.
    Failed(String),
    /// The plugin conforms, but its author should look at this.
    Warning(String),
    /// The plugin did not get into the situation that the rule is about.
    Skipped(&'static str),
}

impl From<String> for NotPassed {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}

/// Result of one check.
pub(super) type CheckOutcome = Result<(), NotPassed>;

/// Passes if a rule was exercised, and is otherwise skipped for this reason.
pub(super) const fn skip_unless(is_exercised: bool, reason: &'static str) -> CheckOutcome {
    if is_exercised { Ok(()) } else { Err(NotPassed::Skipped(reason)) }
}

/// Name, rule and outcome of each check, in order.
#[derive(Debug, Default)]
pub(super) struct ConformanceReport(Vec<(&'static str, &'static str, CheckOutcome)>);

impl ConformanceReport {
    pub(super) fn add(&mut self, name: &'static str, rule: &'static str, outcome: CheckOutcome) {
        self.0.push((name, rule, outcome));
    }

    pub(super) fn failed(&self) -> usize {
        self.0.iter().filter(|(_, _, outcome)| matches!(outcome, Err(NotPassed::Failed(_)))).count()
    }

    fn skipped(&self) -> usize {
        self.0.iter().filter(|(_, _, outcome)| matches!(outcome, Err(NotPassed::Skipped(_)))).count()
    }

    pub(super) fn as_text(&self, plugin: &str) -> String {
        let indent = |reason: &str| reason.replace('\n', "\n        ");
        let line = |(name, rule, outcome): &(&str, &str, CheckOutcome)| match outcome {
            Ok(()) => format!("ok      {name:<20} {rule}\n"),
            Err(NotPassed::Failed(reason)) => {
                format!("FAILED  {name:<20} {rule}\n        {}\n", indent(reason))
            }
            Err(NotPassed::Warning(reason)) => {
                format!("warning {name:<20} {rule}\n        {}\n", indent(reason))
            }
            Err(NotPassed::Skipped(reason)) => format!("skipped {name:<20} {reason}\n"),
        };
        let lines: String = self.0.iter().map(line).collect();
        let total = self.0.len();
        let of_total = |count| format!("{count} of {total} {}", if total == 1 { "check" } else { "checks" });
        let warnings =
            match self.0.iter().filter(|check| matches!(check.2, Err(NotPassed::Warning(_)))).count() {
                0 => String::new(),
                warned => format!("; {} warned", of_total(warned)),
            };
        match (self.failed(), self.skipped()) {
            (0, 0) => format!("{lines}{plugin}: conforms{warnings}"),
            (0, skipped) => format!("{lines}{plugin}: conforms{warnings}; {} skipped", of_total(skipped)),
            (failed, _) => format!("{lines}{plugin}: {} failed", of_total(failed)),
        }
    }

    /// Skipped checks have their own list, because `ok` is neither true nor false for them.
    pub(super) fn as_json(&self, plugin: &str) -> Value {
        let mut checks = Vec::new();
        let mut skipped = Vec::new();
        for (check, rule, outcome) in &self.0 {
            match outcome {
                Ok(()) => checks.push(json!({"check": check, "rule": rule, "ok": true, "why": null})),
                Err(NotPassed::Failed(why)) => {
                    checks.push(json!({"check": check, "rule": rule, "ok": false, "why": why}));
                }
                Err(NotPassed::Warning(text)) => {
                    checks.push(
                        json!({"check": check, "rule": rule, "ok": true, "why": null, "warning": text}),
                    );
                }
                Err(NotPassed::Skipped(why)) => {
                    skipped.push(json!({"check": check, "rule": rule, "why": why}))
                }
            }
        }
        json!({"plugin": plugin, "ok": self.failed() == 0, "checks": checks, "skipped": skipped})
    }
}
