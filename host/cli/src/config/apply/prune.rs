//! Decides what `--prune` deletes.

use crate::Failure;
use crate::config::findings::print_finding;
use muster_api::configs::{ConfigState, ConfigSummary};
use muster_config::archive::DirectoryContents;
use muster_core::config::CIPHER_PREFIX;
use std::collections::{BTreeMap, BTreeSet};

/// A group and a data ID.
type ConfigName = (String, String);

/// The arguments of `config apply` that delete.
#[derive(Debug, clap::Args)]
pub(super) struct PruneArgs {
    /// Delete the configurations that have no file, except secrets, in the groups that have files
    #[arg(long)]
    pub(super) prune: bool,
    /// Also delete the secrets that have no file
    #[arg(long, requires = "prune")]
    prune_secrets: bool,
    /// Prune this group even if none of its configurations has a file; repeatable
    #[arg(long, value_name = "GROUP", requires = "prune")]
    prune_group: Vec<String>,
}

impl PruneArgs {
    /// Returns the `stored` configurations to delete, including secrets.
    /// Warns of the groups that have no files.
    ///
    /// # Errors
    /// Fails if the files of a group share no name with it, as when the directory is meant
    /// for another namespace.
    pub(super) fn candidates(
        &self,
        stored: &BTreeMap<ConfigName, String>,
        summaries: &[ConfigSummary],
        files: &DirectoryContents,
    ) -> Result<Vec<ConfigName>, Failure> {
        let is_omitted =
            |name: &&ConfigName| !files.items.contains_key(*name) && !files.hidden.contains_key(*name);
        let mut omitted: Vec<_> =
            stored.keys().filter(|name| self.prune && is_omitted(name)).cloned().collect();
        let groups: BTreeSet<_> = omitted.iter().map(|(group, _)| group.clone()).collect();
        for group in groups.into_iter().filter(|group| !self.prune_group.contains(group)) {
            let names: Vec<_> = files.items.keys().filter(|name| name.0 == group).collect();
            if names.is_empty() {
                // A group of secrets is not meant to be in a directory.
                let is_plain = |one: &ConfigSummary| !one.secret && !one.data_id.starts_with(CIPHER_PREFIX);
                if self.prune_secrets || summaries.iter().any(|one| one.group_name == group && is_plain(one))
                {
                    let advice = format!("to delete it, pass --prune-group {group}");
                    print_finding(&group, false, format!("kept, as the group has no files; {advice}"));
                }
                omitted.retain(|name| name.0 != group);
            } else if !names.into_iter().any(|name| stored.contains_key(name)) {
                return Err(Failure::failed(muster_base::escape::line(&format!(
                    "--prune would empty the group {group}: none of its configurations has a file. Check the \
                     directory and the namespace, or pass --prune-group {group}"
                ))));
            }
        }
        Ok(omitted)
    }

    /// Returns whether a candidate stays because it is a secret, which is seldom in a directory, and
    /// warns if so.
    pub(super) fn keeps_secret(&self, name: &str, data_id: &str, state: &ConfigState<'_>) -> bool {
        // Without keys on the node, it is the client that encrypts these.
        let is_kept = !self.prune_secrets && (state.secret || data_id.starts_with(CIPHER_PREFIX));
        if is_kept {
            print_finding(
                name,
                false,
                "kept, as it is a secret; use `muster config delete NAME`, or pass --prune-secrets",
            );
        }
        is_kept
    }
}
