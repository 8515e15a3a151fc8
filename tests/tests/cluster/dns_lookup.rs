//! DNS member lookup: SRV and address records, changes, and server failures.

use crate::lookup::{member_config, unused_address, wait_members};
use muster_tests::dns::DnsServer;
use muster_tests::observe::SHORT_TIMEOUT;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Request, eventually};
use std::net::Ipv4Addr;
use std::time::Duration;

const SERVICE: &str = "_muster._tcp.muster.svc.cluster.local";
const HEADLESS: &str = "muster.default.svc.cluster.local";

fn with_dns(config: &Config, server: &DnsServer, name: &str) -> Config {
    let config = config.clone().text("lookup", "type", "dns");
    config
        .text("lookup", "name-server", &server.address.to_string())
        .text("lookup", "max-interval", "1s")
        .set("lookup.settings", "interval", "1000")
        .text("lookup.settings", "name", name)
}

fn port(address: &str) -> u16 {
    address.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port")
}

#[test]
fn members_follow_srv_records() {
    let ((config, own_address), server) = (member_config(), DnsServer::open());
    let others = [unused_address(), unused_address()];
    for (target, last) in [("m-0.muster.local", 1), ("m-1.muster.local", 1), ("m-2.muster.local", 1)] {
        server.set_addresses(target, &[Ipv4Addr::new(127, 0, 0, last)]);
    }
    let targets = ["m-0.muster.local", "m-1.muster.local", "m-2.muster.local"];
    server.set_services(SERVICE, &[(targets[0], port(&own_address)), (targets[1], port(&others[0]))]);
    let mut node = Node::with(with_dns(&config, &server, SERVICE));
    wait_members(&node, &[&own_address, &others[0]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup{type=\"dns\"}"), 1.0);

    server.set_services(SERVICE, &[(targets[0], port(&own_address)), (targets[2], port(&others[1]))]);
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);

    // The list is kept on a target without an address, on SERVFAIL and on NXDOMAIN.
    server.set_services(SERVICE, &[(targets[0], port(&own_address)), ("gone.muster.local", 1)]);
    assert_members_unchanged(&node, &[&own_address, &others[1]]);
    server.set_failing(true);
    server.set_services(SERVICE, &[(targets[0], port(&own_address)), (targets[1], port(&others[0]))]);
    assert_members_unchanged(&node, &[&own_address, &others[1]]);
    // It also survives a restart.
    node.stop();
    node.start_again();
    wait_members(&node, &[&own_address, &others[1]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_from_kept_list"), 1.0);
    server.set_failing(false);
    wait_members(&node, &[&own_address, &others[0]], SHORT_TIMEOUT);
    assert_eq!(node.metric("muster_lookup_from_kept_list"), 0.0);
    server.set_services(SERVICE, &[]);
    assert_members_unchanged(&node, &[&own_address, &others[0]]);
}

/// Waits for two more failed lookups, then checks the member list.
#[track_caller]
fn assert_members_unchanged(node: &Node, members: &[&String]) {
    let before = node.metric("muster_lookup_failures_total");
    eventually(SHORT_TIMEOUT, || {
        let failures = node.metric("muster_lookup_failures_total");
        ensure(failures >= before + 2.0, || format!("{failures} failures, there were {before}"))
    });
    wait_members(node, members, Duration::ZERO);
}

#[test]
fn switch_to_address_records_uses_the_nodes_own_port() {
    let ((config, own_address), server) = (member_config(), DnsServer::open());
    let loopback = |last: u8| Ipv4Addr::new(127, 0, 0, last);
    let main_port = port(&own_address);
    let list = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(list.path(), &own_address).expect("the list is written");
    let file = config.clone().text("lookup", "type", "file");
    let mut node = Node::with(file.text("lookup.settings", "file", &list.path().to_string_lossy()));
    wait_members(&node, &[&own_address], SHORT_TIMEOUT);

    let dns = with_dns(&config, &server, HEADLESS).text("lookup.settings", "records", "address");
    node.write_settings(dns);
    let switch = || node.send(&Request::new("PUT", "/nacos/v3/admin/core/cluster/lookup?type=dns"));
    switch().has(500, "no records found; keeping the members found by file");
    server.set_addresses(HEADLESS, &[loopback(1), loopback(2)]);
    assert_eq!(switch().data(), true);
    wait_members(&node, &[&own_address, &format!("127.0.0.2:{main_port}")], SHORT_TIMEOUT);
    server.set_addresses(HEADLESS, &[loopback(1), loopback(3), loopback(2)]);
    wait_members(
        &node,
        &[&own_address, &format!("127.0.0.2:{main_port}"), &format!("127.0.0.3:{main_port}")],
        SHORT_TIMEOUT,
    );
    assert!(server.query_count() > 4);
}
