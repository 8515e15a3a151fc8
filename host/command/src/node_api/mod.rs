//! Client for a node's admin API.

mod batch;
mod release;
mod request;
mod response;
mod wording;

pub use request::AdminRequest;
pub use response::Received;

use crate::identity::{self, CliIdentity};
use crate::node_error::{NodeError, RequestFailure};
use crate::output::announce_server;
use crate::{Failure, Progress, local_node, warn};
use http::header::AUTHORIZATION;
use http::uri::Builder;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use hyper::body::Bytes;
use muster_api::Route;
use muster_api::access::{CredentialFiles, GetCredentialFiles};
use muster_api::headers::{ROLLBACK_HEADER, STALE_HEADER};
use muster_api::members::GetServerState;
use muster_client::{Body, Client, Tls};
use muster_settings::GRPC_OFFSET;
use request::{FORM, REQUEST_TIMEOUT};
use response::{excerpt, read_envelope, read_text, rejection};
use std::path::PathBuf;
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

/// The pause of a bulk command that has reached a rate limit. Source: the node's `Retry-After`.
const RATE_LIMIT_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of those pauses for one request.
const MAX_RATE_LIMIT_WAITS: usize = 30;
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
pub struct NodeClient {
    /// URL of the node: `http://HOST:PORT` or `https://HOST:PORT`, plus its http.context-path if that is not
    /// /nacos (`/.` for none). On a node's machine, the default follows its settings
    #[arg(
        long = "server",
        value_name = "URL",
        env = "MUSTER_SERVER",
        default_value = local_node::default_url()
    )]
    pub url: Uri,
    /// Whether to send no credentials.
    #[arg(skip)]
    is_anonymous: bool,
    /// Whether its writes undo a change of configurations, which the audit log then says.
    #[arg(skip)]
    pub is_rollback: bool,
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
    /// Set once the node has been asked for its release, and is not too old.
    #[arg(skip)]
    is_supported: OnceCell<()>,
    /// Set if concurrent requests are combined.
    #[arg(skip)]
    batches: Option<Arc<batch::BatchQueue>>,
}

impl NodeClient {
    /// Returns a client for another member with the same TLS options and login.
    pub fn with_url(&self, url: Uri) -> Self {
        let login_url = Some(self.url.clone());
        Self {
            url,
            login_url,
            http: OnceLock::new(),
            is_supported: OnceCell::new(),
            batches: None,
            ..self.clone()
        }
    }

    /// Returns a client for a foreign server, which must not see this node's credentials.
    pub fn for_foreign(&self, url: Uri, ca: Option<PathBuf>, cert: Option<PathBuf>) -> Self {
        Self { ca, cert, is_anonymous: true, ..self.with_url(url) }
    }

    /// Sends a request and returns its response.
    pub async fn call<R: Route>(&self, request: &R) -> Result<Received<R::Response>, RequestFailure> {
        self.send(request, |request| request).await
    }

    /// Sends a request whose body is `file`. This may take minutes.
    pub async fn upload<R: Route>(
        &self,
        request: &R,
        content_type: &str,
        file: Bytes,
    ) -> Result<Received<R::Response>, RequestFailure> {
        self.send(request, |request| request.with_body(content_type, file).with_timeout(UPLOAD_TIMEOUT)).await
    }

    /// Sends a request that changes nothing, and for which the node may first have to compile `plugin`.
    pub async fn call_plugin<R: Route>(
        &self,
        request: &R,
        plugin: &str,
    ) -> Result<Received<R::Response>, RequestFailure> {
        /// The interpreter of scripts needs seconds of CPU time, and so minutes on a busy machine.
        const TIMEOUT: Duration = Duration::from_secs(300);
        const RETRY_PAUSE: Duration = Duration::from_millis(200);
        let deadline = Instant::now() + TIMEOUT;
        let mut response = Box::pin(async {
            loop {
                let remaining = deadline.saturating_duration_since(Instant::now()).max(REQUEST_TIMEOUT);
                match self.send(request, |request| request.read_only().with_timeout(remaining)).await {
                    // The node goes on compiling after it has given up the request.
                    Err(failure) if failure.error.is_node_timeout() && Instant::now() < deadline => {
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                    result => return result,
                }
            }
        });
        if let Ok(result) = tokio::time::timeout(REQUEST_TIMEOUT, &mut response).await {
            return result;
        }
        warn(format!(
            "no response yet; a node compiles the plugin {plugin} at its first use, which is slow on a busy \
             machine. Waiting for up to {} minutes",
            TIMEOUT.as_secs() / 60
        ));
        response.await
    }

    /// Sends a request that `adjust` has changed, for example by adding a header.
    pub async fn send<R: Route>(
        &self,
        request: &R,
        adjust: impl FnOnce(AdminRequest) -> AdminRequest,
    ) -> Result<Received<R::Response>, RequestFailure> {
        let request = adjust(self.encode(request)?);
        let _progress = Progress::start("Waiting for the node");
        let response = match Box::pin(self.fetch_in_batch(&request)).await {
            Some(response) => response,
            None => self.fetch(&request).await,
        };
        response
            .and_then(|response| Received::read(response, R::OUTPUT))
            .map_err(|error| self.failure(&request, error))
    }

    /// Sends a request. Returns `None` if the node reports that the resource does not exist.
    pub async fn find<R: Route>(&self, request: &R) -> Result<Option<Received<R::Response>>, RequestFailure> {
        match self.call(request).await {
            Err(failure) if failure.error.is_not_found() => {
                if self.has_routes().await? {
                    Ok(None)
                } else {
                    Err(failure)
                }
            }
            result => result.map(Some),
        }
    }

    /// Sends a request and streams the response body to `on_chunk`.
    pub async fn download<R: Route>(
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
        encoded.map_err(|error| RequestFailure { url: None, error: Box::new(error), hint: String::new() })
    }

    /// Returns whether the context path is right. An unknown route has the same code as a missing resource.
    async fn has_routes(&self) -> Result<bool, RequestFailure> {
        let liveness = AdminRequest::new(Method::GET, "/v3/console/health/liveness");
        match self.fetch(&liveness).await.and_then(|response| read_envelope(&response)) {
            Err(error) if error.is_unanswered() => Err(self.failure(&liveness, error)),
            result => Ok(!result.is_err_and(|error| error.is_not_found())),
        }
    }

    /// Posts a form to one of Nacos's v1 routes that holds the request until something changes.
    pub async fn long_poll(
        &self,
        path: &str,
        form: String,
        header: (&'static str, String),
    ) -> Result<(), RequestFailure> {
        let request = AdminRequest::new(Method::POST, path).with_body(FORM, form.into());
        let request = request.with_header(header.0, header.1).with_timeout(LONG_POLL_TIMEOUT).read_only();
        let response = self.fetch(&request).await;
        response
            .and_then(|response| read_text(&response).map(drop))
            .map_err(|error| self.failure(&request, error))
    }

    /// Sends a `GET` for a path and query, and returns the response as it is, whatever its status.
    pub async fn get_raw(&self, target: &str) -> Result<Response<Bytes>, RequestFailure> {
        let request = AdminRequest::new(Method::GET, target);
        self.fetch(&request).await.map_err(|error| self.failure(&request, error))
    }

    async fn fetch(&self, request: &AdminRequest) -> Result<Response<Bytes>, NodeError> {
        let mut waits = if self.batches.is_some() { MAX_RATE_LIMIT_WAITS } else { 0 };
        loop {
            let response = read_body(Box::pin(self.exchange(request)).await?).await?;
            if response.status() != StatusCode::TOO_MANY_REQUESTS || waits == 0 {
                return Ok(response);
            }
            // The node has not handled the request, so a write can be sent again too.
            waits -= 1;
            tokio::time::sleep(RATE_LIMIT_WAIT).await;
        }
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
        let hint = self.port_hint(&error).unwrap_or_else(|| hint.to_owned());
        // Where the request itself is wrong, the node's address would only distract from the cause.
        let is_invalid = matches!(
            error,
            NodeError::Rejected {
                status: StatusCode::OK | StatusCode::BAD_REQUEST | StatusCode::CONFLICT,
                is_unexpected: false,
                ..
            }
        );
        let url = (!is_invalid || self.is_anonymous).then(|| self.url.to_string());
        RequestFailure { url, error: Box::new(error), hint }
    }

    /// Names the remedies if the first request has met another protocol: TLS, or that of the gRPC port.
    fn port_hint(&self, error: &NodeError) -> Option<String> {
        let is_first = !self.is_anonymous && !self.is_supported.initialized();
        let is_not_http = matches!(error, NodeError::Transport(error) if error.is_other_protocol());
        let port = self.url.port_u16().filter(|port| is_first && is_not_http && *port > GRPC_OFFSET)?;
        let tls = if self.url.scheme_str() == Some("https") {
            ""
        } else {
            "; if the node has TLS, pass an https:// address with --server, and its CA with --ca"
        };
        Some(format!("{tls}; if {port} is the node's gRPC port, pass its HTTP port, {}", port - GRPC_OFFSET))
    }

    /// Sends a request. If a local node requires authentication, sends it again with the node's key file.
    async fn exchange(&self, request: &AdminRequest) -> Result<Response<Body>, NodeError> {
        if self.is_anonymous {
            return self.send_as(request, &CliIdentity::Anonymous).await;
        }
        announce_server(&self.url);
        match self.is_supported.get_or_try_init(|| self.check_release(request.timeout)).await {
            // A read may be what diagnoses a node that does not serve. The next request asks again.
            Err(NodeError::Rejected { .. }) if !request.is_write => {}
            result => _ = result?,
        }
        let identity = CliIdentity::for_server(self.login_url.as_ref().unwrap_or(&self.url));
        let has_credentials = identity.has_credentials() || request.has_authorization();
        let response = self.send_as(request, &identity).await?;
        let is_redacted = response.headers().contains_key(muster_api::headers::REDACTED_HEADER);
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

    /// Refuses a node that is older than the previous release, because it would ignore newer options.
    /// An answer without a release, such as a login page, leaves the diagnosis to the request itself.
    async fn check_release(&self, timeout: Duration) -> Result<(), NodeError> {
        let request = AdminRequest::encode(&GetServerState {})?.with_timeout(timeout.min(REQUEST_TIMEOUT));
        let response = read_body(self.send_as(&request, &CliIdentity::Anonymous).await?).await?;
        let state = match read_envelope(&response) {
            Err(error) if error.is_unanswered() => return Err(error),
            state => state.unwrap_or_default(),
        };
        state["version"].as_str().map_or(Ok(()), release::ensure_supported)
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
            builder = builder.header(*name, value.as_bytes());
        }
        if self.is_rollback {
            builder = builder.header(ROLLBACK_HEADER, "true");
        }
        // Proxies reject a request that has this header twice.
        if !request.has_authorization()
            && let Some(value) = identity.authorization(method, &target, body)
        {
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
        let tls = is_secure.then(|| self.tls()).transpose()?;
        Ok(self.http.get_or_init(|| Client::new(tls)))
    }

    fn tls(&self) -> Result<Tls, NodeError> {
        let tls = Tls::load(self.ca.as_deref(), self.cert.as_deref())?;
        let own = self.ca.is_none().then(|| local_node::own_certificate(&self.url)).flatten();
        // Only this certificate is trusted, so it need not name the local address.
        Ok(match own.map(|certificate| muster_client::verifier::private(vec![certificate.into()], true)) {
            Some(Ok(verifier)) => tls.with_verifier(verifier),
            Some(Err(_)) | None => tls,
        })
    }
}

/// Warns once per command, however many requests it makes.
fn warn_if_stale(headers: &HeaderMap) {
    static WARNED: Once = Once::new();
    if let Some(reason) = headers.get(STALE_HEADER) {
        let reason = excerpt(reason.as_bytes());
        WARNED.call_once(|| warn(format!("this node's data may be out of date: {reason}")));
    }
}

/// Sends a `GET` without credentials, and checks that the response reports success.
pub async fn probe(client: &Client, url: &str, timeout: Duration) -> Result<(), NodeError> {
    let response = client.fetch(Request::get(url).body(Bytes::new())?, timeout, MAX_RESPONSE_BYTES).await?;
    warn_if_stale(response.headers());
    read_envelope(&response).map(drop)
}

async fn read_body(response: Response<Body>) -> Result<Response<Bytes>, NodeError> {
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, body.bytes(MAX_RESPONSE_BYTES).await?))
}
