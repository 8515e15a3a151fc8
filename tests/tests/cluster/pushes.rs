//! The restart of a member changes no list, so the subscribers of the others get no push.

use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::target::HttpTarget;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Grpc, Node, never};
use serde_json::json;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const PUSH: &str = "NotifySubscriberRequest";

fn provide(node: &Node, port: u16) -> Grpc {
    let request = json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "orders",
        "type": "registerInstance", "instance": {"ip": "127.0.0.1", "port": port},
    });
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("InstanceRequest", &request.to_string()).ok("InstanceResponse");
    client
}

#[track_caller]
fn cli(node: &Node, arguments: &str) {
    let (code, output) = muster_at(node, &arguments.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(0), "{arguments}: {output}");
}

#[test]
fn restart_of_a_member_and_a_held_back_newcomer_cause_no_push() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    cli(cluster.node(0), "check bind --service orders HTTP --readiness --interval 1s --timeout 5s --force");
    let [moving, staying, newcomer] = [200, 200, 503].map(HttpTarget::open);
    let wait_passed = |node: &Node, target: &HttpTarget| {
        cli(node, &format!("instance wait orders 127.0.0.1:{}", target.port));
    };
    let _providers = [provide(cluster.node(0), moving.port), provide(cluster.node(2), staying.port)];
    [&moving, &staying].into_iter().for_each(|target| wait_passed(cluster.node(1), target));
    // A change within 10 s of a subscription would be pushed twice.
    pause(Duration::from_secs(10));
    let subscriber = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
    subscriber.subscribe("orders", "");
    subscriber.wait_for(DEADLINE, |push| push.kind == PUSH && push.hosts().len() == 2);
    let pushes = || subscriber.received_of(PUSH);

    cluster.kill(0);
    let _moved = provide(cluster.node(2), moving.port);
    cluster.revive(0);
    wait_all_up(&cluster);
    let _newcomer = provide(cluster.node(2), newcomer.port);
    wait_passed(cluster.node(1), &moving);
    never(Duration::from_secs(5), || ensure(pushes().len() == 1, || format!("{:?}", pushes())));

    newcomer.set_status(200);
    subscriber.wait_for(DEADLINE, |push| push.kind == PUSH && push.hosts().len() == 3);
}
