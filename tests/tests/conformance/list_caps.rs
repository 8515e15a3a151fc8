//! No list is cut silently: a response is complete, or has the total, or is refused.

use crate::common::{grpc_register, grpc_subscribe, instance_body, service_body, sorted_strings};
use Expected::{All, Counted, Flagged, Refused};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, run_cli};
use muster_tests::openapi::OpenApi;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, eventually};
use serde_json::{Value, json};
use std::time::Duration;

/// The number of services and configurations, and of the instances of `s0`.
const MANY: usize = 1_001;
/// The number of records of the configuration `c0`.
const RECORDS: usize = 501;
/// The number of subscribers, roles and permissions: more than a default page.
const SOME: usize = 101;
/// The number of namespaces besides `public`. With the roles and permissions, they exceed a page of the
/// audit log.
const NAMESPACES: usize = 800;

enum Expected {
    /// This many items.
    All(usize),
    /// This many items, and a larger total under this key.
    Counted(usize, &'static str),
    /// This many items, and `truncated`.
    Flagged(usize),
    /// Status 400 with this text.
    Refused(&'static str),
}

/// The route, the path of its items, and the result. [`target`] replaces the words in capitals.
const LISTS: &[(&str, &str, Expected)] = &[
    ("v1/ns/service/list?PAGE", "doms", All(MANY)),
    ("v1/ns/service/names", "services/public", All(MANY)),
    ("v1/ns/catalog/services?PAGE", "serviceList", All(MANY)),
    ("v2/ns/service/list?PAGE", "services", Counted(500, "count")),
    ("v3/admin/ns/service/list?PAGE", "pageItems", All(MANY)),
    ("MUSTER/services", "services", All(MANY)),
    ("v1/ns/instance/list?SERVICE", "hosts", All(MANY)),
    ("v1/ns/catalog/instances?SERVICE&clusterName=DEFAULT&PAGE", "list", All(MANY)),
    ("v2/ns/instance/list?SERVICE", "hosts", All(MANY)),
    ("v2/ns/catalog/instances?SERVICE&PAGE", "instances", All(MANY)),
    ("v3/admin/ns/instance/list?SERVICE", "", All(MANY)),
    ("v3/client/ns/instance/list?SERVICE", "", All(MANY)),
    ("MUSTER/services/detail?SERVICE", "instances", All(MANY)),
    ("MUSTER/address?ip=127.0.0.2", "instances", All(MANY)),
    ("v1/ns/service/subscribers?SERVICE&PAGE", "subscribers", All(SOME)),
    ("v3/admin/ns/service/subscribers?SERVICE&PAGE", "pageItems", All(SOME)),
    ("MUSTER/services/subscribers?SERVICE", "subscribers", All(SOME)),
    ("v2/ns/client/list", "", All(SOME)),
    ("v3/admin/ns/client/list", "", All(SOME)),
    ("MUSTER/clients", "clients", All(SOME)),
    ("v1/cs/configs?search=blur&dataId=&group=&PAGE", "pageItems", All(MANY)),
    ("v2/cs/config/searchDetail?dataId=&group=&config_detail=*text*&PAGE", "pageItems", All(MANY)),
    ("v3/admin/cs/config/list?dataId=&groupName=&PAGE", "pageItems", All(MANY)),
    ("v3/admin/cs/config/searchDetail?dataId=&groupName=&PAGE", "pageItems", All(MANY)),
    ("v3/console/cs/config/list?dataId=&groupName=&PAGE", "pageItems", All(MANY)),
    ("v3/console/cs/config/searchDetail?dataId=&groupName=&PAGE", "pageItems", All(MANY)),
    ("v1/cs/history/configs?tenant=public", "", All(MANY)),
    ("v2/cs/history/configs?namespaceId=public", "", All(MANY)),
    ("v3/admin/cs/history/configs?namespaceId=public", "", All(MANY)),
    ("v3/console/cs/history/configs?namespaceId=public", "", All(MANY)),
    ("MUSTER/configs", "items", Counted(1_000, "total")),
    ("MUSTER/configs?q=text&contents=true", "items", Flagged(500)),
    ("MUSTER/configs?limit=100001", "", Refused("100000")),
    ("MUSTER/configs/deleted?limit=1", "items", Counted(1, "total")),
    ("MUSTER/configs/deleted?limit=100001", "", Refused("100000")),
    ("v1/cs/history?search=accurate&CONFIG&PAGE", "pageItems", Counted(500, "totalCount")),
    ("v2/cs/history/list?CONFIG&PAGE", "pageItems", Counted(500, "totalCount")),
    ("v3/admin/cs/history/list?CONFIG&PAGE", "pageItems", Counted(500, "totalCount")),
    ("v3/console/cs/history/list?CONFIG&PAGE", "pageItems", Counted(500, "totalCount")),
    ("MUSTER/config/history?CONFIG", "items", Counted(100, "total")),
    ("MUSTER/config/history?CONFIG&limit=5001", "", Refused("5000")),
    ("v1/auth/users?search=blur&pageNo=1&pageSize=1", "pageItems", Counted(1, "totalCount")),
    ("v3/auth/user/list?pageNo=1&pageSize=1", "pageItems", Counted(1, "totalCount")),
    ("v1/auth/roles?search=accurate&username=dana&PAGE", "pageItems", All(SOME)),
    ("v3/auth/role/list?username=dana&PAGE", "pageItems", All(SOME)),
    ("v1/auth/permissions?search=blur&PAGE", "pageItems", All(SOME)),
    ("v3/auth/permission/list?PAGE", "pageItems", All(SOME)),
    ("v1/console/namespaces", "", All(NAMESPACES + 1)),
    ("v2/console/namespace/list", "", All(NAMESPACES + 1)),
    ("v3/admin/core/namespace/list", "", All(NAMESPACES + 1)),
    ("v3/console/core/namespace/list", "", All(NAMESPACES + 1)),
    ("MUSTER/audit?size=1000", "", All(1_000)),
    ("MUSTER/audit?size=1001", "", Refused("before")),
    ("MUSTER/audit?size=1001&kind=service", "", All(1)),
    ("MUSTER/events/recent", "items", Counted(50, "total")),
    ("MUSTER/events/recent?limit=1001", "", Refused("1000")),
    ("MUSTER/history/instances?SERVICE", "instances", Counted(1_000, "total")),
    ("MUSTER/history/instances?SERVICE&limit=10001", "", Refused("10000")),
    ("MUSTER/history/services?limit=200", "items", Counted(200, "total")),
    ("MUSTER/history/services?limit=201", "", Refused("200")),
    ("MUSTER/history/services?transitions=0", "items/0/transitions", Counted(0, "items/0/transitionCount")),
    ("MUSTER/overview", "problems", Counted(100, "problemCount")),
    ("MUSTER/overview", "incident/instances", Counted(100, "incident/instanceCount")),
    ("MUSTER/overview", "incident/applications", Counted(20, "incident/applicationCount")),
    ("MUSTER/status?scope=cluster&problems=true", "warnings", Counted(100, "warningCount")),
];

fn target(route: &str) -> String {
    format!("/nacos/{route}")
        .replace("MUSTER", "v3/admin/muster")
        .replace("PAGE", "pageNo=1&pageSize=2147483647")
        .replace("SERVICE", "serviceName=s0")
        .replace("CONFIG", "dataId=c0&group=G&groupName=G")
}

fn check(admin: &UserSession<'_>, (route, items, expected): &(&str, &str, Expected)) -> Result<(), String> {
    let reply = admin.send("GET", &target(route));
    let body: Value = serde_json::from_str(&reply.body).unwrap_or_default();
    let data = body.get("data").unwrap_or(&body);
    let at = |path: &str| data.pointer(format!("/{path}").trim_end_matches('/'));
    let listed = at(items).and_then(Value::as_array).map(Vec::len);
    let holds = match *expected {
        All(count) => listed == Some(count),
        Counted(cap, total) => listed == Some(cap) && at(total).and_then(Value::as_u64) > Some(cap as u64),
        Flagged(cap) => listed == Some(cap) && data["truncated"] == true,
        Refused(text) => reply.status == 400 && reply.body.contains(text),
    };
    ensure(holds, || format!("{route}: {listed:?} {items} in {} {:.200}", reply.status, reply.body))
}

/// Calls `write` with each number below `count`. Concurrent writes share their syncs.
fn write_concurrently(count: usize, write: impl Fn(usize) + Sync) {
    const THREADS: usize = 16;
    let write = &write;
    std::thread::scope(|scope| {
        for first in 0..THREADS {
            scope.spawn(move || (first..count).step_by(THREADS).for_each(write));
        }
    });
}

/// Registers unhealthy instances, so that every service is a problem too. They last as long as the clients.
fn fill_registry(node: &Node) -> Vec<Grpc> {
    let connect =
        |index| Grpc::connect(node.grpc()).set_up(&SETUP.replace("orders-app", &format!("a{index}")));
    let clients: Vec<_> = (0..SOME).map(connect).collect();
    for client in &clients {
        grpc_subscribe(client, "s0");
    }
    let instance = |port| json!({"ip": "127.0.0.2", "port": port, "healthy": false});
    let instances: Value = (1..=MANY).map(instance).collect();
    let batch = service_body("s0", &format!(r#","type":"batchRegisterInstance","instances":{instances}"#));
    clients[0].call("BatchInstanceRequest", &batch).ok("BatchInstanceResponse");
    for index in 1..MANY {
        let body = instance_body("registerInstance", &format!("s{index}"), "127.0.0.1", "");
        let body = body.replace(r#""healthy":true"#, r#""healthy":false"#);
        clients[0].call("InstanceRequest", &body).ok("InstanceResponse");
    }
    clients
}

fn fill_store(admin: &UserSession<'_>) {
    let config = |method, id: usize, version: usize| {
        let target = format!("/nacos/v1/cs/configs?dataId=c{id}&group=G&content=text{version}");
        admin.send(method, &target).is(200, "true");
    };
    write_concurrently(MANY + 2, |index| config("POST", index, 0));
    write_concurrently(2, |index| config("DELETE", MANY + index, 0));
    write_concurrently(RECORDS - 1, |index| config("POST", 0, index + 1));
    admin.create_user("dana", &[(":*:*", "r")]);
    write_concurrently(SOME - 1, |index| admin.grant(&format!("r{index}"), "dana", &[(":*:*", "r")]));
    write_concurrently(NAMESPACES, |index| {
        let query = format!("customNamespaceId=n{index}&namespaceName=n{index}");
        admin.send("POST", &format!("/nacos/v1/console/namespaces?{query}")).is(200, "true");
    });
    let metadata = (0..30).map(|index| format!("k{index}%3Dv")).collect::<Vec<_>>().join(",");
    admin
        .send("PUT", &format!("/nacos/v1/ns/service?serviceName=s1&protectThreshold=0&metadata={metadata}"))
        .ok();
}

fn page_body(number: usize, size: i32) -> String {
    service_body("", &format!(r#","pageNo":{number},"pageSize":{size}"#))
}

#[track_caller]
fn grpc_page(client: &Grpc, number: usize, size: i32) -> Vec<String> {
    let response = client.call("ServiceListRequest", &page_body(number, size));
    sorted_strings(&response.ok("ServiceListResponse")["serviceNames"])
}

#[test]
fn every_list_is_complete_or_says_that_there_is_more() {
    let node = Node::start();
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let clients = fill_registry(&node);
    fill_store(&admin);
    // The health history follows the registry asynchronously.
    eventually(Duration::from_secs(60), || {
        let total = &admin.data(&target("MUSTER/history/services"))["total"];
        ensure(*total == MANY, || format!("{total} services have a history"))
    });
    grpc_register(&clients[0], "s1", "127.0.0.1");
    eventually(Duration::from_secs(60), || {
        let latest = &admin.data(&target("MUSTER/history/services"))["items"][0];
        ensure(latest["transitions"][0].is_object(), || format!("no recovery in {latest}"))
    });
    let failures: Vec<_> = LISTS.iter().filter_map(|list| check(&admin, list).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    let all = grpc_page(&clients[0], 1, i32::MAX);
    assert_eq!(all.len(), MANY);
    assert_eq!([1, 2].map(|number| grpc_page(&clients[0], number, 1_000)).concat(), all);

    let entries = admin.data(&target("MUSTER/audit?kind=service"));
    assert_eq!(entries[0]["altered"][0]["fields"][20]["name"], "fields not listed", "{entries}");
    assert!(run_cli(&node, &["audit", "--last", "500"]).contains("there are more entries than these 500"));
    let history = run_cli(&node, &["config", "history", "c0", "--group", "G"]);
    assert_eq!(history.matches("updated").count(), RECORDS - 1);
}

#[test]
fn every_route_with_a_page_size_is_in_the_table() {
    let document = OpenApi::of(&crate::common::node().http()).0;
    let is_size =
        |parameter: &Value| matches!(parameter["name"].as_str(), Some("limit" | "size" | "pageSize"));
    let is_paged = |item: &Value| item["get"]["parameters"].as_array().into_iter().flatten().any(is_size);
    let paged: Vec<_> =
        document["paths"].as_object().unwrap().iter().filter(|(_, item)| is_paged(item)).collect();
    assert!(!paged.is_empty());
    for (path, _) in paged {
        assert!(
            LISTS.iter().any(|(route, ..)| target(route).starts_with(&format!("/nacos{path}?"))),
            "{path}"
        );
    }
}

#[test]
fn grpc_page_that_exceeds_a_message_is_refused() {
    // Without the parameter check, a few long names fill a message.
    let node = Node::with(Config::new().set("naming", "param-check", "false"));
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let names: Vec<_> = (100..280).map(|index| format!("{index}{}", "s".repeat(60_000))).collect();
    for name in &names {
        grpc_register(&client, name, "127.0.0.1");
    }
    let response = client.call("ServiceListRequest", &page_body(1, i32::MAX));
    assert!(response.fails("ErrorResponse", 400, 400).contains("use a smaller pageSize"));
    // These are more large pages than a caller has slots, so each must release its own.
    assert!((1..=6).flat_map(|number| grpc_page(&client, number, 30)).eq(names));
}
