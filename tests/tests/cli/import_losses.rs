//! `muster import` copies every item, or names it with a remedy and fails.

use super::DEADLINE;
use super::import::{count, import, import_json, start};
use super::import_sources::{content, source, write};
use muster_tests::nacos::{MockNacos, NACOS_2, PASSWORD};
use muster_tests::process::wait_for_line;
use muster_tests::wait::ensure;
use muster_tests::{Node, eventually};
use serde_json::{Value, json};

/// The MD5 of `a`.
const MD5_OF_A: &str = "0cc175b9c0f1b6a831c399e269772661";

/// Starts a node and a mock, and returns the arguments of an import without users.
fn set_up() -> (Node, MockNacos, String) {
    let (node, nacos) = (Node::start(), MockNacos::start(NACOS_2));
    let line = format!("{} --skip-users", source(&node, &nacos, PASSWORD));
    (node, nacos, line)
}

fn page(items: &[&Value]) -> String {
    json!({"totalCount": items.len(), "pageItems": items}).to_string()
}

fn left_out(plan: &Value) -> Vec<String> {
    let items = plan["leftOut"].as_array().expect("a list").iter();
    let name = |item: &Value| {
        assert!(item["remedy"].is_string(), "{item}");
        ["kind", "name"].map(|member| item[member].as_str().expect("text")).join(" ")
    };
    items.map(name).collect()
}

#[test]
fn every_item_that_is_left_out_is_named_and_fails_the_import() {
    let node = Node::start();
    let dump = "USE shop; INSERT INTO users (id) VALUES (1); USE nacos;\n\
        INSERT INTO config_info (data_id, group_id, tenant_id, content) VALUES ('a', 'G', '', 'x'), ('a b', 'G', 'dev', 'x');\n\
        INSERT INTO config_info_beta (data_id, group_id, content, beta_ips) VALUES ('new', 'G', 'y', '127.0.0.1');\n\
        INSERT INTO config_info_gray (data_id, group_id, tenant_id, content, gray_name, gray_rule) \
        VALUES ('b', 'G', 'dev', 'x', 'n', '{}'), ('c', 'G', 'dev', 'x', 'n', '{}');\n\
        INSERT INTO tenant_capacity (tenant_id, quota) VALUES ('dev', 5);\n";
    write(&node, "dump.sql", dump);
    let line = "dump.sql --database nacos --apply";
    let expected = [
        "configuration dev/G/a b",
        "beta dev/G/b at line 4",
        "beta dev/G/c at line 4",
        "quota of namespace dev at line 5",
    ];
    let mut names = left_out(&import_json(&node, 1, line));
    names.sort_by_key(|name| expected.iter().position(|expected| expected == name));
    assert_eq!(names, expected);
    let output = import(&node, 1, line);
    assert!(output.contains("left out: 4") && !output.contains("verified"), "{output}");
    // A beta release needs no formal version.
    assert_eq!(content(&node, "dataId=new&group=G").as_deref(), Some("y"));

    assert!(import(&node, 0, &format!("{line} --allow-partial")).contains("MD5s verified: 2; left out: 4"));
    assert!(!import(&node, 0, &format!("{line} --namespace public")).contains("left out"));
}

#[test]
fn encrypted_configurations_are_copied_as_cipher_text_or_named() {
    let (node, nacos, line) = set_up();
    // With MySQL, the listing has the plain text too.
    let listed = [("cipher-aes-derby", "a"), ("cipher-aes-mysql", "plain")].map(|(data_id, listed)| {
        let detail = json!({"content": "plain", "md5": MD5_OF_A, "encryptedDataKey": "the-key"});
        nacos.respond(&format!("/v1/cs/configs?show=all&dataId={data_id}"), 200, &detail.to_string());
        let item = json!({"dataId": data_id, "group": "G", "content": listed, "md5": null});
        let query = format!("search=accurate&tenant=dev&dataId={data_id}");
        nacos.respond(&format!("/v1/cs/configs?{query}"), 200, &page(&[&item]));
        item
    });
    nacos.respond("/v1/cs/configs?search=accurate&tenant=dev", 200, &page(&listed.each_ref()));
    let plan = import_json(&node, 1, &format!("{line} --apply"));
    assert_eq!(left_out(&plan), ["encrypted version dev/G/cipher-aes-mysql"]);
    let notes = plan["notes"].to_string();
    assert!(
        notes.contains("HTTP readers and 1.x clients") && notes.contains("dev/G/cipher-aes-derby"),
        "{plan}"
    );
    let stored = node.get("/nacos/v1/cs/configs?show=all&tenant=dev&group=G&dataId=cipher-aes-derby").json();
    assert_eq!(json!([stored["content"], stored["encryptedDataKey"]]), json!(["a", "the-key"]));
    assert_eq!(content(&node, "tenant=dev&group=G&dataId=cipher-aes-mysql"), None);
}

#[test]
fn namespaces_that_were_never_created_are_found_and_followed() {
    let (node, nacos, line) = set_up();
    let items = ["first", "second"].map(|tenant| {
        let item = json!({"dataId": "a", "group": "G", "tenant": tenant, "content": tenant});
        nacos.respond(&format!("/v1/cs/configs?show=all&tenant={tenant}"), 200, &item.to_string());
        nacos.respond(&format!("/v1/cs/configs?search=accurate&tenant={tenant}"), 200, &page(&[&item]));
        item
    });
    nacos.respond("/v1/cs/configs?search=blur&tenant=*", 200, &page(&[&items[0]]));
    let follower = start(&node, &format!("{line} --follow --interval 100ms"));
    wait_for_line(&follower.log, "caught up", DEADLINE);
    assert_eq!(content(&node, "dataId=a&group=G&tenant=first").as_deref(), Some("first"));

    nacos.respond("/v1/cs/configs?search=blur&tenant=*", 200, &page(&items.each_ref()));
    eventually(DEADLINE, || {
        ensure(content(&node, "dataId=a&group=G&tenant=second").is_some(), || follower.log.text())
    });
    drop(follower);

    nacos.respond("/v1/cs/configs?search=blur&tenant=*", 403, "");
    let unknown = import_json(&node, 0, &line)["unavailable"].to_string();
    assert!(unknown.contains("never created") && unknown.contains("without a formal version"), "{unknown}");
}

#[test]
fn a_dead_instance_of_a_service_without_settings_stays_unhealthy() {
    let (node, nacos, line) = set_up();
    let service = json!({
        "service": {"protectThreshold": 0.0, "selector": {"type": "none"}, "metadata": {}},
        "clusters": [{"name": "DEFAULT", "healthChecker": {"type": "TCP"}, "defaultCheckPort": 80}],
    });
    nacos.respond("/v1/ns/catalog/service?serviceName=DEFAULT_GROUP%40%40billing", 200, &service.to_string());
    let instance = json!({"ip": "127.0.0.1", "port": 1, "weight": 1, "healthy": false, "enabled": true, "ephemeral": false});
    nacos.respond("/v1/ns/catalog/instances", 200, &json!({"count": 1, "list": [instance]}).to_string());
    import(&node, 0, &format!("{line} --apply"));
    eventually(DEADLINE, || {
        let list = node.get("/nacos/v1/ns/instance/list?serviceName=billing").json();
        let is_dead = list["hosts"][0]["healthy"] == false && list["reachProtectionThreshold"] == false;
        ensure(is_dead, || list.to_string())
    });
}

#[test]
fn a_half_that_the_function_mode_turns_off_is_skipped() {
    let node = Node::start();
    for (mode, missing, configs, instances) in [
        ("config", "/v1/ns/catalog/services", 1, 0),
        ("naming", "/v1/cs/configs", 0, 1),
        ("config", "/", 1, 1),
    ] {
        let nacos = MockNacos::start(NACOS_2);
        let line = format!("{} --skip-users", source(&node, &nacos, PASSWORD));
        nacos.respond(missing, 404, "");
        if configs != instances {
            assert!(import(&node, 1, &line).contains("HTTP 404"));
        }
        let state = json!({"version": "2.5.1", "auth_enabled": "true", "function_mode": mode});
        nacos.respond("/v1/console/server/state", 200, &state.to_string());
        // The request with which the importer finds out whether the half is there.
        if configs == instances {
            nacos.respond("/v1/ns/catalog/services?pageSize=1", 200, &page(&[]));
        }
        let plan = import_json(&node, 0, &line);
        assert_eq!(["configuration", "instance"].map(|kind| count(&plan, kind, "new")), [configs, instances]);
        assert_eq!(plan["notes"].to_string().contains("functionMode"), configs != instances, "{plan}");
    }
}

#[test]
fn health_checks_that_are_off_only_in_the_source_keep_follow_from_catching_up() {
    let (node, nacos, line) = set_up();
    nacos.respond("/v1/ns/operator/switches", 200, r#"{"healthCheckEnabled":false}"#);
    let mut follower = start(&node, &format!("{line} --follow --interval 100ms"));
    eventually(DEADLINE, || ensure(nacos.requests("/v1/ns/service/names") > 3, || follower.log.text()));
    follower.terminate();
    let (status, output) = follower.finish(DEADLINE);
    assert!(status.code() == Some(1) && output.contains("switch healthCheckEnabled=false"), "{output}");
    assert!(
        !output.lines().any(|line| line.starts_with("caught up") || line.contains("verified")),
        "{output}"
    );

    let remedy = output.split_whitespace().skip_while(|word| *word != "PUT").nth(1).expect("a request");
    node.put(remedy).has(200, "ok");
    import(&node, 0, &format!("{line} --apply"));
}

#[test]
fn follow_names_what_only_muster_has() {
    let (node, nacos, line) = set_up();
    import(&node, 0, &format!("{line} --apply"));
    node.post("/nacos/v1/cs/configs?dataId=deleted&group=G&content=a").has(200, "true");
    node.post("/nacos/v1/ns/instance?serviceName=gone&ip=127.0.0.1&port=1&ephemeral=false").ok();
    node.post("/nacos/v1/auth/users?username=former&password=a-long-password").has(200, "ok");
    let follower = start(
        &node,
        &format!("{} --follow --allow-partial --interval 100ms", source(&node, &nacos, PASSWORD)),
    );
    let announcement = wait_for_line(&follower.log, "caught up", DEADLINE);
    assert!(announcement.ends_with("; only on Muster: 3"), "{}", follower.log.text());
    for item in
        ["configuration public/G/deleted", "instance 127.0.0.1:1 of public/DEFAULT_GROUP/gone", "user former"]
    {
        wait_for_line(&follower.log, &format!("muster: {item} is only on Muster"), DEADLINE);
    }
    assert_eq!(content(&node, "dataId=deleted&group=G").as_deref(), Some("a"));
}
