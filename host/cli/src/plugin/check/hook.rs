//! Conformance checks for event hooks.

use super::settings::SECRET_MARKER;
use super::targets::{self, TargetBehavior};
use super::{CheckOutcome, ConformanceReport, health};
use crate::plugin::call::LoadedPlugin;
use crate::plugin::{Failure, events, failed};
use muster_core::plugin::Settings;
use muster_wasm::{HookCall, HookEvent, LiveCall, TestCallReport, TraceEnd};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let mut plugin_settings = plugin_settings.clone();
    // A generated value is not a certificate.
    plugin_settings.retain(|key, value| !(key.starts_with("tls-") && value == SECRET_MARKER));
    let mut leaks = false;
    let mut deliver = async |endpoint: SocketAddr, events: Arc<[HookEvent]>| {
        let call = HookCall {
            events,
            settings: with_endpoints(loaded, &plugin_settings, endpoint),
            deadline: DEADLINE,
        };
        let result =
            loaded.host.record(loaded.name(), LiveCall::Deliver(call), false).await.map_err(failed)?;
        leaks |= result.leaks_secret;
        Ok::<_, Failure>(result)
    };
    let closed = deliver(targets::closed().await.map_err(failed)?, events::samples(1)).await?;
    report.add("dead-endpoint", "asks for a retry when the endpoint is down", check_retries(&closed));
    for (name, rule, behavior) in [
        ("honours-deadline", "meets the deadline when the endpoint never responds", TargetBehavior::Silent),
        ("hangs-up", "asks for a retry when the endpoint closes immediately", TargetBehavior::Closes),
        ("noise", "asks for a retry after random bytes", TargetBehavior::Noise),
        ("server-error", "asks for a retry after status 503", TargetBehavior::Responds(503)),
    ] {
        let endpoint = targets::open(behavior).await.map_err(failed)?;
        report.add(name, rule, check_retries(&deliver(endpoint, events::samples(1)).await?));
    }
    let endpoint = targets::open(TargetBehavior::Responds(200)).await.map_err(failed)?;
    let mut unusual = events::samples(100).to_vec();
    for event in &mut unusual {
        event.summary = "\"quoted\" \\ <b>\u{4e8b}\u{4ef6}</b>\n".repeat(8);
        event.fields.clear();
    }
    let outcome = match deliver(endpoint, unusual.into()).await?.trace.end {
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}")),
        TraceEnd::Answer(_) | TraceEnd::TimedOut => Ok(()),
    };
    report.add(
        "unusual-events",
        "handles 100 events of an unknown kind, with special characters and no fields",
        outcome,
    );
    report.add(
        "replays",
        "replaying a trace gives the same result",
        health::check_replay(loaded, &closed).await?,
    );
    if loaded.descriptor.secrets().next().is_some() {
        let outcome = if leaks { Err("a secret was leaked".into()) } else { Ok(()) };
        report.add("keeps-secrets", "does not leak secrets in results, errors or the log", outcome);
    }
    Ok(())
}

/// Returns `settings` with every URL that the hook may fetch pointing to `endpoint`.
pub(in crate::plugin) fn with_endpoints(
    loaded: &LoadedPlugin,
    settings: &Settings,
    endpoint: SocketAddr,
) -> Arc<Settings> {
    let mut settings = settings.clone();
    let keys = loaded.component.manifest.grants.fetch.iter();
    settings.extend(keys.map(|key| (key.clone(), format!("http://{endpoint}/events"))));
    Arc::new(settings)
}

/// Fails if a temporary failure of the endpoint would lose the events.
fn check_retries(result: &TestCallReport) -> CheckOutcome {
    let has_sent = result.trace.steps.iter().any(|step| step.call == "fetch.send");
    match &result.trace.end {
        TraceEnd::Answer(output) if has_sent && output.get("retry").is_none() => {
            Err(format!("reported {output}"))
        }
        TraceEnd::Answer(_) | TraceEnd::TimedOut => Ok(()),
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}")),
    }
}
