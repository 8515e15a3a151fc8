//! A link while a part of Nacos fails. Each mock is a server of Nacos, and a node keeps their data.

use super::DEADLINE;
use super::import::start;
use super::naming::{self, exits, prints, unchecked};
use super::wait::wait_for_output;
use muster_tests::grpc::SETUP;
use muster_tests::nacos::{MockNacos, NACOS_3, PASSWORD};
use muster_tests::process::{Process, wait_for_line};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, eventually};
use serde_json::json;

fn start_node() -> Node {
    unchecked(Config::new().text("naming", "restart-hold", "0s"))
}

fn server_of(nacos: &Node) -> MockNacos {
    let server = MockNacos::start(NACOS_3);
    server.forward_to(nacos.http());
    server
}

fn start_import(node: &Node, servers: &[MockNacos], flags: &str) -> Process {
    std::fs::write(node.directory().join("password"), PASSWORD).expect("written");
    let urls = Vec::from_iter(servers.iter().map(MockNacos::url)).join(",");
    start(node, &format!("{urls} --source-user nacos --source-password-file password --skip-users {flags}"))
}

/// Starts a link that keeps a missing instance beyond every deadline, and waits until it prints `state`.
fn link(node: &Node, servers: &[MockNacos], state: &str) -> Process {
    let link = start_import(node, servers, "--follow --two-way --interval 100ms --refill-time 1h");
    wait_for_line(&link.log, &format!("{state}; changes copied"), DEADLINE);
    link
}

fn stop(mut link: Process) {
    link.terminate();
    link.wait(DEADLINE);
}

fn send(client: &Grpc, kind: &str, service: &str, port: u16) {
    let instance = json!({"ip": "127.0.0.1", "port": port, "weight": 1, "healthy": true, "enabled": true,
        "ephemeral": true, "clusterName": "DEFAULT"});
    let body =
        json!({"groupName": "DEFAULT_GROUP", "serviceName": service, "type": kind, "instance": instance});
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
}

fn provider(node: &Node, service: &str, port: u16) -> Grpc {
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    send(&client, "registerInstance", service, port);
    client
}

#[track_caller]
fn wait_for_ports(node: &Node, service: &str, expected: &[u16]) {
    eventually(DEADLINE, || {
        let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}")).json();
        let ports = list["hosts"].as_array().into_iter().flatten().map(|host| &host["port"]);
        ensure(json!(Vec::from_iter(ports)) == json!(expected), || list.to_string())
    });
}

#[track_caller]
fn wait_for_status(node: &Node, text: &str, is_listed: bool) {
    eventually(DEADLINE, || {
        let status = exits(node, 0, "migration status");
        ensure(status.contains(text) == is_listed, || status)
    });
}

#[test]
fn the_next_server_takes_over_from_one_that_answers_with_errors() {
    let nacos = start_node();
    let node = start_node();
    let servers = [(); 3].map(|()| server_of(&nacos));
    let first = link(&node, &servers, "caught up");
    for (position, status, service) in [(0, 500, "web"), (1, 404, "cart")] {
        servers[position].fail_with(status);
        let _providers = [provider(&nacos, service, 1), provider(&node, service, 2)];
        wait_for_ports(&node, service, &[1, 2]);
        wait_for_ports(&nacos, service, &[1, 2]);
        wait_for_line(&first.log, &format!("muster: using {},", servers[position + 1].url()), DEADLINE);
    }
    stop(first);
    let second = link(&node, &servers, "caught up");
    servers.iter().for_each(|server| server.fail_with(500));
    wait_for_status(&node, &format!("{}: HTTP 500", servers[0].url()), true);
    stop(second);
}

#[test]
fn an_unreadable_service_freezes_only_itself_even_after_a_restart() {
    const BROKEN: [&str; 2] =
        ["/v3/admin/ns/service?serviceName=cart", "/v3/admin/ns/service?serviceName=db"];
    const FINDING: &str = "unreadable in Nacos: service public/DEFAULT_GROUP/cart and 1 more";
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    let leaving = provider(&nacos, "web", 1);
    let _frozen = provider(&nacos, "cart", 2);
    exits(&nacos, 0, "instance register db 127.0.0.1:3");
    let first = link(&node, &servers, "caught up");
    BROKEN.iter().for_each(|target| servers[0].respond(target, 500, "broken"));
    wait_for_status(&node, FINDING, true);
    prints(&node, 1, "migration end", FINDING);
    stop(first);

    let second = link(&node, &servers, "incomplete");
    let _late = [provider(&nacos, "web", 4), provider(&nacos, "cart", 5)];
    send(&leaving, "deregisterInstance", "web", 1);
    wait_for_ports(&node, "web", &[4]);
    wait_for_ports(&node, "cart", &[2]);
    wait_for_ports(&node, "db", &[3]);
    wait_for_status(&node, "Providers in Nacos: 2", true);
    BROKEN.iter().for_each(|target| servers[0].restore(target));
    wait_for_line(&second.log, "caught up", DEADLINE);
    wait_for_ports(&node, "cart", &[2, 5]);
}

#[test]
fn an_unreadable_namespace_freezes_only_itself() {
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    nacos.post("/nacos/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev").data();
    exits(&nacos, 0, "instance register db 127.0.0.1:3 -n dev");
    let _link = link(&node, &servers, "caught up");
    servers[0].respond("/v3/admin/ns/service/list?namespaceId=dev", 500, "broken");
    wait_for_status(&node, "unreadable in Nacos: namespace dev", true);
    for service in ["web", "cart"] {
        let _provider = provider(&nacos, service, 1);
        wait_for_ports(&node, service, &[1]);
    }
    prints(&node, 0, "instance list db -n dev", "127.0.0.1:3");
}

#[test]
fn a_link_restarts_while_a_namespace_is_unreadable() {
    const BROKEN: &str = "/v3/admin/ns/service/list?namespaceId=public";
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    nacos.post("/nacos/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev").data();
    let _frozen = provider(&nacos, "cart", 2);
    exits(&nacos, 0, "instance register db 127.0.0.1:3");
    stop(link(&node, &servers, "caught up"));
    servers[0].respond(BROKEN, 500, "broken");

    let second = link(&node, &servers, "incomplete");
    wait_for_status(&node, "unreadable in Nacos: namespace public", true);
    wait_for_status(&node, "Providers in Nacos: 1", true);
    let _late = [provider(&node, "web", 1), provider(&nacos, "cart", 5)];
    exits(&nacos, 0, "instance register queue 127.0.0.1:4 -n dev");
    wait_for_ports(&node, "queue&namespaceId=dev", &[4]);
    wait_for_ports(&nacos, "web", &[1]);
    wait_for_ports(&node, "cart", &[2]);
    wait_for_ports(&node, "db", &[3]);
    servers[0].restore(BROKEN);
    wait_for_line(&second.log, "caught up", DEADLINE);
    wait_for_ports(&node, "cart", &[2, 5]);
}

#[test]
fn a_restarted_link_does_not_take_unreadable_instances_for_missing() {
    const BEAT: &str = "/client/ns/instance?namespaceId=public&groupName=DEFAULT_GROUP&serviceName=web";
    let nacos = start_node();
    let node = start_node();
    let _provider = provider(&node, "web", 1);
    exits(&nacos, 0, "instance register db 127.0.0.1:3");
    let servers = [server_of(&nacos)];
    stop(link(&node, &servers, "caught up"));
    exits(&node, 0, "instance register queue 127.0.0.1:4");
    let earlier_beats = servers[0].requests(BEAT);
    for service in ["web", "db"] {
        servers[0].respond(&format!("/v3/admin/ns/service?serviceName={service}"), 500, "broken");
    }

    let second = link(&node, &servers, "incomplete");
    let log = second.log.text();
    assert!(log.contains("there too: 127.0.0.1:4 of") && !log.contains("127.0.0.1:3 of"), "{log}");
    eventually(DEADLINE, || ensure(servers[0].requests(BEAT) > earlier_beats, || second.log.text()));
}

#[test]
fn an_unreadable_service_stops_an_import_but_not_a_one_way_link() {
    const BROKEN: &str = "/v3/admin/ns/service?serviceName=db";
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    let _provider = provider(&nacos, "web", 1);
    exits(&nacos, 0, "instance register db 127.0.0.1:3");
    servers[0].respond(BROKEN, 500, "broken");
    let (status, output) = start_import(&node, &servers, "--apply").finish(DEADLINE);
    assert!(status.code() == Some(1) && output.contains("HTTP 500"), "{output}");

    let link = start_import(&node, &servers, "--follow --interval 100ms");
    let line = wait_for_line(&link.log, "incomplete; changes copied", DEADLINE);
    assert!(line.contains("unreadable in Nacos: service public/DEFAULT_GROUP/db"), "{line}");
    wait_for_ports(&node, "web", &[1]);
    servers[0].restore(BROKEN);
    wait_for_line(&link.log, "caught up", DEADLINE);
    wait_for_ports(&node, "db", &[3]);
}

#[test]
fn changes_that_the_link_never_copies_are_named() {
    const NAMESPACE: &str = "/nacos/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev";
    const REMOVED: &str = "namespace dev was removed in Nacos, but not on Muster";
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    nacos.post(NAMESPACE).data();
    exits(&nacos, 0, "instance register db 127.0.0.1:3");
    let _link = link(&node, &servers, "caught up");
    exits(&node, 0, "migration switch muster");
    nacos.delete(NAMESPACE).data();
    prints(
        &node,
        0,
        "instance disable db 127.0.0.1:3",
        "is persistent, so the link does not copy this change",
    );
    wait_for_status(&node, REMOVED, true);
    node.delete(NAMESPACE).data();
    wait_for_status(&node, REMOVED, false);
}

#[test]
fn an_export_gets_musters_values_or_the_command_fails() {
    const DRAIN: &str = "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=1&enabled=false";
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    let _provider = provider(&node, "web", 1);
    let link = link(&node, &servers, "caught up");
    nacos.put(DRAIN).ok();
    exits(&node, 0, "instance drain 127.0.0.1 --undo");
    nacos.get("/nacos/v1/ns/instance/list?serviceName=web").has(200, "127.0.0.1");
    wait_for_line(&link.log, "undid the drain of 127.0.0.1:1 of public/DEFAULT_GROUP/web", DEADLINE);

    servers[0].accept_writes("/v3/admin/ns/instance");
    nacos.put(DRAIN).ok();
    prints(&node, 1, "instance enable web 127.0.0.1:1", "the link cannot copy 127.0.0.1:1 of web");
}

#[test]
fn instance_is_not_ready_while_the_link_cannot_copy_it() {
    let nacos = start_node();
    let node = start_node();
    let servers = [server_of(&nacos)];
    let target = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = target.local_addr().expect("it is bound").port();
    exits(&node, 0, "check bind TCP --service web --readiness --timeout 1s --force");
    let _provider = provider(&node, "web", port);
    let link = link(&node, &servers, "caught up");
    exits(&node, 0, &format!("instance wait web 127.0.0.1:{port}"));
    wait_for_ports(&nacos, "web", &[port]);
    drop(link);
    let wait = naming::start(&node, &format!("instance wait web 127.0.0.1:{port}"));
    wait_for_output(&wait, "the link has not copied it to Nacos");
}

#[test]
fn the_end_waits_for_the_connections_of_every_server_and_refuses_if_they_are_unknown() {
    const CONNECTIONS: &str = "/v3/admin/core/loader/current";
    let nacos = start_node();
    let node = start_node();
    let servers = [(); 2].map(|()| server_of(&nacos));
    let _consumer = Grpc::connect(nacos.grpc()).set_up(SETUP);
    servers[0].respond(CONNECTIONS, 200, "{}");
    let mut first = link(&node, &servers, "caught up");
    wait_for_status(&node, "gRPC connections to Nacos: 1", true);
    prints(&node, 1, "migration end", "gRPC connections to Nacos: 1");
    exits(&node, 0, "migration end --allow-connections");
    first.wait(DEADLINE);

    servers[1].respond(CONNECTIONS, 500, "broken");
    let mut second = link(&node, &servers, "caught up");
    prints(&node, 1, "migration end", "the link cannot count the gRPC connections to Nacos");
    exits(&node, 0, "migration end --allow-connections");
    second.wait(DEADLINE);

    let _third = link(&node, &servers, "caught up");
    servers.iter().for_each(|server| server.set_down(true));
    wait_for_status(&node, "Last error", true);
    servers.iter().for_each(|server| server.set_down(false));
    wait_for_status(&node, "Nacos has just returned", true);
    prints(&node, 1, "migration end", "Nacos has just returned");
}
