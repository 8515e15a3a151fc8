//! Conformance checks for push filters.

use super::{Found, Report, health};
use crate::plugin::ask::{Loaded, selected};
use crate::plugin::list::List;
use crate::plugin::{Failure, failed};
use muster_core::plugin::Settings;
use muster_wasm::{End, LiveCall, Trial};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_millis(500);

pub(super) async fn check(loaded: &Loaded, told: &Settings, report: &mut Report) -> Result<(), Failure> {
    let settings = Arc::new(told.clone());
    let ask = async |list: List, labels: &[(&str, &str)]| {
        let labels: BTreeMap<_, _> = labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let call = LiveCall::Select(selected(list, labels, Arc::clone(&settings), DEADLINE));
        loaded.host.record(loaded.name(), call, false).await.map_err(failed)
    };
    let placed: &[(&str, &str)] = &[("zone", "x"), ("cluster", "a"), ("version", "1")];
    let mut leaks = false;
    for (name, rule, list, labels) in [
        ("empty-list", "handles an empty list", List::made(0, true), placed),
        ("one-instance", "handles a single instance", List::made(1, true), placed),
        ("unknown-subscriber", "handles a subscriber without labels", List::made(30, true), &[]),
        ("unhealthy-list", "handles a list without healthy instances", List::made(30, false), placed),
        ("many-instances", "handles 1,000 instances within its CPU and memory limits", List::made(1000, true), placed),
    ] {
        let trial = ask(list, labels).await?;
        leaks |= trial.shows_secret;
        report.add(name, rule, answered(&trial));
    }
    let trial = ask(List::made(100, true), placed).await?;
    report.add(
        "replays",
        "replaying a trace gives the same selection",
        health::again(loaded, &trial).await?,
    );
    let twice = ask(List::made(100, true), placed).await?;
    let same = twice.trace.end == trial.trace.end;
    let found = if same { Ok(()) } else { Err("two calls with the same list and subscriber returned different results".into()) };
    report.add("repeats", "results can be cached for equivalent subscribers", found);
    if loaded.descriptor.secrets().next().is_some() {
        let found = if leaks { Err("a secret was leaked".into()) } else { Ok(()) };
        report.add("keeps-secrets", "does not leak secrets in results, errors or the log", found);
    }
    Ok(())
}

fn answered(trial: &Trial) -> Found {
    match &trial.trace.end {
        End::Answer(_) => Ok(()),
        End::TimedOut => Err("the call timed out".into()),
        End::Error { code, message } => Err(format!("{code}: {message}")),
    }
}
