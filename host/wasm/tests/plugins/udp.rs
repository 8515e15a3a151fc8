//! Datagrams to the target.

use crate::support::*;
use muster_wasm::{LiveCall, Outcome};
use std::net::SocketAddr;
use tokio::net::UdpSocket;

/// Starts an echo server. Before each response, another socket sends a datagram that must not arrive.
pub async fn echo() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let other = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut datagram = [0; 64];
        while let Ok((length, peer)) = socket.recv_from(&mut datagram).await {
            other.send_to(b"not from the target", peer).await.unwrap();
            socket.send_to(&datagram[..length], peer).await.unwrap();
        }
    });
    address
}

pub async fn exchanges_and_replays_datagrams(fixture: &HostFixture, component: bytes::Bytes) {
    let mut manifest = manifest();
    manifest.instances.pure = true;
    fixture.host.load(component, manifest).await.unwrap();
    let check = fixture.host.health_check("guest").unwrap();
    let probe = async |address, mode| check.check(call(address, mode)).await.result.unwrap();
    let server = echo().await;
    for _ in 0..3 {
        assert_eq!(probe(server, "").await.outcome, Outcome::Passed);
    }
    // A connected socket holds its port, and the kernel refuses datagrams from anywhere else.
    let closed = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    closed.connect(server).await.unwrap();
    assert_eq!(probe(closed.local_addr().unwrap(), "").await.message, "connection refused");
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    assert_eq!(probe(silent.local_addr().unwrap(), "impatient").await.message, "timed out");
    let steps = assert_replays(fixture, LiveCall::Check(call(server, ""))).await;
    assert_eq!(steps, ["udp.open", "udp.send", "udp.receive"]);
}

pub async fn limits_apply(fixture: &HostFixture) {
    let mut without_dial = manifest();
    without_dial.grants.dial = false;
    let error = fixture.load("sends_datagrams", without_dial).await.unwrap_err();
    assert!(error.to_string().contains("dial = true"), "{error}");
    let check = fixture.check_with("sends_datagrams", |manifest| manifest.limits.traffic = 1000).await;
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for (mode, line) in [("sockets", "connections = 16"), ("flood", "traffic = ")] {
        let verdict = check.check(call(silent.local_addr().unwrap(), mode)).await.result.unwrap();
        assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Inconclusive, "denied"));
        assert!(verdict.message.contains(line), "{verdict:?}");
    }
}
