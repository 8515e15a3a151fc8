//! `muster instance`: manages the instances of a service.

use super::drain::{self, DrainArgs};
use super::instance_args::InstanceArgs;
use super::site_copies;
use super::wait::{self, WaitArgs};
use crate::arguments::pair;
use crate::columns::table;
use crate::output::{OutputArgs, or_dash, pairs, rows};
use crate::overrides::{self, yes_or_no};
use crate::scope::ServiceArgs;
use crate::{Failure, exit, incidents, origin, print_line, runtime, warn};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use muster_api::codes::RESOURCE_NOT_FOUND;
use muster_api::naming::{
    InstanceParams, InstanceState, InstanceValues, RemoveOverrides, ServiceContents, SetInstanceHealth,
};
use muster_api::sites::ListSiteCopies;
use muster_base::escape;
use muster_base::shell::quote;
use muster_command::service_client::{Request, ServiceClient};
use muster_core::base::ids::DEFAULT_CLUSTER;
use muster_core::model::validate::InvalidInstance;
use muster_core::naming::OverrideField;
use muster_core::verdicts::facts;
use muster_import::migration::ensure_link_copies;
use muster_settings::MetadataOwner;
use serde_json::json;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the instances of a service with their actual health, including disabled ones
    List {
        #[command(flatten)]
        service: ServiceArgs,
        /// List only this service cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show an instance with its overrides; `muster explain instance` shows the reasons for its health
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        instance: InstanceArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Register an instance, or replace the one at its address
    ///
    /// The instance is persistent: it stays until it is deregistered, and the node checks its health. The
    /// service is created if needed. Example: muster instance register orders 10.0.0.5:8080 -m zone=a
    Register(RegisterArgs),
    /// Wait until an instance is registered, enabled, and has passed its health check
    ///
    /// The pass of an earlier registration does not count, and an instance without a check never passes.
    /// At the timeout, prints the last verdict and exits with 1.
    /// Example: muster instance wait orders 10.0.0.7:8080 -n prod --timeout 2m
    Wait(WaitArgs),
    /// Remove an instance and its overrides
    Deregister(InstanceArgs),
    /// Show an instance to consumers again
    ///
    /// Ends a drain, and removes the override that `disable` set, so that the client can disable itself
    /// again. It also does so while the instance is not registered, for the next one at its address, and
    /// succeeds if the service exists and nothing disables that address. Only an instance that was registered
    /// as disabled gets an override.
    Enable(InstanceArgs),
    /// Hide an instance from consumers; it stays registered and checked
    Disable(InstanceArgs),
    /// Disable all instances of a host, in all services, or end that drain
    ///
    /// Disables nothing if an instance has no replacement on another host.
    /// Exits with 1 if any instance is left, or the host has none.
    /// The drain of an ephemeral instance ends when its address leaves the list, and instances that register
    /// later are not disabled. For maintenance, pass --until-undo, which covers the namespaces whose services
    /// you may all change. Example: muster instance drain 10.0.0.5 --until-undo
    Drain(DrainArgs),
    /// Set the health of a persistent instance whose check is NONE
    ///
    /// An instance keeps its last health when its check ends.
    /// Example: muster instance set-health orders 10.0.0.5:8080 healthy
    SetHealth {
        #[command(flatten)]
        instance: InstanceArgs,
        /// The new health
        #[arg(value_name = "HEALTH", value_parser = ["healthy", "unhealthy"])]
        health: String,
    },
    /// Remove the overrides of an instance, so that the values of its client apply
    ///
    /// Overrides are what operators set with `disable`, `drain`, the console or an update through the API.
    /// `muster instance show` lists them.
    Reset {
        #[command(flatten)]
        instance: InstanceArgs,
        /// Remove only this override; may be repeated
        #[arg(long, value_name = "FIELD", value_parser = override_field())]
        only: Vec<OverrideField>,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct RegisterArgs {
    #[command(flatten)]
    instance: InstanceArgs,
    /// Load-balancing weight, 0 to 10000
    #[arg(long, value_name = "NUMBER", default_value_t = 1.0)]
    weight: f64,
    /// Metadata; repeat for several keys
    #[arg(long, short, value_name = "KEY=VALUE", value_parser = pair)]
    metadata: Vec<(String, String)>,
    /// Hide it from consumers until it is enabled
    #[arg(long)]
    disabled: bool,
    /// Register an ephemeral instance, which expires after 30 s without heartbeats
    #[arg(long)]
    ephemeral: bool,
}

fn override_field() -> impl TypedValueParser<Value = OverrideField> {
    PossibleValuesParser::new(OverrideField::ALL.map(OverrideField::as_str))
        .try_map(|name| OverrideField::from_name(&name).ok_or("unknown field"))
}

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    let result = runtime()?.block_on(async {
        let result = match command {
            Command::List { service, cluster, output } => list(service, cluster.as_deref(), *output).await,
            Command::Show { instance, output } => show(instance, *output).await,
            Command::Register(arguments) => register(arguments).await,
            Command::Wait(arguments) => wait::run(arguments).await,
            Command::Deregister(instance) => deregister(instance).await,
            Command::Enable(instance) => enable(instance).await,
            Command::Disable(instance) => disable(instance).await,
            Command::Drain(arguments) => drain::run(arguments).await,
            Command::SetHealth { instance, health } => set_health(instance, health).await,
            Command::Reset { instance, only } => reset(instance, only).await,
        };
        match (result, command) {
            (
                Err(failure),
                Command::Show { instance, .. }
                | Command::Deregister(instance)
                | Command::Enable(instance)
                | Command::Disable(instance)
                | Command::SetHealth { instance, .. }
                | Command::Reset { instance, .. },
            ) => Err(blame_site(instance, failure).await),
            (result, _) => result,
        }
    });
    result.map(|()| exit::OK)
}

/// Returns the refusal of a copy from another site, if that is what a failed command has named.
async fn blame_site(instance: &InstanceArgs, failure: Failure) -> Failure {
    // Another request would fail as this one has, and take as long.
    if !matches!(failure, Failure::Failed(_)) {
        return failure;
    }
    let Ok(client) = instance.service.client().await else { return failure };
    let (ip, port) = instance.address.clone();
    let request = ListSiteCopies { ip: Some(ip), port: Some(port), ..site_copies::in_service(&client.key) };
    site_copies::refusal(client.server, &request).await.unwrap_or(failure)
}

/// Returns the state of a service with everything that the members know of its instances.
pub(super) async fn observed_state(client: &ServiceClient<'_>) -> Result<ServiceContents, Failure> {
    let state = client.state_with_concerns().await?;
    if state.is_none()
        && let Some(absent) = super::retire::removed(client).await?
        && let Some(state) = absent.health.state
    {
        let calls = absent.destination.as_ref().map(|destination| format!("; {destination}"));
        let calls = escape::line(&calls.unwrap_or_default()).into_owned();
        if super::retire::is_only_elsewhere(&absent) {
            return Err(Failure::failed(format!(
                "service {} has no instances here{calls}. See `muster instance list {}`",
                client.label(),
                client.arguments()
            )));
        }
        return Err(Failure::failed(format!(
            "service {} is {}: it has no instances, and was removed{calls}. Start its providers, or run \
             `muster service retire {}`",
            client.label(),
            state.as_str(),
            client.arguments()
        )));
    }
    let state = client.existing(state)?;
    incidents::warn_of_missing(&state.missing_members);
    Ok(state)
}

async fn list(service: &ServiceArgs, cluster: Option<&str>, output: OutputArgs) -> Result<(), Failure> {
    let client = service.client().await?;
    let state = observed_state(&client).await;
    let mut copies = match &state {
        Ok(_) | Err(Failure::Failed(_)) => {
            site_copies::fetch(client.server, &site_copies::in_service(&client.key)).await
        }
        Err(_) => Vec::new(),
    };
    let mut instances = match state {
        Err(_) if !copies.is_empty() => Vec::new(),
        state => state?.instances,
    };
    site_copies::warn_of_kept_callers(&instances, &copies);
    let is_requested = |name: &str| cluster.is_none_or(|cluster| cluster == name);
    instances.retain(|instance| is_requested(&instance.cluster_name));
    copies.retain(|copy| is_requested(&copy.instance.cluster_name));
    // Scripts count the items, so those are the own instances.
    if !output.print(&json!(instances))? {
        print_table(&instances);
        if !copies.is_empty() {
            print_line("");
            site_copies::print(&copies);
        }
    }
    Ok(())
}

const COLUMNS: [&str; 6] = ["ADDRESS", "CLUSTER", "HEALTH", "ENABLED", "WEIGHT", "METADATA"];

fn cells(instance: &InstanceState) -> Vec<String> {
    let InstanceValues { weight, enabled, metadata } = &instance.values;
    vec![
        instance.address(),
        instance.cluster_name.clone(),
        instance.check.health.as_str().into(),
        yes_or_no(*enabled).into(),
        weight.to_string(),
        or_dash(pairs(metadata)),
    ]
}

/// The origin precedes the metadata, which can be long.
const ORIGIN_COLUMN: usize = COLUMNS.len() - 1;

fn columns_with_origin() -> Vec<&'static str> {
    let mut columns = COLUMNS.to_vec();
    columns.insert(ORIGIN_COLUMN, "ORIGIN");
    columns
}

fn cells_with_origin(instance: &InstanceState) -> Vec<String> {
    let mut cells = cells(instance);
    cells.insert(ORIGIN_COLUMN, origin::describe(instance.origin.as_ref()));
    cells
}

pub(super) fn print_table(instances: &[InstanceState]) {
    if instances.iter().any(|instance| origin::lacks_client(instance.origin.as_ref())) {
        rows(&columns_with_origin(), instances.iter().map(cells_with_origin));
    } else {
        rows(&COLUMNS, instances.iter().map(cells));
    }
}

async fn show(arguments: &InstanceArgs, output: OutputArgs) -> Result<(), Failure> {
    let client = arguments.client().await?;
    let state = observed_state(&client).await?;
    let instance = arguments.find(&client, &state)?;
    if !output.print(&json!(instance))? {
        let row = |(name, cell): (&&str, String)| vec![name.to_lowercase(), cell];
        let mut lines: Vec<_> =
            columns_with_origin().iter().zip(cells_with_origin(instance)).map(row).collect();
        lines.extend(overrides::rows(instance.overrides.as_ref(), instance.registered.as_ref()));
        print_line(&table(&lines));
    }
    Ok(())
}

async fn register(arguments: &RegisterArgs) -> Result<(), Failure> {
    let RegisterArgs { instance: target, weight, metadata, disabled, ephemeral } = arguments;
    if let Some((key, _)) = metadata.iter().find(|(key, _)| facts::is_reserved(key)) {
        return Err(Failure::failed(format!(
            "the metadata {key} is set by health checks; see `muster service update SERVICE --facts NAMES`"
        )));
    }
    MetadataOwner::Instance.warnings(metadata.iter().map(|(key, _)| key)).into_iter().for_each(warn);
    // JSON has no such numbers, so the request would omit the weight.
    if !weight.is_finite() {
        return Err(Failure::failed(InvalidInstance::Weight));
    }
    let client = target.client().await?;
    // A member that lags would take a persistent instance for a new one, and revive it.
    let before = if *ephemeral { client.state().await? } else { client.current_state().await? };
    let before = before.unwrap_or_default();
    let known =
        before.instances.iter().find(|one| (&one.ip, one.port) == (&target.address.0, target.address.1));
    let cluster = target.cluster.as_deref().or(known.map(|known| known.cluster_name.as_str()));
    let instance = InstanceState {
        ip: target.address.0.clone(),
        port: target.address.1,
        cluster_name: cluster.unwrap_or(DEFAULT_CLUSTER).to_owned(),
        // Replacing a persistent instance must not revive it.
        healthy: *ephemeral || known.is_none_or(|known| known.healthy),
        values: InstanceValues {
            weight: *weight,
            enabled: !disabled,
            metadata: metadata.iter().cloned().collect(),
        },
        spared: false,
        check: Default::default(),
        origin: None,
        registered: None,
        overrides: None,
    };
    client.send(&Request::register(&instance, *ephemeral)).await?;
    print_line(&format!("Registered {} in {}.", target.label(), client.label()));

    let after = client.state().await?.unwrap_or_default();
    let is_overridden = |listed: &&InstanceState| {
        (listed.values.weight, listed.values.enabled) != (*weight, !disabled)
            || instance
                .values
                .metadata
                .iter()
                .any(|(key, value)| listed.values.metadata.get(key) != Some(value))
    };
    if target.matching(&after).iter().any(is_overridden) {
        let command = target.command("show", &client);
        warn(format!("an earlier update of this instance overrides some values; see `{command}`"));
    }
    Ok(())
}

async fn deregister(arguments: &InstanceArgs) -> Result<(), Failure> {
    let client = arguments.client().await?;
    let state = client.existing(client.state_with_overrides().await?)?;
    let instance = arguments.find(&client, &state)?;
    client.send(&Request::deregister(instance, state.ephemeral)).await?;
    let service = client.label();
    let address = arguments.label();
    if let Some(source) = origin::source(instance.origin.as_ref()) {
        return Err(Failure::failed(format!(
            "{address} is copied from {source}, and returns while {source} lists it: deregister it there"
        )));
    }
    if !arguments.matching(&client.state().await?.unwrap_or_default()).is_empty() {
        return Err(Failure::failed(format!(
            "{address} is still in {service}, because a running client registers it; stop the client, or use \
             `{}`",
            arguments.command("disable", &client)
        )));
    }
    print_line(&format!("Deregistered {address} from {service}."));
    site_copies::print_destination(&client).await;
    Ok(())
}

async fn disable(arguments: &InstanceArgs) -> Result<(), Failure> {
    let client = arguments.client().await?;
    let state = client.existing(client.state_with_overrides().await?)?;
    let instance = arguments.find(&client, &state)?;
    client.send(&Request::patch(instance, Some(false), None, None)).await?;
    ensure_all_see(arguments, &client, instance, false).await?;
    print_line(&format!("Disabled {} in {}.", arguments.label(), client.label()));
    site_copies::print_destination(&client).await;
    Ok(())
}

/// Fails if the new flag of an instance reaches only this cluster's consumers.
async fn ensure_all_see(
    arguments: &InstanceArgs,
    client: &ServiceClient<'_>,
    instance: &InstanceState,
    enabled: bool,
) -> Result<(), Failure> {
    let Some(reason) = origin::unreached_source(instance, enabled) else {
        return ensure_link_copies(client.server, &[(client.key.clone(), instance.address())]).await;
    };
    let (outcome, undo) = if enabled { ("enabled", "reset") } else { ("disabled", "enable") };
    Err(Failure::failed(format!(
        "{} is {outcome} only on Muster, until you run `{}`. It {reason}",
        arguments.label(),
        arguments.command(undo, client)
    )))
}

async fn enable(arguments: &InstanceArgs) -> Result<(), Failure> {
    let client = arguments.service.client_or_assume_id().await?.only_at(arguments.label());
    let state = client.current_state_with_overrides().await?;
    if remove_leftover(arguments, &client, state.as_ref(), &[OverrideField::Enabled]).await? {
        return Ok(());
    }
    let state = client.existing(state)?;
    // A script that enables an address between two processes must go on to start the second.
    if !state.instances.iter().any(|one| one.address() == arguments.label()) {
        warn(format!(
            "no instance is listed at {} in {}, and nothing disables that address",
            arguments.label(),
            client.label()
        ));
        return Ok(());
    }
    let instance = arguments.find(&client, &state)?;
    // The node refuses the removal, and names the command that ends the drain.
    let is_host_drained = instance.overrides.as_ref().is_some_and(|set| set.host_drained);
    let needs_override =
        !is_host_drained && !instance.registered.as_ref().unwrap_or(&instance.values).enabled;
    let request = if needs_override {
        Request::patch(instance, Some(true), None, None)
    } else {
        Request::remove_overrides(instance, &[OverrideField::Enabled])
    };
    client.send(&request).await?;
    print_line(&format!("Enabled {} in {}.", arguments.label(), client.label()));
    if needs_override {
        warn(format!(
            "this is an override, because the instance was registered as disabled; its client cannot disable \
             it until you run `{}`",
            arguments.command("reset", &client)
        ));
    }
    ensure_all_see(arguments, &client, instance, true).await
}

async fn set_health(arguments: &InstanceArgs, health: &str) -> Result<(), Failure> {
    let client = arguments.client().await?;
    let state = client.existing(client.current_state().await?)?;
    let instance = arguments.find(&client, &state)?;
    let address = arguments.label();
    if state.ephemeral {
        return Err(Failure::failed(format!(
            "{address} is ephemeral, so its client and its check decide its health; to hide it, use `{}`",
            arguments.command("disable", &client)
        )));
    }
    if let Some(check) = state.check(&instance.cluster_name).filter(|check| check.kind() != "NONE") {
        return Err(Failure::failed(format!(
            "the check {} decides the health of {address}; end it first with \
             `muster service check --cluster {} {} NONE`",
            check.kind(),
            quote(&instance.cluster_name),
            client.arguments()
        )));
    }
    let request = SetInstanceHealth { instance: client.instance(instance), healthy: health == "healthy" };
    client.server.call(&request).await?;
    print_line(&format!("Set {address} in {} to {health}.", client.label()));
    Ok(())
}

async fn reset(arguments: &InstanceArgs, only: &[OverrideField]) -> Result<(), Failure> {
    let client = arguments.service.client_or_assume_id().await?.only_at(arguments.label());
    let state = client.current_state_with_overrides().await?;
    let fields = if only.is_empty() { &OverrideField::ALL[..] } else { only };
    if remove_leftover(arguments, &client, state.as_ref(), fields).await? {
        return Ok(());
    }
    let state = client.existing(state)?;
    let instance = arguments.find(&client, &state)?;
    client.send(&Request::remove_overrides(instance, fields)).await?;
    print_line(&format!(
        "Reset {} in {} to its registered values: {}.",
        arguments.label(),
        client.label(),
        field_names(fields, ", ")
    ));
    Ok(())
}

fn field_names(fields: &[OverrideField], separator: &str) -> String {
    fields.iter().map(|field| field.as_str()).collect::<Vec<_>>().join(separator)
}

/// Removes the overrides that have outlived an instance. Returns whether it is absent and had any.
async fn remove_leftover(
    arguments: &InstanceArgs,
    client: &ServiceClient<'_>,
    state: Option<&ServiceContents>,
    fields: &[OverrideField],
) -> Result<bool, Failure> {
    if state.is_some_and(|state| !arguments.matching(state).is_empty()) {
        return Ok(false);
    }
    let (ip, port) = arguments.address.clone();
    let instance =
        InstanceParams { service: client.service(), ip, port, cluster_name: arguments.cluster.clone() };
    match client.server.call(&RemoveOverrides { instance, fields: Some(field_names(fields, ",")) }).await {
        Err(failure) if failure.error.has_code(RESOURCE_NOT_FOUND) => return Ok(false),
        result => result?,
    };
    print_line(&format!(
        "{} is not registered in {}. Its next registration applies without these overrides: {}.",
        arguments.label(),
        client.label(),
        field_names(fields, ", ")
    ));
    Ok(true)
}
