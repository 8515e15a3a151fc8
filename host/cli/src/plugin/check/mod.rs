//! `muster plugin check`: the conformance suite for plugin authors.
//!
//! It needs no node or real target: the plugin runs in the real runtime against misbehaving loopback
//! listeners.

mod filter;
mod health;
mod hook;
mod lookup;
mod settings;
mod targets;

use super::Failure;
use super::call::LoadedPlugin;
use crate::arguments::parse_plugin_settings;
use crate::output::OutputArgs;
use crate::{exit, print_line, runtime};
use muster_core::plugin::PluginKind;
use serde_json::{Value, json};

pub(super) use hook::with_endpoints;
pub(super) use settings::SECRET_MARKER;

/// Starts a target that closes every connection, so that calls never block.
pub(super) async fn closing_target() -> std::io::Result<std::net::SocketAddr> {
    targets::open(targets::TargetBehavior::Closes).await
}

/// Result of one check, with the reason if it failed.
type CheckOutcome = Result<(), String>;

#[derive(Debug, clap::Args)]
pub(crate) struct PluginCheckArgs {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    /// Plugin settings; missing required ones are generated
    #[arg(long, value_name = "JSON", default_value = "{}")]
    settings: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// Name, rule and outcome of each check, in order.
#[derive(Debug, Default)]
struct ConformanceReport(Vec<(&'static str, &'static str, CheckOutcome)>);

impl ConformanceReport {
    fn add(&mut self, name: &'static str, rule: &'static str, outcome: CheckOutcome) {
        self.0.push((name, rule, outcome));
    }

    fn failed(&self) -> usize {
        self.0.iter().filter(|(_, _, outcome)| outcome.is_err()).count()
    }

    fn as_text(&self) -> String {
        let line = |(name, rule, outcome): &(&str, &str, CheckOutcome)| match outcome {
            Ok(()) => format!("ok      {name:<20} {rule}"),
            Err(reason) => format!("FAILED  {name:<20} {rule}\n        {reason}"),
        };
        self.0.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    fn as_json(&self, plugin: &str) -> Value {
        let to_json = |(name, rule, outcome): &(&str, &str, CheckOutcome)| json!({"check": name, "rule": rule, "ok": outcome.is_ok(), "why": outcome.as_ref().err()});
        let checks: Vec<Value> = self.0.iter().map(to_json).collect();
        json!({"plugin": plugin, "ok": self.failed() == 0, "checks": checks})
    }
}

pub(super) fn run(check: &PluginCheckArgs) -> Result<u8, Failure> {
    let overrides = parse_plugin_settings(&check.settings).map_err(super::usage)?;
    let (name, report) = runtime()?.block_on(async {
        let mut report = ConformanceReport::default();
        let rule = "is a component of a supported version, imports only what its manifest grants, and describes itself";
        let loaded = match LoadedPlugin::new(&check.plugin).await {
            Ok(loaded) => loaded,
            Err(failure) if failure.code() == exit::USAGE => return Err(failure),
            Err(failure) => {
                report.add("loads", rule, Err(failure.message().to_owned()));
                return Ok((check.plugin.clone(), report));
            }
        };
        report.add("loads", rule, Ok(()));
        let plugin_settings = loaded.descriptor.with_samples(overrides, SECRET_MARKER);
        settings::check(&loaded, &plugin_settings, &mut report).await;
        match loaded.kind {
            PluginKind::HealthCheck => health::check(&loaded, &plugin_settings, &mut report).await?,
            PluginKind::MemberLookup => lookup::check(&loaded, &plugin_settings, &mut report).await?,
            PluginKind::EventHook => hook::check(&loaded, &plugin_settings, &mut report).await?,
            PluginKind::PushFilter => filter::check(&loaded, &plugin_settings, &mut report).await?,
        }
        Ok((loaded.name().to_owned(), report))
    })?;
    if check.output.is_structured() {
        print_line(&check.output.format(&report.as_json(&name)));
    } else {
        print_line(&report.as_text());
        let (failed, total) = (report.failed(), report.0.len());
        let summary =
            if failed == 0 { "conforms".to_owned() } else { format!("{failed} of {total} checks failed") };
        print_line(&format!("{name}: {summary}"));
    }
    Ok(if report.failed() == 0 { exit::OK } else { exit::FAILED })
}
