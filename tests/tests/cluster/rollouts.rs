//! Versions of a health check that differ from the active one: they pause until an operator decides.
//!
//! The versions are variants of the guest `redis_like`, which expects the role `master`.

use muster_test_guests::{component, with_manifest};
use muster_tests::cli::muster_at;
use muster_tests::node::binary;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::wait::{ensure, never};
use muster_tests::{Cluster, Config, Node, Request, encode, eventually};
use serde_json::Value;
use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;

const PLUGINS: &str = "/nacos/v3/admin/muster/plugins";
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) const MASTER: &str = "role:master";
pub(crate) const REPLICA: &str = "role:replica master_link:up";
const LOADING: &str = "-LOADING the dataset";
/// The server closes the connection.
pub(crate) const DOWN: &str = "";

/// Defects, each with the state in which its rollout ends.
type WrongVersions = &'static [(&'static str, &'static str)];

/// A server that answers one authenticated request per connection.
pub(crate) struct Redis {
    pub(crate) port: u16,
    reply: Arc<Mutex<&'static str>>,
}

impl Redis {
    pub(crate) fn start(reply: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let (port, reply) = (listener.local_addr().expect("bound").port(), Arc::new(Mutex::new(reply)));
        let current = Arc::downgrade(&reply);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let Some(reply) = current.upgrade() else { return };
                let reply = *reply.lock().expect("not poisoned");
                std::thread::spawn(move || {
                    // The peer may disconnect at any time.
                    let mut request = String::new();
                    let _ = BufReader::new(&stream).read_line(&mut request);
                    let _ = stream
                        .write_all(if request.starts_with("AUTH") { reply } else { "-NOAUTH" }.as_bytes());
                });
            }
        });
        Self { port, reply }
    }

    pub(crate) fn set(&self, reply: &'static str) {
        *self.reply.lock().expect("not poisoned") = reply;
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // Wakes the listener, which then finds its reply gone.
        self.reply = Arc::new(Mutex::new(DOWN));
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

/// One verdict causes a health transition, so that a single wrong one is visible.
pub(crate) fn timers(config: Config, probation: &str) -> Config {
    let mut config = config.set("health", "rise", "1").set("health", "fall", "1");
    for (key, value) in
        [("first-delay", "100ms"), ("first-spread", "100ms"), ("max-interval", "400ms"), ("timeout", "30s")]
    {
        config = config.text("health", key, value);
    }
    for (key, value) in [("shadow-time", "300ms"), ("stall-timeout", "3s"), ("latency-tolerance", "60s")] {
        config = config.text("plugins.rollout", key, value);
    }
    for (key, value) in [("shadow-runs", "8"), ("shadow-share", "1.0")] {
        config = config.set("plugins.rollout", key, value);
    }
    config.text("plugins.rollout", "probation", probation)
}

fn settings(config: Config, probation: &str) -> Config {
    timers(config, probation).text("plugins", "unsigned", "warn")
}

/// One plugin name, and the service of the same name that it checks, as some nodes see them.
pub(crate) struct Plugin<'a> {
    letter: char,
    name: String,
    nodes: Vec<&'a Node>,
    /// Whether all its targets are gone.
    is_unused: Cell<bool>,
}

impl<'a> Plugin<'a> {
    pub(crate) fn new(letter: char, nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        Self {
            letter,
            name: format!("redis-{letter}"),
            nodes: nodes.into_iter().collect(),
            is_unused: Cell::new(false),
        }
    }

    pub(crate) fn manifest(&self) -> String {
        let name = &self.name;
        format!(
            "[plugin]\nname = \"{name}\"\nkind = \"health-check\"\n[grants]\ndial = true\n[limits]\ncpu = \"1s\"\n"
        )
    }

    pub(crate) fn component(&self, variant: &str) -> Vec<u8> {
        component(&format!("redis_like:{}{variant}", self.letter))
    }

    fn write(&self, directory: &Path, variant: &str) -> PathBuf {
        std::fs::write(directory.join("redis.toml"), self.manifest()).expect("written");
        std::fs::write(directory.join("redis.wasm"), self.component(variant)).expect("written");
        directory.join("redis.wasm")
    }

    /// Returns the version's digest.
    fn install(&self, variant: &str) -> Value {
        let path = format!("{PLUGINS}/install?manifest={}", encode(&self.manifest()));
        self.nodes[0].http().send(&Request::new("POST", path).wasm(self.component(variant))).data()["sha256"]
            .clone()
    }

    /// Sends a command to another node than installations go to.
    fn command(&self, command: &str) {
        self.nodes[self.nodes.len() - 1].post(format!("{PLUGINS}/{command}name={}", self.name)).data();
    }

    /// Waits until no member has targets left to compare. A candidate cannot be accepted before that.
    #[track_caller]
    fn wait_compared(&self) {
        self.wait(|status| status["rollout"]["uncompared"] == 0);
    }

    /// Waits until the condition holds on all nodes, and returns the last one's status.
    #[track_caller]
    pub(crate) fn wait(&self, condition: impl Fn(&Value) -> bool) -> Value {
        eventually(TIMEOUT, || {
            let status =
                |node: &&Node| node.get(format!("{PLUGINS}/versions?name={}", self.name)).data()[0].clone();
            let mut all: Vec<Value> = self.nodes.iter().map(status).collect();
            ensure(all.iter().all(&condition), || format!("{all:#?}")).map(|()| all.pop().unwrap_or_default())
        })
    }

    /// Waits until all nodes agree that the version is `paused`, `failed` or `active`, after probation or
    /// unused.
    #[track_caller]
    fn outcome(&self, sha256: &Value) -> (String, Value) {
        let state = |status: &Value| {
            let version =
                status["versions"].as_array()?.iter().find(|version| version["sha256"] == *sha256)?;
            let state = version["state"].as_str()?;
            let is_unused = self.is_unused.get() && status["rollout"]["waiting"] == "calls";
            (state == "paused" || status["rollout"].is_null() || is_unused).then(|| state.to_owned())
        };
        let status = self.wait(|status| state(status).is_some());
        let outcome = state(&status).unwrap_or_default();
        self.wait(|status| state(status).as_ref() == Some(&outcome));
        (outcome, status)
    }

    #[track_caller]
    fn roll_out(&self, variant: &str) -> Value {
        let sha256 = self.install(variant);
        let (outcome, status) = self.outcome(&sha256);
        assert_eq!(outcome, "active", "{variant}: {status:#}");
        sha256
    }

    fn instance(&self, server: &Redis) -> String {
        format!("serviceName={}&ip=127.0.0.1&port={}&ephemeral=false", self.name, server.port)
    }

    pub(crate) fn register(&self, servers: &[Redis]) {
        let (node, name) = (self.nodes[0], &self.name);
        node.post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
        let query = format!("serviceName={name}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
        node.put(format!(
            "/nacos/v1/ns/cluster?{query}&healthChecker={}",
            encode(&format!(r#"{{"type":"{name}"}}"#))
        ))
        .ok();
        for server in servers {
            node.post(format!("/nacos/v1/ns/instance?{}&healthy=false", self.instance(server))).ok();
        }
    }

    fn deregister(&self, servers: &[Redis]) {
        for server in servers {
            self.nodes[0].delete(format!("/nacos/v1/ns/instance?{}", self.instance(server))).ok();
        }
    }

    #[track_caller]
    pub(crate) fn wait_healthy(&self, expected: usize) {
        eventually(TIMEOUT, || {
            let list = self.nodes[0]
                .get(format!("/nacos/v3/admin/ns/instance/list?serviceName={}", self.name))
                .data();
            let healthy =
                list.as_array().into_iter().flatten().filter(|instance| instance["healthy"] == true);
            ensure(healthy.count() == expected, || list.to_string())
        });
    }

    /// Waits until the nodes together have recorded these kinds of results.
    #[track_caller]
    fn wait_recorded(&self, expected: &[(&str, &str)]) {
        eventually(TIMEOUT, || {
            let status = |node: &&Node| node.get(format!("{PLUGINS}/versions?name={}", self.name)).data();
            let all: Vec<Value> = self
                .nodes
                .iter()
                .flat_map(|node| status(node)[0]["recorded"].as_array().cloned())
                .flatten()
                .collect();
            let is_recorded = |(outcome, code): &(&str, &str)| {
                all.iter().any(|sample| sample["outcome"] == *outcome && sample["code"] == *code)
            };
            ensure(expected.iter().all(is_recorded), || format!("{all:?}"))
        });
    }

    /// Returns the exit code and the output.
    fn cli(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let server = format!("http://127.0.0.1:{}/nacos", self.nodes[0].port());
        let output =
            Command::new(binary()).arg("plugin").args(arguments).args(["--server", &server]).output();
        let output = output.expect("the program runs");
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }
}

fn cluster(probation: &str) -> Cluster {
    let cluster = Cluster::start_with(3, |config| settings(config, probation));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    cluster
}

/// Each plugin starts with a defect and gets its fix. Then all targets are healthy, so that only recorded and
/// simulated failures can expose the wrong versions. Last come versions that judge as before.
#[test]
fn wrong_checks_never_go_live_unasked_and_right_ones_do() {
    let cluster = cluster("500ms");
    let lanes: [(char, &str, WrongVersions); 4] = [
        (
            'a',
            "substring",
            &[("inverted", "paused"), ("no-auth", "paused"), ("refusal-warns", "paused"), ("slow", "failed")],
        ),
        (
            'b',
            "ignores-setting",
            &[
                ("ignores-setting", "paused"),
                ("other-default", "paused"),
                ("substring", "paused"),
                ("first-role", "paused"),
                ("replica-trap", "failed"),
            ],
        ),
        (
            'c',
            "passes-errors",
            &[
                ("ipv6-fails", "paused"),
                ("ipv6-trap", "failed"),
                ("passes-errors", "paused"),
                ("writes", "active"),
            ],
        ),
        (
            'd',
            "errors-unknown",
            &[
                ("refusal-unknown", "paused"),
                ("errors-unknown", "paused"),
                ("failed-now", "paused"),
                ("leaks", "active"),
            ],
        ),
    ];
    std::thread::scope(|scope| {
        for (letter, defect, wrong) in lanes {
            let plugin = Plugin::new(letter, cluster.all());
            scope.spawn(move || run_lane(&plugin, defect, wrong));
        }
    });
}

fn run_lane(plugin: &Plugin<'_>, defect: &str, wrong: WrongVersions) {
    let servers = [MASTER, MASTER, MASTER, REPLICA, LOADING].map(Redis::start);
    plugin.roll_out(defect);
    plugin.register(&servers);
    let expected = if defect == "errors-unknown" { "inconclusive" } else { "passed" };
    plugin.wait_recorded(&[
        ("passed", "role"),
        (if defect.contains("errors") { expected } else { "failed" }, "error"),
    ]);
    let fixed = plugin.install("fixed");
    let (outcome, status) = plugin.outcome(&fixed);
    let difference = &status["rollout"]["differences"][0];
    assert_eq!(outcome, "paused", "{defect}: {status:#}");
    assert_eq!(
        (&difference["active"]["outcome"], &difference["candidate"]["outcome"]),
        (&expected.into(), &"failed".into())
    );
    plugin.wait_compared();
    plugin.command("accept?");
    plugin.wait(|status| status["versions"][0]["sha256"] == fixed && status["rollout"].is_null());
    plugin.wait_healthy(3);
    plugin.wait_recorded(&[("passed", "role"), ("failed", "role"), ("failed", "error")]);

    servers.iter().for_each(|server| server.set(MASTER));
    plugin.wait_healthy(5);
    for (variant, expected) in wrong {
        let (outcome, status) = plugin.outcome(&plugin.install(variant));
        assert_eq!(outcome, *expected, "{variant}: {status:#}");
        // Those that go live judge every target as before.
        assert_eq!(status["versions"][0]["sha256"] == fixed, outcome != "active", "{variant}");
    }

    match plugin.letter {
        'a' => {
            plugin.roll_out("five-targets");
            plugin.deregister(&servers[1..]);
            plugin.roll_out("one-target");
        }
        'b' => {
            plugin.deregister(&servers);
            plugin.is_unused.set(true);
            plugin.roll_out("no-target");
        }
        'c' => {
            servers.iter().for_each(|server| server.set(DOWN));
            plugin.wait_healthy(0);
            plugin.roll_out("all-down");
        }
        _ => {
            for (reply, healthy) in [(DOWN, 4), (MASTER, 5), (DOWN, 4), (MASTER, 5)] {
                servers[0].set(reply);
                plugin.wait_healthy(healthy);
            }
            plugin.roll_out("flapped");
            servers[0].set(REPLICA);
            plugin.wait_healthy(4);
            plugin.roll_out("with-replica");
        }
    }
}

/// Lets a version that passes a replica meet its fix, which pauses. Returns the digest of the fix.
fn pause_fix(plugin: &Plugin<'_>, servers: &[Redis], install: impl FnOnce()) -> Value {
    plugin.wait(|status| status["versions"][0]["state"] == "active");
    plugin.register(servers);
    plugin.wait_healthy(servers.len());
    install();
    plugin.wait(|status| status["rollout"]["stage"] == "paused")["rollout"]["sha256"].clone()
}

fn wait_on_probation(plugin: &Plugin<'_>, sha256: &Value) {
    plugin.wait(|status| {
        status["versions"][0]["sha256"] == *sha256 && status["rollout"]["stage"] == "probation"
    });
}

#[test]
fn difference_on_probation_changes_nothing_and_a_trap_rolls_back() {
    let (cluster, servers) = (cluster("1h"), [Redis::start(MASTER)]);
    let plugin = Plugin::new('a', cluster.all());
    plugin.roll_out("substring");
    plugin.register(&servers);
    plugin.wait_healthy(1);
    let fixed = plugin.install("replica-trap");
    wait_on_probation(&plugin, &fixed);
    // Only the previous version passes it.
    servers[0].set("role:sentinel of a master");
    plugin.wait_healthy(0);
    never(Duration::from_secs(2), || {
        let status = plugin.wait(|_| true);
        ensure(status["versions"][0]["sha256"] == fixed, || status.to_string())
    });
    servers[0].set(REPLICA);
    plugin.wait(|status| status["failed"]["sha256"] == fixed && status["versions"][0]["sha256"] != fixed);
}

#[test]
fn difference_pauses_all_members_until_it_is_accepted() {
    let (mut cluster, servers) = (cluster("1h"), [Redis::start(REPLICA)]);
    let plugin = Plugin::new('a', cluster.all());
    let first = plugin.install("substring");
    let fixed = pause_fix(&plugin, &servers, || drop(plugin.install("fixed")));
    cluster.kill(1);
    cluster.revive(1);
    cluster.wait_all_ready();
    // A member that joins during the pause needs the active version as well as the candidate.
    cluster.kill(2);
    cluster.wipe_data(2);
    cluster.revive(2);
    cluster.wait_all_ready();
    let plugin = Plugin::new('a', cluster.all());
    plugin.wait(|status| {
        let version = &status["versions"][0];
        version["sha256"] == first && version["state"] == "active" && status["rollout"]["stage"] == "paused"
    });
    assert_eq!(plugin.outcome(&fixed).0, "paused");
    plugin.wait_compared();
    plugin.command("accept?");
    wait_on_probation(&plugin, &fixed);
    plugin.wait_healthy(0);
}

#[test]
fn pause_of_a_local_file_survives_a_restart_and_ends_with_a_promotion() {
    let (directory, servers) = (TempDir::new().expect("a temporary directory"), [Redis::start(REPLICA)]);
    Plugin::new('a', []).write(directory.path(), "substring");
    let config = Config::new().text("plugins", "directory", &directory.path().to_string_lossy());
    let mut node = Node::with(settings(config, "1h"));
    let plugin = Plugin::new('a', [&node]);
    let fixed = pause_fix(&plugin, &servers, || drop(plugin.write(directory.path(), "fixed")));
    // Only the stored differences can pause it again.
    servers[0].set(MASTER);
    node.stop();
    node.start_again();
    let plugin = Plugin::new('a', [&node]);
    assert_eq!(plugin.outcome(&fixed).0, "paused");
    servers[0].set(REPLICA);
    plugin.command("rollout?to=active&");
    wait_on_probation(&plugin, &fixed);
}

#[test]
fn command_line_shows_the_differences_and_the_command_that_accepts_them() {
    let (directory, servers) = (TempDir::new().expect("a temporary directory"), [Redis::start(REPLICA)]);
    // With one probe in three seconds, shadow would take minutes without extra comparisons.
    let config = settings(Config::new(), "500ms").text("health", "min-interval", "3s").text(
        "health",
        "max-interval",
        "3s",
    );
    let node = Node::with(config.text("plugins.rollout", "stall-timeout", "1h").set(
        "plugins.rollout",
        "shadow-runs",
        "30",
    ));
    let plugin = Plugin::new('a', [&node]);
    let install = |variant: &str| {
        plugin.cli(&["install", &plugin.write(directory.path(), variant).to_string_lossy(), "--wait"])
    };
    let (code, output) = install("substring");
    assert!(code == Some(0) && !output.contains("both versions"), "{output}");
    plugin.register(&servers);
    plugin.wait_recorded(&[("passed", "role")]);

    let (code, output) = install("fixed");
    let instance =
        format!("127.0.0.1:{} of public#DEFAULT_GROUP@@redis-a would be unhealthy", servers[0].port);
    assert_eq!(code, Some(1), "{output}");
    for text in [
        &instance,
        "active version: passed, replica",
        "new version:    failed, replica",
        "muster plugin accept redis-a",
    ] {
        assert!(
            output.contains(text) && plugin.cli(&["status", "redis-a"]).1.contains(text),
            "{text}: {output}"
        );
    }
    let (code, output) = plugin.cli(&["rollout", "redis-a"]);
    assert!(code == Some(1) && output.contains("muster plugin accept"), "{output}");
    plugin.wait_healthy(1);
    plugin.wait_compared();
    assert_eq!(plugin.cli(&["accept", "redis-a"]).0, Some(0));
    plugin.wait(|status| status["rollout"].is_null());
    plugin.wait_healthy(0);

    assert_eq!(plugin.cli(&["rollout", "redis-a", "--to", "active"]).0, Some(0), "as a script repeats it");
    let (_, output) = plugin.cli(&["rollback", "redis-a"]);
    assert!(output.contains("differences accepted by") && output.contains("\n  rolled back "), "{output}");
    for text in ["promoted", "without further tests", "failed"] {
        assert!(!output.contains(text), "a command without effect leaves no entry: {output}");
    }
}

#[test]
fn commands_right_after_a_copy_concern_the_copied_version() {
    let (directory, servers) = (TempDir::new().expect("a temporary directory"), [Redis::start(REPLICA)]);
    let config = timers(Config::new(), "500ms");
    let node = Node::with(config.text("plugins", "directory", &directory.path().to_string_lossy()));
    let plugin = Plugin::new('a', [&node]);
    let copy_and_install = |variant: &str| {
        plugin.write(directory.path(), variant);
        plugin.install(variant)
    };
    assert_eq!(plugin.outcome(&copy_and_install("substring")).0, "active");
    plugin.register(&servers);
    plugin.wait_recorded(&[("passed", "role")]);
    let paused = copy_and_install("fixed");
    assert_eq!(plugin.outcome(&paused).0, "paused");

    let beside = directory.path().join("redis-1.1.wasm");
    std::fs::write(&beside, with_manifest(&plugin.component("next"), &plugin.manifest())).expect("written");
    node.post(format!("{PLUGINS}/accept?name=redis-a")).has(400, "redis-1.1.wasm, which is skipped");
    std::fs::remove_file(beside).expect("removed");

    plugin.write(directory.path(), "next");
    plugin.command("accept?");
    let status = plugin.wait(|status| status["rollout"].is_null());
    let versions = status["versions"].as_array().expect("versions");
    let replaced = versions.iter().find(|version| version["sha256"] == paused).expect("the paused version");
    assert_eq!(replaced["state"], "withdrawn", "{status:#}");
}

#[test]
fn restart_keeps_the_recorded_failures_and_every_paused_candidate() {
    let (mut node, servers) = (Node::with(settings(Config::new(), "500ms")), [Redis::start(LOADING)]);
    for letter in ['a', 'b'] {
        let plugin = Plugin::new(letter, [&node]);
        plugin.roll_out("fixed");
        plugin.register(&servers);
        plugin.wait_recorded(&[("failed", "error")]);
    }
    servers[0].set(MASTER);
    node.stop();
    node.start_again();
    let wrong = ['a', 'b'].map(|letter| (letter, Plugin::new(letter, [&node]).install("passes-errors")));
    let assert_paused = |node: &Node| {
        for (letter, sha256) in &wrong {
            let (outcome, status) = Plugin::new(*letter, [node]).outcome(sha256);
            assert!(
                outcome == "paused" && status["rollout"]["differences"][0]["recorded"] == true,
                "{status:#}"
            );
            assert!(status["versions"][1]["story"][0]["code"] == "installed", "{status:#}");
        }
    };
    assert_paused(&node);
    node.stop();
    node.start_again();
    assert_paused(&node);
}

#[test]
fn member_that_was_down_takes_a_version_that_traps_on_its_old_calls() {
    let (mut cluster, servers) = (cluster("500ms"), [Redis::start(REPLICA)]);
    let plugin = Plugin::new('a', cluster.all());
    plugin.roll_out("fixed");
    plugin.register(&servers);
    let has_failure = |node: &Node| {
        std::fs::read_to_string(node.data().join("plugins/calls.json"))
            .is_ok_and(|calls| calls.contains("\"role\""))
    };
    let witness = eventually(TIMEOUT, || {
        cluster.all().position(has_failure).ok_or_else(|| "no call is stored".to_owned())
    });
    servers[0].set(MASTER);
    plugin.wait_healthy(1);
    cluster.kill(witness);
    wait_for_leader(&cluster, 3);
    let second = Plugin::new('a', cluster.all()).roll_out("replica-trap");
    cluster.revive(witness);
    cluster.wait_all_ready();
    assert_eq!(Plugin::new('a', cluster.all()).outcome(&second).0, "active");
}

#[test]
fn status_fails_while_the_deployed_file_has_failed_its_rollout() {
    let (directory, servers) = (TempDir::new().expect("a temporary directory"), [Redis::start(REPLICA)]);
    Plugin::new('a', []).write(directory.path(), "fixed");
    let config = Config::new().text("plugins", "directory", &directory.path().to_string_lossy());
    let node = Node::with(timers(config, "500ms"));
    let plugin = Plugin::new('a', [&node]);
    plugin.register(&servers);
    plugin.wait_recorded(&[("failed", "role")]);
    for (variant, code, text) in
        [("replica-trap", 1, "it was rolled back"), ("fixed", 0, "The cluster is healthy")]
    {
        plugin.write(directory.path(), variant);
        eventually(TIMEOUT, || {
            let (found, output) = muster_at(&node, &["status"]);
            ensure(found == Some(code) && output.contains(text), || output)
        });
        assert_eq!(node.metric("muster_plugin_files_skipped"), f64::from(code));
    }
}

/// After a crash, the last entries of the log are applied again only once a leader has confirmed them. Until
/// then the member's rows name the previous version, as they would after an operator's rollback.
#[test]
fn crash_after_an_activation_rolls_nothing_back() {
    let mut cluster = cluster("1h");
    let plugin = Plugin::new('a', cluster.all());
    plugin.install("fixed");
    plugin.wait(|status| status["versions"][0]["state"] == "active");
    let second = plugin.install("unchanged");
    let is_active = |status: &Value| {
        status["versions"][0]["sha256"] == second && status["rollout"]["stage"] == "probation"
    };
    plugin.wait(is_active);
    cluster.kill(1);
    cluster.isolate(1);
    cluster.revive(1);
    cluster.heal(1);
    cluster.wait_all_ready();
    Plugin::new('a', cluster.all()).wait(is_active);
    let log = cluster.node(1).log();
    assert!(!log.contains("rolled back"), "{log}");
}
