//! `muster config apply`: makes the configurations of a namespace match a directory.

mod check;
mod plan;
mod prune;

use super::ScopeArgs;
use super::findings::print_finding;
use super::write::CommentArgs;
use crate::output::{OutputArgs, count, print_raw};
use crate::{Failure, Progress, exit, print_line, warn};
use muster_api::configs::{ChangeRequest, ConfigRelease, SubmitChange};
use muster_base::escape;
use muster_command::namespaces;
use muster_config::archive::{DirectoryContents, read_directory};
use muster_core::config::MAX_CHANGE_BYTES;
use muster_core::persist::MAX_ROWS_PER_ENTRY;
use plan::Change;
use prune::PruneArgs;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Arguments of `config apply`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigApplyArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Directory with a file GROUP/NAME for each configuration, such as an unpacked export
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Print the plan with its differences, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Exit with 1 if the plan has changes
    #[arg(long, requires = "dry_run")]
    exit_code: bool,
    /// Apply even if a content with a syntax error replaces a valid one
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    prune: PruneArgs,
    /// Make the changes one proposal for approval, with this note
    #[arg(long, value_name = "NOTE", conflicts_with = "comment")]
    propose: Option<String>,
    #[command(flatten)]
    comment: CommentArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(arguments: &ConfigApplyArgs) -> Result<u8, Failure> {
    if arguments.scope.group.is_some() {
        return Err(Failure::usage("apply takes the groups from the directories: omit --group"));
    }
    if arguments.prune.prune && arguments.scope.namespace.trim().is_empty() {
        return Err(Failure::usage(
            "--prune refuses an empty namespace, as from an unset variable: pass its ID, or public",
        ));
    }
    let files = read_files(&arguments.directory)?;
    let plan = prepare(arguments, files).await;
    let plan = plan.map_err(|reason| Failure::failed(format!("{reason}\nnothing was changed")))?;
    execute(arguments, &plan).await?;
    Ok(if arguments.exit_code && !plan.changes.is_empty() { exit::FAILED } else { exit::OK })
}

fn read_files(directory: &Path) -> Result<DirectoryContents, Failure> {
    let files = read_directory(directory);
    for path in files.hidden.values() {
        print_finding(path.display(), false, "skipped, as it is hidden and not listed in .metadata.yml");
    }
    for (path, reason) in &files.problems {
        print_finding(path.display(), true, reason);
    }
    let reason = match () {
        () if !files.problems.is_empty() => "has errors",
        () if files.items.is_empty() => "has no files GROUP/NAME",
        () => return Ok(files),
    };
    Err(Failure::usage(format!("{} {reason}; nothing was changed", directory.display())))
}

/// Changes that the node would accept.
struct CheckedPlan {
    changes: Vec<Change>,
    /// Whether it takes them in one request.
    is_atomic: bool,
    waiting: Vec<ConfigRelease>,
}

async fn prepare(arguments: &ConfigApplyArgs, files: DirectoryContents) -> Result<CheckedPlan, Failure> {
    let ConfigApplyArgs { scope, prune, .. } = arguments;
    let id = &scope.namespace;
    if namespaces::missing(&scope.server, id).await?.is_some() {
        return Err(Failure::failed(format!(
            "apply needs an existing namespace: `muster namespace create {id}`"
        )));
    }
    let waiting = check::waiting_proposals(arguments).await?;
    let others = check::other_edits(&waiting, &files);
    let mut changes = plan::plan(scope, files, prune).await?;
    for (name, advice) in others {
        // A change supersedes or replaces the proposal.
        let is_changed = changes.iter().any(|change| change.name() == name);
        let effect = if is_changed { "conflicts with this change" } else { "differs from the directory" };
        print_finding(name, false, format!("a waiting proposal {effect}: {advice}"));
    }
    let is_atomic = check::check(arguments, &mut changes).await?;
    Ok(CheckedPlan { changes, is_atomic, waiting })
}

/// Makes or proposes changes in one request, and returns the id of the proposal.
async fn send(
    arguments: &ConfigApplyArgs,
    changes: &[Change],
    waiting: &[ConfigRelease],
) -> Result<Option<String>, Failure> {
    let name = |change: &Change| (change.config.group_name.clone(), change.config.data_id.clone());
    let planned: BTreeMap<_, _> = changes.iter().map(|change| (name(change), change.md5())).collect();
    let mut replaces = Vec::new();
    for proposal in waiting.iter().filter(|_| arguments.propose.is_some()) {
        let proposed = BTreeMap::from_iter(check::proposed(proposal));
        if proposed == planned {
            // Proposing it again would notify the approvers again, and void a review in progress.
            return Ok(Some(proposal.id.clone()));
        }
        if proposal.own && proposed.keys().any(|name| planned.contains_key(name)) {
            replaces.push(proposal.id.clone());
        }
    }
    let request = SubmitChange(ChangeRequest { replaces, ..check::request(arguments, changes) });
    Ok(arguments.scope.server.call(&request).await?.data.proposal)
}

/// Prints a change with its status, and returns its report.
fn report(
    ConfigApplyArgs { dry_run, output, .. }: &ConfigApplyArgs,
    change: &Change,
    status: &str,
) -> Result<Value, Failure> {
    let details = change.details();
    let diff = dry_run.then(|| change.diff()).flatten();
    if output.is_table() {
        let separator = if details.is_empty() { "" } else { ": " };
        let title = format!("{} {}", change.action(), change.name());
        print_line(&escape::line(&format!("{status:<7}  {title}{separator}{}", details.join("; "))));
        print_raw(&escape::lines(diff.as_deref().unwrap_or_default()))?;
    }
    Ok(json!({
        "action": change.action(),
        "namespaceId": change.config.namespace_id,
        "groupName": change.config.group_name,
        "dataId": change.config.data_id,
        "details": details,
        "diff": diff,
        "status": status,
    }))
}

/// Makes the changes together, or else in parts up to the first that fails, and prints the status of each.
async fn execute(arguments: &ConfigApplyArgs, plan: &CheckedPlan) -> Result<(), Failure> {
    let CheckedPlan { changes, is_atomic, waiting } = plan;
    let ConfigApplyArgs { dry_run, propose, output, .. } = arguments;
    let is_text = output.is_table();
    if !is_atomic && changes.len() > 1 {
        warn("these changes are made in several parts: they are too large for one request");
    }
    let progress = Progress::counting("Applying", "changes", Some(changes.len()));
    let mut proposal = None;
    let mut failure = None;
    let mut reports = Vec::new();
    let mut applied = 0;
    let mut rest = &changes[..];
    while !rest.is_empty() {
        // The audit entry of a part names all of its configurations.
        let count = if *is_atomic {
            rest.len()
        } else {
            plan::fitting(rest, MAX_ROWS_PER_ENTRY, MAX_CHANGE_BYTES as usize)
        };
        let part;
        (part, rest) = rest.split_at(count);
        let status = match () {
            () if *dry_run => "planned",
            () if failure.is_some() => "skipped",
            () => match send(arguments, part, waiting).await {
                Ok(id) => {
                    proposal = id;
                    applied += count;
                    if propose.is_some() { "waiting" } else { "done" }
                }
                Err(reason) => {
                    failure = Some(reason.to_string());
                    "failed"
                }
            },
        };
        progress.advance(count);
        for change in part {
            reports.push(report(arguments, change, status)?);
        }
    }
    output
        .print(&json!({ "dryRun": dry_run, "changes": reports, "proposal": proposal, "error": failure }))?;
    let total = count(changes.len(), "change");
    let verb = if propose.is_some() { "proposed" } else { "made" };
    if let Some(failure) = failure {
        let done = if *is_atomic {
            "the changes are made all or none".into()
        } else {
            format!("{applied} of {total} {verb}")
        };
        return Err(Failure::failed(format!(
            "{failure}\n{done}; fix the cause, and see what is left with --dry-run"
        )));
    }
    if is_text {
        print_line(&match () {
            () if changes.is_empty() => "There are no changes.".into(),
            () if *dry_run => format!("{total} planned; run without --dry-run to apply."),
            () => format!("{total} {verb}{}.", proposal.map(|id| format!(" as {id}")).unwrap_or_default()),
        });
    }
    Ok(())
}
