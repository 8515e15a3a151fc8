//! Configurations over HTTP, in all API versions.

use crate::common::node;
use muster_tests::{Config, Node, Reply, Request, encode, name};
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/cs/configs";

fn md5(text: &str) -> String {
    let found = publish(&name("digest"), text, "");
    found.header("content-md5").expect("a digest").to_owned()
}

/// Publishes `text` as `id` and reads it back.
#[track_caller]
fn publish(id: &str, text: &str, extra: &str) -> Reply {
    post_form(V1, &format!("dataId={id}&group=G&content={}{extra}", encode(text))).is(200, "true");
    get(id)
}

fn post_form(path: &str, body: &str) -> Reply {
    node().http().send(&Request::new("POST", path).form(body))
}

fn get(id: &str) -> Reply {
    node().get(format!("{V1}?dataId={id}&group=G"))
}

#[test]
fn c001_c002_c022_c027_content_round_trips_byte_for_byte() {
    let text = "a: 1\r\n\tb: \u{1F600} é\n\n";
    let id = name("app.yaml");
    let found = publish(&id, text, "&type=yaml");
    found.is(200, text);
    assert_eq!(found.header("config-type"), Some("yaml"));
    assert_eq!(found.header("cache-control"), Some("no-cache,no-store"));
    assert_eq!(found.header("pragma"), Some("no-cache"));
    assert!(found.header("last-modified").is_some_and(|date| date.ends_with(" GMT")));
    // RFC 1321: the digest of "a"
    assert_eq!(md5("a"), "0cc175b9c0f1b6a831c399e269772661");
}

#[test]
fn c003_c004_c107_the_default_namespace_has_many_spellings() {
    let id = name("app");
    publish(&id, "x", "&tenant=public");
    for tenant in ["", "&tenant=", "&tenant=public", "&tenant=PUBLIC"] {
        node().get(format!("{V1}?dataId={id}&group=G{tenant}")).is(200, "x");
    }
    for (path, group) in [("/nacos/v2/cs/config", "group"), ("/nacos/v3/admin/cs/config", "groupName")] {
        for tenant in ["", "&namespaceId=", "&namespaceId=public"] {
            let data = node().get(format!("{path}?dataId={id}&{group}=G{tenant}")).data();
            assert!(data == "x" || data["content"] == "x", "{path}{tenant}: {data}");
        }
    }
    node().get(format!("{V1}?dataId={id}&group=G&tenant=dev")).is(404, "config data not exist\n");
}

#[test]
fn c007_c008_c009_c010_names_have_limits() {
    let assert_rejected = |query: &str, reason: &str| {
        let reply = post_form(V1, &format!("{query}&content=x"));
        assert!(
            reply.status == 400 && reply.body.starts_with(reason),
            "{query}: {} {}",
            reply.status,
            reply.body
        );
    };
    let illegal = "illegal characters should not appear in the param.";
    assert_rejected("dataId=a+b&group=G", &format!("Param 'dataId' is illegal, {illegal}"));
    assert_rejected("dataId=a%2Fb&group=G", &format!("Param 'dataId' is illegal, {illegal}"));
    assert_rejected(
        &format!("dataId={}&group=G", "d".repeat(257)),
        "Param 'dataId' is illegal, the param length",
    );
    assert_rejected(
        &format!("dataId=d&group={}", "g".repeat(129)),
        "Param 'group' is illegal, the param length",
    );
    assert_rejected(
        &format!("dataId=d&group=G&tenant={}", "t".repeat(65)),
        "Param 'namespaceId/tenant' is illegal",
    );
    let longest = format!("dataId={}&group={}&content=x", name("d"), "g".repeat(128));
    post_form(V1, &longest).is(200, "true");
}

#[test]
fn c011_c014_c015_c016_invalid_publish_is_rejected_and_stores_nothing() {
    let id = name("app");
    for (extra, reason) in [
        ("content=++", "content is blank"),
        ("content=x&tag=ttttttttttttttttt", "too long tag, over 16"),
        ("content=x&config_tags=a,b,c,d,e,f", "too much config_tags, over 5"),
    ] {
        let reply = post_form(V1, &format!("dataId={id}&group=G&{extra}"));
        assert!(
            reply.status == 400 && reply.body.contains(reason),
            "{extra}: {} {}",
            reply.status,
            reply.body
        );
    }
    let described = format!("dataId={id}&group=G&content=x&desc={}", "d".repeat(129));
    post_form(V1, &described).has(400, "too long desc, over 128");
    get(&id).is(404, "config data not exist\n");
}

#[test]
fn c012_c013_content_is_limited_to_ten_mebibytes() {
    // Use a separate node, because this large write would block other tests.
    let (node, text) = (Node::start(), "x".repeat(10 << 20));
    let publish = |text: &str| {
        let body = format!("dataId=large&group=G&content={text}");
        node.http().send(&Request::new("POST", V1).form(body).long_poll())
    };
    publish(&text).is(200, "true");
    let found = node.http().send(&Request::new("GET", format!("{V1}?dataId=large&group=G")).long_poll());
    assert_eq!(found.body.len(), text.len());
    publish(&format!("{text}y")).has(400, "invalid content, over 10485760");
}

#[test]
fn c017_c028_c029_config_types_and_response_headers() {
    for (kind, stored, media) in [
        ("json", "json", "application/json;charset=UTF-8"),
        ("xml", "xml", "application/xml;charset=UTF-8"),
        ("html", "html", "text/html;charset=UTF-8"),
        ("yaml", "yaml", "text/plain;charset=UTF-8"),
        ("yml", "yaml", "text/plain;charset=UTF-8"),
        ("JSON", "json", "application/json;charset=UTF-8"),
        ("foo", "text", "text/plain;charset=UTF-8"),
    ] {
        let found = publish(&name("typed"), "{}", &format!("&type={kind}"));
        assert_eq!((found.header("config-type"), found.header("content-type")), (Some(stored), Some(media)));
        let is_page = matches!(kind, "xml" | "html");
        assert_eq!(found.header("content-security-policy"), is_page.then_some("sandbox"), "no script runs");
    }
    let found = publish(&format!("{}.yml", name("ending")), "a: 1", "");
    assert_eq!(found.header("config-type"), Some("yaml"), "a missing type is inferred from the extension");
}

#[test]
fn c018_c019_c020_c021_c036_show_all_returns_metadata() {
    let id = name("app");
    publish(&id, "x", "&type=yaml&appName=shop&config_tags=a,b&desc=d&encryptedDataKey=k-1&src_user=dana");
    assert_eq!(get(&id).header("encrypted-data-key"), Some("k-1"), "C-030");
    let all = |id: &str| node().get(format!("{V1}?show=all&dataId={id}&group=G")).json();
    let first = all(&id);
    assert_eq!(first.as_object().map(serde_json::Map::len), Some(18), "{first}");
    assert!(first["id"].as_str().is_some_and(|id| id.parse::<u64>().is_ok()), "{first}");
    let summary = |all: &Value| {
        json!([all["appName"], all["configTags"], all["desc"], all["tenant"], all["createUser"]])
    };
    assert_eq!(summary(&first), json!(["shop", "a,b", "d", "", "dana"]));
    publish(&id, "y", "");
    assert_eq!(summary(&all(&id)), json!(["shop", "a,b", null, "", null]));
    publish(&id, "z", "&appName=&config_tags=c");
    assert_eq!(summary(&all(&id)), json!(["", "c", null, "", null]));
    assert_eq!(all(&id)["id"], first["id"]);
    node().get(format!("{V1}?show=all&dataId=none&group=G")).is(200, "");
    let catalog = node().get(format!("{V1}/catalog?dataId={id}&group=G")).json();
    assert_eq!((&catalog["code"], &catalog["data"]["configTags"]), (&json!(200), &json!("c")), "{catalog}");
}

#[test]
fn c023_c024_c025_parameters_are_accepted_in_query_and_form() {
    let id = name("app");
    node().post(format!("{V1}?dataId={id}&group=G&content=query")).is(200, "true");
    get(&id).is(200, "query");
    let body = format!("dataId={id}&group=G&content=caf%C3%A9");
    let gbk = Request::new("POST", V1).body("application/x-www-form-urlencoded;charset=GBK", body.clone());
    node().http().send(&gbk).is(200, "true");
    get(&id).is(200, "café");
    node().http().send(&Request::new("POST", V1).body("", body.replace("%C3%A9", "e"))).is(200, "true");
    get(&id).is(200, "cafe");
}

#[test]
fn c026_c031_c032_c099_missing_config_can_be_deleted_but_not_read() {
    let ids: Vec<String> = (0..2).map(|_| name("app")).collect();
    let numeric_ids = ids.iter().map(|id| {
        publish(id, "x", "");
        node().get(format!("{V1}?show=all&dataId={id}&group=G")).json()["id"]
            .as_str()
            .expect("an id")
            .to_owned()
    });
    let numeric_ids = numeric_ids.collect::<Vec<_>>().join(",");
    let reply = node().delete(format!("{V1}?delType=ids&ids={numeric_ids},999999999")).json();
    assert_eq!((&reply["code"], &reply["data"]), (&json!(200), &json!(true)));
    for id in &ids {
        get(id).is(404, "config data not exist\n");
        node().delete(format!("{V1}?dataId={id}&group=G")).is(200, "true");
        let missing = node().get(format!("/nacos/v2/cs/config?dataId={id}&group=G"));
        assert_eq!(missing.failure(404, 20004, "resource not found"), "config data not exist");
    }
}

#[test]
fn c033_c034_c105_compare_and_set() {
    let id = name("app");
    let set = |path: &str, group: &str, text: &str, cas: &str| {
        let body = format!("dataId={id}&{group}=G&content={text}");
        node().http().send(&Request::new("POST", path).header("casMd5", cas).form(body))
    };
    let a = "0cc175b9c0f1b6a831c399e269772661";
    set(V1, "group", "a", "nothing").is(200, "true");
    set(V1, "group", "b", a).is(200, "true");
    let refused = set(V1, "group", "c", a);
    assert!(refused.status == 500 && refused.body != "true", "{}", refused.body);
    let v3 = set("/nacos/v3/admin/cs/config", "groupName", "c", a);
    v3.failure(500, 20005, "resource conflict");
    get(&id).is(200, "b");
}

#[test]
fn c037_c038_c039_c040_searching() {
    let (group, app) = (name("group"), name("app"));
    for (id, extra) in
        [("web.yaml", "&config_tags=eu,web"), ("web.json", ""), ("job.yaml", "&config_tags=eu")]
    {
        let body = format!("dataId={app}-{id}&group={group}&content=port:+{id}{extra}");
        post_form(V1, &body).is(200, "true");
    }
    let search = |query: &str| node().get(format!("{V1}?group={group}&pageSize=2&{query}")).json();
    let search_ids = |query: &str| {
        let page = search(query);
        let items = page["pageItems"].as_array().cloned().unwrap_or_default();
        let ids = items.iter().filter_map(|item| item["dataId"].as_str()?.strip_prefix(&format!("{app}-")));
        (page["totalCount"].as_u64().unwrap_or(99), ids.map(str::to_owned).collect::<Vec<_>>())
    };
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    assert_eq!(
        search_ids(&format!("search=blur&pageNo=1&dataId={app}-web*")),
        (2, names(&["web.yaml", "web.json"]))
    );
    assert_eq!(search_ids(&format!("search=blur&pageNo=1&dataId={app}-web")), (0, vec![]));
    assert_eq!(search_ids("search=accurate&pageNo=1&dataId="), (3, names(&["web.yaml", "web.json"])));
    assert_eq!(search_ids("search=accurate&pageNo=2&dataId="), (3, names(&["job.yaml"])));
    assert_eq!(search_ids("search=accurate&pageNo=9&dataId="), (3, vec![]));
    assert_eq!(search_ids("search=blur&pageNo=1&dataId=&config_tags=eu").0, 2);
    assert_eq!(search("search=accurate&pageNo=1&dataId=")["pagesAvailable"], 2);
    let item = &search(&format!("search=accurate&pageNo=1&dataId={app}-job.yaml"))["pageItems"][0];
    assert_eq!(item["content"], "port: job.yaml");
    let v3 = |query: &str| {
        let path = format!("/nacos/v3/admin/cs/config/list?groupName={group}&pageNo=1&pageSize=10&{query}");
        node().get(path).data()["totalCount"].clone()
    };
    assert_eq!(v3("dataId=&type=yaml,json"), 3, "C-104");
    assert_eq!(v3("dataId=&type=json"), 1);
    assert_eq!((v3("dataId=&configDetail=*job*"), v3("dataId=&configDetail=job")), (json!(1), json!(0)));
    let bare = format!(
        "/nacos/v2/cs/config/searchDetail?group={group}&dataId=&config_detail=*web*&pageNo=1&pageSize=9"
    );
    assert_eq!(node().get(bare).json()["totalCount"], 2, "C-101");
}

#[test]
fn c041_c042_c043_c045_beta_release_by_ip() {
    let id = name("app");
    publish(&id, "formal", "");
    let get_from = |ip: &str| {
        node()
            .http()
            .send(&Request::new("GET", format!("{V1}?dataId={id}&group=G")).header("X-Forwarded-For", ip))
    };
    let body = format!("dataId={id}&group=G&content=beta");
    let beta = Request::new("POST", V1).header("betaIps", "127.0.7.1, 127.0.7.2").form(body);
    node().http().send(&beta).is(200, "true");
    assert_eq!(
        (get_from("127.0.7.2").is(200, "beta").header("isbeta"), get_from("127.0.7.3").body.as_str()),
        (Some("true"), "formal")
    );
    let get_beta = || node().get(format!("{V1}?beta=true&dataId={id}&group=G")).json();
    assert_eq!(
        (&get_beta()["data"]["betaIps"], &get_beta()["message"]),
        (&json!("127.0.7.1,127.0.7.2"), &json!("query beta ok"))
    );
    node().delete(format!("{V1}?dataId={id}&group=G")).is(200, "true");
    get_from("127.0.7.1").is(200, "beta");
    get_from("127.0.7.3").is(404, "config data not exist\n");
    assert_eq!(node().delete(format!("{V1}?beta=true&dataId={id}&group=G")).json()["data"], true);
    assert_eq!(get_beta()["data"], Value::Null);
    get_from("127.0.7.1").is(404, "config data not exist\n");
}

#[test]
fn c044_c046_beta_release_by_tag() {
    let id = name("app");
    publish(&id, "formal", "");
    post_form(V1, &format!("dataId={id}&group=G&content=canary&tag=canary")).is(200, "true");
    let get_with_tag = |tag: &str| {
        let request = Request::new("GET", format!("{V1}?dataId={id}&group=G")).header("Vipserver-Tag", tag);
        node().http().send(&request)
    };
    node().get(format!("{V1}?dataId={id}&group=G&tag=canary")).is(200, "canary");
    node().get(format!("{V1}?dataId={id}&group=G&tag=other")).is(404, "config data not exist\n");
    assert_eq!(get_with_tag("canary").is(200, "canary").header("tag"), Some("canary"));
    get_with_tag("other").is(200, "formal");
    for tag in 1..10 {
        post_form(V1, &format!("dataId={id}&group=G&content=x&tag=t{tag}")).is(200, "true");
    }
    let extra = format!("dataId={id}&group=G&content=x&tag=more");
    post_form("/nacos/v2/cs/config", &extra).failure(
        400,
        20010,
        "config gray version version over max count",
    );
    node().delete(format!("{V1}?dataId={id}&group=G&tag=canary")).is(200, "true");
    get_with_tag("canary").is(200, "formal");
}

#[test]
fn c047_c048_c049_history() {
    let id = name("app");
    publish(&id, "one", "&src_user=dana");
    publish(&id, "two", "");
    node().delete(format!("{V1}?dataId={id}&group=G")).is(200, "true");
    let path = "/nacos/v1/cs/history";
    let page = node().get(format!("{path}?search=accurate&dataId={id}&group=G&pageNo=1&pageSize=10")).json();
    let records = page["pageItems"].as_array().cloned().unwrap_or_default();
    let operations: Vec<_> = records.iter().filter_map(|record| record["opType"].as_str()).collect();
    assert_eq!(
        (operations, &page["totalCount"], &records[2]["srcUser"]),
        (vec!["D", "U", "I"], &json!(3), &json!("dana"))
    );
    let text = |record: &Value| {
        let history_id = record["id"].as_str().unwrap_or_default();
        node().get(format!("{path}?nid={history_id}&dataId={id}&group=G")).json()["content"].clone()
    };
    assert_eq!(records.iter().map(text).collect::<Vec<_>>(), ["two", "one", "one"]);
    let history_id = records[0]["id"].as_str().unwrap_or_default();
    node()
        .get(format!("{path}?nid={history_id}&dataId=other&group=G"))
        .has(403, "Please check dataId, group or namespaceId.");
    node().get(format!("{path}?nid=99999999&dataId={id}&group=G")).is(200, "");
    let v3_record =
        node().get(format!("/nacos/v3/admin/cs/history?dataId={id}&groupName=G&nid={history_id}")).data();
    assert_eq!(
        (&v3_record["content"], &v3_record["opType"], &v3_record["publishType"]),
        (&json!("two"), &json!("D"), &json!("formal"))
    );

    publish(&id, "three", "");
    publish(&id, "four", "");
    let config = node().get(format!("{V1}?show=all&dataId={id}&group=G")).json()["id"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let previous = node().get(format!("{path}/previous?id={config}&dataId={id}&group=G")).json();
    assert_eq!(previous["content"], "three");
}

#[test]
fn c098_c100_c102_c103_v2_and_v3_apis() {
    let id = name("app.json");
    let v2 = "/nacos/v2/cs/config";
    assert_eq!(post_form(v2, &format!("dataId={id}&group=G&content=%7B%7D&type=json")).data(), true);
    let found = node().get(format!("{v2}?dataId={id}&group=G"));
    assert_eq!((found.data(), found.header("config-type")), (json!("{}"), Some("json")));
    let missing = post_form(v2, "group=G&content=x").failure(400, 10000, "parameter missing");
    assert_eq!(missing, "Required parameter 'dataId' type String is not present");
    let client = "/nacos/v3/client/cs/config";
    let data = node().get(format!("{client}?dataId={id}&groupName=G")).data();
    assert_eq!(
        (&data["content"], &data["contentType"], &data["success"]),
        (&json!("{}"), &json!("json"), &json!(true))
    );
    node().get(format!("{client}?dataId=none&groupName=G")).failure(200, 20004, "resource not found");
    let admin = node().get("/nacos/v3/admin/cs/config?dataId=none&groupName=G");
    assert_eq!(
        admin.failure(404, 20004, "resource not found"),
        "Config not exist, please publish Config first."
    );
}

#[test]
fn c054_derby_endpoint_is_not_available() {
    node().get("/nacos/v1/cs/ops/derby?sql=select+1").has(501, "not available on this node");
}

#[test]
fn a_deletion_by_id_stays_in_the_namespace_that_it_names() {
    for route in [format!("{V1}?delType=ids&tenant"), "/nacos/v3/admin/cs/config/batch?namespaceId".into()] {
        let id = name("app");
        publish(&id, "x", "");
        let found = node().get(format!("{V1}?show=all&dataId={id}&group=G")).json();
        let number = found["id"].as_str().expect("an id");
        node().delete(format!("{route}=dev&ids={number}")).has(200, "true");
        get(&id).is(200, "x");
        node().delete(format!("{route}=public&ids={number}")).has(200, "true");
        get(&id).is(404, "config data not exist\n");
    }
}

#[test]
fn syntax_errors_are_reported_with_their_position() {
    let id = name("broken");
    let broken = "{\"a\": 1,\n \"b\": }";
    let response = post_form(V1, &format!("dataId={id}&group=G&type=json&content={}", encode(broken)));
    assert_eq!(response.is(200, "true").header("muster-syntax"), Some("line 2, column 7: expected value"));
    assert_eq!(publish(&id, "{\"port\": \"${PORT:80}\"}", "").header("muster-syntax"), None);
    let history = node().get(format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G")).data();
    let marked = history["pageItems"].as_array().expect("records").iter().filter(|record| {
        let history_id = record["id"].as_str().unwrap_or_default();
        let record =
            node().get(format!("/nacos/v3/admin/cs/history?dataId={id}&groupName=G&nid={history_id}")).data();
        record["extInfo"].as_str().is_some_and(|extra| extra.contains("line 2, column 7"))
    });
    assert_eq!(marked.count(), 2, "the creation and the update both record the invalid content");

    let rule = Config::new().text("config", "syntax", "refuse");
    let strict = Node::with(rule);
    let refused =
        strict.http().send(&Request::new("POST", V1).form("dataId=a&group=G&type=toml&content=a%20%3D"));
    refused.has(400, "the content is not valid toml: line 1, column");
}

#[test]
fn the_extension_selects_the_syntax_and_otherwise_the_type() {
    let strict = Node::with(Config::new().text("config", "syntax", "refuse"));
    let publish = |fields: &str| strict.send(&Request::new("POST", V1).form(format!("group=G&{fields}")));
    for (data_id, format) in [("a.yml", "yaml"), ("a.JSON", "json"), ("a.xml", "xml"), ("a.toml", "toml")] {
        for extra in ["", "&type=text", "&type=yml", "&type=YAML", "&type=properties", "&type=text&tag=a"] {
            publish(&format!("dataId={data_id}&content=%5B{extra}")).has(400, &format!("not valid {format}"));
        }
    }
    publish("dataId=a.txt&type=json&content=%5B").has(400, "not valid json");
    publish("dataId=a.txt&content=%5B").is(200, "true");
    publish("dataId=a.properties&type=json&content=%5B").is(200, "true");
}

#[test]
fn labels_select_a_beta_release_and_explain_shows_it() {
    node().post("/nacos/v3/admin/cs/config/gray").has(501, "grayLabels");
    let id = name("app");
    publish(&id, "for all", "");
    post_form(V1, &format!("dataId={id}&group=G&content=eu&grayLabels=region%3Deu")).is(200, "true");
    post_form(V1, &format!("dataId={id}&group=G&content=x&grayLabels=region")).has(400, "region=eu,zone=a");
    let explain = |client_query: &str| {
        let path = format!("/nacos/v3/admin/muster/explain/config?dataId={id}&groupName=G{client_query}");
        let data = node().get(path).data();
        assert_eq!(data["versions"].as_array().map(Vec::len), Some(2), "{data}");
        data["sees"].clone()
    };
    assert_eq!([explain(""), explain("&labels=region%3Deu")], ["", "labels_region=eu"]);
    node().delete(format!("{V1}?dataId={id}&group=G&grayName=labels_region%3Deu")).is(200, "true");
    get(&id).is(200, "for all");
}

#[test]
fn strong_consistency_reads_acknowledged_writes() {
    let id = name("app");
    publish(&id, "x", "");
    node().get(format!("{V1}?dataId={id}&group=G&consistency=strong")).is(200, "x");
    node().get(format!("{V1}?dataId={id}&group=G&consistency=linear")).has(400, "'strong' or 'default'");
}

/// The Nacos 2.5 console uses this endpoint to show a change.
#[test]
fn history_detail_shows_original_and_updated_content() {
    let id = name("sides");
    for text in ["one", "two", "three"] {
        node().post(format!("/nacos/v1/cs/configs?dataId={id}&group=G&content={text}")).is(200, "true");
    }
    let records = node().get(format!("/nacos/v2/cs/history/list?dataId={id}&group=G")).data();
    let sides = |record: &serde_json::Value| {
        let history_id = record["id"].as_str().unwrap();
        let shown =
            node().get(format!("/nacos/v2/cs/history/detail?dataId={id}&group=G&nid={history_id}")).data();
        ["originalContent", "updatedContent"].map(|side| shown[side].as_str().unwrap().to_owned())
    };
    let shown: Vec<_> = records["pageItems"].as_array().unwrap().iter().map(sides).collect();
    assert_eq!(shown, [["two", "three"], ["one", "two"], ["", "one"]]);
}

/// Source: nacos-config.md §1.8, §2.13. Nacos enforces quotas only if a server setting enables them.
#[test]
fn quota_is_enforced_once_set() {
    let path = "/nacos/v1/cs/capacity";
    let (node, tenant) = (node(), name("quota"));
    let capacity = || node.get(format!("{path}?tenant={tenant}")).value()["data"].clone();
    let set = |params: &str| {
        let reply = post_form(path, &format!("tenant={tenant}&{params}"));
        assert_eq!((reply.status, &reply.value()["data"]), (200, &json!(true)), "{params}: {}", reply.body);
    };
    let publish =
        |id: &str, text: &str| post_form(V1, &format!("dataId={id}&group=G&tenant={tenant}&content={text}"));
    publish("one", "x").is(200, "true");
    let before = capacity();
    assert_eq!(
        (&before["quota"], &before["usage"], &before["maxSize"]),
        (&json!(200), &json!(1), &json!(102_400))
    );
    set("quota=2&maxSize=3");
    assert_eq!((&capacity()["quota"], &capacity()["maxSize"]), (&json!(2), &json!(3)));
    publish("two", "x").is(200, "true");
    publish("three", "x").is(400, &format!("namespace '{tenant}' has reached its quota of 2 configurations"));
    publish("two", "yyy").is(200, "true");
    let long =
        format!("content of 4 bytes exceeds the quota of 3 bytes per configuration in namespace '{tenant}'");
    publish("two", "long").is(400, &long);
    let v3 = Request::new("POST", "/nacos/v3/admin/cs/config")
        .form(format!("dataId=three&groupName=G&namespaceId={tenant}&content=x"));
    assert_eq!(node.http().send(&v3).value()["code"], 5033);
    node.http()
        .send(&Request::new("DELETE", format!("{V1}?dataId=one&group=G&tenant={tenant}")))
        .is(200, "true");
    publish("three", "x").is(200, "true");
    set("quota=0");
    publish("four", "x").is(200, "true");
    for invalid in ["quota=-1", "quota=many", "maxSize="] {
        assert_eq!(post_form(path, &format!("tenant={tenant}&{invalid}")).status, 400, "{invalid}");
    }
}
