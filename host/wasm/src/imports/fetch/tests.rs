use super::*;
use http::header;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

fn destination(url: &str, path: &str) -> Result<(String, String, bool), String> {
    parse_endpoint(url, path, MAX_LOOKUP_BODY_BYTES)
        .map(|(destination, name)| (destination.authority, destination.path, name.is_some()))
        .map_err(|error| error.to_string())
}

#[test]
fn path_does_not_change_the_endpoint_host() {
    let ok = |authority: &str, path: &str, tls| Ok((authority.to_owned(), path.to_owned(), tls));
    assert_eq!(
        destination("http://h:8080/nacos/serverlist?a=b", ""),
        ok("h:8080", "/nacos/serverlist?a=b", false)
    );
    assert_eq!(destination("https://h", "/other"), ok("h", "/other", true));
    assert_eq!(destination("https://h/send?token=a", "?sign=b"), ok("h", "/send?token=a&sign=b", true));
    assert_eq!(destination("https://h", "?sign=b"), ok("h", "/?sign=b", true));
    assert!(destination("ftp://h/", "").is_err());
    assert!(destination("http://user:pw@h/", "").is_err());
    assert!(destination("/only/path", "").is_err());
    assert!(destination("http://h:0/", "").is_err());
}

fn prepare_get(path: &str, headers: &[(&str, &str)]) -> Result<OutgoingRequest, FetchError> {
    let request = Request {
        method: "GET".into(),
        path: path.into(),
        headers: headers.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        body: Vec::new(),
        timeout_ms: None,
    };
    prepare(&FetchDestination::target("127.0.0.1:80".parse().unwrap(), "127.0.0.1", None, path, 0), request)
}

#[test]
fn authority_of_a_target_is_its_registered_name() {
    for (host, address, expected) in [
        ("shop.internal", "127.0.0.1:8080", "shop.internal:8080"),
        ("shop.internal", "127.0.0.1:80", "shop.internal"),
        ("127.0.0.1", "127.0.0.1:80", "127.0.0.1:80"),
        ("::1", "[::1]:8080", "[::1]:8080"),
        ("[::1]", "[::1]:8080", "[::1]:8080"),
    ] {
        let destination = FetchDestination::target(address.parse().unwrap(), host, None, "/", 0);
        assert_eq!(destination.authority, expected);
    }
}

#[test]
fn request_smuggling_is_rejected() {
    assert!(prepare_get("/a b", &[]).is_err());
    assert!(prepare_get("/\r\nGET /b", &[]).is_err());
    assert!(prepare_get("http://elsewhere/", &[]).is_err());
    assert!(prepare_get("/", &[("x", "a\r\nHost: b")]).is_err());
    assert!(matches!(prepare_get("/", &[("Transfer-Encoding", "chunked")]), Err(FetchError::Denied)));
    assert!(matches!(prepare_get("/", &[("content-length", "5")]), Err(FetchError::Denied)));
}

#[test]
fn check_may_set_the_host_header() {
    let plain = prepare_get("/", &[]).unwrap();
    assert_eq!(plain.headers()[header::HOST], "127.0.0.1:80");
    let named = prepare_get("/", &[("Host", "shop.example")]).unwrap();
    assert_eq!(named.headers()[header::HOST], "shop.example");
}

#[test]
fn the_host_decides_whether_the_connection_is_kept() {
    for value in ["close", "Keep-Alive"] {
        let request = prepare_get("/", &[("Connection", value)]).unwrap();
        assert_eq!(request.headers().get_all(header::CONNECTION).iter().collect::<Vec<_>>(), ["close"]);
    }
    assert!(matches!(prepare_get("/", &[("Connection", "Upgrade")]), Err(FetchError::Denied)));
}

/// What a test server does after its response.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    Close,
    Reset,
    StayOpen,
}

const fn keep(allows_abrupt_end: bool) -> BodyUse {
    BodyUse::Keep { limit: 64 << 10, allows_abrupt_end }
}

async fn connected_pair() -> (TcpStream, TcpStream) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

/// Fetches from a server that responds with `bytes`.
async fn fetch_with(bytes: &str, ending: Ending, body: BodyUse) -> FetchResult {
    let (client, mut server) = connected_pair().await;
    let respond = async move {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            assert_ne!(server.read_buf(&mut request).await.unwrap(), 0, "the request is truncated");
        }
        server.write_all(bytes.as_bytes()).await.unwrap();
        if ending == Ending::Reset {
            rustix::net::sockopt::set_socket_linger(&server, Some(Duration::ZERO)).unwrap();
        }
        (ending == Ending::StayOpen).then_some(server)
    };
    tokio::join!(send_request(client, prepare_get("/", &[]).unwrap(), body, None), respond).0
}

async fn fetch_raw_response(bytes: String) -> FetchResult {
    fetch_with(&bytes, Ending::Close, keep(false)).await
}

const WITHOUT_LENGTH: &str = "HTTP/1.0 200 OK\r\n\r\nok";
const CUT_OFF: [&str; 2] = [
    "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
];

#[tokio::test]
async fn an_unwanted_body_does_not_affect_the_status() {
    for bytes in [WITHOUT_LENGTH, CUT_OFF[0], CUT_OFF[1]] {
        for ending in [Ending::Close, Ending::Reset, Ending::StayOpen] {
            let discard = BodyUse::Discard { deadline: Instant::now() + Duration::from_secs(600) };
            let response = fetch_with(bytes, ending, discard).await;
            assert_eq!(response.map(|response| response.status).ok(), Some(200), "{bytes:?} {ending:?}");
        }
    }
}

#[tokio::test]
async fn an_abrupt_end_completes_only_a_checked_body_without_a_length() {
    assert_eq!(fetch_with(WITHOUT_LENGTH, Ending::Reset, keep(true)).await.unwrap().body, b"ok");
    assert!(fetch_with(WITHOUT_LENGTH, Ending::Reset, keep(false)).await.is_err());
    for bytes in CUT_OFF {
        for ending in [Ending::Close, Ending::Reset] {
            assert!(fetch_with(bytes, ending, keep(true)).await.is_err(), "{bytes:?} {ending:?}");
        }
    }
}

#[tokio::test]
async fn a_response_may_precede_the_request() {
    let (client, mut server) = connected_pair().await;
    server.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await.unwrap();
    client.readable().await.unwrap();
    let response = send_request(client, prepare_get("/", &[]).unwrap(), keep(false), None).await.unwrap();
    assert_eq!((response.status, &response.body[..]), (200, &b"ok"[..]));
}

#[tokio::test]
async fn malformed_response_headers_are_tolerated() {
    let headers = |lines: &str| format!("HTTP/1.1 200 OK\r\n{lines}Content-Length: 2\r\n\r\nok");
    let many: String = (0..400).map(|index| format!("X-{index}: a\r\n")).collect();
    for lines in ["X-Info: one\r\n two\r\n", "X-Info : one\r\n", "X Info: one\r\n", "nonsense\r\n", &many] {
        let response =
            fetch_raw_response(headers(lines)).await.unwrap_or_else(|error| panic!("{lines:?}: {error}"));
        assert_eq!((response.status, &response.body[..]), (200, &b"ok"[..]), "{lines:?}");
    }
    let folded = fetch_raw_response(headers("X-Info: one\r\n\t two\r\n")).await.unwrap();
    assert!(folded.headers.contains(&("x-info".into(), "one two".into())), "{:?}", folded.headers);
    assert!(matches!(
        fetch_raw_response("SSH-2.0-x\r\n\r\n".into()).await,
        Err(SecureError::Failed(FetchError::BadResponse(_)))
    ));
}

#[tokio::test]
async fn http2_server_is_told_from_a_malformed_response() {
    let settings_frame = "\0\0\0\x04\0\0\0\0\0";
    for (response, is_other_protocol) in [(settings_frame, true), ("HTTP/1.1 abc\r\n\r\n", false)] {
        let result = fetch_raw_response(response.into()).await;
        let Err(SecureError::Failed(FetchError::BadResponse(message))) = result else {
            panic!("{response:?}")
        };
        assert_eq!(message.contains("only HTTP/2"), is_other_protocol, "{message}");
    }
}
