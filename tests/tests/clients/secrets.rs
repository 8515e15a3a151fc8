//! SDKs without an encryption plugin, and a configuration that the node encrypts.

use crate::common::SHORT_TIMEOUT;
use crate::configs::{listen_and_wait, wait_notified};
use muster_tests::client::{ALL, Client};
use muster_tests::encryption::{is_stored, restart_with_keys, with_keys};
use muster_tests::{Config, Node, name};
use serde_json::json;

#[test]
fn every_sdk_reads_a_secret_and_java_falls_back_to_its_snapshot_without_the_key() {
    let mut node = Node::with(with_keys(Config::new(), &[1]));
    let clients = Client::start_each(ALL.iter().map(|sdk| (*sdk, node.port(), "")).collect());
    // One configuration per client, so that each listener can be told from the others.
    let ids: Vec<_> = clients.iter().map(|_| format!("cipher-{}", name("db"))).collect();
    let publish = |id: &str, text: &str| {
        node.post(format!("/nacos/v1/cs/configs?group=G&dataId={id}&content={text}")).is(200, "true");
    };
    for (client, id) in clients.iter().zip(&ids) {
        publish(id, "Plain-Text-1");
        assert_eq!(
            client.call("read", json!({"config": id})).expect("supported"),
            "Plain-Text-1",
            "{}",
            client.sdk.name
        );
        listen_and_wait(client, &node, id).expect("supported");
        publish(id, "Plain-Text-2");
    }
    for (client, id) in clients.iter().zip(&ids) {
        wait_notified(client, id, "Plain-Text-2", SHORT_TIMEOUT);
    }
    assert!(!is_stored(&node.data(), "Plain-Text"));

    restart_with_keys(&mut node, &[]);
    for (client, id) in clients.iter().zip(&ids).filter(|(client, _)| client.sdk.name.starts_with("java")) {
        assert_eq!(
            client.call("read", json!({"config": id})).expect("supported"),
            "Plain-Text-2",
            "{}",
            client.sdk.name
        );
    }
}
