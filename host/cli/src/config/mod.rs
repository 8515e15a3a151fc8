//! `muster config`: manages configurations.

mod apply;
mod archive;
mod check;
mod content;
mod diff;
mod edits;
mod encryption;
mod findings;
mod history;
mod list;
mod listen;
mod proposal;
mod quota;
mod revert;
mod rollback;
mod write;

use super::node_api::NodeClient;
use super::{Failure, exit, runtime};
use crate::output::OutputArgs;
use crate::scope::{ConfigKeyArgs, ScopeArgs};
use muster_api::configs::ConfigTypeName;
use muster_core::config::ConfigType;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Print the content of a configuration, byte for byte
    #[command(visible_alias = "show")]
    Get {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// Print the metadata as well
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Publish a configuration
    ///
    /// Reads the content from a file or from standard input: `muster config set app.yaml < app.yaml`. The
    /// type is inferred from the name's extension unless you pass --type.
    Set(content::ConfigSetArgs),
    /// Make the configurations of a namespace match a directory
    ///
    /// Makes all changes or none, and overwrites nothing that changes meanwhile. Applying a directory again
    /// changes nothing. See "Configurations from Git" in the manual.
    Apply(apply::ConfigApplyArgs),
    /// Make the checks of a publish, without publishing; exits with 1 on an error
    ///
    /// `check NAME --file app.yaml` checks a file as a new version of NAME, and `check --all` everything that
    /// is stored. Read permission is enough, if it includes the rules of the validators.
    Check(check::ConfigCheckArgs),
    /// Delete a configuration; rollback can restore it
    Delete {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// Delete only the beta release with this name; `muster explain config` lists them
        #[arg(long = "beta", value_name = "VERSION", value_parser = content::non_blank)]
        gray: Option<String>,
        /// Propose the deletion for approval, with this note
        #[arg(long, value_name = "NOTE", conflicts_with = "gray")]
        propose: Option<String>,
        /// Also delete its history, which frees the disk space; nothing can restore it
        #[arg(long, conflicts_with_all = ["gray", "propose"])]
        purge: bool,
    },
    /// List configurations
    List(list::ListArgs),
    /// Print the lines that contain a text; short for `list --containing TEXT --lines`
    Search {
        #[command(flatten)]
        scope: ScopeArgs,
        /// Text to search for
        #[arg(value_name = "TEXT")]
        text: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the history of a configuration: who changed it, when and from where
    History {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// Print the content of this record instead: what was created, or what an update or deletion replaced
        #[arg(value_name = "ID")]
        number: Option<u64>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Compare two versions; exits with 1 if they differ
    ///
    /// `diff NAME` shows the last change, `diff NAME 12` the changes since history record 12,
    /// `diff NAME 12 15` the changes between two records, and `diff NAME --file app.yaml` what publishing the
    /// file would change.
    Diff(diff::ConfigDiffArgs),
    /// Roll back an update, a creation or a deletion
    ///
    /// Restores the content from before that change, which also undoes all later changes. It names them, and
    /// in a terminal it asks first. Rolling back a creation deletes the configuration, so it is rejected if
    /// the configuration has changed since.
    Rollback {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// ID of the record, as shown by `muster config history`
        #[arg(value_name = "ID")]
        number: u64,
        /// Do not ask before undoing later changes
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        publish: write::PublishArgs,
    },
    /// List, show, approve, reject and revert proposed changes
    #[command(subcommand)]
    Proposal(proposal::ProposalCommand),
    /// Export configurations to a Nacos-compatible zip archive
    Export(archive::ConfigExportArgs),
    /// Import a zip archive exported by Muster, Nacos or r-nacos
    Import(archive::ConfigImportArgs),
    /// Show or set the limits on the number and size of configurations
    ///
    /// Applies to a namespace (--namespace), a group of the default namespace (--group), or the whole
    /// cluster.
    Quota(quota::QuotaArgs),
    /// Show which keys the secrets need; exits with 1 if one is in plain text, or a member lacks a key
    Encryption {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Encrypt the secrets that are in plain text or under an older key, in all namespaces
    ///
    /// Uses the first key of `config.encryption.keys`, which all members must have. Clients are not notified.
    Encrypt {
        #[command(flatten)]
        server: NodeClient,
    },
    /// Watch a configuration for changes, optionally syncing it to a file
    Listen(listen::ListenArgs),
}

impl Command {
    fn scope_mut(&mut self) -> Option<&mut ScopeArgs> {
        Some(match self {
            Self::Encryption { .. } | Self::Encrypt { .. } => return None,
            Self::Get { config, .. }
            | Self::Delete { config, .. }
            | Self::History { config, .. }
            | Self::Rollback { config, .. }
            | Self::Set(content::ConfigSetArgs { config, .. })
            | Self::Diff(diff::ConfigDiffArgs { config, .. })
            | Self::Listen(listen::ListenArgs { config, .. }) => &mut config.scope,
            Self::Proposal(proposal) => proposal.scope_mut(),
            Self::List(list::ListArgs { scope, .. })
            | Self::Search { scope, .. }
            | Self::Apply(apply::ConfigApplyArgs { scope, .. })
            | Self::Check(check::ConfigCheckArgs { scope, .. })
            | Self::Export(archive::ConfigExportArgs { scope, .. })
            | Self::Import(archive::ConfigImportArgs { scope, .. })
            | Self::Quota(quota::QuotaArgs { scope, .. }) => scope,
        })
    }
}

pub(super) fn run(mut command: Command) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        let is_undo = matches!(
            command,
            Command::Rollback { .. } | Command::Proposal(proposal::ProposalCommand::Revert(_))
        );
        if let Some(scope) = command.scope_mut() {
            scope.server.is_rollback = is_undo;
            scope.namespace = if is_undo {
                muster_command::namespaces::resolve_or_assume_id(&scope.server, &scope.namespace).await?
            } else {
                scope.namespace_id().await?
            };
        }
        match command {
            Command::Get { config, output } => content::get(&config, output).await,
            Command::Set(set) => content::set(set).await,
            Command::Delete { config, propose: Some(note), .. } => {
                content::propose_deletion(&config, note).await
            }
            Command::Delete { config, purge: true, .. } => content::purge(&config).await,
            Command::Delete { config, gray, .. } => content::delete(&config, gray.as_deref()).await,
            Command::Apply(apply) => return apply::run(&apply).await,
            Command::List(list) => list::run(list).await,
            Command::Search { scope, text, output } => {
                list::run(list::ListArgs::search(scope, text, output)).await
            }
            Command::History { config, number: Some(number), output } => {
                content::record(&config, number, output).await
            }
            Command::History { config, number: None, output } => history::print(&config, output).await,
            Command::Check(check) => return check::run(check).await,
            Command::Diff(diff) => return diff::run(diff).await,
            Command::Proposal(command) => proposal::run(command).await,
            Command::Rollback { config, number, yes, publish } => {
                rollback::roll_back(&config, number, yes, &publish).await
            }
            Command::Export(export) => archive::export(export).await,
            Command::Import(import) => archive::import(import).await,
            Command::Quota(quota) => quota::run(quota).await,
            Command::Encryption { server, output } => return encryption::report(&server, output).await,
            Command::Encrypt { server } => return encryption::encrypt(&server).await,
            Command::Listen(listen) => listen::run(listen).await,
        }
        .map(|()| exit::OK)
    })
}

/// Returns the Nacos name of a type. Validated here because a node, like Nacos, treats unknown types as
/// `text`.
fn kind(name: &str) -> Result<ConfigTypeName, &'static str> {
    let kind = ConfigType::from_extension(&format!(".{name}"));
    kind.map(Into::into).ok_or("expected text, properties, yaml, json, xml, html or toml")
}

/// Returns the path that `path` finally links to, which need not exist.
/// Replacing that file leaves the links in place.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    /// Source: Linux's `MAXSYMLINKS`.
    const MAX_LINKS: usize = 40;
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(path);
        }
        let target = path.read_link()?;
        path.pop();
        path.push(target);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// Reads and decodes a file or standard input.
fn read_text(path: Option<&PathBuf>) -> Result<String, Failure> {
    muster_config::encoding::decode(read_bytes(path)?).map_err(Failure::failed)
}

fn read_bytes(path: Option<&PathBuf>) -> Result<Vec<u8>, Failure> {
    match path.filter(|path| path.as_os_str() != "-") {
        Some(path) => std::fs::read(path).map_err(Failure::file("read", path)),
        None => {
            let mut bytes = Vec::new();
            let read = std::io::Read::read_to_end(&mut std::io::stdin().lock(), &mut bytes);
            read.map(|_| bytes).map_err(|error| Failure::failed(format!("standard input: {error}")))
        }
    }
}
