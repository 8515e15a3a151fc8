//! Judges a cluster through its client APIs and `muster status`. It knows nothing of the faults.

use super::load::{Load, send_as};
use muster_tests::node::binary;
use muster_tests::wait::{SCHEDULING_SLACK, ensure, pause};
use muster_tests::{Http, Reply, Request, Stopwatch, eventually};
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

/// The manual's limit on the time for which `muster status` may call differing members healthy.
const DIFFERENCE_BOUND: Duration = Duration::from_secs(15);
/// The manual's limit on the time for which a member in contact with the leader may be ready and stale, plus slack.
pub(super) const STALE_BOUND: Duration = Duration::from_secs(15).saturating_add(SCHEDULING_SLACK);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const HEAL_TIMEOUT: Duration = Duration::from_secs(120);

/// The result of `muster status` at one member.
pub(super) struct Status {
    /// Its exit code is 0.
    pub(super) is_well: bool,
    is_healthy: bool,
    pub(super) text: String,
}

pub(super) fn status(load: &Load, member: &Http) -> Status {
    let mut command = Command::new("timeout");
    command.arg("15").arg(binary()).args(["status", "--server", &format!("http://{}", member.addr)]);
    let output = command.env("MUSTER_TOKEN", &load.token).output().expect("it starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Status { is_well: output.status.success(), is_healthy: text.contains("The cluster is healthy"), text }
}

pub(super) fn is_ready(member: &Http) -> bool {
    let request = Request::new("GET", "/nacos/v1/console/health/readiness").timeout(Duration::from_secs(5));
    member.try_send(&request).is_ok_and(|reply| reply.status == 200)
}

/// Watches every member for longer than both bounds, while writes are paused.
pub(super) fn watch(load: &Load) {
    std::thread::scope(|scope| {
        for member in &load.members {
            scope.spawn(move || watch_status(load, member));
            scope.spawn(move || watch_staleness(load, member));
        }
    });
}

/// Once the status at `member` has been healthy for a while, all members give the same answers.
fn watch_status(load: &Load, member: &Http) {
    let (clock, mut healthy) = (Stopwatch::start(), Stopwatch::start());
    while clock.elapsed() < STALE_BOUND {
        let asked_after = healthy.elapsed();
        if !status(load, member).is_healthy {
            healthy = Stopwatch::start();
        } else if asked_after >= DIFFERENCE_BOUND {
            return assert_eq!(agree(load), Ok(()), "the status at {} says healthy", member.addr);
        }
        pause(SAMPLE_INTERVAL);
    }
}

/// A member that stays ready and in contact with the others gets every acknowledged write within the bound.
fn watch_staleness(load: &Load, member: &Http) {
    let configs = load.acknowledged().configs.clone();
    let (id, publishes) = configs.iter().max_by_key(|(_, times)| times.last().copied()).expect("a publish");
    let clock = Stopwatch::start();
    loop {
        let is_last = clock.elapsed() >= STALE_BOUND;
        let is_in_contact = members(load, member).is_some_and(|states| states == ["UP"; 3]);
        let version = config(load, member, id).filter(|reply| [200, 404].contains(&reply.status));
        let is_stale = version.is_some_and(|reply| reply.body.parse().unwrap_or(0) < publishes.len());
        if !(is_stale && is_in_contact && is_ready(member)) {
            // A member that was wrong only for a part of the time is within the bound.
            return;
        }
        assert!(!is_last, "{} is ready, but has lacked {id} for {STALE_BOUND:?}", member.addr);
        pause(SAMPLE_INTERVAL);
    }
}

/// The cluster becomes healthy, its members agree, and they have every acknowledged write and its history.
pub(super) fn assert_healed(load: &Load) {
    eventually(HEAL_TIMEOUT, || {
        for member in &load.members {
            let status = status(load, member);
            ensure(status.is_healthy && is_ready(member), || status.text)?;
        }
        agree(load)
    });
    let acknowledged = load.acknowledged().clone();
    for member in &load.members {
        for (id, publishes) in &acknowledged.configs {
            // A further publish may have taken effect without a response.
            let found: usize =
                config(load, member, id).and_then(|reply| reply.body.parse().ok()).unwrap_or(0);
            assert!(found >= publishes.len(), "{id} is {found} at {}, after {publishes:?}", member.addr);
            let history =
                load.send(member, "GET", &format!("/v1/cs/history?search=accurate&dataId={id}&group=G"));
            assert_eq!(
                history.expect("a response").value()["totalCount"],
                found,
                "history of {id} at {}",
                member.addr
            );
        }
        let listed = ports(load, member, "durable").expect("a list");
        for (port, is_registered) in &acknowledged.instances {
            assert_eq!(
                listed.contains(&(*port as u64)),
                *is_registered,
                "instance {port} at {}",
                member.addr
            );
        }
        for (key, is_valid) in &acknowledged.keys {
            assert_eq!(accepts(member, key), Some(*is_valid), "a key at {}", member.addr);
        }
    }
}

/// Compares the answers of all members. One that does not answer does not agree.
fn agree(load: &Load) -> Result<(), String> {
    let all: Vec<_> = load.members.iter().map(|member| answers(load, member)).collect();
    all[0].keys().try_for_each(|question| {
        let given: Vec<_> = all.iter().map(|answers| &answers[question]).collect();
        ensure(given.iter().all(|answer| answer.is_some() && *answer == given[0]), || {
            format!("{question}: {given:?}")
        })
    })
}

fn answers(load: &Load, member: &Http) -> BTreeMap<String, Option<String>> {
    fn text(answer: Option<impl std::fmt::Debug>) -> Option<String> {
        answer.map(|answer| format!("{answer:?}"))
    }
    let acknowledged = load.acknowledged().clone();
    let mut answers = BTreeMap::from([("members".to_owned(), text(members(load, member)))]);
    for id in acknowledged.configs.keys() {
        answers.insert(id.clone(), text(config(load, member, id).map(|reply| (reply.status, reply.body))));
    }
    for service in ["durable", "ephemeral"] {
        answers.insert(format!("{service} instances"), text(ports(load, member, service)));
    }
    for (index, credential) in acknowledged.keys.keys().chain([&load.token]).enumerate() {
        answers.insert(format!("credential {index}"), text(accepts(member, credential)));
    }
    answers
}

fn config(load: &Load, member: &Http, id: &str) -> Option<Reply> {
    load.send(member, "GET", &format!("/v1/cs/configs?dataId={id}&group=G"))
}

fn json(reply: Option<Reply>) -> Option<Value> {
    reply.filter(|reply| reply.status == 200).map(|reply| reply.value())
}

fn ports(load: &Load, member: &Http, service: &str) -> Option<Vec<u64>> {
    let list = json(load.send(member, "GET", &format!("/v1/ns/instance/list?serviceName={service}")))?;
    let mut ports: Vec<u64> =
        list["hosts"].as_array()?.iter().filter_map(|host| host["port"].as_u64()).collect();
    ports.sort_unstable();
    Some(ports)
}

/// Returns the states in the member list. The addresses differ, since each link has a proxy of its own.
fn members(load: &Load, member: &Http) -> Option<Vec<String>> {
    let list = json(load.send(member, "GET", "/v1/core/cluster/nodes?withInstances=false"))?;
    Some(
        list["data"]
            .as_array()?
            .iter()
            .filter_map(|member| Some(member["state"].as_str()?.to_owned()))
            .collect(),
    )
}

fn accepts(member: &Http, credential: &str) -> Option<bool> {
    let reply = send_as(credential, member, "GET", "/v1/cs/configs?dataId=none&group=G")?;
    [403, 404].contains(&reply.status).then_some(reply.status == 404)
}
