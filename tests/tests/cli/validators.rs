//! Validators on every write path, `muster config check`, and the rollout of a validator.

use super::config::{config, config_ok};
use super::config_archives::write_archive;
use muster_test_guests::component;
use muster_tests::approval::{RELEASE, approve, author_and_approver, propose, with_rule};
use muster_tests::encryption::with_keys;
use muster_tests::grpc::{self, Grpc};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Reply, Request, encode, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(120);
const GOOD: &str = "name: a\ndb:\n  pool-size: 100\n";
const BAD: &str = "name: a\ndb:\n  pool-size: 500\n";
const FINDING: &str = "line 3: db.pool-size: must be at most 200, not 500 (json-schema)";
const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"config-validator\"\n";

fn schema_binding(mode: &str) -> Config {
    let binding = "[[validator]]\nplugin = \"json-schema\"\nrules = \"SCHEMAS/{data-id}.json\"";
    Config::new().append(&format!("{binding}\nmode = \"{mode}\"\n"))
}

fn post(node: &Node, path: &str, parameters: &str, content: &str) -> Reply {
    let form = format!("{parameters}&content={}", encode(content));
    node.http().send(&Request::new("POST", format!("/nacos{path}")).form(form))
}

fn publish(node: &Node, name: &str, content: &str) -> Reply {
    post(node, "/v3/admin/cs/config", &format!("groupName=DEFAULT_GROUP&dataId={name}"), content)
}

fn schema(maximum: &str) -> String {
    format!(r#"{{"properties":{{"db":{{"properties":{{"pool-size":{{"maximum":{maximum}}}}}}}}}}}"#)
}

fn publish_schema(node: &Node, maximum: &str) -> Reply {
    post(node, "/v3/admin/cs/config", "groupName=SCHEMAS&dataId=app.yaml.json", &schema(maximum))
}

#[track_caller]
fn assert_fails(node: &Node, args: &[&str], expected: &str) {
    let (succeeded, output) = config(node, args);
    assert!(!succeeded && output.contains(expected), "{args:?}: {output}");
}

fn write_file(node: &Node, content: &str) -> String {
    let path = node.directory().join("content");
    std::fs::write(&path, content).expect("written");
    path.to_str().expect("a path").to_owned()
}

#[test]
fn every_write_path_refuses_content_that_violates_the_schema() {
    let node = Node::with(schema_binding("refuse"));
    publish(&node, "app.yaml", BAD).data();
    publish(&node, "app.yaml", GOOD).data();
    publish_schema(&node, "\"200\"").has(400, "the schema is invalid: line 1: expected a number");
    publish_schema(&node, "200").data();

    publish(&node, "app.yaml", BAD).has(400, FINDING);
    for extra in ["", "&type=text", "&tag=canary", "&betaIps=127.0.0.9"] {
        post(&node, "/v1/cs/configs", &format!("group=DEFAULT_GROUP&dataId=app.yaml{extra}"), BAD)
            .has(400, FINDING);
    }
    post(&node, "/v2/cs/config", "group=DEFAULT_GROUP&dataId=app.yaml", BAD).has(400, FINDING);
    post(&node, "/v1/cs/configs", "group=DEFAULT_GROUP&dataId=app.yaml&encryptedDataKey=k", GOOD)
        .has(400, "is encrypted");
    publish(&node, "app.yaml", &"#".repeat((1 << 20) + 1)).has(400, "larger than 1 MiB");
    let body = json!({"dataId": "app.yaml", "group": "DEFAULT_GROUP", "content": BAD}).to_string();
    let response = Grpc::connect(node.grpc()).set_up(grpc::SETUP).call("ConfigPublishRequest", &body);
    response.fails("ConfigPublishResponse", 500, 400);
    assert_eq!(response.json["message"], format!("validation failed: {FINDING}"));

    assert_fails(&node, &["set", "app.yaml", &write_file(&node, BAD)], FINDING);
    let history: Value =
        serde_json::from_str(&config_ok(&node, &["history", "app.yaml", "-o", "json"])).expect("JSON");
    assert_fails(&node, &["rollback", "app.yaml", history[0]["id"].as_str().expect("an id")], FINDING);
    let archive = write_archive(&node, &[("DEFAULT_GROUP/a.yaml", b"a: 1"), ("G/app.yaml", BAD.as_bytes())]);
    assert_fails(&node, &["import", &archive], &format!("{FINDING}. Nothing was imported"));
    let checkout = node.directory().join("checkout");
    std::fs::create_dir_all(checkout.join("G")).expect("created");
    std::fs::write(checkout.join("G/app.yaml"), BAD).expect("written");
    let located = "G/app.yaml:3: error: db.pool-size: must be at most 200, not 500 (json-schema)";
    assert_fails(&node, &["apply", checkout.to_str().expect("a path")], located);
    assert_eq!(config_ok(&node, &["get", "app.yaml"]).trim_end(), GOOD.trim_end());
    assert!(!node.log().contains("not 500"), "messages may quote secrets");
    assert!(node.metric(r#"muster_config_validations_total{plugin="json-schema",result="invalid"}"#) >= 10.0);
}

#[test]
fn findings_beyond_the_limit_are_counted() {
    let node = Node::with(schema_binding("warn"));
    let schema = r#"{"additionalProperties":{"maximum":0}}"#;
    post(&node, "/v3/admin/cs/config", "groupName=SCHEMAS&dataId=app.yaml.json", schema).data();
    let lines: Vec<_> = (0..60).map(|index| format!("k{index}: 1")).collect();
    let edit =
        json!({"groupName": "G", "dataId": "app.yaml", "action": "publish", "content": lines.join("\n")});
    let request = Request::new("POST", "/nacos/v3/admin/muster/config/change/check");
    let checked = node.send(&request.json(&json!({"edits": [edit]}))).data();
    assert_eq!(checked["edits"][0]["findings"][50]["message"], "further findings that are not listed: 10");
}

#[test]
fn warnings_and_stored_errors_block_nothing() {
    let mut node = Node::with(schema_binding("warn"));
    publish_schema(&node, "200").data();
    let archive = write_archive(&node, &[("DEFAULT_GROUP/app.yaml", BAD.as_bytes())]);
    assert!(config_ok(&node, &["import", &archive]).contains(FINDING));
    assert!(config_ok(&node, &["set", "app.yaml", &write_file(&node, BAD)]).contains(FINDING));
    publish(&node, "other.yaml", BAD).data();

    node.write_settings(schema_binding("refuse"));
    node.signal("HUP");
    let check = |content: &str| {
        post(&node, "/v3/admin/muster/config/check", "groupName=DEFAULT_GROUP&dataId=app.yaml", content)
            .data()
    };
    let worse = BAD.replace("500", "600");
    eventually(DEADLINE, || ensure(check(&worse)["rejected"] == true, || node.log()));
    let expected = json!([{"plugin": "json-schema", "severity": "error", "path": "db.pool-size", "line": 4,
        "message": "must be at most 200, not 500", "existing": true, "refuses": false}]);
    let edited = format!("added: 1\n{BAD}");
    assert_eq!(check(&edited)["findings"], expected);

    let stored =
        "DEFAULT_GROUP/app.yaml:3: stored error: db.pool-size: must be at most 200, not 500 (json-schema)";
    assert_fails(&node, &["check", "--all"], &format!("{stored}\nChecked 3 configurations: 1 with errors."));
    assert_fails(
        &node,
        &["check", "app.yaml", "--file", &write_file(&node, &worse)],
        "app.yaml:3: error: db.pool-size",
    );
    config_ok(&node, &["check", "app.yaml", "--file", &write_file(&node, &edited)]);
    assert!(config_ok(&node, &["check", "other.yaml"]).contains("SCHEMAS/other.yaml.json does not exist"));
    let published = publish(&node, "app.yaml", &edited);
    assert_eq!(
        (published.status, published.header("muster-validation")),
        (200, Some(&*FINDING.replace("line 3", "line 4")))
    );

    assert_eq!(publish(&node, "other.yaml", GOOD).header("muster-validation"), None);
    node.http()
        .send(&Request::new("DELETE", "/nacos/v3/admin/cs/config?groupName=SCHEMAS&dataId=app.yaml.json"))
        .data();
    assert_eq!(
        publish(&node, "app.yaml", &worse).header("muster-validation"),
        Some("not checked, because SCHEMAS/app.yaml.json was deleted (json-schema)")
    );
}

#[test]
fn a_stored_error_lets_no_new_one_through() {
    let node = Node::with(schema_binding("refuse"));
    let profiles = |test: u16, prod: u16| {
        let profile =
            |name, size| format!("---\nspring.config.activate.on-profile: {name}\ndb.poolSize: {size}\n");
        profile("test", test) + &profile("prod", prod)
    };
    let url = |last: char| format!("url: {}{last}", "x".repeat(100));
    let (routes, unparsable) = ("routes:\n- {url: x}\n", "a: 1\na: 2\n");
    let cases = [
        (profiles(500, 1), vec![profiles(500, 500), profiles(1, 500)], profiles(500, 2)),
        (url('a'), vec![url('b')], url('a') + "\nb: 1"),
        (
            routes.into(),
            vec![format!("{routes}- {{url: x}}")],
            routes.replace(":\n", ":\n- {url: 'jdbc:'}\n"),
        ),
        (unparsable.into(), vec![unparsable.into(), format!("{unparsable}b: 1")], "a: 1".into()),
    ];
    let schema = json!({"properties": {
        "db.pool-size": {"maximum": 200}, "url": {"pattern": "^jdbc:"}, "routes": {"items": {"$ref": "#"}},
    }});
    for (index, (stored, refused, accepted)) in cases.iter().enumerate() {
        let name = format!("{index}.yaml");
        publish(&node, &name, stored).data();
        post(
            &node,
            "/v3/admin/cs/config",
            &format!("groupName=SCHEMAS&dataId={name}.json"),
            &schema.to_string(),
        )
        .data();
        for content in refused {
            publish(&node, &name, content).has(400, "(json-schema)");
        }
        publish(&node, &name, accepted).data();
    }
}

#[test]
fn proposals_and_betas_are_checked_again_when_they_are_published() {
    let node = start_with_auth(with_rule(schema_binding("refuse")));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let send = |path: &str, parameters: &str, content: &str| {
        ann.send("POST", &format!("{path}?{parameters}&content={}", encode(content)))
    };
    let (publish, beta) = ("/nacos/v3/admin/cs/config", "groupName=DEFAULT_GROUP&dataId=app.yaml");
    let id = propose(&ann, "app.yaml", BAD);
    send(publish, &format!("{beta}&betaIps=127.0.0.9"), BAD).data();
    send(publish, "groupName=SCHEMAS&dataId=app.yaml.json", &schema("200")).data();

    approve(&bob, "app.yaml", &id).has(400, FINDING);
    send(RELEASE, "groupName=G&dataId=app.yaml&comment=why", BAD).has(400, FINDING);
    let state = admin.data(&format!("/nacos/v3/admin/muster/config?{beta}"));
    let md5 = state["versions"][0]["md5"].as_str().expect("an MD5");
    let conditions = format!("{beta}&grayName=beta&expectedMd5={md5}&expectedFormalMd5=none");
    ann.send("POST", &format!("/nacos/v3/admin/muster/config/promotion?{conditions}")).has(400, FINDING);
}

#[test]
fn a_validator_runs_for_a_reader_of_its_rules_and_for_an_approver() {
    let node = start_with_auth(with_rule(schema_binding("warn")));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let narrow = admin.create_user("narrow", &[("public:G:*", "r")]);
    let rules = format!("groupName=SCHEMAS&dataId=app.yaml.json&content={}", encode(&schema("200")));
    admin.send("POST", &format!("/nacos/v3/admin/cs/config?{rules}")).data();
    let path =
        format!("/nacos/v3/admin/muster/config/check?groupName=G&dataId=app.yaml&content={}", encode(BAD));
    let checked = narrow.send("POST", &path).data();
    assert_eq!(
        (&checked["findings"], &checked["skipped"][0]["reason"]),
        (&json!([]), &json!("not-permitted"))
    );
    let findings = ann.send("POST", &path).data()["findings"].take();
    assert_eq!(
        (&findings[0]["path"], &bob.send("POST", &path).data()["findings"]),
        (&json!("db.pool-size"), &findings)
    );
    let shown = narrow.data(&format!("{RELEASE}?id={}", propose(&ann, "app.yaml", BAD)));
    assert_eq!(shown["review"]["edits"][0]["findings"], findings);
}

#[test]
fn a_check_fails_whenever_a_publish_would() {
    let node = Node::with(Config::new().append("[[validator]]\nplugin = \"absent\"\ndata-id = \"bound\"\n"));
    let file = write_file(&node, GOOD);
    assert_fails(
        &node,
        &["check", "bound", "--file", &file],
        "not installed; the validators are json-schema",
    );
    assert_fails(&node, &["check", "\u{8ba2}\u{5355}.yaml", "--file", &file], "relaxed-names");
    node.post("/nacos/v3/admin/cs/capacity?groupName=DEFAULT_GROUP&maxSize=3").data();
    assert_fails(&node, &["check", "a.yaml", "--file", &file], "exceeds the quota");
}

/// Installs a variant of the guest, and waits until the plugin's status meets `condition`.
fn install(node: &Node, variant: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(MANIFEST));
    node.http().send(&Request::new("POST", path).wasm(component(variant))).data();
    eventually(DEADLINE, || {
        let plugin = node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0].take();
        ensure(condition(&plugin), || format!("{plugin:#}")).map(|()| plugin)
    })
}

fn has_state(state: &str) -> impl Fn(&Value) -> bool {
    move |plugin| plugin["versions"].as_array().into_iter().flatten().any(|version| version["state"] == state)
}

fn start_with_guest() -> Node {
    start_with_guest_and(Config::new())
}

fn start_with_guest_and(config: Config) -> Node {
    let binding = "[[validator]]\nplugin = \"guest\"\ndata-id = \"*.txt\"\nmode = \"refuse\"\n";
    let config = config.text("plugins", "unsigned", "warn").append(binding);
    let node = Node::with(config.text("plugins.rollout", "latency-tolerance", "60s"));
    publish(&node, "a.txt", "a").has(400, "the plugin is not installed");
    install(&node, "forbids", has_state("active"));
    node
}

fn plugin_command(node: &Node, args: &[&str]) {
    let server = format!("http://127.0.0.1:{}", node.port());
    run(Command::new(binary()).arg("plugin").args(args).args(["--server", &server]), DEADLINE);
}

#[test]
fn a_failing_validator_refuses_until_an_operator_quarantines_it() {
    let node = start_with_guest();
    for content in ["trap"; 20].into_iter().chain(["loop", "allocate"]) {
        publish(&node, "a.txt", content).has(400, "`muster plugin quarantine guest`");
    }
    publish(&node, "a.txt", "fine").data();
    publish(&node, "unbound", "trap").data();
    plugin_command(&node, &["quarantine", "guest"]);
    eventually(DEADLINE, || ensure(publish(&node, "a.txt", "trap").status == 200, || node.log()));
    assert!(config_ok(&node, &["check", "a.txt"]).contains("an operator has quarantined it"));
}

#[test]
fn a_new_version_is_compared_on_stored_configurations() {
    let node = start_with_guest();
    plugin_command(&node, &["quarantine", "guest"]);
    eventually(DEADLINE, || ensure(publish(&node, "a.txt", "forbidden").status == 200, || node.log()));
    plugin_command(&node, &["quarantine", "guest", "--release"]);
    eventually(DEADLINE, || ensure(!config(&node, &["check", "a.txt"]).0, || node.log()));

    let failed = install(&node, "forbids:crashing", |plugin| !plugin["failed"].is_null());
    assert!(
        failed["failed"].to_string().contains("where the active version does not: plugin.trap"),
        "{failed:#}"
    );
    let paused = install(&node, "forbids:lenient", has_state("paused"));
    assert!(
        paused.to_string().contains("DEFAULT_GROUP/a.txt in namespace public would get another verdict"),
        "{paused:#}"
    );
    publish(&node, "b.txt", "forbidden").has(400, "is forbidden");
    plugin_command(&node, &["accept", "guest"]);
    eventually(DEADLINE, || ensure(publish(&node, "b.txt", "forbidden").status == 200, || node.log()));
}

#[test]
fn a_new_version_meets_recent_calls_and_after_a_restart_those_without_a_secret() {
    let mut node = start_with_guest_and(with_keys(Config::new(), &[1]));
    assert_eq!(publish(&node, "cipher-a.txt", "forbidden plain text").status, 400);
    // Only the first call with this kind of result is stored.
    for name in ["a.txt", "b.txt"] {
        publish(&node, name, "forbidden").has(400, "is forbidden");
    }
    let paused = install(&node, "forbids:lenient", has_state("paused")).to_string();
    assert!(paused.contains("b.txt in namespace public (in an earlier call)"), "{paused}");
    assert!(!paused.contains("cipher-"), "{paused}");
    plugin_command(&node, &["rollback", "guest"]);

    node.stop();
    let calls = std::fs::read_to_string(node.data().join("plugins/calls.json")).expect("stored calls");
    assert!(calls.contains("forbidden") && !calls.contains("plain text"), "{calls}");
    node.start_again();
    let paused = install(&node, "forbids:lenient", has_state("paused")).to_string();
    assert!(
        paused.contains("a.txt in namespace public (in an earlier call) would get another verdict"),
        "{paused}"
    );
}
