//! SDKs against a node that requires authentication.

use crate::changes::subscribe_and_wait;
use crate::common::{healthy_host, secs};
use muster_tests::client::{ALL, Client, GO_GRPC, JAVA_2_3, JAVA_HTTP, PYTHON_3};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, log_in, run_cli, start_with_auth, token_of};
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::secrets::MARKER;
use muster_tests::udp::hosts;
use muster_tests::wait::{ensure, never, pause};
use muster_tests::{Cluster, Config, Grpc, Node, Request, Stopwatch, addr, eventually, name};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

const TOKEN_TTL: Duration = Duration::from_secs(60);
/// The Java SDKs log in at most once a minute; the others when the token is due to expire.
const RELOGIN_TIMEOUT: Duration = Duration::from_secs(100);

/// The only namespace that the applications have a permission for.
const NAMESPACE: &str = "team-a";

/// A client with its instance and its configuration.
struct ClientFixture {
    client: Client,
    service: String,
    ip: String,
    config: String,
}

impl ClientFixture {
    /// Registers an instance and subscribes to its service.
    fn new(client: Client) -> Self {
        let (service, ip) = (name("orders"), addr());
        client.register(&service, &ip, 8080).expect("registers");
        subscribe_and_wait(&client, &service, &[healthy_host(&ip, 8080)]).expect("subscribes");
        Self { client, service, ip, config: name("app.txt") }
    }

    fn is_listed(&self, admin: &UserSession<'_>) -> Result<(), String> {
        let target =
            format!("/nacos/v1/ns/instance/list?namespaceId={NAMESPACE}&serviceName={}", self.service);
        let listed = hosts(&admin.send("GET", &target).json());
        ensure(listed.contains(&healthy_host(&self.ip, 8080)), || {
            format!("{}: {listed:?}", self.client.sdk.name)
        })
    }

    /// Asserts that the client can publish and read and is listed, allowing time for a new login.
    fn assert_works(&self, node: &Node, text: &str) {
        let Self { client, config, .. } = self;
        eventually(RELOGIN_TIMEOUT, || {
            let publish = json!({"config": config, "text": text, "type": "text"});
            client.try_call("publish", publish).ok_or("not published")?;
            let read = client.try_call("read", json!({"config": config}));
            ensure(read == Some(text.into()), || format!("{}: reads {read:?}", client.sdk.name))
        });
        // The administrator's token expires as well.
        eventually(RELOGIN_TIMEOUT, || self.is_listed(&UserSession::admin(node)));
        if client.sdk.package == JAVA_HTTP.package {
            // Spring's health indicator calls `getServerStatus`.
            eventually(RELOGIN_TIMEOUT, || {
                let status = client.try_call("status", json!({}));
                ensure(status == Some("UP".into()), || format!("{}: {status:?}", client.sdk.name))
            });
        }
    }
}

/// Registers a second instance, which expires long after the test.
fn add_instance(admin: &UserSession<'_>, service: &str, ip: &str) {
    let long_ttl = "metadata=preserved.heart.beat.timeout%3D600000%2Cpreserved.ip.delete.timeout%3D600000";
    let instance = format!("namespaceId={NAMESPACE}&serviceName={service}&ip={ip}&port=8081&{long_ttl}");
    admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}")).ok();
}

/// Every SDK keeps working after its token expires, after the password is changed and restored, and after a
/// node restart.
#[test]
fn every_sdk_logs_in_and_renews_its_token() {
    let ttl = format!("{}s", TOKEN_TTL.as_secs());
    let mut node = start_with_auth(Config::new().text("access", "token-ttl", &ttl));
    let password = format!("{MARKER}-app");
    {
        let admin = UserSession::admin(&node);
        admin.create_user("app", &[("team-a:*:*", "rw")]);
    }
    let clients = Client::start_logged_in(ALL, node.port(), NAMESPACE, "app", &password);
    let fixtures: Vec<ClientFixture> = clients.into_iter().map(ClientFixture::new).collect();
    let clock = Stopwatch::start();
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "one"));

    pause(TOKEN_TTL.saturating_sub(clock.elapsed()) + secs(5.0));
    // The tokens that they subscribed with have expired. They still get changes, and their instances stay listed.
    let admin = UserSession::admin(&node);
    fixtures.iter().for_each(|fixtures| add_instance(&admin, &fixtures.service, &fixtures.ip));
    never(secs(3.0), || fixtures.iter().try_for_each(|fixtures| fixtures.is_listed(&admin)));
    for ClientFixture { client, service, ip, .. } in &fixtures {
        client.wait_change(service, RELOGIN_TIMEOUT, &[healthy_host(ip, 8080), healthy_host(ip, 8081)]);
    }
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "two"));

    let admin = UserSession::admin(&node);
    for password in [&format!("{MARKER}-other"), &password] {
        let target = format!("/nacos/v1/auth/users?username=app&newPassword={password}");
        admin.send("PUT", &target).json();
    }
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "three"));

    node.stop();
    node.start_again();
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "four"));
}

/// These SDKs log in again only when their token expires, so the token issued for a failed login must expire
/// soon.
#[test]
fn switching_logins_on_keeps_running_java_clients_working() {
    let mut node = Node::start();
    bootstrap_admin(&node);
    let password = format!("{MARKER}-app");
    let clients = Client::start_logged_in(&[&JAVA_HTTP, &JAVA_2_3], node.port(), NAMESPACE, "app", &password);
    let fixtures: Vec<ClientFixture> = clients.into_iter().map(ClientFixture::new).collect();
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "open"));

    let admin = UserSession::admin(&node);
    let locked_out = || admin.data("/nacos/v3/admin/muster/status")["access"]["lockedOut"].clone();
    assert_eq!(locked_out()[0]["user"], "app");
    admin.create_user("app", &[("team-a:*:*", "rw")]);
    eventually(RELOGIN_TIMEOUT, || ensure(locked_out() == json!([]), || locked_out().to_string()));

    node.stop();
    node.start_again_with(Config::new().text("access", "clients", "login"));
    fixtures.iter().for_each(|fixtures| fixtures.assert_works(&node, "login"));
}

/// This SDK neither repeats a registration nor renews its token early.
#[test]
fn python_gets_the_permissions_that_status_names_and_survives_repeated_provisioning() {
    let mut node = Node::start();
    bootstrap_admin(&node);
    let password = format!("{MARKER}-app");
    UserSession::admin(&node).create_user("app", &[]);
    let clients = Client::start_logged_in(&[&PYTHON_3], node.port(), NAMESPACE, "app", &password);
    let fixture = clients.into_iter().map(ClientFixture::new).next().expect("a client");
    let ClientFixture { client, service, ip, .. } = &fixture;
    let resource = format!("{NAMESPACE}:DEFAULT_GROUP:naming/{service}");
    for (verb, action) in [("read", "r"), ("write", "w")] {
        let status = run_cli(&node, &["status"]);
        assert!(status.contains(&format!("may not {verb} {resource:?}")), "{status}");
        run_cli(&node, &["access", "role", "grant", "role-of-app", &resource, action]);
    }
    let status = run_cli(&node, &["status"]);
    assert!(status.contains("No client seen"), "{status}");

    node.stop();
    node.start_again_with(Config::new().text("access", "clients", "login"));
    wait_registered(&node, std::slice::from_ref(&fixture));
    let admin = UserSession::admin(&node);
    let set_password = |password: &str| {
        admin.send("PUT", &format!("/nacos/v1/auth/users?username=app&newPassword={password}")).json();
    };
    set_password(&password);
    add_instance(&admin, service, ip);
    client.wait_change(service, RELOGIN_TIMEOUT, &[healthy_host(ip, 8080), healthy_host(ip, 8081)]);

    set_password(&format!("{MARKER}-other"));
    let status = run_cli(&node, &["status"]);
    assert!(status.contains(r#"is connected as "app", whose login has ended"#), "{status}");
}

/// Starts providers with the SDKs that keep a token until it is due to expire.
fn start_providers(node: &Node) -> Vec<ClientFixture> {
    UserSession::admin(node).create_user("app", &[("team-a:*:*", "rw")]);
    // Whether a Go client reconnects or logs in first is a race, so there are several.
    let sdks = [&GO_GRPC, &GO_GRPC, &GO_GRPC, &GO_GRPC, &PYTHON_3];
    let clients = Client::start_logged_in(&sdks, node.port(), NAMESPACE, "app", &format!("{MARKER}-app"));
    clients.into_iter().map(ClientFixture::new).collect()
}

/// Waits until each provider has registered. A list would also show the instances from before the restart.
fn wait_registered(node: &Node, providers: &[ClientFixture]) {
    for ClientFixture { client, service, ip, .. } in providers {
        let target = format!(
            "/nacos/v2/ns/client/service/publisher/list?namespaceId={NAMESPACE}&serviceName={service}"
        );
        eventually(RELOGIN_TIMEOUT, || {
            let publishers = UserSession::admin(node).send("GET", &target).body;
            ensure(publishers.contains(ip), || format!("{}: {publishers}", client.sdk.name))
        });
    }
}

#[test]
fn providers_return_after_an_outage_that_outlasts_their_tokens() {
    let ttl = format!("{}s", TOKEN_TTL.as_secs());
    let mut node = start_with_auth(Config::new().text("access", "token-ttl", &ttl));
    let providers = start_providers(&node);
    node.kill();
    pause(TOKEN_TTL + secs(2.0));
    node.start_again();
    wait_registered(&node, &providers);
}

#[test]
fn restore_keeps_logins_on_request_and_status_lists_the_refused_clients_otherwise() {
    let mut node =
        start_with_auth(Config::new().text("cluster", "secret", &format!("{MARKER}-of-the-cluster")));
    let providers = start_providers(&node);
    let backup = node.directory().join("backup");
    run_cli(&node, &["backup", "--out", backup.to_str().unwrap()]);
    let settings = node.directory().join("muster.toml");
    let restore = |flags: &[&str], environment: &[(&str, &str)]| {
        let mut command = Command::new(binary());
        command.arg("restore").arg(&backup).arg("--config").arg(&settings).args(flags);
        let (status, output) =
            Process::start(command.envs(environment.iter().copied()), None).finish(RELOGIN_TIMEOUT);
        ensure(status.success(), || output)
    };

    node.kill();
    node.delete_data();
    let refusal = restore(&["--keep-logins"], &[("MUSTER_CLUSTER__SECRET", "the secret of another cluster")]);
    assert!(refusal.unwrap_err().contains("taken with another cluster.secret"));
    restore(&["--keep-logins"], &[]).unwrap();
    node.start_again();
    wait_registered(&node, &providers);

    node.kill();
    node.delete_data();
    restore(&[], &[]).unwrap();
    node.start_again();
    eventually(RELOGIN_TIMEOUT, || {
        let status = run_cli(&node, &["status"]);
        let is_listed =
            |sdk| status.lines().any(|line| line.contains(sdk) && line.contains("an invalid token"));
        ensure(is_listed("Nacos-Go") && is_listed("Nacos-Python"), || status.clone())
    });
}

/// Connects to `node` and subscribes to the service `orders`.
fn subscribe(node: &Node, token: &str) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let body = json!({"namespace": NAMESPACE, "serviceName": "orders", "groupName": "DEFAULT_GROUP", "subscribe": true});
    eventually(RELOGIN_TIMEOUT, || {
        // The user may not have reached this member yet.
        let response = client.call_with_token(token, "SubscribeServiceRequest", &body.to_string());
        ensure(response.json["resultCode"] == 200, || response.text.clone())
    });
    client
}

/// An idle subscriber never presents its new token, which another member may have issued.
#[test]
fn pushes_end_with_the_token_unless_it_was_renewed_at_any_member() {
    let ttl = format!("{}s", TOKEN_TTL.as_secs());
    let cluster = Cluster::start_with(2, |config| {
        config.text("access", "clients", "login").text("access", "token-ttl", &ttl)
    });
    let (login_node, push_node) = (cluster.node(0), cluster.node(1));
    eventually(RELOGIN_TIMEOUT, || {
        ensure(login_node.data().join("first-administrator.token").exists(), || login_node.log())
    });
    bootstrap_admin(login_node);
    let admin = UserSession::admin(login_node);
    let [renews, expires] = ["renews", "expires"]
        .map(|user| subscribe(push_node, &admin.create_user(user, &[("team-a:*:*", "r")]).token));
    let clock = Stopwatch::start();

    clock.sleep_until(TOKEN_TTL - secs(10.0));
    token_of(&log_in(login_node, "renews", &format!("{MARKER}-renews")));
    // A login from another address renews nothing here.
    let elsewhere = Request::new("POST", "/nacos/v1/auth/login").header("X-Forwarded-For", "127.9.9.9");
    token_of(&login_node.send(&elsewhere.form(format!("username=expires&password={MARKER}-expires"))));
    clock.sleep_until(TOKEN_TTL + secs(1.0));
    add_instance(&UserSession::admin(login_node), "orders", "127.5.0.1");

    renews.wait_push(RELOGIN_TIMEOUT, "orders", &["127.5.0.1:8081=true"]);
    expires.wait_for(RELOGIN_TIMEOUT, |message| message.kind == "ConnectResetRequest");
    assert!(expires.received().iter().all(|message| !message.text.contains("127.5.0.1")));
    assert!(renews.received_of("ConnectResetRequest").is_empty());
}
