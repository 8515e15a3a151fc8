//! The `fetch` interface: one HTTP/1.1 request, without redirects.
//!
//! A health check may fetch its target, and the URLs in the settings that its manifest names if their
//! addresses are granted. A lookup or hook may fetch the URLs that its manifest names. Headers may reference
//! secrets that are hidden from the guest.
//! A hook's proxy changes the route of a request, never its destination.

mod body;
mod destination;
mod proxied;
mod request;
mod transport;
mod write_first;

use super::dial::connect_target;
use crate::bindings::since_v0_1_8::fetch::{FetchError, Host, Request, Response, SecureError};
use crate::bindings::since_v0_1_8::tls::Certificate;
use crate::call_clock;
use crate::input::sealed_secrets::{self, CallSecrets};
use crate::net::connection::ConnectMode;
use crate::net::task::on_task;
use crate::net::tls::{GuestTlsOptions, TlsHandshake};
use crate::own_trouble::OwnTrouble;
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::{FetchResult, PrefixCall, PrefixReply, ResponseDetail, is_same_request};
use crate::sanitize::one_line;
use crate::trace::HostCallSource;
use body::BodyUse;
use destination::{FetchDestination, FetchPeer, MAX_LOOKUP_BODY_BYTES, invalid_url, parse_endpoint};
use muster_core::verdicts::plugin::SettingError;
use request::{OutgoingRequest, prepare};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;
use transport::{
    addresses, connect_error, exchange, exchange_on, mark_if_local, send_request, with_deadline,
};
use wasmtime::component::Resource;

impl From<FetchError> for SecureError {
    fn from(error: FetchError) -> Self {
        Self::Failed(error)
    }
}

impl From<SettingError> for SecureError {
    fn from(problem: SettingError) -> Self {
        Self::Settings(problem.into())
    }
}

/// Converts the error of a request made without TLS options.
fn into_fetch_error(error: SecureError) -> FetchError {
    match error {
        SecureError::Failed(error) => error,
        SecureError::Settings(problem) => FetchError::Tls(problem.message),
    }
}

impl Host for GuestState {
    async fn send(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<Response, FetchError>> {
        let result = self.handle_fetch(endpoint, request, ResponseDetail::All, None).await?;
        Ok(result.map_err(into_fetch_error))
    }

    async fn status(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<u16, FetchError>> {
        let result = self.handle_fetch(endpoint, request, ResponseDetail::Status, None).await?;
        Ok(result.map(|response| response.status).map_err(into_fetch_error))
    }

    async fn send_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        tls_options: Resource<GuestTlsOptions>,
    ) -> wasmtime::Result<FetchResult> {
        let tls_options = Arc::new(self.table.get(&tls_options)?.clone());
        self.handle_fetch(endpoint, request, ResponseDetail::All, Some(tls_options)).await
    }

    async fn status_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        tls_options: Resource<GuestTlsOptions>,
    ) -> wasmtime::Result<Result<u16, SecureError>> {
        let tls_options = Arc::new(self.table.get(&tls_options)?.clone());
        let result = self.handle_fetch(endpoint, request, ResponseDetail::Status, Some(tls_options)).await?;
        Ok(result.map(|response| response.status))
    }

    async fn peer_certificate(&mut self) -> wasmtime::Result<Option<Certificate>> {
        let der = self.call.peer_certificate.clone();
        self.call.describe_certificate("fetch.peer-certificate", |_| Value::Null, der.as_deref())
    }
}

impl GuestState {
    /// Handles all `fetch` functions. Traces record them as `fetch.send`, with `tls` if options were given.
    pub(super) async fn handle_fetch(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        detail: ResponseDetail,
        tls_options: Option<Arc<GuestTlsOptions>>,
    ) -> wasmtime::Result<FetchResult> {
        let started = Instant::now();
        self.call.on_endpoint = endpoint.is_some() && self.call.target().is_some();
        let source = self.call.begin_host_call("fetch.send", |encoder| {
            let mut input = json!({
                "endpoint": endpoint, "method": request.method, "path": encoder.value(request.path.as_str()),
                "headers": encoder.value(json!(request.headers)), "body": encoder.bytes(&request.body),
                "timeout-ms": request.timeout_ms,
            });
            if let Some(tls_options) = &tls_options {
                input["tls"] = encoder.value(tls_options.to_json());
            }
            input
        })?;
        let pending = match source {
            HostCallSource::Replayed(result) => {
                self.call.on_endpoint = false;
                return Ok(result);
            }
            HostCallSource::Live(pending) => pending,
        };
        let summary = || format!("{} {}", one_line(&request.method, 16), one_line(&request.path, 256));
        let summary = self.call.trace.is_some().then(summary).unwrap_or_default();
        let sent = self.call.trace.is_some().then(|| message(&request.headers, &request.body));
        let is_match = |cached: &PrefixCall| {
            matches!(cached, PrefixCall::Fetch(cached_request, cached_detail, cached_tls)
                if *cached_detail == detail
                    && *cached_tls == tls_options
                    && is_same_request(cached_request, &request))
        };
        let endpoint_since = self.call.on_endpoint.then(call_clock::now);
        let result = match self.call.replay.next_reply(|cached| endpoint.is_none() && is_match(cached))? {
            Some(PrefixReply::Fetched(result)) => *result,
            _ => self.fetch(endpoint.as_deref(), request, detail, tls_options).await,
        };
        if let Some(since) = endpoint_since {
            call_clock::refund(since);
        }
        self.call.on_endpoint = false;
        self.call.log_host_call("fetch.send", started, || match &result {
            Ok(response) => format!("{summary}: {}, {} bytes", response.status, response.body.len()),
            Err(SecureError::Failed(error)) => format!("{summary}: {error}"),
            Err(SecureError::Settings(problem)) => {
                format!("{summary}: setting {:?} {}", problem.key, problem.message)
            }
        });
        if let Some(sent) = sent {
            let received = result.as_ref().map(|response| message(&response.headers, &response.body));
            self.call.log_data(&sent, &received.unwrap_or_default());
        }
        self.call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }
}

/// Returns headers and a body, for a person to read.
fn message(headers: &[(String, String)], body: &[u8]) -> Vec<u8> {
    let headers = headers.iter().flat_map(|(name, value)| format!("{name}: {value}\n").into_bytes());
    headers.chain(body.iter().copied()).collect()
}

struct PreparedRequest {
    destination: FetchDestination,
    request: OutgoingRequest,
    /// The guest's own timeout. `None` waits until the call's deadline.
    deadline: Option<Instant>,
}

impl CallState {
    /// Sends one request to the target of the current check.
    pub(crate) async fn fetch_target(
        &mut self,
        request: Request,
        detail: ResponseDetail,
        tls_options: Option<&Arc<GuestTlsOptions>>,
    ) -> FetchResult {
        let prepared = self.prepare_request(None, request, tls_options)?;
        self.exchange(prepared, detail).await
    }

    fn prepare_request(
        &mut self,
        endpoint: Option<&str>,
        mut request: Request,
        tls_options: Option<&Arc<GuestTlsOptions>>,
    ) -> Result<PreparedRequest, SecureError> {
        self.peer_certificate = None;
        let destination = self.destination(endpoint, &request, tls_options.map(|tls_options| &**tls_options));
        if let Err(SecureError::Settings(problem)) = &destination {
            self.notes.trouble = Some(OwnTrouble::tls_setting(&problem.key, &problem.message));
        }
        let destination = destination?;
        self.substitute_secrets(&mut request)?;
        self.charge_connection().ok_or(FetchError::Denied)?;
        self.charge_traffic(request.body.len() as u64).ok_or(FetchError::Denied)?;
        let limit = request.timeout_ms.map(|ms| Duration::from_millis(ms.into()));
        // A timeout beyond the call's deadline has no effect.
        let deadline = limit.filter(|limit| *limit < self.remaining()).map(|limit| call_clock::now() + limit);
        let mut request = prepare(&destination, request).inspect_err(|error| {
            if matches!(error, FetchError::Denied) {
                self.forbid("CONNECT and framing headers such as Content-Length cannot be granted".into());
            }
        })?;
        if matches!(self.scope, CallScope::Target(..)) {
            request::identify_as_check(&mut request);
        }
        Ok(PreparedRequest { destination, request, deadline })
    }

    /// Performs a request, and notes if the node caused its failure.
    async fn exchange(&mut self, prepared: PreparedRequest, detail: ResponseDetail) -> FetchResult {
        let identity = prepared.destination.tls.as_ref().and_then(|tls| tls.identity.clone());
        self.notes.note_request();
        let result = self.transfer(prepared, detail).await;
        match &result {
            Err(SecureError::Failed(FetchError::Denied)) => {
                self.notes.trouble = Some(OwnTrouble::out_of_sockets())
            }
            Err(SecureError::Failed(FetchError::BadResponse(_) | FetchError::Tls(_)))
            | Ok(Response { status: 408, .. }) => self.notes.note_hangup(),
            Ok(_) if !self.on_endpoint => self.notes.note_answer(),
            _ => {}
        }
        let may_be_rejection = !matches!(result, Err(SecureError::Failed(FetchError::TimedOut)));
        match identity {
            Some(identity) if may_be_rejection => self.notes.note_identity(&identity),
            Some(identity) => self.notes.certificate_expiry = identity.not_after(),
            None => {}
        }
        result
    }

    async fn transfer(&mut self, prepared: PreparedRequest, detail: ResponseDetail) -> FetchResult {
        let PreparedRequest { destination, mut request, deadline } = prepared;
        let time_left = deadline.unwrap_or(self.deadline).saturating_duration_since(call_clock::now());
        let max_body = destination.max_body;
        // A status code cannot leak a secret.
        let secrets = self.secrets.as_deref().filter(|_| detail == ResponseDetail::All);
        // Read past the limit so that a secret straddling it is still redacted.
        let max_secret_len = secrets.map_or(0, CallSecrets::max_pattern_len);
        let body = if detail == ResponseDetail::All {
            BodyUse::Keep { limit: max_body + max_secret_len, allows_abrupt_end: self.target().is_some() }
        } else {
            BodyUse::Discard { deadline: Instant::now() + time_left }
        };
        let proxy = if let CallScope::Hook(_, proxy) = &self.scope { proxy.clone() } else { None };
        let mut result = match (destination.tls, destination.host, proxy) {
            (tls, host, Some(proxy)) => {
                let exchange = Box::pin(proxied::exchange(*proxy, tls, host, request, body, time_left));
                let (response, certificate) = self.wait_on_task(deadline, exchange).await??;
                self.peer_certificate = certificate;
                Ok(response)
            }
            // Hot path for most checks, hundreds of times per second: no separate task. Boxed here and below
            // to avoid copying the future on every request.
            (None, _, None) if destination.is_target => {
                let stream = self.connect_for(&mut request, deadline).await?;
                self.wait(with_deadline(deadline, Box::pin(send_request(stream, request, body, None))))
                    .await?
            }
            (tls, _, None) if destination.is_target => {
                let stream = self.connect_for(&mut request, deadline).await?;
                let exchange = Box::pin(exchange_on(stream, tls, request, body));
                let (response, certificate) = self.wait_on_task(deadline, exchange).await??;
                self.peer_certificate = certificate;
                Ok(response)
            }
            (tls, host, None) => {
                let exchange = Box::pin(exchange(tls, host, request, body, time_left));
                let (response, certificate) = self.wait_on_task(deadline, exchange).await??;
                self.peer_certificate = certificate;
                Ok(response)
            }
        };
        if let Ok(response) = &mut result {
            if let Some(secrets) = self.secrets.as_deref().filter(|_| detail == ResponseDetail::All) {
                redact_response(secrets, response, max_body);
            }
            self.traffic = self.traffic.saturating_sub(response.body.len() as u64);
        }
        result
    }

    /// Connects to the target for `request`.
    async fn connect_for(
        &mut self,
        request: &mut OutgoingRequest,
        deadline: Option<Instant>,
    ) -> Result<TcpStream, FetchError> {
        let timeout = deadline.map(|deadline| deadline.saturating_duration_since(call_clock::now()));
        let stream = connect_target(self, timeout, ConnectMode::Open).await.map_err(connect_error)?;
        let stream = stream.ok_or(FetchError::Unreachable)?;
        mark_if_local(&stream, request)?;
        Ok(stream)
    }

    /// Awaits a future in a separate task, because TLS and DNS need more stack than a guest's fiber has
    /// (pitfall 9 in `host/wasm/README.md`).
    async fn wait_on_task<T: Send + 'static>(
        &mut self,
        deadline: Option<Instant>,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, FetchError> {
        let result = self.wait(with_deadline(deadline, on_task(future))).await?;
        result.ok_or_else(|| FetchError::Other("aborted".into()))
    }

    /// Determines the destination of a request, as permitted by the manifest.
    fn destination(
        &mut self,
        endpoint: Option<&str>,
        request: &Request,
        tls_options: Option<&GuestTlsOptions>,
    ) -> Result<FetchDestination, SecureError> {
        let settings = self.settings.clone().unwrap_or_default();
        let (endpoints, max_body) = match (&self.scope, endpoint) {
            (CallScope::Target(route, _), None) => {
                let name = self.target_name().unwrap_or_default();
                let tls = tls_options.map(|options| TlsHandshake::for_http(options, &settings, &name));
                let host = tls_options.and_then(|options| options.server_name.as_ref()).unwrap_or(&name);
                let tls = tls.transpose()?;
                return Ok(FetchDestination::target(
                    route.address(),
                    host,
                    tls,
                    &request.path,
                    self.max_body(),
                ));
            }
            (CallScope::Target(_, endpoints), Some(_)) => {
                (endpoints.clone().unwrap_or_default(), self.max_body())
            }
            (CallScope::Lookup(_, endpoints, _) | CallScope::Hook(endpoints, _), Some(_)) => {
                (Arc::clone(endpoints), MAX_LOOKUP_BODY_BYTES)
            }
            _ => return Err(FetchError::Denied.into()),
        };
        let key = endpoint.unwrap_or_default();
        match endpoints.get(key) {
            Some(Some(url)) => {
                let (destination, name) = parse_endpoint(url, &request.path, max_body)?;
                match (name, tls_options) {
                    (Some(name), tls_options) => {
                        let default_options = GuestTlsOptions::default();
                        let tls = TlsHandshake::for_http(
                            tls_options.unwrap_or(&default_options),
                            &settings,
                            &name,
                        )?;
                        Ok(FetchDestination { tls: Some(tls), ..destination })
                    }
                    (None, None) => Ok(destination),
                    // Never downgrade a request that asked for TLS.
                    (None, Some(_)) => Err(invalid_url("must begin with https://").into()),
                }
            }
            // Granted, but the setting is empty.
            Some(None) => {
                self.deny_withheld();
                self.forbid_in_check(key);
                Err(FetchError::Denied.into())
            }
            None => {
                self.deny_name("fetch", endpoints.keys().cloned().collect(), key);
                Err(FetchError::Denied.into())
            }
        }
    }

    /// Records that a health check needed the setting `key`, which is empty.
    fn forbid_in_check(&mut self, key: &str) {
        if self.target().is_some() {
            self.forbid(format!("the setting {:?} is empty", one_line(key, 64)));
        }
    }

    /// Replaces secret references in the headers with their values.
    fn substitute_secrets(&mut self, request: &mut Request) -> Result<(), FetchError> {
        for (_, value) in &mut request.headers {
            match sealed_secrets::substitute(self.secrets.as_deref(), value) {
                Ok(filled) => *value = filled,
                Err(missing) => {
                    if !missing.is_granted {
                        let granted = self.secrets.as_ref().map(|secrets| secrets.keys());
                        let granted = granted.unwrap_or_default();
                        self.deny_name("sealed-secrets", granted, &missing.key);
                    }
                    self.forbid_in_check(&missing.key);
                    return Err(FetchError::Denied);
                }
            }
        }
        Ok(())
    }
}

impl GuestState {
    /// Performs the request, recording a check's first one as its prefix.
    async fn fetch(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        detail: ResponseDetail,
        tls_options: Option<Arc<GuestTlsOptions>>,
    ) -> FetchResult {
        let to_record = (endpoint.is_none() && self.call.replay.is_recording()).then(|| request.clone());
        let result = self.exchange(endpoint, request, detail, tls_options.as_ref()).await;
        match to_record {
            Some(request) => self
                .call
                .replay
                .record(|| PrefixCall::Fetch(Box::new(request), detail, tls_options), result.is_ok()),
            None => self.call.replay.stop_recording(),
        }
        result
    }

    async fn exchange(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        detail: ResponseDetail,
        tls_options: Option<&Arc<GuestTlsOptions>>,
    ) -> FetchResult {
        let mut prepared = self.call.prepare_request(endpoint, request, tls_options)?;
        if let (CallScope::Target(..), FetchPeer::Name(..)) = (&self.call.scope, &prepared.destination.host) {
            let destination = prepared.destination;
            let deadline = prepared.deadline;
            prepared.destination = Box::pin(self.resolve_granted(destination, deadline)).await?;
        }
        // Otherwise this is the target, or the endpoint of a lookup or hook, which comes from the caller and
        // never from a plugin's default.
        self.call.exchange(prepared, detail).await
    }

    /// Resolves a health check's endpoint and drops the addresses that are not granted. The result is dialled
    /// without a second lookup, which prevents DNS rebinding.
    async fn resolve_granted(
        &mut self,
        destination: FetchDestination,
        deadline: Option<Instant>,
    ) -> Result<FetchDestination, FetchError> {
        let FetchPeer::Name(host, port) = &destination.host else { return Ok(destination) };
        let host = host.clone();
        let port = *port;
        let (name, found) = match host.parse::<IpAddr>() {
            Ok(address) => (None, vec![address]),
            Err(_) => {
                let server = self.egress.name_server;
                let query_name = host.clone();
                let found = self
                    .call
                    .wait_on_task(deadline, async move { addresses(server, &query_name).await })
                    .await
                    .and_then(|found| found);
                if matches!(found, Err(FetchError::TimedOut | FetchError::Other(_))) {
                    let reason = format!("the name servers gave no answer for {host}");
                    self.call.notes.trouble = Some(OwnTrouble::Resolver(reason));
                }
                (Some(host), found?)
            }
        };
        let check = |address: &IpAddr| self.egress.policy.allows(name.as_deref(), *address, port);
        let granted: Vec<SocketAddr> = found
            .iter()
            .filter(|address| check(address).is_ok())
            .map(|address| SocketAddr::new(*address, port))
            .collect();
        let denied = found.iter().find_map(|address| Some((*address, check(address).err()?)));
        match (granted.is_empty(), denied) {
            (false, _) => Ok(FetchDestination { host: FetchPeer::Addresses(granted), ..destination }),
            (true, Some((address, missing))) => {
                self.deny_host(missing, name.as_deref(), SocketAddr::new(address, port));
                Err(FetchError::Denied)
            }
            (true, None) => Err(FetchError::Unreachable),
        }
    }
}

/// Redacts the secrets that were sent from the response.
fn redact_response(secrets: &CallSecrets, response: &mut Response, max_body: usize) {
    for (name, value) in &mut response.headers {
        *name = secrets.redact_text(name);
        *value = secrets.redact_text(value);
    }
    response.body = secrets.redact(&response.body);
    response.cut |= response.body.len() > max_body;
    response.body.truncate(max_body);
}

#[cfg(test)]
mod tests;
