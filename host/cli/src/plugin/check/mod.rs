//! `muster plugin check`: the conformance suite for plugin authors.
//!
//! It needs no node or real target: the plugin runs in the real runtime against misbehaving loopback
//! listeners.

mod filter;
mod health;
mod lookup;
mod scene;
mod settings;

use super::ask::Loaded;
use super::{Failure, pretty};
use crate::arguments::flattened;
use crate::{exit, print_line, runtime};
use muster_core::plugin::PluginKind;
use serde_json::{Value, json};

pub(super) use settings::MARKER;

/// Starts a target that closes every connection, so that calls never block.
pub(super) async fn brief_target() -> std::io::Result<std::net::SocketAddr> {
    scene::open(scene::Manner::HangsUp).await
}

/// Result of one check, with the reason if it failed.
type Found = Result<(), String>;

#[derive(Debug, clap::Args)]
pub(crate) struct Check {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    /// Plugin settings; missing required ones are generated
    #[arg(long, value_name = "JSON", default_value = "{}")]
    settings: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Name, rule and outcome of each check, in order.
#[derive(Debug, Default)]
struct Report(Vec<(&'static str, &'static str, Found)>);

impl Report {
    fn add(&mut self, name: &'static str, rule: &'static str, found: Found) {
        self.0.push((name, rule, found));
    }

    fn failed(&self) -> usize {
        self.0.iter().filter(|(_, _, found)| found.is_err()).count()
    }

    fn as_text(&self) -> String {
        let line = |(name, rule, found): &(&str, &str, Found)| match found {
            Ok(()) => format!("ok      {name:<20} {rule}"),
            Err(why) => format!("FAILED  {name:<20} {rule}\n        {why}"),
        };
        self.0.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    fn as_json(&self, plugin: &str) -> Value {
        let one = |(name, rule, found): &(&str, &str, Found)| json!({"check": name, "rule": rule, "ok": found.is_ok(), "why": found.as_ref().err()});
        let checks: Vec<Value> = self.0.iter().map(one).collect();
        json!({"plugin": plugin, "ok": self.failed() == 0, "checks": checks})
    }
}

pub(super) fn run(check: &Check) -> Result<u8, Failure> {
    let given = flattened(&check.settings).map_err(super::usage)?;
    let (name, report) = runtime()?.block_on(async {
        let mut report = Report::default();
        let rule = "is a component of a supported version, imports only what its manifest grants, and describes itself";
        let loaded = match Loaded::new(&check.plugin).await {
            Ok(loaded) => loaded,
            Err(failure) if failure.code() == exit::USAGE => return Err(failure),
            Err(failure) => {
                report.add("loads", rule, Err(failure.message().to_owned()));
                return Ok((check.plugin.clone(), report));
            }
        };
        report.add("loads", rule, Ok(()));
        let told = loaded.descriptor.completed(given, MARKER);
        settings::check(&loaded, &told, &mut report).await;
        match loaded.kind {
            PluginKind::HealthCheck => health::check(&loaded, &told, &mut report).await?,
            PluginKind::MemberLookup => lookup::check(&loaded, &told, &mut report).await?,
            PluginKind::PushFilter => filter::check(&loaded, &told, &mut report).await?,
        }
        Ok((loaded.name().to_owned(), report))
    })?;
    if check.json {
        print_line(&pretty(&report.as_json(&name)));
    } else {
        print_line(&report.as_text());
        let (failed, all) = (report.failed(), report.0.len());
        let end =
            if failed == 0 { "conforms".to_owned() } else { format!("{failed} of {all} checks failed") };
        print_line(&format!("{name}: {end}"));
    }
    Ok(if report.failed() == 0 { exit::OK } else { exit::FAILED })
}
