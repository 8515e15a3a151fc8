//! Asks a running node over its admin API.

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

/// Longest wait for an answer.
const MOST: Duration = Duration::from_secs(30);
/// The same where the node has a reason to wait, as for a change.
const LONGEST: Duration = Duration::from_secs(45);
/// The same where it takes in a file.
const OF_A_FILE: Duration = Duration::from_secs(660);
/// Longest answer, bytes.
const MOST_BYTES: usize = 64 << 20;
/// Where a node has its API unless told otherwise.
const CONTEXT: &str = "/nacos";

/// The node of a command line.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Server {
    /// The node: http://HOST:PORT or https://HOST:PORT, with its http.context-path where that is not /nacos
    #[arg(
        long = "server",
        value_name = "URL",
        env = "MUSTER_SERVER",
        default_value = "http://127.0.0.1:8848/nacos"
    )]
    pub(super) url: Uri,
    /// PEM file with who issued the certificate of the node, where that is no public authority
    #[arg(long = "ca", value_name = "FILE", env = "MUSTER_CA")]
    ca: Option<PathBuf>,
    /// PEM file with a certificate and its key, for a node that lets nobody in without
    #[arg(long = "cert", value_name = "FILE", env = "MUSTER_CERT")]
    cert: Option<PathBuf>,
}

impl Server {
    /// Another node, reached in the same way.
    pub(super) fn at(&self, url: Uri) -> Self {
        Self { url, ..self.clone() }
    }

    /// What the node answers under `data`. `path` begins behind the context path and may have a query.
    ///
    /// # Errors
    /// Why there is no answer, or what the node says is wrong, for people.
    pub(super) async fn ask(&self, method: Method, path: &str, body: Bytes) -> Result<Value, String> {
        let sent = Sent { body, kind: "application/wasm".into(), ..Sent::default() };
        self.send(method, path, sent).await
    }

    /// What the node answers under `data` to a file in a body of the type `kind`, which may take minutes.
    ///
    /// # Errors
    /// As [`Server::ask`].
    pub(super) async fn post_file(&self, path: &str, kind: &str, body: Bytes) -> Result<Value, String> {
        let sent = Sent { body, kind: kind.to_owned(), headers: Vec::new(), is_file: true };
        self.send(Method::POST, path, sent).await
    }

    /// What the node answers to a form, as `read` reads it. There is no deadline: `read` and the node have theirs.
    ///
    /// # Errors
    /// As [`Server::ask`], and those of `read`.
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

    /// What the node answers under `data` to a form, whichever the method.
    ///
    /// # Errors
    /// As [`Server::ask`].
    pub(super) async fn send_form(&self, method: Method, path: &str, form: String) -> Result<Value, String> {
        if method == Method::GET {
            return self.send(method, &format!("{path}?{form}"), Sent::default()).await;
        }
        let kind = "application/x-www-form-urlencoded".into();
        self.send(method, path, Sent { body: form.into(), kind, ..Sent::default() }).await
    }

    /// What the node answers to a login, which has no envelope.
    ///
    /// # Errors
    /// As [`Server::ask`].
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
        // it says by itself who asks
        let headers = vec![(AUTHORIZATION.as_str(), "none".to_owned())];
        self.post_form(path, form, headers, read).await
    }

    async fn send(&self, method: Method, path: &str, sent: Sent) -> Result<Value, String> {
        let most = if sent.is_file { OF_A_FILE } else { MOST };
        let asked = tokio::time::timeout(most, exchange(self, method, path, sent, whole)).await;
        let answer = asked.unwrap_or_else(|_| Err(format!("no answer within {most:?}")));
        answer.map_err(|why| format!("{}: {why}", self.url))
    }

    /// Hands over what the node answers to a `GET`, as it comes.
    ///
    /// # Errors
    /// As [`Server::ask`], and those of `take`.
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
                match next.map_err(|_| format!("nothing more came within {MOST:?}"))? {
                    Some(Ok(frame)) => frame.data_ref().map_or(Ok(()), |data| take(data))?,
                    Some(Err(error)) => return Err(format!("the connection broke: {error}")),
                    None => return Ok(()),
                }
            }
        });
        answer.await.map_err(|why| format!("{}: {why}", self.url))
    }

    /// Prints what it answered, for people, and who it was: an address that was forgotten is another node's.
    pub(super) fn print(&self, text: &str) {
        print_line(&format!("asked {}\n{text}", self.url));
    }
}

/// What goes with a request.
#[derive(Clone, Default)]
struct Sent {
    body: Bytes,
    /// what the body is
    kind: String,
    headers: Headers,
    is_file: bool,
}

/// Headers by name.
pub(super) type Headers = Vec<(&'static str, String)>;

/// One request, whose answer `read` makes something of. Where the node wants to know who asks, and this is its machine, a file
/// of the node's says so.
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

/// A request, to be sent once or twice.
struct Asked {
    method: Method,
    /// path and query
    target: String,
    sent: Sent,
}

/// Drives a connection until the half of whoever sends over it is dropped.
type Driven = std::pin::Pin<Box<dyn Future<Output = ()>>>;
/// The connection of an answer that is not read yet.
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
    let host = server.url.host().ok_or("there is no host in it")?;
    let (is_tls, usual) = match server.url.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => return Err("the address must begin with http:// or https://".into()),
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
        format!("{error}{}", if server.ca.is_none() { "; --ca names who issued its certificate" } else { "" })
    })?;
    converse(TokioIo::new(stream), request, most).await
}

/// Sends a request, and hands over the connection over which the answer comes.
async fn converse<I: Read + Write + Unpin + 'static>(
    io: I,
    request: Request<Full<Bytes>>,
    most: Duration,
) -> Result<(Response<Incoming>, Open), String> {
    let (mut sender, connection) = http_client().handshake(io).await.map_err(|error| error.to_string())?;
    let mut connection: Driven = Box::pin(async move {
        // How it ends, the answer does not depend on.
        let _ = connection.await;
    });
    let exchange = tokio::time::timeout(most, async {
        tokio::select! {
            biased;
            reply = sender.send_request(request) => reply.map_err(|error| error.to_string()),
            () = &mut connection => Err("the connection broke".to_owned()),
        }
    });
    let reply = exchange.await.map_err(|_| format!("no answer within {most:?}"))??;
    Ok((reply, (sender, connection)))
}

/// What is in the envelope of an answer.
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
            .unwrap_or("it refused")
            .to_owned());
    }
    if let Some(why) = refusal(status, answer.as_ref()) {
        return Err(why);
    }
    match answer.as_ref().and_then(|answer| answer.get("data")) {
        Some(data) if status.is_success() => Ok(data.clone()),
        Some(Value::String(why)) if status.is_client_error() => Err(why.clone()),
        _ => Err(format!("it answered {status}: {}", excerpt(&body))),
    }
}

/// What a node says to somebody who may not, with what helps.
fn refusal(status: StatusCode, answer: Option<&Value>) -> Option<String> {
    let message = answer?.get("message")?.as_str()?;
    let is_refused = status == StatusCode::FORBIDDEN && answer?.get("path").is_some();
    let help = if message.contains("user not found") || message.contains("User not found") {
        ": `muster login`, or set MUSTER_TOKEN"
    } else if message.contains("expired") {
        ": `muster login` again"
    } else {
        ""
    };
    is_refused.then(|| format!("{message}{help}"))
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(300).collect()
}
