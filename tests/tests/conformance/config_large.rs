//! Large content and lists: every reader gets them complete, without a copy per reader in the node's memory.

use muster_tests::grpc::SETUP;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, encode, eventually};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const V1: &str = "/nacos/v1/cs/configs";
const MIB: usize = 1 << 20;

fn publish(node: &Node, id: &str, text: &str, extra: &str) {
    let body = format!("dataId={id}&group=G&content={}{extra}", encode(text));
    node.http().send(&Request::new("POST", V1).form(body).long_poll()).is(200, "true");
}

fn get(node: &Node, target: &str) -> Reply {
    node.http().send(&Request::new("GET", target).long_poll())
}

/// Opens clients that request `target` and never read the response.
fn stalled_clients(node: &Node, target: &str, count: usize) -> Vec<TcpStream> {
    let send_request = |_| {
        let mut client = TcpStream::connect(node.http().addr).expect("a connection");
        let request = format!("GET {target} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
        client.write_all(request.as_bytes()).expect("it is sent");
        client.set_nonblocking(true).expect("a socket");
        client
    };
    (0..count).map(send_request).collect()
}

/// Waits until at least `min` clients have begun to receive a response, and returns their number.
#[track_caller]
fn wait_for_responses(clients: &[TcpStream], min: usize) -> usize {
    eventually(Duration::from_secs(60), || {
        let count = clients.iter().filter(|client| client.peek(&mut [0]).is_ok()).count();
        ensure(count >= min, || format!("{count} responses have begun")).map(|()| count)
    })
}

#[test]
fn large_content_is_identical_in_every_api() {
    let (node, text) = (Node::start(), "\"content\":\"\" \\ \u{1F600}\t\u{1}\r\n".repeat(5_000));
    publish(&node, "long", &text, "&desc=%22content%22%3A%22%22");
    let beta = Request::new("POST", V1).header("betaIps", "127.0.0.9");
    node.http().send(&beta.form(format!("dataId=long&group=G&content={}", encode(&text)))).is(200, "true");
    for (target, pointer) in [
        ("v1/cs/configs?show=all", "/content"),
        ("v1/cs/configs?beta=true", "/data/content"),
        ("v2/cs/config?", "/data"),
        ("v3/client/cs/config?", "/data/content"),
        ("v3/admin/cs/config?", "/data/content"),
    ] {
        let json = get(&node, &format!("/nacos/{target}&dataId=long&group=G&groupName=G")).json();
        assert!(json.pointer(pointer).is_some_and(|content| *content == text), "{target}");
    }
    assert!(get(&node, &format!("{V1}?dataId=long&group=G")).body == text);
}

#[test]
fn readers_share_one_copy_of_large_content() {
    // Too large for the cache.
    let (node, text) = (Node::start(), "x".repeat(5 * MIB));
    publish(&node, "long", &text, "");
    let clients: Vec<_> = (0..20).map(|_| Grpc::connect(node.grpc()).set_up(SETUP)).collect();
    let growth = node.peak_growth(|| {
        let paths = ["v1/cs/configs", "v2/cs/config", "v3/client/cs/config"];
        let waiting = paths.map(|path| {
            stalled_clients(&node, &format!("/nacos/{path}?dataId=long&group=G&groupName=G"), 20)
        });
        assert!(waiting.iter().all(|clients| wait_for_responses(clients, 20) == 20));
        let read = |client: &Grpc| client.call("ConfigQueryRequest", r#"{"dataId":"long","group":"G"}"#);
        std::thread::scope(|threads| {
            for client in &clients {
                threads.spawn(|| assert!(read(client).json["content"] == text));
            }
        });
    });
    // One copy per reader of a single API would be 100 MiB.
    assert!(growth < 70 << 20, "{} MiB more", growth >> 20);
}

#[test]
fn concurrent_history_responses_are_limited() {
    let (node, text) = (Node::start(), "x".repeat(8 * MIB));
    publish(&node, "long", &text, "");
    let history = node.get("/nacos/v1/cs/history?search=accurate&dataId=long&group=G").json();
    let history_id = history["pageItems"][0]["id"].as_str().expect("a number");
    let record = format!("/nacos/v1/cs/history?dataId=long&group=G&nid={history_id}");
    let waiting = stalled_clients(&node, &record, 10);
    wait_for_responses(&waiting, 4);
    // Do as much work as all pending requests would take.
    for _ in &waiting {
        assert!(get(&node, &format!("{V1}?dataId=long&group=G")).body == text, "client reads need no permit");
    }
    assert_eq!(wait_for_responses(&waiting, 4), 4);
    drop(waiting);
    assert!(get(&node, &record).json()["content"] == text, "a disconnect releases its permit");
}

#[test]
fn concurrent_large_lists_are_limited_without_blocking_small_ones() {
    let (node, text) = (Node::start(), "x".repeat(MIB));
    (0..8).for_each(|id| publish(&node, &format!("long-{id}"), &text, ""));
    let list = |id: &str| format!("{V1}?search=blur&dataId={id}&group=&pageNo=1&pageSize=100");
    let contents_match = |id: &str| -> Vec<_> {
        let page = get(&node, &list(id)).json();
        page["pageItems"].as_array().expect("items").iter().map(|item| item["content"] == text).collect()
    };
    let growth = node.peak_growth(|| {
        let waiting = stalled_clients(&node, &list("long-*"), 40);
        wait_for_responses(&waiting, 4);
        assert_eq!((contents_match("long-0"), wait_for_responses(&waiting, 4)), (vec![true], 4));
    });
    // Buffering all responses would take 320 MiB.
    assert!(growth < 100 << 20, "{} MiB more", growth >> 20);
    assert_eq!(contents_match("long-*"), [true; 8], "a disconnect releases its permit");
}

#[test]
fn large_bodies_share_a_limit_that_exempts_small_ones() {
    let node = Node::with(Config::new().text("http", "max-body", "1MiB"));
    let begin_upload = |extra: &str| {
        let mut client = TcpStream::connect(node.http().addr).expect("a connection");
        let head = format!("POST {V1} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {MIB}\r\n{extra}\r\n");
        client.write_all(head.as_bytes()).expect("it is sent");
        client
    };
    let expect_status = |status: &str| {
        eventually(Duration::from_secs(60), || {
            let mut line = [0; 12];
            begin_upload("Expect: 100-continue\r\n").read_exact(&mut line).expect("a response");
            ensure(line.ends_with(status.as_bytes()), || String::from_utf8_lossy(&line).into())
        });
    };
    let mut unfinished: Vec<_> = (0..8).map(|_| begin_upload("")).collect();
    expect_status("100");
    unfinished.iter_mut().for_each(|client| client.write_all(&vec![b'x'; MIB - 1]).expect("it is sent"));
    expect_status("503");
    publish(&node, "short", &"x".repeat(60_000), "");
    drop(unfinished);
    expect_status("100");
}
