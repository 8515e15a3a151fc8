//! `muster service`: manages services and their health checks.

use super::dry_run::DryRunArgs;
use super::{dry_run, retire, service_list, watch};
use crate::columns::table;
use crate::explain::{check_source, display_value};
use crate::output::{OutputArgs, WatchFormat, or_dash, pairs, rows};
use crate::plugin::warn_of_missing_checks;
use crate::scope::{ScopeArgs, ServiceArgs};
use crate::{Failure, exit, print_line, runtime, warn};
use muster_api::codes::SERVICE_DELETE_FAILURE;
use muster_api::naming::{CheckSourceKind, CheckState, HealthChecker, Pairs, ServiceState};
use muster_command::arguments::{pair, script_setting};
use muster_command::service_client::{Request, ServiceClient, with_stored_metadata};
use muster_core::facts::{self, KEY_FACTS, KEY_METRICS, KEY_SINGLE_PRIMARY};
use muster_core::ids::DEFAULT_CLUSTER;
use muster_core::service::{CheckerSettings, ClusterSettings, KEY_HIDE_FAILING, KEY_KEEP, NO_CHECKER};
use muster_settings::MetadataOwner;
use serde_json::{Value, json};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List services with their states and numbers of instances; those that are down come first
    List {
        #[command(flatten)]
        scope: ScopeArgs,
        /// Names to list; * is a wildcard
        #[arg(value_name = "PATTERN", default_value = "*")]
        pattern: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a service with its checks and instances
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        service: ServiceArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create a service
    ///
    /// As in Nacos, a service that has no instances for a minute is removed.
    Create {
        #[command(flatten)]
        service: ServiceArgs,
        /// Create it for ephemeral instances, which applications register
        #[arg(long)]
        ephemeral: bool,
        #[command(flatten)]
        changes: ServiceChanges,
    },
    /// Change the metadata, published facts or protection threshold of a service
    ///
    /// Everything else stays as it is. Example: muster service update orders-db --facts role
    Update {
        #[command(flatten)]
        service: ServiceArgs,
        #[command(flatten)]
        changes: ServiceChanges,
        /// Metadata key to remove; repeat for several keys
        #[arg(long, value_name = "KEY")]
        remove_metadata: Vec<String>,
    },
    /// Delete a service that has no instances
    Delete(ServiceArgs),
    /// Declare that a service is not down while it has no instances
    ///
    /// Ends its alert, also after the empty service was removed. If it still has instances, stop them within
    /// ten minutes. Providers can still register, and their next stop counts again.
    Retire {
        #[command(flatten)]
        service: ServiceArgs,
        /// Keep the service, and excuse every later stop too, for one that regularly scales to zero
        #[arg(long)]
        keep: bool,
    },
    /// Set the health check of a service cluster
    ///
    /// Replaces the whole check, and overrides bindings and named checks. It first probes the healthy
    /// instances for a few seconds, and warns if one fails. `muster plugin inspect TYPE` lists the settings
    /// of a type. Example: muster service check files HTTP path=/health
    Check(CheckArgs),
    /// Print the instances of a service, then every change
    ///
    /// Polls every second until it is interrupted, so it may miss a shorter change.
    Watch {
        #[command(flatten)]
        service: ServiceArgs,
        /// Output format; json prints one object per line
        #[arg(long, short, value_enum, value_name = "FORMAT", default_value = "table")]
        output: WatchFormat,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct ServiceChanges {
    /// Metadata to set; repeat for several keys
    #[arg(long, short, value_name = "KEY=VALUE", value_parser = pair)]
    metadata: Vec<(String, String)>,
    /// Comma-separated facts of the check to publish as the instance metadata muster.fact.NAME; "" for none
    #[arg(long, value_name = "NAMES", value_parser = fact_list)]
    facts: Option<String>,
    /// Comma-separated facts of the check to export as metrics; "" for none
    #[arg(long, value_name = "NAMES", value_parser = fact_list)]
    metrics: Option<String>,
    /// Declare that exactly one instance is the primary: publishes the fact role, and warns of two or none
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    single_primary: Option<bool>,
    /// Share of healthy instances, 0 to 1, at or below which all are shown as healthy
    #[arg(long, value_name = "SHARE", value_parser = share)]
    protect_threshold: Option<f64>,
}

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
    #[arg(value_name = "TYPE", required_unless_present_any = ["reset", "undo", "batches", "hide_failing"])]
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
    /// Remove the check that was set, so that a binding, a named check or the default applies
    #[arg(long, conflicts_with_all = ["kind", "settings", "script", "port", "dry_run"])]
    reset: bool,
    /// Restore the check from before the last change; a second undo restores the change
    #[arg(long, conflicts_with_all = ["kind", "settings", "script", "port", "dry_run", "reset"])]
    undo: bool,
    /// Whether to probe instances that are registered in a batch; without TYPE, the check stays as it is
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["reset", "undo"])]
    batches: Option<bool>,
    /// Whether to leave failing instances out of the lists while another passes; it stays set until you pass
    /// --hide-failing=false
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["reset", "undo"])]
    hide_failing: Option<bool>,
    #[command(flatten)]
    preview: DryRunArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn fact_list(text: &str) -> Result<String, facts::InvalidFacts> {
    facts::validate(facts::split(text))?;
    Ok(facts::split(text).collect::<Vec<_>>().join(","))
}

pub(super) fn share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or("expected a number from 0 to 1")
}

impl ServiceChanges {
    fn warn_of_unknown_keys(&self) {
        MetadataOwner::Service.warnings(self.metadata.iter().map(|(key, _)| key)).into_iter().for_each(warn);
    }

    fn apply(&self, state: &mut ServiceState) {
        state.protect_threshold = self.protect_threshold.unwrap_or(state.protect_threshold);
        state.metadata.extend(self.metadata.iter().cloned());
        let single_primary = self.single_primary.map(|is_declared| if is_declared { "true" } else { "" });
        for (key, value) in [
            (KEY_FACTS, self.facts.as_deref()),
            (KEY_METRICS, self.metrics.as_deref()),
            (KEY_SINGLE_PRIMARY, single_primary),
        ] {
            match value {
                Some("") => drop(state.metadata.remove(key)),
                Some(value) => drop(state.metadata.insert(key.into(), value.into())),
                None => {}
            }
        }
    }
}

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    let result = runtime()?.block_on(async {
        match command {
            Command::List { scope, pattern, output } => service_list::run(scope, pattern, *output).await,
            Command::Show { service, output } => show(service, *output).await,
            Command::Create { service, ephemeral, changes } => create(service, *ephemeral, changes).await,
            Command::Update { service, changes, remove_metadata } => {
                update(service, changes, remove_metadata).await
            }
            Command::Delete(service) => delete(service).await,
            Command::Retire { service, keep } => retire::run(service, *keep).await,
            Command::Check(arguments) => check(arguments).await,
            Command::Watch { service, output } => watch::run(&service.client().await?, *output).await,
        }
    });
    result.map(|()| exit::OK)
}

async fn show(service: &ServiceArgs, output: OutputArgs) -> Result<(), Failure> {
    let client = service.client().await?;
    let state = super::instance::observed_state(&client).await?;
    if output.print(&json!(state))? {
        return Ok(());
    }
    let summary = [
        ("service", client.label()),
        ("instances", if state.ephemeral { "ephemeral" } else { "persistent" }.into()),
        ("protect-threshold", state.protect_threshold.to_string()),
        ("metadata", or_dash(pairs(&state.metadata))),
    ];
    let summary = summary.into_iter().chain(state.dns_name.clone().map(|name| ("dns-name", name)));
    let summary: Vec<_> = summary.map(|(name, text)| vec![name.into(), text]).collect();
    print_line(&format!("{}\n", table(&summary)));
    let checks = state.checks.iter().map(|check| check_cells(check, state.ephemeral));
    rows(&["CLUSTER", "CHECK", "PORT", "FACTS", "METRICS", "SOURCE", "SETTINGS"], checks);
    print_line("");
    super::instance::print_table(&state.instances);
    let is_chosen =
        |check: &&CheckState| check.source.kind != CheckSourceKind::Default && check.kind() != NO_CHECKER;
    for CheckState { cluster_name, .. } in state.checks.iter().filter(is_chosen) {
        let (_, copied) = dry_run::without_copies(&state, cluster_name);
        dry_run::warn_of_copies(&format!("the check of cluster {cluster_name}"), copied);
    }
    Ok(())
}

/// Formats the settings of a checker as `a=1 b=2`.
pub(super) fn settings_text(checker: &HealthChecker) -> String {
    let settings = checker.settings.iter();
    let settings = settings.filter(|(_, value)| !value.is_null() && **value != "");
    let show = |value: &Value| match value.as_str().map(|text| text.lines().count()) {
        Some(lines @ 2..) => format!("({lines} lines)"),
        _ => display_value(value),
    };
    let settings: Pairs = settings.map(|(key, value)| (key.clone(), show(value))).collect();
    pairs(&settings)
}

fn settings_with_options(check: &CheckState) -> String {
    let hides_failing = check.metadata.get(KEY_HIDE_FAILING).is_some_and(|value| value == "true");
    let parts = [
        Some(settings_text(&check.health_checker)).filter(|text| !text.is_empty()),
        check.readiness.then(|| "--readiness".to_owned()),
        check.protect_threshold.map(|share| format!("--protect-threshold {share}")),
        hides_failing.then(|| "--hide-failing".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn check_cells(check: &CheckState, ephemeral: bool) -> Vec<String> {
    vec![
        check.cluster_name.clone(),
        if ephemeral && check.source.kind == CheckSourceKind::Default { "heartbeats" } else { check.kind() }
            .into(),
        or_dash(check.port.map(|port| port.to_string()).unwrap_or_default()),
        or_dash(check.facts.join(",")),
        or_dash(check.metrics.join(",")),
        check_source(&check.source),
        or_dash(settings_with_options(check)),
    ]
}

async fn create(service: &ServiceArgs, ephemeral: bool, changes: &ServiceChanges) -> Result<(), Failure> {
    let client = service.client().await?;
    let mut state = ServiceState { ephemeral, ..ServiceState::default() };
    changes.warn_of_unknown_keys();
    changes.apply(&mut state);
    client.send(&Request::save_service(&state, false)).await?;
    print_line(&format!("Created service {}.", client.label()));
    Ok(())
}

async fn update(service: &ServiceArgs, changes: &ServiceChanges, removed: &[String]) -> Result<(), Failure> {
    let client = service.client().await?;
    let before = client.existing(client.current_state().await?)?;
    let mut state = before.clone();
    for key in removed {
        state
            .metadata
            .remove(key)
            .ok_or_else(|| Failure::failed(format!("service {} has no metadata {key}", client.label())))?;
    }
    changes.warn_of_unknown_keys();
    changes.apply(&mut state);
    if (&state.metadata, state.protect_threshold) == (&before.metadata, before.protect_threshold) {
        print_line(&format!("Service {} is unchanged.", client.label()));
        return Ok(());
    }
    client.send(&Request::save_service(&state, true)).await?;
    print_line(&format!("Updated service {}.", client.label()));
    Ok(())
}

async fn delete(service: &ServiceArgs) -> Result<(), Failure> {
    let client = service.client().await?;
    client.send(&Request::DeleteService).await.map_err(|failure| {
        if failure.error.has_code(SERVICE_DELETE_FAILURE) {
            return Failure::failed(format!("{failure}: see `muster instance list {}`", client.arguments()));
        }
        failure.into()
    })?;
    print_line(&format!("Deleted service {}.", client.label()));
    Ok(())
}

impl CheckArgs {
    /// Returns the check to save.
    fn requested(&self, state: &ServiceState) -> Result<ClusterSettings, Failure> {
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
                    "cluster {} has no check of its own; name a type, such as TCP",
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
            ..ClusterSettings::default()
        };
        let check =
            with_stored_metadata(state, &self.cluster, &check.with_port(port).with_batches(self.batches));
        Ok(match self.hide_failing {
            Some(hides) => check.with_hide_failing(hides),
            None => check,
        })
    }
}

/// Makes the service's own checks outlive its last instance, unless its metadata says otherwise.
async fn keep_service(client: &ServiceClient<'_>) -> Result<(), Failure> {
    let mut state = client.existing(client.current_state().await?)?;
    if !state.metadata.contains_key(KEY_KEEP) && state.checks.iter().any(CheckState::is_stored) {
        state.metadata.insert(KEY_KEEP.into(), "true".into());
        client.send(&Request::save_service(&state, true)).await?;
    }
    Ok(())
}

async fn check(arguments: &CheckArgs) -> Result<(), Failure> {
    let CheckArgs { service, cluster, preview, output, .. } = arguments;
    let client = service.client().await?;
    let state = client.existing(client.current_state_with_origins().await?)?;
    let (_, copied) = dry_run::without_copies(&state, cluster);
    let mut all_pass = true;
    let request = if arguments.undo {
        Request::UndoCheck { cluster: cluster.clone() }
    } else if arguments.reset {
        Request::remove_check(cluster)
    } else {
        let check = arguments.requested(&state)?;
        let may_lack_plugin = warn_of_missing_checks(client.server, &[&check.checker.kind]).await;
        if preview.dry_run {
            if !dry_run::run(&client, &state, (cluster, &check), preview.exit_code, *output).await?
                && preview.exit_code
            {
                return Err(Failure::failed("a healthy instance would not pass"));
            }
            if may_lack_plugin && preview.exit_code {
                return Err(Failure::failed(
                    "a member may lack the check; see `muster plugin status --cluster`",
                ));
            }
            return Ok(());
        }
        // If the check is refused, saving it reports why.
        if let Ok(validated) = client.validate_check(cluster, &check.checker).await {
            validated.warnings.into_iter().for_each(warn);
            all_pass =
                dry_run::passes_or_warn(&client, &state, (cluster, &check), dry_run::BRIEF_COMPARISON).await;
        }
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
    let state = client.existing(client.state().await?)?;
    if !all_pass {
        let option = if cluster == DEFAULT_CLUSTER {
            String::new()
        } else {
            format!(" --cluster {}", muster_base::shell::quote(cluster))
        };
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
    if !state.instances.is_empty() && state.instances.iter().all(|one| one.cluster_name != *cluster) {
        warn(format!("no instance is in cluster {cluster}; select another one with --cluster"));
    }
    Ok(())
}
