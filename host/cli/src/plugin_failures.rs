//! The lasting plugin failures in `muster status`.

use muster_base::date::format_utc;
use muster_base::plugin_failures::{FailureKind, PluginFailure};
use serde::Deserialize;
use serde_json::Value;

/// A member's lasting failures. Empty for an older release.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct PluginFailuresReport {
    total: usize,
    /// Parsed one by one, since a newer release may have further kinds.
    items: Vec<Value>,
}

impl PluginFailuresReport {
    /// Returns each problem of `member` with its advice.
    pub(super) fn describe(&self, member: &str) -> Vec<(String, String)> {
        let failures = self.items.iter().filter_map(|item| PluginFailure::deserialize(item).ok());
        let mut problems: Vec<_> = failures.map(|failure| describe(member, &failure)).collect();
        if let more @ 1.. = self.total.saturating_sub(problems.len()) {
            problems
                .push((format!("{member} has {more} more lasting plugin failures"), "see its log".into()));
        }
        problems
    }
}

fn describe(member: &str, failure: &PluginFailure) -> (String, String) {
    let PluginFailure { plugin, message, count, .. } = failure;
    let (service, target) = (failure.service().unwrap_or_default(), failure.target.as_deref().unwrap_or("-"));
    let (subject, advice) = match failure.kind {
        FailureKind::Lookup => (
            format!("the lookup {plugin}"),
            "the last member list stays in use; fix its source or settings, and try them with `muster lookup show`",
        ),
        FailureKind::Check => (
            format!("the check {plugin} of instance {target} of {service}"),
            "the instance keeps its last health, unchecked; see `muster explain instance` and `muster plugin status`",
        ),
        FailureKind::Filter => (
            format!("the filter {plugin} for subscriber {target} of {service}"),
            "the subscriber gets the list that on-fault selects; see `muster explain subscriber` and `muster plugin status`",
        ),
        FailureKind::Hook => (
            format!("the hook {target} ({plugin})"),
            "events are not delivered; check its endpoint and settings",
        ),
    };
    let since = format_utc(failure.since, "%F %T UTC");
    (format!("on {member}, {subject} has failed {count} times since {since}: {message}"), advice.to_owned())
}
