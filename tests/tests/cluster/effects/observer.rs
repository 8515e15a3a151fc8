//! Tells whether a step has changed anything, without knowing the step.

use super::steps::Session;
use muster_tests::grpc::SETUP;
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::{Grpc, Node, Stopwatch, name};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::time::Duration;

/// The prefix of the names that belong to one row.
pub(super) const ROW_PREFIX: &str = "row-";
/// The lines of a backup that frame it, are encrypted anew each time, or belong to the audit and health logs.
const IGNORED_KINDS: [&str; 8] =
    ["muster-backup", "check", "end", "file", "audit", "audit-ends", "turn", "turn-ends"];
/// From this age of a subscription, a node may repeat a push by itself. Source: `CLOCK_TOLERANCE`.
const REPEATED_PUSH_AGE: Duration = Duration::from_secs(10);

/// All durable rows, the lists and contents that clients get, and the files of a session, as lines.
pub(super) struct Snapshot(BTreeSet<String>);

impl Snapshot {
    pub(super) fn take(sessions: &[Session<'_>]) -> Self {
        let own = &sessions[0];
        let member = own.site.member(0);
        // A backup includes every acknowledged write.
        let backup = own.run(member, "GET /v3/admin/muster/backup");
        assert!(backup.succeeded, "{backup:?}");
        let name = own.expand("{name}");
        // Instances of earlier rows expire at any time.
        let is_relevant = |line: &&str| line.contains(&name) || !line.contains(ROW_PREFIX);
        let is_data = |row: &&str| !IGNORED_KINDS.contains(&row.split('"').nth(3).unwrap_or_default());
        // The row of a filter has its bindings in all namespaces.
        let parts = backup.text.lines().filter(is_data).flat_map(|row| row.split(r#"{"scope":"#));
        let mut lines: BTreeSet<_> =
            parts.filter(is_relevant).map(|part| part.trim_end_matches([',', ']', '}']).to_owned()).collect();
        for session in sessions {
            let place = session.expand("{ns}/{name}");
            let list = session.run(member, "GET /v1/ns/instance/list?namespaceId={ns}&serviceName={name}");
            let list: Value = serde_json::from_str(&list.text).unwrap_or_default();
            let hosts = list["hosts"].as_array().into_iter().flatten();
            lines.extend(hosts.map(|host| format!("list of {place}: {host}")));
            let content =
                session.run(member, "GET /v1/cs/configs?tenant={ns}&group=DEFAULT_GROUP&dataId={name}");
            lines.insert(format!("content of {place}: {}", content.text));
            if session.variables.contains_key("token") {
                let login = session.run(member, "as {token} GET /v3/admin/muster/access/me");
                lines.insert(format!("login: {}", login.code));
            }
        }
        add_files(own.directory.path(), &mut lines);
        Self(lines)
    }

    /// Returns the lines that only one of two snapshots has.
    pub(super) fn changes(&self, later: &Self) -> Vec<String> {
        let removed = self.0.difference(&later.0).map(|line| format!("- {line}"));
        removed.chain(later.0.difference(&self.0).map(|line| format!("+ {line}"))).collect()
    }
}

fn add_files(directory: &Path, lines: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            add_files(&path, lines);
        } else if !path.ends_with("muster.lock") {
            let mut hasher = DefaultHasher::new();
            std::fs::read(&path).expect("a file").hash(&mut hasher);
            lines.insert(format!("file {}: {:x}", path.display(), hasher.finish()));
        }
    }
}

/// An application that subscribes to the service of a row, and listens to its configuration.
pub(super) struct Subscriber<'a> {
    client: Grpc,
    token: &'a str,
    /// A service of its own, whose push follows those of earlier changes.
    marker: String,
    age: Stopwatch,
}

impl<'a> Subscriber<'a> {
    pub(super) fn start(member: &Node, session: &Session<'a>) -> Self {
        let client = Grpc::connect(member.grpc()).set_up(SETUP);
        let service = session.expand("{name}");
        let namespace = session.expand("{ns}");
        let marker = name(&format!("{ROW_PREFIX}marker"));
        let subscriber = Self { client, token: &session.site.token, marker, age: Stopwatch::start() };

        let mut config = json!({"tenant": namespace, "group": "DEFAULT_GROUP", "dataId": service});
        config["md5"] = subscriber.call("ConfigQueryRequest", &config)["md5"].as_str().unwrap_or("").into();
        let listen = json!({"listen": true, "configListenContexts": [config]});
        assert_eq!(subscriber.call("ConfigBatchListenRequest", &listen)["success"], true);
        for (namespace, service) in [(&*namespace, &service), ("markers", &subscriber.marker)] {
            let subscription = json!({
                "namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": service,
                "subscribe": true,
            });
            assert_eq!(subscriber.call("SubscribeServiceRequest", &subscription)["success"], true);
        }
        subscriber.client.wait_for(ELECTION_TIMEOUT, |push| push.json["serviceInfo"]["name"] == *service);
        subscriber.flush(1);
        subscriber.client.clear_received();
        subscriber
    }

    fn call(&self, kind: &str, body: &Value) -> Value {
        self.client.call_with_token(self.token, kind, &body.to_string()).json
    }

    /// Waits for the pushes of the changes that its member has applied.
    fn flush(&self, port: u16) {
        let registration = json!({
            "namespace": "markers", "groupName": "DEFAULT_GROUP", "serviceName": self.marker,
            "type": "registerInstance", "instance": {"ip": "127.0.0.1", "port": port},
        });
        assert_eq!(self.call("InstanceRequest", &registration)["success"], true);
        self.client.wait_push(ELECTION_TIMEOUT, &self.marker, &[&format!("127.0.0.1:{port}=true")]);
    }

    /// Returns the lists and notifications that were pushed since its start.
    pub(super) fn pushes(self) -> Vec<String> {
        self.flush(2);
        let mut pushes = self.client.received_of("ConfigChangeNotifyRequest");
        let lists = self.client.received_of("NotifySubscriberRequest");
        if self.age.elapsed() < REPEATED_PUSH_AGE {
            pushes.extend(lists.into_iter().filter(|push| !push.text.contains(&self.marker)));
        }
        pushes.iter().map(|push| format!("pushed {push:?}")).collect()
    }
}
