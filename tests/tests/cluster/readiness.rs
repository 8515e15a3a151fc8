//! A binding with readiness, as the clients of each member see it.

use muster_tests::grpc::SETUP;
use muster_tests::node::ready_field;
use muster_tests::observe::{ELECTION_TIMEOUT, ports, wait_all_up, wait_for_leader};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Node, Request, eventually};
use serde_json::json;
use std::net::UdpSocket;

fn register(node: &Node, target: &HttpTarget) -> Grpc {
    let mut body = json!({"groupName": "DEFAULT_GROUP", "serviceName": "web", "type": "registerInstance"});
    body["instance"] = json!({"ip": "127.0.0.1", "port": target.port, "ephemeral": true});
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
    client
}

fn subscribe(node: &Node) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.subscribe("web", "");
    client
}

/// Returns the number of SRV records of `web.nacos`.
fn dns_records(node: &Node) -> usize {
    let server = ready_field(&node.log(), "dns").expect("the ready line names the DNS port");
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.set_read_timeout(Some(ELECTION_TIMEOUT)).expect("a valid timeout");
    socket.send_to(b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x03web\x05nacos\0\0\x21\0\x01", server).expect("sent");
    let mut response = [0; 512];
    socket.recv(&mut response).expect("a response");
    u16::from_be_bytes([response[6], response[7]]).into()
}

#[track_caller]
fn wait_for_state(cluster: &Cluster, target: &HttpTarget, state: &str) {
    let instance = format!("serviceName=web&ip=127.0.0.1&port={}", target.port);
    eventually(ELECTION_TIMEOUT, || {
        cluster.all().try_for_each(|node| {
            let reply = node.get(format!("/nacos/v3/admin/muster/explain?{instance}&aggregation=false"));
            ensure(reply.value()["data"]["checkState"] == state, || reply.body.clone())
        })
    });
}

#[track_caller]
fn assert_served(cluster: &Cluster, targets: &[&HttpTarget]) {
    let mut expected: Vec<_> = targets.iter().map(|target| u64::from(target.port)).collect();
    expected.sort_unstable();
    for node in cluster.all() {
        assert_eq!(ports(node, "web"), expected);
        assert_eq!(dns_records(node), expected.len());
    }
}

#[test]
fn newcomer_gets_no_calls_until_it_passes_and_a_restart_holds_nothing_back() {
    let mut cluster = Cluster::start_with(3, |config| config.text("dns", "bind", "127.0.0.1:0"));
    wait_all_up(&cluster);
    let leader = wait_for_leader(&cluster, 3);
    let mut check = json!({"healthChecker": {"type": "HTTP"}, "readiness": true, "protectThreshold": 0.5});
    check["intervalMillis"] = json!(1_000);
    let body = json!({"scope": {"namespace": "public"}, "check": check});
    let bind = Request::new("POST", "/nacos/v3/admin/muster/check/bindings/bind").json(&body);
    cluster.node((leader + 1) % 3).send(&bind).data();
    let [old, new] = [200, 503].map(HttpTarget::open);
    let _old_client = register(cluster.node(0), &old);
    wait_for_state(&cluster, &old, "passing");
    let consumers: Vec<_> = cluster.all().map(subscribe).collect();

    let _new_client = register(cluster.node(1), &new);
    wait_for_state(&cluster, &new, "pending");
    eventually(ELECTION_TIMEOUT, || ensure(new.requests().len() >= 2, || "too few probes".into()));
    assert_served(&cluster, &[&old]);
    for consumer in &consumers {
        assert!(consumer.received_of("NotifySubscriberRequest").iter().all(|push| push.hosts().len() == 1));
    }
    new.set_status(200);
    for consumer in &consumers {
        consumer.wait_for(ELECTION_TIMEOUT, |push| push.hosts().len() == 2);
    }
    assert_served(&cluster, &[&old, &new]);

    let broken = HttpTarget::open(503);
    let _broken_client = register(cluster.node(2), &broken);
    wait_for_state(&cluster, &broken, "pending");
    cluster.all().for_each(Node::terminate);
    (0..3).for_each(|index| assert!(cluster.wait_exit(index).success()));
    cluster.revive_all();
    wait_for_leader(&cluster, 3);
    // The saved lists tell which of the returning providers has passed before.
    new.set_status(503);
    let _clients = [&old, &new, &broken].map(|target| register(cluster.node(1), target));
    wait_for_state(&cluster, &old, "passing");
    // One of two fails, which reaches the binding's threshold. That brings back no held-back instance.
    wait_for_state(&cluster, &new, "failing");
    assert_served(&cluster, &[&old, &new]);
}
