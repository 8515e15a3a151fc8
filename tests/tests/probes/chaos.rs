//! Chaos test: a plugin fails at random next to working ones in a real node. No instance changes health,
//! memory stays flat, and the plugin leaves quarantine on its own.
//!
//! The plugin (`tests/guests/check/chaos.rs`) takes its commands from the targets. Each round has three
//! phases: intermittent (15 % of calls fail, in varying ways), failing (all fail, until quarantine) and
//! healthy (none fails, until the plugin is called again). One round runs by default;
//! `MUSTER_CHAOS_SECONDS=600` runs more, with longer intermittent phases, and prints statistics.

use muster_tests::target::TcpTarget;
use muster_tests::wait::{Stopwatch, ensure, pause};
use muster_tests::{Config, Node, encode, eventually};
use serde_json::Value;
use std::io::Write;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpSocket;

const HEALTHY_TARGETS: usize = 12;
const FAILING_TARGETS: usize = 4;
const CHAOS_TARGETS: usize = 10;

/// Faults that the plugin can produce: trap, abort, spin, exhaust memory, recurse, sleep, flood the host with
/// calls, return an invalid "unhealthy at once" verdict, return a fault, leak memory while passing.
const FAULT_CODES: &[u8] = b"tasmrzfnih";

/// Allowed memory growth from discarding and recreating plugin instances, in bytes.
const MAX_MEMORY_GROWTH: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
enum ChaosPhase {
    Intermittent,
    Failing,
    Healthy,
}

/// State shared by all targets of the plugin.
struct FaultInjector {
    phase: AtomicU8,
    random: AtomicU64,
    /// Number of faults injected.
    faults: AtomicU64,
}

impl FaultInjector {
    fn set_phase(&self, phase: ChaosPhase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }

    /// Returns the next command. The quality of the random numbers is irrelevant.
    fn next_command(&self) -> u8 {
        let number = self.random.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
        let number = (number ^ (number >> 31)).wrapping_mul(0x94d0_49bb_1331_11eb) >> 33;
        let phase = self.phase.load(Ordering::Relaxed);
        let inject = phase == ChaosPhase::Failing as u8
            || (phase == ChaosPhase::Intermittent as u8 && number % 100 < 15);
        if !inject {
            return b'g';
        }
        self.faults.fetch_add(1, Ordering::Relaxed);
        let kinds = u64::try_from(FAULT_CODES.len()).unwrap_or(1);
        FAULT_CODES[usize::try_from(number / 100 % kinds).unwrap_or(0)]
    }
}

/// Starts a target that sends a command on each connection. It runs until the test process exits.
fn chaos_target(injector: &Arc<FaultInjector>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    let injector = injector.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The plugin may already have disconnected.
            let _ = stream.write_all(&[injector.next_command()]);
        }
    });
    port
}

/// Reserves a port without listening on it.
fn refusing_port() -> (TcpSocket, u16) {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let port = socket.local_addr().expect("bound").port();
    (socket, port)
}

/// Returns a directory with the plugin. Its deadline is two seconds, so that a busy machine is not mistaken
/// for a slow target.
fn plugins() -> TempDir {
    let dir = TempDir::with_prefix("muster-chaos-").expect("a temporary directory");
    std::fs::write(dir.path().join("CHAOS.wasm"), muster_test_guests::component("chaos")).expect("written");
    let manifest = "[plugin]\nname = \"CHAOS\"\nkind = \"health-check\"\n[grants]\ndial = true\n[limits]\ndeadline = \"2s\"\n";
    std::fs::write(dir.path().join("CHAOS.toml"), manifest).expect("written");
    dir
}

fn service(node: &Node, name: &str, checker: &str, ports: impl IntoIterator<Item = u16>, healthy: bool) {
    node.post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
    let checker = encode(&format!(r#"{{"type":"{checker}"}}"#));
    let query = format!("serviceName={name}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
    for port in ports {
        let query = format!("serviceName={name}&ip=127.0.0.1&port={port}&ephemeral=false&healthy={healthy}");
        node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
    }
}

/// Returns the total and healthy instance counts.
fn health(node: &Node, service: &str) -> (usize, usize) {
    let list = node.get(format!("/nacos/v3/admin/ns/instance/list?serviceName={service}")).data();
    let all = list.as_array().cloned().unwrap_or_default();
    (all.len(), all.iter().filter(|entry| entry["healthy"] == true).count())
}

/// Returns the plugin's status.
fn plugin(node: &Node) -> Value {
    let all = node.get("/nacos/v3/admin/muster/plugins").data();
    let found = all.as_array().and_then(|all| all.iter().find(|entry| entry["name"] == "CHAOS")).cloned();
    found.unwrap_or_default()
}

#[track_caller]
fn assert_no_transitions(node: &Node) {
    assert_eq!(health(node, "chaos-good"), (HEALTHY_TARGETS, HEALTHY_TARGETS), "good targets");
    assert_eq!(health(node, "chaos-sick"), (FAILING_TARGETS, 0), "failing targets");
    assert_eq!(
        health(node, "chaos-wild"),
        (CHAOS_TARGETS, CHAOS_TARGETS),
        "plugin faults must not change the health of its targets"
    );
}

/// Waits until the plugin is in `state`, asserting that no instance changes health meanwhile.
fn wait_plugin_state(node: &Node, state: &str, deadline: Duration) {
    eventually(deadline, || {
        assert_no_transitions(node);
        pause(Duration::from_millis(200));
        let plugin = plugin(node);
        ensure(plugin["state"] == state, || format!("not {state}: {plugin}"))
    });
}

#[test]
fn faulty_plugin_causes_no_health_transitions_and_recovers() {
    let seconds = std::env::var_os("MUSTER_CHAOS_SECONDS").and_then(|text| text.to_str()?.parse().ok());
    let intermittent_time = Duration::from_secs(if seconds.is_some() { 60 } else { 8 });
    let total_time = Duration::from_secs(seconds.unwrap_or(0));
    let dir = plugins();
    let config = Config::new()
        .text("plugins", "directory", &dir.path().to_string_lossy())
        .text("health", "first-delay", "100ms")
        .text("health", "first-spread", "500ms")
        .text("health", "min-interval", "200ms")
        .text("health", "max-interval", "400ms")
        .text("health", "timeout", "5s")
        .env("MUSTER_LOG", "warn,muster_core=info");
    let node = Node::with(config);
    let injector =
        FaultInjector { phase: AtomicU8::new(0), random: AtomicU64::new(7), faults: AtomicU64::new(0) };
    let injector = Arc::new(injector);
    injector.set_phase(ChaosPhase::Healthy);
    let mut good: Vec<_> = (0..HEALTHY_TARGETS).map(|_| TcpTarget::open()).collect();
    service(&node, "chaos-good", "TCP", good.iter().map(|target| target.port), true);
    let failing: Vec<_> = (0..FAILING_TARGETS).map(|_| refusing_port()).collect();
    service(&node, "chaos-sick", "TCP", failing.iter().map(|(_, port)| *port), false);
    service(&node, "chaos-wild", "CHAOS", (0..CHAOS_TARGETS).map(|_| chaos_target(&injector)), true);
    eventually(Duration::from_secs(60), || {
        let calls = plugin(&node)["calls"].as_u64().unwrap_or(0);
        ensure(calls > 50, || format!("{calls} calls"))
    });

    let clock = Stopwatch::start();
    let (mut rounds, mut warm, mut peak, mut after) = (0, 0, 0, Vec::new());
    while rounds == 0 || clock.elapsed() < total_time {
        injector.set_phase(ChaosPhase::Intermittent);
        let phase_start = clock.elapsed();
        while clock.elapsed() - phase_start < intermittent_time {
            assert_no_transitions(&node);
            peak = peak.max(node.resident_bytes());
            pause(Duration::from_millis(200));
        }
        warm = if rounds == 0 { node.resident_bytes() } else { warm };
        injector.set_phase(ChaosPhase::Failing);
        wait_plugin_state(&node, "quarantined", Duration::from_secs(60));
        injector.set_phase(ChaosPhase::Healthy);
        // Takes 30 s, or twice that if the intermittent phase has just caused a quarantine.
        wait_plugin_state(&node, "ready", Duration::from_secs(180));
        after.push(node.resident_bytes() >> 20);
        peak = peak.max(node.resident_bytes());
        rounds += 1;
    }

    assert!(peak <= warm + MAX_MEMORY_GROWTH, "memory grew from {warm} to {peak} bytes");
    let transitions = node.log().lines().filter(|line| line.contains("instance health changed")).count();
    assert_eq!(transitions, 0, "{}", node.log());
    let faults = injector.faults.load(Ordering::Relaxed);
    assert!(faults > 20, "only {faults} calls went wrong");
    // Health checks still work: a closed target is detected.
    drop(good.pop());
    eventually(Duration::from_secs(60), || {
        let seen = health(&node, "chaos-good");
        ensure(seen == (HEALTHY_TARGETS, HEALTHY_TARGETS - 1), || format!("{seen:?}"))
    });
    if seconds.is_some() {
        let overlaps = node.metric("muster_checks_overlapped_total");
        println!(
            "{:?}: {rounds} rounds, {faults} injected faults, 0 health transitions, memory {} MiB warm and {} MiB at most, \
             {after:?} MiB after each round, {overlaps} overlaps\n{}",
            clock.elapsed(),
            warm >> 20,
            peak >> 20,
            plugin(&node)
        );
    }
}
