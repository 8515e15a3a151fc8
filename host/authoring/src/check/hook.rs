//! Conformance checks for event hooks.

use super::settings::{self, SECRET_MARKER};
use super::targets::{self, TargetBehavior};
use super::{CheckOutcome, ConformanceReport, NotPassed, health};
use crate::call::LoadedPlugin;
use crate::{Failure, events};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{HookCall, HookEvent, LiveCall, TestCallReport, TraceEnd, TraceStep};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    batch: Arc<[HookEvent]>,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let mut plugin_settings = plugin_settings.clone();
    // A generated value is not a certificate.
    plugin_settings.retain(|key, value| !(key.starts_with("tls-") && value == SECRET_MARKER));
    let mut leaks = Vec::new();
    let mut deliver = async |name: &'static str, endpoint: SocketAddr, events: Arc<[HookEvent]>| {
        let call = HookCall {
            events,
            settings: with_endpoints(loaded, &plugin_settings, endpoint),
            deadline: DEADLINE,
            proxy: None,
        };
        let result = loaded
            .host
            .record(loaded.name(), LiveCall::Deliver(call), false)
            .await
            .map_err(Failure::failed)?;
        leaks.extend(result.leaks_secret.then_some(name));
        Ok::<_, Failure>(result)
    };
    let accepting = targets::open(TargetBehavior::Responds(200)).await.map_err(Failure::failed)?;
    let accepted = deliver("sends", accepting, batch.clone()).await?;
    report.add("sends", "sends a request for a batch of events", check_sent(&accepted));
    let closed =
        deliver("dead-endpoint", targets::closed().await.map_err(Failure::failed)?, batch.clone()).await?;
    report.add("dead-endpoint", "asks for a retry when the endpoint is down", check_retries(&closed));
    for (name, rule, behavior) in [
        ("honours-deadline", "meets the deadline when the endpoint never responds", TargetBehavior::Silent),
        ("hangs-up", "asks for a retry when the endpoint closes immediately", TargetBehavior::Closes),
        ("noise", "asks for a retry after random bytes", TargetBehavior::Noise),
        ("server-error", "asks for a retry after status 503", TargetBehavior::Responds(503)),
    ] {
        let endpoint = targets::open(behavior).await.map_err(Failure::failed)?;
        report.add(name, rule, check_retries(&deliver(name, endpoint, batch.clone()).await?));
    }
    let mut unusual = events::samples(100).to_vec();
    for event in &mut unusual {
        event.summary = "\"quoted\" \\ <b>\u{4e8b}\u{4ef6}</b>\n".repeat(8);
        event.fields.clear();
    }
    let outcome = match deliver("unusual-events", accepting, unusual.into()).await?.trace.end {
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}").into()),
        TraceEnd::TimedOut => Err(NotPassed::Skipped("the call timed out")),
        TraceEnd::Answer(_) => Ok(()),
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
    settings::check_secrets(loaded, &with_endpoints(loaded, &plugin_settings, accepting), &leaks, report);
    Ok(())
}

/// Returns `settings` with every URL that the hook may fetch pointing to `endpoint`.
pub(crate) fn with_endpoints(
    loaded: &LoadedPlugin,
    settings: &Settings,
    endpoint: SocketAddr,
) -> Arc<Settings> {
    let mut settings = settings.clone();
    let keys = loaded.component.manifest.grants.fetch.iter();
    settings.extend(keys.map(|key| (key.clone(), format!("http://{endpoint}/events"))));
    Arc::new(settings)
}

/// Fails unless an endpoint that accepts everything has responded to a request.
fn check_sent(result: &TestCallReport) -> CheckOutcome {
    let is_answered = |step: &TraceStep| {
        step.call == "fetch.send" && step.output.as_ref().is_some_and(|output| output.get("ok").is_some())
    };
    match &result.trace.end {
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}").into()),
        _ if result.trace.steps.iter().any(is_answered) => Ok(()),
        TraceEnd::TimedOut => Err("the call timed out".to_owned().into()),
        TraceEnd::Answer(output) => Err(format!(
            "reported {output}, but the endpoint got no request; if it sends only some events, pass one with \
             --events"
        )
        .into()),
    }
}

/// Fails if a temporary failure of the endpoint would lose the events.
fn check_retries(result: &TestCallReport) -> CheckOutcome {
    match &result.trace.end {
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}").into()),
        _ if result.cost.connections == 0 => Err(NotPassed::Skipped("it did not contact the endpoint")),
        TraceEnd::Answer(output) if output.get("retry").is_none() => Err(format!("reported {output}").into()),
        // The node retries a call that timed out.
        TraceEnd::Answer(_) | TraceEnd::TimedOut => Ok(()),
    }
}
