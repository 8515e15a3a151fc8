//! `muster config apply`: makes the configurations of a namespace match a directory.

mod check;
mod plan;
mod prune;

use super::ConfigScopeArgs;
use super::write::{self, CommentArgs};
use crate::output::{OutputArgs, announce_server, print_raw};
use crate::{Failure, exit, namespace, print_line};
use muster_api::configs::{ConfigTerms, ProposeConfig, ReleaseState, WriteConfig};
use muster_base::escape;
use muster_config::archive::{DirectoryContents, read_directory};
use muster_config::md5_of;
use plan::Change;
use prune::PruneArgs;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `config apply`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigApplyArgs {
    #[command(flatten)]
    pub(super) scope: ConfigScopeArgs,
    /// Directory with a file GROUP/NAME for each configuration, such as an unpacked export
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Print the plan with its differences, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Exit with 1 if the plan has changes
    #[arg(long, requires = "dry_run")]
    exit_code: bool,
    #[command(flatten)]
    prune: PruneArgs,
    /// Propose each change for approval, with this note, instead of publishing it
    #[arg(long, value_name = "NOTE", conflicts_with_all = ["prune", "comment"])]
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
    let changes = prepare(arguments, files).await;
    let changes = changes.map_err(|reason| Failure::failed(format!("{reason}\nnothing was changed")))?;
    execute(arguments, &changes).await?;
    Ok(if arguments.exit_code && !changes.is_empty() { exit::FAILED } else { exit::OK })
}

fn read_files(directory: &Path) -> Result<DirectoryContents, Failure> {
    let files = read_directory(directory);
    for path in files.hidden.values() {
        check::print_finding(
            path.display(),
            false,
            "skipped, as it is hidden and not listed in .metadata.yml",
        );
    }
    for (path, reason) in &files.problems {
        check::print_finding(path.display(), true, reason);
    }
    let reason = match () {
        () if !files.problems.is_empty() => "has errors",
        () if files.items.is_empty() => "has no files GROUP/NAME",
        () => return Ok(files),
    };
    Err(Failure::usage(format!("{} {reason}; nothing was changed", directory.display())))
}

/// Returns the changes, if the node would accept all of them.
async fn prepare(arguments: &ConfigApplyArgs, files: DirectoryContents) -> Result<Vec<Change>, Failure> {
    let ConfigApplyArgs { scope, dry_run, prune, propose, .. } = arguments;
    if namespace::is_missing(&scope.server, &scope.namespace).await {
        return Err(Failure::failed(format!(
            "namespace {} does not exist: see `muster namespace list`, or `muster namespace create`",
            scope.namespace
        )));
    }
    let waiting = check::other_proposals(scope, &files).await?;
    let changes = plan::plan(scope, files, prune).await?;
    for (name, advice) in waiting {
        // A change supersedes or replaces the proposal.
        let is_changed = changes.iter().any(|change| change.name() == name);
        let effect = if is_changed { "conflicts with this change" } else { "differs from the directory" };
        check::print_finding(name, false, format!("a waiting proposal {effect}: {advice}"));
    }
    let (mut refused, mut direct) = (0, Vec::new());
    for change in &changes {
        let is_invalid = check::check_content(scope, change).await?;
        let needs_approval = propose.is_none() && check::check_approval(change, *dry_run);
        refused += usize::from(is_invalid || (needs_approval && !dry_run));
        direct.extend((propose.is_none() && !needs_approval).then_some(change));
    }
    if refused > 0 {
        return Err(Failure::failed(format!("{refused} of {} would be refused", count(changes.len()))));
    }
    check::rehearse(scope, &direct, *dry_run).await?;
    Ok(changes)
}

/// Makes the changes up to the first that fails, and prints the status of each.
async fn execute(arguments: &ConfigApplyArgs, changes: &[Change]) -> Result<(), Failure> {
    let ConfigApplyArgs { scope, dry_run, propose, output, .. } = arguments;
    let is_text = output.is_table();
    if is_text {
        announce_server(&scope.server.url);
    }
    let (mut reports, mut applied, mut failure) = (Vec::new(), 0, None);
    for change in changes {
        let title = format!("{} {}", change.action(), change.name());
        let status = match () {
            () if *dry_run => "planned",
            () if failure.is_some() => "skipped",
            () => send(arguments, change).await.inspect(|_| applied += 1).unwrap_or_else(|reason| {
                failure = Some(format!("cannot {title}: {reason}"));
                "failed"
            }),
        };
        let (details, diff) = (change.details(), dry_run.then(|| change.diff()).flatten());
        if is_text {
            let separator = if details.is_empty() { "" } else { ": " };
            print_line(&escape::line(&format!("{status:<7}  {title}{separator}{}", details.join("; "))));
            print_raw(&escape::lines(diff.as_deref().unwrap_or_default()))?;
        }
        reports.push(json!({
            "action": change.action(),
            "namespaceId": change.config.namespace_id,
            "groupName": change.config.group_name,
            "dataId": change.config.data_id,
            "details": details,
            "diff": diff,
            "status": status,
        }));
    }
    output.print(&json!({ "dryRun": dry_run, "changes": reports, "error": failure }))?;
    let (total, verb) = (count(changes.len()), if propose.is_some() { "proposed" } else { "made" });
    if let Some(failure) = failure {
        return Err(Failure::failed(format!(
            "{failure}\n{applied} of {total} {verb}; fix the cause, and see what is left with --dry-run"
        )));
    }
    if is_text {
        print_line(&match () {
            () if changes.is_empty() => "no changes".into(),
            () if *dry_run => format!("{total} planned; run without --dry-run to apply"),
            () => format!("{total} {verb}"),
        });
    }
    Ok(())
}

/// Makes or proposes a change, unless the configuration has changed since the plan. Returns its status.
async fn send(arguments: &ConfigApplyArgs, change: &Change) -> Result<&'static str, Failure> {
    let server = &arguments.scope.server;
    let terms = ConfigTerms { expected_md5: Some(change.expected_md5()), ..arguments.comment.terms() };
    match (change.publication(), &arguments.propose) {
        (None, _) => write::remove(server, change.config.clone(), terms).await.map(|()| "done"),
        (Some(publish), None) => write::publish(server, publish, terms).await.map(|_| "done"),
        (Some(publish), Some(note)) => {
            // Proposing it again would notify the approvers again, and void a review in progress.
            let waiting =
                change.state.release.as_ref().filter(|release| release.state == ReleaseState::Waiting);
            if waiting.is_none_or(|release| release.md5 != md5_of(&publish.content.0).to_string()) {
                let terms = ConfigTerms { comment: Some(note.clone()), ..terms };
                server.call(&ProposeConfig(WriteConfig { publish, terms })).await?;
            }
            Ok("waiting")
        }
    }
}

fn count(changes: usize) -> String {
    if changes == 1 { "1 change".into() } else { format!("{changes} changes") }
}
