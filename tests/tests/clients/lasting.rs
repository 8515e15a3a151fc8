//! Persistent instances, and namespaces.

use crate::common::{SHORT_TIMEOUT, healthy_host, node, secs, service_info, wait_listed};
use muster_tests::client::{Client, ScenarioResult, Sdk, Transport};
use muster_tests::wait::{ensure, never};
use muster_tests::{addr, name};
use serde_json::json;
use std::net::TcpListener;

/// A persistent instance outlives its client, and any client can deregister it.
pub(crate) fn persistent(sdk: &'static Sdk) -> ScenarioResult {
    let port = node().port();
    let [provider, consumer] = Client::start_all([(sdk, port, ""), (sdk, port, "")]);
    let (s, ephemeral, ip) = (name("orders"), name("mortal"), addr());
    // The node's health check connects to it.
    let target = TcpListener::bind((ip.as_str(), 0)).expect("loopback");
    let target = target.local_addr().expect("bound").port();
    let args = json!({"service": s, "ip": ip, "port": target, "ephemeral": false});
    provider.call_ok("register", args.clone())?;
    consumer.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &[healthy_host(&ip, target)])?;
    let listed = service_info(node(), &format!("serviceName={s}"));
    assert_eq!(listed["hosts"][0]["ephemeral"], false, "{listed}");
    provider.register(&ephemeral, &ip, 1)?;
    wait_listed(node(), &ephemeral, SHORT_TIMEOUT, &[healthy_host(&ip, 1)]);
    provider.kill();
    if sdk.transport == Transport::Grpc {
        // Wait until the node has detected the disconnect.
        wait_listed(node(), &ephemeral, SHORT_TIMEOUT, &[]);
    }
    never(secs(3.0), || {
        let hosts = muster_tests::udp::hosts(&service_info(node(), &format!("serviceName={s}")));
        ensure(hosts.len() == 1, || format!("{hosts:?}"))
    });
    consumer.call_ok("deregister", args)?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[]);
    Ok(())
}

/// Services with the same name in two namespaces are isolated.
pub(crate) fn namespaces(sdk: &'static Sdk) -> ScenarioResult {
    let (port, other) = (node().port(), name("ns"));
    let [public_client, other_client] = Client::start_all([(sdk, port, "public"), (sdk, port, &other)]);
    let (s, public_ip, theirs) = (name("orders"), addr(), addr());
    public_client.register(&s, &public_ip, 8080)?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[healthy_host(&public_ip, 8080)]);
    // Subscribe before any query: an SDK does not notify of what is already in its cache.
    crate::changes::subscribe_and_wait(&public_client, &s, &[healthy_host(&public_ip, 8080)])?;
    assert!(other_client.list(json!({"service": s}))?.is_empty(), "another namespace");
    other_client.register(&s, &theirs, 9090)?;
    other_client.wait_list(&json!({"service": s}), SHORT_TIMEOUT, &[healthy_host(&theirs, 9090)])?;
    assert_eq!(public_client.list(json!({"service": s}))?, [healthy_host(&public_ip, 8080)]);
    let in_other = service_info(node(), &format!("serviceName={s}&namespaceId={other}"));
    assert_eq!(muster_tests::udp::hosts(&in_other), [healthy_host(&theirs, 9090)]);
    other_client.deregister(&s, &theirs, 9090)?;
    never(secs(2.0), || {
        let changes = public_client.changes(&s);
        let theirs = changes.iter().any(|change| change.hosts != [healthy_host(&public_ip, 8080)]);
        ensure(!theirs, || format!("{changes:?}"))
    });
    Ok(())
}
