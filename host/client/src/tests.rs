//! The client against a scripted server.

use super::*;
use http::Method;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, sync_channel};

const TIMEOUT: Duration = Duration::from_secs(60);
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// Serves one connection after another. Each gets its responses, one for each request, and is then closed. Returns
/// the URL and the heads of the requests.
fn serve(connections: &'static [&[&str]]) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let (heads, received) = sync_channel(16);
    std::thread::spawn(move || {
        for responses in connections {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            for response in *responses {
                let lines = (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
                let _ = heads.send(lines.collect::<Vec<_>>().join("\n"));
                stream.get_mut().write_all(response.as_bytes()).unwrap();
            }
        }
    });
    (url, received)
}

async fn fetch(client: &Client, method: Method, url: &str) -> Result<Bytes, Error> {
    let request = Request::builder().method(method).uri(url).body(Bytes::new()).unwrap();
    client.fetch(request, TIMEOUT, 2).await.map(Response::into_body)
}

#[tokio::test]
async fn complete_response_counts_when_the_connection_closes() {
    let (url, heads) = serve(&[
        &["HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"],
        &["HTTP/1.0 200 OK\r\n\r\nok"],
    ]);
    for _ in 0..2 {
        assert_eq!(fetch(&Client::new(None), Method::POST, &url).await.unwrap(), "ok");
        let head = heads.recv().unwrap();
        assert!(head.contains("user-agent: muster/") && head.contains("content-length: 0"), "{head}");
    }
}

#[tokio::test]
async fn reads_share_a_connection_and_are_repeated_when_it_is_lost() {
    let ((url, heads), client) = (serve(&[&[OK, ""], &[OK]]), Client::new(None));
    assert_eq!(fetch(&client, Method::GET, &url).await.unwrap(), "ok");
    assert_eq!(fetch(&client, Method::GET, &url).await.unwrap(), "ok");
    assert_eq!(heads.try_iter().filter(|head| head.starts_with("GET / ")).count(), 3);
}

#[tokio::test]
async fn write_is_not_repeated() {
    let (url, heads) = serve(&[&[""], &[OK]]);
    let error = fetch(&Client::new(None), Method::PUT, &url).await.unwrap_err();
    assert!(matches!(error, Error::ConnectionLost(_)) && error.is_sent(), "{error}");
    assert_eq!(heads.try_iter().count(), 1);
}

#[tokio::test]
async fn truncated_oversized_and_invalid_responses_are_errors() {
    let (url, _) = serve(&[
        &["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no"],
        &["HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok!"],
        &["SSH-2.0\r\n\r\n"],
    ]);
    let client = Client::new(None);
    assert!(matches!(fetch(&client, Method::POST, &url).await, Err(Error::ConnectionLost(_))));
    assert_eq!(fetch(&client, Method::POST, &url).await, Err(Error::TooLarge(2)));
    assert!(matches!(fetch(&client, Method::POST, &url).await, Err(Error::InvalidResponse(_))));
}

#[tokio::test]
async fn request_without_a_connection_is_not_sent() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = socket.local_addr().unwrap();
    for (url, message) in [
        (format!("http://{closed}/"), "refused"),
        (format!("https://{closed}/"), "must begin with http://"),
        (closed.to_string(), "must begin with http:// or https://"),
    ] {
        let error = fetch(&Client::new(None), Method::POST, &url).await.unwrap_err();
        assert!(!error.is_sent() && error.to_string().contains(message), "{url}: {error}");
    }
    let url = "http://127.0.0.1:99999/".parse().unwrap();
    assert_eq!(address(&url), Err(Error::InvalidUrl("has an invalid port")));
}

#[tokio::test]
async fn a_silent_address_does_not_hide_the_next() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (silent, open) = (socket.listen(1).unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = [silent.local_addr().unwrap(), open.local_addr().unwrap()];
    // Once its backlog is full, a listener drops further requests.
    let mut backlog = Vec::new();
    while let Ok(stream) = std::net::TcpStream::connect_timeout(&addresses[0], Duration::from_millis(200)) {
        backlog.push(stream);
    }
    let stream =
        tokio::time::timeout(TIMEOUT, connect::connect_any(addresses.into())).await.unwrap().unwrap();
    assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
}
