//! `muster config proposal`: lists, shows, approves and rejects proposals.

use super::findings::{has_same_lines, print_findings};
use super::write::read_state;
use super::{ConfigKeyArgs, ScopeArgs};
use crate::output::{OutputArgs, date, print_raw, rows};
use crate::{Failure, print_line, warn};
use muster_api::configs::{
    AbortRelease, ApproveRelease, ConfigRelease, EditAction, EditReview, EditTarget, GetRelease,
    ListReleases, ProposalParams, ReleaseOutcome, ReleaseState, ReviewedVersion,
};
use muster_base::escape;
use serde_json::Value;
use similar::TextDiff;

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
        /// Print the contents of a secret
        #[arg(long)]
        reveal: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Approve a proposal, which applies all of its edits
    Approve(DecisionArgs),
    /// Reject a proposal, or withdraw your own
    #[command(alias = "abort", visible_alias = "withdraw")]
    Reject(DecisionArgs),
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
        ProposalCommand::Show { config, id, content, reveal, output } => {
            show(&config, &GetRelease { proposal: select(&config, id), reveal }, content, output).await?;
        }
        ProposalCommand::Approve(DecisionArgs { config, id, reason }) => {
            let server = &config.scope.server;
            server.call(&ApproveRelease { proposal: select(&config, Some(id.clone())), reason }).await?;
            print_line(&format!("Approved and applied the proposal {id}."));
            match read_state(server, config.params()).await {
                Ok(state) => {
                    for beta in state.versions.iter().filter(|version| !version.name.is_empty()) {
                        let name = escape::line(&beta.name);
                        print_line(&format!(
                            "The beta release {name} is in effect; its clients get its content."
                        ));
                    }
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
    let (group_name, data_id) = (Some(params.group_name), Some(params.data_id));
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
    format!("{}{}", release.author, if release.author_removed { " (removed)" } else { "" })
}

async fn list(scope: &ScopeArgs, request: &ListReleases, output: OutputArgs) -> Result<(), Failure> {
    let mut releases = scope.server.call(request).await?;
    if let Some(items) = releases.json.as_array_mut() {
        // An older node ignores these filters.
        items.retain(|item| scope.group.as_ref().is_none_or(|group| item["groupName"] == **group));
        items.retain(|item| (item["state"] != "waiting") == request.ended);
    }
    if output.print(&releases.json)? {
        return Ok(());
    }
    let row = |release: ConfigRelease| {
        let (author, edits, state) =
            (author(&release), release.edits.len().max(1).to_string(), state(&release));
        let ConfigRelease { namespace_id, group_name, data_id, id, proposed, comment, .. } = release;
        let note = comment.unwrap_or_default();
        vec![namespace_id, group_name, data_id, id, author, date(proposed), edits, state.into(), note]
    };
    let header = ["NAMESPACE", "GROUP", "NAME", "ID", "AUTHOR", "PROPOSED", "EDITS", "STATE", "NOTE"];
    rows(&header, releases.escaped()?.into_iter().map(row));
    Ok(())
}

async fn show(
    config: &ConfigKeyArgs,
    request: &GetRelease,
    is_raw: bool,
    output: OutputArgs,
) -> Result<(), Failure> {
    let mut found = config.scope.server.call(request).await?;
    let is_hidden = found.data.release.secret && !request.reveal;
    if is_raw {
        return match &found.data.content {
            Some(_) if is_hidden => Err(Failure::failed("the proposal has a secret: pass --reveal")),
            Some(content) => print_raw(content),
            None => Err(Failure::failed(format!("the proposal has no content for {config}"))),
        };
    }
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
        // An older node has one content, and does not check it.
        let (old, new) = (found.data.formal_content.as_deref(), found.data.content.as_deref());
        return new.map_or(Ok(()), |new| print_difference(old.unwrap_or_default(), new, is_hidden));
    };
    for edit in &review.edits {
        print_edit(edit, edit.secret && !request.reveal)?;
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

fn print_edit(edit: &EditReview, is_hidden: bool) -> Result<(), Failure> {
    let EditTarget { action, group_name, data_id, version } = &edit.target;
    let name = format!("{group_name}/{data_id}");
    let title = match action {
        EditAction::Publish if version.is_empty() => format!("publish {name} for all clients"),
        EditAction::Publish => format!("publish {name} as the beta release {version}"),
        EditAction::Promote => format!("publish the beta release {version} of {name} for all clients"),
        EditAction::Stop => format!("stop the beta release {version} of {name}"),
        EditAction::Delete => format!("delete {name}"),
        EditAction::Details => format!("change the details of {name}"),
    };
    print_line(&format!("\n{}", escape::line(&title)));
    let fields = |version: Option<&ReviewedVersion>| match version {
        None => Default::default(),
        Some(ReviewedVersion { rule, kind, app_name, description, tags, .. }) => [
            rule.as_ref().map(|rule| rule.expression.clone()).unwrap_or_default(),
            kind.0.to_string(),
            app_name.to_string(),
            description.as_deref().unwrap_or_default().to_owned(),
            tags.join(","),
        ],
    };
    let (before, after) = (edit.before.as_ref(), edit.after.as_ref());
    let changes = ["clients", "type", "application", "description", "tags"].into_iter().zip(fields(before));
    for ((field, old), new) in
        changes.zip(fields(after)).filter(|((_, old), new)| after.is_some() && old != new)
    {
        print_line(&escape::line(&format!("{field:12} \"{old}\" -> \"{new}\"")));
    }
    for beta in &edit.remaining_betas {
        print_line(&escape::line(&format!("The clients of the beta release {beta} keep its content.")));
    }
    print_findings(&name, edit);
    match [before, after].map(|version| version.map_or(Some(""), |version| version.content.as_deref())) {
        _ if *action == EditAction::Details => Ok(()),
        [Some(old), Some(new)] => print_difference(old, new, is_hidden),
        _ => print_raw("No difference is shown, as a content is too large or cannot be read.\n"),
    }
}

fn print_difference(old: &str, new: &str, is_hidden: bool) -> Result<(), Failure> {
    print_raw(&match () {
        () if old == new => "The content is unchanged.\n".to_owned(),
        () if is_hidden => super::diff::HIDDEN.to_owned(),
        () if has_same_lines(old, new) => "Only line endings or a byte order mark differ.\n".to_owned(),
        () => escape::lines(
            &TextDiff::from_lines(old, new).unified_diff().header("now", "proposed").to_string(),
        )
        .to_string(),
    })
}
