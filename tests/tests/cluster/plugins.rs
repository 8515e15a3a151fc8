//! Cluster rollout of plugins: installed on one member, evaluated by each, activated on all together.

use muster_test_guests::component;
use muster_tests::cli::muster_at;
use muster_tests::lines::{LineScript, LineTarget};
use muster_tests::node::binary;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::process::run;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::cell::Cell;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\n";
const SERVICE: &str = "checked-by-guest";
const WITH_SECRET: &str = "checked-with-a-secret";
const INSTANCES: u16 = 12;
/// Timeout for a command to complete on a busy machine.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(120);

/// One verdict causes a health transition, so that a single wrong one is visible.
fn fast_rollout(config: Config) -> Config {
    short_stages(config)
        // The test plugins are unsigned.
        .text("plugins", "unsigned", "warn")
        .set("plugins", "cluster-grants", "true")
        .text("secrets", "probe", "Marked-Secret-of-the-check")
        .set("health", "rise", "1")
        .set("health", "fall", "1")
}

/// A few probes complete each rollout stage.
pub(crate) fn short_stages(mut config: Config) -> Config {
    for (key, value) in
        [("first-delay", "100ms"), ("first-spread", "500ms"), ("max-interval", "500ms"), ("timeout", "30s")]
    {
        config = config.text("health", key, value);
    }
    config = config.set("plugins.rollout", "shadow-runs", "5");
    for (key, value) in
        [("shadow-time", "200ms"), ("stall-timeout", "2s"), ("probation", "1s"), ("latency-tolerance", "10s")]
    {
        config = config.text("plugins.rollout", key, value);
    }
    config
}

/// Installs a version through one member and returns its digest.
fn install(node: &Node, version: &str, approve: &str) -> String {
    let path = format!(
        "/nacos/v3/admin/muster/plugins/install?manifest={}&approve={}",
        encode(MANIFEST),
        encode(approve)
    );
    let sent = node.http().send(&Request::new("POST", path).wasm(component(version)));
    sent.data()["sha256"].as_str().expect("its digest").to_owned()
}

fn versions(node: &Node) -> Value {
    node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0].clone()
}

/// Returns every member's view of the plugin, queried through `node`.
fn versions_on_all_members(node: &Node) -> Vec<Value> {
    let reports = node.get("/nacos/v3/admin/muster/plugins/versions?scope=cluster&name=guest").data();
    reports.as_array().cloned().unwrap_or_default()
}

/// Waits until this version is active on every running member and no rollout is in progress.
#[track_caller]
fn wait_all_active(cluster: &Cluster, sha256: &str) {
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(versions).collect();
        let settled = |entry: &Value| {
            entry["versions"][0]["sha256"] == sha256
                && entry["versions"][0]["state"] == "active"
                && entry["rollout"].is_null()
        };
        ensure(seen.iter().all(settled), || format!("not {sha256}: {seen:#?}"))
    });
}

fn healthy_count(node: &Node) -> usize {
    let list = node.get(format!("/nacos/v3/admin/ns/instance/list?serviceName={SERVICE}")).data();
    list.as_array().into_iter().flatten().filter(|entry| entry["healthy"] == true).count()
}

/// Registers persistent instances checked by `guest`, and waits until every member reports them healthy.
fn register_instances(cluster: &Cluster, target: &LineTarget) {
    let node = cluster.node(0);
    node.post(format!("/nacos/v1/ns/service?serviceName={SERVICE}")).ok();
    let query = format!("serviceName={SERVICE}&clusterName=DEFAULT&checkPort={}", target.port);
    let checker = encode(r#"{"type":"guest"}"#);
    node.put(format!("/nacos/v1/ns/cluster?{query}&useInstancePort4Check=false&healthChecker={checker}"))
        .ok();
    for port in 1..=INSTANCES {
        let query = format!("serviceName={SERVICE}&ip=127.0.0.1&port={port}&ephemeral=false&healthy=false");
        node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
    }
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<usize> = cluster.all().map(healthy_count).collect();
        ensure(seen.iter().all(|count| *count == usize::from(INSTANCES)), || format!("{seen:?}"))
    });
}

/// Stores an HTTP checker that needs a secret, and returns the response status.
fn put_http_checker(node: &Node) -> u16 {
    // Fails on later calls, when the service exists.
    node.post(format!("/nacos/v1/ns/service?serviceName={WITH_SECRET}"));
    let query = format!("serviceName={WITH_SECRET}&clusterName=DEFAULT&checkPort=80");
    let checker =
        json!({"type": "HTTP", "headers": "Authorization:Bearer ${secret.token}", "token": "secret:probe"});
    let checker = encode(&checker.to_string());
    let path = format!("/nacos/v1/ns/cluster?{query}&useInstancePort4Check=true&healthChecker={checker}");
    node.put(path).status
}

/// Waits until every running member grants these secrets to the HTTP plugin.
#[track_caller]
fn wait_all_grant(cluster: &Cluster, secrets: &[&str]) {
    let granted = |node: &Node| {
        node.get("/nacos/v3/admin/muster/plugins/grants?name=HTTP").data()[0]["inForce"]["secrets"].clone()
    };
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(granted).collect();
        ensure(seen.iter().all(|entry| *entry == json!(secrets)), || format!("{seen:?}"))
    });
}

/// Waits until the cluster-wide query through `node` shows this version active on every member.
#[track_caller]
fn wait_all_report_active(node: &Node, sha256: &str) {
    let reports = eventually(ROLLOUT_TIMEOUT, || {
        let reports = versions_on_all_members(node);
        let active = |entry: &&Value| entry["plugins"][0]["versions"][0]["sha256"] == sha256;
        ensure(reports.iter().filter(active).count() == 3, || format!("{reports:#?}")).map(|()| reports)
    });
    let calls = |entry: &Value| entry["plugins"][0]["versions"][0]["calls"].as_u64().unwrap_or_default();
    assert!(reports.iter().map(calls).sum::<u64>() > 0, "each member counts its own calls: {reports:#?}");
}

/// A grant or revocation at one member applies on all.
#[track_caller]
fn check_secret_grant_and_revoke(cluster: &Cluster, target: &HttpTarget) {
    wait_all_grant(cluster, &["probe"]);
    assert_eq!(put_http_checker(cluster.node(2)), 200);
    let query = format!("serviceName={WITH_SECRET}&ip=127.0.0.1&port={}", target.port);
    cluster.node(1).post(format!("/nacos/v1/ns/instance?{query}&ephemeral=false&healthy=false")).ok();
    eventually(ROLLOUT_TIMEOUT, || {
        let sent = |(name, value): &(String, String)| {
            name == "authorization" && value == "Bearer Marked-Secret-of-the-check"
        };
        let requests = target.requests();
        ensure(requests.iter().any(|entry| entry.headers.iter().any(sent)), || format!("{requests:?}"))
    });
    cluster.node(1).post("/nacos/v3/admin/muster/plugins/revoke?name=HTTP&secrets=probe").data();
    wait_all_grant(cluster, &[]);
    assert_eq!(put_http_checker(cluster.node(0)), 400);
}

/// Binding or unbinding a filter at one member applies on all.
#[track_caller]
fn check_filter_bind_and_unbind(cluster: &Cluster) {
    let count = |node: &Node| {
        let list =
            node.get(format!("/nacos/v1/ns/instance/list?serviceName={SERVICE}&clientIP=10.1.1.1")).json();
        list["hosts"].as_array().map_or(0, Vec::len)
    };
    let wait_all_list = |expected: usize| {
        eventually(ROLLOUT_TIMEOUT, || {
            let seen: Vec<usize> = cluster.all().map(count).collect();
            ensure(seen.iter().all(|count| *count == expected), || format!("{seen:?}"))
        });
    };
    let scope = format!("name=subset&service={SERVICE}");
    let settings = encode(r#"{"size":3}"#);
    cluster.node(0).post(format!("/nacos/v3/admin/muster/plugins/bind?{scope}&settings={settings}")).data();
    wait_all_list(3);
    cluster.node(2).post(format!("/nacos/v3/admin/muster/plugins/unbind?{scope}")).data();
    wait_all_list(usize::from(INSTANCES));
}

/// Rolls back to `previous`, which lacks the setting `password`.
#[track_caller]
fn check_rollback_validates_settings(cluster: &Cluster, previous: &str) {
    let node = cluster.node(2);
    let assert_ends = |args: &[&str], succeeds: bool, text: &str| {
        let (code, output) = muster_at(node, args);
        assert!((code == Some(0)) == succeeds && output.contains(text), "{args:?}: {output}");
    };
    node.post("/nacos/v1/ns/service?serviceName=newer").ok();
    assert_ends(&["service", "check", "newer", "guest", "what=login", "password=sesame"], true, "");
    assert_ends(&["plugin", "rollback", "guest"], false, "the previous version rejects the settings");
    assert_ends(&["service", "check", "newer", "TCP"], true, "");
    node.post("/nacos/v3/admin/muster/plugins/rollback?name=guest").data();
    wait_all_active(cluster, previous);
    assert_ends(&["service", "check", "newer", "--undo"], false, "rejects the previous check");
}

#[test]
fn version_installed_on_one_member_activates_on_all_and_rolls_back_from_any() {
    let mut cluster = Cluster::start_with(3, fast_rollout);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let first = install(cluster.node(0), "connects", "");
    wait_all_active(&cluster, &first);
    let audit_log = cluster.node(0).get("/nacos/v3/admin/muster/audit?size=100").data();
    let is_activation =
        |entry: &Value| entry["by"] == "plugin rollout" && entry["altered"].to_string().contains("guest");
    assert!(audit_log.as_array().unwrap().iter().any(is_activation), "{audit_log:#}");
    let target = LineTarget::open(LineScript::Greet(b"well".to_vec()));
    register_instances(&cluster, &target);

    // A version that traps: the member that detects it notifies the others.
    install(cluster.node(1), "subtly_wrong:breaks", "");
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(versions).collect();
        let reasons: Vec<&str> = seen.iter().filter_map(|entry| entry["failed"]["reason"].as_str()).collect();
        let reports = reasons.len() == 3 && reasons.contains(&"trap");
        ensure(reports, || format!("{seen:#?}"))
    });
    wait_all_active(&cluster, &first);

    // A version that requests more grants, approved once for all members.
    install(cluster.node(1), "counts_calls", "");
    let digest = eventually(ROLLOUT_TIMEOUT, || {
        let failed = versions(cluster.node(1))["failed"]["message"].clone();
        let digest =
            failed.as_str().and_then(|output| output.split_once("--approve ")).map(|(_, digest)| digest);
        digest.map(str::to_owned).ok_or_else(|| failed.to_string())
    });
    let second = install(cluster.node(1), "counts_calls", &digest);
    wait_all_active(&cluster, &second);
    check_rollback_validates_settings(&cluster, &first);

    // A member that was down gets the version from its peers, not from the original source, and learns of new
    // grants.
    let http_target = HttpTarget::open(200);
    assert_eq!(put_http_checker(cluster.node(2)), 400);
    cluster.kill(2);
    wait_for_leader(&cluster, 3);
    install(cluster.node(0), "counts_calls", &digest);
    cluster.node(0).post("/nacos/v3/admin/muster/plugins/grant?name=HTTP&secrets=probe").data();
    wait_all_active(&cluster, &second);
    let reports = eventually(ROLLOUT_TIMEOUT, || {
        let reports = versions_on_all_members(cluster.node(1));
        let silent =
            reports.iter().filter(|entry| entry["error"].is_string() && entry["plugins"].is_null()).count();
        ensure(silent == 1, || format!("{reports:#?}")).map(|()| reports)
    });
    assert_eq!(reports.len(), 3, "an unreachable member is still listed");
    cluster.revive(2);
    wait_all_active(&cluster, &second);
    wait_all_report_active(cluster.node(1), &second);
    check_secret_grant_and_revoke(&cluster, &http_target);
    check_filter_bind_and_unbind(&cluster);

    cluster.node(1).post("/nacos/v3/admin/muster/plugins/quarantine?name=guest").data();
    eventually(ROLLOUT_TIMEOUT, || {
        let is_quarantined = |node: &Node| versions(node)["versions"][0]["state"] == "quarantined";
        ensure(cluster.all().all(is_quarantined), || "not every member has quarantined it".to_owned())
    });
    for node in cluster.all() {
        assert_eq!(healthy_count(node), usize::from(INSTANCES), "no version caused a health transition");
    }
}

/// While all targets are healthy, a check that always passes looks correct.
#[test]
fn subtly_wrong_checks_never_become_active() {
    let cluster = Cluster::start_with(3, fast_rollout);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let honest = install(cluster.node(0), "subtly_wrong:honest", "");
    wait_all_active(&cluster, &honest);
    let target = LineTarget::open(LineScript::Greet(b"well".to_vec()));
    register_instances(&cluster, &target);
    for defect in ["always", "refused", "garbage", "last", "tenth", "sleeps"] {
        let sent = install(cluster.node(1), &format!("subtly_wrong:{defect}"), "");
        let reason = eventually(ROLLOUT_TIMEOUT, || {
            let all = versions(cluster.node(1));
            let field = if defect == "sleeps" { &all["failed"] } else { &all["rollout"] };
            let is_stopped = field["sha256"] == sent && (defect == "sleeps" || field["stage"] == "paused");
            ensure(is_stopped, || format!("{defect}: {all:#}")).map(|()| field.to_string())
        });
        assert!(reason.contains("a target that") || reason.contains("simulated"), "{defect}: {reason}");
        if defect != "sleeps" {
            cluster.node(1).post("/nacos/v3/admin/muster/plugins/rollback?name=guest").data();
        }
        wait_all_active(&cluster, &honest);
    }
    let again = install(cluster.node(2), "subtly_wrong:honest-2", "");
    wait_all_active(&cluster, &again);
    assert!(cluster.all().all(|node| healthy_count(node) == usize::from(INSTANCES)));
}

#[test]
fn a_member_that_takes_no_unsigned_files_is_named_and_holds_no_rollout_back() {
    let nth = Cell::new(0);
    let cluster = Cluster::start_with(3, |config| {
        let config = fast_rollout(config);
        match nth.replace(nth.get() + 1) {
            2 => config.text("plugins", "unsigned", "deny"),
            _ => config,
        }
    });
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    install(cluster.node(0), "connects", "");
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(versions).collect();
        let is_active = seen[..2].iter().all(|plugin| plugin["versions"][0]["state"] == "active");
        let is_named = seen[2]["obstacle"].as_str().is_some_and(|text| text.contains("the active version"));
        ensure(is_active && is_named, || format!("{seen:#?}"))
    });
    let stored = std::fs::read_dir(cluster.node(2).data().join("plugins")).into_iter().flatten().flatten();
    assert!(stored.map(|file| file.path()).all(|file| file.extension().is_some_and(|end| end == "json")));
}

#[test]
fn concurrent_installations_of_one_version_activate_it() {
    let node = Node::with(fast_rollout(Config::new()));
    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(MANIFEST));
    let request = Request::new("POST", path).wasm(component("connects"));
    let stored = std::thread::scope(|scope| {
        let senders = [(); 4].map(|()| node.http()).map(|http| {
            let request = &request;
            scope.spawn(move || http.send(request))
        });
        senders.map(|sender| sender.join().expect("it is sent"))
    });
    assert!(stored.iter().all(|reply| reply.status == 200), "{stored:?}");
    eventually(ROLLOUT_TIMEOUT, || {
        let seen = versions(&node);
        ensure(seen["versions"][0]["state"] == "active", || seen.to_string())
    });
}

/// Returns a directory with a version of `guest` signed by its `team.key`, and the public key.
fn signed_plugin(version: &str, manifest: &str) -> (TempDir, String) {
    let dir = TempDir::with_prefix("muster-signed-").expect("a temporary directory");
    std::fs::write(dir.path().join("guest.wasm"), component(version)).expect("written");
    std::fs::write(dir.path().join("guest.toml"), manifest).expect("written");
    for args in [&["keygen", "team.key"][..], &["sign", "guest.wasm", "--key", "team.key"]] {
        run(Command::new(binary()).current_dir(&dir).arg("plugin").args(args), ROLLOUT_TIMEOUT);
    }
    let key = std::fs::read_to_string(dir.path().join("team.key.pub")).expect("a public key");
    (dir, key.trim().to_owned())
}

/// Every member verifies the signature itself, wherever the files came from.
#[test]
fn signed_file_in_one_members_directory_activates_on_all_and_outlasts_its_key() {
    let ((signed_dir, key), dir) =
        (signed_plugin("connects", MANIFEST), TempDir::new().expect("a temporary directory"));
    let (resigned_dir, new_key) = signed_plugin("connects", MANIFEST);
    let nth = Cell::new(0);
    let mut cluster = Cluster::start_with(3, |config| {
        let config = fast_rollout(config).text("plugins", "unsigned", "deny");
        let config = config.set("plugins", "trust-keys", &json!([key, new_key]).to_string());
        match nth.replace(nth.get() + 1) {
            1 => config.text("plugins", "directory", &dir.path().to_string_lossy()),
            _ => config,
        }
    });
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    for name in ["guest.sig", "guest.toml", "guest.wasm"] {
        std::fs::copy(signed_dir.path().join(name), dir.path().join(name)).expect("copied");
    }
    let sha256 = eventually(ROLLOUT_TIMEOUT, || {
        let version = versions(cluster.node(0))["versions"][0].clone();
        let sha256 = version["sha256"].as_str().filter(|_| version["state"] == "active");
        sha256.map(str::to_owned).ok_or_else(|| version.to_string())
    });
    wait_all_active(&cluster, &sha256);
    let is_replicated = |index| versions(cluster.node(index)).to_string().contains("through another member");
    assert_eq!([0, 1, 2].map(is_replicated), [true, false, true]);

    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(MANIFEST));
    let unsigned = Request::new("POST", path).wasm(component("counts_calls"));
    let refused = cluster.node(2).http().send(&unsigned);
    assert_eq!(refused.status, 400, "{refused:?}");
    assert!(refused.body.contains("it is not signed"), "{refused:?}");

    let file = resigned_dir.path().join("guest.wasm");
    let assert_ends = |node: &Node, args: &[&str], code: i32, text: &str| {
        let (found, output) = muster_at(node, args);
        assert!(found == Some(code) && output.contains(text), "{args:?}: {output}");
    };
    for node in cluster.all().take(2) {
        assert_ends(node, &["plugin", "install", &file.to_string_lossy(), "--wait"], 0, "");
    }
    cluster.stop(2);
    cluster.revive_with(2, |config| config.set("plugins", "trust-keys", &json!([new_key]).to_string()));
    let plugin = versions(cluster.node(2));
    assert!(plugin["versions"][0]["state"] == "active" && plugin["hasPrevious"] == false, "{plugin}");
    cluster.wait_all_ready();
    wait_for_leader(&cluster, 3);

    let node = cluster.node(0);
    node.post("/nacos/v1/ns/service?serviceName=user").ok();
    assert_ends(node, &["service", "check", "user", "guest"], 0, "");
    assert_ends(node, &["plugin", "remove", "guest"], 1, "it is used by cluster DEFAULT of service");
    assert_ends(node, &["service", "check", "user", "TCP"], 0, "");
    assert_ends(node, &["plugin", "remove", "guest"], 0, "Removed guest");
    eventually(ROLLOUT_TIMEOUT, || {
        let seen: Vec<Value> = cluster.all().map(versions).collect();
        ensure(seen.iter().all(|plugin| plugin["versions"][0]["state"] == "withdrawn"), || {
            format!("{seen:#?}")
        })
    });
    assert_ends(node, &["plugin", "install", &file.to_string_lossy(), "--wait"], 0, "");
    wait_all_active(&cluster, &sha256);
}

#[test]
fn rollback_to_a_version_with_a_revoked_key_is_refused() {
    let signed = ["", "# the second version"]
        .map(|comment| signed_plugin("connects", &format!("{MANIFEST}{comment}")));
    let trusting = |keys: Value| short_stages(Config::new()).set("plugins", "trust-keys", &keys.to_string());
    let mut node = Node::with(trusting(json!([signed[0].1, signed[1].1])));
    for (dir, _) in &signed {
        let file = dir.path().join("guest.wasm");
        let (code, output) = muster_at(&node, &["plugin", "install", &file.to_string_lossy(), "--wait"]);
        assert_eq!(code, Some(0), "{output}");
    }
    eventually(ROLLOUT_TIMEOUT, || {
        let seen = versions(&node);
        ensure(seen["previous"].is_string(), || seen.to_string())
    });
    node.stop();
    node.start_again_with(trusting(json!([signed[1].1])));
    let refused = node.post("/nacos/v3/admin/muster/plugins/rollback?name=guest");
    assert!(refused.body.contains("the previous version cannot be loaded"), "{refused:?}");
}

#[test]
fn copying_the_old_file_back_stops_the_rollout() {
    let dir = TempDir::new().expect("a temporary directory");
    let old = component("connects");
    let copy = |content: &[u8]| {
        std::fs::write(dir.path().join("next"), content).expect("written");
        std::fs::rename(dir.path().join("next"), dir.path().join("guest.wasm")).expect("renamed");
    };
    std::fs::write(dir.path().join("guest.toml"), MANIFEST).expect("written");
    copy(&old);
    let cluster = Cluster::start_with(1, |config| {
        fast_rollout(config)
            .set("cluster", "bootstrap-expect", "1")
            .text("plugins.rollout", "shadow-time", "1h")
            .text("plugins.rollout", "stall-timeout", "1h")
            .text("plugins.rollout", "probation", "1h")
            .text("plugins", "directory", &dir.path().to_string_lossy())
    });
    wait_for_leader(&cluster, 1);
    let target = LineTarget::open(LineScript::Greet(b"well".to_vec()));
    register_instances(&cluster, &target);
    let active = versions(cluster.node(0))["versions"][0]["sha256"].clone();
    let wait_for_stage = |stage: &str| {
        eventually(ROLLOUT_TIMEOUT, || {
            let seen = versions(cluster.node(0));
            ensure(seen["rollout"]["stage"] == stage, || seen.to_string())
        })
    };
    for reaches_probation in [false, true] {
        // An empty custom section changes only the digest.
        copy(&[&old[..], b"\x00\x02\x01x"].concat());
        wait_for_stage("shadow");
        if reaches_probation {
            cluster.node(0).post("/nacos/v3/admin/muster/plugins/rollout?name=guest&to=active").data();
            wait_for_stage("probation");
        }
        copy(&old);
        wait_all_active(&cluster, active.as_str().expect("a digest"));
    }
}
