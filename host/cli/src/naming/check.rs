//! `muster check`: changes the health checks that are bound to scopes.

use super::check_list::namespace_id;
use super::check_text::{chosen_settings, scope_arguments};
use super::dry_run::DryRunArgs;
use super::replaced_binding::inherit_options;
use super::service::share;
use super::timing::TimingArgs;
use super::{check_list, comparison};
use crate::arguments::{non_blank, pair, script_setting};
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::plugin::warn_of_missing_checks;
use crate::{Failure, exit, print_line, runtime};
use muster_api::naming::{
    BindCheck, CheckBinding, CheckDefinition, CompareCheckBinding, HealthChecker, PlannedChecks, UnbindCheck,
    UndoCheckBinding,
};
use muster_core::base::ids::PUBLIC;
use muster_core::checks::check_binding::{ANY, BindingScope, InstanceKinds};
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Check the applications of a namespace or a pattern, including later ones
    ///
    /// A new instance gets no calls until its first pass, and a failing one none while another passes.
    /// Replaces the binding with the same scope, but keeps --readiness, --hide-failing and
    /// --protect-threshold unless you pass them. It first probes the instances and prints what would change.
    /// A service's own check takes precedence, and then the most specific binding or rule. Example: muster
    /// check bind HTTP path=/actuator/health -n prod
    Bind(Box<BindArgs>),
    /// List every check in effect, with its source
    ///
    /// Lists the checks that services have of their own, then the bindings in order of precedence, and then
    /// the services with a named check or with the default of persistent instances. As JSON or YAML, it
    /// prints the bindings, or with --services the other checks.
    List(check_list::CheckListArgs),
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
    #[command(flatten)]
    timing: TimingArgs,
    /// Give a new instance 2 minutes to start; --interval then defaults to 5s, and --timeout to 3s. With
    /// =false, it gets calls before its first pass
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    readiness: Option<bool>,
    /// With =false, mark failing instances as unhealthy, instead of leaving them out of the lists
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    hide_failing: Option<bool>,
    /// Share of healthy instances, 0 to 1, at or below which all are shown as healthy; for services whose
    /// own threshold is 0
    #[arg(long, value_name = "SHARE", value_parser = share)]
    protect_threshold: Option<f64>,
    /// Hide failing instances even if none of their service passes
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

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        match command {
            Command::Bind(arguments) => return bind(arguments).await,
            Command::List(arguments) => check_list::run(arguments).await?,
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
    let mut check = CheckDefinition {
        health_checker: HealthChecker { kind: arguments.kind.clone(), settings },
        port: arguments.port,
        port_key: arguments.port_key.clone(),
        interval_millis: arguments.timing.interval,
        timeout_millis: arguments.timing.timeout,
        rise: arguments.timing.rise,
        fall: arguments.timing.fall,
        allow_empty: arguments.allow_empty,
        readiness: arguments.readiness,
        hide_failing: arguments.hide_failing,
        protect_threshold: arguments.protect_threshold,
    };
    inherit_options(&binding.server, &scope, &mut check).await?;
    let may_lack_plugin = warn_of_missing_checks(&binding.server, &[&arguments.kind]).await;
    let request = CompareCheckBinding {
        scope: scope.clone(),
        check: check.clone(),
        time_limit_millis: None,
        planned: PlannedChecks::default(),
    };
    let progress = crate::Progress::start("Probing the instances, for at most 20 s");
    let comparison = binding.server.call_plugin(&request, &request.check.health_checker.kind).await?.data;
    drop(progress);
    if output.is_table() {
        comparison::print(&comparison);
    }
    let lacks_verdicts = comparison::warn_of_gaps(&binding.server, &request, &comparison).await;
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
