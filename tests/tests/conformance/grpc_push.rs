//! Subscriptions and pushes over gRPC (area K of the Nacos behaviour list).

use crate::common::{
    LONG_LIVED, SHORT_TIMEOUT, TIMER_DEADLINE, client, deregister, grpc_register, grpc_subscribe,
    instance_body, node, register, secs, service_body,
};
use muster_tests::cli::muster_at;
use muster_tests::grpc::{SETUP, wait};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Stopwatch, addr, assert_not_before, eventually, name, never};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const PUSH: &str = "NotifySubscriberRequest";

fn subscribe(client: &Grpc, service: &str, enable: bool, clusters: &str) -> Value {
    let body = service_body(service, &format!(r#","subscribe":{enable},"clusters":"{clusters}""#));
    client.call("SubscribeServiceRequest", &body).ok("SubscribeServiceResponse").clone()
}

/// Returns the weight of the first host in each push so far.
fn weights(client: &Grpc) -> Vec<f64> {
    let pushes = client.received_of(PUSH);
    pushes.iter().filter_map(|push| push.json["serviceInfo"]["hosts"][0]["weight"].as_f64()).collect()
}

fn set_weight(client: &Grpc, service: &str, ip: &str, weight: u32) {
    let body = instance_body("registerInstance", service, ip, "");
    let body = body.replace(r#""weight":1.0"#, &format!(r#""weight":{weight}.0"#));
    client.call("InstanceRequest", &body).ok("InstanceResponse");
}

#[test]
fn n228_n248_n250_n265_subscribe_response_is_followed_by_a_push() {
    let (client, s, ip) = (client(), name("orders"), addr());
    let host = format!("{ip}:8080=true");
    register(node(), &s, &ip, LONG_LIVED);
    assert_eq!(grpc_subscribe(&client, &s), [host.as_str()]);
    let (push, _) = client.wait_push(SHORT_TIMEOUT, &s, &[&host]);
    let keys: BTreeSet<_> =
        push.json.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect();
    assert_eq!(keys, BTreeSet::from(["headers", "requestId", "serviceInfo", "module"]));
    assert_eq!(
        (push.kind.as_str(), &push.json["headers"], &push.json["module"]),
        (PUSH, &json!({}), &json!("naming"))
    );
    assert!(push.json["requestId"].as_str().is_some_and(|id| id.parse::<u64>().is_ok()), "{push:?}");
    assert_eq!(
        (&push.json["serviceInfo"]["name"], &push.json["serviceInfo"]["groupName"]),
        (&json!(s), &json!("DEFAULT_GROUP"))
    );
}

#[test]
fn n249_n251_a_service_that_appears_is_pushed_until_the_subscription_ends() {
    let (client, s, ip) = (client(), name("orders"), addr());
    assert!(grpc_subscribe(&client, &s).is_empty());
    register(node(), &s, &ip, LONG_LIVED);
    client.wait_push(SHORT_TIMEOUT, &s, &[&format!("{ip}:8080=true")]);
    let unsubscribed = subscribe(&client, &s, false, "");
    assert_eq!(unsubscribed["serviceInfo"]["name"], s);
    subscribe(&client, &s, false, "");
    client.clear_received();
    deregister(node(), &s, &ip, "");
    never(secs(2.0), || ensure(client.received().is_empty(), || format!("{:?}", client.received())));
}

#[test]
fn n252_other_clusters_change_what_is_pushed() {
    let (one, two, watcher, s) = (client(), client(), client(), name("orders"));
    let (a, b) = (addr(), addr());
    for (provider, ip, cluster) in [(&one, &a, "A"), (&two, &b, "B")] {
        let body = instance_body("registerInstance", &s, ip, "");
        let body = body.replace(r#""clusterName":"DEFAULT""#, &format!(r#""clusterName":"{cluster}""#));
        provider.call("InstanceRequest", &body).ok("InstanceResponse");
    }
    for (clusters, ip) in [("A", &a), ("B", &b)] {
        subscribe(&watcher, &s, true, clusters);
        let (push, _) = watcher.wait_push(SHORT_TIMEOUT, &s, &[&format!("{ip}:8080=true")]);
        assert_eq!(push.json["serviceInfo"]["clusters"], clusters);
    }
}

#[test]
fn n253_changes_of_a_persistent_service_are_pushed() {
    let (client, s, ip) = (client(), name("db"), addr());
    register(node(), &s, &ip, "&ephemeral=false");
    grpc_subscribe(&client, &s);
    client.wait_for(SHORT_TIMEOUT, |message| message.hosts().len() == 1);
    deregister(node(), &s, &ip, "&ephemeral=false");
    client.wait_push(SHORT_TIMEOUT, &s, &[]);
}

#[test]
fn n254_n259_n260_first_change_is_pushed_immediately_and_later_ones_are_coalesced() {
    // Nacos delays every change, even an isolated one.
    let node = Node::with(Config::new().text("naming", "push-delay", "10s"));
    let (client, s, ip) = (Grpc::connect(node.grpc()).set_up(SETUP), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    grpc_subscribe(&client, &s);
    let clock = Stopwatch::start();
    set_weight(&client, &s, &ip, 2);
    client.wait_for(SHORT_TIMEOUT, |message| message.kind == PUSH);
    set_weight(&client, &s, &ip, 3);
    set_weight(&client, &s, &ip, 4);
    let explain = ["explain", "subscriber", &s, "127.0.0.1"];
    let (_, text) = muster_at(&node, &explain);
    assert!(text.contains("pending: it may still have") || clock.elapsed() > secs(10.0), "{text}");
    eventually(TIMER_DEADLINE, || {
        ensure(client.received_of(PUSH).len() == 2, || format!("{:?}", client.received()))
    });
    assert_not_before(clock.elapsed(), 10.0);
    never(secs(1.2), || ensure(client.received_of(PUSH).len() == 2, || format!("{:?}", client.received())));
    assert_eq!(weights(&client), [2.0, 4.0]);
    eventually(SHORT_TIMEOUT, || {
        let (_, text) = muster_at(&node, &explain);
        ensure(text.contains("acknowledged"), || text)
    });
}

#[test]
fn n261_continuous_changes_do_not_starve_pushes() {
    let (client, s, ip) = (client(), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    grpc_subscribe(&client, &s);
    let mut weight = 1;
    eventually(TIMER_DEADLINE, || {
        weight += 1;
        set_weight(&client, &s, &ip, weight);
        ensure(client.received_of(PUSH).len() >= 3, || format!("{:?}", weights(&client)))
    });
    eventually(SHORT_TIMEOUT, || {
        ensure(weights(&client).last() == Some(&f64::from(weight)), || format!("{:?}", weights(&client)))
    });
}

#[test]
fn n262_n263_n264_unacknowledged_push_is_retried_for_that_client_only() {
    let (unresponsive, responsive, provider) = (client(), client(), client());
    let (s, ip) = (name("orders"), addr());
    let host = format!("{ip}:8080=true");
    grpc_register(&provider, &s, &ip);
    unresponsive.stop_replying();
    let clock = Stopwatch::start();
    grpc_subscribe(&unresponsive, &s);
    grpc_subscribe(&responsive, &s);
    unresponsive.wait_push(SHORT_TIMEOUT, &s, &[&host]);
    eventually(TIMER_DEADLINE, || ensure(unresponsive.received_of(PUSH).len() >= 2, || "not retried".into()));
    assert_not_before(clock.elapsed(), 5.0);
    let ids: BTreeSet<_> =
        unresponsive.received_of(PUSH).iter().map(|push| push.json["requestId"].to_string()).collect();
    assert_eq!(ids.len(), unresponsive.received_of(PUSH).len());
    assert_eq!(responsive.received_of(PUSH).len(), 1);
    // Other clients still get their pushes.
    set_weight(&provider, &s, &ip, 5);
    eventually(SHORT_TIMEOUT, || {
        ensure(weights(&responsive).contains(&5.0), || format!("{:?}", weights(&responsive)))
    });
    // An error response counts as no acknowledgement.
    unresponsive.clear_received();
    let push = unresponsive.wait_for(TIMER_DEADLINE, |message| message.kind == PUSH);
    let id = push.json["requestId"].as_str().unwrap_or_default();
    unresponsive.clear_received();
    unresponsive.send_on_stream(
        "NotifySubscriberResponse",
        &format!(r#"{{"resultCode":500,"errorCode":500,"requestId":"{id}","success":false}}"#),
    );
    unresponsive.wait_for(TIMER_DEADLINE, |message| message.kind == PUSH);
    unresponsive.resume_replying();
}

#[test]
fn n266_heartbeat_timeouts_are_pushed() {
    let (client, s, ip) = (client(), name("orders"), addr());
    register(node(), &s, &ip, "");
    grpc_subscribe(&client, &s);
    client.wait_push(SHORT_TIMEOUT, &s, &[&format!("{ip}:8080=true")]);
    client.wait_push(TIMER_DEADLINE, &s, &[&format!("{ip}:8080=false")]);
    client.wait_push(TIMER_DEADLINE, &s, &[]);
}

#[test]
fn n267_an_operators_weight_is_pushed() {
    let (client, s, ip) = (client(), name("orders"), addr());
    grpc_register(&client, &s, &ip);
    grpc_subscribe(&client, &s);
    client.wait_push(SHORT_TIMEOUT, &s, &[&format!("{ip}:8080=true")]);
    node().put(format!("/nacos/v1/ns/instance?serviceName={s}&ip={ip}&port=8080&weight=7")).ok();
    eventually(SHORT_TIMEOUT, || {
        ensure(weights(&client).contains(&7.0), || format!("{:?}", weights(&client)))
    });
}

/// The Go SDK drops a list whose time is not later than that of its own.
#[test]
fn list_times_rise_strictly_on_a_connection() {
    let node = Node::with(Config::new().text("naming", "push-delay", "0s"));
    let (client, s, ip) = (Grpc::connect(node.grpc()).set_up(SETUP), name("orders"), addr());
    let time = |message: &Value| message["serviceInfo"]["lastRefTime"].as_u64().unwrap();
    let mut times = Vec::new();
    for weight in 1..=100 {
        times.push(time(&subscribe(&client, &s, true, "")));
        set_weight(&client, &s, &ip, weight);
    }
    eventually(SHORT_TIMEOUT, || ensure(weights(&client).last() == Some(&100.0), || "not pushed".into()));
    let pushed: Vec<_> = client.received_of(PUSH).iter().map(|push| time(&push.json)).collect();
    assert!(times.is_sorted() && pushed.is_sorted(), "{times:?} {pushed:?}");
    assert_eq!(times.iter().chain(&pushed).collect::<BTreeSet<_>>().len(), times.len() + pushed.len());
}

#[test]
fn large_list_is_compressed_for_streams_that_accept_gzip() {
    let uncompressed = Node::with(Config::new().set("naming", "push-compression", "false"));
    for (node, instances, is_compressed) in
        [(node(), 50, true), (node(), 2, false), (&uncompressed, 50, false)]
    {
        let service = name("orders");
        (0..instances).for_each(|_| register(node, &service, &addr(), LONG_LIVED));
        let [plain, gzip] =
            [Grpc::connect(node.grpc()), Grpc::connect(node.grpc()).accepting_gzip()].map(|client| {
                let client = client.set_up(SETUP);
                grpc_subscribe(&client, &service);
                client.wait_for(SHORT_TIMEOUT, |message| message.kind == PUSH)
            });
        assert_eq!(gzip.hosts().len(), instances);
        assert_eq!(gzip.json["serviceInfo"]["hosts"], plain.json["serviceInfo"]["hosts"]);
        assert!(plain.wire_bytes > plain.text.len());
        let limits = if is_compressed { 0..plain.wire_bytes / 10 } else { gzip.text.len()..usize::MAX };
        assert!(limits.contains(&gzip.wire_bytes), "{} of {} bytes", gzip.wire_bytes, plain.wire_bytes);
    }
}

/// Hyperf and Nacos's nginx module decode each DATA frame as one message.
#[test]
fn push_that_fits_is_one_data_frame() {
    for (instances, sizes) in [(1, 0..2_000), (28, 12_000..16_000)] {
        let service = name("orders");
        for _ in 0..instances {
            register(node(), &service, &addr(), LONG_LIVED);
        }
        let client = Grpc::connect(node().grpc());
        let stream = client.open_unread();
        client.send_on_stream("ConnectionSetupRequest", SETUP);
        client.wait_registered();
        assert_eq!(grpc_subscribe(&client, &service).len(), instances);
        // The library returns the payload of one frame at a time.
        let frame = wait(wait(stream).unwrap().into_body().data()).unwrap().unwrap();
        let length = u32::from_be_bytes(frame[1..5].try_into().unwrap()) as usize;
        assert!(sizes.contains(&length), "{length}");
        assert_eq!(frame.len(), 5 + length);
        assert!(String::from_utf8_lossy(&frame).contains(PUSH));
    }
}

/// The keys of a ServiceInfo and of a host in Nacos 2.
const NACOS_2_KEYS: [&str; 2] = [
    "name groupName clusters cacheMillis hosts lastRefTime checksum allIPs reachProtectionThreshold valid",
    "instanceId ip port weight healthy enabled ephemeral clusterName serviceName metadata ipDeleteTimeout \
     instanceHeartBeatInterval instanceHeartBeatTimeOut instanceIdGenerator",
];

/// Asserts the keys of every kind of instance list, for two clients that subscribe to one service.
fn assert_keys_by_client(node: &Node, strict_name: &str, other_name: &str) {
    let connect = |name| Grpc::connect(node.grpc()).set_up(&SETUP.replace("Nacos-Go-Client:v2.3.5", name));
    let clients = [(connect(strict_name), ["", ""]), (connect(other_name), ["allIps dom", "valid marked"])];
    let service = name("orders");
    let ip = addr();
    for (client, _) in &clients {
        grpc_subscribe(client, &service);
    }
    set_weight(&clients[0].0, &service, &ip, 1);
    for (client, extra) in &clients {
        let (push, _) = client.wait_push(SHORT_TIMEOUT, &service, &[&format!("{ip}:8080=true")]);
        let query = client.call("ServiceQueryRequest", &service_body(&service, ""));
        for message in [push.json, query.json, subscribe(client, &service, true, "DEFAULT")] {
            let info = &message["serviceInfo"];
            for (level, object) in [info, &info["hosts"][0]].into_iter().enumerate() {
                let keys: BTreeSet<_> =
                    object.as_object().expect("an object").keys().map(String::as_str).collect();
                let expected = NACOS_2_KEYS[level].split_whitespace().chain(extra[level].split_whitespace());
                assert_eq!(keys, expected.collect::<BTreeSet<_>>(), "{message}");
            }
        }
    }
}

#[test]
fn strict_client_gets_only_the_keys_of_nacos_2() {
    assert_keys_by_client(node(), "Nacos-Hyperf-Client:v3.1", "Nacos-Java-Client:v3.1.0");
}

#[test]
fn strict_clients_are_named_by_a_setting() {
    let node = Node::with(Config::new().set("grpc", "strict-clients", r#"["Shop"]"#));
    assert_keys_by_client(&node, "Shop-Client:v1", "Nacos-Hyperf-Client:v3.1");
}
