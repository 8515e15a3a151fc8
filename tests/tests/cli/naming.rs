//! `muster service`, `muster instance` and `muster apply` against a running node.

use super::{DEADLINE, check_config};
use muster_tests::grpc::SETUP;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::proxy::Proxy;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

/// Options of `instance register` for an ephemeral instance that outlives the test without heartbeats.
pub(super) const LASTING: &str =
    "--ephemeral -m preserved.heart.beat.timeout=900000 -m preserved.ip.delete.timeout=900000";

pub(super) fn start(node: &Node, line: &str) -> Process {
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let mut command = Command::new(binary());
    command.args(line.split(' ')).args(["--server", &server]).current_dir(node.directory());
    Process::start(&mut command, None)
}

/// Runs a command, asserts its exit code, and returns its output with single spaces.
#[track_caller]
pub(super) fn exits(node: &Node, code: i32, line: &str) -> String {
    let (status, output) = start(node, line).finish(DEADLINE);
    assert_eq!(status.code(), Some(code), "{line}: {output}");
    output.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(super) fn prints(node: &Node, code: i32, line: &str, expected: &str) {
    let output = exits(node, code, line);
    assert!(output.contains(expected), "{line}: no {expected:?} in\n{output}");
}

#[track_caller]
pub(super) fn json(node: &Node, line: &str) -> Value {
    serde_json::from_str(&exits(node, 0, &format!("{line} -o json"))).expect("JSON")
}

/// Returns the instances that a consumer gets.
fn hosts(node: &Node, service: &str) -> Value {
    node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}")).json()["hosts"].clone()
}

pub(super) fn write(node: &Node, text: &str) {
    std::fs::write(node.directory().join("services.toml"), text).expect("written");
}

/// Starts a node whose checks never run during a test, except in a service that records its primary.
pub(super) fn unchecked(config: Config) -> Node {
    Node::with(config.text("health", "first-delay", "1h"))
}

#[test]
fn services_and_instances_are_managed_and_watched() {
    let node = unchecked(Config::new());
    prints(&node, 1, "instance list web", "there is no service web");
    let watch = start(&node, "service watch web");
    let wait_for_change = |change: &str| {
        eventually(DEADLINE, || ensure(watch.log.text().contains(change), || watch.log.text()));
    };
    exits(&node, 0, "service create web -m team=shop --protect-threshold 0.3");
    exits(&node, 0, "instance register web 127.0.0.5:80 --weight 2 -m zone=a=1");
    wait_for_change("added    127.0.0.5:80  DEFAULT  pending  enabled  weight 2  zone=a=1");
    assert_eq!(hosts(&node, "web")[0]["ephemeral"], false);
    prints(&node, 0, "service list w*", "DEFAULT_GROUP web 1 1 0");
    assert_eq!(json(&node, "service list x*"), json!([]));
    assert_eq!(json(&node, "service list -g OTHER"), json!([]));

    exits(&node, 0, "instance disable web 127.0.0.5:80");
    wait_for_change("changed  127.0.0.5:80  DEFAULT  pending  disabled");
    assert_eq!(hosts(&node, "web"), json!([]));
    prints(&node, 0, "service list", "DEFAULT_GROUP web 1 1 1");
    assert_eq!(json(&node, "service list")[0]["disabledInstanceCount"], 1);
    prints(&node, 0, "instance list web", "127.0.0.5:80 DEFAULT pending no 2 zone=a=1");
    exits(&node, 0, "instance enable web 127.0.0.5:80");
    assert_eq!(json(&node, "instance show web 127.0.0.5:80")["enabled"], true);
    prints(&node, 1, "instance disable web 127.0.0.5:81", "has no instance 127.0.0.5:81");
    prints(&node, 2, "instance show web 127.0.0.5", "HOST:PORT");
    exits(&node, 0, "instance register db 127.0.0.5:3306");
    exits(&node, 0, "instance deregister db 127.0.0.5:3306");
    exits(&node, 0, "service delete db");

    prints(&node, 1, "service check web HTPP", "known types");
    prints(&node, 1, "service check web HTTP paht=/", "paht");
    exits(&node, 0, "service check web HTTP path=/up --port 9000");
    exits(&node, 0, "service update web --facts status");
    prints(&node, 0, "service show web", "DEFAULT HTTP 9000 status - set through the API");
    let shown = json(&node, "service show web");
    assert_eq!(shown["metadata"], json!({"team": "shop", "muster.facts": "status", "muster.keep": "true"}));
    assert_eq!(shown["protectThreshold"], 0.3);
    node.put("/nacos/v1/ns/service?serviceName=web&protectThreshold=0&metadata=muster.facts%3Da%20b")
        .has(400, "not the name of a fact");

    node.put("/nacos/v1/ns/service?serviceName=web&protectThreshold=0&metadata=muster.single-primary%3Dyes")
        .has(400, "must be true or false");
    exits(&node, 0, "service update web --single-primary");
    prints(&node, 0, "service show web", "DEFAULT HTTP 9000 role,status");
    exits(&node, 0, "service update web --single-primary=false");
    assert_eq!(json(&node, "service show web")["metadata"]["muster.single-primary"], "false");

    exits(&node, 0, "service update web -m muster.keep=false");
    exits(&node, 0, "service check web HTTP path=/up --port 9000");
    assert_eq!(json(&node, "service show web")["metadata"]["muster.keep"], "false");

    prints(&node, 1, "service delete web", "still has instances");
    exits(&node, 0, "instance deregister web 127.0.0.5:80");
    wait_for_change("removed  127.0.0.5:80");
    exits(&node, 0, "service delete web");
    assert_eq!(json(&node, "service list"), json!([]));
}

#[test]
fn overrides_are_shown_and_reset_and_enable_leaves_none() {
    let node = Node::start();
    let instance = "serviceName=web&ip=127.0.0.5&port=80";
    let register = |enabled: bool| {
        let metadata =
            r#"{"zone":"a","preserved.heart.beat.timeout":"900000","preserved.ip.delete.timeout":"900000"}"#;
        node.post(format!(
            "/nacos/v1/ns/instance?{instance}&enabled={enabled}&metadata={}",
            encode(metadata)
        ))
        .ok();
    };
    let overrides = || json(&node, "instance show web 127.0.0.5:80")["overrides"].clone();
    register(true);
    node.put(format!("/nacos/v1/ns/instance?{instance}&weight=5&metadata={}", encode("zone=b,rack=1"))).ok();
    exits(&node, 0, "instance disable web 127.0.0.5:80");
    let expected = "overrides enabled no (the client registered yes)\n weight 5 (the client registered 1)\n \
                    metadata rack=1 (the client registered no rack)\n metadata zone=b (the client registered zone=a)";
    prints(&node, 0, "instance show web 127.0.0.5:80", expected);
    prints(&node, 0, "explain instance web 127.0.0.5:80", expected);

    assert_eq!(exits(&node, 0, "instance enable web 127.0.0.5:80").trim(), "Enabled 127.0.0.5:80 in web.");
    assert_eq!(overrides(), json!({"weight": 5.0, "metadata": {"rack": "1", "zone": "b"}}));
    assert_eq!(hosts(&node, "web")[0]["weight"], 5.0);
    register(false);
    assert_eq!(hosts(&node, "web"), json!([]), "the client takes itself out");
    prints(&node, 0, "instance enable web 127.0.0.5:80", "registered as disabled");
    assert_eq!(hosts(&node, "web")[0]["enabled"], true);

    for fields in ["", "wieght"] {
        node.delete(format!("/nacos/v3/admin/muster/overrides?{instance}&fields={fields}"))
            .has(400, "'fields'");
    }
    exits(&node, 0, "instance reset web 127.0.0.5:80 --only weight --only metadata");
    assert_eq!(overrides(), json!({"enabled": true}));
    assert_eq!(hosts(&node, "web")[0]["metadata"]["zone"], "a");
    exits(&node, 0, "instance reset web 127.0.0.5:80");
    assert_eq!((overrides(), hosts(&node, "web")), (json!({}), json!([])));
}

#[test]
fn overrides_end_with_a_removal_and_outlive_a_deregistration_through_nacos_api() {
    let node = Node::start();
    let register = |node: &Node| exits(node, 0, "instance register web 127.0.0.5:80");
    exits(&node, 0, "service create web -m muster.keep=true");
    exits(&node, 0, "service check web NONE");
    register(&node);
    node.put("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.5&port=80&ephemeral=false&weight=5").ok();
    exits(&node, 0, "instance disable web 127.0.0.5:80");
    let deregister = "/nacos/v3/admin/ns/instance?serviceName=web&ip=127.0.0.5&port=80&ephemeral=false";
    node.delete(deregister).data();

    prints(&node, 0, "instance enable web 127.0.0.5:81", "no instance is listed at 127.0.0.5:81");
    prints(&node, 1, "instance enable wbe 127.0.0.5:80", "there is no service wbe");
    prints(&node, 0, "instance enable web 127.0.0.5:80", "without these overrides: enabled");
    register(&node);
    assert_eq!(hosts(&node, "web")[0]["weight"], 5.0);

    node.delete(deregister).data();
    prints(&node, 0, "instance reset web 127.0.0.5:80", "is not registered");
    register(&node);
    assert_eq!(hosts(&node, "web")[0]["weight"], 1.0);

    write(&node, "[[service]]\nname = \"web\"\nmetadata = { \"muster.keep\" = \"true\" }\n");
    for removal in ["instance deregister web 127.0.0.5:80", "apply services.toml --prune"] {
        node.put("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.5&port=80&ephemeral=false&weight=0").ok();
        exits(&node, 0, "instance disable web 127.0.0.5:80");
        exits(&node, 0, removal);
        exits(&node, 0, "instance register web 127.0.0.5:80 --weight 3");
        assert_eq!(hosts(&node, "web")[0]["weight"], 3.0, "{removal}");
    }

    node.post("/nacos/v1/ns/instance?serviceName=app&ip=127.0.0.5&port=80").ok();
    exits(&node, 0, "instance disable app 127.0.0.5:80");
    node.delete(format!("{}&removeOverrides=true", deregister.replace("=web", "=app"))).data();
    assert_eq!(hosts(&node, "app"), json!([]), "an ephemeral instance stays, and stays disabled");
}

#[test]
fn failed_check_is_explained_and_survives_a_reset() {
    let (node, target) = (Node::with(Config::new().append(NAMED_CHECK)), HttpTarget::open(404));
    let instance = format!("web-1 127.0.0.1:{}", target.port);
    exits(&node, 0, "service create web-1 --ephemeral");
    exits(&node, 0, &format!("instance register {instance} {LASTING}"));
    let show = || json(&node, &format!("instance show {instance}"));
    eventually(DEADLINE, || ensure(show()["healthy"] == false, || node.log()));
    let agent = ("user-agent".to_owned(), "Muster-Health-Check".to_owned());
    eventually(DEADLINE, || {
        ensure(target.requests().iter().any(|one| one.headers.contains(&agent)), || {
            format!("{:?}", target.requests())
        })
    });

    exits(&node, 0, &format!("instance disable {instance}"));
    assert_eq!(show()["overrides"], json!({"enabled": false}), "check results are no overrides");
    prints(&node, 0, &format!("explain instance {instance}"), "health unhealthy\nlists not shown: disabled");
    exits(&node, 0, &format!("instance reset {instance}"));
    let plain = "health unhealthy; clients still get it, because no instance is healthy (protection threshold)\nprotection";
    prints(&node, 0, &format!("explain instance {instance}"), plain);
}

const SERVICES: &str = r#"
[[service]]
name = "db"
protect-threshold = 0.3
metadata = { team = "shop" }
[[service.check]]
type = "MYSQL"
settings = { user = "probe", pwd = "Marked-Secret-1" }
[[service.instance]]
address = "127.0.0.5:3306"
weight = 2
metadata = { zone = "a" }
[[service.instance]]
address = "127.0.0.6:3306"
"#;

fn audit_log(node: &Node) -> Value {
    node.get("/nacos/v3/admin/muster/audit").data()
}

#[test]
fn apply_plans_converges_and_deletes_only_when_asked() {
    let node = unchecked(Config::new());
    write(&node, SERVICES);
    prints(&node, 0, "apply services.toml --dry-run", "4 changes planned");
    assert_eq!(json(&node, "service list"), json!([]));
    let output = exits(&node, 0, "apply services.toml");
    assert!(output.contains("4 changes made") && !output.contains("Marked-Secret"), "{output}");
    // A new MYSQL check probes at once, despite `first-delay`, and nothing listens at these addresses.
    let wait_for_rows = |rows: &str| {
        eventually(DEADLINE, || {
            let list = exits(&node, 0, "instance list db");
            ensure(list.contains(rows), || format!("no {rows:?} in\n{list}"))
        });
    };
    wait_for_rows("127.0.0.5:3306 DEFAULT unhealthy yes 2 zone=a\n127.0.0.6:3306 DEFAULT unhealthy yes 1 -");
    let log = audit_log(&node);
    prints(&node, 0, "apply services.toml --prune", "no changes");
    assert_eq!(audit_log(&node), log);

    write(&node, &SERVICES.replace("Secret-1", "Secret-2"));
    prints(&node, 0, "apply services.toml", "update check DEFAULT of db: settings\n1 change made");

    // What the file does not declare stays; what it declares wins over an operator's update.
    exits(&node, 0, "instance register db 127.0.0.7:3306 --cluster B");
    exits(&node, 0, "service check db NONE --cluster B");
    exits(&node, 0, "instance disable db 127.0.0.6:3306");
    let update = "serviceName=db&ip=127.0.0.5&port=3306&ephemeral=false&weight=9";
    node.put(format!("/nacos/v1/ns/instance?{update}&metadata={}", encode("zone=b,rack=1"))).ok();
    write(&node, &SERVICES.replace("Secret-1", "Secret-2").replace("weight = 2", "weight = 3"));
    prints(&node, 0, "apply services.toml", "weight 9 -> 3, zone b -> a\n1 change made");
    prints(&node, 0, "apply services.toml", "no changes");
    wait_for_rows("yes 3 rack=1 zone=a\n127.0.0.6:3306 DEFAULT unhealthy no 1 -\n127.0.0.7");

    let pruned = json(&node, "apply services.toml --prune");
    let changes = pruned["changes"].as_array().expect("a list").iter();
    let changes: Vec<_> = changes.map(|one| json!([one["action"], one["name"], one["status"]])).collect();
    let expected =
        [["update", "127.0.0.5:3306", "done"], ["delete", "127.0.0.7:3306", "done"], ["delete", "B", "done"]];
    assert_eq!(json!(changes), json!(expected));
    wait_for_rows("yes 3 zone=a\n127.0.0.6:3306 DEFAULT unhealthy no 1 -");
    assert!(!exits(&node, 0, "instance list db").contains("127.0.0.7"));
}

#[test]
fn apply_reports_errors_and_partial_failures() {
    let node = unchecked(Config::new().set("naming", "max-persistent-instances-per-namespace", "2"));
    write(&node, &SERVICES.replace("weight", "wieght"));
    prints(&node, 2, "apply services.toml", "services.toml:11: service.instance.wieght: unknown key");
    write(&node, &format!("{SERVICES}[[service]]\nname = 'x'\n[[service.check]]\ntype = 'NOSUCH'"));
    prints(&node, 1, "apply services.toml", "nothing was changed");
    assert_eq!(json(&node, "service list"), json!([]));

    let example = include_str!("../../../examples/services.toml");
    write(&node, example);
    prints(&node, 0, "apply services.toml", "7 changes made");
    assert_eq!(json(&node, "service show cart")["metadata"], json!({"muster.keep": "true"}));
    prints(&node, 0, "apply services.toml", "no changes");

    write(&node, SERVICES);
    prints(&node, 1, "apply services.toml", "max-persistent-instances-per-namespace\nnothing was changed");
    // As if another client had taken the room after the validation of both instances.
    let racing = Proxy::for_clients(node.port());
    racing.rewrite_responses(Some(|data| {
        static HAS_PASSED: AtomicBool = AtomicBool::new(false);
        let Some(start) = data.iter().position(|byte| *byte == b'{') else { return };
        let Ok(mut batch) = serde_json::from_slice::<Value>(&data[start..]) else { return };
        let responses = batch["data"].as_array_mut().into_iter().flatten();
        let refusals: Vec<_> = responses.filter(|response| response["status"] == 400).collect();
        if refusals.len() == 2 && !HAS_PASSED.swap(true, Ordering::Relaxed) {
            for refusal in refusals {
                *refusal = json!({"status": 200, "body": r#"{"code":0,"message":"success","data":"ok"}"#});
            }
            let mut body = batch.to_string().into_bytes();
            body.resize(data.len() - start, b' ');
            data[start..].copy_from_slice(&body);
        }
    }));
    let mut command = Command::new(binary());
    command.args([
        "apply",
        "services.toml",
        "--server",
        &format!("http://127.0.0.1:{}/nacos", racing.port()),
    ]);
    let (status, output) = Process::start(command.current_dir(node.directory()), None).finish(DEADLINE);
    assert_eq!(status.code(), Some(1), "{output}");
    for part in
        ["failed   create instance 127.0.0.5:3306", "failed   create instance 127.0.0.6", "2 of 4 changes"]
    {
        assert!(output.contains(part), "{output}");
    }
    write(&node, "[[service]]\nname = 'cart'");
    prints(&node, 1, "apply services.toml", "declare `ephemeral = true`");
}

#[test]
fn service_can_be_created_while_the_metadata_of_its_predecessor_remains() {
    let config = Config::new().text("naming", "empty-service-interval", "1s");
    let node = unchecked(config.text("naming", "empty-service-expiry", "1s"));
    exits(&node, 0, "service create web");
    eventually(DEADLINE, || ensure(json(&node, "service list") == json!([]), || "still listed".into()));
    exits(&node, 0, "service create web");
}

const NAMED_CHECK: &str = r#"
[health.checks.web]
type = "HTTP"
facts = ["status"]
settings = { path = "/named" }

[[health.rule]]
service = "web-*"
check = "web"
first-delay = "0s"
first-spread = "0s"
timeout = "20s"
"#;

#[test]
fn named_check_applies_until_one_is_set_through_the_api() {
    let (node, target) = (Node::with(Config::new().append(NAMED_CHECK)), HttpTarget::open(200));
    let address = format!("127.0.0.1:{}", target.port);
    let explain = format!("explain instance web-1 {address}");
    let wait_for = |path: &str, metadata: Value| {
        eventually(DEADLINE, || {
            let (last, hosts) = (format!("{:?}", target.requests().last()), hosts(&node, "web-1"));
            ensure(last.contains(path) && hosts[0]["metadata"] == metadata, || format!("{last} {hosts}"))
        });
    };
    exits(&node, 0, &format!("instance register web-1 {address}"));
    wait_for("/named", json!({"muster.fact.status": "200"}));
    prints(
        &node,
        0,
        &explain,
        "source named check web (settings: service=web-*)\nstate passing\npublished status=200",
    );
    let service = node.get("/nacos/v1/ns/service?serviceName=web-1").json();
    assert_eq!(
        service["clusters"][0]["healthChecker"],
        json!({"type": "HTTP"}),
        "its settings are not shown"
    );

    exits(&node, 0, "service check web-1 HTTP path=/own");
    wait_for("/own", json!({}));
    prints(&node, 0, &explain, "set through the API, overrides the named check web");
    prints(&node, 0, "service check web-1 --reset", "named check web");
    wait_for("/named", json!({"muster.fact.status": "200"}));
}

#[test]
fn invalid_named_checks_are_refused() {
    let (succeeded, output) = check_config(&NAMED_CHECK.replace("check = \"web\"", "check = \"wbe\""));
    assert!(!succeeded && output.contains(":9: health.rule.check: [health.checks.wbe] is not"), "{output}");
    let more =
        "[health.checks.a]\ntype = 'NOSUCH'\n[health.checks.b]\ntype = 'HTTP'\nsettings.token = 'secret:t'";
    let (succeeded, output) = check_config(&(NAMED_CHECK.replace("path", "paht") + more));
    for problem in ["health.checks.a: unknown type", "health.checks.b: ", "health.checks.web: setting 'paht'"]
    {
        assert!(!succeeded && output.contains(problem), "{problem}: {output}");
    }
}

#[test]
fn persistent_instance_keeps_its_health_until_a_command_sets_it() {
    let node = unchecked(Config::new());
    let register = "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.5&port=80&ephemeral=false";
    node.post(format!("{register}&healthy=false")).ok();
    node.post(register).ok();
    prints(
        &node,
        1,
        "instance set-health db 127.0.0.5:80 healthy",
        "muster service check --cluster DEFAULT -n public db NONE",
    );
    exits(&node, 0, "service check --cluster DEFAULT -n public db NONE");
    let text = exits(&node, 0, "explain instance db 127.0.0.5:80");
    assert!(
        text.contains("health unhealthy") && text.contains("set-health") && !text.contains("passes"),
        "{text}"
    );
    for (health, is_healthy) in [("healthy", true), ("unhealthy", false)] {
        exits(&node, 0, &format!("instance set-health db 127.0.0.5:80 {health}"));
        assert_eq!(json(&node, "instance show db 127.0.0.5:80")["healthy"], is_healthy);
    }
    prints(&node, 1, "instance set-health db 127.0.0.6:80 healthy", "has no instance");
    exits(&node, 0, &format!("instance register web 127.0.0.5:80 {LASTING}"));
    prints(&node, 1, "instance set-health web 127.0.0.5:80 unhealthy", "is ephemeral");
}

#[test]
fn deregistration_of_the_wrong_kind_is_acknowledged_and_reported() {
    let node = unchecked(Config::new());
    exits(&node, 0, "instance register db 127.0.0.5:80");
    exits(&node, 0, &format!("instance register web 127.0.0.6:80 {LASTING}"));
    node.delete("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.9&port=80").ok();
    assert!(!exits(&node, 0, "status").contains("removed nothing"), "no such instance is left");

    node.delete("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.6&port=80&ephemeral=false").ok();
    let body = json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "db", "type": "deregisterInstance",
        "instance": {"ip": "127.0.0.5", "port": 80, "ephemeral": true},
    });
    Grpc::connect(node.grpc())
        .set_up(SETUP)
        .call("InstanceRequest", &body.to_string())
        .ok("InstanceResponse");
    assert_eq!(hosts(&node, "db")[0]["ip"], "127.0.0.5");
    prints(&node, 0, "status", "db: 127.0.0.5:80 is persistent, but was deregistered as ephemeral");
    prints(&node, 0, "status", "web: 127.0.0.6:80 is ephemeral, but was deregistered as persistent");
}
