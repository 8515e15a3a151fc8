//! Client for a node's admin API.

use super::identity::{self, CliIdentity};
use super::{eprint_line, local_node, print_line};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::rt::{Read, Write};
use hyper_util::rt::TokioIo;
use muster_protocols::http::STALE_HEADER;
use muster_trust::ship::{connector, http_client};
use rustls::pki_types::ServerName;
use serde_json::Value;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;
use tokio::net::TcpStream;

/// Timeout for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a request that the node may hold, such as a long poll.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(45);
/// Timeout for a file upload.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(660);
/// Maximum response size.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// Context path used when the URL has none.
const DEFAULT_CONTEXT_PATH: &str = "/nacos";

/// Connection options for a node.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct NodeClient {
    /// URL of the node: `http://HOST:PORT` or `https://HOST:PORT`, plus its http.context-path if that is not
    /// /nacos (`/.` for none). In the container image, the default follows the node's settings
    #[arg(
        long = "server",
        value_name = "URL",
        env = "MUSTER_SERVER",
        default_value = local_node::default_url()
    )]
    pub(super) url: Uri,
    /// Whether to send no credentials.
    #[arg(skip)]
    is_anonymous: bool,
    /// PEM file with the CA certificate, if the node's certificate is not from a public CA
    #[arg(long = "ca", value_name = "FILE", env = "MUSTER_CA")]
    ca: Option<PathBuf>,
    /// PEM file with a client certificate and its key, for mutual TLS
    #[arg(long = "cert", value_name = "FILE", env = "MUSTER_CERT")]
    cert: Option<PathBuf>,
    /// The member whose stored login is used, if it is not this one.
    #[arg(skip)]
    login_url: Option<Uri>,
}

impl NodeClient {
    /// Returns a client for another member with the same TLS options and login.
    pub(super) fn with_url(&self, url: Uri) -> Self {
        Self { url, login_url: Some(self.url.clone()), ..self.clone() }
    }

    /// Sends a request and returns the response's `data`. `path` is relative to the context path and may have
    /// a query.
    ///
    /// # Errors
    /// Returns a user-facing message if the request fails or the node reports an error.
    pub(super) async fn request(&self, method: Method, path: &str, body: Bytes) -> Result<Value, String> {
        let payload =
            RequestPayload { body, content_type: "application/wasm".into(), ..RequestPayload::default() };
        self.send(method, path, payload).await
    }

    /// Uploads a file and returns the response's `data`. This may take minutes.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn post_file(
        &self,
        path: &str,
        content_type: &str,
        body: Bytes,
    ) -> Result<Value, String> {
        let payload = RequestPayload {
            body,
            content_type: content_type.to_owned(),
            headers: Vec::new(),
            is_file: true,
        };
        self.send(Method::POST, path, payload).await
    }

    /// Posts a form and passes the response to `read`. Reading the body has no timeout of its own.
    ///
    /// # Errors
    /// See [`NodeClient::request`]. Also returns the errors of `read`.
    pub(super) async fn post_form<T>(
        &self,
        path: &str,
        form: String,
        headers: Headers,
        read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
    ) -> Result<T, String> {
        let payload = RequestPayload {
            body: form.into(),
            content_type: "application/x-www-form-urlencoded".into(),
            headers,
            is_file: false,
        };
        exchange(self, Method::POST, path, payload, read)
            .await
            .map_err(|reason| format!("{}: {reason}", self.url))
    }

    /// Sends a form with any method and returns the response's `data`.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn send_form(&self, method: Method, path: &str, form: String) -> Result<Value, String> {
        if method == Method::GET {
            return self.send(method, &format!("{path}?{form}"), RequestPayload::default()).await;
        }
        let content_type = "application/x-www-form-urlencoded".into();
        self.send(
            method,
            path,
            RequestPayload { body: form.into(), content_type, ..RequestPayload::default() },
        )
        .await
    }

    /// Sends a JSON body and returns the response's `data`.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn send_json(&self, method: Method, path: &str, body: &Value) -> Result<Value, String> {
        let (body, content_type) = (body.to_string().into(), "application/json".into());
        self.send(method, path, RequestPayload { body, content_type, ..RequestPayload::default() }).await
    }

    /// Returns a client for a foreign server, which must not see this node's credentials.
    pub(super) fn for_foreign(&self, url: Uri, ca: Option<PathBuf>, cert: Option<PathBuf>) -> Self {
        Self { ca, cert, is_anonymous: true, ..self.with_url(url) }
    }

    /// Logs in and returns the response, which has no envelope.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn log_in(&self, path: &str, fields: &[(&str, &str)]) -> Result<Value, String> {
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let read = async |response: Response<Incoming>| {
            let status = response.status();
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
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

    async fn send(&self, method: Method, path: &str, payload: RequestPayload) -> Result<Value, String> {
        let timeout = if payload.is_file { UPLOAD_TIMEOUT } else { REQUEST_TIMEOUT };
        let pending =
            tokio::time::timeout(timeout, exchange(self, method, path, payload, read_envelope)).await;
        let response = pending.unwrap_or_else(|_| Err(format!("no response within {timeout:?}")));
        response.map_err(|reason| format!("{}: {reason}", self.url))
    }

    /// Sends a `GET` and streams the response body to `on_chunk`.
    ///
    /// # Errors
    /// See [`NodeClient::request`]. Also returns the errors of `on_chunk`.
    pub(super) async fn stream(
        &self,
        path: &str,
        on_chunk: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let response = exchange(
            self,
            Method::GET,
            path,
            RequestPayload::default(),
            async |reply: Response<Incoming>| {
                if !reply.status().is_success() {
                    return read_envelope(reply).await.map(drop);
                }
                let mut body = reply.into_body();
                loop {
                    let next = tokio::time::timeout(REQUEST_TIMEOUT, body.frame()).await;
                    match next.map_err(|_| format!("no data received within {REQUEST_TIMEOUT:?}"))? {
                        Some(Ok(frame)) => frame.data_ref().map_or(Ok(()), |data| on_chunk(data))?,
                        Some(Err(error)) => return Err(format!("connection lost: {error}")),
                        None => return Ok(()),
                    }
                }
            },
        );
        response.await.map_err(|reason| format!("{}: {reason}", self.url))
    }

    /// Prints `text` after the node's URL, so that a forgotten `--server` is noticed.
    pub(super) fn print(&self, text: &str) {
        crate::output::announce_server(&self.url);
        print_line(text);
    }
}

/// Body and headers of a request.
#[derive(Clone, Default)]
struct RequestPayload {
    body: Bytes,
    content_type: String,
    headers: Headers,
    is_file: bool,
}

/// Header names and values.
pub(super) type Headers = Vec<(&'static str, String)>;

/// Sends a request and passes the response to `read`. If a local node requires authentication, retries with
/// its key file.
async fn exchange<T>(
    server: &NodeClient,
    method: Method,
    path: &str,
    payload: RequestPayload,
    read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
) -> Result<T, String> {
    let context = match server.url.path().trim_end_matches('/') {
        "" => DEFAULT_CONTEXT_PATH,
        local_node::NO_CONTEXT_PATH => "",
        context_path => context_path,
    };
    if server.is_anonymous {
        let request = AdminRequest { method, target: format!("{context}{path}"), payload };
        let (response, connection) = send(server, &request, &CliIdentity::Anonymous).await?;
        return read_response(response, connection, read).await;
    }
    let request = AdminRequest { method, target: format!("{context}{path}"), payload };
    let identity = CliIdentity::for_server(server.login_url.as_ref().unwrap_or(&server.url));
    let has_credentials = identity.has_credentials()
        || request.payload.headers.iter().any(|(name, _)| *name == AUTHORIZATION.as_str());
    let (response, connection) = send(server, &request, &identity).await?;
    let is_redacted = response.headers().contains_key(muster_protocols::access::REDACTED_HEADER);
    let needs_key = is_redacted || response.status() == StatusCode::FORBIDDEN;
    if !needs_key || has_credentials || !identity::is_local(&server.url) {
        return read_response(response, connection, read).await;
    }
    let identity = match key_identity(server, context).await {
        Ok(identity) => identity,
        Err(_) if is_redacted => return read_response(response, connection, read).await,
        Err(reason) => {
            let denial = read_response(response, connection, read_envelope).await.err().unwrap_or_default();
            return Err(reason.map_or_else(|| denial.clone(), |reason| format!("{denial} ({reason})")));
        }
    };
    drop(connection);
    let (response, connection) = send(server, &request, &identity).await?;
    read_response(response, connection, read).await
}

/// Reads the key file of a local node. The error has no reason if the node does not name the file.
async fn key_identity(server: &NodeClient, context: &str) -> Result<CliIdentity, Option<String>> {
    let file = AdminRequest {
        method: Method::GET,
        target: format!("{context}{}", identity::KEY_FILE_PATH),
        payload: RequestPayload::default(),
    };
    let (response, connection) = send(server, &file, &CliIdentity::Anonymous).await?;
    let file = read_response(response, connection, read_envelope).await.map_err(|_| None)?;
    Ok(CliIdentity::from_key_file(&file)?)
}

/// A request that can be sent again.
struct AdminRequest {
    method: Method,
    /// Path and query.
    target: String,
    payload: RequestPayload,
}

/// Drives a connection until its sender is dropped.
type ConnectionDriver = std::pin::Pin<Box<dyn Future<Output = ()>>>;
/// A connection whose response body has not been read yet.
type OpenConnection = (SendRequest<Full<Bytes>>, ConnectionDriver);

async fn read_response<T>(
    response: Response<Incoming>,
    (sender, connection): OpenConnection,
    read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, String>,
) -> Result<T, String> {
    warn_if_stale(&response);
    let reading = async move {
        let value = read(response).await;
        drop(sender);
        value
    };
    let (value, ()) = tokio::join!(reading, connection);
    value
}

/// Warns once per command, however many requests it makes.
fn warn_if_stale(response: &Response<Incoming>) {
    static WARNED: Once = Once::new();
    if let Some(reason) = response.headers().get(STALE_HEADER) {
        let reason = excerpt(reason.as_bytes());
        WARNED.call_once(|| {
            eprint_line(&format!("muster: warning: this node's data may be out of date: {reason}"))
        });
    }
}

async fn send(
    server: &NodeClient,
    pending: &AdminRequest,
    identity: &CliIdentity,
) -> Result<(Response<Incoming>, OpenConnection), String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let host = server.url.host().ok_or("the URL has no host")?;
    let (is_tls, default_port) = match server.url.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => return Err("the URL must begin with http:// or https://".into()),
    };
    let port = server.url.port_u16().unwrap_or(default_port);
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let stream = TcpStream::connect((bare, port)).await.map_err(|error| text(&error))?;
    let AdminRequest { method, target, payload: RequestPayload { body, content_type, headers, is_file } } =
        pending;
    let timeout = if *is_file { UPLOAD_TIMEOUT } else { LONG_POLL_TIMEOUT };
    let mut request = Request::builder().method(method).uri(target).header(HOST, format!("{host}:{port}"));
    if !body.is_empty() {
        request = request.header(CONTENT_TYPE, content_type);
    }
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    if let Some(value) = identity.authorization(method, target, body) {
        request = request.header(AUTHORIZATION, value);
    }
    let request = request.body(Full::new(body.clone())).map_err(|error| text(&error))?;
    if !is_tls {
        return send_over(TokioIo::new(stream), request, timeout).await;
    }
    let connector = connector(server.ca.as_deref(), server.cert.as_deref()).map_err(|error| text(&error))?;
    let name = ServerName::try_from(bare.to_owned()).map_err(|error| text(&error))?;
    let stream = connector.connect(name, stream).await.map_err(|error| {
        format!("{error}{}", if server.ca.is_none() { "; pass the CA certificate with --ca" } else { "" })
    })?;
    send_over(TokioIo::new(stream), request, timeout).await
}

/// Sends a request over an open connection and returns the response's `data`.
pub(super) async fn request_over<I: Read + Write + Unpin + 'static>(
    io: I,
    request: Request<Full<Bytes>>,
) -> Result<Value, String> {
    let (response, connection) = send_over(io, request, REQUEST_TIMEOUT).await?;
    read_response(response, connection, read_envelope).await
}

/// Sends a request and returns the response with its connection.
async fn send_over<I: Read + Write + Unpin + 'static>(
    io: I,
    request: Request<Full<Bytes>>,
    timeout: Duration,
) -> Result<(Response<Incoming>, OpenConnection), String> {
    let (mut sender, connection) = http_client().handshake(io).await.map_err(|error| error.to_string())?;
    let mut connection: ConnectionDriver = Box::pin(async move {
        // The response does not depend on how the connection ends.
        let _ = connection.await;
    });
    let exchange = tokio::time::timeout(timeout, async {
        tokio::select! {
            biased;
            response = sender.send_request(request) => response.map_err(|error| error.to_string()),
            () = &mut connection => Err("connection lost".to_owned()),
        }
    });
    let response = exchange.await.map_err(|_| format!("no response within {timeout:?}"))??;
    Ok((response, (sender, connection)))
}

/// Reads a response and returns the `data` of its envelope.
pub(super) async fn read_envelope(response: Response<Incoming>) -> Result<Value, String> {
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| error.to_string())?.to_bytes();
    let response = serde_json::from_slice::<Value>(&body).ok();
    // Nacos refuses some requests with HTTP status 200.
    if let Some(response) =
        response.as_ref().filter(|response| response["code"].as_u64().is_some_and(|code| code != 0))
        && status.is_success()
    {
        return Err(response["data"]
            .as_str()
            .or(response["message"].as_str())
            .unwrap_or("request rejected")
            .to_owned());
    }
    if let Some(reason) = forbidden_message(status, response.as_ref()) {
        return Err(reason);
    }
    match response.as_ref().and_then(|response| response.get("data")) {
        Some(data) if status.is_success() => Ok(data.clone()),
        Some(Value::String(reason)) if status.is_client_error() => Err(reason.clone()),
        _ => Err(format!("unexpected response {status}: {}", excerpt(&body))),
    }
}

/// Returns the message of a 403 response, with a hint on how to authenticate.
fn forbidden_message(status: StatusCode, response: Option<&Value>) -> Option<String> {
    let message = response?.get("message")?.as_str()?;
    let is_forbidden = status == StatusCode::FORBIDDEN && response?.get("path").is_some();
    let help = if message.contains("user not found") || message.contains("User not found") {
        ": run `muster login`, or set MUSTER_TOKEN"
    } else if message.contains("expired") {
        ": run `muster login` again"
    } else if message.contains("authorization failed") {
        " The user lacks a permission; an administrator can find out which with `muster access check`"
    } else {
        ""
    };
    is_forbidden.then(|| format!("{message}{help}"))
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(300).collect()
}
