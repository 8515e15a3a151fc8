//! Naming over gRPC (area K of the Nacos behaviour list, and the gRPC statements of earlier areas).

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, client, grpc_list, grpc_register, grpc_subscribe, host, instance_body, list,
    listed_hosts, node, register, secs, service_body, sorted_strings, wait_listed,
};
use muster_tests::grpc::SETUP;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Stopwatch, addr, eventually, name};
use serde_json::json;

/// Builds a batch with one instance per `ip:port`. `extra` is appended to each instance's fields.
fn batch(service: &str, hosts: &[(&str, u16)], extra: &str) -> String {
    let to_json = |(ip, port): &(&str, u16)| {
        format!(
            r#"{{"ip":"{ip}","port":{port},"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@{service}","metadata":{{}}{extra}}}"#
        )
    };
    let instances: Vec<_> = hosts.iter().map(to_json).collect();
    let list = instances.join(",");
    service_body(service, &format!(r#","type":"batchRegisterInstance","instances":[{list}]"#))
}

fn healthy_hosts(ip: &str, ports: &[u16]) -> Vec<String> {
    ports.iter().map(|port| format!("{ip}:{port}=true")).collect()
}

#[test]
fn n235_n236_n237_registering_and_removing_echo_their_type() {
    let (client, s, ip) = (client(), name("orders"), addr());
    let send = |kind: &str| client.call("InstanceRequest", &instance_body(kind, &s, &ip, ""));
    let response = send("registerInstance");
    assert_eq!(response.kind, "InstanceResponse");
    assert_eq!(response.text, r#"{"resultCode":200,"errorCode":0,"type":"registerInstance","success":true}"#);
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]));
    assert_eq!(send("deregisterInstance").ok("InstanceResponse")["type"], "deregisterInstance");
    assert!(listed_hosts(node(), &s).is_empty());
    let response = send("nonsense");
    assert_eq!(response.fails("ErrorResponse", 400, 400), "Unsupported request type nonsense");
}

#[test]
fn n238_n239_deregister_removes_the_connections_instance_regardless_of_address() {
    let (client, other, s, ip) = (client(), client(), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    let remove = |client: &Grpc, service: &str| {
        client.call("InstanceRequest", &instance_body("deregisterInstance", service, "127.9.9.9", ""))
    };
    remove(&other, &s).ok("InstanceResponse");
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]));
    remove(&client, &s).ok("InstanceResponse");
    assert!(listed_hosts(node(), &s).is_empty());
    remove(&client, &s).ok("InstanceResponse");
    remove(&client, &name("nobody")).ok("InstanceResponse");
}

#[test]
fn n240_n242_n243_n244_n245_publication_replaces_the_previous_one() {
    let (client, s, ip, other) = (client(), name("orders"), addr(), addr());
    grpc_register(&client, &s, &ip);
    grpc_register(&client, &s, &other);
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&other, &[8080]));
    let send = |hosts: &[(&str, u16)]| client.call("BatchInstanceRequest", &batch(&s, hosts, ""));
    let response = send(&[(&ip, 1), (&ip, 2), (&ip, 3)]);
    assert_eq!(
        (response.kind.as_str(), response.text.as_str()),
        (
            "BatchInstanceResponse",
            r#"{"resultCode":200,"errorCode":0,"type":"batchRegisterInstance","success":true}"#
        )
    );
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[1, 2, 3]));
    send(&[(&ip, 2), (&ip, 4)]).ok("BatchInstanceResponse");
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[2, 4]));
    grpc_register(&client, &s, &other);
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&other, &[8080]));
    send(&[]).ok("BatchInstanceResponse");
    assert!(listed_hosts(node(), &s).is_empty());
}

#[test]
fn batch_accepts_only_ephemeral_instances_and_its_own_type() {
    let (client, s, ip) = (client(), name("orders"), addr());
    let persistent = batch(&s, &[(&ip, 1)], "").replace(r#""ephemeral":true"#, r#""ephemeral":false"#);
    client.call("BatchInstanceRequest", &persistent).fails("ErrorResponse", 400, 400);
    let other = batch(&s, &[(&ip, 1)], "").replace("batchRegisterInstance", "x");
    let response = client.call("BatchInstanceRequest", &other);
    assert_eq!(response.fails("ErrorResponse", 400, 400), "Unsupported request type x");
    assert!(listed_hosts(node(), &s).is_empty());
}

#[test]
fn n241_an_ephemeral_instance_is_refused_by_a_persistent_service() {
    let (client, s, ip) = (client(), name("orders"), addr());
    register(node(), &s, &ip, "&ephemeral=false");
    let response = client.call("InstanceRequest", &instance_body("registerInstance", &s, &ip, ""));
    assert_eq!(
        response.fails("ErrorResponse", 400, 400),
        format!(
            "errCode: 400, errMsg: Current service DEFAULT_GROUP@@{s} is persistent service, can't register ephemeral instance. "
        )
    );
}

#[test]
fn n246_n247_a_persistent_instance_outlives_its_connection() {
    let (client, s, ip) = (client(), name("db"), addr());
    let body =
        |kind: &str| instance_body(kind, &s, &ip, "").replace(r#""ephemeral":true"#, r#""ephemeral":false"#);
    let response = client.call("PersistentInstanceRequest", &body("registerInstance"));
    assert_eq!(response.ok("InstanceResponse")["type"], "registerInstance");
    drop(client);
    let again = crate::common::client();
    eventually(SHORT_TIMEOUT, || {
        let clients = sorted_strings(&node().get("/nacos/v2/ns/client/list").data());
        ensure(clients.contains(&format!("{ip}:8080#false")), || format!("{clients:?}"))
    });
    assert_eq!(list(node(), &s, "")["hosts"][0]["ephemeral"], false);
    let response = again.call("PersistentInstanceRequest", &body("deregisterInstance"));
    assert_eq!(response.ok("InstanceResponse")["type"], "deregisterInstance");
    wait_listed(node(), &s, SHORT_TIMEOUT, &[]);
    let response = again.call("PersistentInstanceRequest", &body("x"));
    assert_eq!(response.fails("ErrorResponse", 400, 400), "Unsupported request type x");
}

#[test]
fn n255_n256_query_has_its_own_response_type_and_accepts_both_filter_spellings() {
    let (one, other, s) = (client(), client(), name("orders"));
    let (unhealthy, healthy_ip) = (addr(), addr());
    grpc_register(&one, &s, &healthy_ip);
    let body = instance_body("registerInstance", &s, &unhealthy, "")
        .replace(r#""healthy":true"#, r#""healthy":false"#);
    other.call("InstanceRequest", &body).ok("InstanceResponse");
    let all = [format!("{unhealthy}:8080=false"), format!("{healthy_ip}:8080=true")];
    assert_eq!(grpc_list(&one, &s, r#","cluster":"","healthyOnly":false,"udpPort":0"#), all);
    assert_eq!(grpc_list(&one, &s, r#","cluster":"","healthyOnly":true"#), all[1..]);
    assert_eq!(grpc_list(&one, &s, r#","cluster":"DEFAULT","healthOnly":true"#), all[1..]);
    assert_eq!(grpc_list(&one, &s, r#","cluster":"OTHER""#), [""; 0]);
    assert_eq!(grpc_list(&one, &name("nobody"), ""), [""; 0]);
}

#[test]
fn n017_n022_n024_list_is_complete_with_ungrouped_name_and_no_nulls() {
    let (client, s, ip) = (client(), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    let query = client.call("ServiceQueryRequest", &service_body(&s, r#","cluster":"DEFAULT""#));
    let subscribe = service_body(&s, r#","subscribe":true,"clusters":"DEFAULT""#);
    let subscribe = client.call("SubscribeServiceRequest", &subscribe);
    let push = client.wait_for(SHORT_TIMEOUT, |message| message.kind == "NotifySubscriberRequest");
    // The test client checks every received message for nulls.
    for message in [query, subscribe, push] {
        let info = &message.json["serviceInfo"];
        assert_eq!((&info["name"], &info["groupName"]), (&json!(s), &json!("DEFAULT_GROUP")), "{message:?}");
        assert_eq!((&info["clusters"], &info["checksum"]), (&json!("DEFAULT"), &json!("")), "{message:?}");
        assert!(info["cacheMillis"].is_u64() && info["lastRefTime"].is_u64(), "{message:?}");
        assert_eq!(info["reachProtectionThreshold"], false, "{message:?}");
        let host = &info["hosts"][0];
        assert_eq!(
            (&host["ip"], &host["port"], &host["weight"], &host["metadata"]),
            (&json!(ip), &json!(8080), &json!(1.0), &json!({}))
        );
        let flags = (&host["healthy"], &host["enabled"], &host["ephemeral"]);
        assert_eq!(flags, (&json!(true), &json!(true), &json!(true)), "{message:?}");
    }
}

#[test]
fn n011_an_instance_id_of_the_client_is_returned_unchanged() {
    let (client, s, ip) = (client(), name("orders"), addr());
    let custom = instance_body("registerInstance", &s, &ip, r#","instanceId":"my own id""#);
    client.call("InstanceRequest", &custom).ok("InstanceResponse");
    assert_eq!(host(node(), &s)["instanceId"], "my own id");
    let blank = instance_body("registerInstance", &s, &ip, r#","instanceId":" ""#);
    client.call("InstanceRequest", &blank).ok("InstanceResponse");
    assert_eq!(host(node(), &s)["instanceId"], format!("{ip}#8080#DEFAULT#DEFAULT_GROUP@@{s}"));
}

#[test]
fn n050_invalid_parameter_error_uses_the_requests_response_type() {
    let client = client();
    let long = "n".repeat(65);
    for (kind, response, extra) in [
        (
            "InstanceRequest",
            "InstanceResponse",
            r#","type":"registerInstance","instance":{"ip":"127.0.0.1","port":1}"#,
        ),
        (
            "BatchInstanceRequest",
            "BatchInstanceResponse",
            r#","type":"batchRegisterInstance","instances":[]"#,
        ),
        ("SubscribeServiceRequest", "SubscribeServiceResponse", r#","subscribe":true,"clusters":"""#),
        ("ServiceQueryRequest", "QueryServiceResponse", ""),
        ("ServiceListRequest", "ServiceListResponse", r#","pageNo":1,"pageSize":10"#),
    ] {
        let body = service_body("orders", extra)
            .replace(r#""namespace":"public""#, &format!(r#""namespace":"{long}""#));
        let reply = client.call(kind, &body);
        let text = reply.fails(response, 500, 400);
        assert!(text.starts_with("Param check invalid:"), "{text}");
    }
}

#[test]
fn missing_null_and_stringified_fields_are_accepted() {
    let (client, s, ip) = (client(), name("orders"), addr());
    // Only a grouped name, and numbers as strings.
    let body = format!(
        r#"{{"requestId":null,"namespace":null,"groupName":"","serviceName":"G@@{s}","type":"registerInstance","instance":{{"instanceId":null,"ip":"{ip}","port":"8080","weight":null,"healthy":null,"enabled":null,"ephemeral":null,"clusterName":null,"metadata":null}}}}"#
    );
    client.call("InstanceRequest", &body).ok("InstanceResponse");
    let info = node().get(format!("/nacos/v1/ns/instance/list?serviceName=G%40%40{s}")).json();
    let host = &info["hosts"][0];
    assert_eq!(
        (&host["ip"], &host["port"], &host["weight"]),
        (&json!(ip), &json!(8080), &json!(1.0)),
        "{info}"
    );
    assert_eq!((&host["clusterName"], &host["enabled"]), (&json!("DEFAULT"), &json!(true)), "{info}");
    let missing = service_body(&s, r#","type":"registerInstance""#);
    client.call("InstanceRequest", &missing).fails("ErrorResponse", 400, 400);
    let negative =
        instance_body("registerInstance", &s, &ip, "").replace(r#""weight":1.0"#, r#""weight":-3"#);
    client.call("InstanceRequest", &negative).ok("InstanceResponse");
    assert_eq!(crate::common::host(node(), &s)["weight"], 0.0);
}

#[test]
fn n103_an_instance_needs_no_beats_while_its_connection_lives() {
    let (client, s, ip) = (client(), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    let clock = Stopwatch::start();
    while clock.elapsed() < secs(33.0) {
        client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
        assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]), "after {:?}", clock.elapsed());
        muster_tests::wait::pause(secs(1.0));
    }
}

#[test]
fn n126_n268_one_host_of_two_clients_appears_once_and_redo_leaves_one_copy() {
    let (old_client, s, ip) = (client(), name("orders"), addr());
    grpc_register(&old_client, &s, &ip);
    // The same application reconnects before its old connection has closed.
    let next = client();
    grpc_register(&next, &s, &ip);
    grpc_subscribe(&next, &s);
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]));
    assert_eq!(grpc_list(&next, &s, ""), healthy_hosts(&ip, &[8080]));
    drop(old_client);
    eventually(SHORT_TIMEOUT, || {
        let publishers =
            node().get(format!("/nacos/v3/admin/ns/client/service/publisher/list?serviceName={s}")).data();
        ensure(publishers.as_array().map(Vec::len) == Some(1), || publishers.to_string())
    });
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]));
    // Register it once more over HTTP.
    register(node(), &s, &ip, LONG_LIVED);
    assert_eq!(listed_hosts(node(), &s), healthy_hosts(&ip, &[8080]));
}

#[test]
fn n146_a_subscriber_is_listed_with_port_0_and_its_version() {
    let (client, s) = (client(), name("orders"));
    grpc_subscribe(&client, &s);
    let path = format!("/nacos/v1/ns/service/subscribers?serviceName={s}&pageNo=1&pageSize=10");
    let subscribers = node().get(path).json();
    assert_eq!(subscribers["count"], 1, "{subscribers}");
    let subscriber = &subscribers["subscribers"][0];
    assert_eq!((&subscriber["ip"], &subscriber["port"]), (&json!("127.0.0.1"), &json!(0)), "{subscriber}");
    assert_eq!(
        (&subscriber["agent"], &subscriber["app"]),
        (&json!("Nacos-Go-Client:v2.3.5"), &json!("orders-app")),
        "{subscriber}"
    );
}

#[test]
fn n257_n258_service_list_returns_ungrouped_names_of_one_group() {
    let client = client();
    let (namespace_id, prefix) = (name("space"), name("s"));
    for (group, index) in [("A", 0), ("A", 1), ("A", 2), ("B", 3)] {
        let body = instance_body("registerInstance", &format!("{prefix}-{index}"), &addr(), "")
            .replace(r#""namespace":"public""#, &format!(r#""namespace":"{namespace_id}""#))
            .replace(r#""groupName":"DEFAULT_GROUP""#, &format!(r#""groupName":"{group}""#));
        client.call("InstanceRequest", &body).ok("InstanceResponse");
    }
    let page = |namespace: &str, group: &str, number: u32, size: u32| {
        let body = format!(
            r#"{{"headers":{{}},"namespace":"{namespace}","serviceName":"","groupName":"{group}","pageNo":{number},"pageSize":{size},"selector":"","module":"naming"}}"#
        );
        let response = client.call("ServiceListRequest", &body);
        response.ok("ServiceListResponse").clone()
    };
    let all = page(&namespace_id, "A", 1, 10);
    assert_eq!(all["count"], 3, "{all}");
    assert_eq!(sorted_strings(&all["serviceNames"]), [0, 1, 2].map(|index| format!("{prefix}-{index}")));
    let (first, second) = (page(&namespace_id, "A", 1, 2), page(&namespace_id, "A", 2, 2));
    assert_eq!((&first["count"], &second["count"]), (&json!(3), &json!(3)));
    let lengths = [&first, &second, &page(&namespace_id, "A", 3, 2)]
        .map(|page| sorted_strings(&page["serviceNames"]).len());
    assert_eq!(lengths, [2, 1, 0]);
    for empty_page in [page(&name("no-space"), "A", 1, 10), page(&namespace_id, "C", 1, 10)] {
        assert_eq!((&empty_page["count"], &empty_page["serviceNames"]), (&json!(0), &json!([])));
    }
}

#[test]
fn http_and_grpc_clients_see_each_other() {
    let (client, s) = (client(), name("orders"));
    let (grpc_ip, http_ip) = (addr(), addr());
    grpc_subscribe(&client, &s);
    register(node(), &s, &http_ip, LONG_LIVED);
    grpc_register(&client, &s, &grpc_ip);
    let both = [format!("{grpc_ip}:8080=true"), format!("{http_ip}:8080=true")];
    assert_eq!(listed_hosts(node(), &s), both);
    assert_eq!(grpc_list(&client, &s, ""), both);
    client.wait_push(SHORT_TIMEOUT, &s, &[&both[0], &both[1]]);
}

#[test]
fn n160_connection_is_listed_as_a_client() {
    let client = Grpc::connect(node().grpc()).set_up(SETUP);
    let id = client.call("ServerCheckRequest", "{}").json["connectionId"].clone();
    let clients = node().get("/nacos/v2/ns/client/list").data();
    assert!(clients.as_array().is_some_and(|all| all.contains(&id)), "{clients}");
    node().get(format!("/nacos/v2/ns/client?clientId={}", id.as_str().unwrap_or_default())).data();
}
