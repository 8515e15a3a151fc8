//! `muster config release`: lists, shows, approves and aborts proposals.

use super::write::read_state;
use super::{ConfigKeyArgs, ConfigScopeArgs};
use crate::output::{OutputArgs, date, print_raw, rows};
use crate::{Failure, eprint_line, print_line};
use muster_api::configs::{
    AbortRelease, ApproveRelease, ConfigRelease, GetRelease, ListReleases, ReleaseState,
};
use muster_base::escape;
use similar::TextDiff;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ReleaseCommand {
    /// List the proposals that wait for approval
    List {
        #[command(flatten)]
        scope: ConfigScopeArgs,
        /// List the proposals of all namespaces
        #[arg(long, short = 'A')]
        all_namespaces: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the latest proposal for a configuration, and what it would change
    Show {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// Print the contents of a secret
        #[arg(long)]
        reveal: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Approve a proposal, which publishes it for all clients
    Approve(DecisionArgs),
    /// Reject a proposal, or withdraw your own
    Abort(DecisionArgs),
}

/// Arguments of a decision on a proposal.
#[derive(Debug, clap::Args)]
pub(crate) struct DecisionArgs {
    #[command(flatten)]
    config: ConfigKeyArgs,
    /// ID of the proposal, as shown by `muster config release show`
    #[arg(value_name = "ID")]
    id: String,
    /// Reason for the decision; an administrator needs one to approve their own proposal
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

impl ReleaseCommand {
    pub(super) const fn scope_mut(&mut self) -> &mut ConfigScopeArgs {
        match self {
            Self::List { scope, .. } => scope,
            Self::Show { config, .. }
            | Self::Approve(DecisionArgs { config, .. })
            | Self::Abort(DecisionArgs { config, .. }) => &mut config.scope,
        }
    }
}

pub(super) async fn run(command: ReleaseCommand) -> Result<(), Failure> {
    match command {
        ReleaseCommand::List { scope, all_namespaces, output } => {
            list(&scope, all_namespaces, output).await?
        }
        ReleaseCommand::Show { config, reveal, output } => show(&config, reveal, output).await?,
        ReleaseCommand::Approve(DecisionArgs { config, id, reason }) => {
            let server = &config.scope.server;
            server.call(&ApproveRelease { config: config.params(), id, reason }).await?;
            print_line(&format!("Approved and published {config}."));
            match read_state(server, config.params()).await {
                Ok(state) => {
                    for beta in state.versions.iter().filter(|version| !version.name.is_empty()) {
                        let name = escape::line(&beta.name);
                        print_line(&format!("The clients of the beta release {name} keep its content."));
                    }
                }
                Err(reason) => eprint_line(&format!("warning: cannot check for beta releases: {reason}")),
            }
        }
        ReleaseCommand::Abort(DecisionArgs { config, id, reason }) => {
            config.scope.server.call(&AbortRelease { config: config.params(), id, reason }).await?;
            print_line(&format!("Aborted the proposal for {config}."));
        }
    }
    Ok(())
}

async fn list(scope: &ConfigScopeArgs, all_namespaces: bool, output: OutputArgs) -> Result<(), Failure> {
    let namespace_id = (!all_namespaces).then(|| scope.namespace.clone());
    let mut releases = scope.server.call(&ListReleases { namespace_id }).await?;
    if let (Some(group), Some(items)) = (&scope.group, releases.json.as_array_mut()) {
        items.retain(|item| item["groupName"] == **group);
    }
    if output.print(&releases.json)? {
        return Ok(());
    }
    let row = |release: ConfigRelease| {
        let ConfigRelease { namespace_id, group_name, data_id, id, author, proposed, comment, .. } = release;
        vec![namespace_id, group_name, data_id, id, author, date(proposed), comment.unwrap_or_default()]
    };
    let header = ["NAMESPACE", "GROUP", "NAME", "ID", "AUTHOR", "PROPOSED", "NOTE"];
    rows(header, releases.escaped()?.into_iter().map(row));
    Ok(())
}

async fn show(config: &ConfigKeyArgs, reveal: bool, output: OutputArgs) -> Result<(), Failure> {
    let mut found = config.scope.server.call(&GetRelease(config.params())).await?;
    let is_hidden = found.data.release.secret && !reveal;
    if let Some(json) = found.json.as_object_mut().filter(|_| is_hidden) {
        json.extend(["content", "formalContent"].map(|key| (key.to_owned(), serde_json::Value::Null)));
    }
    if output.print(&found.json)? {
        return Ok(());
    }
    let release = found.escaped()?.release;
    let state = match release.state {
        ReleaseState::Waiting => "waiting for approval; it is for all clients without a beta release",
        ReleaseState::Approved if release.emergency => "approved as an emergency",
        ReleaseState::Approved => "approved",
        ReleaseState::Aborted => "aborted",
        ReleaseState::Superseded => "superseded by another change",
        ReleaseState::Unknown => "unknown",
    };
    let by = release.decided_by.map(|user| format!(" by {user}")).unwrap_or_default();
    let at = release.decided.map(|at| format!(", {}", date(at))).unwrap_or_default();
    for (name, value) in [
        ("id", Some(release.id)),
        ("state", Some(format!("{state}{by}{at}"))),
        ("reason", release.reason),
        ("author", Some(format!("{}, {}", release.author, date(release.proposed)))),
        ("note", release.comment),
        ("type", release.kind.map(|kind| kind.0.into())),
        ("application", release.app_name.map(Into::into)),
        ("description", release.description.map(Into::into)),
        ("tags", release.tags.map(|tags| tags.join(","))),
    ] {
        if let Some(value) = value {
            print_line(&format!("{name:12} {value}"));
        }
    }
    let Some(new) = &found.data.content else { return Ok(()) };
    let old = found.data.formal_content.as_deref().unwrap_or_default();
    if old == new {
        return print_raw("\nThe content is unchanged.\n");
    }
    if is_hidden {
        return print_raw(&format!("\n{}", super::diff::HIDDEN));
    }
    print_raw(&format!("\n{}", TextDiff::from_lines(old, new).unified_diff().header("now", "proposed")))
}
