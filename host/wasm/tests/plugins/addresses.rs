//! A target whose name has several addresses, for each way of connecting.

use crate::support::*;
use futures_util::future::join_all;
use muster_wasm::{CheckCall, Outcome, PluginHostOptions};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, UdpSocket};

const REFUSES: Ipv4Addr = Ipv4Addr::new(127, 0, 80, 2);
const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 80, 3);

/// Returns a call to a name whose last address is that of `server`.
fn named(server: SocketAddr, mode: &str) -> CheckCall {
    let mut call = call((SILENT, server.port()).into(), mode);
    call.other_addresses = vec![REFUSES.into(), server.ip()];
    Arc::make_mut(&mut call.target).address = "web.test".into();
    call
}

/// Fills the backlog of a listener, which then drops further requests.
fn drop_connections(port: u16) -> impl Sized {
    let address = (SILENT, port).into();
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(address).unwrap();
    let listener = socket.listen(1).unwrap();
    let connect = || TcpStream::connect_timeout(&address, Duration::from_millis(200)).ok();
    (listener, std::iter::from_fn(connect).collect::<Vec<_>>())
}

#[tokio::test]
async fn a_silent_and_a_closed_address_do_not_hide_the_last() {
    let fixture = HostFixture::new().await;
    let server = serve_response("HTTP/1.1 200 OK\r\n\r\nup".into()).await;
    let _silent = drop_connections(server.port());
    let authority = format!("web.test:{}", server.port());
    for (guest, mode, expected) in [
        ("watches_counter", "", "HTTP/1.1 200 OK    up"),
        ("watches_counter", "fetches", "200 2 false"),
        ("uses_wasi_http", &authority, "200 up"),
        ("dials_elsewhere", "", "reached"),
    ] {
        let check = fixture.check_with(guest, |manifest| {
            manifest.grants.wasi_sockets = guest == "dials_elsewhere";
            manifest.instances.pure = !manifest.grants.wasi_sockets;
        });
        let check = check.await;
        // The host starts the second probe of a pure check itself.
        for _ in 0..2 {
            assert_eq!(verdict_message(check.check(named(server, mode)).await.result), expected);
        }
    }
    let server = crate::udp::echo().await;
    let _silent = UdpSocket::bind((SILENT, server.port())).await.unwrap();
    let run = fixture.check("sends_datagrams").await.check(named(server, "")).await;
    assert_eq!(run.result.unwrap().outcome, Outcome::Passed);
}

#[tokio::test]
async fn a_failure_names_the_addresses() {
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("watches_counter", |manifest| manifest.instances.pure = true).await;
    let message = async |call| verdict_message(check.check(call).await.result);
    let server = serve_response("7".into()).await;
    assert_eq!(
        message(CheckCall { state: "7".into(), ..named(server, "") }).await,
        format!("stalled (at {server})")
    );
    let closed = closed().await;
    let tried = format!("(tried {SILENT}:{port}, {REFUSES}:{port}, {closed})", port = closed.port());
    for mode in ["", "fetches"] {
        assert_eq!(message(named(closed, mode)).await, format!("connection refused {tried}"));
    }
    let _silent = drop_connections(closed.port());
    let timed_out = message(CheckCall { deadline: SHORT_DEADLINE, ..named(closed, "") }).await;
    assert!(timed_out.starts_with("no response within") && timed_out.ends_with(&tried), "{timed_out}");
}

#[tokio::test]
async fn checks_that_wait_for_a_connection_give_up_scarce_instances() {
    let fixture = HostFixture::with(PluginHostOptions { pool: 16, max_in_flight: 4, ..options() }).await;
    let check = fixture.check("hangs_in_host_call").await;
    let held = HeldTarget::new().await.hold(&check, 2).await;
    let _silent = drop_connections(fixture.silent.port());

    // In two instances, all but four of these would miss their deadline.
    let dark =
        || CheckCall { deadline: Duration::from_secs(2), ..call((SILENT, fixture.silent.port()).into(), "") };
    for run in join_all((0..10).map(|_| check.check(dark()))).await {
        assert_eq!(run.result.unwrap().code, "timed-out");
    }

    // The first address delays this connection, which is passed to the second run.
    let slow = HeldTarget::new().await;
    let _silent = drop_connections(slow.address.port());
    let respond =
        async { tokio::io::AsyncWriteExt::write_all(&mut slow.accept().await, b"x").await.unwrap() };
    let (run, ()) = tokio::join!(check.check(named(slow.address, "")), respond);
    assert_eq!(verdict_message(run.result), "1 bytes");
    held.release().await;
}
