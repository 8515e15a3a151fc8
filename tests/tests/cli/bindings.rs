//! `muster check`, and the comparison and undo of checks.

use super::DEADLINE;
use super::naming::{exits, json, prints, write};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::secrets::MARKER;
use muster_tests::target::HttpTarget;
use muster_tests::udp::hosts;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, eventually};
use serde_json::{Value, json};

const BINDINGS: &str = "/nacos/v3/admin/muster/check/bindings";

pub(super) fn quick() -> Config {
    let timing = [
        ("first-delay", "0s"),
        ("first-spread", "0s"),
        ("min-interval", "100ms"),
        ("max-interval", "100ms"),
        ("timeout", "20s"),
    ];
    timing.into_iter().fold(Config::new(), |config, (key, value)| config.text("health", key, value))
}

/// Registers a batch of the service `web`.
fn register(node: &Node, targets: &[HttpTarget; 2]) -> Grpc {
    let instances =
        targets.each_ref().map(|target| json!({"ip": "127.0.0.1", "port": target.port, "ephemeral": true}));
    let mut body =
        json!({"groupName": "DEFAULT_GROUP", "serviceName": "web", "type": "batchRegisterInstance"});
    body["instances"] = json!(instances);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("BatchInstanceRequest", &body.to_string()).ok("BatchInstanceResponse");
    client
}

fn served(node: &Node) -> usize {
    hosts(&node.get("/nacos/v1/ns/instance/list?serviceName=web&healthyOnly=true").json()).len()
}

#[track_caller]
pub(super) fn wait_for_status(node: &Node, expected: &str) {
    eventually(DEADLINE, || {
        let status = exits(node, 0, "status");
        ensure(status.contains(expected), || status.clone())
    });
}

#[test]
fn binding_is_compared_forced_and_undone_across_a_restart() {
    let mut node = Node::with(quick());
    let targets = [200, 503].map(HttpTarget::open);
    let _client = register(&node, &targets);
    prints(&node, 0, "check bind HTTP path=/a --dry-run", "web 1/2 1 would fail");
    exits(&node, 1, "check bind HTTP path=/a --dry-run --exit-code");
    prints(&node, 1, "check bind HTTP --service typo --dry-run --exit-code", "covers no instance");
    prints(&node, 1, "check bind HTTP path=/a", "pass --force");
    let body = json!({"scope": {"namespace": "public"}, "check": {"healthChecker": {"type": "HTTP"}}});
    node.send(&Request::new("POST", format!("{BINDINGS}/bind")).json(&body)).has(409, "would fail");
    assert_eq!(json(&node, "check list"), json!([]));

    exits(&node, 0, "check bind HTTP path=/a --force");
    eventually(DEADLINE, || ensure(served(&node) == 1, || exits(&node, 0, "service show web")));
    assert_eq!(hosts(&node.get("/nacos/v1/ns/instance/list?serviceName=web").json()).len(), 1);
    prints(
        &node,
        0,
        &format!("explain instance web 127.0.0.1:{}", targets[1].port),
        "binding (namespace=public)",
    );

    // An edit keeps the verdict. The checks are off, so that no new verdict can hide its loss.
    let enable_checks = |value: bool| {
        let path = format!("/nacos/v1/ns/operator/switches?entry=healthCheckEnabled&value={value}");
        node.send(&Request::new("PUT", path)).has(200, "ok");
    };
    enable_checks(false);
    for method in ["PUT", "PATCH"] {
        let instance = format!("serviceName=web&ip=127.0.0.1&port={}", targets[1].port);
        node.send(&Request::new(method, format!("/nacos/v1/ns/instance?{instance}&metadata=a%3Db")))
            .has(200, "ok");
        assert_eq!(served(&node), 1, "{method}");
    }
    enable_checks(true);

    write(&node, "[[binding]]\ntype = 'HTTP'\nsettings = { expect = 'absent' }");
    prints(&node, 1, "apply services.toml --dry-run --exit-code", "1 healthy instance would fail");
    prints(&node, 0, "apply services.toml", "done update binding namespace=public");
    wait_for_status(&node, "2 of 2; clients still get them");
    prints(&node, 1, "service check web HTTP expect=absent --dry-run --exit-code", "would not pass");
    node.stop();
    node.start_again();
    assert_eq!(served(&node), 2);

    let _client = register(&node, &targets);
    prints(&node, 0, "check undo", "Bound HTTP path=/a to namespace=public.");
    eventually(DEADLINE, || ensure(served(&node) == 1, || exits(&node, 0, "service show web")));
    prints(&node, 1, "check unbind --service web", "no check is bound to exactly");
    exits(&node, 0, "check unbind");
    prints(&node, 0, "check list --all", "-n public HTTP (removed) path=/a");
    eventually(DEADLINE, || ensure(served(&node) == 2, || exits(&node, 0, "service show web")));
}

#[test]
fn rule_skips_batches_with_a_warning_and_a_new_check_probes_them() {
    let config = quick().set("health", "checks", "{ old = { type = 'HTTP' } }");
    let node = Node::with(config.set("health", "rule", "[{ service = 'web', check = 'old' }]"));
    let targets = [200, 503].map(HttpTarget::open);
    let _client = register(&node, &targets);
    wait_for_status(&node, "registered in a batch");
    prints(&node, 1, "service check web --undo", "no change of the check");
    prints(&node, 1, "service check web HTTP --dry-run --exit-code", "would not pass");
    prints(&node, 0, "service check web HTTP", "--undo`");
    wait_for_status(&node, "1 instance of public/DEFAULT_GROUP/web is down");
    exits(&node, 0, "service check web --batches=false");
    eventually(DEADLINE, || ensure(served(&node) == 2, || exits(&node, 0, "service show web")));
    assert!(!exits(&node, 0, "status").contains("batch"));
    exits(&node, 0, "service check web --undo");
    wait_for_status(&node, "1 instance of public/DEFAULT_GROUP/web is down");
}

fn post(user: &UserSession<'_>, action: &str, body: &Value) -> Reply {
    let request = Request::new("POST", format!("{BINDINGS}/{action}")).json(body);
    user.node.send(&request.header("accessToken", &user.token))
}

#[test]
fn binding_needs_its_whole_scope_and_privileged_settings_an_administrator() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let owner = admin.create_user("owner", &[("prod:*:naming/shop-*", "rw")]);
    let reader = admin.create_user("reader", &[("prod:*:*", "r")]);
    let scope = |service: &str| json!({"namespace": "prod", "service": service});
    let binding =
        |service: &str, checker: Value| json!({"scope": scope(service), "check": {"healthChecker": checker}});
    for action in ["compare", "bind"] {
        for (user, service, status) in
            [(&owner, "*", 403), (&owner, "shop*", 403), (&reader, "shop-*", 403), (&owner, "shop-*", 200)]
        {
            assert_eq!(
                post(user, action, &binding(service, json!({"type": "TCP"}))).status,
                status,
                "{action} {service}"
            );
        }
    }
    let privileged = |service| binding(service, json!({"type": "TCP", "send": "PING"}));
    post(&owner, "bind", &privileged("shop-*")).has(403, "only an administrator");
    post(&admin, "bind", &privileged("shop-*")).data();
    post(
        &admin,
        "bind",
        &binding(
            "*",
            json!({"type": "HTTP", "path": "/up", "token": MARKER, "headers": "A:${secret.token}"}),
        ),
    )
    .data();
    for action in ["unbind", "undo"] {
        assert_eq!(post(&owner, action, &json!({"scope": scope("*")})).status, 403);
    }
    post(&owner, "unbind", &json!({"scope": scope("shop-*")})).data();
    post(&owner, "undo", &json!({"scope": scope("shop-*")})).has(403, "only an administrator");
    assert_eq!(owner.data(BINDINGS).as_array().map(Vec::len), Some(1));
    assert_eq!(reader.data(BINDINGS)[0]["previous"]["healthChecker"]["send"], "******");
    prints(&node, 0, "audit", "check binding namespace=prod service=shop-*");

    // A binding becomes visible with the first of the owner's services that it covers.
    exits(&node, 0, "instance register other 127.0.0.1:1 --ephemeral -n prod");
    assert_eq!(owner.data(BINDINGS).as_array().map(Vec::len), Some(1));
    exits(&node, 0, "instance register shop-a 127.0.0.1:1 --ephemeral -n prod");
    let listed = &owner.data(BINDINGS)[1];
    assert_eq!(listed["writable"], false);
    let state = owner.data("/nacos/v3/admin/muster/service-state?namespaceId=prod&serviceName=shop-a");
    for check in [&listed["check"], &state["checks"][0]] {
        let shown = ["path", "token", "headers"].map(|key| &check["healthChecker"][key]);
        assert_eq!(shown, ["/up", "******", "******"]);
    }
}
