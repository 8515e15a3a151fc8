//! Client for a node's admin API.

use super::identity::{self, Identity};
use super::print_line;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::rt::{Read, Write};
use hyper_util::rt::TokioIo;
use muster_trust::ship::{connector, http_client};
use rustls::pki_types::ServerName;
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;

/// Timeout for a request.
const MOST: Duration = Duration::from_secs(30);
/// Timeout for a request that the node may hold, such as a long poll.
const LONGEST: Duration = Duration::from_secs(45);
/// Timeout for a file upload.
const OF_A_FILE: Duration = Duration::from_secs(660);
/// Maximum response size.
const MOST_BYTES: usize = 64 << 20;
/// Context path used when the URL has none.
const CONTEXT: &str = "/nacos";

/// Connection options for a node.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Server {
    /// URL of the node: http://HOST:PORT or https://HOST:PORT, plus its http.context-path if that is not
    /// /nacos
    #[arg(
        long = "server",
        value_name = "URL",
        env = "MUSTER_SERVER",
        default_value = "http://127.0.0.1:8848/nacos"
    )]
    pub(super) url: Uri,
    /// PEM file with the CA certificate, if the node's certificate is not from a public CA
    #[arg(long = "ca", value_name = "FILE", env = "MUSTER_CA")]
    ca: Option<PathBuf>,
    /// PEM file with a client certificate and its key, for mutual TLS
    #[arg(long = "cert", value_name = "FILE", env = "MUSTER_CERT")]
    cert: Option<PathBuf>,
}

impl Server {
    /// Returns a client for another node with the same TLS options.
    pub(super) fn at(&self, url: Uri) -> Self {
        Self { url, ..self.clone() }
    }

    /// Sends a request and returns the response's `data`. `path` is relative to the context path and may have
    /// a query.
    ///
    /// # Errors
    /// Returns a user-facing message if the request fails or the node reports an error.
    pub(super) async fn ask(&self, method: Method, path: &str, body: Bytes) -> Result<Value, String> {
        let sent = Sent { body, kind: "application/wasm".into(), ..Sent::default() };
        self.send(method, path, sent).await
    }

    /// Uploads a file and returns the response's `data`. This may take minutes.
    ///
    /// # Errors
    /// See [`Server::ask`].
    pub(super) async fn post_file(&self, path: &str, kind: &str, body: Bytes) -> Result<Value, String> {
        let sent = Sent { body, kind: kind.to_owned(), headers: Vec::new(), is_file: true };
        self.send(Method::POST, path, sent).await
    }

    /// Posts a form and passes the response to `read`. Reading the body has no timeout of its own.
    ///
    /// # Errors
    /// See [`Server::ask`]. Also returns the errors of `read`.
    pub(super) async fn post_form<T>(
        &self,
        path: &str,
        form: String,
        headers: Headers,
        read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
    ) -> Result<T, String> {
        let sent = Sent {
            body: form.into(),
            kind: "application/x-www-form-urlencoded".into(),
            headers,
            is_file: false,
        };
        exchange(self, Method::POST, path, sent, read).await.map_err(|why| format!("{}: {why}", self.url))
    }

    /// Sends a form with any method and returns the response's `data`.
    ///
    /// # Errors
    /// See [`Server::ask`].
    pub(super) async fn send_form(&self, method: Method, path: &str, form: String) -> Result<Value, String> {
        if method == Method::GET {
            return self.send(method, &format!("{path}?{form}"), Sent::default()).await;
        }
        let kind = "application/x-www-form-urlencoded".into();
        self.send(method, path, Sent { body: form.into(), kind, ..Sent::default() }).await
    }

    /// Logs in and returns the response, which has no envelope.
    ///
    /// # Errors
    /// See [`Server::ask`].
    pub(super) async fn log_in(&self, path: &str, fields: &[(&str, &str)]) -> Result<Value, String> {
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let read = async |reply: Response<Incoming>| {
            let status = reply.status();
            let body = Limited::new(reply.into_body(), MOST_BYTES).collect().await;
            let body = body.map_err(|error| error.to_string())?.to_bytes();
            if status.is_success() {
                return serde_json::from_slice(&body).map_err(|error| error.to_string());
            }
            Err(excerpt(&body))
        };
        // The form carries the credentials, so disable the key file fallback.
        let headers = vec![(AUTHORIZATION.as_str(), "none".to_owned())];
        self.post_form(path, form, headers, read).await
    }

    async fn send(&self, method: Method, path: &str, sent: Sent) -> Result<Value, String> {
        let most = if sent.is_file { OF_A_FILE } else { MOST };
        let asked = tokio::time::timeout(most, exchange(self, method, path, sent, whole)).await;
        let answer = asked.unwrap_or_else(|_| Err(format!("no response within {most:?}")));
        answer.map_err(|why| format!("{}: {why}", self.url))
    }

    /// Sends a `GET` and streams the response body to `on_chunk`.
    ///
    /// # Errors
    /// See [`Server::ask`]. Also returns the errors of `on_chunk`.
    pub(super) async fn stream(
        &self,
        path: &str,
        take: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let answer = exchange(self, Method::GET, path, Sent::default(), async |reply: Response<Incoming>| {
            if !reply.status().is_success() {
                return whole(reply).await.map(drop);
            }
            let mut body = reply.into_body();
            loop {
                let next = tokio::time::timeout(MOST, body.frame()).await;
                match next.map_err(|_| format!("no data received within {MOST:?}"))? {
                    Some(Ok(frame)) => frame.data_ref().map_or(Ok(()), |data| take(data))?,
                    Some(Err(error)) => return Err(format!("connection lost: {error}")),
                    None => return Ok(()),
                }
            }
        });
        answer.await.map_err(|why| format!("{}: {why}", self.url))
    }

    /// Prints `text` after the node's URL, so that a forgotten `--server` is noticed.
    pub(super) fn print(&self, text: &str) {
        print_line(&format!("server: {}\n{text}", self.url));
    }
}

/// Body and headers of a request.
#[derive(Clone, Default)]
struct Sent {
    body: Bytes,
    kind: String,
    headers: Headers,
    is_file: bool,
}

/// Header names and values.
pub(super) type Headers = Vec<(&'static str, String)>;

/// Sends a request and passes the response to `read`. If a local node requires authentication, retries with
/// its key file.
async fn exchange<T>(
    server: &Server,
    method: Method,
    path: &str,
    sent: Sent,
    read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
) -> Result<T, String> {
    let context = match server.url.path().trim_end_matches('/') {
        "" => CONTEXT,
        given => given,
    };
    let asked = Asked { method, target: format!("{context}{path}"), sent };
    let who = Identity::of(&server.url);
    let has_said =
        who.is_known() || asked.sent.headers.iter().any(|(name, _)| *name == AUTHORIZATION.as_str());
    let (reply, connection) = send(server, &asked, &who).await?;
    if reply.status() != StatusCode::FORBIDDEN || has_said || !identity::is_local(&server.url) {
        return read_over(reply, connection, read).await;
    }
    drop(connection);
    let refused = whole(reply).await.err().unwrap_or_default();
    let file =
        Asked { method: Method::GET, target: format!("{context}{}", identity::FILE), sent: Sent::default() };
    let (reply, connection) = send(server, &file, &who).await?;
    let file = read_over(reply, connection, whole).await.map_err(|_| refused.clone())?;
    let who = Identity::of_file(&file).map_err(|why| format!("{refused} ({why})"))?;
    let (reply, connection) = send(server, &asked, &who).await?;
    read_over(reply, connection, read).await
}

/// A request that can be sent again.
struct Asked {
    method: Method,
    /// Path and query.
    target: String,
    sent: Sent,
}

/// Drives a connection until its sender is dropped.
type Driven = std::pin::Pin<Box<dyn Future<Output = ()>>>;
/// A connection whose response body has not been read yet.
type Open = (SendRequest<Full<Bytes>>, Driven);

async fn read_over<T>(
    reply: Response<Incoming>,
    (sender, connection): Open,
    read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
) -> Result<T, String> {
    let reading = async move {
        let value = read(reply).await;
        drop(sender);
        value
    };
    let (value, ()) = tokio::join!(reading, connection);
    value
}

async fn send(server: &Server, asked: &Asked, who: &Identity) -> Result<(Response<Incoming>, Open), String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let host = server.url.host().ok_or("the URL has no host")?;
    let (is_tls, usual) = match server.url.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => return Err("the URL must begin with http:// or https://".into()),
    };
    let port = server.url.port_u16().unwrap_or(usual);
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let stream = TcpStream::connect((bare, port)).await.map_err(|error| text(&error))?;
    let Asked { method, target, sent: Sent { body, kind, headers, is_file } } = asked;
    let most = if *is_file { OF_A_FILE } else { LONGEST };
    let mut request = Request::builder().method(method).uri(target).header(HOST, format!("{host}:{port}"));
    if !body.is_empty() {
        request = request.header(CONTENT_TYPE, kind);
    }
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    if let Some(value) = who.authorization(method, target, body) {
        request = request.header(AUTHORIZATION, value);
    }
    let request = request.body(Full::new(body.clone())).map_err(|error| text(&error))?;
    if !is_tls {
        return converse(TokioIo::new(stream), request, most).await;
    }
    let connector = connector(server.ca.as_deref(), server.cert.as_deref()).map_err(|error| text(&error))?;
    let name = ServerName::try_from(bare.to_owned()).map_err(|error| text(&error))?;
    let stream = connector.connect(name, stream).await.map_err(|error| {
        format!("{error}{}", if server.ca.is_none() { "; pass the CA certificate with --ca" } else { "" })
    })?;
    converse(TokioIo::new(stream), request, most).await
}

/// Sends a request and returns the response with its connection.
async fn converse<I: Read + Write + Unpin + 'static>(
    io: I,
    request: Request<Full<Bytes>>,
    most: Duration,
) -> Result<(Response<Incoming>, Open), String> {
    let (mut sender, connection) = http_client().handshake(io).await.map_err(|error| error.to_string())?;
    let mut connection: Driven = Box::pin(async move {
        // The response does not depend on how the connection ends.
        let _ = connection.await;
    });
    let exchange = tokio::time::timeout(most, async {
        tokio::select! {
            biased;
            reply = sender.send_request(request) => reply.map_err(|error| error.to_string()),
            () = &mut connection => Err("connection lost".to_owned()),
        }
    });
    let reply = exchange.await.map_err(|_| format!("no response within {most:?}"))??;
    Ok((reply, (sender, connection)))
}

/// Reads a response and returns the `data` of its envelope.
pub(super) async fn whole(reply: Response<Incoming>) -> Result<Value, String> {
    let status = reply.status();
    let body = Limited::new(reply.into_body(), MOST_BYTES).collect().await;
    let body = body.map_err(|error| error.to_string())?.to_bytes();
    let answer = serde_json::from_slice::<Value>(&body).ok();
    // Nacos refuses some requests with HTTP status 200.
    if let Some(answer) =
        answer.as_ref().filter(|answer| answer["code"].as_u64().is_some_and(|code| code != 0))
        && status.is_success()
    {
        return Err(answer["data"]
            .as_str()
            .or(answer["message"].as_str())
            .unwrap_or("request rejected")
            .to_owned());
    }
    if let Some(why) = refusal(status, answer.as_ref()) {
        return Err(why);
    }
    match answer.as_ref().and_then(|answer| answer.get("data")) {
        Some(data) if status.is_success() => Ok(data.clone()),
        Some(Value::String(why)) if status.is_client_error() => Err(why.clone()),
        _ => Err(format!("unexpected response {status}: {}", excerpt(&body))),
    }
}

/// Returns the message of a 403 response, with a hint on how to authenticate.
fn refusal(status: StatusCode, answer: Option<&Value>) -> Option<String> {
    let message = answer?.get("message")?.as_str()?;
    let is_refused = status == StatusCode::FORBIDDEN && answer?.get("path").is_some();
    let help = if message.contains("user not found") || message.contains("User not found") {
        ": run `muster login`, or set MUSTER_TOKEN"
    } else if message.contains("expired") {
        ": run `muster login` again"
    } else {
        ""
    };
    is_refused.then(|| format!("{message}{help}"))
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(300).collect()
}
