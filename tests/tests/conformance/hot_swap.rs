//! Hot swap of a health check under load. Good, crashing and disagreeing versions are installed on a running
//! node, and no instance ever changes health.
//!
//! The versions are deliberately misbehaving plugins (`tests/guests`), all under one name.

use crate::common::{admin_list, plugin, plugin_ok};
use muster_test_guests::component;
use muster_tests::lines::{LineScript, LineTarget};
use muster_tests::requests::register_persistent;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Config, Node, encode, eventually};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tempfile::TempDir;

const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n";
const SERVICE: &str = "swapped";
const INSTANCES: u16 = 40;
/// Timeout for a command to complete on a busy machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

/// Creates a plugin directory with one version of `guest`.
fn plugin_dir(version: &str) -> TempDir {
    let dir = TempDir::with_prefix("muster-swap-").expect("a temporary directory");
    write_guest(dir.path(), version);
    dir
}

fn write_guest(dir: &Path, version: &str) -> PathBuf {
    let file = dir.join("guest.wasm");
    std::fs::write(&file, component(version)).expect("written");
    std::fs::write(dir.join("guest.toml"), MANIFEST).expect("written");
    file
}

fn node(dir: &Path) -> Node {
    Node::with(config(dir))
}

/// One verdict causes a health transition, so a single wrong verdict is visible.
fn config(dir: &Path) -> Config {
    let mut config = Config::new()
        .text("plugins", "directory", &dir.to_string_lossy())
        // The uploaded versions are unsigned.
        .text("plugins", "unsigned", "warn");
    for (key, value) in [("rise", "1"), ("fall", "1")] {
        config = config.set("health", key, value);
    }
    for (key, value) in
        [("first-delay", "100ms"), ("first-spread", "500ms"), ("max-interval", "1s"), ("timeout", "30s")]
    {
        config = config.text("health", key, value);
    }
    config = config.set("plugins.rollout", "shadow-runs", "20");
    for (key, value) in [
        ("shadow-time", "500ms"),
        ("stall-timeout", "120s"),
        ("probation", "1s"),
        ("latency-tolerance", "10s"),
    ] {
        config = config.text("plugins.rollout", key, value);
    }
    config
}

/// Opens a target that reports itself healthy.
fn healthy_target() -> LineTarget {
    LineTarget::open(LineScript::Greet(b"well".to_vec()))
}

/// Sets the service's checker, with one check port for all instances.
fn set_checker(node: &Node, service: &str, port: u16, checker: &str) {
    // The service already exists on a second call.
    node.post(format!("/nacos/v1/ns/service?serviceName={service}"));
    let query =
        format!("serviceName={service}&clusterName=DEFAULT&checkPort={port}&useInstancePort4Check=false");
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(checker))).ok();
}

/// Registers persistent instances checked by `guest` and waits until all are healthy.
fn populate(node: &Node, target: &LineTarget) {
    set_checker(node, SERVICE, target.port, r#"{"type":"guest"}"#);
    register(node);
    eventually(COMMAND_TIMEOUT, || {
        ensure(healthy_count(node) == usize::from(INSTANCES), || format!("{}", admin_list(node, SERVICE)))
    });
}

/// Registers persistent instances as unhealthy.
fn register(node: &Node) {
    (1..=INSTANCES).for_each(|port| register_persistent(node, SERVICE, port, false));
}

fn healthy_count(node: &Node) -> usize {
    let list = admin_list(node, SERVICE);
    list.as_array().into_iter().flatten().filter(|instance| instance["healthy"] == true).count()
}

/// Waits until a field of the last verdict on an instance has this value.
fn wait_for_verdict(node: &Node, port: u16, field: &str, value: &str) {
    let query = format!("serviceName={SERVICE}&ip=127.0.0.1&port={port}");
    let last = || node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data()["probe"]["last"].clone();
    eventually(COMMAND_TIMEOUT, || ensure(last()[field] == value, || last().to_string()));
}

/// Polls continuously for instances that are reported unhealthy.
struct HealthWatcher {
    stopped: Arc<AtomicBool>,
    flips: Arc<AtomicUsize>,
    worker: Option<JoinHandle<()>>,
}

impl HealthWatcher {
    fn start(node: &Node) -> Self {
        let (end, flips) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let (http, stop, count) = (node.http(), end.clone(), flips.clone());
        let worker = std::thread::spawn(move || {
            while !stop.load(Ordering::SeqCst) {
                let list = http.get(format!("/nacos/v3/admin/ns/instance/list?serviceName={SERVICE}")).data();
                let down = list
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter(|instance| instance["healthy"] != true)
                    .count();
                count.fetch_add(down, Ordering::SeqCst);
                pause(Duration::from_millis(20));
            }
        });
        Self { stopped: end, flips, worker: Some(worker) }
    }

    #[track_caller]
    fn assert_no_flips(mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        let joined = self.worker.take().map(JoinHandle::join);
        assert!(matches!(joined, Some(Ok(()))), "the watcher ran until the end");
        assert_eq!(self.flips.load(Ordering::SeqCst), 0, "instances seen unhealthy");
    }
}

fn versions(node: &Node) -> Value {
    node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0].clone()
}

fn active_digest(node: &Node) -> Value {
    let all = versions(node);
    assert_eq!(all["versions"][0]["state"], "active", "{all}");
    all["versions"][0]["sha256"].clone()
}

/// Returns a metric of `guest`. All its builds report version 1.0.0.
fn metric(node: &Node, name: &str, role: &str, extra: &str) -> f64 {
    let labels = format!("kind=\"health-check\",plugin=\"guest\",version=\"1.0.0\",role=\"{role}\"{extra}");
    node.metric(&format!("muster_plugin_{name}{{{labels}}}"))
}

/// Returns the message of the first instance's last probe.
fn last_probe_message(node: &Node) -> String {
    let query = format!("serviceName={SERVICE}&ip=127.0.0.1&port=1");
    let explained = node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data();
    explained["probe"]["last"]["message"].as_str().unwrap_or_default().to_owned()
}

/// Waits until `version` produces the verdicts: `counts_calls` reports its call count, `connects` has no
/// message.
fn wait_checked_by(node: &Node, version: &str) {
    let counts = version == "counts_calls";
    eventually(COMMAND_TIMEOUT, || {
        ensure(last_probe_message(node).contains("from") == counts, || {
            format!("{:?}", last_probe_message(node))
        })
    });
}

#[test]
fn faulty_candidates_roll_back_and_disagreeing_ones_pause_without_health_transitions() {
    let (dir, upload_dir) = (plugin_dir("connects"), TempDir::new().expect("a temporary directory"));
    let (node, target) = (node(dir.path()), healthy_target());
    populate(&node, &target);
    let before = active_digest(&node);
    let watcher = HealthWatcher::start(&node);
    for (version, reason) in [("subtly_wrong:breaks", "trap"), ("subtly_wrong:loops", "deadline")] {
        let file = write_guest(upload_dir.path(), version);
        let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
        assert!(!succeeded && output.contains("rolled back in shadow"), "{version}: {output}");
        let all = versions(&node);
        assert_eq!((&all["failed"]["reason"], &all["rollout"]), (&reason.into(), &Value::Null), "{all}");
        assert_eq!(active_digest(&node), before, "{version}");
    }
    // Paused by simulated failures, although all targets are healthy.
    let file = write_guest(upload_dir.path(), "does_nothing");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    assert!(!succeeded && output.contains("a target that refuses connections would be healthy"), "{output}");
    assert_eq!(active_digest(&node), before);
    // Rejected before any probe: its name differs from its manifest.
    let file = write_guest(upload_dir.path(), "lies_about_name");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    assert!(!succeeded && output.contains("rolled back during compilation"), "{output}");
    assert!(node.metric("muster_plugin_versions_rolled_back_total{reason=\"trap\"}") == 1.0);
    let recent = node.get("/nacos/v3/admin/muster/events/recent").data();
    let count =
        |kind: &str| recent["items"].as_array().unwrap().iter().filter(|item| item["kind"] == kind).count();
    assert!(count("rollout.rolled-back") >= 2 && count("rollout.paused") >= 1, "{recent}");
    assert_eq!(count("rollout.activated"), 0, "{recent}");
    watcher.assert_no_flips();
}

#[test]
fn slow_candidate_is_rolled_back() {
    let (dir, upload_dir) = (plugin_dir("does_nothing"), TempDir::new().expect("a temporary directory"));
    // Estimating tail latency needs a hundred samples.
    let config = config(dir.path()).set("plugins.rollout", "shadow-runs", "500");
    let config =
        config.set("plugins.rollout", "slowdown", "1").text("plugins.rollout", "latency-tolerance", "200ms");
    let (node, target) = (Node::with(config), healthy_target());
    populate(&node, &target);
    let watcher = HealthWatcher::start(&node);
    let file = write_guest(upload_dir.path(), "subtly_wrong:slow");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    assert!(!succeeded && output.contains("rolled back in shadow"), "{output}");
    assert_eq!(versions(&node)["failed"]["reason"], "latency", "{output}");
    watcher.assert_no_flips();
}

/// Faults caused by one service are isolated: a target that crashes every version does not block the rollout
/// for other services.
#[test]
fn service_that_crashes_both_versions_does_not_block_the_rollout() {
    let (dir, upload_dir) =
        (plugin_dir("subtly_wrong:honest"), TempDir::new().expect("a temporary directory"));
    let mut config = config(dir.path()).set("plugins.rollout", "shadow-share", "1.0");
    // The rollout is advanced manually. The candidate crashes in both stages before it is suspended for that
    // service.
    for (key, value) in [("shadow-time", "120s"), ("probation", "4s")] {
        config = config.text("plugins.rollout", key, value);
    }
    let (node, target) = (Node::with(config), healthy_target());
    populate(&node, &target);
    let breaking = LineTarget::open(LineScript::Greet(b"abort".to_vec()));
    set_checker(&node, "breaks", breaking.port, r#"{"type":"guest"}"#);
    node.post("/nacos/v1/ns/instance?serviceName=breaks&ip=127.0.0.1&port=1&ephemeral=false").ok();
    let (first, watcher) = (active_digest(&node), HealthWatcher::start(&node));
    let file = write_guest(upload_dir.path(), "subtly_wrong:honest-2");
    let traps = |version: &Value| version["faults"]["plugin.trap"].as_u64().unwrap_or_default();
    let wait_until = |expected: &dyn Fn(&Value) -> bool| {
        eventually(COMMAND_TIMEOUT, || {
            let all = versions(&node);
            if expected(&all) { Ok(all) } else { Err(all.to_string()) }
        })
    };
    plugin_ok(&node, &["install", &file.to_string_lossy()]);
    wait_until(&|all| traps(&all["versions"][1]) > 0);
    plugin_ok(&node, &["rollout", "guest", "--to", "active"]);
    let after_activation = wait_until(&|all| all["versions"][0]["sha256"] != first);
    wait_until(&|all| traps(&all["versions"][0]) > traps(&after_activation["versions"][0]));
    wait_until(&|all| all["rollout"].is_null());
    assert_ne!(active_digest(&node), first, "{}", versions(&node));
    assert_eq!(
        admin_list(&node, "breaks")[0]["healthy"],
        true,
        "inconclusive probes leave its health unchanged"
    );
    watcher.assert_no_flips();
}

/// A quarantined version gives no verdicts to compare with, so the instances' health stands in for them.
#[test]
fn fix_for_a_quarantined_check_is_compared_before_it_ends_the_quarantine() {
    let (dir, upload_dir) = (plugin_dir("counts_calls"), TempDir::new().expect("a temporary directory"));
    let config = config(dir.path()).set("plugins.rollout", "shadow-runs", "1");
    let (node, target) = (Node::with(config), LineTarget::open(LineScript::Hang));
    set_checker(&node, SERVICE, target.port, r#"{"type":"guest"}"#);
    plugin_ok(&node, &["quarantine", "guest"]);
    register(&node);
    let install = |version: &str| {
        plugin(&node, &["install", &write_guest(upload_dir.path(), version).to_string_lossy(), "--wait"])
    };
    let (succeeded, output) = install("does_nothing");
    assert!(!succeeded && output.contains("a target that refuses connections would be healthy"), "{output}");
    assert_eq!(healthy_count(&node), 0);
    assert_eq!(metric(&node, "quarantined", "candidate", ""), 0.0, "it has a series of its own");
    let (succeeded, output) = install("connects");
    assert!(succeeded, "{output}");
    eventually(COMMAND_TIMEOUT, || {
        ensure(healthy_count(&node) == usize::from(INSTANCES), || healthy_count(&node).to_string())
    });

    // To the node, a closed port is the same as a wrong version that fails every instance.
    plugin_ok(&node, &["quarantine", "guest"]);
    // A probe that began before the quarantine must not find the port closed.
    (1..=INSTANCES).for_each(|port| wait_for_verdict(&node, port, "code", "plugin.called-off"));
    let watcher = HealthWatcher::start(&node);
    drop(target);
    let (_, refusal) = install("counts_calls");
    let digest = refusal.split_once("--approve ").and_then(|(_, rest)| rest.split_whitespace().next());
    let file = upload_dir.path().join("guest.wasm").display().to_string();
    let (succeeded, output) =
        plugin(&node, &["install", &file, "--approve", digest.expect(&refusal), "--wait"]);
    assert!(!succeeded && output.contains("paused") && output.contains("would be unhealthy"), "{output}");
    watcher.assert_no_flips();
}

/// The same holds where a version crashes on too few instances for a quarantine.
#[test]
fn fix_for_a_crashing_check_pauses_before_it_fails_a_healthy_instance() {
    let dir = plugin_dir("subtly_wrong:honest");
    let upload_dir = TempDir::new().expect("a temporary directory");
    let node = node(dir.path());
    let target = healthy_target();
    populate(&node, &target);
    let breaking = LineTarget::open(LineScript::Greet(b"abort".to_vec()));
    let cluster = format!("serviceName={SERVICE}&clusterName=B");
    let checker = encode(r#"{"type":"guest"}"#);
    node.put(format!(
        "/nacos/v1/ns/cluster?{cluster}&checkPort=1&useInstancePort4Check=true&healthChecker={checker}"
    ))
    .ok();
    node.post(format!("/nacos/v1/ns/instance?{cluster}&ip=127.0.0.1&port={}&ephemeral=false", breaking.port))
        .ok();
    eventually(COMMAND_TIMEOUT, || {
        ensure(versions(&node)["versions"][0]["faults"]["plugin.trap"].is_u64(), || {
            versions(&node).to_string()
        })
    });
    let file = write_guest(upload_dir.path(), "subtly_wrong:survives");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    assert!(!succeeded && output.contains("paused") && output.contains("would be unhealthy"), "{output}");
}

/// The candidate validates each service's settings before it probes any instance.
#[test]
fn candidate_that_rejects_current_settings_is_rolled_back() {
    let (dir, upload_dir) = (plugin_dir("tells_secrets"), TempDir::new().expect("a temporary directory"));
    let node = node(dir.path());
    set_checker(&node, SERVICE, 1, r#"{"type":"guest","password":"of the service"}"#);
    let before = active_digest(&node);
    // This version accepts no `password` setting.
    let file = write_guest(upload_dir.path(), "counts_calls");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    let reason = format!("DEFAULT_GROUP@@{SERVICE} are not accepted: setting 'password'");
    assert!(
        !succeeded && output.contains("rolled back during validation") && output.contains(&reason),
        "{output}"
    );
    assert!(!output.contains("of the service"), "{output}");
    assert_eq!(active_digest(&node), before);
}

#[test]
fn good_candidate_rolls_out_survives_a_restart_and_can_be_rolled_back() {
    let dir = plugin_dir("counts_calls");
    let (mut node, target) = (node(dir.path()), LineTarget::open(LineScript::Hang));
    populate(&node, &target);
    let first = active_digest(&node);
    let watcher = HealthWatcher::start(&node);
    // It requests fewer grants than the previous version, so it needs no approval.
    write_guest(dir.path(), "connects");
    let mut stages = Vec::new();
    eventually(COMMAND_TIMEOUT, || {
        let all = versions(&node);
        if let Some(stage) = all["rollout"]["stage"].as_str()
            && stages.last().is_none_or(|last| last != stage)
        {
            stages.push(stage.to_owned());
        }
        ensure(all["versions"][0]["sha256"] != first && all["rollout"].is_null(), || format!("{all}"))
    });
    for stage in ["shadow", "probation"] {
        assert!(stages.iter().any(|seen| seen == stage), "{stage} is not among {stages:?}");
    }
    wait_checked_by(&node, "connects");
    watcher.assert_no_flips();

    let second = active_digest(&node);
    node.stop();
    node.start_again();
    assert_eq!(active_digest(&node), second, "a restart activates the desired version");

    let watcher = HealthWatcher::start(&node);
    let (succeeded, output) = plugin(&node, &["rollback", "guest"]);
    assert!(succeeded && output.contains("active"), "{output}");
    assert_eq!(active_digest(&node), first);
    wait_checked_by(&node, "counts_calls");
    let (succeeded, output) = plugin(&node, &["rollback", "guest"]);
    assert!(!succeeded && output.contains("no previous version"), "{output}");
    watcher.assert_no_flips();

    node.stop();
    node.start_again();
    assert_eq!(active_digest(&node), first, "the version in the directory stays rolled back");
}

#[test]
fn quarantined_plugin_is_not_called_and_health_is_unchanged() {
    let dir = plugin_dir("counts_calls");
    let (node, target) = (node(dir.path()), LineTarget::open(LineScript::Hang));
    populate(&node, &target);
    let watcher = HealthWatcher::start(&node);
    let (succeeded, output) = plugin(&node, &["quarantine", "guest"]);
    assert!(succeeded && output.contains("quarantined"), "{output}");
    wait_for_verdict(&node, 1, "code", "plugin.called-off");
    let metric = |name: &str, extra: &str| metric(&node, name, "active", extra);
    assert_eq!(metric("quarantined", ""), 1.0);
    assert!(metric("verdicts_total", ",outcome=\"passed\"") >= f64::from(INSTANCES));
    assert!(metric("p99_seconds", "") > 0.0 && metric("memory_bytes", "") > 65_535.0);
    let (succeeded, output) = plugin(&node, &["quarantine", "guest", "--release"]);
    assert!(succeeded, "{output}");
    wait_for_verdict(&node, 1, "outcome", "passed");
    watcher.assert_no_flips();
}

#[test]
fn plugin_that_fails_in_validation_is_named_with_the_cause() {
    let dir = plugin_dir("panics");
    let checker = encode(r#"{"type":"guest","what":"trap"}"#);
    node(dir.path())
        .post(format!("/nacos/v3/admin/muster/check/validate?serviceName=s&healthChecker={checker}"))
        .has(500, "health checker guest could not validate its settings: trapped");
}

/// The cluster's desired state is reapplied whenever any part of it changes, so it must agree with the node.
#[test]
fn new_version_ends_a_quarantine_permanently() {
    let dir = plugin_dir("counts_calls");
    let mut node = node(dir.path());
    // The second command returns only after the node has applied the first.
    let change_another = |node: &Node| {
        plugin_ok(node, &["quarantine", "subset"]);
        plugin_ok(node, &["quarantine", "subset", "--release"]);
    };
    let first = active_digest(&node);
    assert!(plugin_ok(&node, &["quarantine", "guest"]).contains("quarantined"));
    write_guest(dir.path(), "connects");
    eventually(COMMAND_TIMEOUT, || {
        let all = versions(&node);
        let version = &all["versions"][0];
        ensure(version["state"] == "active" && version["sha256"] != first, || all.to_string())
    });
    let second = active_digest(&node);
    change_another(&node);
    assert_eq!(active_digest(&node), second);
    node.stop();
    node.start_again();
    change_another(&node);
    assert_eq!(active_digest(&node), second, "after a restart");

    plugin_ok(&node, &["quarantine", "guest"]);
    let output = plugin_ok(&node, &["rollback", "guest"]);
    assert!(output.contains("active") && output.contains("was in quarantine"), "{output}");
    change_another(&node);
    assert_eq!(active_digest(&node), first);
}

#[test]
fn invalid_commands_explain_the_fix() {
    let upload_dir = TempDir::new().expect("a temporary directory");
    let node = crate::common::node();
    let assert_rejected = |args: &[&str], expected_text: &str| {
        let (succeeded, output) = plugin(node, args);
        assert!(!succeeded && output.contains(expected_text), "{args:?}: {output}");
    };
    assert_rejected(&["rollout", "nobody"], "there is no plugin \"nobody\"");
    assert_rejected(&["rollout", "TCP"], "has no candidate version");
    assert_rejected(&["rollback", "TCP"], "has no previous version");
    std::fs::write(upload_dir.path().join("tcp.wasm"), component("does_nothing")).expect("written");
    std::fs::write(upload_dir.path().join("tcp.toml"), MANIFEST.replace("guest", "TCP")).expect("written");
    let file = upload_dir.path().join("tcp.wasm");
    assert_rejected(&["install", &file.to_string_lossy()], "plugins.replace-bundled = true");
    // Uploads through the API are untrusted.
    let unsigned = write_guest(upload_dir.path(), "does_nothing");
    assert_rejected(&["install", &unsigned.to_string_lossy(), "--wait"], "it is not signed");
    std::fs::remove_file(upload_dir.path().join("tcp.toml")).expect("removed");
    assert_rejected(&["install", &file.to_string_lossy()], "has no manifest");
}

/// Uploads through the API are untrusted: an unsigned plugin is not stored and cannot block a later start.
#[test]
fn rejected_plugin_is_not_stored() {
    let (dir, upload_dir) = (plugin_dir("does_nothing"), TempDir::new().expect("a temporary directory"));
    let mut node = Node::with(Config::new().text("plugins", "directory", &dir.path().to_string_lossy()));
    let before = versions(&node);
    let file = write_guest(upload_dir.path(), "counts_calls");
    let (succeeded, output) = plugin(&node, &["install", &file.to_string_lossy(), "--wait"]);
    assert!(!succeeded && output.contains("it is not signed"), "{output}");
    assert_eq!(versions(&node)["versions"][0]["sha256"], before["versions"][0]["sha256"]);
    assert_eq!(versions(&node)["failed"], Value::Null, "it never became a candidate");
    node.stop();
    node.start_again();
    assert_eq!(active_digest(&node), before["versions"][0]["sha256"]);
}

/// Plugins in a standalone node's directory need no signature, and their grants can still be approved.
#[test]
fn local_plugin_with_more_grants_activates_after_approval() {
    let dir = plugin_dir("does_nothing");
    let config = Config::new().text("plugins.rollout", "probation", "100ms").text(
        "plugins.rollout",
        "stall-timeout",
        "100ms",
    );
    let node = Node::with(config.text("plugins", "directory", &dir.path().to_string_lossy()));
    let first = active_digest(&node);
    let file = write_guest(dir.path(), "counts_calls").to_string_lossy().into_owned();
    let digest = eventually(COMMAND_TIMEOUT, || {
        let failed = versions(&node)["failed"]["message"].clone();
        let digest =
            failed.as_str().and_then(|output| output.split_once("--approve ")).map(|(_, digest)| digest);
        digest.map(str::to_owned).ok_or_else(|| failed.to_string())
    });
    assert_eq!(active_digest(&node), first);
    let (succeeded, output) = plugin(&node, &["install", &file, "--approve", &digest, "--wait"]);
    assert!(succeeded, "{output}");
    assert_ne!(active_digest(&node), first);
}
