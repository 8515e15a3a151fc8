//! `muster service check`: sets the health check of a service cluster.

use super::check_text::cluster_argument;
use super::dry_run::{self, DryRunArgs};
use super::primary_warnings::warn_of_lost_roles;
use super::timing::TimingArgs;
use crate::arguments::{pair, script_setting};
use crate::explain::check_source;
use crate::output::OutputArgs;
use crate::plugin::warn_of_missing_checks;
use crate::scope::ServiceArgs;
use crate::{Failure, print_line, warn};
use muster_api::naming::{CheckSourceKind, EffectiveCheck, ServiceContents};
use muster_command::service_client::{Request, ServiceClient, with_replication, with_stored_metadata};
use muster_core::base::ids::DEFAULT_CLUSTER;
use muster_core::checks::check_timing;
use muster_core::model::service::{CheckerSettings, ClusterSettings, KEY_KEEP};
use muster_core::verdicts::readiness::KEY_READINESS;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[derive(Debug, clap::Args)]
#[command(mut_args = DryRunArgs::help(
    "Probe up to 100 instances with this check and the current one, list the verdicts that differ, \
     and save nothing",
    "With --dry-run, probe all instances, and exit with 1 unless the healthy ones pass",
))]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    service: ServiceArgs,
    /// Name of a plugin, such as TCP or HTTP, or NONE for no check
    #[arg(value_name = "TYPE")]
    #[arg(required_unless_present_any = [
        "reset", "undo", "batches", "readiness", "hide_failing", "TimingArgs",
    ])]
    kind: Option<String>,
    /// Settings of the plugin; write a password as secret:NAME
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    settings: Vec<(String, String)>,
    /// File with the script of a SCRIPT check
    #[arg(long, value_name = "FILE", value_parser = script_setting, requires = "kind")]
    script: Option<(String, String)>,
    /// Service cluster
    #[arg(long, value_name = "NAME", default_value = DEFAULT_CLUSTER)]
    cluster: String,
    /// Port to check [default: the instance's]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), requires = "kind")]
    port: Option<u16>,
    #[command(flatten)]
    timing: TimingArgs,
    /// Remove the check that was set, so that a binding, a named check or the default applies
    #[arg(long, conflicts_with_all = ["kind", "settings", "script", "port", "TimingArgs", "dry_run"])]
    reset: bool,
    /// Restore the check from before the last change; a second undo restores the change
    #[arg(long, conflicts_with = "reset")]
    #[arg(conflicts_with_all = ["kind", "settings", "script", "port", "TimingArgs", "dry_run"])]
    undo: bool,
    /// Whether to probe instances that are registered in a batch; without TYPE, the check stays as it is
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["reset", "undo"])]
    batches: Option<bool>,
    /// Give a new instance 2 minutes to start; --interval then defaults to 5s, and --timeout to 3s. With
    /// =false, it gets calls before its first pass
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["reset", "undo"])]
    readiness: Option<bool>,
    /// With =false, mark failing instances as unhealthy, instead of leaving them out of the lists
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["reset", "undo"])]
    hide_failing: Option<bool>,
    /// Save the check even if it fails most healthy instances, or changes their roles
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    preview: DryRunArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl CheckArgs {
    /// Returns the check that the arguments describe, without the stored metadata and the options.
    fn requested(&self, state: &ServiceContents) -> Result<ClusterSettings, Failure> {
        let stored = state.check(&self.cluster).filter(|current| current.is_stored());
        let (kind, settings, port) = match (&self.kind, stored) {
            (Some(kind), _) => {
                (kind.as_str(), self.settings.iter().chain(&self.script).cloned().collect(), self.port)
            }
            (None, Some(stored)) => {
                let settings = stored.health_checker.settings.iter().filter(|(_, value)| !value.is_null());
                let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                (
                    stored.kind(),
                    settings.map(|(key, value)| (key.clone(), text(value))).collect(),
                    stored.port,
                )
            }
            (None, None) if self.batches.is_none() => {
                return Err(Failure::failed(format!(
                    "cluster {} has no check of its own; name a type, such as TCP. If `muster check list` \
                     shows a binding for it, change that with `muster check bind` instead",
                    self.cluster
                )));
            }
            (None, None) => {
                return Err(Failure::failed(format!(
                    "cluster {} has no check of its own; for a named check, set `batches` in \
                     [health.checks.NAME]",
                    self.cluster
                )));
            }
        };
        let check = ClusterSettings {
            checker: CheckerSettings { kind: kind.to_owned(), settings },
            metadata: check_timing::to_metadata(self.timing.values()),
            ..ClusterSettings::default()
        };
        Ok(check.with_port(port).with_batches(self.batches).with_flag(KEY_READINESS, self.readiness))
    }

    /// Returns the check to save.
    fn complete(&self, state: &ServiceContents, check: &ClusterSettings) -> ClusterSettings {
        let check = with_stored_metadata(state, &self.cluster, check);
        match self.hide_failing {
            Some(hides) => check.with_hide_failing(hides),
            None => check,
        }
    }
}

/// Warns if all instances of a service are in other service clusters.
fn warn_of_other_clusters(state: &ServiceContents, cluster: &str) {
    let clusters: BTreeSet<_> = state.instances.iter().map(|one| one.cluster_name.as_str()).collect();
    if !clusters.is_empty() && !clusters.contains(cluster) {
        let others = Vec::from_iter(clusters).join(", ");
        warn(format!("no instance is in cluster {cluster}; select one of these with --cluster: {others}"));
    }
}

/// Makes the service's own checks outlive its last instance, unless its metadata says otherwise.
async fn keep_service(client: &ServiceClient<'_>) -> Result<(), Failure> {
    let mut state = client.existing(client.current_state().await?)?;
    if !state.metadata.contains_key(KEY_KEEP) && state.checks.iter().any(EffectiveCheck::is_stored) {
        state.metadata.insert(KEY_KEEP.into(), "true".into());
        client.send(&Request::save_service(&state, true)).await?;
    }
    Ok(())
}

pub(super) async fn run(arguments: &CheckArgs) -> Result<(), Failure> {
    let CheckArgs { service, cluster, preview, output, .. } = arguments;
    let client = if arguments.undo { service.client_or_assume_id().await? } else { service.client().await? };
    let state = client.existing(client.current_state_with_origins().await?)?;
    let (_, copied) = dry_run::without_imported(&state, cluster);
    let mut all_pass = true;
    let request = if arguments.undo {
        Request::UndoCheck { cluster: cluster.clone() }
    } else if arguments.reset {
        Request::remove_check(cluster)
    } else {
        let check = arguments.requested(&state)?;
        let may_lack_plugin = warn_of_missing_checks(client.server, &[&check.checker.kind]).await;
        let validated = client.validate_check(cluster, &check.checker).await?;
        let check = with_replication(&state, cluster, &check).unwrap_or(check);
        let check = arguments.complete(&state, &check);
        if preview.dry_run {
            if !dry_run::run(&client, &state, (cluster, &check), preview.exit_code, *output).await?
                && preview.exit_code
            {
                return Err(Failure::failed("a healthy instance would not pass, or would change its role"));
            }
            if may_lack_plugin && preview.exit_code {
                return Err(Failure::failed(
                    "a member may lack the check; see `muster plugin status --cluster`",
                ));
            }
            return Ok(());
        }
        validated.warnings.into_iter().for_each(warn);
        let limit = dry_run::BRIEF_COMPARISON;
        all_pass =
            dry_run::passes_or_warn(&client, &state, (cluster, &check), limit, arguments.force).await?;
        Request::replace_check(cluster, &check)
    };
    client.send(&request).await?;
    if !arguments.reset {
        keep_service(&client).await.map_err(|failure| {
            Failure::failed(format!(
                "the check is saved, but may be removed once the service has no instances: {failure}. Run \
                 `muster service update {} -m {KEY_KEEP}=true`",
                client.arguments()
            ))
        })?;
    }
    let before = state;
    let state = client.existing(client.state().await?)?;
    all_pass &=
        !warn_of_lost_roles(&client, &before, cluster, state.check(cluster).map(EffectiveCheck::kind));
    warn_of_other_clusters(&state, cluster);
    if !all_pass {
        let option = cluster_argument(cluster);
        warn(format!("to go back, run `muster service check {}{option} --undo`", client.arguments()));
    }
    if let Some(restored) = state.check(cluster).filter(|_| arguments.undo) {
        warn_of_missing_checks(client.server, &[restored.kind()]).await;
    }
    let mut report = json!(state.check(cluster));
    if copied > 0 && report.is_object() {
        report["copied"] = json!(copied);
    }
    if output.print(&report)? {
        return Ok(());
    }
    let check = state.check(cluster).filter(|check| check.source.kind != CheckSourceKind::Default);
    let check = check.map_or_else(
        || "the default check".to_owned(),
        |check| format!("the check {}: {}", check.kind(), check_source(&check.source)),
    );
    print_line(&format!("Cluster {cluster} of {} has {check}.", client.label()));
    Ok(())
}
