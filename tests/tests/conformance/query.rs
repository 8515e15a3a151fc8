//! Query results: protection, selectors and pushes.

use crate::common::{SHORT_TIMEOUT, admin_list, hosts, list, node, register, secs};
use muster_tests::udp::{JAVA_1_AGENT, Subscriber};
use muster_tests::{Config, Node, addr, encode, name};
use serde_json::{Value, json};

/// Creates an ephemeral service with stored metadata.
fn create(threshold: &str) -> String {
    let s = name("orders");
    let query = format!("serviceName={s}&ephemeral=true&protectThreshold={threshold}");
    assert_eq!(node().post(format!("/nacos/v2/ns/service?{query}")).data(), "ok");
    s
}

/// Registers one instance per flag: healthy or not.
fn register_instances(service: &str, health: &[bool]) -> Vec<String> {
    let register_instance = |healthy: &bool| {
        let ip = addr();
        register(node(), service, &ip, &format!("&healthy={healthy}"));
        ip
    };
    health.iter().map(register_instance).collect()
}

fn health_flags(list: &Value) -> Vec<bool> {
    let hosts = list["hosts"].as_array().cloned().unwrap_or_default();
    let mut all: Vec<_> = hosts.iter().map(|h| h["healthy"] == true).collect();
    all.sort_unstable();
    all
}

fn is_protected(list: &Value) -> bool {
    assert!(list["reachProtectionThreshold"].is_boolean(), "{list}");
    list["reachProtectionThreshold"] == true
}

#[test]
fn n108_n109_protection_starts_at_the_threshold() {
    let s = create("0.5");
    register_instances(&s, &[true, false]);
    let actual = list(node(), &s, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![true, true], true), "{actual}");
    // The 1.x alias has the same value.
    assert!(actual["hosts"].as_array().is_some_and(|a| a.iter().all(|h| h["valid"] == true)), "{actual}");
    register_instances(&s, &[true]);
    let actual = list(node(), &s, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![false, true, true], false), "{actual}");
}

#[test]
fn n110_n111_n112_n113_protection_needs_stored_metadata_and_hosts() {
    let s = create("0");
    assert!(!is_protected(&list(node(), &s, "")), "an empty service");
    register_instances(&s, &[false, false]);
    let actual = list(node(), &s, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![true, true], true), "{actual}");
    register_instances(&s, &[true]);
    assert!(!is_protected(&list(node(), &s, "")));
    // N111: a service without stored metadata is never protected.
    let plain = name("orders");
    register_instances(&plain, &[false, false]);
    let actual = list(node(), &plain, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![false, false], false), "{actual}");
    // N113: a negative threshold behaves like 0.
    let negative = create("0.5");
    register_instances(&negative, &[false]);
    node().put(format!("/nacos/v1/ns/service?serviceName={negative}&protectThreshold=-1")).ok();
    let actual = list(node(), &negative, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![true], true), "{actual}");
    register_instances(&negative, &[true]);
    assert!(!is_protected(&list(node(), &negative, "")));
}

#[test]
fn n114_healthy_only_is_not_protected_below_1() {
    let s = create("0.5");
    let ips = register_instances(&s, &[true, false]);
    let actual = list(node(), &s, "&healthyOnly=true");
    assert_eq!(
        (hosts(&actual), is_protected(&actual)),
        (vec![format!("{}:8080=true", ips[0])], false),
        "{actual}"
    );
}

#[test]
fn n115_n116_protection_applies_after_filtering() {
    let s = create("0.5");
    register(node(), &s, &addr(), "&clusterName=A");
    register(node(), &s, &addr(), "&clusterName=B&healthy=false");
    let (a, b) = (list(node(), &s, "&clusters=A"), list(node(), &s, "&clusters=B"));
    assert_eq!((health_flags(&a), is_protected(&a)), (vec![true], false), "{a}");
    assert_eq!((health_flags(&b), is_protected(&b)), (vec![true], true), "{b}");
    // N116: with the disabled ones, one of three would be below the threshold
    let s = create("0.5");
    register_instances(&s, &[true]);
    register(node(), &s, &addr(), "&enabled=false&healthy=false");
    register(node(), &s, &addr(), "&enabled=false&healthy=false");
    let actual = list(node(), &s, "");
    assert_eq!((health_flags(&actual), is_protected(&actual)), (vec![true], false), "{actual}");
}

#[test]
fn n117_protection_does_not_change_actual_health() {
    let s = create("0.8");
    let ips = register_instances(&s, &[true, false]);
    assert!(is_protected(&list(node(), &s, "")));
    let real = admin_list(node(), &s);
    assert_eq!(
        hosts(&json!({"hosts": real})),
        [format!("{}:8080=true", ips[0]), format!("{}:8080=false", ips[1])]
    );
}

#[test]
fn n118_n120_pushes_carry_unhealthy_but_not_disabled_hosts() {
    let s = name("orders");
    let subscriber = Subscriber::subscribe(node(), &s, JAVA_1_AGENT, "");
    let unhealthy = register_instances(&s, &[false]).remove(0);
    register(node(), &s, &addr(), "&enabled=false");
    let healthy_ip = register_instances(&s, &[true]).remove(0);
    let mut expected = [format!("{unhealthy}:8080=false"), format!("{healthy_ip}:8080=true")];
    expected.sort();
    let push = subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() > 1);
    assert_eq!(push.hosts(), expected);
    assert_eq!(push.data["reachProtectionThreshold"], false);
}

#[test]
fn n119_pushes_are_protected_like_queries() {
    let s = create("0.5");
    let subscriber = Subscriber::subscribe(node(), &s, JAVA_1_AGENT, "");
    register_instances(&s, &[true, false]);
    let push = subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 2);
    assert_eq!(
        (health_flags(&push.data), is_protected(&push.data)),
        (vec![true, true], true),
        "{:?}",
        push.data
    );
}

#[test]
fn n121_pushes_contain_only_the_subscribed_clusters() {
    let s = name("orders");
    let subscriber = Subscriber::subscribe(node(), &s, JAVA_1_AGENT, "&clusters=A,B");
    let (a, c) = (addr(), addr());
    register(node(), &s, &c, "&clusterName=C");
    register(node(), &s, &a, "&clusterName=A");
    let push = subscriber.wait_for(SHORT_TIMEOUT, |p| !p.hosts().is_empty());
    assert_eq!((push.hosts(), &push.data["clusters"]), (vec![format!("{a}:8080=true")], &json!("A,B")));
    register(node(), &s, &addr(), "&clusterName=C");
    while let Some(push) = subscriber.receive(secs(2.0)) {
        subscriber.acknowledge(&push);
        assert_eq!(push.hosts(), [format!("{a}:8080=true")]);
    }
}

#[test]
fn n122_a_label_selector_without_labels_filters_nothing() {
    let s = name("orders");
    let selector = encode(r#"{"type":"label","expression":"CONSUMER.label.zone = PROVIDER.label.zone"}"#);
    let query = format!("serviceName={s}&ephemeral=true&selector={selector}");
    assert_eq!(node().post(format!("/nacos/v2/ns/service?{query}")).data(), "ok");
    register_instances(&s, &[true, true]);
    assert_eq!(list(node(), &s, "")["hosts"].as_array().map(Vec::len), Some(2));
    let detail = node().get(format!("/nacos/v1/ns/service?serviceName={s}")).json();
    assert_eq!(detail["selector"]["type"], "label", "{detail}");
}

#[test]
fn n123_n124_bad_selectors_are_refused() {
    let create = |selector: &str| {
        let selector = encode(selector);
        node().post(format!("/nacos/v1/ns/service?serviceName={}&selector={selector}", name("orders")))
    };
    create(r#"{"type":"colour"}"#).has(400, "not match any type of selector!");
    create(r#"{"type":"label","expression":"CONSUMER.zone > 3"}"#).has(400, "parse expression failed!");
    let selector = encode(r#"{"type":"label","expression":"nonsense"}"#);
    let reply =
        node().post(format!("/nacos/v2/ns/service?serviceName={}&selector={selector}", name("orders")));
    reply.failure(400, 21006, "selector error");
    create(r#"{"type":"none"}"#).ok();
}

#[test]
fn n125_selector_types() {
    let v1 = node().get("/nacos/v1/ns/service/selector/types").json();
    let v3 = node().get("/nacos/v3/admin/ns/service/selector/types").data();
    for types in [&v1["data"], &v3] {
        assert_eq!(crate::common::sorted_strings(types), ["label", "none"]);
    }
    assert_eq!(v1["code"], 200);
}

/// Muster's own modes: `strict` protects only below the threshold and never for 0, `off` never.
#[test]
fn protection_can_be_strict_or_off() {
    let start = |mode: &str| Node::with(Config::new().text("naming", "protection", mode));
    for (node, mode) in [(start("strict"), "strict"), (start("off"), "off")] {
        let create = |s: &str, threshold: &str, health: &[bool]| {
            let query = format!("serviceName={s}&ephemeral=true&protectThreshold={threshold}");
            node.post(format!("/nacos/v2/ns/service?{query}")).data();
            for healthy in health {
                register(&node, s, &addr(), &format!("&healthy={healthy}"));
            }
            let actual = list(&node, s, "");
            (health_flags(&actual), is_protected(&actual))
        };
        assert_eq!(create("zero", "0", &[false]), (vec![false], false), "{mode}");
        assert_eq!(create("equal", "0.5", &[false, true]), (vec![false, true], false), "{mode}");
        let below = create("below", "0.6", &[false, true]);
        let expected = if mode == "strict" { (vec![true, true], true) } else { (vec![false, true], false) };
        assert_eq!(below, expected, "{mode}");
    }
}
