use super::*;
use http::header;

fn place(url: &str, path: &str) -> Result<(String, String, bool), String> {
    endpoint_of(url, path, LOOKUP_BODY)
        .map(|(place, name)| (place.authority, place.path, name.is_some()))
        .map_err(|error| error.to_string())
}

#[test]
fn an_endpoint_keeps_its_host_whatever_the_path() {
    let ok = |authority: &str, path: &str, tls| Ok((authority.to_owned(), path.to_owned(), tls));
    assert_eq!(place("http://h:8080/nacos/serverlist?a=b", ""), ok("h:8080", "/nacos/serverlist?a=b", false));
    assert_eq!(place("https://h", "/other"), ok("h", "/other", true));
    assert!(place("ftp://h/", "").is_err());
    assert!(place("http://user:pw@h/", "").is_err());
    assert!(place("/only/path", "").is_err());
    assert!(place("http://h:0/", "").is_err());
}

fn sent(path: &str, headers: &[(&str, &str)]) -> Result<Outgoing, FetchError> {
    let request = Request {
        method: "GET".into(),
        path: path.into(),
        headers: headers.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        body: Vec::new(),
        timeout_ms: None,
    };
    prepare(&to_target("127.0.0.1:80".parse().unwrap(), path), request)
}

#[test]
fn a_guest_cannot_write_a_second_request() {
    assert!(sent("/a b", &[]).is_err());
    assert!(sent("/\r\nGET /b", &[]).is_err());
    assert!(sent("http://elsewhere/", &[]).is_err());
    assert!(sent("/", &[("x", "a\r\nHost: b")]).is_err());
    assert!(matches!(sent("/", &[("Transfer-Encoding", "chunked")]), Err(FetchError::Denied)));
    assert!(matches!(sent("/", &[("content-length", "5")]), Err(FetchError::Denied)));
}

#[test]
fn a_check_may_name_a_virtual_host() {
    let plain = sent("/", &[]).unwrap();
    assert_eq!(plain.headers()[header::HOST], "127.0.0.1:80");
    let named = sent("/", &[("Host", "shop.example")]).unwrap();
    assert_eq!(named.headers()[header::HOST], "shop.example");
}

/// Fetches from a server that responds with `bytes`.
#[allow(clippy::disallowed_methods, reason = "the task ends with the test")]
async fn answered(bytes: String) -> Answer {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0, "cut off");
        }
        stream.write_all(bytes.as_bytes()).await.unwrap();
    });
    plain(vec![address], sent("/", &[]).unwrap(), Some(CHECK_BODY)).await
}

#[tokio::test]
async fn an_answer_that_other_clients_take_is_taken() {
    let headers = |lines: &str| format!("HTTP/1.1 200 OK\r\n{lines}Content-Length: 2\r\n\r\nok");
    let many: String = (0..400).map(|index| format!("X-{index}: a\r\n")).collect();
    for lines in ["X-Info: one\r\n two\r\n", "X-Info : one\r\n", "X Info: one\r\n", "nonsense\r\n", &many] {
        let answer = answered(headers(lines)).await.unwrap_or_else(|error| panic!("{lines:?}: {error}"));
        assert_eq!((answer.status, &answer.body[..]), (200, &b"ok"[..]), "{lines:?}");
    }
    let folded = answered(headers("X-Info: one\r\n\t two\r\n")).await.unwrap();
    assert!(folded.headers.contains(&("x-info".into(), "one two".into())), "{:?}", folded.headers);
    assert!(matches!(
        answered("SSH-2.0-x\r\n\r\n".into()).await,
        Err(SecureError::Failed(FetchError::BadResponse(_)))
    ));
}
