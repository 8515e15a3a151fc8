//! The routes behind the console's editor: search, syntax check, history, beta preview, comparison and audit log.

use crate::common::node;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Grpc, Reply, Request, encode, name};
use serde_json::{Value, json};

const MUSTER: &str = "/nacos/v3/admin/muster";

fn key(namespace: &str, id: &str) -> String {
    format!("namespaceId={namespace}&groupName=G&dataId={id}")
}

fn post(path: &str, key: &str, content: &str, extra: &str) -> Reply {
    node().send(&Request::new("POST", path).form(format!("{key}&content={}{extra}", encode(content))))
}

fn publish(key: &str, content: &str, extra: &str) -> Reply {
    post("/nacos/v3/admin/cs/config", key, content, extra)
}

fn get(target: &str) -> Value {
    node().get(format!("{MUSTER}/{target}")).data()
}

fn column(items: &Value, field: &str) -> Value {
    items.as_array().expect("a list").iter().map(|item| item[field].clone()).collect()
}

#[test]
fn search_finds_names_and_lines_in_all_namespaces() {
    let (one, other, word) = (name("one"), name("other"), name("needle"));
    publish(&key(&one, "a.yaml"), &format!("a: 1\r\n  url: {}\r\n", word.to_uppercase()), "").data();
    publish(&key(&other, &word), "x", "&tag=canary").data();
    assert_eq!(column(&get(&format!("configs?q={word}"))["items"], "betaOnly"), json!([true]));
    let found = get(&format!("configs?q={word}&contents=true"));
    assert_eq!(column(&found["items"], "namespaceId"), json!([other, one]));
    assert_eq!(
        found["items"][1]["match"],
        json!({"line": 2, "text": format!("url: {}", word.to_uppercase())})
    );
    let first = get(&format!("configs?q={word}&contents=true&limit=1"));
    assert_eq!((&first["total"], &first["truncated"]), (&json!(2), &json!(true)));
    assert_eq!(column(&get(&format!("configs?namespaceId={one}"))["items"], "dataId"), json!(["a.yaml"]));
}

#[test]
fn search_has_exact_filters_wildcards_and_key_paths() {
    let namespace = name("search");
    let yaml = "spring:\n  redis:\n    host: db";
    publish(&key(&namespace, "s-app.yaml"), yaml, "&appName=shop&configTags=eu,pci&desc=Order+cache").data();
    publish(&key(&namespace, "my-s-app.json"), r#"{"spring": {"redis": {"host": 1}}}"#, "&appName=shop2")
        .data();
    publish(&format!("namespaceId={namespace}&groupName=G1&dataId=z"), "spring.redis.host=db", "").data();
    let find = |query: &str| get(&format!("configs?namespaceId={namespace}&{query}"))["items"].take();
    for (query, expected) in [
        ("groupName=G", json!(["my-s-app.json", "s-app.yaml"])),
        ("groupName=G&limit=1", json!(["my-s-app.json"])),
        ("appName=shop", json!(["s-app.yaml"])),
        ("tag=pci", json!(["s-app.yaml"])),
        ("tag=pc", json!([])),
        ("type=json", json!(["my-s-app.json"])),
        ("q=S-app*", json!(["s-app.yaml"])),
        ("q=*app*", json!(["my-s-app.json", "s-app.yaml"])),
        ("q=cache+ORDER+*.yaml", json!(["s-app.yaml"])),
        ("q=spring.redis.host&contents=true", json!(["my-s-app.json", "s-app.yaml", "z"])),
        ("q=spring.redis.host&contents=true&groupName=G1", json!(["z"])),
        ("q=spring.host&contents=true", json!([])),
    ] {
        assert_eq!(column(&find(query), "dataId"), expected, "{query}");
    }
    let found = &find("q=redis.host&contents=true&type=yaml")[0];
    assert_eq!(found["match"], json!({"line": 3, "text": "host: db"}));
    assert_eq!((&found["tags"], &found["description"]), (&json!(["eu", "pci"]), &json!("Order cache")));
    assert_eq!(node().get(format!("{MUSTER}/configs?type=yml")).status, 400);
}

#[test]
fn deleted_configurations_are_listed_for_those_who_may_read_them() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let send = |method, namespace, id, extra| {
        admin.send(method, &format!("/nacos/v3/admin/cs/config?{}{extra}", key(namespace, id))).data()
    };
    for (namespace, id) in [("dev", "b"), ("dev2", "c"), ("dev", "a"), ("dev", "again")] {
        send("POST", namespace, id, "&content=x&appName=shop&configTags=eu&desc=Notes");
        send("POST", namespace, id, "&content=y&tag=canary");
        send("DELETE", namespace, id, "");
    }
    send("DELETE", "dev", "a", "&tag=canary");
    send("POST", "dev", "again", "&content=x");
    let list = |user: &UserSession<'_>, query| user.data(&format!("{MUSTER}/configs/deleted?{query}"));
    assert_eq!(column(&list(&admin, "")["items"], "dataId"), json!(["a", "c", "b"]));
    assert_eq!(column(&list(&admin, "namespaceId=dev")["items"], "dataId"), json!(["a", "b"]));
    assert_eq!(column(&list(&admin, "q=b*&tag=eu")["items"], "dataId"), json!(["b"]));
    let first = list(&admin, "limit=1");
    assert_eq!((&first["total"], &first["truncated"]), (&json!(3), &json!(true)));
    let item = &first["items"][0];
    assert_eq!(json!([item["appName"], item["tags"], item["description"]]), json!(["shop", ["eu"], "Notes"]));
    let record = item["record"].as_str().expect("an id");
    let record = admin.data(&format!("/nacos/v3/admin/cs/history?{}&nid={record}", key("dev", "a")));
    assert_eq!(record["content"], "x");
    let visible = list(&admin.create_user("ann", &[("dev2:*:*", "r")]), "");
    assert_eq!((&visible["total"], column(&visible["items"], "dataId")), (&json!(1), json!(["c"])));
}

#[test]
fn a_check_locates_the_error_and_publishes_nothing() {
    let key = key(&name("check"), "a.yaml");
    let check = |content, extra| post(&format!("{MUSTER}/config/check"), &key, content, extra).data();
    let result = check("a: 1\nb:\n  c: 1\n  c: 2\n", "");
    assert_eq!([&result["error"]["line"], &result["error"]["column"]], [4, 3]);
    assert_eq!(
        check("a: 1", "&type=text"),
        json!({"type": "yaml", "error": null, "rejected": false, "findings": [], "skipped": []})
    );
    assert_eq!(
        get(&format!("config?{key}")),
        json!({"id": null, "versions": [], "content": null, "approval": null, "release": null, "secret": false})
    );
}

#[test]
fn a_publish_overwrites_no_concurrent_change_and_history_links_the_contents() {
    let key = key(&name("history"), "a");
    publish(&key, "one", "&casMd5=0").data();
    assert_eq!(publish(&key, "also new", "&casMd5=0").value()["code"], 20005);
    let unchanged =
        format!("&casMd5={}", get(&format!("config?{key}"))["versions"][0]["md5"].as_str().unwrap());
    publish(&key, "two", &unchanged).data();
    assert_eq!(publish(&key, "also two", &unchanged).value()["code"], 20005);
    publish(&key, "beta", "&tag=canary").data();
    publish(&key, "three", "").data();

    let content = |revision: &Value| match (revision.is_null(), revision["record"].as_str()) {
        (true, _) => Value::Null,
        (_, Some(id)) => {
            node().get(format!("/nacos/v3/admin/cs/history?{key}&nid={id}")).data()["content"].clone()
        }
        (_, None) => get(&format!("config?{key}"))["content"].clone(),
    };
    let history = get(&format!("config/history?{key}"));
    let changes = history["items"].as_array().unwrap().iter();
    let changes: Value =
        changes.map(|change| json!([content(&change["before"]), content(&change["after"])])).collect();
    assert_eq!(changes, json!([["two", "three"], [null, "beta"], ["one", "two"], [null, "one"]]));
    assert_eq!(get(&format!("config?{key}&version=tag_canary"))["content"], "beta");
}

#[test]
fn the_preview_shows_who_would_receive_an_unpublished_beta() {
    let namespace = name("preview");
    let key = key(&namespace, "a");
    publish(&key, "x", "").data();
    let _clients = ["a", "b"].map(|zone| {
        let setup = json!({"clientVersion": "Nacos-Go-Client:v2.3.5", "labels": {"source": "sdk", "module": "config", "zone": zone}});
        let client = Grpc::connect(node().grpc()).set_up(&setup.to_string());
        let listened = json!({"group": "G", "dataId": "a", "tenant": namespace, "md5": "old"});
        let body = json!({"listen": true, "configListenContexts": [listened]});
        assert_eq!(client.call("ConfigBatchListenRequest", &body.to_string()).json["success"], true);
        client
    });
    let receiving = |rule: &str| {
        let listeners = get(&format!("config/listeners?{key}{rule}"));
        let items = listeners["items"].as_array().unwrap();
        assert!(items.len() == 2 && items.iter().all(|item| item["staleSince"].is_u64()), "{listeners}");
        let zones = items.iter().filter(|item| item["receives"] == true);
        let mut zones: Vec<_> =
            zones.map(|item| item["client"]["labels"]["zone"].as_str().unwrap()).collect();
        zones.sort_unstable();
        zones.concat()
    };
    assert_eq!(
        ["", "&grayLabels=zone%3Da", "&tag=t", "&betaIps=127.0.0.1"].map(receiving),
        ["ab", "a", "", "ab"]
    );
    publish(&key, "beta", "&betaIps=127.0.0.1").data();
    assert_eq!(["", "&grayLabels=zone%3Da"].map(receiving), ["", ""], "the addresses take priority");
    node().get(format!("{MUSTER}/config/listeners?{key}&betaIps=localhost")).has(400, "IP address");
}

#[test]
fn comparison_search_and_audit_filters_respect_their_scope() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    for (namespace, id, content) in [
        ("dev", "a", "1"),
        ("prod", "a", "1"),
        ("dev", "b", "1"),
        ("prod", "b", "2"),
        ("dev", "c", "1"),
        ("prod", "d", "1"),
    ] {
        admin
            .send("POST", &format!("/nacos/v3/admin/cs/config?{}&content={content}", key(namespace, id)))
            .data();
    }
    let sam = admin.create_user("sam", &[("dev:*:*", "rw")]);
    let compare = format!("{MUSTER}/configs/compare?namespaceId=dev&targetNamespaceId=prod");
    assert_eq!(
        column(&admin.data(&compare), "status"),
        json!(["same", "different", "source-only", "target-only"])
    );
    assert_eq!(column(&sam.data(&compare), "status"), json!(["forbidden", "forbidden", "forbidden"]));
    assert_eq!(sam.data(&format!("{MUSTER}/configs?q=2&contents=true"))["total"], 0);

    sam.send("DELETE", &format!("/nacos/v3/admin/cs/config?{}", key("dev", "c"))).data();
    let audit = |filter: &str| admin.data(&format!("{MUSTER}/audit?{filter}"));
    let count = |filter: &str| audit(filter).as_array().unwrap().len();
    let deletion = &audit("user=sam")[0];
    let object = json!({"kind": "config", "namespaceId": "dev", "groupName": "G", "name": "c"});
    assert_eq!((&deletion["altered"][0]["object"], &deletion["altered"][0]["is"]), (&object, &json!(false)));
    assert_eq!(
        ["user=sam", "kind=config", "namespaceId=prod", "q=g/B", "kind=role", "kind=config&size=2"]
            .map(count),
        [1, 7, 3, 2, 3, 2]
    );
    assert_eq!(["groupName=G&name=c", "groupName=H&name=c"].map(count), [2, 0]);
    let at = deletion["at"].as_u64().unwrap();
    let times = [format!("since={at}"), format!("since={}", at + 1), format!("until={at}")];
    assert_eq!(times.map(|time| count(&format!("user=sam&{time}"))), [1, 0, 0]);
    admin.send("GET", &format!("{MUSTER}/audit?kind=configs")).has(400, "unknown kind");
}
