//! Real SDKs listen to a configuration at a member whose disk is replaced.

use muster_tests::client::{Client, GO_GRPC, JAVA_2, JAVA_3, PYTHON_3, PYTHON_HTTP, Sdk};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, Proxy, eventually, name};
use serde_json::json;
use std::time::Duration;

/// Time for an SDK to notice a broken connection and to try its other addresses.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);

fn publish(node: &Node, id: &str, text: &str) {
    eventually(RECONNECT_TIMEOUT, || {
        let reply = node.post(format!("/nacos/v1/cs/configs?dataId={id}&group=G&content={text}"));
        ensure(reply.status == 200, || reply.body.clone())
    });
}

#[track_caller]
fn wait_all_notified(clients: &[Client], id: &str, text: &str) {
    for client in clients {
        eventually(RECONNECT_TIMEOUT, || {
            let contents = client.config_contents(id);
            let received = contents.last().is_some_and(|last| last == text);
            ensure(received, || format!("{} received {contents:?}, not {text:?}", client.sdk.name))
        });
    }
}

/// Waits until `node` has responded to a long poll and a gRPC listen request, successfully or not.
#[track_caller]
fn wait_for_http_and_grpc_listeners(node: &Node) {
    eventually(RECONNECT_TIMEOUT, || {
        let metrics = node.get("/metrics").body;
        let requested =
            ["/v1/cs/configs/listener", "ConfigBatchListenRequest"].map(|name| metrics.contains(name));
        ensure(requested == [true, true], || format!("requested over HTTP and gRPC: {requested:?}"))
    });
}

/// The clients know two addresses: the member's, and a proxy for another member. The proxy is cut before the
/// disk is replaced, so that they all depend on the member as soon as it starts.
#[track_caller]
fn listeners_keep_their_configuration<const N: usize>(sdks: [&'static Sdk; N]) {
    let mut cluster = Cluster::start(3);
    let (id, other) = (name("app"), Proxy::for_clients(cluster.node(0).port()));
    publish(cluster.node(2), &id, "zero");
    let clients = Client::start_for_cluster(sdks, &[cluster.node(2).port(), other.port()]);
    for client in &clients {
        let args = json!({"config": id});
        eventually(RECONNECT_TIMEOUT, || {
            client.try_call("listen", args.clone()).ok_or("it does not listen".to_owned())
        });
    }
    other.cut();
    publish(cluster.node(2), &id, "one");
    wait_all_notified(&clients, &id, "one");

    // While isolated, the member stays without data, as it would during a large snapshot transfer.
    cluster.stop(2);
    cluster.wipe_data(2);
    cluster.isolate(2);
    cluster.revive(2);
    wait_for_http_and_grpc_listeners(cluster.node(2));

    // The clients move to a member that has the data.
    other.heal();
    publish(cluster.node(0), &id, "two");
    wait_all_notified(&clients, &id, "two");

    // The clients reconnect to the member while it loads the data.
    other.cut();
    cluster.heal(2);
    publish(cluster.node(0), &id, "three");
    wait_all_notified(&clients, &id, "three");
    for client in &clients {
        let contents = client.config_contents(&id);
        let is_published = |text: &String| ["zero", "one", "two", "three"].contains(&text.as_str());
        assert!(contents.iter().all(is_published), "{} received {contents:?}", client.sdk.name);
    }
}

#[test]
fn python_listeners_keep_their_configuration_while_a_disk_is_replaced() {
    listeners_keep_their_configuration([&PYTHON_HTTP, &PYTHON_3]);
}

#[test]
fn other_listeners_keep_their_configuration_while_a_disk_is_replaced() {
    listeners_keep_their_configuration([&PYTHON_HTTP, &JAVA_2, &JAVA_3, &GO_GRPC]);
}
