//! Writes that wait in the socket of a frozen node.

use muster_tests::wait::{ensure, pause};
use muster_tests::{Node, never};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// Longer than a pause must last to be a stall.
const FREEZE: Duration = Duration::from_secs(4);

fn send(node: &Node, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.addr).expect("the kernel accepts it");
    stream.write_all(request.as_bytes()).expect("it fits into the socket");
    stream
}

fn publish(id: &str) -> String {
    let form = format!("dataId={id}&group=G&content=late");
    format!(
        "POST /nacos/v1/cs/configs HTTP/1.1\r\nhost: muster\r\nconnection: close\r\n\
         content-type: application/x-www-form-urlencoded\r\ncontent-length: {}\r\n\r\n{form}",
        form.len()
    )
}

fn response(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("a response");
    text
}

#[test]
fn only_the_writes_of_clients_that_have_left_are_dropped_after_a_stall() {
    let node = Node::start();
    let instance = "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=1&ephemeral=false";
    node.post(instance).ok();
    node.post("/nacos/v1/cs/configs?dataId=abandoned&group=G&content=newer").has(200, "true");
    let mut open = Vec::new();
    node.pause_while(|| {
        drop(send(&node, &publish("abandoned")));
        drop(send(&node, &format!("DELETE {instance} HTTP/1.1\r\nhost: muster\r\n\r\n")));
        open.extend(["half-closed", "awaited"].map(|id| send(&node, &publish(id))));
        open[0].shutdown(Shutdown::Write).expect("it is connected");
        pause(FREEZE);
    });
    let responses: Vec<_> = open.into_iter().map(response).collect();
    assert!(!responses[0].contains("200 OK") && responses[1].ends_with("true"), "{responses:?}");
    let read = |id: &str| node.get(format!("/nacos/v1/cs/configs?dataId={id}&group=G"));
    assert_eq!((read("half-closed").status, &*read("awaited").body), (404, "late"));
    never(Duration::from_secs(2), || {
        let state = (read("abandoned").body, node.get(instance).status);
        ensure(state == ("newer".to_owned(), 200), || format!("{state:?}"))
    });
}
