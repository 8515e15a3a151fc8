//! `muster plugin check`: the conformance suite for plugin authors.
//!
//! It needs no node or real target: the plugin runs in the real runtime against misbehaving loopback
//! listeners.

mod filter;
mod health;
mod hook;
mod lookup;
mod report;
mod settings;
mod simulated;
mod targets;
mod validator;

use super::call::LoadedPlugin;
use super::{Failure, events};
use muster_command::arguments::PluginSettingsArgs;
use muster_command::output::OutputArgs;
use muster_command::{exit, runtime};
use muster_core::verdicts::plugin::PluginKind;
use report::{CheckOutcome, ConformanceReport, NotPassed, skip_unless};
use std::path::{Path, PathBuf};

pub(super) use hook::with_endpoints;
pub(super) use settings::SECRET_MARKER;

/// Starts a target that closes every connection, so that calls never block.
pub(super) async fn closing_target() -> std::io::Result<std::net::SocketAddr> {
    targets::open(targets::TargetBehavior::Closes).await
}

#[derive(Debug, clap::Args)]
pub struct PluginCheckArgs {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    #[command(flatten)]
    settings: PluginSettingsArgs,
    /// Health check: trace of a passing probe, whose steps are broken in turn; may be repeated [default:
    /// those in the project's traces/]
    #[arg(long, value_name = "FILE")]
    trace: Vec<PathBuf>,
    /// Event hook: JSON file of events that it sends, as for `muster plugin run` [default: one of each kind]
    #[arg(long, value_name = "FILE")]
    events: Option<PathBuf>,
    #[command(flatten)]
    sample: validator::SampleArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(check: &PluginCheckArgs) -> Result<u8, Failure> {
    let overrides = check.settings.parse()?;
    let events = check.events.as_deref().map_or_else(|| Ok(events::one_of_each_kind()), events::read)?;
    let traces = simulated::read_traces(&check.trace, Path::new(&check.plugin))?;
    let (name, report) = runtime()?.block_on(async {
        let _progress = muster_command::Progress::start("Checking the plugin");
        let mut report = ConformanceReport::default();
        let rule = "is a component of a supported version, imports only what its manifest grants, and \
                    describes itself";
        let loaded = match LoadedPlugin::new(&check.plugin).await {
            Ok(loaded) => loaded,
            Err(failure @ Failure::Usage(_)) => return Err(failure),
            Err(failure) => {
                report.add("loads", rule, Err(failure.to_string().into()));
                return Ok((check.plugin.clone(), report));
            }
        };
        report.add("loads", rule, Ok(()));
        let plugin_settings = loaded.descriptor.with_samples(overrides, SECRET_MARKER);
        settings::check(&loaded, &plugin_settings, &mut report).await;
        match loaded.kind {
            PluginKind::HealthCheck => health::check(&loaded, &plugin_settings, &traces, &mut report).await?,
            PluginKind::MemberLookup => lookup::check(&loaded, &plugin_settings, &mut report).await?,
            PluginKind::EventHook => hook::check(&loaded, &plugin_settings, events, &mut report).await?,
            PluginKind::ConfigValidator => {
                validator::check(&loaded, &plugin_settings, &check.sample, &mut report).await?
            }
            PluginKind::PushFilter => filter::check(&loaded, &plugin_settings, &mut report).await?,
        }
        Ok((loaded.name().to_owned(), report))
    })?;
    check.output.show(&report.as_json(&name), &report.as_text(&name))?;
    Ok(if report.failed() == 0 { exit::OK } else { exit::FAILED })
}
