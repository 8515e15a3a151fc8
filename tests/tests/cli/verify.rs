//! `muster import --verify` against a scripted Nacos 2, and against a second node.

use super::import::{import, import_json};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::requests::publish_with;
use muster_tests::{Config, Node, encode};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

/// A Nacos 2.2 without logins. Its listener lives as long as the test process.
#[derive(Clone, Default)]
struct Nacos {
    /// Tenant, data ID and content, all in the group `G`.
    configs: Vec<(&'static str, String, &'static str)>,
    /// Namespace, name and instances, all in the group `G`.
    services: Vec<(&'static str, &'static str, Value)>,
    function_mode: Option<&'static str>,
    /// Responses for the next requests whose target contains the text. Each is used once.
    interruptions: Vec<(&'static str, u16, &'static str)>,
}

impl Nacos {
    fn respond(&mut self, target: &str) -> (u16, String) {
        if let Some(position) = self.interruptions.iter().position(|(text, ..)| target.contains(text)) {
            let (_, status, body) = self.interruptions.remove(position);
            return (status, body.into());
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let get =
            |name| query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).unwrap_or("");
        let page = |total: &str, items: &str, all: Vec<Value>| {
            let [number, size] =
                ["pageNo", "pageSize"].map(|name| get(name).parse::<usize>().expect("a number"));
            json!({ total: all.len(), items: all.iter().skip((number - 1) * size).take(size).collect::<Vec<_>>() })
        };
        let content =
            |tenant| self.configs.iter().find(|one| one.0 == tenant && encode(&one.1) == get("dataId"));
        let mut services = self.services.iter().filter(|one| one.0 == get("namespaceId"));
        let missing_half = match self.function_mode {
            Some("config") => "/v1/ns/",
            Some(_) => "/v1/cs/",
            None => "/v3/",
        };
        let body = match path.strip_prefix("/nacos").unwrap_or_default() {
            path if path.starts_with(missing_half) => return (404, String::new()),
            "/v1/console/server/state" => json!({ "version": "2.2.3", "function_mode": self.function_mode }),
            "/v1/console/namespaces" => json!({ "code": 200, "data": [{ "namespace": "" }] }),
            "/v1/cs/configs" if !get("search").is_empty() => {
                let found = self.configs.iter().filter(|one| [one.0, "*"].contains(&get("tenant")));
                let item = |one: &(_, _, _)| json!({ "tenant": one.0, "group": "G", "dataId": one.1, "content": one.2 });
                page("totalCount", "pageItems", found.map(item).collect())
            }
            "/v1/cs/configs" if get("show") == "all" => {
                return (
                    200,
                    content(get("tenant"))
                        .map_or_else(String::new, |one| json!({ "content": one.2 }).to_string()),
                );
            }
            "/v1/cs/configs" => {
                let found = content(if get("tenant") == "public" { "" } else { get("tenant") });
                return found.map_or((404, "config data not exist\n".into()), |one| (200, one.2.into()));
            }
            "/v1/ns/service/names" => {
                let names = self.services.iter().map(|one| (one.0, json!([format!("G@@{}", one.1)])));
                json!({ "META-INF/services": names.collect::<Value>() })
            }
            "/v1/ns/catalog/services" => page(
                "count",
                "serviceList",
                services.map(|one| json!({ "groupName": "G", "name": one.1 })).collect(),
            ),
            "/v1/ns/instance/list" => {
                let found = services.find(|one| get("serviceName") == format!("G%40%40{}", one.1));
                json!({ "hosts": found.map_or(json!([]), |one| one.2.clone()) })
            }
            _ => return (404, String::new()),
        };
        (200, body.to_string())
    }

    /// Returns its URL.
    fn start(self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let nacos = Arc::new(Mutex::new(self));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let nacos = nacos.clone();
                std::thread::spawn(move || {
                    let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
                    while let Some(line) = lines.next() {
                        lines.find(String::is_empty);
                        let target = line.strip_prefix("GET ").and_then(|rest| rest.split(' ').next());
                        let (status, body) = nacos.lock().expect("no panic").respond(target.expect("a GET"));
                        let response =
                            format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len());
                        let _ = (&stream).write_all(response.as_bytes());
                    }
                });
            }
        });
        url
    }
}

/// Returns one of the lists of a verification, as `NAME: REASON`.
fn findings(result: &Value, list: &str) -> Vec<String> {
    let line =
        |one: &Value| [&one["name"], &one["reason"]].map(|text| text.as_str().expect("text")).join(": ");
    result["verification"][list].as_array().expect("a list").iter().map(line).collect()
}

#[test]
fn every_kind_of_difference_in_configurations_is_named() {
    let node = Node::start();
    let configs = [
        ("", "same", Some("{ \"code\": 1 }"), Some("{ \"code\": 1 }")),
        ("", "spaces", Some("{ \"hidden\": 1 }"), Some("{\"hidden\":1}")),
        ("", "missing", Some("hidden"), None),
        ("", "cipher-aes-db", Some("hidden"), Some("aGlkZGVu")),
        ("", "both", Some("hidden 1"), Some("hidden 1")),
        ("public", "both", Some("hidden 2"), None),
        ("public", "literal", Some("hidden"), None),
        ("public", "literal-copied", Some("hidden"), Some("hidden")),
        ("never-created", "a", Some("hidden"), None),
        ("new", "a", None, Some("hidden")),
    ];
    let mut nacos = Nacos::default();
    for (tenant, data_id, theirs, ours) in configs {
        nacos.configs.extend(theirs.map(|content| (tenant, data_id.into(), content)));
        ours.inspect(|content| publish_with(&node, data_id, content, &format!("&tenant={tenant}")));
    }
    let result = import_json(&node, 1, &format!("{} --verify", nacos.start()));
    assert_eq!(
        findings(&result, "differences"),
        [
            "never-created/G/a: only on the source",
            "new/G/a: only on Muster",
            "public/G/both: the content differs from that of the source's tenant `public`",
            "public/G/cipher-aes-db: the content differs from that of the source; Nacos can decrypt it for HTTP \
             clients, and Muster cannot",
            "public/G/literal: only on the source's tenant `public`",
            "public/G/missing: only on the source",
            "public/G/spaces: the content differs from that of the source",
        ]
    );
    assert_eq!(
        (&result["verification"]["configs"], &result["verification"]["passed"]),
        (&json!(9), &json!(false))
    );
    assert!(!result.to_string().contains("hidden"), "{result}");
    assert_eq!(node.get("/nacos/v1/cs/configs?group=G&dataId=missing").status, 404, "it writes nothing");
}

#[test]
fn every_kind_of_difference_in_instances_is_named() {
    let node = Node::start();
    let timeouts =
        json!({ "preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "600000" });
    let with = |key: &str, value: &str| {
        let mut metadata = timeouts.clone();
        metadata[key] = json!(value);
        json!({ "metadata": metadata })
    };
    // By port: how the source's entry differs from the usual one, and how Muster's is registered.
    let instances = [
        (1, Some(json!({})), Some("")),
        (2, Some(json!({ "weight": 0.0 })), Some("")),
        (3, Some(json!({ "healthy": false })), Some("")),
        (4, Some(json!({})), Some("&enabled=false")),
        (5, Some(with("token", "hidden")), Some("")),
        (6, Some(json!({ "clusterName": "east" })), Some("")),
        (7, None, Some("")),
        (
            8,
            Some(json!({ "metadata": { "muster.copy": "id", "preserved.ip.delete.timeout": "1" } })),
            Some(""),
        ),
        (9, Some(with("preserved.ip.delete.timeout", "1")), Some("")),
        (10, Some(json!({ "metadata": { "muster.copy": "id", "lane": "hidden" } })), Some("")),
        (11, Some(json!({})), Some("")),
        (11, Some(json!({})), None),
    ];
    let mut hosts = Vec::new();
    for (port, theirs, ours) in instances {
        let mut host = json!({
            "ip": "127.0.0.2", "port": port, "clusterName": "DEFAULT", "weight": 1.0, "healthy": true, "enabled": true,
            "metadata": timeouts,
        });
        if let Some(Value::Object(changes)) = theirs {
            host.as_object_mut().expect("an object").extend(changes);
            hosts.push(host);
        }
        if let Some(extra) = ours {
            let metadata = encode(&timeouts.to_string());
            let instance =
                format!("groupName=G&serviceName=orders&ip=127.0.0.2&port={port}&metadata={metadata}");
            node.post(format!("/nacos/v1/ns/instance?{instance}{extra}")).ok();
        }
    }
    let services = vec![("never-created", "stock", json!([hosts[0]])), ("public", "orders", json!(hosts))];
    let output = import(&node, 1, &format!("{} --verify", Nacos { services, ..Nacos::default() }.start()));
    assert_eq!(
        output.lines().filter_map(|line| line.strip_prefix("differs: service ")).collect::<Vec<_>>(),
        [
            "never-created/G/stock: 127.0.0.2:1: listed only by the source",
            "public/G/orders: 127.0.0.2:10: metadata differs in lane",
            "public/G/orders: 127.0.0.2:11: number of entries is 2 on the source and 1 on Muster",
            "public/G/orders: 127.0.0.2:2: weight is 0 on the source and 1 on Muster",
            "public/G/orders: 127.0.0.2:3: healthy is false on the source and true on Muster",
            "public/G/orders: 127.0.0.2:4: listed only by the source",
            "public/G/orders: 127.0.0.2:5: metadata differs in token",
            "public/G/orders: 127.0.0.2:6: cluster is east on the source and DEFAULT on Muster",
            "public/G/orders: 127.0.0.2:7: listed only by Muster",
            "public/G/orders: 127.0.0.2:9: metadata differs in preserved.ip.delete.timeout",
        ],
        "{output}"
    );
    assert!(!output.contains("hidden"), "{output}");
}

#[test]
fn only_what_lasts_is_reported_and_unreadable_items_fail() {
    let node = Node::start();
    let mut nacos = Nacos::default();
    for data_id in ["changing", "busy", "broken"] {
        publish_with(&node, data_id, "new", "&tenant=");
        nacos.configs.push(("", data_id.into(), "new"));
    }
    nacos.interruptions = vec![
        ("dataId=changing", 200, "old"),
        ("dataId=busy", 409, ""),
        ("dataId=broken", 404, "hidden"),
        ("dataId=broken", 404, "hidden"),
        ("/catalog/services", 403, ""),
    ];
    let result = import_json(&node, 1, &format!("{} --verify", nacos.start()));
    assert_eq!(findings(&result, "differences"), [""; 0]);
    assert_eq!(
        findings(&result, "unreadable"),
        [
            "public/G/broken: the source answered GET /v1/cs/configs with HTTP 404",
            "services of public: the source answered GET /v1/ns/catalog/services with HTTP 403; log in as an \
             administrator",
        ]
    );
    assert_eq!(result["verification"]["configs"], 2);
}

#[test]
fn selections_pages_and_function_modes_are_respected() {
    let node = Node::start();
    publish_with(&node, "a", "1", "&tenant=dev");
    let mut configs = vec![("dev", "a".into(), "1"), ("dev", "org.Shop:1.0::provider:shop".into(), "{}")];
    configs.extend((0..401).map(|number| ("large", format!("c{number}"), "1")));
    let nacos = Nacos { configs, function_mode: Some("config"), ..Nacos::default() };
    let url = nacos.clone().start();
    let output = import(&node, 0, &format!("{url} --verify -n dev --skip-dubbo-metadata"));
    assert!(
        output.contains("configurations compared: 1;") && output.contains("functionMode=config"),
        "{output}"
    );
    assert_eq!(findings(&import_json(&node, 1, &format!("{url} --verify")), "differences").len(), 402);
    assert!(
        import(&node, 1, &format!("{url} --verify -n dve")).contains("dve: the source has no such namespace")
    );

    let url = Nacos { function_mode: Some("naming"), ..nacos }.start();
    let output = import(&node, 0, &format!("{url} --verify"));
    assert!(output.contains("configurations were not compared"), "{output}");
    import(&node, 2, &format!("{url} --verify --follow"));
    assert!(import(&node, 2, "muster.toml --verify").contains("needs the URL of a running server"));
}

#[test]
fn verification_runs_after_an_import_through_the_v3_api() {
    let (source, node) = (start_with_auth(Config::new()), Node::start());
    let admin = UserSession::admin(&source);
    admin.send("POST", "/nacos/v1/cs/configs?tenant=dev&group=G&dataId=a&content=1").is(200, "true");
    let line = format!("http://127.0.0.1:{} --source-user nacos --skip-users --verify", source.port());
    let result = import_json(&node, 0, &format!("{line} --apply"));
    assert_eq!(
        (&result["verification"]["passed"], &result["verification"]["configs"]),
        (&json!(true), &json!(1))
    );

    publish_with(&node, "b", "1", "&tenant=dev");
    let metadata =
        encode(r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#);
    node.post(format!(
        "/nacos/v1/ns/instance?groupName=G&serviceName=s&ip=127.0.0.2&port=1&metadata={metadata}"
    ))
    .ok();
    let result = import_json(&node, 1, &format!("{line} --apply"));
    assert_eq!(
        findings(&result, "differences"),
        ["dev/G/b: only on Muster", "public/G/s: 127.0.0.2:1: listed only by Muster"]
    );
    assert_eq!(result["applied"], true);
}
