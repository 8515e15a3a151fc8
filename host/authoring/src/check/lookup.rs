//! Conformance checks for member lookups.

use super::targets::{self, TargetBehavior};
use super::{CheckOutcome, ConformanceReport, health, settings, skip_unless};
use crate::Failure;
use crate::call::{LoadedPlugin, this_node};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{LiveCall, LookupCall, LookupFiles, TestCallReport, TraceEnd};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let mut leaks = Vec::new();
    let mut run_lookup = async |name: &'static str, endpoint: Option<SocketAddr>, cookie: Option<Vec<u8>>| {
        let call = build_call(loaded, plugin_settings, endpoint, cookie);
        let result =
            loaded.host.record(loaded.name(), LiveCall::Find(call), false).await.map_err(Failure::failed)?;
        leaks.extend(result.leaks_secret.then_some(name));
        Ok::<_, Failure>(result)
    };
    let without_sources = run_lookup("without-sources", None, None).await?;
    report.add(
        "without-sources",
        "returns no empty list when no source is readable",
        check_no_empty_list(&without_sources),
    );
    let closed = targets::closed().await.map_err(Failure::failed)?;
    report.add(
        "dead-endpoint",
        "returns no empty list when the endpoint is down",
        check_bad_endpoint(&run_lookup("dead-endpoint", Some(closed), None).await?),
    );
    for (name, rule, behavior) in [
        ("honours-deadline", "meets the deadline when the endpoint never responds", TargetBehavior::Silent),
        ("noise", "returns no empty list for random bytes", TargetBehavior::Noise),
        ("hangs-up", "returns no empty list when the endpoint closes immediately", TargetBehavior::Closes),
    ] {
        let target = targets::open(behavior).await.map_err(Failure::failed)?;
        report.add(name, rule, check_bad_endpoint(&run_lookup(name, Some(target), None).await?));
    }
    let noise = run_lookup("strange-cookie", None, Some(targets::noise(4096))).await?;
    report.add("strange-cookie", "does not crash when called with a random cookie", check_no_crash(&noise));
    report.add(
        "replays",
        "replaying a trace gives the same result",
        health::check_replay(loaded, &without_sources).await?,
    );
    settings::check_secrets(loaded, plugin_settings, &leaks, report);
    Ok(())
}

/// Builds a call in which every URL setting points to `endpoint`, with no files or DNS names available.
fn build_call(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    endpoint: Option<SocketAddr>,
    cookie: Option<Vec<u8>>,
) -> LookupCall {
    let mut settings = plugin_settings.clone();
    let endpoints = endpoint.map(|_| loaded.component.manifest.grants.fetch.clone()).unwrap_or_default();
    for key in &endpoints {
        settings.extend(endpoint.map(|address| (key.clone(), format!("http://{address}/members"))));
    }
    let files =
        LookupFiles { dir: PathBuf::from("/nowhere"), names: loaded.component.manifest.grants.files.clone() };
    LookupCall { cookie, files, endpoints, ..LookupCall::new(this_node(), Arc::new(settings), DEADLINE) }
}

fn check_bad_endpoint(result: &TestCallReport) -> CheckOutcome {
    check_no_empty_list(result)?;
    skip_unless(result.cost.connections > 0, "it did not contact the endpoint")
}

fn check_no_empty_list(result: &TestCallReport) -> CheckOutcome {
    check_no_crash(result)?;
    match &result.trace.end {
        TraceEnd::Answer(output) if output["changed"]["members"].as_array().is_some_and(Vec::is_empty) => {
            Err("returned an empty list".to_owned().into())
        }
        _ => Ok(()),
    }
}

/// Fails if the plugin crashed. A fault that it reports itself is acceptable.
fn check_no_crash(result: &TestCallReport) -> CheckOutcome {
    match &result.trace.end {
        TraceEnd::Error { code, message } if !code.starts_with("plugin.fault.") => {
            Err(format!("{code}: {message}").into())
        }
        _ => Ok(()),
    }
}
