//! `muster import` from every shape of dump, from recorded responses of Nacos, and over TLS.

use super::import::{count, import, import_json, start};
use muster_tests::login::{log_in, token_of};
use muster_tests::nacos::{MockNacos, NACOS_2, NACOS_3, PASSWORD};
use muster_tests::process::wait_for_line;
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

pub(super) fn write(node: &Node, name: &str, bytes: impl AsRef<[u8]>) {
    std::fs::write(node.directory().join(name), bytes).expect("written");
}

pub(super) fn content(node: &Node, query: &str) -> Option<String> {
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
            // This sample has a stale MD5, which looks like garbled text.
            let flag = if name == "by-hand" { " --allow-garbled" } else { "" };
            import(&node, 0, &format!("dump.sql --apply --allow-partial --on-conflict overwrite{flag}"));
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

#[test]
fn garbled_text_stops_the_import_and_never_counts_as_verified() {
    let node = Node::start();
    // The first MD5 is that of `title: 库存`, which PowerShell has decoded with code page 437.
    let dump = "\u{feff}INSERT INTO config_info (data_id, group_id, content, md5) VALUES\r\n\
                ('stock', 'G', 'title: σ║ôσ¡ÿ', '1d3ee5cb3a834eb5163f6b6fb407e0bc'),\r\n\
                ('edited', 'G', 'b', '0cc175b9c0f1b6a831c399e269772661'),\r\n\
                ('intact', 'G', 'a', '0cc175b9c0f1b6a831c399e269772661');\r\n";
    write(&node, "dump.sql", dump.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let output = import(&node, 1, "dump.sql --apply");
    assert!(
        output.contains("line 2: the text is probably garbled") && output.contains("--result-file"),
        "{output}"
    );
    assert_eq!(config_count(&node), 0);

    let output = import(&node, 0, "dump.sql --apply --allow-garbled");
    let summary = "written: 3; MD5s verified: 1; not matching the source's MD5: 2";
    for expected in ["public/G/stock: ", "public/G/edited: ", summary] {
        assert!(output.contains(expected), "{output}");
    }
    assert_eq!(
        import_json(&node, 0, "dump.sql --allow-garbled")["md5Mismatches"][1]["name"],
        "public/G/edited"
    );
}

/// Returns the arguments that name the mock and log in to it.
pub(super) fn source(node: &Node, nacos: &MockNacos, password: &str) -> String {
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

/// Gives the mock these data IDs and contents under the tenant `public`, all later than the recorded ones.
fn set_public_tenant(nacos: &MockNacos, configs: &[(&str, &str)]) {
    let item = |(data_id, content): &(&str, &str)| {
        let item = json!({
            "dataId": data_id, "group": "DEFAULT_GROUP", "tenant": "public", "content": content,
            "modifyTime": 1_797_606_200_000_u64,
        });
        nacos.respond(
            &format!("/v1/cs/configs?show=all&tenant=public&dataId={data_id}"),
            200,
            &item.to_string(),
        );
        item
    };
    let page = json!({"totalCount": configs.len(), "pageItems": configs.iter().map(item).collect::<Value>()});
    nacos.respond("/v1/cs/configs?search=accurate&tenant=public", 200, &page.to_string());
}

#[test]
fn the_tenant_public_is_imported_and_a_differing_pair_is_a_conflict() {
    let (node, nacos) = (Node::start(), MockNacos::start(NACOS_2));
    set_public_tenant(&nacos, &[("only.yaml", "only: 1"), ("shop.yaml", "other: 1")]);
    let line = format!("{} --apply --skip-users", source(&node, &nacos, PASSWORD));
    // Unlike the client API, this one never returns the recorded beta release.
    let read = |data_id: &str| {
        let path = format!("/nacos/v3/admin/muster/config?dataId={data_id}&groupName=DEFAULT_GROUP");
        node.get(path).data()["content"].take()
    };
    let plan = import_json(&node, 1, &line);
    assert_eq!(plan["conflicts"][0]["name"], "public/DEFAULT_GROUP/shop.yaml", "{plan}");
    assert_eq!((count(&plan, "configuration", "new"), config_count(&node)), (1, json!(0)), "{plan}");

    import(&node, 0, &format!("{line} --on-conflict skip"));
    assert_eq!((read("only.yaml"), read("shop.yaml")), (json!("only: 1"), Value::Null));
    import(&node, 0, &format!("{line} --on-conflict overwrite"));
    assert_eq!(read("shop.yaml"), "other: 1");
}

#[test]
fn follow_copies_the_tenant_public_but_not_a_differing_pair() {
    let (node, nacos) = (Node::start(), MockNacos::start(NACOS_2));
    let line = format!("{} --follow --interval 100ms --skip-users", source(&node, &nacos, PASSWORD));
    let follower = start(&node, &line);
    wait_for_line(&follower.log, "caught up", super::DEADLINE);
    let shop = || node.get(format!("/nacos/v3/admin/cs/config?{SHOP}")).data()["content"].take();
    let before = shop();
    set_public_tenant(&nacos, &[("only.yaml", "only: 1"), ("shop.yaml", "other: 1")]);
    eventually(super::DEADLINE, || {
        let (log, only) = (follower.log.text(), content(&node, "dataId=only.yaml&group=DEFAULT_GROUP"));
        ensure(only.is_some() && log.contains("public/DEFAULT_GROUP/shop.yaml is left out"), || log)
    });
    assert_eq!(shop(), before);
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
