//! Compares two versions of a configuration validator.

use muster_core::config::{ConfigKey, ValidatorFinding, ValidatorInput};
use muster_core::plugin::Outcome;
use muster_core::rollout::{Comparison, Difference, VerdictSummary};
use muster_wasm::PluginVersion;
use std::collections::BTreeSet;

/// Maximum number of keys that a difference lists.
const MAX_SHOWN_PATHS: usize = 3;

/// Returns the keys with errors, which are the verdict. Messages may be reworded, and may quote secrets.
pub(crate) fn error_paths(findings: &[ValidatorFinding]) -> BTreeSet<&str> {
    findings.iter().filter(|finding| finding.is_error).map(|finding| finding.path.as_str()).collect()
}

fn summarise(paths: &BTreeSet<&str>) -> VerdictSummary {
    if paths.is_empty() {
        return VerdictSummary::new(Outcome::Passed, "no errors");
    }
    let shown =
        paths.iter().take(MAX_SHOWN_PATHS).map(|path| if path.is_empty() { "the content" } else { path });
    let more = paths.len().saturating_sub(MAX_SHOWN_PATHS);
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    VerdictSummary::new(Outcome::Failed, format!("errors in {}{more}", shown.collect::<Vec<_>>().join(", ")))
}

/// Describes two verdicts on `key`, unless they are the same.
pub(crate) fn verdict_difference(
    key: &ConfigKey,
    baseline: &[ValidatorFinding],
    candidate: &[ValidatorFinding],
) -> Option<Difference> {
    let paths = [error_paths(baseline), error_paths(candidate)];
    let name = format!("{}/{} in namespace {}", key.group(), key.data_id(), key.namespace());
    let headline = format!("{name} would get another verdict");
    (paths[0] != paths[1])
        .then(|| Difference::case("config", &name, headline, paths.each_ref().map(summarise)))
}

/// Gives both versions stored configurations.
///
/// # Errors
/// Returns a description if the candidate fails where the active version does not.
pub(super) async fn compare_validators(
    [active, candidate]: [&PluginVersion; 2],
    inputs: Vec<ValidatorInput>,
) -> Result<Comparison, String> {
    let mut comparison = Comparison::default();
    for input in inputs {
        let Ok(before) = active.inspect(input.clone()).await else { continue };
        let after = candidate.inspect(input.clone()).await.map_err(|error| {
            format!("it fails for {} where the active version does not: {}", input.key, error.code())
        })?;
        comparison.record(verdict_difference(&input.key, &before, &after));
    }
    Ok(comparison)
}
