//! `muster check`: manages the health checks that are bound to scopes.

use super::dry_run::{DryRunArgs, warn_of_copies};
use super::service::{settings_text, share};
use crate::arguments::{deadline, non_blank, pair, script_setting};
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, or_dash, rows};
use crate::plugin::warn_of_missing_checks;
use crate::{Failure, exit, print_line, runtime, warn};
use muster_api::naming::{
    BindCheck, BindingComparison, CheckBinding, CheckDefinition, CompareCheckBinding, ComparedService,
    HealthChecker, ListCheckBindings, UnbindCheck, UndoCheckBinding,
};
use muster_base::shell;
use muster_command::namespaces;
use muster_core::check_binding::{ANY, BindingScope, InstanceKinds};
use muster_core::check_timing::{self, FALL, INTERVAL, RISE, TIMEOUT};
use muster_core::ids::PUBLIC;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Check all instances in a scope, including those of later services
    ///
    /// Replaces the binding with the same scope. It first probes the instances and prints what would change.
    /// A service's own check takes precedence, and then the most specific binding or rule. Example: muster
    /// check bind HTTP path=/actuator/health -n prod --readiness
    Bind(Box<BindArgs>),
    /// List the bindings in order of precedence
    List {
        #[command(flatten)]
        server: NodeClient,
        /// List only the bindings that cover this namespace [default: all]
        #[arg(long, short, value_name = "NAMESPACE", value_parser = non_blank)]
        namespace: Option<String>,
        /// Include removed bindings that `muster check undo` can restore
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Remove the binding with exactly this scope
    Unbind(BindingArgs),
    /// Undo the last change of the binding with exactly this scope
    ///
    /// A second undo restores the change. For a service's own check, use `muster service check --undo`.
    Undo(BindingArgs),
}

/// Selects a binding.
#[derive(Debug, clap::Args)]
pub(crate) struct BindingArgs {
    #[command(flatten)]
    server: NodeClient,
    /// Namespace ID or name; here and in the other parts of the scope, * is a wildcard
    #[arg(
        long,
        short,
        value_name = "NAMESPACE",
        env = "MUSTER_NAMESPACE",
        default_value = PUBLIC,
        value_parser = non_blank
    )]
    namespace: String,
    /// Group name
    #[arg(long, short, value_name = "GROUP", default_value = ANY, value_parser = non_blank)]
    group: String,
    /// Service name
    #[arg(long, value_name = "NAME", default_value = ANY, value_parser = non_blank)]
    service: String,
    /// Service cluster
    #[arg(long, value_name = "NAME", default_value = ANY, value_parser = non_blank)]
    cluster: String,
    /// Metadata that an instance must have registered; repeat for several keys
    #[arg(long = "match", value_name = "KEY=VALUE", value_parser = pair)]
    conditions: Vec<(String, String)>,
    /// Kind of instances: ephemeral, persistent or all
    #[arg(long, value_name = "KIND", default_value = "ephemeral")]
    instances: InstanceKinds,
}

#[derive(Debug, clap::Args)]
#[command(mut_args = DryRunArgs::help(
    "Print what would change, and save nothing",
    "With --dry-run, exit with 1 if the binding would need --force, or its check cannot be verified",
))]
pub(crate) struct BindArgs {
    /// Name of a plugin, such as HTTP, or NONE to exempt the scope from a wider binding
    #[arg(value_name = "TYPE")]
    kind: String,
    /// Settings of the plugin; write a password as secret:NAME
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    binding: BindingArgs,
    /// File with the script of a SCRIPT check
    #[arg(long, value_name = "FILE", value_parser = script_setting)]
    script: Option<(String, String)>,
    /// Port to check [default: the instance's]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Metadata key with the port to check, such as management.port; --port applies to instances without it
    #[arg(long, value_name = "KEY", value_parser = non_blank)]
    port_key: Option<String>,
    /// Time between probes, from 1s to 1h
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| millis(text, INTERVAL))]
    interval: Option<u32>,
    /// Timeout of a probe, from 10ms to 10s
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| millis(text, TIMEOUT))]
    timeout: Option<u32>,
    /// Consecutive passes that make an instance healthy
    #[arg(long, value_name = "COUNT", value_parser = |text: &str| within(text.parse().ok(), RISE, ""))]
    rise: Option<u32>,
    /// Consecutive failures that make an instance unhealthy
    #[arg(long, value_name = "COUNT", value_parser = |text: &str| within(text.parse().ok(), FALL, ""))]
    fall: Option<u32>,
    /// Give a new instance no calls until its first pass; --interval then defaults to 5s, and --timeout to 3s
    #[arg(long)]
    readiness: bool,
    /// Share of healthy instances, 0 to 1, at or below which all are shown as healthy; for services whose
    /// own threshold is 0
    #[arg(long, value_name = "SHARE", value_parser = share)]
    protect_threshold: Option<f64>,
    /// Hide failing ephemeral instances even if none of their service passes
    #[arg(long)]
    allow_empty: bool,
    /// Bind even if a healthy instance would fail, or could not be probed in time
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    preview: DryRunArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn millis(text: &str, key: check_timing::Key) -> Result<u32, String> {
    within(deadline(text)?.as_millis().try_into().ok(), key, "ms")
}

fn within(value: Option<u32>, (_, range): check_timing::Key, unit: &str) -> Result<u32, String> {
    let expected = || format!("must be from {}{unit} to {}{unit}", range.start(), range.end());
    value.filter(|value| range.contains(value)).ok_or_else(expected)
}

/// Resolves a namespace. An ID that a binding uses wins over a name, even if nothing else uses it.
async fn namespace_id(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    let bindings = server.call(&ListCheckBindings {}).await?.data;
    if argument.contains('*') || bindings.iter().any(|binding| binding.scope.namespace == argument) {
        return Ok(argument.to_owned());
    }
    namespaces::resolve(server, argument).await
}

impl BindingArgs {
    async fn scope(&self) -> Result<BindingScope, Failure> {
        let metadata: BTreeMap<_, _> = self.conditions.iter().cloned().collect();
        if metadata.len() < self.conditions.len() {
            return Err(Failure::usage("--match names a key twice; make one binding for each value"));
        }
        let (group, service) = self.service.split_once("@@").unwrap_or((&self.group, &self.service));
        let scope = BindingScope {
            namespace: namespace_id(&self.server, &self.namespace).await?,
            group: group.to_owned(),
            service: service.to_owned(),
            cluster: self.cluster.clone(),
            metadata,
            instances: self.instances,
        };
        scope.validate().map_err(|error| Failure::usage(format!("--{error}")))?;
        Ok(scope)
    }
}

/// Returns the arguments that select a binding in a command.
fn scope_arguments(scope: &BindingScope) -> String {
    let names = scope.names().into_iter().skip(1).filter(|(_, name)| *name != ANY);
    let mut words = vec![format!("-n {}", shell::quote(&scope.namespace))];
    words.extend(names.map(|(part, name)| format!("--{part} {}", shell::quote(name))));
    words.extend(
        scope
            .metadata
            .iter()
            .map(|(key, value)| format!("--match {}", shell::quote(&format!("{key}={value}")))),
    );
    if scope.instances != InstanceKinds::default() {
        words.push(format!("--instances {}", scope.instances.as_str()));
    }
    words.join(" ")
}

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        match command {
            Command::Bind(arguments) => return bind(arguments).await,
            Command::List { server, namespace, all, output } => {
                list(server, namespace.as_deref(), *all, *output).await?
            }
            Command::Unbind(binding) => {
                let request = UnbindCheck { scope: binding.scope().await? };
                print_line(&confirmation(&binding.server.call(&request).await?.data));
            }
            Command::Undo(binding) => {
                let request = UndoCheckBinding { scope: binding.scope().await? };
                let restored = binding.server.call(&request).await?.data;
                print_line(&confirmation(&restored));
                if let Some(check) = &restored.check {
                    warn_of_missing_checks(&binding.server, &[&check.health_checker.kind]).await;
                }
            }
        }
        Ok(exit::OK)
    })
}

/// Formats the settings without the default of Nacos that the node adds to every `HTTP` check.
fn chosen_settings(checker: &HealthChecker) -> String {
    let mut checker = checker.clone();
    checker.settings.retain(|key, value| key != "expectedResponseCode" || *value != 200);
    settings_text(&checker)
}

fn confirmation(CheckBinding { scope, check, .. }: &CheckBinding) -> String {
    let change = match check {
        Some(CheckDefinition { health_checker, .. }) => {
            let check = format!("{} {}", health_checker.kind, chosen_settings(health_checker));
            format!("Bound {} to {scope}.", check.trim_end())
        }
        None => format!("Removed the binding of {scope}."),
    };
    format!("{change}\nTo go back, run `muster check undo {}`.", scope_arguments(scope))
}

async fn bind(arguments: &BindArgs) -> Result<u8, Failure> {
    let BindArgs { binding, output, .. } = arguments;
    if arguments.settings.iter().any(|(key, _)| key == "type") {
        return Err(Failure::usage("type is not a setting; it is the first argument"));
    }
    let scope = binding.scope().await?;
    let settings = arguments.settings.iter().chain(&arguments.script);
    let settings = settings.map(|(key, value)| (key.clone(), json!(value))).collect();
    let check = CheckDefinition {
        health_checker: HealthChecker { kind: arguments.kind.clone(), settings },
        port: arguments.port,
        port_key: arguments.port_key.clone(),
        interval_millis: arguments.interval,
        timeout_millis: arguments.timeout,
        rise: arguments.rise,
        fall: arguments.fall,
        allow_empty: arguments.allow_empty,
        readiness: arguments.readiness,
        protect_threshold: arguments.protect_threshold,
    };
    let may_lack_plugin = warn_of_missing_checks(&binding.server, &[&arguments.kind]).await;
    let request = CompareCheckBinding { scope: scope.clone(), check: check.clone(), time_limit_millis: None };
    let comparison = binding.server.call_plugin(&request, &request.check.health_checker.kind).await?.data;
    if output.is_table() {
        print_comparison(&comparison);
    }
    let lacks_verdicts = warn_of_gaps(&scope, &comparison);
    let report = |saved: bool| json!({"scope": scope, "saved": saved, "services": comparison.services});
    if arguments.preview.dry_run {
        output.show(&report(false), "Nothing was saved.")?;
        let is_doubtful = may_lack_plugin || lacks_verdicts || comparison.objection().is_some();
        return Ok(if arguments.preview.exit_code && is_doubtful { exit::FAILED } else { exit::OK });
    }
    if comparison.stored {
        output.show(&report(true), &format!("The binding of {scope} is unchanged."))?;
        return Ok(exit::OK);
    }
    if let Some(objection) = comparison.objection().filter(|_| !arguments.force) {
        output.print(&report(false))?;
        return Err(Failure::failed(format!(
            "{objection}; nothing was saved. Correct the check, narrow its scope, or pass --force"
        )));
    }
    let bound = binding.server.call(&BindCheck { scope: scope.clone(), check, force: true }).await?.data;
    output.show(&report(true), &confirmation(&bound))?;
    Ok(exit::OK)
}

/// Warns of likely mistakes, and if the comparison says nothing about some instances. Returns whether that
/// leaves the check in doubt, which it does not for copies that it will never probe.
pub(super) fn warn_of_gaps(scope: &BindingScope, comparison: &BindingComparison) -> bool {
    for warning in &comparison.warnings {
        warn(format!("the check for {scope}: {warning}"));
    }
    let covers_nothing = comparison.total(|service| service.covered) == 0;
    if covers_nothing {
        warn(format!("the binding of {scope} covers no instance now, so its check was not tried"));
    }
    let inconclusive = comparison.total(|service| service.inconclusive);
    if inconclusive > 0 {
        warn(format!("the check for {scope} gives no verdict on {}", count(inconclusive, "instance")));
    }
    warn_of_copies(&format!("the binding of {scope}"), comparison.total(|service| service.copied));
    covers_nothing || inconclusive > 0
}

/// Describes what would change in a service.
pub(super) fn changes(service: &ComparedService) -> String {
    let counts = [
        (service.failing, "would fail"),
        (service.recovering, "would recover"),
        (service.inconclusive, "without a verdict"),
        (service.not_probed, "not probed"),
        (service.overridden, "with another check"),
        (service.copied, "copied and not checked"),
    ];
    let parts =
        counts.iter().filter(|(number, _)| *number > 0).map(|(number, what)| format!("{number} {what}"));
    let example = service.example.as_ref().map(|example| format!(" ({example})")).unwrap_or_default();
    or_dash(parts.collect::<Vec<_>>().join(", ") + &example)
}

fn print_comparison(comparison: &BindingComparison) {
    if comparison.services.is_empty() {
        return;
    }
    let cells = comparison.services.iter().map(|service| {
        vec![
            service.namespace_id.clone(),
            service.group_name.clone(),
            service.service_name.clone(),
            format!("{}/{}", service.passing, service.covered),
            changes(service),
        ]
    });
    rows(&["NAMESPACE", "GROUP", "SERVICE", "PASS", "CHANGES"], cells);
}

async fn list(
    server: &NodeClient,
    namespace: Option<&str>,
    all: bool,
    output: OutputArgs,
) -> Result<(), Failure> {
    let mut bindings = server.call(&ListCheckBindings {}).await?.data;
    bindings.retain(|binding| all || binding.check.is_some());
    if let Some(namespace) = namespace.filter(|namespace| *namespace != ANY) {
        let id = namespace_id(server, namespace).await?;
        bindings.retain(|binding| binding.scope.clusters().namespace.matches(&id));
    }
    let cells = bindings.iter().filter_map(|binding| {
        let check = binding.check.as_ref().or(binding.previous.as_ref())?;
        let state = if binding.check.is_some() { "" } else { " (removed)" };
        Some(vec![
            scope_arguments(&binding.scope),
            format!("{}{state}", check.health_checker.kind),
            or_dash(chosen_settings(&check.health_checker)),
            or_dash(options(check)),
        ])
    });
    output.table(&json!(bindings), &["SCOPE", "CHECK", "SETTINGS", "OPTIONS"], cells)
}

fn options(check: &CheckDefinition) -> String {
    let all = [
        check.port.map(|port| format!("--port {port}")),
        check.port_key.as_ref().map(|key| format!("--port-key {}", shell::quote(key))),
        check.interval_millis.map(|millis| format!("--interval {millis}ms")),
        check.timeout_millis.map(|millis| format!("--timeout {millis}ms")),
        check.rise.map(|rise| format!("--rise {rise}")),
        check.fall.map(|fall| format!("--fall {fall}")),
        check.readiness.then(|| "--readiness".to_owned()),
        check.protect_threshold.map(|share| format!("--protect-threshold {share}")),
        check.allow_empty.then(|| "--allow-empty".to_owned()),
    ];
    all.into_iter().flatten().collect::<Vec<_>>().join(" ")
}
