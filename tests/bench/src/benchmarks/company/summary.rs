//! The table of the page, with one row for each step of a case.

use super::saturation::Saturation;
use super::target::Probes;
use super::trial::{Ending, Outcome};
use crate::report::{grouped, quantity};
use std::time::Duration;

const COLUMNS: [&str; 12] = [
    "all lists are right",
    "pushes",
    "repeats",
    "pushes to the other members' clients",
    "fewest working instances",
    "received",
    "reconnects",
    "observed for",
    "CPU of the servers",
    "CPU of the clients",
    "the load generator was the limit",
    "probes",
];

pub(super) fn header() -> String {
    format!("| case, step | {} |\n|---|{}", COLUMNS.join(" | "), "--:|".repeat(COLUMNS.len()))
}

/// Returns the row of a step, in a company with `replicas` processes for each application.
pub(super) fn row(name: &str, replicas: u8, outcome: &Outcome) -> String {
    let Outcome { ending, duration, counts, server_cpu, load, probes } = outcome;
    let restart = counts.restart.as_ref();
    let cells: [String; COLUMNS.len()] = [
        match ending {
            Ending::Right(time) => seconds(*time),
            Ending::Unfinished { right, total } => {
                format!("**only at {} of {}**", grouped(*right), grouped(*total))
            }
        },
        grouped(counts.pushes),
        grouped(counts.repeats),
        restart.map(|restart| grouped(restart.bystander_pushes)).unwrap_or_default(),
        restart.map(|restart| format!("{} of {replicas}", restart.fewest_working)).unwrap_or_default(),
        quantity(counts.bytes as f64 / 1e6, "MB"),
        grouped(counts.reconnects),
        seconds(*duration),
        seconds(*server_cpu),
        seconds(load.cpu_time()),
        limit(load),
        describe_probes(probes),
    ];
    format!("| {name} | {} |", cells.join(" | "))
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

fn limit(load: &Saturation) -> String {
    if load.saturated.is_zero() {
        format!("no, at most {:.0} % busy", load.peak * 100.0)
    } else {
        format!("**yes**, for {}", seconds(load.saturated))
    }
}

fn describe_probes(probes: &Probes) -> String {
    if probes.total == 0 {
        return String::new();
    }
    let [total, bad, stall] = [probes.total, probes.slow_or_failed, probes.longest_stall_ms].map(grouped);
    format!("{total}; {bad} slow or failed; target up to {stall} ms late")
}
