//! Client for a node's admin API.

use super::identity::{self, CliIdentity};
use super::{Failure, eprint_line, local_node, print_line};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::uri::Builder;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use hyper::body::Bytes;
use muster_api::access::{CredentialFiles, GetCredentialFiles};
use muster_api::{Input, Output, Route};
use muster_client::{Body, CertificateError, Client, Tls};
use muster_protocols::http::STALE_HEADER;
use muster_protocols::http::codes::RESOURCE_NOT_FOUND;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::PathBuf;
use std::sync::{Once, OnceLock};
use std::time::Duration;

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
const FORM: &str = "application/x-www-form-urlencoded";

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
    /// Created for the first request.
    #[arg(skip)]
    http: OnceLock<Client>,
}

impl NodeClient {
    /// Returns a client for another member with the same TLS options and login.
    pub(super) fn with_url(&self, url: Uri) -> Self {
        Self { url, login_url: Some(self.url.clone()), http: OnceLock::new(), ..self.clone() }
    }

    /// Returns a client for a foreign server, which must not see this node's credentials.
    pub(super) fn for_foreign(&self, url: Uri, ca: Option<PathBuf>, cert: Option<PathBuf>) -> Self {
        Self { ca, cert, is_anonymous: true, ..self.with_url(url) }
    }

    /// Sends a request and returns its response.
    pub(super) async fn call<R: Route>(&self, request: &R) -> Result<Received<R::Response>, RequestFailure> {
        self.send(request, |request| request).await
    }

    /// Sends a request whose body is `file`. This may take minutes.
    pub(super) async fn upload<R: Route>(
        &self,
        request: &R,
        content_type: &str,
        file: Bytes,
    ) -> Result<Received<R::Response>, RequestFailure> {
        self.send(request, |request| request.with_body(content_type, file).with_timeout(UPLOAD_TIMEOUT)).await
    }

    /// Sends a request that `adjust` has changed, for example by adding a header.
    pub(super) async fn send<R: Route>(
        &self,
        request: &R,
        adjust: impl FnOnce(AdminRequest) -> AdminRequest,
    ) -> Result<Received<R::Response>, RequestFailure> {
        let request = adjust(self.encode(request)?);
        let json = Box::pin(self.fetch_json(&request, R::OUTPUT)).await;
        json.and_then(Received::new).map_err(|error| self.failure(&request, error))
    }

    /// Sends a request. Returns `None` if the node reports that the resource does not exist.
    pub(super) async fn find<R: Route>(
        &self,
        request: &R,
    ) -> Result<Option<Received<R::Response>>, RequestFailure> {
        match self.call(request).await {
            Err(failure) if failure.error.is_not_found() && self.has_routes().await => Ok(None),
            result => result.map(Some),
        }
    }

    /// Sends a request and streams the response body to `on_chunk`.
    pub(super) async fn download<R: Route>(
        &self,
        request: &R,
        on_chunk: &mut dyn FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let request = self.encode(request)?.with_timeout(LONG_POLL_TIMEOUT);
        let fail = |error| self.failure(&request, error);
        let mut response = self.exchange(&request).await.map_err(fail)?;
        if !response.status().is_success() {
            return Err(fail(rejection(&read_body(response).await.map_err(fail)?)).into());
        }
        while let Some(chunk) =
            response.body_mut().chunk(REQUEST_TIMEOUT).await.map_err(|error| fail(error.into()))?
        {
            on_chunk(&chunk)?;
        }
        Ok(())
    }

    fn encode<R: Route>(&self, request: &R) -> Result<AdminRequest, RequestFailure> {
        let encoded = AdminRequest::encode(request);
        encoded.map_err(|error| RequestFailure {
            url: self.url.to_string(),
            error: Box::new(error),
            hint: "",
        })
    }

    async fn fetch_json(&self, request: &AdminRequest, output: Output) -> Result<Value, NodeError> {
        let response = self.fetch(request).await?;
        match output {
            Output::Envelope => read_envelope(&response),
            _ if response.status().is_success() => Ok(serde_json::from_slice(response.body())?),
            _ => Err(rejection(&response)),
        }
    }

    // TRANSITIONAL: the methods from here to `stream` are removed once all commands are converted, except
    // `has_routes`, and `post_form` and `post_query` for Nacos's v1 routes.

    /// Sends a request and returns the response's `data`. `path` is relative to the context path and may have
    /// a query.
    ///
    /// # Errors
    /// Returns a user-facing message if the request fails or the node reports an error.
    pub(super) async fn request(&self, method: Method, path: &str, body: Bytes) -> Result<Value, String> {
        self.call_path(&AdminRequest::new(method, path).with_body("application/wasm", body)).await
    }

    /// Sends a request without a body. Returns `None` if the node reports that the resource does not exist.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn find_path(&self, method: Method, path: &str) -> Result<Option<Value>, String> {
        let request = AdminRequest::new(method, path);
        match self.try_call(&request).await {
            Err(error) if error.is_not_found() && self.has_routes().await => Ok(None),
            result => result.map(Some).map_err(|error| self.failure(&request, error).to_string()),
        }
    }

    /// Returns whether the context path is right. An unknown route has the same code as a missing resource.
    async fn has_routes(&self) -> bool {
        let liveness = AdminRequest::new(Method::GET, "/v3/console/health/liveness");
        !self.try_call(&liveness).await.is_err_and(|error| error.is_not_found())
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
        let request = AdminRequest::new(Method::POST, path).with_body(content_type, body);
        self.call_path(&AdminRequest { timeout: UPLOAD_TIMEOUT, ..request }).await
    }

    /// Posts a form and returns the headers of the successful response.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn post_form(
        &self,
        path: &str,
        form: String,
        headers: Headers,
    ) -> Result<HeaderMap, String> {
        let request = AdminRequest::post_form(path, form, headers);
        let response = self.fetch(&request).await;
        let headers =
            response.and_then(|response| read_envelope(&response).map(|_| response.into_parts().0.headers));
        headers.map_err(|error| self.failure(&request, error).to_string())
    }

    /// Posts a form that changes nothing, such as a long poll. Returns the response, which has no envelope.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn post_query(
        &self,
        path: &str,
        form: String,
        headers: Headers,
    ) -> Result<Bytes, String> {
        let request = AdminRequest { is_write: false, ..AdminRequest::post_form(path, form, headers) };
        let response =
            self.fetch(&request).await.map_err(|error| self.failure(&request, error).to_string())?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        Err(format!("{}: {}", self.url, excerpt(response.body())))
    }

    /// Sends a form with any method and returns the response's `data`.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn send_form(&self, method: Method, path: &str, form: String) -> Result<Value, String> {
        if method == Method::GET {
            return self.call_path(&AdminRequest::new(method, &format!("{path}?{form}"))).await;
        }
        self.call_path(&AdminRequest::new(method, path).with_body(FORM, form.into())).await
    }

    /// Sends a JSON body and returns the response's `data`.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn send_json(&self, method: Method, path: &str, body: &Value) -> Result<Value, String> {
        self.call_path(
            &AdminRequest::new(method, path).with_body("application/json", body.to_string().into()),
        )
        .await
    }

    /// Logs in and returns the response, which has no envelope.
    ///
    /// # Errors
    /// See [`NodeClient::request`].
    pub(super) async fn log_in(&self, path: &str, fields: &[(&str, &str)]) -> Result<Value, String> {
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        // The form carries the credentials, so disable the key file fallback.
        let body = self.post_query(path, form, vec![(AUTHORIZATION.as_str(), "none".to_owned())]).await?;
        serde_json::from_slice(&body).map_err(|error| format!("{}: {error}", self.url))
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
        let request = AdminRequest { timeout: LONG_POLL_TIMEOUT, ..AdminRequest::new(Method::GET, path) };
        let streamed = async {
            let mut response = self.exchange(&request).await?;
            if !response.status().is_success() {
                return read_envelope(&read_body(response).await?).map(drop);
            }
            while let Some(chunk) = response.body_mut().chunk(REQUEST_TIMEOUT).await? {
                on_chunk(&chunk).map_err(NodeError::Local)?;
            }
            Ok(())
        };
        streamed.await.map_err(|error| self.failure(&request, error).to_string())
    }

    /// Prints the result `text`, and names the node on a terminal.
    pub(super) fn print(&self, text: &str) {
        crate::output::announce_server(&self.url);
        print_line(text);
    }

    async fn call_path(&self, request: &AdminRequest) -> Result<Value, String> {
        self.try_call(request).await.map_err(|error| self.failure(request, error).to_string())
    }

    async fn try_call(&self, request: &AdminRequest) -> Result<Value, NodeError> {
        read_envelope(&self.fetch(request).await?)
    }

    async fn fetch(&self, request: &AdminRequest) -> Result<Response<Bytes>, NodeError> {
        read_body(Box::pin(self.exchange(request)).await?).await
    }

    fn failure(&self, request: &AdminRequest, error: NodeError) -> RequestFailure {
        let hint = match &error {
            NodeError::Transport(muster_client::Error::Handshake(_)) if self.ca.is_none() => {
                "; pass the CA certificate with --ca"
            }
            _ if request.is_write && error.is_outcome_unknown() => {
                "; the change may have been made, so check before you repeat it"
            }
            _ => "",
        };
        RequestFailure { url: self.url.to_string(), error: Box::new(error), hint }
    }

    /// Sends a request. If a local node requires authentication, sends it again with the node's key file.
    async fn exchange(&self, request: &AdminRequest) -> Result<Response<Body>, NodeError> {
        if self.is_anonymous {
            return self.send_as(request, &CliIdentity::Anonymous).await;
        }
        let identity = CliIdentity::for_server(self.login_url.as_ref().unwrap_or(&self.url));
        let has_credentials = identity.has_credentials()
            || request.headers.iter().any(|(name, _)| *name == AUTHORIZATION.as_str());
        let response = self.send_as(request, &identity).await?;
        let is_redacted = response.headers().contains_key(muster_protocols::access::REDACTED_HEADER);
        let needs_key = is_redacted || response.status() == StatusCode::FORBIDDEN;
        if !needs_key || has_credentials || !identity::is_local(&self.url) {
            return Ok(response);
        }
        match self.key_identity().await {
            Ok(Some(identity)) => self.send_as(request, &identity).await,
            Err(reason) if !is_redacted => {
                let denial = rejection(&read_body(response).await?);
                Err(NodeError::Local(format!("{denial} ({reason})")))
            }
            Ok(None) | Err(_) => Ok(response),
        }
    }

    /// Reads the key file of a local node. Returns `None` if the node does not name the file.
    async fn key_identity(&self) -> Result<Option<CliIdentity>, NodeError> {
        let request = AdminRequest::encode(&GetCredentialFiles {})?;
        let response = read_body(self.send_as(&request, &CliIdentity::Anonymous).await?).await?;
        let Ok(files) = read_envelope(&response) else { return Ok(None) };
        let CredentialFiles { key, .. } = serde_json::from_value(files)?;
        CliIdentity::from_key_file(&key).map(Some).map_err(|failure| NodeError::Local(failure.to_string()))
    }

    async fn send_as(
        &self,
        request: &AdminRequest,
        identity: &CliIdentity,
    ) -> Result<Response<Body>, NodeError> {
        let AdminRequest { method, path, headers, body, timeout, .. } = request;
        let context = match self.url.path().trim_end_matches('/') {
            "" => DEFAULT_CONTEXT_PATH,
            local_node::NO_CONTEXT_PATH => "",
            context_path => context_path,
        };
        let target = format!("{context}{path}");
        muster_client::address(&self.url)?;
        let url = Builder::from(self.url.clone()).path_and_query(target.as_str()).build()?;
        let mut builder = Request::builder().method(method).uri(url);
        for (name, value) in headers {
            builder = builder.header(*name, value);
        }
        if let Some(value) = identity.authorization(method, &target, body) {
            builder = builder.header(AUTHORIZATION, value);
        }
        let response = self.http()?.send(builder.body(body.clone())?, *timeout).await?;
        warn_if_stale(response.headers());
        Ok(response)
    }

    fn http(&self) -> Result<&Client, NodeError> {
        if let Some(client) = self.http.get() {
            return Ok(client);
        }
        let is_secure = self.url.scheme_str() == Some("https");
        let tls = is_secure.then(|| Tls::load(self.ca.as_deref(), self.cert.as_deref())).transpose()?;
        Ok(self.http.get_or_init(|| Client::new(tls)))
    }
}

/// Header names and values.
pub(super) type Headers = Vec<(&'static str, String)>;

/// A request that can be sent again.
pub(super) struct AdminRequest {
    method: Method,
    /// Path and query, relative to the context path.
    path: String,
    headers: Headers,
    body: Bytes,
    timeout: Duration,
    is_write: bool,
}

impl AdminRequest {
    fn encode<R: Route>(request: &R) -> Result<Self, NodeError> {
        let method = Method::try_from(R::METHOD.as_str()).map_err(http::Error::from)?;
        if R::INPUT == Input::Json {
            return Ok(
                Self::new(method, R::PATH).with_body("application/json", serde_json::to_vec(request)?.into())
            );
        }
        let pairs = muster_api::form::parameters(request)?;
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        Ok(if form.is_empty() || (R::INPUT == Input::Form && R::METHOD.has_form()) {
            Self::new(method, R::PATH).with_body(FORM, form.into())
        } else {
            Self::new(method, &format!("{}?{form}", R::PATH))
        })
    }

    pub(super) fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.push((name, value));
        self
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Marks a `POST` that changes nothing, so that a failure does not warn of a possible change.
    pub(super) fn read_only(self) -> Self {
        Self { is_write: false, ..self }
    }

    fn new(method: Method, path: &str) -> Self {
        let is_write = !method.is_safe();
        Self {
            method,
            path: path.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            timeout: REQUEST_TIMEOUT,
            is_write,
        }
    }

    fn post_form(path: &str, form: String, headers: Headers) -> Self {
        Self { headers, timeout: LONG_POLL_TIMEOUT, ..Self::new(Method::POST, path) }
            .with_body(FORM, form.into())
    }

    fn with_body(mut self, content_type: &str, body: Bytes) -> Self {
        self.headers.extend((!body.is_empty()).then(|| (CONTENT_TYPE.as_str(), content_type.to_owned())));
        Self { body, ..self }
    }
}

/// A response, with the JSON that it was read from.
#[derive(Debug)]
pub(super) struct Received<T> {
    pub(super) data: T,
    /// For `--output`. It has exactly the keys that the node sent, whatever its release.
    pub(super) json: Value,
}

impl<T: DeserializeOwned> Received<T> {
    fn new(json: Value) -> Result<Self, NodeError> {
        Ok(Self { data: T::deserialize(&json)?, json })
    }

    /// Returns the data with every string escaped, so that a line break in users' text cannot forge a line of output.
    pub(super) fn escaped(&self) -> Result<T, Failure> {
        T::deserialize(crate::escaped(&self.json)).map_err(Failure::failed)
    }
}

/// A failed request, as the user is told about it.
#[derive(Debug, thiserror::Error)]
#[error("{url}: {error}{hint}")]
pub(super) struct RequestFailure {
    url: String,
    pub(super) error: Box<NodeError>,
    hint: &'static str,
}

/// Why a request to a node failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum NodeError {
    /// There is no complete response.
    #[error(transparent)]
    Transport(#[from] muster_client::Error),
    /// The node, or a proxy, responded with an error. `code` is that of the envelope.
    #[error("{message}")]
    Rejected { status: StatusCode, code: Option<u64>, message: String },
    #[error(transparent)]
    InvalidRequest(#[from] http::Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("unexpected data: {0}; the node may run another release")]
    Json(#[from] serde_json::Error),
    /// The key file cannot be read, or the response cannot be stored.
    #[error("{0}")]
    Local(String),
}

impl NodeError {
    /// Returns whether the node may have executed the request.
    fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_sent())
            || matches!(self, Self::Json(_))
            || matches!(
                self,
                Self::Rejected { status: StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT, .. }
            )
    }

    fn is_not_found(&self) -> bool {
        // The client API reports it with status 200.
        matches!(self, Self::Rejected { status: StatusCode::OK | StatusCode::NOT_FOUND, code, .. }
            if *code == Some(RESOURCE_NOT_FOUND.number.into()))
    }
}

/// Warns once per command, however many requests it makes.
fn warn_if_stale(headers: &HeaderMap) {
    static WARNED: Once = Once::new();
    if let Some(reason) = headers.get(STALE_HEADER) {
        let reason = excerpt(reason.as_bytes());
        WARNED.call_once(|| {
            eprint_line(&format!("muster: warning: this node's data may be out of date: {reason}"))
        });
    }
}

/// Sends a `GET` without credentials, and checks that the response reports success.
pub(super) async fn probe(client: &Client, url: &str, timeout: Duration) -> Result<(), NodeError> {
    let response = client.fetch(Request::get(url).body(Bytes::new())?, timeout, MAX_RESPONSE_BYTES).await?;
    warn_if_stale(response.headers());
    read_envelope(&response).map(drop)
}

async fn read_body(response: Response<Body>) -> Result<Response<Bytes>, NodeError> {
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, body.bytes(MAX_RESPONSE_BYTES).await?))
}

/// Returns the `data` of a response's envelope.
fn read_envelope(response: &Response<Bytes>) -> Result<Value, NodeError> {
    let mut envelope: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    // Nacos refuses some requests with HTTP status 200.
    let is_success = response.status().is_success() && envelope["code"].as_u64().is_none_or(|code| code == 0);
    envelope.get_mut("data").filter(|_| is_success).map(Value::take).ok_or_else(|| rejection(response))
}

/// Returns the error that a response reports.
fn rejection(response: &Response<Bytes>) -> NodeError {
    let (status, body) = (response.status(), response.body());
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let code = json["code"].as_u64();
    let message = match (json["data"].as_str(), json["message"].as_str()) {
        (data, message) if status.is_success() && code.is_some_and(|code| code != 0) => {
            data.or(message).unwrap_or("request rejected").to_owned()
        }
        (_, Some(message)) if status == StatusCode::FORBIDDEN && json.get("path").is_some() => {
            format!("{message}{}", authentication_hint(json["reason"].as_str()))
        }
        (Some(data), _) if status.is_client_error() => data.to_owned(),
        _ => format!("unexpected response {status}: {}", excerpt(body)),
    };
    NodeError::Rejected { status, code, message }
}

/// Returns what to do about the `reason` of a 403 response.
fn authentication_hint(reason: Option<&str>) -> &'static str {
    match reason {
        Some("unauthenticated") => ": run `muster login`, or set MUSTER_TOKEN",
        Some("expired") => ": run `muster login` again",
        Some("forbidden") => {
            " The user lacks a permission; an administrator can find out which with `muster access check`"
        }
        _ => "",
    }
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(300).collect()
}
