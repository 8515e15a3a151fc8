//! Invalid HTTP/2 on the gRPC port, written frame by frame. The node closes the connection or stream, keeps
//! serving other clients, and its memory stays bounded. Source: RFC 9113.

use muster_tests::grpc::Payload;
use muster_tests::wait::{Stopwatch, ensure, eventually};
use muster_tests::{Config, Node};
use prost::Message as _;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Timeout for the node to close a connection on a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);
/// Maximum growth of the node's memory in a test, in bytes. The declared lengths are many times larger.
const MAX_MEMORY_GROWTH: u64 = 96 << 20;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Types and flags. Source: RFC 9113, section 6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// POST `/Request/request`, as literals. Source: RFC 7541, appendix A.
const REQUEST: &[u8] =
    b"\x83\x86\x04\x10/Request/request\x01\x09127.0.0.1\x0f\x10\x10application/grpc\0\x02te\x08trailers";

/// Builds a frame with the correct length.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    frame_with_length(kind, flags, stream, payload.len(), payload)
}

/// Builds a frame that declares the given length.
fn frame_with_length(kind: u8, flags: u8, stream: u32, length: usize, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(length).expect("the length fits in u32").to_be_bytes();
    let mut frame = vec![length[1], length[2], length[3], kind, flags];
    frame.extend_from_slice(&stream.to_be_bytes());
    frame.extend_from_slice(payload);
    frame
}

fn node() -> Node {
    Node::with(Config::new().set("grpc", "max-connections-per-client", "2000"))
}

/// A raw TCP connection that is read only on demand.
struct RawConnection(TcpStream);

impl RawConnection {
    fn open(node: &Node) -> Self {
        let stream = TcpStream::connect(node.grpc()).expect("the node listens");
        stream.set_read_timeout(Some(Duration::from_millis(100))).expect("a timeout");
        stream.set_write_timeout(Some(Duration::from_millis(500))).expect("a timeout");
        Self(stream)
    }

    /// Opens a connection and sends a valid preface.
    fn with_preface(node: &Node) -> Self {
        let mut raw = Self::open(node);
        assert!(raw.send(PREFACE));
        raw
    }

    /// Returns whether all bytes were sent. Fails if the node has closed the connection or stopped reading.
    fn send(&mut self, bytes: &[u8]) -> bool {
        self.0.write_all(bytes).is_ok()
    }

    /// Reads frames until one matches. Returns `None` if the node closes the connection first.
    fn read_until(&mut self, predicate: impl Fn(u8, u8, u32) -> bool) -> Option<(u8, Vec<u8>)> {
        let (clock, mut received) = (Stopwatch::start(), Vec::new());
        let mut chunk = [0; 4_096];
        while clock.elapsed() < DEADLINE {
            while let Some(head) = received.first_chunk::<9>().copied() {
                let [a, b, c, kind, flags, stream @ ..] = head;
                let end = 9 + u32::from_be_bytes([0, a, b, c]) as usize;
                if received.len() < end {
                    break;
                }
                let payload: Vec<u8> = received.drain(..end).skip(9).collect();
                if predicate(kind, flags, u32::from_be_bytes(stream)) {
                    return Some((kind, payload));
                }
            }
            match muster_tests::http::uninterrupted(|| self.0.read(&mut chunk)) {
                Ok(0) => return None,
                Ok(read) => received.extend_from_slice(&chunk[..read]),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
                Err(_) => return None,
            }
        }
        unreachable!("the node neither answered nor closed in {DEADLINE:?}")
    }

    /// Waits for the node to close the connection. Returns its GOAWAY error code, if any.
    fn wait_for_close(&mut self) -> Option<u32> {
        let (_, payload) = self.read_until(|kind, _, _| kind == GOAWAY)?;
        assert!(self.read_until(|_, _, _| false).is_none(), "closed after it");
        payload.get(4..8)?.try_into().ok().map(u32::from_be_bytes)
    }
}

/// Asserts that the node responds on a new connection.
fn assert_serving(node: &Node) {
    let mut raw = RawConnection::with_preface(node);
    // `ServerCheckRequest`, the example in the specification.
    let message = b"\0\0\0\0\x3c\x12\x14\x1a\x12ServerCheckRequest\x1a\x24\x12\x22{\"headers\":{},\"module\":\"internal\"}";
    assert!(raw.send(&frame(HEADERS, END_HEADERS, 1, REQUEST)));
    assert!(raw.send(&frame(DATA, END_STREAM, 1, message)));
    let (_, response) = raw.read_until(|kind, _, stream| kind == DATA && stream == 1).expect("a response");
    let text = String::from_utf8_lossy(&response);
    assert!(text.contains("ServerCheckResponse") && text.contains("\"success\":true"), "{text}");
}

/// Waits until the node's memory is close to `before`.
fn assert_memory_bounded(node: &Node, before: u64) {
    eventually(DEADLINE, || {
        let now = node.resident_bytes();
        ensure(now < before + MAX_MEMORY_GROWTH, || format!("{} MiB more than before", (now - before) >> 20))
    });
}

#[test]
fn non_http2_connections_are_closed() {
    let node = node();
    for bytes in [
        &b"GET /nacos/v1/ns/instance/list HTTP/1.1\r\nHost: a\r\n\r\n"[..],
        &[0xff; 64],
        &[0; 64],
        b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n",
    ] {
        let mut raw = RawConnection::open(&node);
        assert!(raw.send(bytes));
        raw.wait_for_close();
    }
    assert_serving(&node);
}

#[test]
fn malformed_frames_close_only_their_connection() {
    let node = node();
    let large = frame_with_length(DATA, 0, 1, 1 << 20, &[0; 1_000]);
    let cases = [
        ("a frame larger than allowed", [frame(HEADERS, END_HEADERS, 1, REQUEST), large].concat()),
        ("data on stream 0", frame(DATA, 0, 0, b"x")),
        ("data on an idle stream", frame(DATA, 0, 5, b"x")),
        ("a server-initiated stream id", frame(HEADERS, END_HEADERS, 2, REQUEST)),
        ("headers that cannot be decoded", frame(HEADERS, END_HEADERS, 1, &[0xff; 40])),
        ("a ping of five bytes", frame(PING, 0, 0, b"12345")),
        ("a malformed SETTINGS frame", frame(4, 0, 0, b"1234")),
        ("a window update of zero", frame(8, 0, 0, &[0; 4])),
        (
            "a frame inside a header block",
            [frame(HEADERS, 0, 1, REQUEST), frame(PING, 0, 0, &[0; 8])].concat(),
        ),
    ];
    for (case, bytes) in cases {
        let mut raw = RawConnection::with_preface(&node);
        raw.send(&bytes);
        let code = raw.wait_for_close();
        assert_ne!(code, Some(0), "{case}: GOAWAY has no error code");
    }
    assert_serving(&node);
}

#[test]
fn endless_headers_are_cut_off() {
    let node = node();
    let before = node.resident_bytes();
    let mut raw = RawConnection::with_preface(&node);
    raw.send(&frame(HEADERS, 0, 1, REQUEST));
    // Repeat a header that is not added to the HPACK table.
    let extra = frame(CONTINUATION, 0, 1, &[&b"\0\x01a\x7f\x01"[..], &[b'v'; 128]].concat());
    let sent = (0..200_000).take_while(|_| raw.send(&extra)).count();
    assert!(sent < 200_000, "{} MiB of headers were taken", (sent * extra.len()) >> 20);
    assert_ne!(raw.wait_for_close(), Some(0));
    assert_memory_bounded(&node, before);
    assert_serving(&node);
}

#[test]
fn declared_body_length_is_not_preallocated() {
    let node = node();
    let before = node.resident_bytes();
    let mut all: Vec<RawConnection> = (0..500)
        .map(|_| {
            let mut raw = RawConnection::with_preface(&node);
            raw.send(&frame(HEADERS, END_HEADERS, 1, REQUEST));
            // Declare a 9 MiB message and send only its beginning.
            raw.send(&frame(DATA, 0, 1, &[&[0, 0, 0x90, 0, 0][..], &[b'x'; 1_000]].concat()));
            raw
        })
        .collect();
    assert_serving(&node);
    assert_memory_bounded(&node, before);
    // A length above the limit is rejected before any of the message arrives.
    let mut raw = RawConnection::with_preface(&node);
    raw.send(&frame(HEADERS, END_HEADERS, 1, REQUEST));
    raw.send(&frame(DATA, 0, 1, &[0, 0xff, 0xff, 0xff, 0xff]));
    let refused =
        raw.read_until(|kind, flags, stream| kind == HEADERS && flags & END_STREAM != 0 && stream == 1);
    assert!(refused.is_some(), "a status without a message");
    // The other connections are still open.
    let acknowledged = all.iter_mut().filter_map(|raw| {
        raw.send(&frame(PING, 0, 0, b"whatever"));
        raw.read_until(|kind, flags, _| kind == PING && flags == 1)
    });
    assert_eq!(acknowledged.count(), 500);
}

#[test]
fn calls_without_a_body_use_little_memory() {
    let node = node();
    let before = node.resident_bytes();
    let waiting: Vec<RawConnection> = (0..40)
        .map(|_| {
            let mut raw = RawConnection::with_preface(&node);
            for call in 0..200 {
                raw.send(&frame(HEADERS, END_HEADERS, 1 + 2 * call, REQUEST));
            }
            raw
        })
        .collect();
    assert_serving(&node);
    assert_memory_bounded(&node, before);
    drop(waiting);
    assert_serving(&node);
}

#[test]
fn rapidly_reset_streams_do_not_accumulate() {
    let node = node();
    let before = node.resident_bytes();
    let mut raw = RawConnection::with_preface(&node);
    for call in 0..50_000 {
        let stream = 1 + 2 * call;
        let both = [frame(HEADERS, END_HEADERS, stream, REQUEST), frame(RESET, 0, stream, &[0, 0, 0, 8])];
        if !raw.send(&both.concat()) {
            break;
        }
    }
    assert_memory_bounded(&node, before);
    assert_serving(&node);
}

#[test]
fn unread_ping_acks_do_not_accumulate() {
    let node = node();
    let before = node.resident_bytes();
    let mut raw = RawConnection::with_preface(&node);
    let pings = frame(PING, 0, 0, b"whatever").repeat(1_000);
    // The acknowledgements would take 64 MiB if the node buffered them.
    let sent = (0..4_000).take_while(|_| raw.send(&pings)).count();
    assert!(sent > 0);
    assert_memory_bounded(&node, before);
    assert_serving(&node);
}

/// Returns the frames of a unary call with extra `headers`.
fn unary(stream: u32, headers: &[u8], message: &[u8]) -> Vec<u8> {
    [
        frame(HEADERS, END_HEADERS, stream, &[REQUEST, headers].concat()),
        frame(DATA, END_STREAM, stream, message),
    ]
    .concat()
}

fn server_check(padding: usize) -> Vec<u8> {
    Payload::new("ServerCheckRequest", &format!("{{{}}}", " ".repeat(padding))).encode_to_vec()
}

#[test]
fn a_client_may_reset_all_its_calls_while_the_node_stalls() {
    let node = node();
    let (mut raw, check) = (RawConnection::with_preface(&node), muster_tests::grpc::frame(&server_check(0)));
    assert!(raw.send(&unary(1, b"", &check)));
    raw.read_until(|kind, _, _| kind == DATA).expect("a response");
    let timed_out = |call: u32| {
        [frame(HEADERS, END_HEADERS, 3 + 2 * call, REQUEST), frame(RESET, 0, 3 + 2 * call, &[0, 0, 0, 8])]
    };
    let calls: Vec<u8> = (0..256).flat_map(timed_out).flatten().collect();
    node.pause_while(|| assert!(raw.send(&[calls, unary(1_001, b"", &check)].concat())));
    let (kind, _) = raw
        .read_until(|kind, _, stream| kind == GOAWAY || (kind == DATA && stream == 1_001))
        .expect("a frame");
    assert_eq!(kind, DATA);
}

#[test]
fn a_stopping_node_sends_goaway_and_answers_open_calls() {
    let mut node = Node::with(Config::new().text("http", "shutdown-timeout", "60s"));
    let (mut raw, check) = (RawConnection::with_preface(&node), muster_tests::grpc::frame(&server_check(0)));
    assert!(raw.send(&[frame(HEADERS, END_HEADERS, 1, REQUEST), unary(3, b"", &check)].concat()));
    raw.read_until(|kind, _, stream| kind == DATA && stream == 3).expect("a response");
    node.terminate();
    let (_, goaway) = raw.read_until(|kind, _, _| kind == GOAWAY).expect("GOAWAY");
    assert_eq!(goaway[4..8], [0; 4], "NO_ERROR");
    assert!(raw.send(&frame(DATA, END_STREAM, 1, &check)));
    raw.read_until(|kind, _, stream| kind == DATA && stream == 1).expect("a response to the open call");
    assert!(node.wait().success(), "a client that never acknowledges does not hold the node up");
}

#[test]
fn gzip_is_accepted_up_to_the_message_limit() {
    let node = Node::with(Config::new().text("grpc", "max-message", "1MiB"));
    let response_headers = |encoding: &[u8; 4], padding| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(&server_check(padding)).expect("compressed");
        let mut message = muster_tests::grpc::frame(&encoder.finish().expect("compressed")).to_vec();
        message[0] = 1;
        muster_tests::grpc::wait(async {
            let socket = tokio::net::TcpStream::connect(node.grpc()).await.expect("the node listens");
            let (mut sender, connection) = h2::client::handshake(socket).await.expect("HTTP/2");
            muster_tests::grpc::runtime().spawn(connection);
            let request = http::Request::post("http://localhost/Request/request")
                .header("grpc-encoding", &encoding[..]);
            let (response, mut body) =
                sender.send_request(request.body(()).expect("a request"), false).expect("sent");
            body.send_data(message.into(), true).expect("sent");
            response.await.expect("a response").into_parts().0.headers
        })
    };
    assert_eq!(
        response_headers(b"gzip", 500 << 10).get("grpc-status"),
        None,
        "an error would have no message"
    );
    assert_eq!(response_headers(b"gzip", 2 << 20)["grpc-status"], "8");
    let refused = response_headers(b"zstd", 0);
    assert!(
        refused["grpc-status"] == "12" && refused["grpc-accept-encoding"] == "gzip,identity",
        "{refused:?}"
    );
}

#[test]
fn the_headers_of_a_payload_are_bounded() {
    let client = crate::common::client();
    let call_with_header_size = |bytes| {
        let payload = Payload::new("HealthCheckRequest", "{}").header("app", &"x".repeat(bytes));
        client
            .call_raw("/Request/request", &payload.encode_to_vec())
            .map(drop)
            .map_err(|refused| refused.status)
    };
    assert_eq!((call_with_header_size(1 << 20), call_with_header_size(60 << 10)), (Err(Some(8)), Ok(())));
}
