//! Compares two versions of an event hook against simulated receivers.

use muster_core::events::EventKind;
use muster_core::plugin::{Outcome, Settings};
use muster_core::rollout::{Comparison, Difference, VerdictSummary, merge_differences};
use muster_wasm::{
    Delivery, HookCall, HookEvent, PluginError, PluginVersion, SimulatedDelivery, SimulatedReceiver,
};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

const RECEIVERS: [SimulatedReceiver; 6] = [
    SimulatedReceiver::Responds(200),
    SimulatedReceiver::Responds(400),
    SimulatedReceiver::Responds(401),
    SimulatedReceiver::Responds(429),
    SimulatedReceiver::Responds(503),
    SimulatedReceiver::Down,
];
/// Rounds over all cases. A version may be wrong only from a later call.
const ROUNDS: usize = 2;
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Attempts of a call that a busy node may have made fail.
const ATTEMPTS: usize = 3;
/// Length of the excerpt of a body, and of its part before the first difference.
const EXCERPT_CHARS: usize = 120;
const EXCERPT_CONTEXT: usize = 30;

/// Gives both versions an event of each kind, and a batch for each kind of receiver. `settings` are resolved for the
/// active version and for the candidate.
///
/// # Errors
/// Returns a description if the candidate fails where the active version does not.
pub(super) async fn compare_hooks(
    name: &str,
    versions: [&PluginVersion; 2],
    settings: [Arc<Settings>; 2],
    comparison: &mut Comparison,
) -> Result<(), String> {
    let events: Arc<[HookEvent]> = EventKind::ALL.into_iter().map(sample_event).collect();
    let single = events.iter().map(|event| (Arc::from([event.clone()]), RECEIVERS[0]));
    let cases: Vec<_> = single.chain(RECEIVERS.map(|receiver| (events.clone(), receiver))).collect();
    comparison.cases += cases.len() as u64;
    for (events, receiver) in cases.iter().cycle().take(ROUNDS * cases.len()).cloned().collect::<Vec<_>>() {
        let calls = settings.clone().map(|settings| HookCall {
            events: Arc::clone(&events),
            settings,
            deadline: CALL_TIMEOUT,
            proxy: None,
        });
        let difference = compare_deliveries(name, versions, &calls, receiver).await;
        let difference = difference
            .map_err(|error| format!("it fails for {name} where the active version does not: {error}"))?;
        merge_differences(&mut comparison.differences, difference.as_slice());
    }
    Ok(())
}

fn sample_event(kind: EventKind) -> HookEvent {
    let fields = [
        ("namespace", "public"),
        ("group", "DEFAULT_GROUP"),
        ("service", "orders"),
        ("ip", "127.0.0.1"),
        ("port", "80"),
    ];
    HookEvent {
        id: format!("test-{}", kind.as_str()),
        kind: kind.as_str().to_owned(),
        time_ms: 1_000,
        summary: format!("a \"simulated\" event of the kind {} (\u{6d4b}\u{8bd5})", kind.as_str()),
        fields: fields.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
    }
}

/// Compares what the baseline and the candidate would send to `receiver`, and what they make of its response.
///
/// # Errors
/// Returns the candidate's error if only that fails.
pub(crate) async fn compare_deliveries(
    name: &str,
    [baseline, candidate]: [&PluginVersion; 2],
    calls: &[HookCall; 2],
    receiver: SimulatedReceiver,
) -> Result<Option<Difference>, PluginError> {
    let Ok(before) = simulate(baseline, &calls[0], receiver).await else { return Ok(None) };
    let after = simulate(candidate, &calls[1], receiver).await?;
    let results = [&before, &after].map(|simulated| summarise(&simulated.delivery));
    let (aspect, change, summaries) = match request_difference(&before.requests, &after.requests) {
        Some((part, texts)) => {
            let [before, after] = texts;
            let summaries = [
                VerdictSummary::new(results[0].outcome, before),
                VerdictSummary::new(results[1].outcome, after),
            ];
            (part.to_owned(), format!("send requests that differ in their {part}"), summaries)
        }
        None if results[0] == results[1] => return Ok(None),
        None => {
            let case = match receiver {
                SimulatedReceiver::Responds(status) => format!("responds with status {status}"),
                SimulatedReceiver::Down => "is down".to_owned(),
            };
            (case.clone(), format!("act differently when its receiver {case}"), results)
        }
    };
    Ok(Some(Difference::case(
        "hook",
        &format!("{name}: {aspect}"),
        format!("{name} would {change}"),
        summaries,
    )))
}

async fn simulate(
    version: &PluginVersion,
    call: &HookCall,
    receiver: SimulatedReceiver,
) -> Result<SimulatedDelivery, PluginError> {
    for _ in 1..ATTEMPTS {
        match version.simulate_delivery(call.clone(), receiver).await {
            Err(PluginError::Deadline { .. } | PluginError::Cpu { .. } | PluginError::Overloaded { .. }) => {}
            result => return result,
        }
    }
    version.simulate_delivery(call.clone(), receiver).await
}

fn summarise(delivery: &Delivery) -> VerdictSummary {
    match delivery {
        Delivery::Delivered => VerdictSummary::new(Outcome::Passed, "the events count as delivered"),
        Delivery::Retry { reason: _, after: None } => {
            VerdictSummary::new(Outcome::Inconclusive, "the events are retried")
        }
        Delivery::Retry { reason: _, after: Some(_) } => {
            VerdictSummary::new(Outcome::Inconclusive, "the events are retried after a delay")
        }
        Delivery::Rejected { reason: _ } => VerdictSummary::new(Outcome::Failed, "the events are dropped"),
    }
}

/// Returns the first part in which the requests differ, as each version sends it. Paths and the values of headers are
/// not shown, because they may be derived from secrets.
fn request_difference(before: &[Value], after: &[Value]) -> Option<(&'static str, [String; 2])> {
    if before.len() != after.len() {
        return Some(("number", [before, after].map(|requests| format!("requests: {}", requests.len()))));
    }
    before.iter().zip(after).find_map(|(before, after)| {
        let both = [before, after];
        let differs = |part: &&str| match *part {
            "headers" => headers(before) != headers(after),
            part => before[part] != after[part],
        };
        let part = ["endpoint", "method", "path", "headers", "body", "tls"].into_iter().find(differs)?;
        let text =
            |request: &Value| request[part].as_str().map_or_else(|| request[part].to_string(), str::to_owned);
        let texts = match part {
            "headers" => both.map(|request| {
                headers(request).into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(", ")
            }),
            "path" | "tls" => both.map(|_| "not shown".to_owned()),
            _ => both.map(text),
        };
        let same = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
        let start = if texts[0] == texts[1] { 0 } else { same.saturating_sub(EXCERPT_CONTEXT) };
        Some((part, texts.map(|text| text.chars().skip(start).take(EXCERPT_CHARS).collect())))
    })
}

/// Returns the headers in a canonical form, without the user agent, which often has the plugin's version.
fn headers(request: &Value) -> Vec<(String, &str)> {
    let pairs = request["headers"].as_array().into_iter().flatten();
    let pairs = pairs.filter_map(|pair| Some((pair[0].as_str()?.to_ascii_lowercase(), pair[1].as_str()?)));
    let mut headers: Vec<_> = pairs.filter(|(name, _)| name != "user-agent").collect();
    headers.sort();
    headers
}
