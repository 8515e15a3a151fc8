//! UDP push to 1.x subscribers.

use crate::common::{LONG_LIVED, SHORT_TIMEOUT, TIMER_DEADLINE, list, node, register, secs, set_switch};
use muster_tests::udp::{PushPacket, Subscriber};
use muster_tests::wait::ensure;
use muster_tests::{Node, Request, Stopwatch, addr, assert_not_before, encode, eventually, name};
use serde_json::{Value, json};
use std::time::Duration;

const JAVA: &str = "Nacos-Java-Client:v1.4.3";

fn query_list(node: &Node, service: &str, subscriber: &Subscriber, agent: Option<&str>) {
    let query = format!("serviceName={service}&clusters=&udpPort={}&clientIP=127.0.0.1", subscriber.port());
    let request = Request::new("GET", format!("/nacos/v1/ns/instance/list?{query}&healthyOnly=false"));
    let request = match agent {
        Some(agent) => request.agent(agent),
        None => request,
    };
    node.send(&request).json();
}

fn subscribe(service: &str, agent: Option<&str>) -> Subscriber {
    let subscriber = Subscriber::new();
    query_list(node(), service, &subscriber, agent);
    subscriber
}

fn subscribers(service: &str) -> Value {
    node().get(format!("/nacos/v1/ns/service/subscribers?serviceName={service}&pageNo=1&pageSize=10")).json()
}

#[test]
fn n191_n194_n195_n197_a_change_is_pushed_to_the_subscribed_address() {
    let (s, ip) = (name("orders"), addr());
    let subscriber = subscribe(&s, Some(JAVA));
    let listing = subscribers(&s);
    assert_eq!(listing["count"], 1, "{listing}");
    let entry = &listing["subscribers"][0];
    assert_eq!(entry["addrStr"], format!("127.0.0.1:{}", subscriber.port()), "{entry}");
    assert_eq!((&entry["ip"], &entry["agent"]), (&json!("127.0.0.1"), &json!(JAVA)), "{entry}");
    assert_eq!(
        (&entry["namespaceId"], &entry["serviceName"]),
        (&json!("public"), &json!(format!("DEFAULT_GROUP@@{s}")))
    );
    // The first subscription triggers a push, possibly empty.
    subscriber.drain(secs(1.5));
    register(node(), &s, &ip, "");
    let push = subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 1);
    let mut outer: Vec<_> = push.json.as_object().into_iter().flatten().map(|(k, _)| k.as_str()).collect();
    outer.sort_unstable();
    assert_eq!(outer, ["data", "lastRefTime", "type"]);
    assert_eq!(
        (&push.json["type"], &push.data["name"]),
        (&json!("dom"), &json!(format!("DEFAULT_GROUP@@{s}")))
    );
    assert!(push.json["lastRefTime"].as_u64().is_some_and(|key| key < 1 << 53), "{}", push.json);
    assert_eq!(push.hosts(), [format!("{ip}:8080=true")]);
    assert_eq!((&push.data["clusters"], &push.data["cacheMillis"]), (&json!(""), &json!(10000)));
    let listed = list(node(), &s, "")["hosts"][0].clone();
    for field in
        ["instanceId", "ip", "port", "weight", "healthy", "enabled", "ephemeral", "clusterName", "metadata"]
    {
        assert_eq!(push.data["hosts"][0][field], listed[field], "{field}");
    }
}

#[test]
fn n192_n193_other_agents_do_not_subscribe() {
    let s = name("orders");
    let agents = [
        Some("Nacos-Python-Client:v0.1.16"),
        Some("Nacos-Java-Client"),
        Some("Nacos-Java-Client:vNext"),
        Some("Mozilla/5.0"),
        None,
    ];
    let unsupported = agents.map(|agent| (agent, subscribe(&s, agent)));
    let java = subscribe(&s, Some(JAVA));
    let node_js = subscribe(&s, Some("Nacos-Java-Client:v1.0.0"));
    let go = subscribe(&s, Some("Nacos-Go-Client:v1.1.4"));
    register(node(), &s, &addr(), "");
    for subscriber in [&java, &node_js, &go] {
        subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 1);
    }
    for (agent, subscriber) in &unsupported {
        assert!(subscriber.receive(secs(0.5)).is_none(), "{agent:?}");
    }
    assert_eq!(subscribers(&s)["count"], 3);
}

#[test]
fn n196_long_packets_are_compressed() {
    let s = name("orders");
    let subscriber = subscribe(&s, Some(JAVA));
    register(node(), &s, &addr(), "");
    let short = subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 1);
    assert!(short.length < 1024 && !short.gzip, "{} bytes", short.length);
    for _ in 0..9 {
        register(node(), &s, &addr(), &format!("&metadata={}", encode(r#"{"zone":"a"}"#)));
    }
    let long = subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 10);
    assert!(long.length >= 1024 && long.gzip, "{} bytes", long.length);
    assert!(long.raw.len() < long.length, "{} of {}", long.raw.len(), long.length);
}

/// Returns a subscriber and a push of one host that it has not acknowledged.
fn unacknowledged() -> (Subscriber, PushPacket) {
    let s = name("orders");
    let subscriber = subscribe(&s, Some(JAVA));
    subscriber.drain(secs(1.5));
    register(node(), &s, &addr(), LONG_LIVED);
    let packet = subscriber.receive(SHORT_TIMEOUT).expect("a push");
    (subscriber, packet)
}

#[test]
fn n198_acknowledgement_with_a_string_stops_the_resend() {
    let (subscriber, packet) = unacknowledged();
    subscriber.acknowledge(&packet);
    assert!(subscriber.receive(secs(13.0)).is_none());
}

#[test]
fn n199_an_acknowledgement_with_a_number_stops_the_resend() {
    let (subscriber, packet) = unacknowledged();
    subscriber.acknowledge_with_number(&packet);
    assert!(subscriber.receive(secs(13.0)).is_none());
}

#[test]
fn n200_unacknowledged_packet_is_resent_once() {
    // The first use starts the shared node, which must not be timed.
    node();
    let clock = Stopwatch::start();
    let (subscriber, packet) = unacknowledged();
    let again = subscriber.receive(TIMER_DEADLINE).expect("a resend");
    // `unacknowledged` waits 1.5 s before the first push.
    assert_not_before(clock.elapsed(), 11.5);
    assert_eq!((again.key(), &again.raw), (packet.key(), &packet.raw));
    assert!(subscriber.receive(secs(13.0)).is_none(), "it was sent a third time");
}

#[test]
fn foreign_or_malformed_acknowledgements_are_ignored() {
    let (subscriber, packet) = unacknowledged();
    let unknown_client = Subscriber::new();
    unknown_client.acknowledge(&packet);
    for text in ["", "{", "null", r#"{"type":"push-ack"}"#, r#"{"type":"push-ack","lastRefTime":[]}"#] {
        subscriber.reply(&packet, text);
    }
    let other = packet.key() + 1;
    subscriber.reply(&packet, &format!(r#"{{"type":"push-ack","lastRefTime":"{other}","data":""}}"#));
    let again = subscriber.receive(TIMER_DEADLINE).expect("a resend");
    assert_eq!(again.key(), packet.key());
    subscriber.acknowledge(&again);
}

#[test]
fn n201_subscription_expires_after_30_seconds_without_renewal() {
    let (s, quiet_ip) = (name("orders"), addr());
    let clock = Stopwatch::start();
    let quiet = subscribe(&s, Some(JAVA));
    let renewing = subscribe(&s, Some(JAVA));
    let expired_after = eventually(secs(30.0) + TIMER_DEADLINE, || {
        query_list(node(), &s, &renewing, Some(JAVA));
        muster_tests::wait::pause(Duration::from_millis(250));
        let listing = subscribers(&s);
        ensure(!listing.to_string().contains(&format!(":{}\"", quiet.port())), || listing.to_string())
            .map(|()| clock.elapsed())
    });
    assert_not_before(expired_after, 30.0);
    assert_eq!(subscribers(&s)["count"], 1);
    quiet.drain(secs(0.2));
    register(node(), &s, &quiet_ip, "");
    renewing.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 1);
    assert!(quiet.receive(secs(1.0)).is_none());
}

#[test]
fn n202_pushes_can_be_switched_off() {
    let node = Node::start();
    set_switch(&node, "pushEnabled", "false");
    let subscriber = Subscriber::new();
    query_list(&node, "orders", &subscriber, Some(JAVA));
    register(&node, "orders", &addr(), "");
    assert!(subscriber.receive(secs(3.0)).is_none());
    set_switch(&node, "pushEnabled", "true");
    query_list(&node, "orders", &subscriber, Some(JAVA));
    register(&node, "orders", &addr(), "");
    subscriber.wait_for(SHORT_TIMEOUT, |p| p.hosts().len() == 2);
}

/// A burst of changes neither floods nor starves a subscriber.
#[test]
fn a_steady_stream_of_changes_is_merged() {
    let s = name("orders");
    let subscriber = subscribe(&s, Some(JAVA));
    subscriber.drain(secs(1.5));
    let clock = Stopwatch::start();
    let writer = {
        let s = s.clone();
        std::thread::spawn(move || {
            for i in 1..=20 {
                register(node(), &s, &addr(), "");
                clock.sleep_until(secs(0.15 * f64::from(i)));
            }
        })
    };
    let mut pushes = Vec::new();
    subscriber.wait_for(secs(20.0), |p| {
        pushes.push((clock.elapsed(), p.hosts().len()));
        p.hosts().len() == 20
    });
    assert!(writer.join().is_ok());
    // At most two per second, plus the first one.
    let max_pushes = clock.elapsed().as_secs_f64() * 2.0 + 2.0;
    assert!(pushes.len() >= 2 && (pushes.len() as f64) < max_pushes, "{pushes:?}");
}
