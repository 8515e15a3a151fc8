//! `muster config proposal`: lists, shows, approves and rejects proposals.

use super::edits::{print_difference, print_edit};
use super::findings::print_remaining_betas;
use super::revert::{self, RevertArgs};
use super::{ConfigKeyArgs, ScopeArgs};
use crate::output::{OutputArgs, date, print_raw, rows};
use crate::{Failure, print_line, warn};
use muster_api::configs::{
    AbortRelease, ApproveRelease, ConfigRelease, EditReview, GetRelease, ListReleases, ProposalParams,
    ReleaseDetail, ReleaseOutcome, ReleaseState,
};
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ProposalCommand {
    /// List the proposals that wait for approval
    List {
        #[command(flatten)]
        scope: ScopeArgs,
        /// List the proposals of all namespaces
        #[arg(long, short = 'A')]
        all_namespaces: bool,
        /// List the proposals that have ended instead
        #[arg(long)]
        ended: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show all edits of a proposal, with their differences and the findings of the checks
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// ID of a proposal that edits NAME [default: the newest that waits, or else the last to end]
        #[arg(value_name = "ID")]
        id: Option<String>,
        /// Print only the proposed content of NAME, byte for byte, to edit and propose it again
        #[arg(long)]
        content: bool,
        /// Print only the content of NAME on which the proposal is based, to merge later changes
        #[arg(long, conflicts_with = "content")]
        base: bool,
        /// Print the contents of a secret
        #[arg(long)]
        reveal: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Approve a proposal, which applies all of its edits
    Approve(DecisionArgs),
    /// Reject a proposal, or withdraw your own
    #[command(visible_alias = "withdraw")]
    Reject(DecisionArgs),
    /// Undo all edits of an approved proposal atomically, unless one of its versions has changed since
    Revert(RevertArgs),
}

/// Arguments of a decision on a proposal.
#[derive(Debug, clap::Args)]
pub(crate) struct DecisionArgs {
    #[command(flatten)]
    config: ConfigKeyArgs,
    /// ID of the proposal, as shown by `muster config proposal list`; NAME is any of its configurations
    #[arg(value_name = "ID")]
    id: String,
    /// Reason for the decision; an administrator needs one to approve their own proposal
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

impl ProposalCommand {
    pub(super) const fn scope_mut(&mut self) -> &mut ScopeArgs {
        match self {
            Self::List { scope, .. } => scope,
            Self::Show { config, .. }
            | Self::Revert(RevertArgs { config, .. })
            | Self::Approve(DecisionArgs { config, .. })
            | Self::Reject(DecisionArgs { config, .. }) => &mut config.scope,
        }
    }
}

pub(super) async fn run(command: ProposalCommand) -> Result<(), Failure> {
    match command {
        ProposalCommand::List { scope, all_namespaces, ended, output } => {
            let namespace_id = (!all_namespaces).then(|| scope.namespace.clone());
            let request =
                ListReleases { namespace_id, group_name: scope.group.clone(), data_id: None, ended };
            list(&scope, &request, output).await?;
        }
        ProposalCommand::Show { config, id, content, base, reveal, output } => {
            let request = GetRelease { proposal: select(&config, id), reveal };
            if content || base {
                print_text(&config, &request, base).await?;
            } else {
                show(&config, &request, output).await?;
            }
        }
        ProposalCommand::Revert(arguments) => {
            revert::run(select(&arguments.config, Some(arguments.id.clone())), arguments).await?;
        }
        ProposalCommand::Approve(DecisionArgs { config, id, reason }) => {
            let server = &config.scope.server;
            server.call(&ApproveRelease { proposal: select(&config, Some(id.clone())), reason }).await?;
            print_line(&format!("Approved and applied the proposal {id}."));
            match server.call(&GetRelease { proposal: select(&config, Some(id)), reveal: false }).await {
                Ok(found) => {
                    found.data.review.iter().flat_map(|all| &all.edits).for_each(print_remaining_betas)
                }
                Err(reason) => warn(format!("cannot check for beta releases: {reason}")),
            }
        }
        ProposalCommand::Reject(DecisionArgs { config, id, reason }) => {
            config
                .scope
                .server
                .call(&AbortRelease { proposal: select(&config, Some(id.clone())), reason })
                .await?;
            print_line(&format!("Ended the proposal {id}. Nothing was published."));
        }
    }
    Ok(())
}

fn select(config: &ConfigKeyArgs, id: Option<String>) -> ProposalParams {
    let params = config.params();
    let group_name = Some(params.group_name);
    let data_id = Some(params.data_id);
    ProposalParams { id, namespace_id: params.namespace_id, group_name, data_id, whole: true }
}

fn state(release: &ConfigRelease) -> &'static str {
    match (release.outcome, release.state) {
        (Some(ReleaseOutcome::Withdrawn), _) => "withdrawn",
        (Some(ReleaseOutcome::Replaced), _) => "replaced",
        (_, ReleaseState::Waiting) => "waiting",
        (_, ReleaseState::Approved) if release.emergency => "approved as an emergency",
        (_, ReleaseState::Approved) => "approved",
        (_, ReleaseState::Aborted) => "rejected",
        (_, ReleaseState::Superseded) => "superseded",
        (_, ReleaseState::Unknown) => "unknown",
    }
}

fn author(release: &ConfigRelease) -> String {
    let mark = match (release.author_removed, release.author_logged_out) {
        (true, _) => " (removed)",
        (_, true) => " (logged out)",
        _ => "",
    };
    format!("{}{mark}", release.author)
}

async fn list(scope: &ScopeArgs, request: &ListReleases, output: OutputArgs) -> Result<(), Failure> {
    let releases = scope.server.call(request).await?;
    if output.print(&releases.json)? {
        return Ok(());
    }
    let row = |release: ConfigRelease| {
        let author = author(&release);
        let edits = release.edits.len().max(1).to_string();
        let state = state(&release);
        let ConfigRelease { namespace_id, group_name, data_id, id, proposed, comment, .. } = release;
        let note = comment.unwrap_or_default();
        vec![namespace_id, group_name, data_id, id, author, date(proposed), edits, state.into(), note]
    };
    let header = ["NAMESPACE", "GROUP", "NAME", "ID", "AUTHOR", "PROPOSED", "EDITS", "STATE", "NOTE"];
    rows(&header, releases.escaped()?.into_iter().map(row));
    Ok(())
}

/// Prints the proposed content of `config` or its base.
/// Warns if proposing the former again may undo a change.
async fn print_text(config: &ConfigKeyArgs, request: &GetRelease, is_base: bool) -> Result<(), Failure> {
    let ReleaseDetail { release, content, review, .. } = config.scope.server.call(request).await?.data;
    if release.secret && !request.reveal {
        return Err(Failure::failed("the proposal has a secret: pass --reveal"));
    }
    let is_named = |edit: &EditReview| {
        edit.target.group_name == release.group_name && edit.target.data_id == release.data_id
    };
    let base = review.and_then(|review| review.edits.into_iter().find(is_named)?.base);
    if is_base {
        let text = base.and_then(|base| base.version.map_or(Some(String::new()), |version| version.content));
        let unknown = || Failure::failed(format!("the proposal has no earlier content of {config}"));
        return print_raw(&text.ok_or_else(unknown)?);
    }
    print_raw(&content.ok_or_else(|| Failure::failed(format!("the proposal has no content for {config}")))?)?;
    match base {
        Some(base) if base.changed => warn(format!(
            "{config} has changed since this was proposed, and proposing this text again may undo that. \
             Merge it with the current content first: --base prints their common ancestor"
        )),
        // A change would have superseded a waiting proposal.
        None if release.state != ReleaseState::Waiting => warn(format!(
            "the base of this proposal is unknown, so proposing this text again may undo later changes: \
             see `muster config history {}`",
            config.arguments()
        )),
        _ => {}
    }
    Ok(())
}

async fn show(config: &ConfigKeyArgs, request: &GetRelease, output: OutputArgs) -> Result<(), Failure> {
    let mut found = config.scope.server.call(request).await?;
    let is_hidden = found.data.release.secret && !request.reveal;
    if is_hidden {
        hide_contents(&mut found.json);
    }
    if output.print(&found.json)? {
        return Ok(());
    }
    let release = found.escaped()?.release;
    let by = release.decided_by.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
    let at = release.decided.map(|at| format!(", {}", date(at))).unwrap_or_default();
    for (name, value) in [
        ("id", Some(release.id.clone())),
        ("state", Some(format!("{}{by}{at}", state(&release)))),
        ("author", Some(format!("{}, {}", author(&release), date(release.proposed)))),
        ("note", release.comment),
        ("reason", release.reason),
    ] {
        if let Some(value) = value {
            print_line(&format!("{name:12} {value}"));
        }
    }
    let Some(review) = &found.data.review else {
        // The node omits the review unless the request asks for the whole proposal.
        let old = found.data.formal_content.as_deref();
        let new = found.data.content.as_deref();
        return new.map_or(Ok(()), |new| print_difference("now", old.unwrap_or_default(), new, is_hidden));
    };
    for edit in &review.edits {
        let has_ended = release.state != ReleaseState::Waiting;
        print_edit(edit, edit.base.as_ref().filter(|_| has_ended), request.reveal)?;
        match &edit.base {
            None if has_ended => {
                print_line("Its base is unknown, so this compares it with the current version.")
            }
            Some(base) if base.changed && release.state != ReleaseState::Approved => {
                print_line("The configuration has changed since this was proposed.");
            }
            _ => {}
        }
    }
    if let Some(refusal) = &review.refusal {
        warn(format!("it cannot be approved now: {}", refusal.message));
    }
    Ok(())
}

fn hide_contents(json: &mut Value) {
    match json {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, value)| match name.as_str() {
            "content" | "formalContent" => *value = Value::Null,
            _ => hide_contents(value),
        }),
        Value::Array(items) => items.iter_mut().for_each(hide_contents),
        _ => {}
    }
}
