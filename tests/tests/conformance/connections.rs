//! Behaviour at the connection limit of a port.

use muster_tests::grpc::{SETUP, wait};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, eventually};
use socket2::{Domain, Socket, Type};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(30);
const LIMIT: usize = 8;
const PUBLISH: &str = "POST /nacos/v1/cs/configs?dataId=a&group=G&content=a";

/// Connects from `127.0.0.<host>`.
fn connect_from(host: u8, to: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from(([127, 0, 0, host], 0)).into()).expect("a loopback address");
    socket.connect(&to.into()).expect("the node listens");
    socket.set_read_timeout(Some(DEADLINE)).expect("a timeout");
    socket.into()
}

/// Sends a request without a body from `127.0.0.<host>`, and returns the whole response.
fn request_from(host: u8, node: &Node, request: &str) -> String {
    let (mut stream, mut response) = (connect_from(host, node.addr), String::new());
    let request = format!("{request} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("sent");
    stream.read_to_string(&mut response).expect("a response");
    response
}

fn limited_node() -> Node {
    let config = Config::new().set("http", "max-connections", &LIMIT.to_string());
    Node::with(config.text("http", "header-timeout", "10m").text("http", "request-timeout", "10m"))
}

#[test]
fn idle_http_connections_of_the_heaviest_address_give_way() {
    let node = limited_node();
    let mut light = connect_from(3, node.addr);
    let _heavy: Vec<_> = (0..3 * LIMIT).map(|_| connect_from(2, node.addr)).collect();
    assert!(request_from(4, &node, PUBLISH).starts_with("HTTP/1.1 200"));
    let _refill = [2, 2].map(|host| connect_from(host, node.addr));
    // The address with the most connections may be a load balancer: its idle connections are evicted for its
    // new ones.
    eventually(DEADLINE, || {
        let response = request_from(2, &node, PUBLISH);
        ensure(response.starts_with("HTTP/1.1 200"), || response.clone())
    });
    light.write_all(b"GET /nacos/actuator/health HTTP/1.0\r\n\r\n").expect("still open");
    assert!(std::io::read_to_string(light).expect("a response").contains("UP"));
}

#[test]
fn probes_are_answered_while_all_http_connections_are_busy() {
    let node = limited_node();
    let begin_upload = |_| {
        let mut stream = connect_from(2, node.addr);
        let head =
            format!("{PUBLISH} HTTP/1.1\r\nHost: node\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n");
        stream.write_all(head.as_bytes()).expect("sent");
        let mut status = [0; 12];
        stream.read_exact(&mut status).expect("an interim response");
        assert_eq!(&status, b"HTTP/1.1 100");
        stream
    };
    let _busy: Vec<_> = (0..LIMIT).map(begin_upload).collect();
    let probe = request_from(2, &node, "GET /nacos/actuator/health/liveness");
    assert!(probe.starts_with("HTTP/1.1 200"), "{probe}");
    let refused = request_from(2, &node, PUBLISH);
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("http.max-connections"), "{refused}");
    assert!(request_from(3, &node, PUBLISH).starts_with("HTTP/1.1 200"));
}

#[test]
fn the_newest_grpc_connection_of_the_heaviest_address_gives_way() {
    let node = Node::with(Config::new().set("grpc", "max-connections", "3"));
    let [oldest, _, newest] = &[2; 3].map(|host| grpc_from(host, &node));
    grpc_from(3, &node).call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
    eventually(DEADLINE, || ensure(newest.is_closed(), || "still open".into()));
    oldest.call("HealthCheckRequest", "{}").ok("HealthCheckResponse");
}

fn grpc_from(host: u8, node: &Node) -> Grpc {
    let stream = connect_from(host, node.grpc());
    stream.set_nonblocking(true).expect("a socket");
    let local = stream.local_addr().expect("an address");
    let client =
        wait(async { Grpc::handshake(tokio::net::TcpStream::from_std(stream)?, local, node.grpc()).await });
    client.expect("HTTP/2").set_up(SETUP)
}
