//! The v1 instance API.

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, admin_list, deregister, grpc_register, grpc_subscribe, host, list,
    listed_hosts, node, register, secs, set_switch, wait_listed,
};
use muster_tests::grpc::SETUP;
use muster_tests::{Config, Grpc, Node, Request, Stopwatch, addr, encode, name};
use serde_json::json;

#[test]
fn n055_register_returns_exactly_ok() {
    let reply = node().post(format!("/nacos/v1/ns/instance?serviceName={}&ip={}&port=1", name("s"), addr()));
    reply.ok();
    let kind = reply.header("content-type").unwrap_or_default().to_ascii_lowercase();
    assert!(kind.starts_with("text/plain"), "{kind}");
}

#[test]
fn n056_parameters_come_in_query_or_form_or_both() {
    let s = name("orders");
    let (a, b, c, d) = (addr(), addr(), addr(), addr());
    node().post(format!("/nacos/v1/ns/instance?serviceName={s}&ip={a}&port=8080")).ok();
    let form = format!("serviceName={s}&ip={b}&port=8080");
    node().send(&Request::new("POST", "/nacos/v1/ns/instance").form(form)).ok();
    let split = Request::new("POST", format!("/nacos/v1/ns/instance?serviceName={s}"));
    node().send(&split.form(format!("ip={c}&port=8080"))).ok();
    // A value in the query takes precedence.
    let twice = Request::new("POST", format!("/nacos/v1/ns/instance?serviceName={s}&ip={d}"));
    node().send(&twice.form("ip=127.9.9.9&port=8080")).ok();
    let mut expected = [a, b, c, d].map(|ip| format!("{ip}:8080=true"));
    expected.sort();
    assert_eq!(listed_hosts(node(), &s), expected);
    for method in ["PUT", "DELETE"] {
        let form = format!("serviceName={s}&ip={}&port=8080", expected[0].split(':').next().unwrap_or("?"));
        node().send(&Request::new(method, "/nacos/v1/ns/instance").form(form)).ok();
    }
    assert_eq!(listed_hosts(node(), &s), &expected[1..]);
}

#[test]
fn n057_n058_n059_spellings_of_enabled_and_cluster() {
    let s = name("orders");
    let (python, old, both) = (addr(), addr(), addr());
    register(node(), &s, &python, "&enabled=False");
    register(node(), &s, &old, "&enable=false");
    register(node(), &s, &both, "&enabled=True&enable=false&cluster=C1");
    assert_eq!(listed_hosts(node(), &s), [format!("{both}:8080=true")]);
    assert_eq!(host(node(), &s)["clusterName"], "C1");
    let all = admin_list(node(), &s);
    let is_disabled =
        |ip: &str| all.as_array().is_some_and(|a| a.iter().any(|h| h["ip"] == ip && h["enabled"] == false));
    assert!(is_disabled(&python) && is_disabled(&old), "{all}");
}

#[test]
fn n060_ephemeral_follows_the_switch() {
    let node = Node::start();
    register(&node, "first", &addr(), "");
    assert_eq!(host(&node, "first")["ephemeral"], true);
    set_switch(&node, "defaultInstanceEphemeral", "false");
    register(&node, "second", &addr(), "");
    assert_eq!(host(&node, "second")["ephemeral"], false);
}

#[test]
fn n061_n062_registering_again_replaces_and_moves() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "&weight=2&metadata=a%3D1");
    register(node(), &s, &ip, "&weight=3&metadata=b%3D2");
    let actual = host(node(), &s);
    assert_eq!((&actual["weight"], &actual["metadata"]), (&json!(3.0), &json!({"b": "2"})));
    register(node(), &s, &ip, "&clusterName=C2");
    let moved = host(node(), &s);
    assert_eq!((&moved["clusterName"], &moved["weight"]), (&json!("C2"), &json!(1.0)));
}

#[test]
fn n063_n064_deregister_is_idempotent_and_needs_the_ephemeral_flag() {
    let (s, ip) = (name("db"), addr());
    deregister(node(), &s, &ip, "");
    register(node(), &s, &ip, "&ephemeral=false");
    deregister(node(), &s, &ip, "");
    assert_eq!(list(node(), &s, "")["hosts"][0]["ip"], ip);
    deregister(node(), &s, &ip, "&ephemeral=false");
    assert!(listed_hosts(node(), &s).is_empty());
}

#[test]
fn n065_n066_a_service_is_ephemeral_or_persistent() {
    let (s, t) = (name("db"), name("orders"));
    let register_in = |s: &str, extra: &str| {
        node().post(format!("/nacos/v1/ns/instance?serviceName={s}&ip={}&port=1{extra}", addr()))
    };
    node().post(format!("/nacos/v1/ns/service?serviceName={s}")).ok();
    let refused = format!(
        "Current service DEFAULT_GROUP@@{s} is persistent service, can't register ephemeral instance."
    );
    register_in(&s, "").has(400, &refused);
    register_in(&t, "").ok();
    let refused = format!(
        "Current service DEFAULT_GROUP@@{t} is ephemeral service, can't register persistent instance."
    );
    register_in(&t, "&ephemeral=false").has(400, &refused);
}

#[test]
fn n067_updating_in_an_unknown_service_is_refused() {
    let s = name("nobody");
    let reply = node().put(format!("/nacos/v1/ns/instance?serviceName={s}&ip={}&port=1&weight=2", addr()));
    reply.has(400, "service not found, namespace: public, service: ");
    reply.has(400, &s);
}

#[test]
fn n068_n069_an_operators_weight_and_enabled_survive_registration() {
    let (s, ip) = (name("orders"), addr());
    let put =
        |extra: &str| node().put(format!("/nacos/v1/ns/instance?serviceName={s}&ip={ip}&port=8080{extra}"));
    register(node(), &s, &ip, "");
    put("&weight=5").ok();
    assert_eq!(host(node(), &s)["weight"], 5.0);
    register(node(), &s, &ip, "&weight=1");
    assert_eq!(host(node(), &s)["weight"], 5.0);
    put("&weight=5&enabled=false").ok();
    assert!(listed_hosts(node(), &s).is_empty());
    register(node(), &s, &ip, "&enabled=true");
    assert!(listed_hosts(node(), &s).is_empty());
    put("&enabled=true").ok();
    // PUT replaces the whole overlay, so the weight returns to its default.
    assert_eq!(host(node(), &s)["weight"], 1.0);
}

#[test]
fn n070_n071_n072_patch_changes_only_the_given_fields() {
    let (s, ip) = (name("orders"), addr());
    let patch =
        |extra: &str| node().patch(format!("/nacos/v1/ns/instance?serviceName={s}&ip={ip}&port=8080{extra}"));
    register(node(), &s, &ip, "&metadata=own%3D1");
    patch("&metadata=a%3D1").ok();
    patch("&weight=7").ok();
    let actual = host(node(), &s);
    assert_eq!((&actual["weight"], &actual["enabled"]), (&json!(7.0), &json!(true)));
    assert_eq!(actual["metadata"], json!({"own": "1", "a": "1"}));
    // N071: a new map replaces the operator's, the client's own keys stay
    patch("&metadata=b%3D2").ok();
    assert_eq!(host(node(), &s)["metadata"], json!({"own": "1", "b": "2"}));
    // N072: `healthy` cannot be patched.
    patch("&healthy=false").ok();
    assert_eq!(host(node(), &s)["healthy"], true);
    patch("&enabled=false").ok();
    assert!(listed_hosts(node(), &s).is_empty());
    let hidden = admin_list(node(), &s)[0].clone();
    assert_eq!((&hidden["weight"], &hidden["metadata"]), (&json!(7.0), &json!({"own": "1", "b": "2"})));
}

#[test]
fn n073_n075_n076_unknown_instances_have_two_error_messages() {
    let (s, ip) = (name("orders"), addr());
    let query = |cluster: &str| format!("serviceName={s}&ip={ip}&port=8080&clusterName={cluster}");
    let empty = format!("no ips found for cluster C1 in service DEFAULT_GROUP@@{s}");
    node().get(format!("/nacos/v1/ns/instance?{}", query("C1"))).is(404, &empty);
    node().patch(format!("/nacos/v1/ns/instance?{}&weight=2", query("C1"))).is(404, &empty);
    register(node(), &s, &ip, "&clusterName=C1");
    node().get(format!("/nacos/v1/ns/instance?{}", query("C2"))).is(404, "no matched ip found!");
    node().patch(format!("/nacos/v1/ns/instance?{}&weight=2", query("C2"))).is(404, "no matched ip found!");
}

#[test]
fn n074_instance_detail() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "&groupName=G&clusterName=C1&metadata=a%3D1&weight=2");
    let query = format!("serviceName={s}&groupName=G&ip={ip}&port=8080&clusterName=C1");
    assert_eq!(
        node().get(format!("/nacos/v1/ns/instance?{query}")).json(),
        json!({
            "service": format!("G@@{s}"), "ip": ip, "port": 8080, "clusterName": "C1", "weight": 2.0,
            "healthy": true, "instanceId": format!("{ip}#8080#C1#G@@{s}"), "metadata": {"a": "1"},
        })
    );
}

#[test]
fn n077_an_unknown_service_is_an_empty_list() {
    let s = name("nobody");
    let list = list(node(), &s, "&clusters=A");
    assert_eq!((&list["hosts"], &list["name"]), (&json!([]), &json!(format!("DEFAULT_GROUP@@{s}"))));
    assert_eq!((&list["clusters"], &list["cacheMillis"]), (&json!("A"), &json!(10000)));
    // A query does not create the service.
    node().get(format!("/nacos/v1/ns/service?serviceName={s}")).has(400, "service not found");
}

#[test]
fn n078_n079_clusters_are_chosen_by_exact_name() {
    let s = name("orders");
    let ips = ["A", "B", "C"].map(|cluster| {
        let ip = addr();
        register(node(), &s, &ip, &format!("&clusterName={cluster}"));
        format!("{ip}:8080=true")
    });
    let hosts_in = |clusters: &str| crate::common::hosts(&list(node(), &s, &format!("&clusters={clusters}")));
    assert_eq!(hosts_in("A,B"), [ips[0].clone(), ips[1].clone()]);
    assert_eq!(hosts_in(""), ips);
    assert!(hosts_in("a").is_empty() && hosts_in("AB").is_empty());
}

#[test]
fn n080_n081_unhealthy_hosts_are_dropped_on_request_and_disabled_ones_always() {
    let s = name("orders");
    let (healthy_ip, unhealthy, disabled) = (addr(), addr(), addr());
    register(node(), &s, &healthy_ip, "");
    register(node(), &s, &unhealthy, "&healthy=false");
    register(node(), &s, &disabled, "&enabled=false");
    assert_eq!(
        listed_hosts(node(), &s),
        [format!("{healthy_ip}:8080=true"), format!("{unhealthy}:8080=false")]
    );
    for yes in ["true", "True"] {
        let list = list(node(), &s, &format!("&healthyOnly={yes}"));
        assert_eq!(crate::common::hosts(&list), [format!("{healthy_ip}:8080=true")]);
    }
}

#[test]
fn n082_n083_n084_batch_metadata() {
    let (s, a, b) = (name("orders"), addr(), addr());
    let batch = |method: &str, metadata: &str, extra: &str| {
        let query = format!("serviceName={s}&metadata={}{extra}", encode(metadata));
        node().send(&Request::new(method, format!("/nacos/v1/ns/instance/metadata/batch?{query}"))).json()
    };
    register(node(), &s, &a, "&metadata=own%3D1");
    register(node(), &s, &b, "&clusterName=C2");
    let (ea, eb) = (format!("{a}:8080:unknown:DEFAULT:ephemeral"), format!("{b}:8080:unknown:C2:ephemeral"));
    let all = batch("PUT", r#"{"k":"v"}"#, "");
    assert_eq!(crate::common::sorted_strings(&all["updated"]), [ea.clone(), eb.clone()]);
    // N083: unknown instances are skipped
    let subset = json!([
        {"ip": b, "port": 8080, "ephemeral": true, "clusterName": "C2"},
        {"ip": "127.9.9.9", "port": 1, "ephemeral": true, "clusterName": "DEFAULT"},
    ]);
    let subset = format!("&consistencyType=ephemeral&instances={}", encode(&subset.to_string()));
    assert_eq!(batch("PUT", r#"{"k2":"v2"}"#, &subset), json!({"updated": [eb]}));
    let metadata = |ip: &str| {
        let list = list(node(), &s, "");
        let found = list["hosts"].as_array().and_then(|a| a.iter().find(|h| h["ip"] == ip)).cloned();
        found.unwrap_or_default()["metadata"].clone()
    };
    assert_eq!(metadata(&a), json!({"own": "1", "k": "v"}));
    assert_eq!(metadata(&b), json!({"k": "v", "k2": "v2"}));
    // N084: the client's own keys cannot be deleted
    batch("DELETE", r#"{"k":"","own":""}"#, "");
    assert_eq!(metadata(&a), json!({"own": "1"}));
    assert_eq!(metadata(&b), json!({"k2": "v2"}));
}

#[test]
fn n085_statuses() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "&groupName=G");
    let key = encode(&format!("public##G@@{s}"));
    let reply = node().get(format!("/nacos/v1/ns/instance/statuses?key={key}"));
    assert_eq!(reply.json(), json!({"ips": [format!("{ip}:8080_true")]}));
}

/// Registers an instance over gRPC, sets `overrides`, and loses the connection. Unlike in Nacos, a deregistration would end them.
fn override_and_lose(node: &Node, service: &str, ip: &str, overrides: &str) {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    grpc_register(&client, service, ip);
    node.put(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port=8080&{overrides}")).ok();
}

/// Uses Nacos's default of 60 s. A second instance keeps the service from becoming empty.
#[test]
fn n086_n087_an_overlay_outlives_its_instance_by_60_seconds() {
    let s = name("orders");
    let (quick, late, permanent) = (addr(), addr(), addr());
    register(node(), &s, &permanent, LONG_LIVED);
    for ip in [&quick, &late] {
        override_and_lose(node(), &s, ip, "weight=5");
    }
    let clock = Stopwatch::start();
    wait_listed(node(), &s, SHORT_TIMEOUT, &[&format!("{permanent}:8080=true")]);
    let weight = |ip: &str| {
        register(node(), &s, ip, LONG_LIVED);
        let list = list(node(), &s, "");
        let found = list["hosts"].as_array().and_then(|a| a.iter().find(|h| h["ip"] == ip)).cloned();
        found.unwrap_or_default()["weight"].clone()
    };
    clock.sleep_until(secs(50.0));
    assert_eq!(weight(&quick), 5.0);
    clock.sleep_until(secs(72.0));
    assert_eq!(weight(&late), 1.0);
    // The instance that returned in time keeps its overlay permanently.
    assert_eq!(weight(&quick), 5.0);
}

/// Changes to a service with subscribers reach the snapshot by a different code path.
#[test]
fn n087_restarted_instance_with_a_subscriber_stays_disabled() {
    let (s, ip) = (name("orders"), addr());
    override_and_lose(node(), &s, &ip, "enabled=false");
    let (clock, subscriber) = (Stopwatch::start(), crate::common::client());
    grpc_subscribe(&subscriber, &s);
    register(node(), &s, &ip, LONG_LIVED);
    clock.sleep_until(secs(72.0));
    let listed = listed_hosts(node(), &s);
    assert!(listed.is_empty(), "lost [enabled=false] of {listed:?}");
}

/// Uses a shorter expiry to show that the setting is applied.
#[test]
fn n086_overlay_expiry_is_configurable() {
    let node = Node::with(Config::new().text("naming", "metadata-expiry", "1s"));
    let (s, ip, permanent) = (name("orders"), addr(), addr());
    register(&node, &s, &permanent, LONG_LIVED);
    override_and_lose(&node, &s, &ip, "weight=5");
    Stopwatch::start().sleep_until(secs(8.0));
    register(&node, &s, &ip, LONG_LIVED);
    let list = list(&node, &s, "");
    let weights: Vec<_> =
        list["hosts"].as_array().into_iter().flatten().map(|h| h["weight"].to_string()).collect();
    assert_eq!(weights, ["1.0", "1.0"]);
}
