//! `muster config check`: checks contents without publishing them.

use super::{ScopeArgs, list, read_text};
use crate::output::{OutputArgs, count};
use crate::{Failure, exit, print_line};
use muster_api::common::{ConfigParams, Verbatim};
use muster_api::configs::{
    CheckConfig, ConfigCheck, ConfigFinding, FindingSeverity, GetConfig, RefusalCause, SkipReason,
};
use serde_json::{Value, json};
use std::path::PathBuf;

/// Arguments of `config check`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigCheckArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Data ID of the configuration
    #[arg(value_name = "NAME", required_unless_present = "all")]
    name: Option<String>,
    /// File with the content to check; - is standard input [default: the stored content]
    #[arg(long, value_name = "FILE|-")]
    file: Option<PathBuf>,
    /// Check the stored content of every configuration in the namespace, or in --group
    #[arg(long, conflicts_with_all = ["name", "file"])]
    all: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: ConfigCheckArgs) -> Result<u8, Failure> {
    let ConfigCheckArgs { scope, name, file, output, .. } = &args;
    let names = match name {
        Some(name) => {
            vec![(scope.group().to_owned(), name.clone())]
        }
        None => {
            let items = list::find_configs(scope, "*", None, &Default::default()).await?.data.into_iter();
            items.map(|item| (item.group_name.into(), item.data_id.into())).collect()
        }
    };
    let mut results = Vec::new();
    let mut lines = Vec::new();
    let mut failed = 0;
    let mut validated = 0;
    let mut approval = String::new();
    for (group_name, data_id) in names {
        let label = format!("{group_name}/{data_id}");
        let config = ConfigParams { namespace_id: Some(scope.namespace.clone()), group_name, data_id };
        let mut result = json!({"group": config.group_name, "name": config.data_id, "check": null});
        let content = match file {
            Some(file) => Some((read_text(Some(file))?, None)),
            None => {
                let request = GetConfig { config: config.clone(), consistency: None };
                let Some(stored) = scope.server.find(&request).await?.map(|found| found.data) else {
                    if args.all {
                        continue;
                    }
                    return Err(Failure::failed(format!("there is no configuration {label}; pass --file")));
                };
                stored
                    .encrypted_data_key
                    .is_empty()
                    .then(|| (stored.content.into_owned(), Some(stored.basic.kind)))
            }
        };
        if let Some((content, kind)) = content {
            let checked = scope
                .server
                .send(&CheckConfig { config, content: Verbatim(content), kind }, |request| {
                    request.read_only()
                })
                .await?;
            failed += usize::from(has_error(&checked.data, file.is_none()));
            validated += 1;
            lines.extend(describe(&label, &checked.data, args.all));
            if file.is_some() {
                if let Some((RefusalCause::Other, reason)) = checked.data.refused() {
                    lines.push(format!("{label}: error: {reason}"));
                }
                approval.extend(
                    checked
                        .data
                        .approvers
                        .iter()
                        .map(|role| format!(" It needs approval by the role {role}: pass --propose.")),
                );
            }
            result["check"] = checked.json;
        } else {
            lines.push(format!("{label}: not checked: the content is encrypted"));
        }
        results.push(result);
    }
    if !output.print(&Value::Array(results))? {
        lines.iter().for_each(|line| print_line(line));
        print_line(&format!(
            "Checked {}: {failed} with errors.{approval}",
            count(validated, "configuration")
        ));
    }
    Ok(if failed == 0 { exit::OK } else { exit::FAILED })
}

/// Returns whether the content has an error, or could not be validated for lack of a permission.
/// Errors that a file shares with the stored content do not count, as in a publish.
fn has_error(check: &ConfigCheck, is_stored: bool) -> bool {
    let counts = |finding: &ConfigFinding| {
        finding.severity == FindingSeverity::Error && (is_stored || !finding.existing)
    };
    let is_invalid = check.error.is_some() || check.findings.iter().any(counts);
    let would_be_refused = check.rejected && !is_stored;
    let lacks_permission = check.skipped.iter().any(|skipped| skipped.reason == SkipReason::NotPermitted);
    is_invalid || would_be_refused || lacks_permission
}

/// Formats the result like a compiler's. In a list of all configurations, missing rules are not worth a line.
fn describe(label: &str, check: &ConfigCheck, is_list: bool) -> Vec<String> {
    let syntax = check
        .error
        .iter()
        .map(|error| format!("{label}:{}:{}: error: {}", error.line, error.column, error.message));
    let findings = check.findings.iter().map(|finding| {
        let line = finding.line.map(|line| format!(":{line}")).unwrap_or_default();
        let severity = match (finding.severity, finding.existing) {
            (FindingSeverity::Error, false) => "error",
            (FindingSeverity::Error, true) => "stored error",
            (FindingSeverity::Warning, _) => "warning",
        };
        format!("{label}{line}: {severity}: {}", ConfigFinding { line: None, ..finding.clone() })
    });
    let skipped = check.skipped.iter().filter(|skipped| !is_list || skipped.reason != SkipReason::NoRules);
    let skipped =
        skipped.map(|skipped| format!("{label}: not checked by {}: {}", skipped.plugin, skipped.message));
    syntax.chain(findings).chain(skipped).collect()
}
