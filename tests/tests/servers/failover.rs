//! Failovers of database pairs, as a subscribed SDK, a webhook and `muster status` see them.
//!
//! Two services have the same servers. Clients of `db` follow the fact `role`; those of `writer` use any healthy
//! instance. `rise` and `fall` are out of reach, so every change that they see took a single check.
//! The test program `primary` follows writers through failovers on a cluster.

use muster_tests::client::{Client, PYTHON_3, ServiceChange};
use muster_tests::maria::MariaDb;
use muster_tests::redis::{self, Redis};
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Node, Stopwatch, eventually, node, process};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const SERVICES: [&str; 2] = ["db", "writer"];

/// Returns the setting of the manual's failover alert.
fn documented_alert() -> &'static str {
    let manual = include_str!("../../../host/docs/operations/monitoring.md");
    let setting = &manual[manual.find("metadata-keys = [").expect("an example")..];
    &setting[..=setting.find(']').expect("a list")]
}

/// A node with both services, and those who follow them.
struct Observers {
    client: Client,
    webhook: Receiver,
    node: Node,
    ports: [u16; 2],
    /// The primaries after each step so far.
    expected: Vec<Vec<u16>>,
}

impl Observers {
    /// Checks a primary and its replica with `settings`, to which each service adds its own.
    fn start(kind: &str, settings: &str, own: [&str; 2], password: &str, ports: [u16; 2]) -> Self {
        let webhook = Receiver::start();
        let mut tables = format!(
            r#"
            [[hook]]
            plugin = "webhook"
            {}
            batch-delay = "100ms"
            settings = {{ url = "{}" }}
            "#,
            documented_alert(),
            webhook.url()
        );
        for (service, own) in SERVICES.iter().zip(own) {
            tables += &format!(
                r#"
                [health.checks.{service}]
                type = "{kind}"
                metrics = ["role"]
                settings = {{ {settings}, {own} }}

                [[health.rule]]
                service = "{service}"
                check = "{service}"
                first-delay = "0s"
                first-spread = "0s"
                min-interval = "300ms"
                max-interval = "300ms"
                timeout = "10s"
                rise = 100
                fall = 100
                "#
            );
        }
        let grants = format!("plugins.grants.{kind}");
        let config = Config::new().text("secrets", "db", password).set(&grants, "secrets", r#"["db"]"#);
        let node = Node::with(config.append(&tables));
        let client = Client::start(&PYTHON_3, node.port(), "public");
        let this = Self { client, webhook, node, ports, expected: vec![vec![ports[0]]] };
        this.run("service create db --single-primary");
        this.run("service create writer --protect-threshold 0.5");
        for service in SERVICES {
            ports
                .iter()
                .for_each(|port| drop(this.run(&format!("instance register {service} 127.0.0.1:{port}"))));
            this.client.subscribe(service).expect("the SDK can subscribe");
        }
        this.wait_for_primaries();
        this
    }

    /// Runs a command that must exit with 0, and returns its output.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        let mut command = Command::new(node::binary());
        command
            .args(line.split(' '))
            .args(["--server", &format!("http://127.0.0.1:{}/nacos", self.node.port())]);
        process::run(&mut command, DEADLINE)
    }

    /// Returns the servers to which a client of `service` would write, for every list since the first right one.
    fn primaries(&self, service: &str) -> Vec<Vec<u16>> {
        let of_list = |list: &ServiceChange| {
            let is_primary = |port: &u16| {
                let address = format!("127.0.0.1:{port}");
                match service {
                    "db" => list.metadata[&address]["muster.fact.role"] == "primary",
                    _ => list.hosts.contains(&format!("{address}=true")),
                }
            };
            self.ports.into_iter().filter(is_primary).collect::<Vec<_>>()
        };
        let lists = self.client.changes(service);
        let complete = lists.iter().filter(|list| list.hosts.len() == 2);
        let mut all: Vec<_> = complete.map(of_list).skip_while(|found| *found != self.expected[0]).collect();
        all.dedup();
        all
    }

    /// Waits until the SDK has seen the expected primaries in order, and no others.
    #[track_caller]
    fn wait_for_primaries(&self) {
        for service in SERVICES {
            eventually(DEADLINE, || {
                ensure(self.primaries(service) == self.expected, || {
                    format!("{service}: expected {:?} in {:#?}", self.expected, self.client.changes(service))
                })
            });
        }
    }

    /// Runs a step of a failover, after which these servers are primaries, and asserts what everybody sees.
    #[track_caller]
    fn step(&mut self, primaries: &[u16], action: impl FnOnce()) {
        let seen = self.webhook.events().len();
        let before = self.expected.last().cloned().unwrap_or_default();
        self.expected.push(primaries.to_vec());
        action();
        let stopwatch = Stopwatch::start();
        self.wait_for_primaries();
        eprintln!("primaries {before:?} to {primaries:?}: seen by the SDK within {:?}", stopwatch.elapsed());

        let (kind, warning) = match primaries {
            [] => ("service.no-primary", Some("db has no confirmed primary")),
            _ => ("service.single-primary", None),
        };
        let status = self.run("status");
        assert!(warning.map_or(!status.contains("primar"), |warning| status.contains(warning)), "{status}");
        self.wait_for_event(seen, |event| event["kind"] == kind && event["fields"]["serviceName"] == "db");
        for port in primaries.iter().filter(|port| !before.contains(port)) {
            self.wait_for_event(seen, |event| {
                event["fields"]["port"] == port.to_string().as_str()
                    && event["fields"]["after.muster.fact.role"] == "primary"
            });
            let sample = format!(r#"address="127.0.0.1:{port}",fact="role",value="primary"}} 1"#);
            eventually(DEADLINE, || {
                let metrics = self.node.get("/metrics").body;
                ensure(metrics.contains(&sample), || metrics)
            });
        }
    }

    /// Waits until the webhook has received a matching event after the first `seen` ones.
    #[track_caller]
    fn wait_for_event(&self, seen: usize, matches: impl Fn(&Value) -> bool) {
        eventually(DEADLINE, || {
            let events = self.webhook.events();
            ensure(events[seen..].iter().any(&matches), || format!("{events:#?}"))
        });
    }
}

#[test]
fn clients_and_alerts_follow_a_redis_switchover_and_failover() {
    let first = Redis::primary();
    let mut second = first.replica();
    let ports = [first.port, second.port];
    let roles = [r#"role = "any""#, r#"role = "primary""#];
    let mut observers = Observers::start("REDIS", r#"password = "secret:db""#, roles, redis::PASSWORD, ports);
    observers.step(&[], || first.replicate_from(&second));
    observers.step(&[second.port], || second.promote());
    observers.step(&[], || second.kill());
    observers.step(&[first.port], || first.promote());

    // The crashed primary returns, and nobody has demoted it yet.
    let seen = observers.webhook.events().len();
    second.restart();
    let explain = format!("/nacos/v3/admin/muster/explain?serviceName=db&ip=127.0.0.1&port={}", second.port);
    eventually(DEADLINE, || {
        let verdict = observers.node.get(&explain).data()["probe"]["last"].take();
        ensure(verdict["code"] == "host.second-primary", || verdict.to_string())
    });
    observers.wait_for_event(seen, |event| event["kind"] == "service.multiple-primaries");
    let status = observers.run("status");
    let conflict = format!("db has a conflict of primaries: 127.0.0.1:{} is recorded", first.port);
    assert!(status.contains(&conflict), "{status}");
    second.replicate_from(&first);
    eventually(DEADLINE, || {
        let list = observers.client.changes("db").pop().expect("a list");
        ensure(list.hosts.contains(&format!("127.0.0.1:{}=true", second.port)), || format!("{list:?}"))
    });
    observers.wait_for_primaries();
}

#[test]
fn clients_and_alerts_follow_a_mariadb_switchover_and_failover() {
    const PASSWORD: &str = "Marked-Secret-mariadb";
    let [first, mut second] = [(1, "--read-only=0"), (2, "--read-only=1")].map(|(id, option)| {
        let server = MariaDb::start(id, &[option]);
        server.query(&format!("create user 'probe'@'%' identified by '{PASSWORD}'"));
        server.query("grant replication slave on *.* to 'repl'@'%' identified by 'repl-pass'");
        server
    });
    second.reset_and_replicate_from(&first);
    let promote =
        |server: &MariaDb| drop(server.query("stop slave; reset slave all; set global read_only=0"));
    let (settings, modes) = (
        r#"user = "probe", pwd = "secret:db", writable-replica = "replica""#,
        [r#"mode = "any""#, r#"mode = "master""#],
    );
    let mut observers = Observers::start("MYSQL", settings, modes, PASSWORD, [first.port, second.port]);
    observers.step(&[], || drop(first.query("set global read_only=1")));
    observers.step(&[second.port], || {
        promote(&second);
        first.replicate_from(&second);
    });
    observers.step(&[], || second.kill());
    observers.step(&[first.port], || promote(&first));
}
