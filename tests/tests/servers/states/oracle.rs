//! Takes a server through its states, and compares real clients and the node with the table.

use super::control::Control;
use super::table::{Health, Row, State};
use crate::fixture::{CheckedInstance, node};
use muster_tests::wait::ensure;
use muster_tests::{Stopwatch, eventually};
use serde_json::Value;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
/// The time that a working client may take. One that should fail gets some multiple of its usual time.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn run(server: &str, states: &[State]) {
    let control = Control::new(server);
    control.call("start");
    let (running, others) = states.split_first().expect("a state");
    let patience = wait_for_clients(&control, &running.rows[..1]);
    compare(&control, &running.rows, &register(&control, &running.rows), patience);
    let mut wrong_states = Vec::new();
    for (index, State { name, rows }) in others.iter().enumerate() {
        eprintln!("state {name}");
        let instances = register(&control, rows);
        let patience = wait_for_clients(&control, rows);
        instances.iter().for_each(wait_until_healthy);
        control.call(&format!("enter_{name}"));
        // One run shows all wrong rows, because a server takes long to start.
        if catch_unwind(AssertUnwindSafe(|| compare(&control, rows, &instances, patience))).is_err() {
            wrong_states.push(name);
        }
        if index + 1 < others.len() {
            control.call(&format!("leave_{name}"));
            instances.iter().for_each(wait_until_healthy);
        }
    }
    assert!(wrong_states.is_empty(), "the table is wrong for {wrong_states:?}");
}

fn register(control: &Control, rows: &[Row]) -> Vec<CheckedInstance> {
    let register = |row: &Row| {
        let address = control.call(&format!("address {}", row.check.join(" ")));
        CheckedInstance::impatient(address.parse().expect("an address"), &row.checker())
    };
    rows.iter().map(register).collect()
}

/// Waits until the clients work, so that a later failure is due to the state. Returns the time after which
/// they count as hanging.
fn wait_for_clients(control: &Control, rows: &[Row]) -> Duration {
    let clients: BTreeSet<_> = rows.iter().map(|row| &row.client).collect();
    let times = clients.into_iter().map(|client| wait_for_client(control, client, true, CLIENT_TIMEOUT));
    (times.max().unwrap_or_default() * 3 + Duration::from_secs(2)).min(CLIENT_TIMEOUT)
}

/// Waits until a client has the expected result, and returns how long its last attempt took.
fn wait_for_client(control: &Control, client: &str, should_work: bool, timeout: Duration) -> Duration {
    eventually(DEADLINE, || {
        let clock = Stopwatch::start();
        let (works, output) = control.try_call(&format!("within {} {client}", timeout.as_secs()));
        ensure(works == should_work, || format!("{client} is {works}: {output}"))?;
        eprintln!("  {client} is {works}: {}", output.lines().last().unwrap_or_default());
        Ok(clock.elapsed())
    })
}

fn wait_until_healthy(instance: &CheckedInstance) {
    eventually(DEADLINE, || {
        let seen = instance.explain();
        let passes = matches!(seen["probe"]["last"]["outcome"].as_str(), Some("passed" | "warning"));
        ensure(passes && seen["healthy"] == true, || format!("outside the state: {}", seen["probe"]["last"]))
    });
}

/// The clients run before and after the probes, to show that the state lasted.
fn compare(control: &Control, rows: &[Row], instances: &[CheckedInstance], patience: Duration) {
    let clients: BTreeSet<_> = rows.iter().map(|row| (&row.client, row.client_works)).collect();
    let compare_clients = || {
        for &(client, works) in &clients {
            wait_for_client(control, client, works, if works { CLIENT_TIMEOUT } else { patience });
        }
    };
    compare_clients();
    let earlier_runs: Vec<u64> = instances.iter().map(|instance| runs(&instance.explain())).collect();
    for ((row, instance), earlier) in rows.iter().zip(instances).zip(earlier_runs) {
        eventually(DEADLINE, || {
            let seen = instance.explain();
            let is_right = runs(&seen) >= earlier + required_runs(row) && agrees(row, instance, &seen);
            ensure(is_right, || format!("{row:?}: healthy is {}, {}", seen["healthy"], seen["probe"]["last"]))
        });
    }
    compare_clients();
}

fn runs(explanation: &Value) -> u64 {
    explanation["probe"]["runs"].as_u64().unwrap_or(0)
}

/// Returns the number of probes after which a verdict cannot be left over from before the state.
const fn required_runs(row: &Row) -> u64 {
    match row.health {
        // A connection is reused for 5 s, and probes are at least 500 ms apart.
        Health::NotSeen => 12,
        Health::Healthy | Health::Warning => 2,
        Health::Unhealthy | Health::Reported => 0,
    }
}

fn agrees(row: &Row, instance: &CheckedInstance, explanation: &Value) -> bool {
    let verdict = &explanation["probe"]["last"];
    let outcome = verdict["outcome"].as_str().unwrap_or_default();
    let is_healthy = explanation["healthy"] == true;
    let status = || node().get("/nacos/v3/admin/muster/status").data();
    let names_service = |part: &Value| part.to_string().contains(&format!("{}\"", instance.service));
    let has_details = row.verdict.iter().all(|detail| match detail.split_once('=') {
        Some((fact, value)) => verdict["facts"][fact] == value,
        // At the deadline, the node's `timed-out` races with that of the check, which has a prefix.
        None => verdict["code"].as_str().is_some_and(|code| code.ends_with(detail)),
    });
    let has_health = match row.health {
        Health::Healthy | Health::NotSeen => is_healthy && outcome == "passed",
        Health::Warning => {
            is_healthy && outcome == "warning" && names_service(&status()["registry"]["warnings"])
        }
        Health::Unhealthy => !is_healthy && outcome.starts_with("failed"),
        Health::Reported => {
            is_healthy && outcome == "inconclusive" && names_service(&status()["pluginFailures"])
        }
    };
    has_details && has_health
}
