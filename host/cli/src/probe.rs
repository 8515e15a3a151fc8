//! `muster probe run`: runs one probe from this machine.

use super::arguments::{deadline, parse_host_port, parse_plugin_settings, script_setting};
use super::{Failure, exit, print_line, runtime};
use crate::output::OutputArgs;
use muster_authoring::load;
use muster_core::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::plugin::{self, Outcome, Target, Verdict};
use muster_rollout::plugins::SCRIPT_CHECK;
use muster_settings::Settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{CheckCall, CheckRun, HealthCheck, HostCall};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Probe a target once and print the verdict, facts, duration and host calls
    ///
    /// Example: muster probe run MYSQL --target 10.0.0.7:3306 --settings '{"user":"probe","pwd":"secret:db"}'
    Run(ProbeRunArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct ProbeRunArgs {
    /// Bundled health check name or component file
    plugin: String,
    /// Target to probe
    #[arg(long, value_name = "HOST:PORT")]
    target: String,
    /// Plugin settings, as in healthChecker
    #[arg(long, value_name = "JSON", default_value = "{}")]
    settings: String,
    /// File with the script of a SCRIPT check, for which the output shows what was sent and received
    #[arg(long, value_name = "FILE", value_parser = script_setting)]
    script: Option<(String, String)>,
    /// Timeout for the probe
    #[arg(long, default_value = "3s", value_parser = deadline)]
    deadline: Duration,
    /// Settings file whose [secrets] can be referenced as secret:NAME
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(Command::Run(run): Command) -> Result<u8, Failure> {
    let (address, port) =
        parse_host_port(&run.target).ok_or_else(|| Failure::usage("--target must be HOST:PORT"))?;
    let mut plugin_settings = parse_plugin_settings(&run.settings)?;
    plugin_settings.extend(run.script.clone());
    let secrets = match &run.config {
        None => SecretStore::default(),
        Some(file) => {
            let settings = Settings::load(file).map_err(Failure::usage)?;
            SecretStore::load(&settings.secrets).map_err(Failure::usage)?
        }
    };
    let mut check_run = runtime()?.block_on(async {
        let (host, info) = load(&run.plugin).await?;
        let Some(check) = host.health_check(&info.name) else {
            return Err(Failure::usage(format!(
                "{} is a {}, not a health check",
                run.plugin,
                info.kind.world()
            )));
        };
        validate_settings(&check, &plugin_settings).await?;
        let settings = secrets.resolve(&check.descriptor(), &plugin_settings).map_err(Failure::usage)?;
        Ok(probe_once(&check, &address, port, settings, run.deadline).await)
    })?;
    if run.plugin != SCRIPT_CHECK {
        // Another plugin may send a secret in a form that the host cannot redact.
        check_run.trace.iter_mut().for_each(|call| (call.sent, call.received) = Default::default());
    }
    print_line(&if run.output.is_structured() {
        run.output.format(&as_json(&check_run))
    } else {
        as_text(&check_run)
    });
    check_run.result.map(|verdict| code(verdict.outcome)).map_err(Failure::failed)
}

async fn validate_settings(check: &HealthCheck, plugin_settings: &plugin::Settings) -> Result<(), Failure> {
    let problems = check.validate(plugin_settings).await.map_err(Failure::failed)?;
    if problems.is_empty() {
        return Ok(());
    }
    let lines: Vec<_> = problems.iter().map(ToString::to_string).collect();
    Err(Failure::usage(format!("invalid settings: {}", lines.join("; "))))
}

async fn probe_once(
    check: &HealthCheck,
    address: &str,
    port: u16,
    settings: plugin::Settings,
    deadline: Duration,
) -> CheckRun {
    let resolved = match muster_wasm::resolve_target(address, port, deadline, None).await {
        Ok(resolved) => resolved,
        Err(verdict) => return CheckRun { result: Ok(verdict), took: Duration::ZERO, trace: Vec::new() },
    };
    let target = Target {
        address: address.to_owned(),
        port,
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "probe-run".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    };
    check
        .check(CheckCall {
            target: Arc::new(target),
            address: resolved,
            settings: Arc::new(settings),
            deadline,
            trace: true,
        })
        .await
}

fn code(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::Passed | Outcome::Warning => exit::OK,
        Outcome::Failed | Outcome::FailedNow => exit::PROBE_FAILED,
        Outcome::Inconclusive => exit::PROBE_INCONCLUSIVE,
    }
}

fn as_text(run: &CheckRun) -> String {
    let mut lines = Vec::new();
    if let Ok(Verdict { outcome, code, message, facts }) = &run.result {
        lines.push(format!("verdict   {}", outcome.as_str()));
        let details = [("code", code), ("message", message)].into_iter().filter(|(_, text)| !text.is_empty());
        lines.extend(details.map(|(title, text)| format!("{title:<9} {text}")));
        lines.extend(titled("facts", facts.iter().map(|(key, value)| format!("{key} = {value}"))));
    }
    lines.push(format!("time      {}", millis(run.took)));
    lines.extend(titled("calls", run.trace.iter().flat_map(call_lines)));
    lines.join("\n")
}

/// Formats a host call, and below it the lines that it sent (`>`) and received (`<`).
fn call_lines(HostCall { call, detail, took, sent, received }: &HostCall) -> Vec<String> {
    let mut lines = vec![format!("{:>10}  {call} {detail}", millis(*took))];
    for (mark, data) in [('>', sent), ('<', received)] {
        let escape = |chunk: std::str::Utf8Chunk<'_>| {
            let escape =
                |c: char| if c.is_control() { [c as u8].escape_ascii().to_string() } else { c.into() };
            chunk
                .valid()
                .chars()
                .map(escape)
                .chain([chunk.invalid().escape_ascii().to_string()])
                .collect::<String>()
        };
        for line in data.split_inclusive(|byte| *byte == b'\n') {
            lines.push(format!("{mark:>13} {}", line.utf8_chunks().map(escape).collect::<String>()));
        }
    }
    lines
}

/// Prefixes the first line with `title` and indents the rest.
fn titled(title: &str, lines: impl Iterator<Item = String>) -> impl Iterator<Item = String> {
    lines.enumerate().map(move |(nth, line)| format!("{:<9} {line}", if nth == 0 { title } else { "" }))
}

fn millis(took: Duration) -> String {
    format!("{:.2} ms", took.as_secs_f64() * 1_000.0)
}

fn as_json(run: &CheckRun) -> Value {
    let call = |call: &HostCall| {
        let mut value =
            json!({"call": call.call, "detail": call.detail, "ms": call.took.as_secs_f64() * 1_000.0});
        for (key, data) in [("sent", &call.sent), ("received", &call.received)] {
            if !data.is_empty() {
                value[key] = String::from_utf8_lossy(data).into();
            }
        }
        value
    };
    let calls: Vec<Value> = run.trace.iter().map(call).collect();
    let mut value = json!({"ms": run.took.as_secs_f64() * 1_000.0, "calls": calls});
    match &run.result {
        Ok(Verdict { outcome, code, message, facts }) => {
            let facts: serde_json::Map<String, Value> =
                facts.iter().map(|(key, value)| (key.clone(), value.clone().into())).collect();
            value["verdict"] = outcome.as_str().into();
            value["code"] = code.as_str().into();
            value["message"] = message.as_str().into();
            value["facts"] = facts.into();
        }
        Err(error) => {
            value["error"] = json!({"code": error.code(), "message": error.to_string()});
        }
    }
    value
}
