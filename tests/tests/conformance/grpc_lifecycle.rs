//! Connection lifecycle and limits, and the cost of slow or broken clients (area J of the Nacos behaviour
//! list).

use crate::common::{
    SHORT_TIMEOUT, TIMER_DEADLINE, client, grpc_register, grpc_subscribe, instance_body, listed_hosts, node,
    secs, service_body, wait_listed,
};
use muster_tests::grpc::SETUP;
use muster_tests::wait::{ensure, pause};
use muster_tests::{
    Config, Grpc, Node, Request, Stopwatch, addr, assert_not_before, eventually, name, never,
};

const DETECTION: &str = "ClientDetectionRequest";

fn connect(node: &Node) -> Grpc {
    Grpc::connect(node.grpc()).set_up(SETUP)
}

/// Asks `client` to reconnect, which then closes its connection.
fn drain(node: &Node, client: Grpc) {
    node.post("/nacos/v3/admin/core/loader/reloadCurrent?count=0").data();
    client.wait_for(secs(30.0), |message| message.kind == "ConnectResetRequest");
    drop(client);
}

/// Freezes the node for so long that `client` gives up.
fn stall(node: &Node, client: Grpc) {
    node.pause_while(|| {
        pause(secs(5.0));
        drop(client);
    });
}

#[test]
fn instances_stay_while_a_client_moves_until_it_deregisters_them() {
    for cause in [drain, stall] {
        let node = Node::with(Config::new().text("naming", "reconnect-grace", "180s"));
        let (client, ip) = (connect(&node), addr());
        grpc_register(&client, "orders", &ip);
        cause(&node, client);
        eventually(secs(30.0), || {
            let connections = node.get("/nacos/v2/core/loader/current").body;
            ensure(connections == "{}", || connections.clone())
        });
        never(secs(2.0), || ensure(listed_hosts(&node, "orders").len() == 1, || "it is gone".into()));
        let (client, request) = (connect(&node), instance_body("deregisterInstance", "orders", &ip, ""));
        client.call("InstanceRequest", &request).ok("InstanceResponse");
        eventually(SHORT_TIMEOUT, || ensure(listed_hosts(&node, "orders").is_empty(), || "it stays".into()));
    }
}

#[test]
fn instances_of_a_drained_client_that_does_not_return_expire() {
    let node = Node::with(Config::new().text("naming", "reconnect-grace", "3s"));
    let client = connect(&node);
    grpc_register(&client, "orders", &addr());
    let clock = Stopwatch::start();
    drain(&node, client);
    eventually(TIMER_DEADLINE, || ensure(listed_hosts(&node, "orders").is_empty(), || "it stays".into()));
    assert_not_before(clock.elapsed(), 3.0);
}

/// A `preStop` hook hides the instance, and the next version registers the same address.
#[test]
fn a_rolling_deploy_hides_only_the_old_process() {
    let (old, s, ip) = (client(), name("orders"), addr());
    let (instance, listed) =
        (format!("ns/instance?serviceName={s}&ip={ip}&port=8080"), format!("{ip}:8080=true"));
    grpc_register(&old, &s, &ip);
    node().send(&Request::new("PATCH", format!("/nacos/v1/{instance}&enabled=false"))).ok();
    for version in ["v1", "v2", "v3/admin", "v3/client"] {
        node()
            .delete(format!("/nacos/{version}/{instance}"))
            .has(409, "a running client registers it over gRPC");
    }
    assert!(listed_hosts(node(), &s).is_empty());
    old.call("InstanceRequest", &instance_body("deregisterInstance", &s, &ip, "")).ok("InstanceResponse");
    let new = client();
    grpc_register(&new, &s, &ip);
    wait_listed(node(), &s, SHORT_TIMEOUT, &[&listed]);
}

#[test]
fn n222_n223_idle_client_is_probed_after_20_s_and_closed_if_unresponsive() {
    // The first use starts the shared node, which must not be timed.
    node();
    let clock = Stopwatch::start();
    let (responsive, silent) = (client(), client());
    let (s, ip) = (name("orders"), addr());
    silent.stop_replying();
    grpc_register(&silent, &s, &ip);
    let detection = silent.wait_for(TIMER_DEADLINE, |message| message.kind == DETECTION);
    assert_not_before(clock.elapsed(), 20.0);
    let id = detection.json["requestId"].as_str().unwrap_or_default();
    assert_eq!(detection.text, format!(r#"{{"headers":{{}},"requestId":"{id}","module":"internal"}}"#));
    eventually(TIMER_DEADLINE, || ensure(silent.is_closed(), || "still open".into()));
    assert_not_before(clock.elapsed(), 25.0);
    eventually(SHORT_TIMEOUT, || ensure(listed_hosts(node(), &s).is_empty(), || "instances stay".into()));
    // A responsive client stays connected and is probed again after the next idle period.
    eventually(TIMER_DEADLINE, || {
        ensure(responsive.received_of(DETECTION).len() >= 2, || format!("{:?}", responsive.received()))
    });
    assert_not_before(clock.elapsed(), 40.0);
    responsive.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
}

#[test]
fn n224_client_with_health_checks_every_5_s_is_never_probed() {
    let client = client();
    let clock = Stopwatch::start();
    while clock.elapsed() < secs(32.0) {
        client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
        pause(secs(5.0));
    }
    assert!(client.received().is_empty(), "{:?}", client.received());
}

#[test]
fn connections_over_the_limits_are_closed_immediately() {
    for key in ["max-connections", "max-connections-per-client"] {
        let node = Node::with(Config::new().set("grpc", key, "2"));
        let (one, _two) = (connect(&node), connect(&node));
        let third = Grpc::try_connect(node.grpc());
        let refused = third.map_or(true, |third| third.try_call("ServerCheckRequest", "{}").is_err());
        assert!(refused, "{key}: a third connection was accepted");
        assert!(node.metric("muster_grpc_connections_refused_total") >= 1.0);
        one.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
        drop(one);
        // A connection slot is free again.
        eventually(secs(10.0), || {
            let next = Grpc::try_connect(node.grpc()).map_err(|error| error.to_string())?;
            next.try_call("ServerCheckRequest", "{}").map(drop).map_err(|refused| format!("{refused:?}"))
        });
    }
}

#[test]
fn a_connection_has_one_stream() {
    let client = client();
    let second = client.open_unread();
    let response = muster_tests::grpc::wait(second).expect("a response");
    assert_eq!(response.headers().get("grpc-status").map(http::HeaderValue::as_bytes), Some(&b"6"[..]));
    assert!(!client.is_stream_closed());
    client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
}

#[test]
fn requests_over_the_buffer_limit_are_rejected_and_released() {
    let node = Node::with(Config::new().text("grpc", "max-buffered", "1MiB"));
    let client = connect(&node);
    let big = service_body("big", &format!(r#","pad":"{}""#, "x".repeat(2 << 20)));
    let refused = client.try_call("ServiceQueryRequest", &big).expect_err("more than the node may hold");
    assert_eq!(refused.status, Some(8), "{refused:?}");
    client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
    eventually(SHORT_TIMEOUT, || {
        let held = node.metric("muster_grpc_held_bytes");
        ensure(held < 1.0, || format!("{held} bytes are still held"))
    });
}

#[test]
fn stalled_subscriber_uses_constant_memory_and_receives_the_latest_state() {
    let node = Node::with(Config::new().text("naming", "push-delay", "10ms"));
    let (provider, s) = (connect(&node), name("orders"));
    let change = |weight: u32| {
        let instance = |port: u32| {
            let padding = "x".repeat(200);
            format!(
                r#"{{"ip":"127.0.0.1","port":{port},"weight":{weight}.0,"metadata":{{"pad":"{padding}"}}}}"#
            )
        };
        let all: Vec<_> = (1..=100).map(instance).collect();
        let extra = format!(r#","type":"batchRegisterInstance","instances":[{}]"#, all.join(","));
        provider.call("BatchInstanceRequest", &service_body(&s, &extra)).ok("BatchInstanceResponse");
    };
    change(1);
    let slow: Vec<_> = (0..20)
        .map(|_| {
            let client = Grpc::connect(node.grpc());
            let unread = client.open_unread();
            client.send_on_stream("ConnectionSetupRequest", SETUP);
            client.wait_registered();
            assert_eq!(grpc_subscribe(&client, &s).len(), 100);
            (client, unread)
        })
        .collect();
    let fast = connect(&node);
    grpc_subscribe(&fast, &s);
    let mut last = 1;
    let mut round = |changes: u32| {
        for _ in 0..changes {
            last += 1;
            change(last);
            pause(secs(0.012));
        }
        eventually(secs(20.0), || {
            let received =
                fast.received().last().map(|push| push.json["serviceInfo"]["hosts"][0]["weight"].clone());
            ensure(received == Some(f64::from(last).into()), || format!("{received:?}, not {last}"))
        });
        fast.clear_received();
        for (client, _) in &slow {
            client.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
        }
        last
    };
    round(30);
    let before = node.resident_bytes();
    let newest = round(200);
    let growth = node.resident_bytes().saturating_sub(before);
    // Each change is a list of over 40 KB: queueing 200 for each of 20 subscribers would take 160 MB.
    assert!(growth < 32 << 20, "{} KiB more", growth >> 10);
    let (client, unread) = slow.into_iter().next().expect("there are 20");
    client.read(unread);
    eventually(secs(20.0), || {
        let received =
            client.received().last().map(|push| push.json["serviceInfo"]["hosts"][0]["weight"].clone());
        ensure(received == Some(f64::from(newest).into()), || format!("{received:?}, not {newest}"))
    });
    assert!(client.received().len() < 20, "{} pushes waited", client.received().len());
}

#[test]
fn malformed_requests_do_not_leak_memory() {
    let node = Node::start();
    let client = connect(&node);
    let junk = |round: u32| {
        for (index, kind) in ["InstanceRequest", "ServiceQueryRequest", "NamingFuzzyWatchRequest", "Unknown"]
            .iter()
            .enumerate()
        {
            let nested = format!("{}{}", r#"{"a":"#.repeat(300), round);
            for body in [nested.as_str(), "[[[[", "\"", r#"{"serviceName":{"a":[1,2,3]}}"#, "nul"] {
                let response = client.call(kind, body);
                assert_eq!(response.kind, "ErrorResponse", "{index} {kind} {body}");
            }
            // A body that is invalid only at its end is buffered in full.
            let long = format!(r#"{{"serviceName":"{}""#, "y".repeat(1 << 20));
            assert_eq!(client.call(kind, &long).kind, "ErrorResponse");
        }
        client.send_on_stream("ConnectionSetupRequest", "{");
        client.send_on_stream("NotifySubscriberResponse", r#"{"requestId":{}}"#);
    };
    (0..5).for_each(junk);
    let before = node.resident_bytes();
    (0..40).for_each(junk);
    let growth = node.resident_bytes().saturating_sub(before);
    assert!(growth < 32 << 20, "{} KiB more", growth >> 10);
    let body = instance_body("registerInstance", "orders", &addr(), "");
    client.call("InstanceRequest", &body).ok("InstanceResponse");
}
