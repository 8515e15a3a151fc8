//! `muster import` from every shape of dump, from recorded responses of Nacos, and over TLS.

use super::import::{count, import, import_json};
use muster_tests::login::{log_in, token_of};
use muster_tests::nacos::{MockNacos, NACOS_2, NACOS_3, PASSWORD};
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, eventually};
use serde_json::{Value, json};
use std::path::Path;

const SAMPLES: [&str; 10] = [
    "by-hand",
    "dameng",
    "heidisql",
    "mysqldump",
    "navicat",
    "navicat-hex",
    "pg-dump",
    "postgresql",
    "rows-only",
    "sqlyog",
];

fn sample(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("dumps").join(name)).expect("a sample")
}

fn write(node: &Node, name: &str, bytes: impl AsRef<[u8]>) {
    std::fs::write(node.directory().join(name), bytes).expect("written");
}

fn content(node: &Node, query: &str) -> Option<String> {
    let reply = node.get(format!("/nacos/v1/cs/configs?{query}"));
    (reply.status == 200).then_some(reply.body)
}

fn config_count(node: &Node) -> Value {
    node.get("/nacos/v3/admin/cs/config/list").data()["totalCount"].take()
}

#[test]
fn every_sample_dump_gives_the_expected_contents() {
    let node = Node::start();
    let expected: Value = serde_json::from_str(&sample("expected.json")).expect("JSON");
    for name in SAMPLES {
        let text = sample(&format!("{name}.sql"));
        let with_bom = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
        let variants: [(&str, Vec<u8>); 4] = [
            ("CRLF", text.replace("\r\n", "\n").replace('\n', "\r\n").into()),
            ("UTF-16", with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect()),
            ("byte order mark", with_bom.into()),
            ("original", text.into()),
        ];
        let namespace = if name == "navicat" { "0b1c2d3e-0000-4000-8000-00000000000a" } else { "" };
        for (variant, bytes) in variants {
            write(&node, "dump.sql", bytes);
            import(&node, 0, "dump.sql --apply --on-conflict overwrite");
            for (data_id, namespace) in [("shop.yml", ""), ("routes", namespace)] {
                let query = format!("dataId={data_id}&group=DEFAULT_GROUP&tenant={namespace}");
                assert_eq!(
                    content(&node, &query).as_deref(),
                    expected[data_id].as_str(),
                    "{name}, {variant}"
                );
                node.delete(format!("/nacos/v1/cs/configs?{query}")).is(200, "true");
            }
            assert_eq!(config_count(&node), 0, "{name}, {variant}");
        }
    }
}

#[test]
fn a_broken_dump_names_its_line_and_writes_nothing() {
    let node = Node::start();
    let text = sample("navicat.sql");
    let row = text.lines().find(|line| line.contains("'routes'")).expect("a row");
    let line = text.lines().count() + 1;
    for (tail, reason) in [
        (row.replace("(3,", "(4,").into_bytes(), "duplicate key"),
        (row.replace(", 'json'", "").into_bytes(), "16 values for 17 columns"),
        (row[..100].into(), "truncated"),
        (b"UPDATE config_info SET content = '\xB6\xA9';".into(), "not valid UTF-8"),
    ] {
        write(&node, "dump.sql", [text.as_bytes(), &tail].concat());
        let output = import(&node, 1, "dump.sql --apply");
        assert!(output.contains(&format!("line {line}: ")) && output.contains(reason), "{output}");
    }
    assert_eq!(config_count(&node), 0);
    assert_eq!(node.get("/nacos/v3/admin/core/namespace/list").data().as_array().map(Vec::len), Some(1));
}

/// Returns the arguments that name the mock and log in to it.
fn source(node: &Node, nacos: &MockNacos, password: &str) -> String {
    write(node, "password", password);
    format!("{} --source-user nacos --source-password-file password", nacos.url())
}

/// Reads from the admin API as the imported administrator.
#[track_caller]
fn admin_get(node: &Node, path: &str) -> Value {
    let token = token_of(&log_in(node, "nacos", PASSWORD));
    node.send(&Request::new("GET", format!("/nacos/v3{path}")).header("accessToken", &token)).data()
}

/// Asserts that `actual` has the members of `expected`.
#[track_caller]
fn assert_includes(actual: &Value, expected: &Value) {
    for (name, value) in expected.as_object().expect("an object") {
        assert_eq!(actual[name], *value, "{name} of {actual}");
    }
}

/// The recorded history is skipped once it is older than the retention period.
fn history_count(plan: &Value) -> u64 {
    count(plan, "history", "new") + count(plan, "history", "skipped")
}

const SHOP: &str = "dataId=shop.yaml&groupName=DEFAULT_GROUP";

#[test]
fn nacos_2_is_imported_although_the_token_expires() {
    let (node, nacos) = (Node::start(), MockNacos::start(NACOS_2));
    nacos.expire_token_at("/v1/cs/history");
    let line = format!("{} --apply --allow-partial --history 18000", source(&node, &nacos, PASSWORD));
    let plan = import_json(&node, 0, &line);
    assert_eq!(nacos.logins(), 2);
    // Nacos accepted a user without a name.
    assert_eq!((count(&plan, "user", "new"), count(&plan, "user", "refused")), (3, 1), "{plan}");
    assert_eq!(history_count(&plan), 1, "{plan}");
    assert!(plan["notes"].to_string().contains("deleted while the source was being read"), "{plan}");

    let config = json!({
        "content": "server:\n  port: 8080\n  name: café\nx: 1\n", "type": "yaml", "appName": "shop",
        "configTags": "web,eu", "modifyTime": 1_797_606_144_220_u64,
    });
    assert_includes(&admin_get(&node, &format!("/admin/cs/config?{SHOP}")), &config);
    let beta = admin_get(&node, &format!("/admin/cs/config/beta?{SHOP}"));
    assert!(
        beta["content"] == "beta text" && beta["grayRule"].to_string().contains("127.0.0.1,127.0.0.2"),
        "{beta}"
    );
    assert_eq!(admin_get(&node, "/admin/core/namespace?namespaceId=dev")["namespaceShowName"], "Dev");
    assert_eq!(admin_get(&node, "/auth/permission/list?pageNo=1&pageSize=9&role=readers")["totalCount"], 2);
    assert_eq!(log_in(&node, "reader", PASSWORD).json()["globalAdmin"], false);

    let cluster =
        json!({"healthChecker": {"type": "NONE"}, "healthyCheckPort": 9000, "metadata": {"rack": "7"}});
    let instance =
        json!({"ip": "127.0.0.13", "port": 9, "ephemeral": false, "metadata": {"a": "1", "b": "2"}});
    eventually(super::DEADLINE, || {
        let list = node.get("/nacos/v1/ns/instance/list?serviceName=billing").json();
        ensure(list["hosts"][0].is_object(), || list.to_string())
    });
    assert_includes(
        &admin_get(&node, "/admin/ns/service?serviceName=billing")["clusterMap"]["DEFAULT"],
        &cluster,
    );
    assert_includes(&admin_get(&node, "/admin/ns/instance/list?serviceName=billing")[0], &instance);
}

#[test]
fn nacos_3_is_imported() {
    let (node, nacos) = (Node::start(), MockNacos::start(NACOS_3));
    let line = format!("{} --apply --history 18000", source(&node, &nacos, PASSWORD));
    let plan = import_json(&node, 0, &line);
    assert_eq!((count(&plan, "user", "new"), count(&plan, "instance", "new")), (2, 0), "{plan}");
    assert!(history_count(&plan) > 0, "{plan}");

    let config =
        json!({"content": "server:\n  port: 8080\n", "desc": "shop settings", "configTags": "web,eu"});
    assert_includes(&admin_get(&node, &format!("/admin/cs/config?{SHOP}")), &config);
    assert_eq!(admin_get(&node, &format!("/admin/cs/config/beta?{SHOP}"))["content"], "beta: 1");
    assert_eq!(
        admin_get(&node, "/auth/permission/list?pageNo=1&pageSize=9")["pageItems"][0]["resource"],
        "dev:*:*"
    );
    let service = json!({"protectThreshold": 0.5, "metadata": {"team": "depot"}, "ephemeral": false});
    eventually(super::DEADLINE, || {
        let list = node.get("/nacos/v1/ns/service/list?pageNo=1&pageSize=9").body;
        ensure(list.contains("stock"), || list.clone())
    });
    assert_includes(&admin_get(&node, "/admin/ns/service?serviceName=stock"), &service);
}

#[test]
fn a_failed_listing_is_never_an_empty_one() {
    let node = Node::start();
    let echo = format!("caused: {PASSWORD}");
    for (recording, path, status, body, reason) in [
        (NACOS_2, "/v1/auth/roles", 403, "", "denied GET /nacos/v1/auth/roles"),
        (NACOS_2, "/v1/ns/catalog/instances", 500, echo.as_str(), "HTTP 500 caused: (hidden)"),
        (NACOS_2, "/v1/ns/catalog/instances", 200, r#"{"list":[],"count":1}"#, "not in Nacos's format"),
        (NACOS_3, "/v3/admin/cs/config/list", 200, "", "not in Nacos's format"),
        (NACOS_3, "/v3/admin/cs/config", 404, "<html>Not Found</html>", "HTTP 404"),
        (
            NACOS_3,
            "/v3/admin/ns/service/list",
            200,
            r#"{"code":30000,"message":"server error"}"#,
            "server error",
        ),
    ] {
        let nacos = MockNacos::start(recording);
        nacos.respond(path, status, body);
        let output = import(&node, 1, &format!("{} --apply", source(&node, &nacos, PASSWORD)));
        assert!(output.contains(reason) && !output.contains(PASSWORD), "{path}: {output}");
    }
    for recording in [NACOS_2, NACOS_3] {
        let nacos = MockNacos::start(recording);
        let output = import(&node, 1, &source(&node, &nacos, "not-the-password"));
        assert!(output.contains("rejected the login") && !output.contains("not-the-password"), "{output}");
        assert!(import(&node, 1, &nacos.url()).contains("log in to it as an administrator"));
    }
    assert_eq!(config_count(&node), 0);
}

#[test]
fn a_source_with_tls_needs_its_ca() {
    let files = TlsFiles::new();
    let tls = Config::new()
        .set("http.tls", "enabled", "true")
        .text("http.tls", "certificate", &files.path("server.pem"))
        .text("http.tls", "key", &files.path("server.key"));
    let (node, source) = (Node::start(), Node::with(tls));
    source.post("/nacos/v1/cs/configs?dataId=a&group=G&content=secure").is(200, "true");
    let line = format!("https://127.0.0.1:{} --apply --skip-users", source.port());
    assert!(import(&node, 1, &line).contains("--source-ca"));
    write(&node, "ca.pem", files.issuer.pem());
    import(&node, 0, &format!("{line} --source-ca ca.pem"));
    assert_eq!(content(&node, "dataId=a&group=G").as_deref(), Some("secure"));
}
