//! Clients behind a trusted proxy, which is loopback here: their addresses, and the end of their connections.

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, grpc_register, grpc_subscribe, listed_hosts, register, secs, service_body,
    wait_listed,
};
use muster_tests::grpc::SETUP;
use muster_tests::login::{admin_password, nacos_secret, nacos_token, run_cli, start_with_auth, token_of};
use muster_tests::udp::hosts;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Config, Grpc, Node, Request, encode, eventually, never};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CONFIG: &str = "dataId=app&group=DEFAULT_GROUP";
const STATED_IP: &str = "192.0.2.1";
const NO_LISTENER: &str = "matches no listener";

fn connect(node: &Node, stated_ip: &str) -> Grpc {
    Grpc::connect(node.grpc()).set_up_as(stated_ip, SETUP)
}

fn formal_config() -> Value {
    json!({"dataId": "app", "group": "DEFAULT_GROUP", "content": "formal"})
}

/// Publishes the configuration with the content `formal`, and returns the address that its history has.
fn publish(node: &Node, client: &Grpc) -> Value {
    client.call("ConfigPublishRequest", &formal_config().to_string()).ok("ConfigPublishResponse");
    node.get(format!("/nacos/v1/cs/configs?show=all&{CONFIG}")).json()["createIp"].clone()
}

fn read(client: &Grpc) -> Value {
    client.call("ConfigQueryRequest", &formal_config().to_string()).json["content"].clone()
}

/// Lets `client` listen, and releases the content `beta` to [`STATED_IP`].
/// Returns the output of that command, and of `explain`.
fn release_beta(node: &Node, client: &Grpc) -> [String; 2] {
    let listen = json!({"listen": true, "configListenContexts": [formal_config()]});
    client.call("ConfigBatchListenRequest", &listen.to_string()).ok("ConfigChangeBatchListenResponse");
    let file = node.directory().join("beta");
    std::fs::write(&file, "beta").expect("written");
    let path = file.to_str().expect("UTF-8");
    let published = run_cli(node, &["config", "set", "app", path, "--for-ips", STATED_IP]);
    [published, run_cli(node, &["explain", "config", "app"])]
}

/// Subscribes, and returns the client's address in the list of subscribers and in its details.
fn subscriber_addresses(node: &Node, client: &Grpc) -> [Value; 2] {
    grpc_subscribe(client, "orders");
    let subscribers = node.get("/nacos/v3/admin/muster/services/subscribers?serviceName=orders").data();
    let subscriber = &subscribers["subscribers"][0];
    let id = subscriber["clientId"].as_str().expect("an id");
    let detail = node.get(format!("/nacos/v2/ns/client?clientId={id}")).data();
    [subscriber["ip"].clone(), detail["clientIp"].clone()]
}

#[test]
fn betas_and_lists_use_the_stated_address_and_the_history_does_not() {
    let node = Node::with(Config::new().set("http", "proxies", r#"["loopback"]"#));
    let client = connect(&node, STATED_IP);
    assert_eq!(publish(&node, &client), "127.0.0.1");

    let [published, explained] = release_beta(&node, &client);
    assert!(!published.contains(NO_LISTENER) && !explained.contains(NO_LISTENER), "{published}{explained}");
    assert!(explained.contains(&format!("\n{STATED_IP} ")), "{explained}");
    assert_eq!([read(&client), read(&connect(&node, "no address"))], ["beta", "formal"]);
    assert_eq!(subscriber_addresses(&node, &client), [STATED_IP; 2]);
}

#[test]
fn stated_address_is_ignored_without_a_trusted_proxy() {
    let node = Node::with(Config::new().set("http", "proxies", "[]"));
    let client = connect(&node, STATED_IP);
    assert_eq!(publish(&node, &client), "127.0.0.1");

    let [published, explained] = release_beta(&node, &client);
    assert!(published.contains(NO_LISTENER) && explained.contains(NO_LISTENER), "{published}{explained}");
    assert!(explained.contains("\n127.0.0.1 "), "{explained}");
    assert_eq!([read(&client), read(&connect(&node, "no address"))], ["formal"; 2]);
    assert_eq!(subscriber_addresses(&node, &client), ["127.0.0.1"; 2]);
}

#[test]
fn filters_tell_the_clients_of_a_proxy_apart() {
    let node = Node::with(Config::new().append("[[filter]]\nplugin = \"subset\"\nsettings = { size = 1 }\n"));
    (1..=8).for_each(|host| register(&node, "orders", &format!("127.0.0.{host}"), LONG_LIVED));
    let subset = |host| {
        let ip = format!("192.0.2.{host}");
        let list = Request::new("GET", "/nacos/v1/ns/instance/list?serviceName=orders");
        let over_http = hosts(&node.send(&list.header("X-Forwarded-For", &ip)).json());
        assert_eq!(grpc_subscribe(&connect(&node, &ip), "orders"), over_http);
        over_http
    };
    assert!((1..=8).map(subset).collect::<BTreeSet<_>>().len() > 1);
}

#[test]
fn instances_outlast_their_proxy_but_not_their_client() {
    let node = Node::with(Config::new().text("naming", "reconnect-grace", "180s"));
    let provider = |ip: &str| {
        // An SDK that cannot find its own address states none.
        let client = connect(&node, if ip == "127.0.0.7" { "" } else { ip });
        grpc_register(&client, "orders", ip);
        client
    };
    let [killed, first, second] = ["127.0.0.5", "127.0.0.6", "127.0.0.7"].map(provider);
    let remaining = ["127.0.0.6:8080=true", "127.0.0.7:8080=true"];
    drop(killed);
    wait_listed(&node, "orders", SHORT_TIMEOUT, &remaining);
    drop([first, second]);
    never(secs(2.5), || ensure(listed_hosts(&node, "orders") == remaining, || "one is gone".into()));
    // The proxy's only client, which says that it leaves.
    let last = provider("127.0.0.8");
    last.end_stream();
    wait_listed(&node, "orders", SHORT_TIMEOUT, &remaining);
}

#[test]
fn a_login_through_the_proxy_renews_the_subscriptions_of_its_grpc_client() {
    let config = Config::new().text("secrets", "nacos", &nacos_secret()).text("access", "clients", "login");
    let node = start_with_auth(config.text("access", "nacos-token-secret", "secret:nacos"));
    let [renewed, other] = ["192.0.2.1", "192.0.2.2"].map(|ip| connect(&node, ip));
    // A node's own tokens last at least a minute.
    let token = nacos_token(&json!({"sub": "nacos", "exp": now_ms() / 1_000 + 6}).to_string());
    for client in [&renewed, &other] {
        let subscribe = service_body("orders", r#","subscribe":true,"clusters":"""#);
        client.call_with_token(&token, "SubscribeServiceRequest", &subscribe).ok("SubscribeServiceResponse");
    }
    let list = format!("/nacos/v1/ns/instance/list?serviceName=orders&accessToken={token}");
    eventually(secs(30.0), || ensure(node.get(&list).status == 403, || "it has not expired".into()));
    let login = Request::new("POST", "/nacos/v1/auth/login").header("X-Forwarded-For", "192.0.2.1");
    let token =
        token_of(&node.send(&login.form(format!("username=nacos&password={}", encode(&admin_password())))));
    node.post(format!("/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.5&port=80&accessToken={token}"))
        .ok();
    renewed.wait_push(SHORT_TIMEOUT, "orders", &["127.0.0.5:80=true"]);
    other.wait_for(SHORT_TIMEOUT, |message| message.kind == "ConnectResetRequest");
    assert_eq!(renewed.received_of("ConnectResetRequest"), []);
}
