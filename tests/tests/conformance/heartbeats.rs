//! Heartbeats and instance expiry.

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, TIMER_DEADLINE, beat, grpc_register, host, listed_hosts, node, register, secs,
    set_switch, sorted_strings, wait_listed,
};
use muster_tests::grpc::SETUP;
use muster_tests::udp::Subscriber;
use muster_tests::wait::ensure;
use muster_tests::{
    Config, Grpc, Node, Request, Stopwatch, addr, assert_not_before, encode, eventually, name, never,
};
use serde_json::{Value, json};

#[track_caller]
fn full_beat(node: &Node, service: &str, beat: &Value, extra: &str) -> Value {
    let beat = encode(&beat.to_string());
    node.put(format!("/nacos/v1/ns/instance/beat?serviceName={service}&beat={beat}{extra}")).json()
}

#[test]
fn n088_heartbeat_returns_the_interval() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "");
    let expected = json!({"clientBeatInterval": 5000, "code": 10200, "lightBeatEnabled": true});
    assert_eq!(beat(node(), &s, &ip), expected);
    let full = json!({"cluster": "DEFAULT", "ip": ip, "port": 8080, "serviceName": format!("DEFAULT_GROUP@@{s}"),
        "weight": 1.0, "metadata": {}, "ephemeral": true, "scheduled": false, "period": 5000, "stopped": false});
    assert_eq!(full_beat(node(), &s, &full, ""), expected);
    // The heartbeat in the body, as the Java client sends it.
    let query = format!("serviceName={s}&clusterName=DEFAULT&ip={ip}&port=8080");
    let form = Request::new("PUT", format!("/nacos/v1/ns/instance/beat?{query}"));
    let reply = node().send(&form.form(format!("beat={}", encode(&full.to_string()))));
    assert_eq!(reply.json(), expected);
}

#[test]
fn n089_a_full_beat_registers() {
    let (s, ip) = (name("orders"), addr());
    let full = json!({"cluster": "C1", "ip": ip, "port": "8080", "weight": 2, "metadata": {"a": "b"}});
    assert_eq!(full_beat(node(), &s, &full, "")["code"], 10200);
    let host = host(node(), &s);
    assert_eq!((&host["clusterName"], &host["weight"]), (&json!("C1"), &json!(2.0)));
    assert_eq!((&host["metadata"], &host["healthy"]), (&json!({"a": "b"}), &json!(true)));
    assert_eq!((&host["port"], &host["ephemeral"]), (&json!(8080), &json!(true)));
}

#[test]
fn n090_light_beat_of_unknown_instance_returns_20404() {
    let (s, ip) = (name("orders"), addr());
    let expected = json!({"clientBeatInterval": 5000, "code": 20404, "lightBeatEnabled": true});
    assert_eq!(beat(node(), &s, &ip), expected);
    assert!(listed_hosts(node(), &s).is_empty());
}

#[test]
fn n091_n092_beat_body_overrides_parameters() {
    let (s, ip, other) = (name("orders"), addr(), addr());
    let full = json!({"ip": ip, "port": 8080, "cluster": "C1"});
    full_beat(node(), &s, &full, &format!("&ip={other}&port=9&clusterName=C2"));
    let actual = host(node(), &s);
    assert_eq!(
        (&actual["ip"], &actual["port"], &actual["clusterName"]),
        (&json!(ip), &json!(8080), &json!("C1"))
    );
    let t = name("orders");
    full_beat(node(), &t, &json!({"ip": addr(), "port": 1, "cluster": ""}), "&clusterName=C3");
    assert_eq!(host(node(), &t)["clusterName"], "C3");
}

#[test]
fn n093_the_instance_sets_its_interval() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "&metadata=preserved.heart.beat.interval%3D3000");
    assert_eq!(beat(node(), &s, &ip)["clientBeatInterval"], 3000);
    assert_eq!(host(node(), &s)["instanceHeartBeatInterval"], 3000);
}

#[test]
fn n094_n095_interval_and_light_beats_follow_switches() {
    let node = Node::start();
    let ip = addr();
    register(&node, "orders", &ip, "");
    set_switch(&node, "clientBeatInterval", "7000");
    set_switch(&node, "lightBeatEnabled", "false");
    let expected = json!({"clientBeatInterval": 7000, "code": 10200, "lightBeatEnabled": false});
    assert_eq!(beat(&node, "orders", &ip), expected);
    register(&node, "orders", &ip, "&metadata=preserved.heart.beat.interval%3D3000");
    assert_eq!(beat(&node, "orders", &ip)["clientBeatInterval"], 3000);
}

/// Waits until the instance is unhealthy and then removed, neither before these seconds. `clock` must start before
/// its last heartbeat.
#[track_caller]
fn assert_expires(clock: &Stopwatch, service: &str, ip: &str, (unhealthy, removed): (f64, f64)) {
    wait_listed(node(), service, TIMER_DEADLINE, &[&format!("{ip}:8080=false")]);
    assert_not_before(clock.elapsed(), unhealthy);
    wait_listed(node(), service, TIMER_DEADLINE, &[]);
    assert_not_before(clock.elapsed(), removed);
}

#[test]
fn n096_n097_instance_is_unhealthy_after_15_and_removed_after_30_seconds() {
    let (node, s, ip) = (node(), name("orders"), addr());
    let clock = Stopwatch::start();
    register(node, &s, &ip, "");
    assert_expires(&clock, &s, &ip, (15.0, 30.0));
}

/// The timeouts are longer than the defaults, which would be too early.
#[test]
fn n098_instance_sets_its_own_timeouts() {
    let (node, s, ip) = (node(), name("orders"), addr());
    let timing = "preserved.heart.beat.timeout=20000,preserved.ip.delete.timeout=40000";
    let clock = Stopwatch::start();
    register(node, &s, &ip, &format!("&metadata={}", encode(timing)));
    assert_expires(&clock, &s, &ip, (20.0, 40.0));
}

#[test]
fn n099_operator_timeouts_take_precedence() {
    let (node, s, ip) = (node(), name("orders"), addr());
    let clock = Stopwatch::start();
    register(node, &s, &ip, LONG_LIVED);
    let timing = encode("preserved.heart.beat.timeout=5000,preserved.ip.delete.timeout=11000");
    node.put(format!("/nacos/v1/ns/instance?serviceName={s}&ip={ip}&port=8080&metadata={timing}")).ok();
    assert_expires(&clock, &s, &ip, (5.0, 11.0));
}

#[test]
fn n100_heartbeat_restores_health_immediately_and_pushes() {
    let (s, ip) = (name("orders"), addr());
    let timing = encode("preserved.heart.beat.interval=1000,preserved.heart.beat.timeout=2000");
    let subscriber = Subscriber::new();
    register(node(), &s, &ip, &format!("&metadata={timing}"));
    let query = format!("serviceName={s}&udpPort={}&clientIP=127.0.0.1", subscriber.port());
    let request =
        Request::new("GET", format!("/nacos/v1/ns/instance/list?{query}")).agent("Nacos-Java-Client:v1.4.3");
    node().send(&request).json();
    subscriber.wait_for(TIMER_DEADLINE, |p| p.hosts() == [format!("{ip}:8080=false")]);
    assert_eq!(beat(node(), &s, &ip)["code"], 10200);
    assert_eq!(listed_hosts(node(), &s), [format!("{ip}:8080=true")]);
    subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts() == [format!("{ip}:8080=true")]);
}

#[test]
fn n101_without_expiry_nothing_is_removed() {
    let node = Node::with(Config::new().set("naming", "expire-instance", "false"));
    let ip = addr();
    let timing = "preserved.heart.beat.interval=1000,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=2000";
    register(&node, "orders", &ip, &format!("&metadata={}", encode(timing)));
    let unhealthy = format!("{ip}:8080=false");
    wait_listed(&node, "orders", TIMER_DEADLINE, &[&unhealthy]);
    never(secs(12.0), || {
        let actual = listed_hosts(&node, "orders");
        ensure(actual == [unhealthy.clone()], || format!("{actual:?}"))
    });
}

#[test]
fn n102_missed_heartbeats_are_ignored_with_checks_off() {
    let node = Node::start();
    let ip = addr();
    set_switch(&node, "check", "false");
    let timing = "preserved.heart.beat.interval=1000,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=2000";
    register(&node, "orders", &ip, &format!("&metadata={}", encode(timing)));
    never(secs(14.0), || {
        let actual = listed_hosts(&node, "orders");
        ensure(actual == [format!("{ip}:8080=true")], || format!("{actual:?}"))
    });
    // After checks are re-enabled, the timeout runs from the last heartbeat.
    set_switch(&node, "check", "true");
    wait_listed(&node, "orders", TIMER_DEADLINE, &[]);
}

#[test]
fn n104_a_beat_changes_neither_weight_nor_metadata() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "&weight=2&metadata=a%3D1&clusterName=None");
    // The Python client omits the cluster from heartbeats, although it registers in one named None.
    let full = json!({"serviceName": s, "ip": ip, "port": 8080, "weight": 9.0, "ephemeral": true, "metadata": {"z": "1"}});
    assert_eq!(full_beat(node(), &s, &full, "&groupName=DEFAULT_GROUP")["code"], 10200);
    let actual = host(node(), &s);
    assert_eq!((&actual["weight"], &actual["metadata"]), (&json!(2.0), &json!({"a": "1"})));
    assert_eq!(actual["clusterName"], "None");
}

/// Returns whether the client `ip:port#true` exists.
fn client_exists(id: &str) -> bool {
    sorted_strings(&node().get("/nacos/v2/ns/client/list").data()).iter().any(|c| c == id)
}

/// Simulates live migration of the machine: heartbeats queue up in the node's sockets or are retried.
#[test]
fn paused_node_does_not_expire_instances() {
    let node = Node::start();
    let (s, beating, connected) = (name("orders"), addr(), addr());
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    grpc_register(&client, &s, &connected);
    let clock = Stopwatch::start();
    register(&node, &s, &beating, "");
    // Time since the last heartbeat before the pause, which matters on a busy machine.
    let mut silent = secs(0.0);
    node.pause_while(|| {
        silent = clock.elapsed();
        clock.sleep_until(silent + secs(40.0));
    });
    let expected = |healthy: bool| {
        let mut expected = [format!("{beating}:8080={healthy}"), format!("{connected}:8080=true")];
        expected.sort_unstable();
        expected
    };
    let listed = || {
        let mut listed = listed_hosts(&node, &s);
        listed.sort_unstable();
        listed
    };
    let quiet_period = secs(13.0).saturating_sub(silent).min(secs(8.0));
    never(quiet_period, || ensure(listed() == expected(true), || format!("{:?}", listed())));
    assert!(node.log().contains("this node was stalled"), "{}", node.log());
    // The clock resumes: heartbeats missed from now on count.
    eventually(TIMER_DEADLINE, || ensure(listed() == expected(false), || format!("{:?}", listed())));
}

#[test]
fn n106_client_without_publications_expires_after_30_seconds() {
    let (s, ip) = (name("orders"), addr());
    register(node(), &s, &ip, "");
    let clock = Stopwatch::start();
    crate::common::deregister(node(), &s, &ip, "");
    let id = format!("{ip}:8080#true");
    assert!(client_exists(&id));
    let removed_after = eventually(secs(30.0) + TIMER_DEADLINE, || {
        ensure(!client_exists(&id), || format!("{id} is there")).map(|()| clock.elapsed())
    });
    assert_not_before(removed_after, 30.0);
}

#[test]
fn n107_idle_client_expires_after_180_seconds_even_with_publications() {
    let (s, ip) = (name("orders"), addr());
    let clock = Stopwatch::start();
    register(node(), &s, &ip, LONG_LIVED);
    let id = format!("{ip}:8080#true");
    let removed_after = eventually(secs(180.0) + TIMER_DEADLINE, || {
        let (exists, is_listed) = (client_exists(&id), !listed_hosts(node(), &s).is_empty());
        // It may expire between the two requests.
        assert!(exists == is_listed || !client_exists(&id) && exists, "{id}");
        ensure(!exists, || format!("{id} is there")).map(|()| clock.elapsed())
    });
    assert_not_before(removed_after, 180.0);
}
