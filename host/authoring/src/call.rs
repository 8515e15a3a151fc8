//! Builds a plugin call from command-line arguments and formats its result.

use super::{Failure, backtrace, events, load_with_grants};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use muster_base::text::read_text;
use muster_command::arguments::{PluginSettingsArgs, deadline, parse_host_port};
use muster_command::exit;
use muster_command::output::count;
use muster_core::ServiceKey;
use muster_core::base::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::base::text::truncate_chars;
use muster_core::checks::check_profile::HIDING_CHECK_TIMEOUT;
use muster_core::checks::health::CHECK_TIMEOUT;
use muster_core::model::service::DATABASE_CHECKERS;
use muster_core::verdicts::plugin::{self, Descriptor, PluginKind, SettingError, Target, Verdict};
use muster_rollout::plugins::{PluginComponent, SCRIPT_CHECK};
use muster_settings::declaration::read_script;
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{self as settings, Settings};
use muster_wasm::{
    CheckCall, FilterCall, FilterSubscriber, HookCall, HostCall, LiveCall, LookupCall, LookupFiles,
    LookupNames, MAX_STATE_BYTES, PluginError, PluginHost, PluginVersion, SettingsChange, SettingsReport,
    TestCallReport, ThisNode, TraceEnd, TraceStep,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Default timeout of a plugin that is no health check.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(3);
/// Marks a state that is not one line of text.
const BASE64_PREFIX: &str = "base64:";

/// Arguments of a plugin call.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct PluginCallArgs {
    /// Bundled plugin name, project directory or component file
    pub(super) plugin: String,
    /// Health check: target to probe
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) target: Option<String>,
    /// Health check: metadata of the instance; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    metadata: Vec<(String, String)>,
    /// Health check: the state of the previous probe, as an earlier run printed it
    #[arg(long, value_name = "TEXT", value_parser = state)]
    state: Option<Box<[u8]>>,
    #[command(flatten)]
    settings: PluginSettingsArgs,
    /// Health check: file with the script of SCRIPT, for which the output shows what was sent and received
    #[arg(long, value_name = "FILE")]
    script: Option<PathBuf>,
    /// Timeout for the call [default: 500ms for MYSQL, POSTGRES and REDIS, as on a node, and otherwise 3s]
    #[arg(long, value_parser = deadline)]
    deadline: Option<Duration>,
    /// Settings file that provides [secrets] (as secret:NAME), [plugins.grants] and lookup.name-server
    ///
    /// The member lookup that it selects also gets its [lookup.settings], unless you pass settings.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Member lookup: directory of the files in its manifest [default: that of the settings file, or the
    /// current one]
    #[arg(long = "directory", value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Push filter: JSON file of instances, such as
    /// `[{"address":"10.0.0.1","port":80,"cluster":"a","metadata":{"zone":"b"}}]`
    #[arg(long, value_name = "FILE")]
    instances: Option<PathBuf>,
    /// Push filter: subscriber label; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// Event hook: JSON file of events, such as
    /// `[{"id":"1","kind":"test","summary":"hello","fields":[["service","shop"]]}]` [default:
    /// one sample event]
    #[arg(long, value_name = "FILE")]
    events: Option<PathBuf>,
}

fn label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn state(text: &str) -> Result<Box<[u8]>, String> {
    let bytes = match text.strip_prefix(BASE64_PREFIX) {
        Some(encoded) => STANDARD.decode(encoded).map_err(|error| error.to_string())?,
        None => text.into(),
    };
    if bytes.len() > MAX_STATE_BYTES {
        return Err(format!("must be at most {MAX_STATE_BYTES} bytes"));
    }
    Ok(bytes.into())
}

/// Returns the state that a check saved, in the form that `--state` takes.
pub(super) fn saved_state(answer: &Value) -> Option<String> {
    let encoded = match answer.get("state")? {
        Value::String(text) if text.contains(char::is_control) || text.starts_with(BASE64_PREFIX) => {
            STANDARD.encode(text)
        }
        Value::String(text) => return Some(text.clone()),
        binary => binary["base64"].as_str()?.to_owned(),
    };
    Some(format!("{BASE64_PREFIX}{encoded}"))
}

/// Returns the error of the commands that record calls. A validator makes no host calls to record.
pub(super) fn validator_unsupported() -> Failure {
    Failure::usage(
        "this command does not apply to a config-validator; try it with `muster plugin check --content FILE`",
    )
}

/// The command that makes a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallCommand {
    Run,
    /// Calls only health checks, and ignores `[plugins.grants]`: the plugin gets any secret, and the limits
    /// of its manifest.
    Probe,
}

/// A plugin loaded into its own host.
pub(super) struct LoadedPlugin {
    pub(super) host: PluginHost,
    pub(super) component: PluginComponent,
    pub(super) descriptor: Arc<Descriptor>,
    pub(super) kind: PluginKind,
}

impl LoadedPlugin {
    pub(super) async fn new(plugin: &str) -> Result<Self, Failure> {
        Self::with_grants(plugin, &Settings::default()).await
    }

    /// Loads a plugin with the grants in `settings`, limited to what its manifest requests.
    async fn with_grants(plugin: &str, settings: &Settings) -> Result<Self, Failure> {
        let (host, component, info) = load_with_grants(plugin, settings).await?;
        Ok(Self { host, component, descriptor: info.descriptor, kind: info.kind })
    }

    pub(super) fn name(&self) -> &str {
        &self.component.manifest.plugin.name
    }

    pub(super) async fn record(&self, call: LiveCall) -> Result<TestCallReport, Failure> {
        let report = self.host.record(self.name(), call, false).await.map_err(Failure::failed)?;
        Ok(self.with_source_lines(report))
    }

    pub(super) fn with_source_lines(&self, report: TestCallReport) -> TestCallReport {
        TestCallReport { backtrace: backtrace::resolve(&self.component, &report.backtrace), ..report }
    }

    /// Records a call. Only a script keeps its summaries: the author of a plugin needs the trace.
    pub(super) async fn record_for_author(&self, call: LiveCall) -> Result<TestCallReport, Failure> {
        let mut report = self.record(call).await?;
        if !self.is_script() {
            report.calls.clear();
        }
        Ok(report)
    }

    /// Returns whether it is the bundled `SCRIPT`, whose origin is its name.
    pub(super) fn is_script(&self) -> bool {
        self.component.origin == Path::new(SCRIPT_CHECK)
    }

    /// Returns whether its calls can be replayed. Traffic on WASI sockets is not in a trace.
    pub(super) fn is_replayable(&self) -> bool {
        !self.component.manifest.grants.wasi_sockets
    }

    /// Validates settings against the schema, then with the plugin itself.
    pub(super) async fn validate_settings(
        &self,
        plugin_settings: &plugin::Settings,
    ) -> Result<Vec<SettingError>, PluginError> {
        Ok(self.settings_report(plugin_settings).await?.problems)
    }

    async fn settings_report(
        &self,
        plugin_settings: &plugin::Settings,
    ) -> Result<SettingsReport, PluginError> {
        let version = self.version()?;
        let Some(check) = version.health_check() else {
            return Ok(SettingsReport {
                problems: version.validate(plugin_settings).await?,
                warnings: Vec::new(),
            });
        };
        check.validate_change(plugin_settings, SettingsChange::new(plugin_settings, None, None)).await
    }

    pub(super) fn version(&self) -> Result<PluginVersion, PluginError> {
        let stopped = || PluginError::Stopped { plugin: self.name().to_owned() };
        self.host.active(self.kind, self.name()).ok_or_else(stopped)
    }
}

impl PluginCallArgs {
    /// Returns the files that the options name.
    pub(super) fn input_files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.script, &self.config, &self.instances, &self.events].into_iter().flatten()
    }

    /// Loads the plugin and builds its call. It fails if the target's name cannot be resolved.
    pub(super) async fn resolve(&self) -> Result<(LoadedPlugin, LiveCall), Failure> {
        let (loaded, call) = self.prepare(CallCommand::Run).await?;
        let target = self.target.as_deref().unwrap_or_default();
        let call = call.map_err(|verdict| Failure::failed(format!("{target}: {}", verdict.message)))?;
        Ok((loaded, call))
    }

    /// Loads the plugin and builds its call. A target whose name cannot be resolved has a verdict instead.
    pub(super) async fn prepare(
        &self,
        command: CallCommand,
    ) -> Result<(LoadedPlugin, Result<LiveCall, Verdict>), Failure> {
        let settings =
            self.config.as_ref().map(|file| Settings::load(file)).transpose().map_err(Failure::usage)?;
        let secrets = match &settings {
            None => SecretStore::default(),
            Some(settings) => SecretStore::load(&settings.secrets)
                .map_err(Failure::usage)?
                .with_grants(settings.plugins.granted_secrets()),
        };
        let settings = settings.filter(|_| command == CallCommand::Run).unwrap_or_default();
        let loaded = LoadedPlugin::with_grants(&self.plugin, &settings).await?;
        if command == CallCommand::Probe && loaded.kind != PluginKind::HealthCheck {
            return Err(Failure::usage(format!(
                "{} is a {}, not a health check",
                self.plugin,
                loaded.kind.world()
            )));
        }
        let plugin_settings = self.settings(&loaded, &settings.lookup, &secrets, command).await?;
        let call = self.call(&loaded, &settings, Arc::new(plugin_settings)).await?;
        Ok((loaded, call))
    }

    async fn call(
        &self,
        loaded: &LoadedPlugin,
        node_settings: &Settings,
        settings: Arc<plugin::Settings>,
    ) -> Result<Result<LiveCall, Verdict>, Failure> {
        let is_database_check = DATABASE_CHECKERS.contains(&loaded.descriptor.name.as_str());
        // With more time than on a node, a check would pass a target that the node fails.
        let deadline = self.deadline.unwrap_or(match loaded.kind {
            PluginKind::HealthCheck if is_database_check => Duration::from_millis(CHECK_TIMEOUT.0),
            PluginKind::HealthCheck => Duration::from_millis(HIDING_CHECK_TIMEOUT.0),
            _ => DEFAULT_DEADLINE,
        });
        Ok(Ok(match loaded.kind {
            PluginKind::HealthCheck => {
                let target = self
                    .target
                    .as_deref()
                    .ok_or_else(|| Failure::usage("a health check needs --target HOST:PORT"))?;
                let (address, port) =
                    parse_host_port(target).ok_or_else(|| Failure::usage("--target must be HOST:PORT"))?;
                let resolved = match muster_wasm::resolve_target(&address, port, deadline, None).await {
                    Ok(resolved) => resolved,
                    Err(verdict) => return Ok(Err(verdict)),
                };
                let mut target = synthetic_target(&address, port);
                let metadata: BTreeMap<_, _> = self.metadata.iter().cloned().collect();
                Arc::make_mut(&mut target).metadata = metadata.into_iter().collect();
                let state = self.state.clone().unwrap_or_default().into();
                LiveCall::Check(CheckCall {
                    state,
                    trace: true,
                    ..CheckCall::new(target, resolved, settings, deadline)
                })
            }
            PluginKind::MemberLookup => {
                let grants = &loaded.component.manifest.grants;
                LiveCall::Find(LookupCall {
                    node: this_node(),
                    // A manual run grants everything that the manifest requests.
                    settings: Arc::new(loaded.descriptor.with_defaults(&settings)),
                    cookie: None,
                    files: LookupFiles {
                        dir: self.lookup_directory(node_settings),
                        names: grants.files.clone(),
                    },
                    endpoints: grants.fetch.clone(),
                    names: LookupNames {
                        keys: grants.names.clone(),
                        server: node_settings.lookup.name_server,
                    },
                    denial_hint: None,
                    deadline,
                })
            }
            PluginKind::PushFilter => {
                let file = self
                    .instances
                    .as_ref()
                    .ok_or_else(|| Failure::usage("a push filter needs --instances FILE"))?;
                let text = read_text(file)
                    .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
                let list = super::list::read(&text)
                    .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
                let labels = self.label.iter().cloned().collect();
                LiveCall::Select(filter_call(list, labels, settings, deadline))
            }
            PluginKind::EventHook => {
                let events = self.events.as_deref().map_or_else(|| Ok(events::samples(1)), events::read)?;
                LiveCall::Deliver(HookCall { events, settings, deadline, proxy: None })
            }
            PluginKind::ConfigValidator => return Err(validator_unsupported()),
        }))
    }

    fn lookup_directory(&self, node_settings: &Settings) -> PathBuf {
        let from_settings =
            || if self.config.is_some() { node_settings.directory.clone() } else { PathBuf::from(".") };
        self.directory.clone().unwrap_or_else(from_settings)
    }

    async fn settings(
        &self,
        loaded: &LoadedPlugin,
        lookup: &settings::LookupSettings,
        secrets: &SecretStore,
        command: CallCommand,
    ) -> Result<plugin::Settings, Failure> {
        let mut plugin_settings = self.settings.parse()?;
        let is_configured_lookup = loaded.kind == PluginKind::MemberLookup && loaded.name() == lookup.kind;
        if plugin_settings.is_empty() && self.config.is_some() && is_configured_lookup {
            plugin_settings.clone_from(&lookup.settings);
        }
        if let Some(file) = &self.script {
            let unreadable = |error| Failure::usage(format!("--script {}: {error}", file.display()));
            plugin_settings.insert("script".into(), read_script(file).map_err(unreadable)?);
        }
        let SettingsReport { problems, warnings } = loaded
            .settings_report(&plugin_settings)
            .await
            .map_err(|error| backtrace::failure(error, &loaded.host, &loaded.component))?;
        warnings.into_iter().for_each(muster_command::warn);
        if !problems.is_empty() {
            let lines: Vec<_> = problems.iter().map(ToString::to_string).collect();
            return Err(Failure::usage(format!("invalid settings: {}", lines.join("; "))));
        }
        // As on a node, only a health check needs a grant for its secrets.
        if loaded.kind == PluginKind::HealthCheck && self.config.is_some() && command == CallCommand::Run {
            return secrets.resolve_granted(&loaded.descriptor, &plugin_settings).map_err(Failure::usage);
        }
        secrets.resolve(&loaded.descriptor, &plugin_settings).map_err(Failure::usage)
    }
}

/// Returns a health check target in a placeholder service.
pub(super) fn synthetic_target(address: &str, port: u16) -> Arc<Target> {
    Arc::new(Target {
        address: address.to_owned(),
        port,
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "plugin-run".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    })
}

pub(super) fn this_node() -> ThisNode {
    ThisNode { address: "127.0.0.1".into(), port: 8848, standalone: false }
}

pub(super) fn filter_call(
    list: super::list::CandidateList,
    labels: BTreeMap<String, String>,
    settings: Arc<plugin::Settings>,
    deadline: Duration,
) -> FilterCall {
    FilterCall {
        service: ServiceKey::new(PUBLIC, DEFAULT_GROUP, "plugin-run"),
        subscriber: FilterSubscriber { address: "127.0.0.1".into(), labels, ..FilterSubscriber::default() },
        candidates: Arc::new(list),
        settings,
        deadline,
    }
}

/// Returns whether a health check found its target healthy.
pub(super) fn passed(end: &TraceEnd) -> bool {
    matches!(end, TraceEnd::Answer(output) if output["outcome"] == "passed" || output["outcome"] == "warning")
}

/// Returns the exit code for a call's result.
pub(super) fn code(end: &TraceEnd) -> u8 {
    match end {
        TraceEnd::Answer(output) => match output["outcome"].as_str() {
            Some("failed" | "failed-now") => exit::PROBE_FAILED,
            Some("inconclusive") => exit::PROBE_INCONCLUSIVE,
            _ if output.get("retry").or(output.get("rejected")).is_some() => exit::PROBE_FAILED,
            _ => exit::OK,
        },
        TraceEnd::TimedOut => exit::PROBE_FAILED,
        TraceEnd::Error { .. } => exit::FAILED,
    }
}

/// Formats a call's result, cost and host calls: their summaries if it has any, or else the steps
/// of the trace.
pub(super) fn as_text(report: &TestCallReport) -> String {
    let header = &report.trace.header;
    let mut lines = vec![format!("{:<9} {} {}", "plugin", header.plugin, header.version)];
    lines.extend(end_lines(&report.outcome));
    lines.extend(backtrace::lines(&report.backtrace));
    lines.extend(report.timeout_message.iter().map(|message| format!("{:<9} {message}", "message")));
    if report.leaks_secret {
        lines.push(format!("{:<9} the result or the log contains a secret; it is redacted here", "LEAK"));
    }
    if let Some(hint) = &report.denial_hint {
        lines.push(format!("{:<9} {hint}", "refused"));
    }
    let cost = &report.cost;
    lines.push(format!("{:<9} {}, of which {} CPU", "time", millis(report.took), millis(cost.cpu_time)));
    lines.push(format!(
        "{:<9} {} KiB of memory, {}, {} of traffic",
        "cost",
        cost.memory >> 10,
        count(cost.connections, "connection"),
        count(cost.traffic, "byte")
    ));
    if !report.calls.is_empty() {
        lines.push(format!("{:<9} {}", "calls", report.calls.len()));
        lines.extend(report.calls.iter().flat_map(call_lines));
        return lines.join("\n");
    }
    // Some runtimes read clocks and random bytes hundreds of times.
    let steps: Vec<_> = report.trace.steps.iter().filter(|step| !step.call.starts_with("wasi.")).collect();
    lines.push(format!("{:<9} {}", "calls", steps.len()));
    lines.extend(steps.into_iter().map(step_line));
    lines.join("\n")
}

pub(super) fn end_lines(end: &TraceEnd) -> Vec<String> {
    let titled = |title: &str, text: &str| format!("{title:<9} {text}");
    match end {
        TraceEnd::TimedOut => vec![titled("verdict", "failed"), titled("code", "timed-out")],
        TraceEnd::Error { code, message } => vec![titled("error", code), titled("", message)],
        TraceEnd::Answer(output) => match output["outcome"].as_str() {
            None => vec![titled("result", &output.to_string())],
            Some(outcome) => {
                let mut lines = vec![titled("verdict", outcome)];
                for key in ["code", "message"] {
                    lines.extend(
                        output[key].as_str().filter(|text| !text.is_empty()).map(|text| titled(key, text)),
                    );
                }
                for fact in output["facts"].as_array().into_iter().flatten() {
                    let part = |index: usize| fact[index].as_str().unwrap_or_default();
                    lines.push(titled("fact", &format!("{} = {}", part(0), part(1))));
                }
                lines.extend(saved_state(output).map(|state| titled("state", &state)));
                lines
            }
        },
    }
}

/// Formats a host call, and below it the lines that it sent (`>`) and received (`<`).
fn call_lines(HostCall { call, detail, took, sent, received }: &HostCall) -> Vec<String> {
    let escape = |chunk: std::str::Utf8Chunk<'_>| {
        let escape = |c: char| if c.is_control() { [c as u8].escape_ascii().to_string() } else { c.into() };
        chunk
            .valid()
            .chars()
            .map(escape)
            .chain([chunk.invalid().escape_ascii().to_string()])
            .collect::<String>()
    };
    let mut lines = vec![format!("{:>13}  {call} {detail}", millis(*took))];
    for (mark, data) in [('>', sent), ('<', received)] {
        for line in data.split_inclusive(|byte| *byte == b'\n') {
            lines.push(format!("{mark:>16} {}", line.utf8_chunks().map(escape).collect::<String>()));
        }
    }
    lines
}

fn step_line(step: &TraceStep) -> String {
    let input = if step.input.is_null() { String::new() } else { format!(" {}", step.input) };
    let output = step.output.as_ref().map_or_else(|| "the call ended here".to_owned(), Value::to_string);
    let took = millis(Duration::from_micros(step.us));
    format!("{took:>13}  {}{} -> {}", step.call, truncate(&input), truncate(&output))
}

/// Truncates to 120 characters.
fn truncate(text: &str) -> String {
    if text.chars().count() <= 120 { text.to_owned() } else { format!("{}...", truncate_chars(text, 117)) }
}

pub(super) fn millis(took: Duration) -> String {
    format!("{:.2} ms", took.as_secs_f64() * 1_000.0)
}

pub(super) fn as_json(report: &TestCallReport) -> Value {
    let cost = &report.cost;
    json!({
        "plugin": report.trace.header.plugin, "version": report.trace.header.version,
        "end": report.outcome, "ms": report.took.as_secs_f64() * 1_000.0, "shows-secret": report.leaks_secret,
        "refused": report.denial_hint,
        "backtrace": backtrace::as_json(&report.backtrace),
        "cost": {
            "computing-ms": cost.cpu_time.as_secs_f64() * 1_000.0, "memory": cost.memory,
            "connections": cost.connections, "traffic": cost.traffic,
        },
        "steps": report.trace.steps,
        "diverged": report.diverged.as_ref().map(|divergence| json!({
            "step": divergence.step, "expected": divergence.expected, "found": divergence.found,
        })),
    })
}
