//! SDKs against a node whose gRPC port requires TLS.

use crate::changes::subscribe_and_wait;
use crate::common::{SHORT_TIMEOUT, healthy_host, listed, register_anchor, wait_listed};
use muster_tests::client::{Client, GO_GRPC, JAVA_2, JAVA_3, PYTHON_2, PYTHON_3, Sdk};
use muster_tests::tls::TlsFiles;
use muster_tests::{Config, Node, addr, name};

/// SDKs that support TLS without a special build.
static SDKS: [&Sdk; 5] = [&JAVA_2, &JAVA_3, &GO_GRPC, &PYTHON_2, &PYTHON_3];

/// Every SDK registers, subscribes and is notified of a change.
fn assert_sdks_work(files: &TlsFiles, config: Config) {
    let node = Node::with(config);
    let clients = Client::start_over_tls(&SDKS, node.port(), files);
    for client in &clients {
        let (s, ip) = (name("orders"), addr());
        client.register(&s, &ip, 8080).expect("registers");
        wait_listed(&node, &s, SHORT_TIMEOUT, &[healthy_host(&ip, 8080)]);
        subscribe_and_wait(client, &s, &[healthy_host(&ip, 8080)]).expect("subscribes");
        let other = register_anchor(&node, &s, "public", &addr());
        client.wait_change(&s, SHORT_TIMEOUT, &[healthy_host(&ip, 8080), other]);
        assert_eq!(listed(&node, &s).len(), 2);
    }
    let listing = node.get("/nacos/v2/core/loader/current").json();
    let connections: Vec<_> = listing.as_object().into_iter().flatten().collect();
    assert!(connections.len() >= SDKS.len(), "{listing}");
    for (id, connection) in connections {
        assert_eq!(connection["metaInfo"]["tlsProtected"], true, "{id}: {connection}");
    }
}

#[test]
fn n233_sdks_verify_the_node_against_a_ca() {
    let files = TlsFiles::new();
    assert_sdks_work(&files, files.config(false));
}

#[test]
fn n234_sdks_present_a_client_certificate() {
    let files = TlsFiles::new();
    assert_sdks_work(&files, files.mutual());
}
