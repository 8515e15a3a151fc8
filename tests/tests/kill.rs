//! Crash and shutdown tests under write load: no acknowledged write is lost, and every accepted request gets
//! a response.

use muster_tests::wait::{now_ms, pause};
use muster_tests::{Config, Http, Node, Request, Stopwatch};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

const ROUNDS: u64 = 25;
const WRITERS: usize = 4;

/// Expected state of an instance after the last request. It is ambiguous if the node died before responding.
#[derive(Clone, Debug, PartialEq)]
enum ExpectedState {
    Present(u64),
    Absent,
    Either(Box<ExpectedState>, Box<ExpectedState>),
}

impl ExpectedState {
    fn allows(&self, seen: Option<u64>) -> bool {
        match self {
            Self::Present(weight) => seen == Some(*weight),
            Self::Absent => seen.is_none(),
            Self::Either(one, other) => one.allows(seen) || other.allows(seen),
        }
    }
}

/// A cheap PRNG whose seed a failing run prints.
struct Xorshift(u64);

impl Xorshift {
    fn below(&mut self, limit: u64) -> u64 {
        // xorshift64*
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 11) % limit.max(1)
    }
}

/// Registers an instance, or deletes it if `weight` is `None`. Returns `None` if the node did not respond.
fn write(http: &Http, port: u16, weight: Option<u64>) -> Option<()> {
    let key = format!("serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false");
    let request = match weight {
        Some(weight) => {
            Request::new("POST", format!("/nacos/v1/ns/instance?{key}&weight={weight}&metadata=w%3D{weight}"))
        }
        None => Request::new("DELETE", format!("/nacos/v1/ns/instance?{key}")),
    };
    let reply = http.try_send(&request).ok()?;
    assert_eq!((reply.status, reply.body.as_str()), (200, "ok"), "{request:?}");
    Some(())
}

/// Writes until the node dies and returns the number of acknowledged writes.
fn write_until_dead(
    http: Http,
    expected: &Mutex<BTreeMap<u16, ExpectedState>>,
    writer: usize,
    seed: u64,
) -> usize {
    let mut rng = Xorshift(seed | 1);
    for count in 0..100_000 {
        // Each writer has its own ports, so it alone determines their state.
        let port =
            10_000 + u16::try_from(writer * 100 + usize::try_from(rng.below(20)).unwrap_or(0)).unwrap_or(0);
        let weight = (rng.below(4) > 0).then(|| 1 + rng.below(9999));
        let new = weight.map_or(ExpectedState::Absent, ExpectedState::Present);
        let acknowledged = write(&http, port, weight).is_some();
        let mut expected = expected.lock().expect("no writer panicked");
        let old = expected.remove(&port).unwrap_or(ExpectedState::Absent);
        expected.insert(
            port,
            if acknowledged { new } else { ExpectedState::Either(Box::new(old), Box::new(new)) },
        );
        if !acknowledged {
            return count;
        }
    }
    unreachable!("the node was not killed")
}

/// Returns the weight of every instance by port.
fn read(node: &Node) -> BTreeMap<u16, u64> {
    let reply = node.get("/nacos/v3/admin/ns/instance/list?serviceName=db");
    let all = if reply.status == 404 { Value::Array(Vec::new()) } else { reply.data() };
    let port_and_weight = |h: &Value| {
        let weight = h["weight"].as_f64().unwrap_or(-1.0);
        assert_eq!(h["metadata"]["w"], format!("{weight}"), "torn write: {h}");
        (u16::try_from(h["port"].as_u64().unwrap_or(0)).unwrap_or(0), weight as u64)
    };
    all.as_array().into_iter().flatten().map(port_and_weight).collect()
}

fn assert_nothing_lost(
    expected: &mut BTreeMap<u16, ExpectedState>,
    seen: &BTreeMap<u16, u64>,
    context: &str,
) {
    for (port, expected) in expected.iter_mut() {
        let actual = seen.get(port).copied();
        assert!(
            expected.allows(actual),
            "{context}: port {port} is {actual:?}, but {expected:?} was acknowledged"
        );
        // Resolve ambiguous states.
        *expected = actual.map_or(ExpectedState::Absent, ExpectedState::Present);
    }
    for port in seen.keys() {
        assert!(expected.contains_key(port), "{context}: port {port} was never registered");
    }
}

#[test]
fn n346_kill_9_loses_no_acknowledged_write() {
    let seed = now_ms();
    let mut rng = Xorshift(seed | 1);
    let mut node = Node::start();
    // Nothing listens on the ports, so disable health checks.
    node.post("/nacos/v1/ns/service?serviceName=db").ok();
    let checker = muster_tests::encode(r#"{"type":"NONE"}"#);
    let query = "serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
    let expected = Mutex::new(BTreeMap::new());
    let mut total = 0;
    for round in 0..ROUNDS {
        let context = format!("seed {seed}, round {round}");
        let uptime = Duration::from_millis(20 + rng.below(400));
        let seeds: Vec<u64> = (0..WRITERS).map(|_| rng.below(u64::MAX)).collect();
        let (http, expected_ref) = (*node, &expected);
        let acknowledged: usize = std::thread::scope(|scope| {
            let writers: Vec<_> = seeds
                .iter()
                .enumerate()
                .map(|(i, seed)| scope.spawn(move || write_until_dead(http, expected_ref, i, *seed)))
                .collect();
            pause(uptime);
            node.kill();
            writers.into_iter().map(|w| w.join().expect("a writer")).sum()
        });
        total += acknowledged;
        node.start_again();
        let seen = read(&node);
        assert_nothing_lost(&mut expected.lock().expect("no writer panicked"), &seen, &context);
    }
    assert!(total > 100, "only {total} writes in {ROUNDS} rounds");
    println!("{total} acknowledged writes in {ROUNDS} rounds, none lost (seed {seed})");
}

/// After SIGTERM a connection may be refused, but an accepted request gets a response.
#[test]
fn graceful_shutdown_completes_every_accepted_request() {
    let mut node = Node::start();
    let (http, stop, acknowledged) = (*node, AtomicBool::new(false), AtomicUsize::new(0));
    let written = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| {
        for writer in 0..8_u16 {
            let (stop, acknowledged, written) = (&stop, &acknowledged, &written);
            scope.spawn(move || {
                for i in 0..10_000_u64 {
                    if stop.load(Ordering::SeqCst) {
                        return;
                    }
                    let port = 20_000 + writer;
                    let query = format!(
                        "serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false&weight={}",
                        1 + i % 9000
                    );
                    let request = Request::new("POST", format!("/nacos/v1/ns/instance?{query}"));
                    match http.try_send(&request) {
                        Ok(reply) => {
                            // A draining node may respond with 503.
                            assert!(reply.status == 200 || reply.status == 503, "{reply:?}");
                            if reply.status == 200 {
                                acknowledged.fetch_add(1, Ordering::SeqCst);
                                written.lock().expect("no writer panicked").insert(port, 1 + i % 9000);
                            }
                        }
                        Err(error) => {
                            // Never accepted: refused, or reset before a byte was read.
                            let kind = error.kind();
                            assert!(
                                matches!(kind, ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset),
                                "an accepted request was dropped: {error:?}"
                            );
                            return;
                        }
                    }
                }
            });
        }
        let clock = Stopwatch::start();
        while acknowledged.load(Ordering::SeqCst) < 50 {
            assert!(clock.elapsed() < Duration::from_secs(30), "no load");
            pause(Duration::from_millis(5));
        }
        node.terminate();
        let status = node.wait();
        assert_eq!(status.code(), Some(0), "{}", node.log());
        stop.store(true, Ordering::SeqCst);
    });
    node.start_again();
    let list = node.get("/nacos/v3/admin/ns/instance/list?serviceName=db").data();
    for (port, weight) in written.into_inner().expect("no writer panicked") {
        let found =
            list.as_array().and_then(|a| a.iter().find(|h| h["port"] == port)).cloned().unwrap_or_default();
        assert_eq!(found["weight"].as_f64(), Some(weight as f64), "port {port}: {list}");
    }
}

/// An open keep-alive connection does not delay the shutdown. Its idle timeout is longer than `stop` waits.
#[test]
fn idle_node_exits_on_sigterm_without_waiting_for_its_connections() {
    let mut node = Node::with(Config::new().text("http", "shutdown-timeout", "1h"));
    let mut idle = std::net::TcpStream::connect(node.addr).expect("connected");
    idle.write_all(b"GET /nacos/v1/ns/operator/metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .expect("written");
    idle.read_exact(&mut [0]).expect("a response");
    node.stop();
}
