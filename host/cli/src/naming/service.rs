//! `muster service`: manages services.

use super::check_text::{self, settings_text};
use super::site_copies;
use super::{dry_run, primary, retire, service_check, service_list, watch};
use crate::columns::table;
use crate::explain::check_source;
use crate::output::{OutputArgs, WatchFormat, or_dash, pairs, rows};
use crate::scope::{ScopeArgs, ServiceArgs};
use crate::{Failure, exit, print_line, runtime, warn};
use muster_api::codes::SERVICE_DELETE_FAILURE;
use muster_api::naming::{CheckSourceKind, EffectiveCheck, ServiceContents};
use muster_api::reasons::ErrorReason;
use muster_command::arguments::pair;
use muster_command::service_client::Request;
use muster_core::model::service::NO_CHECKER;
use muster_core::verdicts::facts::{self, KEY_FACTS, KEY_METRICS, KEY_SINGLE_PRIMARY};
use muster_settings::MetadataOwner;
use serde_json::json;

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
    /// As in Nacos, a service that has no instances for a minute is removed. If the service exists, the
    /// command changes nothing, and fails only if it is not as the options say.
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
    /// Set the health check of one service, such as one with persistent instances
    ///
    /// Replaces the type, settings and port of a service cluster's check, which overrides bindings and named
    /// checks. A new instance gets no calls until its first pass, and a failing one none while another
    /// passes. The timing, --readiness and --hide-failing stay until you change them or pass --reset; without
    /// TYPE, only they change. It first probes the healthy instances for a few seconds, and warns if one
    /// fails. `muster plugin inspect TYPE` lists the settings of a type. Example: muster service check files
    /// HTTP path=/health --interval 10s
    Check(service_check::CheckArgs),
    /// Show who replicates from whom in a service, or set its recorded primary
    ///
    /// Without an address, it exits with 1 if another server accepts writes too. With an address, writers get
    /// that server from then on. Muster neither promotes nor fences a server. Example: muster service primary
    /// orders-db 10.0.0.22:5432
    Primary(primary::PrimaryArgs),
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
    /// Declare that exactly one instance is the primary: the cluster records it, and writers get no other.
    /// With =false, a database check implies no such record, as shards need
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    single_primary: Option<bool>,
    /// Share of healthy instances, 0 to 1, at or below which all are shown as healthy
    #[arg(long, value_name = "SHARE", value_parser = share)]
    protect_threshold: Option<f64>,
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

    fn apply(&self, state: &mut ServiceContents) {
        state.protect_threshold = self.protect_threshold.unwrap_or(state.protect_threshold);
        state.metadata.extend(self.metadata.iter().cloned());
        let single_primary =
            self.single_primary.map(|is_declared| if is_declared { "true" } else { "false" });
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
    runtime()?.block_on(async {
        let result = match command {
            Command::Primary(arguments) => return primary::run(arguments).await,
            Command::List { scope, pattern, output } => service_list::run(scope, pattern, *output).await,
            Command::Show { service, output } => show(service, *output).await,
            Command::Create { service, ephemeral, changes } => create(service, *ephemeral, changes).await,
            Command::Update { service, changes, remove_metadata } => {
                update(service, changes, remove_metadata).await
            }
            Command::Delete(service) => delete(service).await,
            Command::Retire { service, keep } => retire::run(service, *keep).await,
            Command::Check(arguments) => service_check::run(arguments).await,
            Command::Watch { service, output } => watch::run(&service.client().await?, *output).await,
        };
        result.map(|()| exit::OK)
    })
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
    let recorded = state.primary.as_ref().and_then(|primary| primary.recorded.as_ref());
    let summary = summary.chain(recorded.map(|server| ("primary", server.address.clone())));
    let summary: Vec<_> = summary.map(|(name, text)| vec![name.into(), text]).collect();
    print_line(&format!("{}\n", table(&summary)));
    let checks = state.checks.iter().map(|check| check_cells(check, state.ephemeral));
    rows(&["CLUSTER", "CHECK", "PORT", "FACTS", "METRICS", "SOURCE", "SETTINGS"], checks);
    print_line("");
    super::instance::print_table(&state.instances);
    let copies = site_copies::fetch(client.server, &site_copies::in_service(&client.key)).await;
    if copies.iter().any(|copy| copy.gets_calls) {
        print_line("");
        site_copies::print(&copies);
    }
    let is_chosen =
        |check: &&EffectiveCheck| check.source.kind != CheckSourceKind::Default && check.kind() != NO_CHECKER;
    for EffectiveCheck { cluster_name, .. } in state.checks.iter().filter(is_chosen) {
        let (_, copied) = dry_run::without_imported(&state, cluster_name);
        dry_run::warn_of_imported(&format!("the check of cluster {cluster_name}"), copied);
    }
    Ok(())
}

fn settings_with_options(check: &EffectiveCheck) -> String {
    let parts = [settings_text(&check.health_checker), check_text::cluster_options(check)];
    parts.join(" ").trim().to_owned()
}

fn check_cells(check: &EffectiveCheck, ephemeral: bool) -> Vec<String> {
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
    let mut state = ServiceContents { ephemeral, ..ServiceContents::default() };
    changes.warn_of_unknown_keys();
    changes.apply(&mut state);
    let label = client.label();
    let failure = match client.send(&Request::save_service(&state, false)).await {
        Ok(()) => {
            print_line(&format!("Created service {label}."));
            return Ok(());
        }
        Err(failure) if matches!(failure.error.reason(), Some(ErrorReason::ServiceExists { .. })) => failure,
        Err(failure) => return Err(failure.into()),
    };
    let Some(existing) = client.current_state().await? else { return Err(failure.into()) };
    if existing.ephemeral != ephemeral {
        let kind = if existing.ephemeral { "ephemeral" } else { "persistent" };
        return Err(Failure::failed(format!("{failure}, for {kind} instances")));
    }
    let mut wanted = existing.clone();
    changes.apply(&mut wanted);
    if (&wanted.metadata, wanted.protect_threshold) != (&existing.metadata, existing.protect_threshold) {
        return Err(Failure::failed(format!("{failure}, with other settings; use `muster service update`")));
    }
    print_line(&format!("Service {label} already exists."));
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
    super::site_copies::print_destination(&client).await;
    Ok(())
}
