//! One service follows the failover of a database pair: a subscribed SDK and a webhook see the new primary.

use muster_tests::client::{Client, PYTHON_3};
use muster_tests::postgres::{self, Postgres};
use muster_tests::redis::{self, Redis};
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Node, eventually};
use serde_json::{Value, json};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// A node with the service `db`, and those who follow it.
struct Observers {
    client: Client,
    webhook: Receiver,
    node: Node,
}

impl Observers {
    /// Checks the servers at `ports` with the named check of this type, and subscribes to them.
    fn start(kind: &str, settings: &str, password: &str, ports: [u16; 2]) -> Self {
        let webhook = Receiver::start();
        let tables = format!(
            r#"
            [health.checks.db]
            type = "{kind}"
            facts = ["role"]
            metrics = ["role"]
            settings = {{ {settings} }}

            [[health.rule]]
            service = "d*"
            check = "db"
            first-delay = "0s"
            first-spread = "0s"
            min-interval = "300ms"
            max-interval = "300ms"
            timeout = "10s"

            [[hook]]
            plugin = "webhook"
            metadata-keys = ["muster.fact.role"]
            batch-delay = "100ms"
            settings = {{ url = "{}" }}
            "#,
            webhook.url()
        );
        let grants = format!("plugins.grants.{kind}");
        let config = Config::new().text("secrets", "db", password).set(&grants, "secrets", r#"["db"]"#);
        let node = Node::with(config.append(&tables));
        for port in ports {
            node.post(format!(
                "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false"
            ))
            .ok();
        }
        let client = Client::start(&PYTHON_3, node.port(), "public");
        client.subscribe("db").expect("the SDK can subscribe");
        Self { client, webhook, node }
    }

    /// Waits until the latest notification has exactly these roles.
    #[track_caller]
    fn wait_for_roles(&self, expected: &[(u16, &str)]) {
        let expected: Value =
            expected.iter().map(|(port, role)| (format!("127.0.0.1:{port}"), *role)).collect();
        eventually(DEADLINE, || {
            let latest = self.client.changes("db").pop().ok_or("no notification")?;
            let hosts = latest.metadata.as_object().into_iter().flatten();
            let roles: Value = hosts
                .filter_map(|(host, all)| Some((host.clone(), all.get("muster.fact.role")?.clone())))
                .collect();
            ensure(roles == expected, || format!("{latest:?}"))
        });
    }

    /// Waits until the webhook has received an event of this kind about the instance at `port`.
    #[track_caller]
    fn wait_for_event(&self, kind: &str, port: u16, fields: &Value) {
        let port = port.to_string();
        let matches = |event: &Value| {
            let mut fields = fields.as_object().into_iter().flatten();
            event["kind"] == kind
                && event["fields"]["port"] == port
                && fields.all(|(key, value)| event["fields"][key] == *value)
        };
        eventually(DEADLINE, || {
            let events = self.webhook.events();
            ensure(events.iter().any(matches), || format!("{events:#?}"))
        });
    }

    /// Kills the primary, promotes the replica, and asserts what everybody sees.
    fn follow_failover(&self, [old, new]: [u16; 2], kill: impl FnOnce(), promote: impl FnOnce()) {
        self.wait_for_roles(&[(old, "primary"), (new, "replica")]);
        kill();
        self.wait_for_roles(&[(new, "replica")]);
        self.wait_for_event("instance.unhealthy", old, &json!({"serviceName": "db"}));
        promote();
        self.wait_for_roles(&[(new, "primary")]);
        let change = json!({"before.muster.fact.role": "replica", "after.muster.fact.role": "primary"});
        self.wait_for_event("instance.metadata", new, &change);
        let sample = format!(r#"address="127.0.0.1:{new}",fact="role",value="primary"}} 1"#);
        eventually(DEADLINE, || {
            let metrics = self.node.get("/metrics").body;
            ensure(metrics.contains(&sample), || metrics)
        });
    }
}

#[test]
fn subscriber_and_webhook_follow_a_postgres_failover() {
    let mut primary = Postgres::primary();
    let replica = primary.replica();
    let ports = [primary.port, replica.port];
    let settings = format!(r#"user = "{}", password = "secret:db""#, postgres::USER);
    let observers = Observers::start("POSTGRES", &settings, postgres::PASSWORD, ports);
    observers.follow_failover(ports, || primary.kill(), || replica.promote());
}

#[test]
fn subscriber_and_webhook_follow_a_redis_failover() {
    let mut primary = Redis::primary();
    let replica = primary.replica();
    let ports = [primary.port, replica.port];
    let observers = Observers::start("REDIS", r#"password = "secret:db""#, redis::PASSWORD, ports);
    observers.follow_failover(ports, || primary.kill(), || replica.promote());
}
