//! A team sees its incidents and the problems of its checks on every member, and nothing of other teams.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, cli, run_cli};
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::openapi::OpenApi;
use muster_tests::process::{Process, run};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Grpc, Node, eventually};
use serde_json::{Value, json};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const CHECK: &str = r#"
[health.checks.status]
type = "SCRIPT"
[health.checks.status.settings]
script = '''
switch http_get("/").status {
    200 => passed(),
    202 => warning("expires soon"),
    401 => inconclusive("login refused"),
    _ => failed("no database"),
}'''
[[health.rule]]
service = "checked-*"
check = "status"
"#;

fn settings(config: Config) -> Config {
    let timers = ["first-delay", "first-spread", "min-interval", "max-interval"];
    let config = timers.into_iter().fold(config, |config, key| config.text("health", key, "300ms"));
    config.text("health", "timeout", "10s").text("access", "clients", "login").append(CHECK)
}

/// Waits until the overview has the `expected` values, and returns it.
#[track_caller]
fn overview(node: &Node, token: &str, expected: &Value) -> Value {
    let target = "/nacos/v3/admin/muster/overview";
    let document = OpenApi::of(node);
    eventually(DEADLINE, || {
        let reply = UserSession { node, token: token.to_owned() }.send("GET", target);
        ensure(reply.status == 200, || reply.body.clone())?;
        assert!(!reply.body.contains("sales"), "{}", reply.body);
        let data = document.data("GET", target, &reply);
        for (pointer, value) in expected.as_object().expect("an object") {
            ensure(data.pointer(pointer) == Some(value), || format!("{pointer} is not {value}: {data}"))?;
        }
        Ok(data)
    })
}

fn register(admin: &UserSession<'_>, namespace: &str, service: &str, zone: &str, target: &HttpTarget) {
    let service = format!("namespaceId={namespace}&serviceName=checked-{service}");
    let instance = format!("clusterName={zone}&ip=127.0.0.1&port={}&ephemeral=false", target.port);
    admin.send("POST", &format!("/nacos/v1/ns/instance?{service}&{instance}")).ok();
}

/// Connects a provider of `carts` that consumes `checked-orders`.
fn provider(node: &Node, token: &str, zone: &str, port: u16) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let mut body = json!({
        "namespace": "prod", "groupName": "DEFAULT_GROUP", "serviceName": "carts", "type": "registerInstance",
        "instance": {"ip": "127.0.0.1", "port": port, "clusterName": zone}, "subscribe": true,
    });
    client.call_with_token(token, "InstanceRequest", &body.to_string()).ok("InstanceResponse");
    body["serviceName"] = "checked-orders".into();
    client
        .call_with_token(token, "SubscribeServiceRequest", &body.to_string())
        .ok("SubscribeServiceResponse");
    client
}

fn check_unknown_is_not_shown_as_fine(node: &Node, token: &str) {
    let cases: [(&[&str], i32, &str); 4] = [
        (&["service", "list", "-n", "prod"], 0, "UNCHECKED STATE DEFAULT_GROUP carts 2 2 0 0"),
        (&["service", "list", "-n", "prod"], 0, "checked-cache 2 2 0 1"),
        (&["incidents", "-n", "public"], 1, "public:*:naming/*"),
        (&["status"], 1, "run `muster incidents`"),
    ];
    for (arguments, code, text) in cases {
        let (status, output) =
            Process::start(cli(node, arguments).env("MUSTER_TOKEN", token), None).finish(DEADLINE);
        let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(status.code() == Some(code) && words.contains(text), "{arguments:?}: {output}");
    }
}

#[test]
fn team_sees_its_incident_and_blind_check_on_every_member_and_after_restarts() {
    let mut cluster = Cluster::start_with(3, settings);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let node = cluster.node(0);
    bootstrap_admin(node);
    let admin = UserSession::admin(node);
    let [blind, warned, zone_a, zone_b] = [401, 202, 200, 200].map(HttpTarget::open);
    for namespace in ["prod", "sales"] {
        run_cli(node, &["namespace", "create", namespace]);
        register(&admin, namespace, "cache", "zone-a", &blind);
        register(&admin, namespace, "cache", "zone-a", &warned);
        register(&admin, namespace, "orders", "zone-a", &zone_a);
        register(&admin, namespace, "orders", "zone-b", &zone_b);
        let config = format!("tenant={namespace}&group=G&dataId=db.txt&content=a");
        admin.send("POST", &format!("/nacos/v1/cs/configs?{config}")).json();
        run_cli(node, &["check", "bind", "-n", namespace, "--service", "checked-*", "TCP", "--force"]);
    }
    let token = admin.create_user("dana", &[("prod:*:*", "rw")]).token;
    let _survivor = provider(node, &token, "zone-a", 1);
    let victim = provider(node, &token, "zone-b", 2);
    let concerns = json!({
        "/incidentCount": 0, "/services/instances": 6, "/services/untroubled": 2, "/otherProblemCount": 2,
        "/problems/0/code": "service-unchecked", "/problems/0/service/concerns/0/message": "login refused",
        "/problems/1/code": "service-warning", "/problems/1/service/concerns/1/message": "expires soon",
    });
    cluster.all().for_each(|node| drop(overview(node, &token, &concerns)));
    let as_team = |arguments: &[&str]| run(cli(node, arguments).env("MUSTER_TOKEN", &token), DEADLINE);
    let list = as_team(&["instance", "list", "-n", "prod", "checked-cache"]);
    assert!(list.contains(" unchecked ") && list.contains(" warning "), "{list}");
    check_unknown_is_not_shown_as_fine(node, &token);

    victim.end_stream();
    zone_b.set_status(500);
    let incident = json!({
        "/incidentCount": 1, "/incidents/0/instances": 2, "/incidents/0/lost": 1,
        "/incidents/0/atLeast": false,
        "/incidents/0/sinceExact": true, "/incidents/0/common/cluster": "zone-b",
        "/incidents/0/consumers/subscribers": 1, "/incidents/0/before/complete": true,
        "/incidents/0/before/changes/0/kind": "binding-changed",
        "/incidents/0/before/changes/1/name": "db.txt",
        "/incidents/0/before/changes/1/author": "nacos", "/incidents/0/before/count": 2,
    });
    cluster.all().for_each(|node| drop(overview(node, &token, &incident)));
    // The correction must not hide the first publish, here or after the restart below.
    admin.send("POST", "/nacos/v1/cs/configs?tenant=prod&group=G&dataId=db.txt&content=b").json();
    cluster.all().for_each(|node| drop(overview(node, &token, &incident)));
    let text = as_team(&["incidents"]);
    assert!(text.starts_with("2 instances of 2 services are down since "), "{text}");
    for part in [
        ", all in zone-b\n",
        "no database (1), connection lost (1)",
        "was published by nacos",
        "login refused",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    blind.set_status(200);
    eventually(DEADLINE, || {
        let status = cli(node, &["status"]).output().expect("it starts");
        let has_headline = status.stdout.starts_with(b"3 instances of 3 services are down");
        ensure(status.status.success() && has_headline, || format!("{status:?}"))
    });

    cluster.kill(2);
    let before = overview(cluster.node(0), &token, &json!({"/incidents/0/atLeast": true}))["time"].as_u64();
    cluster.revive(2);
    assert!(overview(cluster.node(2), &token, &incident)["incidents"][0]["since"].as_u64() < before);

    // A rolling restart keeps the lost instance.
    let lost = json!({"/incidentCount": 1, "/incidents/0/lost": 1});
    for index in 0..2 {
        cluster.kill(index);
        cluster.revive(index);
        overview(cluster.node(index), &token, &lost);
    }
    cluster.all().for_each(|node| drop(overview(node, &token, &lost)));

    // Now only the health log knows of the failure.
    (0..3).for_each(|index| cluster.kill(index));
    cluster.revive_all();
    let logged = json!({"/incidents/0/causes/0/message": "no database", "/incidents/0/atLeast": true});
    let after = overview(cluster.node(1), &token, &logged);
    assert!(after["incidents"][0]["since"].as_u64() < before, "{after}");
    assert_eq!(after["problems"][0]["since"], after["incidents"][0]["since"], "{after}");
}
