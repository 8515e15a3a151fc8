//! Conformance checks for push filters.

use super::{CheckOutcome, ConformanceReport, health, settings, skip_unless};
use crate::Failure;
use crate::call::{LoadedPlugin, filter_call};
use crate::list::CandidateList;
use muster_core::verdicts::plugin::Settings;
use muster_wasm::{LiveCall, TestCallReport, TraceEnd};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_millis(500);

pub(super) async fn check(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let settings = Arc::new(plugin_settings.clone());
    let run_filter = async |list: CandidateList, labels: &[(&str, &str)]| {
        let labels: BTreeMap<_, _> = labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let call = LiveCall::Select(filter_call(list, labels, Arc::clone(&settings), DEADLINE));
        loaded.host.record(loaded.name(), call, false).await.map_err(Failure::failed)
    };
    let default_labels: &[(&str, &str)] = &[("zone", "x"), ("cluster", "a"), ("version", "1")];
    let mut leaks = Vec::new();
    for (name, rule, list, labels) in [
        ("empty-list", "handles an empty list", CandidateList::generate(0, true), default_labels),
        ("one-instance", "handles a single instance", CandidateList::generate(1, true), default_labels),
        ("unknown-subscriber", "handles a subscriber without labels", CandidateList::generate(30, true), &[]),
        (
            "unhealthy-list",
            "handles a list without healthy instances",
            CandidateList::generate(30, false),
            default_labels,
        ),
        (
            "many-instances",
            "handles 1,000 instances within its CPU and memory limits",
            CandidateList::generate(1000, true),
            default_labels,
        ),
    ] {
        let result = run_filter(list, labels).await?;
        leaks.extend(result.leaks_secret.then_some(name));
        report.add(name, rule, check_returned(&result));
    }
    let result = run_filter(CandidateList::generate(100, true), default_labels).await?;
    report.add(
        "replays",
        "replaying a trace gives the same result",
        health::check_replay(loaded, &result).await?,
    );
    let second = run_filter(CandidateList::generate(100, true), default_labels).await?;
    let outcome = if second.trace.end == result.trace.end {
        skip_unless(matches!(result.trace.end, TraceEnd::Answer(_)), "it returned no selection")
    } else {
        let difference = "two calls with the same list and subscriber returned different results";
        check_returned(&result).and(check_returned(&second)).and(Err(difference.to_owned().into()))
    };
    report.add("repeats", "results can be cached for equivalent subscribers", outcome);
    settings::check_secrets(loaded, plugin_settings, &leaks, report);
    Ok(())
}

fn check_returned(result: &TestCallReport) -> CheckOutcome {
    match &result.trace.end {
        TraceEnd::Answer(_) => Ok(()),
        TraceEnd::TimedOut => Err("the call timed out".to_owned().into()),
        TraceEnd::Error { code, message } => Err(format!("{code}: {message}").into()),
    }
}
