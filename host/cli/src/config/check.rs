//! `muster config check`: checks contents without publishing them.

use super::{ScopeArgs, list, read_text};
use crate::output::{OutputArgs, count};
use crate::{Failure, Progress, exit, print_line};
use muster_api::common::{ConfigParams, Verbatim};
use muster_api::configs::{
    CheckConfig, CheckStoredConfigs, ConfigCheck, ConfigFinding, ConfigName, FindingSeverity,
    MAX_STORED_CHECKS, RefusalCause, SkipReason, StoredConfigCheck,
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
        Some(name) => vec![ConfigName { group_name: scope.group().to_owned(), data_id: name.clone() }],
        None => {
            let items = list::find_configs(scope, "*", None, &Default::default()).await?.data.into_iter();
            items
                .map(|item| ConfigName { group_name: item.group_name.into(), data_id: item.data_id.into() })
                .collect()
        }
    };
    if names.is_empty() {
        return Err(Failure::failed("there is no configuration to check; correct --namespace or --group"));
    }
    let checked = match (file, &names[..]) {
        (Some(file), [name]) => vec![check_file(scope, name, file).await?],
        _ => check_stored(scope, &names).await?,
    };
    let mut results = Vec::new();
    let mut lines = Vec::new();
    let mut failed = 0;
    let mut validated = 0;
    let mut approval = String::new();
    for (ConfigName { group_name, data_id }, StoredConfigCheck { exists, check }) in names.iter().zip(checked)
    {
        let label = format!("{group_name}/{data_id}");
        match &check {
            Some(check) => {
                failed += usize::from(has_error(check, file.is_none()));
                validated += 1;
                lines.extend(describe(&label, check, args.all));
            }
            None if exists => lines.push(format!("{label}: not checked: the content is encrypted")),
            None if args.all => continue,
            None => return Err(Failure::failed(format!("there is no configuration {label}; pass --file"))),
        }
        if let Some(check) = check.as_ref().filter(|_| file.is_some()) {
            if let Some((RefusalCause::Other, reason)) = check.refused() {
                lines.push(format!("{label}: error: {reason}"));
            }
            let roles = check.approvers.iter();
            approval
                .extend(roles.map(|role| format!(" It needs approval by the role {role}: pass --propose.")));
        }
        results.push(json!({"group": group_name, "name": data_id, "check": check}));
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

async fn check_file(
    scope: &ScopeArgs,
    name: &ConfigName,
    file: &PathBuf,
) -> Result<StoredConfigCheck, Failure> {
    let ConfigName { group_name, data_id } = name.clone();
    let config = ConfigParams { namespace_id: Some(scope.namespace.clone()), group_name, data_id };
    let request = CheckConfig { config, content: Verbatim(read_text(Some(file))?), kind: None };
    let check = scope.server.send(&request, |request| request.read_only()).await?.data;
    Ok(StoredConfigCheck { exists: true, check: Some(check) })
}

/// Has the node check the contents that it has. Returns a result for each name.
async fn check_stored(scope: &ScopeArgs, names: &[ConfigName]) -> Result<Vec<StoredConfigCheck>, Failure> {
    let progress = Progress::counting("Checking", "configurations", Some(names.len()));
    let mut results = Vec::new();
    while results.len() < names.len() {
        let configs = names[results.len()..].iter().take(MAX_STORED_CHECKS).cloned().collect();
        let request = CheckStoredConfigs { namespace_id: Some(scope.namespace.clone()), configs };
        let checked = scope.server.send(&request, |request| request.read_only()).await?.data;
        if checked.is_empty() {
            return Err(Failure::failed("the node has returned no result; it may run another release"));
        }
        progress.advance(checked.len());
        results.extend(checked);
    }
    Ok(results)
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
