//! `muster plugin`: manages the plugins of a running node. The tools for authors are in `muster-authoring`.

mod availability;
mod confirmation;
mod export;
mod filters;
mod grants;
mod labels;
mod version_text;
mod versions;

pub(crate) use availability::warn_of_missing_checks;

use super::Failure;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    #[command(flatten)]
    Authoring(muster_authoring::Command),
    /// Make a version the wanted one on all members, through a rollout; safe to repeat
    Install(versions::InstallArgs),
    /// Accept the differences of a paused candidate, so that its rollout continues
    Accept(versions::DecisionArgs),
    /// Promote the candidate to its next stage, or directly to active
    Rollout(versions::PromoteArgs),
    /// Abort the rollout, or revert to the previous version
    Rollback(versions::RollbackArgs),
    /// Write the files of the active version
    Export(export::ExportArgs),
    /// Remove all versions of a plugin that is not in use, on all members
    Remove(versions::PluginNameArgs),
    /// Stop calling a plugin until --release; its instances keep their current health
    Quarantine(versions::QuarantineArgs),
    /// Grant a health check access to hosts and secrets, on all members
    ///
    /// A grant takes effect immediately, but only as far as the plugin's manifest requests it. Prints the
    /// requested, granted and effective access.
    Grant(grants::GrantArgs),
    /// Revoke cluster-wide grants; [plugins.grants.NAME] in a node's settings is unaffected
    ///
    /// Exits with 1 if another grant still gives a host or secret that you name, on the node that responds.
    Revoke(grants::RevokeArgs),
    /// Show the requested, granted and effective access of health checks
    Grants(grants::GrantListArgs),
    /// Bind a push filter to services, on all members
    ///
    /// Takes effect immediately. Only the most specific binding that matches a service applies. Prints the
    /// effective bindings.
    Bind(filters::FilterBindArgs),
    /// Remove the binding with exactly this scope; [[filter]] in a node's settings is unaffected
    Unbind(filters::FilterUnbindArgs),
    /// List push filter bindings
    Filters(filters::FilterListArgs),
    /// Set the labels that push filters see for subscribers in a network, on all members
    Label(labels::LabelArgs),
    /// Remove the subscriber labels of a network
    Unlabel(labels::UnlabelArgs),
    /// List subscriber labels
    Labels(labels::LabelListArgs),
    /// Show plugin versions, rollouts and call statistics of a running node
    Status(versions::PluginStatusArgs),
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Authoring(command) => muster_authoring::run(command),
        Command::Install(install) => versions::install(&install),
        Command::Accept(plugin) => versions::accept(&plugin),
        Command::Rollout(promote) => versions::promote(&promote),
        Command::Rollback(plugin) => versions::rollback(&plugin),
        Command::Export(arguments) => export::export(&arguments),
        Command::Remove(plugin) => versions::remove(&plugin),
        Command::Quarantine(quarantine) => versions::quarantine(&quarantine),
        Command::Grant(grant) => grants::grant(&grant),
        Command::Revoke(revoke) => grants::revoke(&revoke),
        Command::Grants(show) => grants::show(&show),
        Command::Bind(bind) => filters::bind(&bind),
        Command::Unbind(unbind) => filters::unbind(&unbind),
        Command::Filters(show) => filters::show(&show),
        Command::Label(label) => labels::label(&label),
        Command::Unlabel(unlabel) => labels::unlabel(&unlabel),
        Command::Labels(show) => labels::show(&show),
        Command::Status(status) => versions::status(&status),
    }
}
