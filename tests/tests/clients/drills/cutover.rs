//! The cut-over from Nacos, with logins on. A second node stands for Nacos, and proxies for its DNS name: one for
//! the consumers and one for each provider, because clients learn of the new address at different times.

use crate::common::healthy_host;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_tests::client::{Client, GO_GRPC, JAVA_3, PYTHON_3, PYTHON_HTTP, Transport};
use muster_tests::login::{
    UserSession, admin_password, bootstrap_admin, nacos_secret, nacos_token, start_with_auth,
};
use muster_tests::node::binary;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::process::{Process, wait_for_line};
use muster_tests::secrets::MARKER;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Config, Node, Proxy, addr, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const NAMESPACE: &str = "team-a";
const SERVICE: &str = "orders";
const CONFIG: &str = "orders.txt";
/// Allows for clients that reconnect with backoff on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Length of an HS256 signature in Base64.
const SIGNATURE_CHARS: usize = 43;

static NACOS_LOGINS: AtomicUsize = AtomicUsize::new(0);

/// Replaces the token in a login response by one of Nacos's, padded to the same length.
fn issue_nacos_token(response: &mut [u8]) {
    const BEFORE: &[u8] = br#""accessToken":""#;
    let Some(at) = response.windows(BEFORE.len()).position(|part| part == BEFORE) else { return };
    let token = response[at + BEFORE.len()..].split_mut(|byte| *byte == b'"').next().expect("a token");
    let parts: Vec<&[u8]> = token.split(|byte| *byte == b'.').collect();
    assert_eq!(parts[2].len(), SIGNATURE_CHARS);
    let payload = URL_SAFE_NO_PAD.decode(parts[1]).expect("Base64");
    let claims: Value = serde_json::from_slice(&payload).expect("JSON");
    let claims = json!({"sub": claims["sub"], "exp": claims["exp"]}).to_string();
    token.copy_from_slice(nacos_token(&format!("{claims:0$}", payload.len())).as_bytes());
    NACOS_LOGINS.fetch_add(1, Ordering::Relaxed);
}

fn publish(admin: &UserSession<'_>, text: &str) {
    let config = format!("tenant={NAMESPACE}&group=G&dataId={CONFIG}&content={text}");
    admin.send("POST", &format!("/nacos/v1/cs/configs?{config}")).is(200, "true");
}

fn follow(source: &Node, target: &UserSession<'_>) -> Process {
    let url = |node: &Node| format!("http://{}/nacos", node.addr);
    let mut command = Command::new(binary());
    command.args(["import", &url(source), "--server", &url(target.node), "--source-user", "nacos"]);
    // The stand-in for Nacos does not reveal its password hashes.
    command.args(["--apply", "--follow", "--on-conflict", "skip", "--allow-partial"]);
    command.env("MUSTER_TOKEN", &target.token).env("MUSTER_SOURCE_PASSWORD", admin_password());
    let process = Process::start(&mut command, None);
    wait_for_line(&process.log, "caught up", TIMEOUT);
    process
}

struct Consumers<'a> {
    clients: &'a [Client],
    hosts: Vec<String>,
}

impl Consumers<'_> {
    fn subscribers(&self) -> impl Iterator<Item = &Client> {
        self.clients.iter().filter(|client| client.sdk.transport == Transport::Grpc)
    }

    /// Asserts that no consumer gets a wrong result. Fails if one gets none, as it may while it reconnects.
    fn check(&self) -> Result<(), String> {
        for client in self.clients {
            let sdk = client.sdk.name;
            let list =
                client.try_call("list", json!({"service": SERVICE})).ok_or(format!("{sdk} cannot list"))?;
            assert_eq!(list, json!(self.hosts), "{sdk} lists");
            let text =
                client.try_call("read", json!({"config": CONFIG})).ok_or(format!("{sdk} cannot read"))?;
            assert!(text.as_str().is_some_and(|text| text.starts_with("version-")), "{sdk} reads {text}");
        }
        Ok(())
    }

    /// Keeps checking the consumers until `condition` holds and all of them get results.
    #[track_caller]
    fn check_until(&self, condition: impl Fn() -> Result<(), String>) {
        eventually(TIMEOUT, || {
            pause(Duration::from_millis(200));
            let reached = condition();
            self.check().and(reached)
        });
    }

    /// Waits until every consumer reads `text`, and the listeners were notified of it.
    #[track_caller]
    fn wait_config(&self, text: &str) {
        self.check_until(|| {
            self.clients.iter().try_for_each(|client| {
                let read = client.try_call("read", json!({"config": CONFIG}));
                ensure(read == Some(text.into()), || format!("{} reads {read:?}", client.sdk.name))
            })?;
            self.subscribers().try_for_each(|client| {
                let seen = client.config_contents(CONFIG);
                ensure(seen.last().is_some_and(|last| last == text), || {
                    format!("{}: {seen:?}", client.sdk.name)
                })
            })
        });
    }
}

#[test]
fn consumers_move_from_nacos_before_their_providers() {
    let accepting = |config: Config| {
        config.text("access", "clients", "login").text("access", "nacos-token-secret", &nacos_secret())
    };
    let mut nacos = start_with_auth(accepting(Config::new()));
    let nacos_admin = UserSession::admin(&nacos);
    let namespace = format!("namespaceId={NAMESPACE}&namespaceName=A");
    nacos_admin.send("POST", &format!("/nacos/v3/admin/core/namespace?{namespace}")).data();
    nacos_admin.create_user("app", &[("team-a:*:*", "rw")]);
    publish(&nacos_admin, "version-1");
    let names = [(); 3].map(|()| Proxy::for_clients(nacos.port()));
    names.iter().for_each(|name| name.rewrite_responses(Some(issue_nacos_token)));
    let [consumers_name, provider_names @ ..] = &names;
    let specs = [(&GO_GRPC, 1), (&PYTHON_HTTP, 2), (&JAVA_3, 0), (&PYTHON_3, 0), (&PYTHON_HTTP, 0)];
    let specs = specs.map(|(sdk, name)| (sdk, names[name].port()));
    let clients = Client::start_each_logged_in(&specs, NAMESPACE, "app", &format!("{MARKER}-app"));
    let (providers, consumers) = clients.split_at(2);
    let ip = addr();
    for (provider, port) in providers.iter().zip(8080..) {
        provider.register(SERVICE, &ip, port).unwrap();
    }
    let consumers =
        Consumers { clients: consumers, hosts: vec![healthy_host(&ip, 8080), healthy_host(&ip, 8081)] };
    for client in consumers.subscribers() {
        crate::changes::subscribe_and_wait(client, SERVICE, &consumers.hosts).unwrap();
        client.call_ok("listen", json!({"config": CONFIG})).unwrap();
    }
    consumers.wait_config("version-1");
    assert!(NACOS_LOGINS.load(Ordering::Relaxed) >= clients.len(), "every client holds a token of Nacos");

    let cluster = Cluster::start_with(3, accepting);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    bootstrap_admin(cluster.node(0));
    let admin = UserSession::admin(cluster.node(0));
    // Unlike Nacos, the source does not reveal password hashes.
    admin.create_user("app", &[("team-a:*:*", "rw")]);
    let mut import = follow(&nacos, &admin);
    publish(&nacos_admin, "version-2");
    consumers.wait_config("version-2");
    consumers.check_until(|| {
        let copy =
            admin.send("GET", &format!("/nacos/v1/cs/configs?tenant={NAMESPACE}&group=G&dataId={CONFIG}"));
        ensure(copy.body == "version-2", || format!("{}\n{}", copy.body, import.log.text()))
    });

    consumers_name.repoint(cluster.node(1).port());
    // The import keeps running, and must leave the seeds alone.
    nacos.kill();
    let count = |route: &str| {
        let found =
            admin.data(&format!("/nacos/v3/admin/ns/{route}?namespaceId={NAMESPACE}&serviceName={SERVICE}"));
        found.get("pageItems").unwrap_or(&found).as_array().map_or(0, Vec::len)
    };
    consumers.check_until(|| {
        let moved = count("service/subscribers");
        ensure(moved == consumers.subscribers().count(), || format!("{moved} subscribers have moved"))
    });
    assert_eq!(count("client/service/publisher/list"), 0, "the consumers are served from the seeds");
    for (name, expected) in provider_names.iter().zip(1..) {
        name.repoint(cluster.node(2).port());
        consumers.check_until(|| {
            let moved = count("client/service/publisher/list");
            ensure(moved == expected, || format!("{moved} providers have moved, not {expected}"))
        });
    }
    publish(&admin, "version-3");
    consumers.wait_config("version-3");
    for client in consumers.subscribers() {
        let (lists, texts) = (client.changes(SERVICE), client.config_contents(CONFIG));
        assert!(lists.iter().all(|list| list.hosts == consumers.hosts), "{}: {lists:?}", client.sdk.name);
        assert!(texts.iter().all(|text| text.starts_with("version-")), "{}: {texts:?}", client.sdk.name);
    }

    // A provider that has moved is an ordinary one: its seed does not outlive it.
    providers[0].deregister(SERVICE, &ip, 8080).unwrap();
    consumers.subscribers().for_each(|client| client.wait_change(SERVICE, TIMEOUT, &consumers.hosts[1..]));
    import.terminate();
    let (status, output) = import.finish(TIMEOUT);
    assert!(status.success(), "{output}");
}
