//! Generated wrong versions of each kind of plugin: none goes live unasked, and right ones do.
//!
//! The variant `mutant` of each guest reads its mutation from its input, which the other variants ignore. So one
//! component serves for all mutations, and a test decides when and for which target they begin.

use crate::list_rollouts::wait_writable;
use crate::lookup::{member_config, unused_address, wait_members};
use muster_test_guests::component;
use muster_tests::lines::{LineScript, LineTarget};
use muster_tests::node::binary;
use muster_tests::observe::{listed_members, ports};
use muster_tests::target::HttpTarget;
use muster_tests::wait::{ensure, never};
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Node, Request, encode, eventually};
use serde_json::{Value, json};
use std::cell::Cell;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const PLUGINS: &str = "/nacos/v3/admin/muster/plugins";
const TIMEOUT: Duration = Duration::from_secs(120);
const CHECK: &str = "kind = \"health-check\"\n[grants]\ndial = true\n[limits]\ncpu = \"1s\"";
const FILTER: &str = "kind = \"push-filter\"\n[limits]\ncpu = \"1s\"";
const LOOKUP: &str = "kind = \"member-lookup\"\n[grants]\nfetch = [\"url\"]";
const HOOK: &str = "kind = \"event-hook\"\n[grants]\nfetch = [\"url\"]";

/// A node that starts with one version of the plugin `guest`.
struct Site {
    node: Node,
    config: Config,
    manifest: String,
    installs: Cell<u32>,
    _directory: TempDir,
}

impl Site {
    fn start(config: Config, manifest: &str, first: &[u8], probation: &str) -> Self {
        let (directory, manifest) =
            (TempDir::new().expect("a directory"), format!("[plugin]\nname = \"guest\"\n{manifest}\n"));
        std::fs::write(directory.path().join("guest.toml"), &manifest).expect("written");
        std::fs::write(directory.path().join("guest.wasm"), first).expect("written");
        let config = config
            .text("plugins", "directory", &directory.path().to_string_lossy())
            .text("plugins", "unsigned", "warn")
            .text("plugins.rollout", "shadow-time", "200ms")
            .text("plugins.rollout", "latency-tolerance", "60s")
            .text("plugins.rollout", "probation", probation);
        Self {
            node: Node::with(config.clone()),
            config,
            manifest,
            installs: Cell::new(0),
            _directory: directory,
        }
    }

    /// Installs a version. A comment in its manifest makes it a new one that needs no compilation.
    fn install(&self, wasm: Vec<u8>) -> Value {
        let manifest = format!("{}# {}\n", self.manifest, self.installs.replace(self.installs.get() + 1));
        let path = format!("{PLUGINS}/install?manifest={}", encode(&manifest));
        self.node.send(&Request::new("POST", path).wasm(wasm)).data()["manifestSha256"].clone()
    }

    fn status(&self) -> Value {
        self.node.get(format!("{PLUGINS}/versions?name=guest")).data()[0].clone()
    }

    /// Waits until `version` is in one of these states, and returns that with the status. `active` includes probation.
    #[track_caller]
    fn wait(&self, version: &Value, states: &[&str]) -> (String, Value) {
        eventually(TIMEOUT, || {
            let status = self.status();
            let found = status["versions"]
                .as_array()
                .into_iter()
                .flatten()
                .find(|item| item["manifestSha256"] == *version);
            let state = found.and_then(|item| item["state"].as_str()).filter(|state| states.contains(state));
            state
                .map(|state| (state.to_owned(), status.clone()))
                .ok_or_else(|| format!("not {states:?}: {status:#}"))
        })
    }

    fn command(&self, name: &str) {
        self.node.post(format!("{PLUGINS}/{name}?name=guest")).data();
    }

    /// Asserts that `guest` is stopped, when `mutate` is called before its installation or during its probation.
    #[track_caller]
    fn assert_stopped(&self, guest: &str, mutation: &str, is_late: bool, mutate: impl FnOnce()) -> Value {
        let mut mutate = Some(mutate);
        mutate.take_if(|_| !is_late).into_iter().for_each(|mutate| mutate());
        let version = self.install(component(guest));
        let (state, status) = self.wait(&version, &["active", "paused", "failed"]);
        assert_eq!(state == "active", is_late, "{mutation}: {status:#}");
        mutate.into_iter().for_each(|mutate| mutate());
        // A returned fault is a difference only if a test case shows it. The check's shows in shadow.
        let is_live_fault = guest == "mutant:mutant" && mutation == "fault";
        let is_malfunction = ["trap", "invalid"].contains(&mutation) || is_live_fault;
        let (_, status) = self.wait(&version, &[if is_malfunction { "failed" } else { "paused" }]);
        if !is_malfunction {
            self.command("rollback");
        }
        status
    }
}

fn register(node: &Node, instance: &str, mut metadata: Value) {
    metadata["preserved.ip.delete.timeout"] = "900000".into();
    metadata["preserved.heart.beat.timeout"] = "900000".into();
    node.post(format!(
        "/nacos/v1/ns/instance?{instance}&ip=127.0.0.1&metadata={}",
        encode(&metadata.to_string())
    ))
    .ok();
}

fn fast_checks() -> Config {
    let timers =
        [("first-delay", "100ms"), ("first-spread", "100ms"), ("min-interval", "1s"), ("max-interval", "1s")];
    let config = timers.iter().fold(Config::new(), |config, (key, value)| config.text("health", key, value));
    config.text("health", "timeout", "30s")
}

/// Starts a node whose plugin checks `targets` instances, and publishes their facts.
fn check_site(first: &[u8], targets: u16, probation: &str) -> Site {
    let site = Site::start(fast_checks(), CHECK, first, probation);
    site.node
        .post(format!(
            "/nacos/v1/ns/service?serviceName=db&metadata={}",
            encode(r#"{"muster.facts":"role,link"}"#)
        ))
        .ok();
    let cluster = "serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    site.node
        .put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(r#"{"type":"guest"}"#)))
        .ok();
    (1..=targets).for_each(|port| register(&site.node, &target(port), json!({})));
    site
}

fn target(port: u16) -> String {
    format!("serviceName=db&ephemeral=false&port={port}")
}

#[test]
fn check_that_is_wrong_for_one_target_in_a_hundred_is_stopped() {
    let site = check_site(&component("mutant"), 100, "1h");
    let mutate = |mutation: &str| register(&site.node, &target(73), json!({"mutate": mutation}));
    let mutations = [
        "warning",
        "failed",
        "failed-now",
        "inconclusive",
        "other-fact",
        "no-fact",
        "extra-fact",
        "trap",
        "fault",
    ];
    let assert_stopped = |mutation, is_late| {
        let status = site.assert_stopped("mutant:mutant", mutation, is_late, || mutate(mutation));
        let differences = status["rollout"]["differences"].as_array().into_iter().flatten();
        let named: Vec<_> = differences.map(|one| &one["address"]).collect();
        assert!(status["rollout"].is_null() || named == ["127.0.0.1:73"], "{mutation}: {status:#}");
        mutate("words");
    };
    mutations.into_iter().for_each(|mutation| assert_stopped(mutation, false));
    // It goes live with other words. The simulation in `muster-core` covers every mutation at every stage.
    assert_stopped("trap", true);
}

#[test]
fn check_that_no_longer_saves_its_state_is_stopped() {
    let site = check_site(&component("watches_counter"), 0, "1h");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    register(&site.node, &target(listener.local_addr().expect("an address").port()), json!({}));
    // The counter never stalls, so the versions agree in every live probe.
    std::thread::spawn(move || {
        for (counter, mut stream) in listener.incoming().flatten().enumerate() {
            // The node may have stopped.
            let _ =
                stream.read_exact(&mut [0]).and_then(|()| stream.write_all(counter.to_string().as_bytes()));
        }
    });
    site.wait(&site.install(component("watches_counter")), &["active"]);
    let status = site.assert_stopped("watches_counter:forgets", "forgets", false, || ());
    assert_eq!(status["rollout"]["differences"][0]["fault"], "stalls", "{status:#}");
}

/// The target is always healthy, so only simulated faults can show the defects.
#[test]
fn wrong_handling_of_a_later_step_is_stopped_and_a_retry_is_not() {
    let greeter = TcpListener::bind("127.0.0.1:0").expect("a port");
    let monitor = HttpTarget::open(200);
    monitor.set_body("7");
    let manifest = CHECK.replace("dial", "ports = \"ports\"\ndial");
    let site = Site::start(fast_checks(), &manifest, &component("asks_two_ports"), "1h");
    site.node.post("/nacos/v1/ns/service?serviceName=db").ok();
    let cluster = "serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    let checker = encode(&json!({"type": "guest", "ports": monitor.port.to_string()}).to_string());
    site.node.put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={checker}")).ok();
    // The first probe gets no greeting until the candidate is in shadow, so validation has no recording.
    register(&site.node, &target(greeter.local_addr().expect("an address").port()), json!({}));
    let early = site.install(component("asks_two_ports:any-status"));
    site.wait(&early, &["shadow"]);
    std::thread::spawn(move || {
        for mut stream in greeter.incoming().flatten() {
            // The node may have stopped.
            let _ = stream.write_all(b"well");
        }
    });
    let (state, status) = site.wait(&early, &["active", "paused", "failed"]);
    assert_eq!(state, "paused", "{status:#}");
    assert_eq!(status["rollout"]["differences"][0]["fault"], "status-500@3", "{status:#}");
    site.command("rollback");
    for (defect, fault) in [("any-status", "status-500@3"), ("optional-port", "refuses@3")] {
        let status = site.assert_stopped(&format!("asks_two_ports:{defect}"), defect, false, || ());
        assert_eq!(status["rollout"]["differences"][0]["fault"], fault, "{status:#}");
    }
    let status = site.assert_stopped("asks_two_ports:unwraps", "trap", false, || ());
    assert!(status["failed"].to_string().contains("status 500 at step 3 (GET /varz on port"), "{status:#}");
    let (state, status) =
        site.wait(&site.install(component("asks_two_ports:retries")), &["active", "paused", "failed"]);
    assert_eq!(state, "active", "{status:#}");
}

/// `ROLLOUTS=20` runs more.
#[test]
fn unchanged_check_goes_live_with_a_flapping_target() {
    let site = check_site(&component("mutant"), 5, "1s");
    register(&site.node, &target(1), json!({"flaps": "true"}));
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let rollouts = std::env::var("ROLLOUTS").map_or(2, |count| count.parse().expect("a number"));
    for _ in 0..rollouts {
        let version = site.install(component("mutant:rebuilt"));
        let (state, status) = site.wait(&version, &["active", "paused", "failed"]);
        assert_eq!(state, "active", "{status:#}");
        eventually(TIMEOUT, || ensure(site.status()["rollout"].is_null(), || site.status().to_string()));
        assert_eq!(site.status()["versions"][0]["manifestSha256"], version);
    }
}

#[test]
fn check_whose_own_limit_refuses_calls_is_rolled_back() {
    let mut site = check_site(&component("connects"), 0, "1h");
    let target = LineTarget::open(LineScript::Greet(b"well".to_vec()));
    site.node.stop();
    site.node.start_again_with(site.config.clone().text("health", "timeout", "1s"));
    let cluster =
        format!("serviceName=db&clusterName=DEFAULT&checkPort={}&useInstancePort4Check=false", target.port);
    site.node
        .put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(r#"{"type":"guest"}"#)))
        .ok();
    (1..=30).for_each(|port| register(&site.node, &self::target(port), json!({})));
    site.manifest += "in-flight = 1\n";
    let (_, status) = site.wait(&site.install(component("subtly_wrong:slow")), &["failed"]);
    assert!(status["failed"]["example"].to_string().contains("limit of in-flight calls"), "{status:#}");
}

#[test]
fn check_with_its_own_sockets_meets_a_closed_port() {
    let site = Site::start(
        Config::new(),
        &CHECK.replace("dial", "wasi-sockets = true\ndial"),
        &component("connects"),
        "1h",
    );
    let (_, status) = site.wait(&site.install(component("subtly_wrong:always")), &["paused"]);
    assert_eq!(status["rollout"]["differences"][0]["fault"], "refuses");
}

#[test]
fn filter_that_is_wrong_for_one_service_in_a_hundred_is_stopped_before_a_client_sees_it() {
    let binding = "[[filter]]\nplugin = \"guest\"\ntimeout = \"5s\"\n[[subscriber]]\ncidr = \"127.0.0.0/8\"\nlabels = { zone = \"a\" }\n";
    let site = Site::start(Config::new().append(binding), FILTER, &component("prefers_zone"), "1h");
    let instance = |service: u16, port: u16| format!("serviceName=s{service}&port={port}");
    (1..=100).for_each(|service| register(&site.node, &instance(service, 1), json!({"zone": "a"})));
    let mutate = |mutation: &str| {
        // Clients without heartbeats expire.
        [1, 2].into_iter().for_each(|port| register(&site.node, &instance(73, port), json!({"zone": "a"})));
        register(&site.node, &instance(73, 3), json!({"zone": "b", "mutate": mutation}));
        assert_eq!(ports(&site.node, "s73"), [1, 2], "{mutation}");
    };
    // The node keeps this call, and none with a mutation, whose results are of the same kind.
    mutate("");
    let early =
        ["one-less", "other", "all", "none", "trap", "fault", "invalid"].map(|mutation| (mutation, false));
    for (mutation, is_late) in early.into_iter().chain([("trap", true), ("invalid", true)]) {
        site.assert_stopped("prefers_zone:mutant", mutation, is_late, || mutate(mutation));
        mutate("");
    }
    let status = site.assert_stopped("prefers_zone:no-fallback", "no-fallback", false, || {});
    assert!(status["rollout"]["differences"].to_string().contains("(if its instances left)"), "{status:#}");
}

#[test]
fn wrong_lookup_is_stopped_before_it_changes_the_members() {
    let (source, (config, own)) = (HttpTarget::open(200), member_config());
    source.set_body(&own);
    let config = config
        .set("cluster", "bootstrap-expect", "1")
        .text("lookup", "type", "guest")
        .text("lookup", "max-interval", "1s")
        .text("lookup.settings", "url", &format!("http://127.0.0.1:{}/", source.port));
    let site = Site::start(config, LOOKUP, &component("fetches_members"), "1h");
    wait_writable(&site.node);
    let (others, changes) = ([unused_address(), unused_address()], Cell::new(0));
    // The list changes too, which a frozen version misses.
    let mutate = |mutation: &str| {
        let other = &others[changes.replace(changes.get() + 1) % 2];
        source.set_body(&format!("{own}\n{other}\nmutate {mutation}"));
        eventually(TIMEOUT, || {
            let members = listed_members(&site.node);
            // A dropped address stays until it has been compared with the Raft group.
            assert!(members.iter().all(|one| *one == own || others.contains(one)), "{mutation}: {members:?}");
            assert!(members.len() >= 2 || changes.get() == 1, "{mutation}: {members:?}");
            ensure(members.len() == 2 && members.contains(other), || format!("{mutation}: {members:?}"))
        });
    };
    mutate("nothing");
    // The defects show in calls that have a cookie.
    let early = ["address", "port", "metadata", "one-less", "one-more", "frozen", "empty", "trap", "fault"];
    for (mutation, is_late) in early.map(|mutation| (mutation, false)).into_iter().chain([("trap", true)]) {
        site.assert_stopped("fetches_members:mutant", mutation, is_late, || mutate(mutation));
        mutate("nothing");
    }
    wait_members(&site.node, &[&own, &others[0]], TIMEOUT);
}

fn hook_settings(url: &str) -> String {
    format!(
        "[[hook]]\nname = \"ops\"\nplugin = \"guest\"\nevents = [\"config.published\"]\nbatch-delay = \"10ms\"\nsettings = {{ url = \"{url}\" }}\n"
    )
}

/// Publishes a configuration, and waits until the receiver has its event exactly as the first version sends it.
#[track_caller]
fn assert_delivered(site: &Site, receiver: &Receiver, data_id: &str) {
    let before = receiver.requests().len();
    site.node.post(format!("/nacos/v1/cs/configs?dataId={data_id}&group=G&content={before}")).is(200, "true");
    let requests = eventually(TIMEOUT, || {
        Some(receiver.requests().split_off(before)).filter(|new| !new.is_empty()).ok_or(data_id.to_owned())
    });
    let is_right = |request: &muster_tests::webhook::Posted| {
        request.target.ends_with("sign=1")
            && request.body.ends_with(" None;")
            && request.header("x-mutated").is_empty()
    };
    assert!(matches!(&requests[..], [request] if is_right(request)), "{data_id}: {requests:?}");
}

#[test]
fn wrong_hook_is_stopped_before_a_receiver_sees_it() {
    let receiver = Receiver::start();
    let mut site =
        Site::start(Config::new().append(&hook_settings(&receiver.url())), HOOK, &component("posts"), "1h");
    // The node keeps this batch, and no later one of the same kind.
    assert_delivered(&site, &receiver, "plain");
    site.assert_stopped("posts:mutant", "trap", true, || assert_delivered(&site, &receiver, "mutate-trap."));
    let requests = ["body", "path", "method", "header", "swallow", "twice"];
    let results = ["rejects", "retries", "trap", "fault", "outage", "long-batch", "bad-gateway"];
    for mutation in requests.into_iter().chain(results) {
        // From the first call, for one kind of event.
        let url = format!("{}/mutate-{mutation}.", receiver.url());
        let settings = site.config.clone().append(&hook_settings(&url).replace("ops", "other"));
        site.node.stop();
        site.node.start_again_with(settings);
        site.assert_stopped("posts:mutant", mutation, false, || {});
    }
}

#[test]
fn hook_stays_in_probation_until_it_has_delivered_and_loses_no_event() {
    let receiver = Receiver::start();
    let mut site = Site::start(
        Config::new().append(&hook_settings(&format!("{}/nonce", receiver.url()))),
        HOOK,
        &component("posts"),
        "100ms",
    );
    let is_waiting =
        |site: &Site| ensure(site.status()["rollout"]["waiting"] == "calls", || site.status().to_string());
    let version = site.install(component("posts:mutant"));
    site.wait(&version, &["active"]);
    site.node.stop();
    site.node.start_again();
    eventually(TIMEOUT, || is_waiting(&site));
    never(Duration::from_secs(1), || is_waiting(&site));
    let status =
        Command::new(binary()).args(["status", "--server", &format!("http://{}", site.node.addr)]).output();
    assert!(status.as_ref().is_ok_and(|output| output.status.success()), "{status:?}");

    assert_delivered(&site, &receiver, "mutate-trap.");
    let (_, status) = site.wait(&version, &["failed"]);
    assert!(status["failed"]["example"].to_string().contains("the previous version delivered"), "{status:#}");

    // The node has kept that batch.
    site.wait(&site.install(component("posts:mutant")), &["failed"]);
    site.wait(&site.install(component("posts")), &["active"]);
    assert_delivered(&site, &receiver, "plain");
    eventually(TIMEOUT, || {
        ensure(site.status().to_string().contains("passed probation after 1 call"), || {
            site.status().to_string()
        })
    });
}
