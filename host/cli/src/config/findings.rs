//! Prints what the node's checks found in an edit.

use crate::{eprint_line, print_line};
use muster_api::configs::{ConfigFinding, ConfigSyntaxError, EditReview, EditTarget, RefusalCause};
use muster_base::escape;
use std::fmt::Display;

/// Prints a finding as compilers do, so that editors and CI systems link to its line.
pub(super) fn print_finding(place: impl Display, is_error: bool, message: impl Display) {
    let severity = if is_error { "error" } else { "warning" };
    eprint_line(&escape::line(&format!("{place}: {severity}: {message}")));
}

/// Prints everything about `edit` but its permission and approval. Only what refuses it is an error.
pub(super) fn print_findings(place: &str, edit: &EditReview) {
    let EditReview { syntax_error, findings, skipped, .. } = edit;
    if let Some(ConfigSyntaxError { line, column, message }) = syntax_error {
        // A validator that cannot parse the content refuses it as a whole, at the same line.
        let is_same_error = |finding: &ConfigFinding| {
            finding.refuses && finding.path.is_empty() && finding.line == u32::try_from(*line).ok()
        };
        let refuses = edit.refused().is_some_and(|(cause, _)| match cause {
            RefusalCause::Syntax => true,
            RefusalCause::Findings => findings.iter().any(is_same_error),
            RefusalCause::Other => false,
        });
        print_finding(format!("{place}:{line}:{column}"), refuses, message);
    }
    for finding in findings {
        let line = finding.line.map(|line| format!(":{line}")).unwrap_or_default();
        print_finding(
            format!("{place}{line}"),
            finding.refuses,
            ConfigFinding { line: None, ..finding.clone() },
        );
    }
    for validator in skipped {
        print_finding(place, false, format!("not checked by {}: {}", validator.plugin, validator.message));
    }
    if let Some((RefusalCause::Other, reason)) = edit.refused() {
        print_finding(place, true, reason);
    }
}

/// Names the beta releases whose clients have not got `edit`.
pub(super) fn print_remaining_betas(edit: &EditReview) {
    let EditTarget { group_name, data_id, .. } = &edit.target;
    for beta in &edit.remaining_betas {
        print_line(&escape::line(&format!(
            "The beta release {beta} is in effect for {group_name}/{data_id}; its clients get its content."
        )));
    }
}

/// Returns whether two contents differ at most in their line endings and byte order mark, which
/// no difference shows.
pub(super) fn has_same_lines(old: &str, new: &str) -> bool {
    let lines = |text| str::trim_start_matches(text, '\u{feff}').lines();
    lines(old).eq(lines(new))
}
