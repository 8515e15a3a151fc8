//! SDKs against a node that requires authentication.

use crate::changes::follow;
use crate::common::{secs, up};
use muster_tests::client::{ALL, Client, JAVA_2_3, JAVA_HTTP};
use muster_tests::grpc::SETUP;
use muster_tests::login::{Somebody, administer, closed, log_in, token_of};
use muster_tests::secrets::MARKER;
use muster_tests::udp::hosts;
use muster_tests::wait::{hold, never, pause};
use muster_tests::{Clock, Cluster, Config, Grpc, Node, Request, addr, eventually, name};
use serde_json::json;
use std::time::Duration;

const LIFE: Duration = Duration::from_secs(60);
/// The Java SDKs log in at most once a minute; the others when the token is due to expire.
const AGAIN: Duration = Duration::from_secs(100);

/// The only namespace that the applications have a permission for.
const NAMESPACE: &str = "team-a";

/// A client with its instance and its configuration.
struct Used {
    client: Client,
    service: String,
    ip: String,
    config: String,
}

impl Used {
    /// Registers an instance and subscribes to its service.
    fn new(client: Client) -> Self {
        let (service, ip) = (name("orders"), addr());
        client.register(&service, &ip, 8080).expect("registers");
        follow(&client, &service, &[up(&ip, 8080)]).expect("subscribes");
        Self { client, service, ip, config: name("app.txt") }
    }

    fn is_listed(&self, first: &Somebody<'_>) -> Result<(), String> {
        let target =
            format!("/nacos/v1/ns/instance/list?namespaceId={NAMESPACE}&serviceName={}", self.service);
        let listed = hosts(&first.send("GET", &target).json());
        hold(listed.contains(&up(&self.ip, 8080)), || format!("{}: {listed:?}", self.client.sdk.name))
    }

    /// Asserts that the client can publish and read and is listed, allowing time for a new login.
    fn works(&self, node: &Node, text: &str) {
        let Self { client, config, .. } = self;
        eventually(AGAIN, || {
            let publish = json!({"config": config, "text": text, "type": "text"});
            client.attempt("publish", publish).ok_or("not published")?;
            let read = client.attempt("read", json!({"config": config}));
            hold(read == Some(text.into()), || format!("{}: reads {read:?}", client.sdk.name))
        });
        // The administrator's token expires as well.
        eventually(AGAIN, || self.is_listed(&Somebody::first(node)));
        if client.sdk.package == JAVA_HTTP.package {
            // Spring's health indicator calls `getServerStatus`.
            eventually(AGAIN, || {
                let status = client.attempt("status", json!({}));
                hold(status == Some("UP".into()), || format!("{}: {status:?}", client.sdk.name))
            });
        }
    }
}

/// Registers a second instance, which expires long after the test.
fn add_instance(first: &Somebody<'_>, service: &str, ip: &str) {
    let lasting = "metadata=preserved.heart.beat.timeout%3D600000%2Cpreserved.ip.delete.timeout%3D600000";
    let instance = format!("namespaceId={NAMESPACE}&serviceName={service}&ip={ip}&port=8081&{lasting}");
    first.send("POST", &format!("/nacos/v1/ns/instance?{instance}")).ok();
}

/// Every SDK keeps working after its token expires, after the password is changed and restored, and after a
/// node restart.
#[test]
fn every_sdk_logs_in_and_stays_in() {
    let life = format!("{}s", LIFE.as_secs());
    let mut node = closed(Config::new().text("access", "token-life", &life));
    let password = format!("{MARKER}-app");
    {
        let first = Somebody::first(&node);
        first.create("app", &[("team-a:*:*", "rw")]);
    }
    let clients = Client::start_logged_in(ALL, node.port(), NAMESPACE, "app", &password);
    let used: Vec<Used> = clients.into_iter().map(Used::new).collect();
    let began = Clock::start();
    used.iter().for_each(|used| used.works(&node, "one"));

    pause(LIFE.saturating_sub(began.elapsed()) + secs(5.0));
    // The tokens that they subscribed with have expired. They still get changes, and their instances stay listed.
    let first = Somebody::first(&node);
    used.iter().for_each(|used| add_instance(&first, &used.service, &used.ip));
    never(secs(3.0), || used.iter().try_for_each(|used| used.is_listed(&first)));
    for Used { client, service, ip, .. } in &used {
        client.wait_change(service, AGAIN, &[up(ip, 8080), up(ip, 8081)]);
    }
    used.iter().for_each(|used| used.works(&node, "two"));

    let first = Somebody::first(&node);
    for password in [&format!("{MARKER}-other"), &password] {
        let target = format!("/nacos/v1/auth/users?username=app&newPassword={password}");
        first.send("PUT", &target).json();
    }
    used.iter().for_each(|used| used.works(&node, "three"));

    node.stop();
    node.start_again();
    used.iter().for_each(|used| used.works(&node, "four"));
}

/// These SDKs log in again only when their token runs out, so the token for their failed login must do so soon.
#[test]
fn switching_logins_on_keeps_running_java_clients_working() {
    let mut node = Node::start();
    administer(&node);
    let password = format!("{MARKER}-app");
    let clients = Client::start_logged_in(&[&JAVA_HTTP, &JAVA_2_3], node.port(), NAMESPACE, "app", &password);
    let used: Vec<Used> = clients.into_iter().map(Used::new).collect();
    used.iter().for_each(|used| used.works(&node, "open"));

    let first = Somebody::first(&node);
    let locked_out = || first.data("/nacos/v3/admin/muster/status")["access"]["lockedOut"].clone();
    assert_eq!(locked_out()[0]["user"], "app");
    first.create("app", &[("team-a:*:*", "rw")]);
    eventually(AGAIN, || hold(locked_out() == json!([]), || locked_out().to_string()));

    node.stop();
    node.start_again_with(Config::new().text("access", "clients", "login"));
    used.iter().for_each(|used| used.works(&node, "login"));
}

/// Connects to `node` and subscribes to the service `orders`.
fn subscribe(node: &Node, token: &str) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let body = json!({"namespace": NAMESPACE, "serviceName": "orders", "groupName": "DEFAULT_GROUP", "subscribe": true});
    eventually(AGAIN, || {
        // The user may not have reached this member yet.
        let response = client.ask_as(token, "SubscribeServiceRequest", &body.to_string());
        hold(response.json["resultCode"] == 200, || response.text.clone())
    });
    client
}

/// An idle subscriber never shows its new token, and may have got it from another member.
#[test]
fn pushes_end_with_the_token_unless_it_was_renewed_at_any_member() {
    let life = format!("{}s", LIFE.as_secs());
    let cluster = Cluster::start_with(2, |config| {
        config.text("access", "clients", "login").text("access", "token-life", &life)
    });
    let (login_node, push_node) = (cluster.node(0), cluster.node(1));
    eventually(AGAIN, || {
        hold(login_node.data().join("first-administrator.token").exists(), || login_node.log())
    });
    administer(login_node);
    let first = Somebody::first(login_node);
    let [renews, expires] = ["renews", "expires"]
        .map(|user| subscribe(push_node, &first.create(user, &[("team-a:*:*", "r")]).token));
    let began = Clock::start();

    began.until(LIFE - secs(10.0));
    token_of(&log_in(login_node, "renews", &format!("{MARKER}-renews")));
    // A login from another address renews nothing here.
    let elsewhere = Request::new("POST", "/nacos/v1/auth/login").header("X-Forwarded-For", "127.9.9.9");
    token_of(&login_node.send(&elsewhere.form(format!("username=expires&password={MARKER}-expires"))));
    began.until(LIFE + secs(1.0));
    add_instance(&Somebody::first(login_node), "orders", "127.5.0.1");

    renews.wait_push(AGAIN, "orders", &["127.5.0.1:8081=true"]);
    expires.wait_for(AGAIN, |message| message.kind == "ConnectResetRequest");
    assert!(expires.received().iter().all(|message| !message.text.contains("127.5.0.1")));
    assert!(renews.received_of("ConnectResetRequest").is_empty());
}
