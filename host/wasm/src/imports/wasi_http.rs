//! Outgoing `wasi:http` requests, executed as `fetch` requests, with the same grants, limits and traces.
//!
//! A guest may write a request's body after submitting it, so requests are queued, and sent one at a time
//! when the guest next polls. That is why this module implements `wasi:io/poll`.

use crate::bindings::since_v0_1_8::fetch::{FetchError, Request, Response, SecureError};
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::http_queue::{HttpResult, QueuedRequest};
use crate::sandbox::probe_replay::ResponseDetail;
use crate::sanitize::one_line;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use std::net::IpAddr;
use std::sync::Arc;
use wasmtime::component::Resource;
use wasmtime_wasi::p2::DynPollable;
use wasmtime_wasi::p2::bindings::io::poll;
use wasmtime_wasi_http::{Error, WasiHttpCtxView, WasiHttpView};

impl WasiHttpView for GuestState {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        WasiHttpCtxView { hooks: &mut self.http_queue, table: &mut self.table, ctx: &mut self.http }
    }
}

impl poll::Host for GuestState {
    async fn poll(&mut self, pollables: Vec<Resource<DynPollable>>) -> wasmtime::Result<Vec<u32>> {
        self.send_queued_requests().await?;
        poll::Host::poll(&mut self.table, pollables).await
    }
}

impl poll::HostPollable for GuestState {
    async fn ready(&mut self, pollable: Resource<DynPollable>) -> wasmtime::Result<bool> {
        self.send_queued_requests().await?;
        poll::HostPollable::ready(&mut self.table, pollable).await
    }

    async fn block(&mut self, pollable: Resource<DynPollable>) -> wasmtime::Result<()> {
        self.send_queued_requests().await?;
        poll::HostPollable::block(&mut self.table, pollable).await
    }

    fn drop(&mut self, pollable: Resource<DynPollable>) -> wasmtime::Result<()> {
        poll::HostPollable::drop(&mut self.table, pollable)
    }
}

/// The scheme, host and port of a URL, normalised for comparison.
#[derive(Debug, PartialEq, Eq)]
struct Origin {
    is_https: bool,
    host: String,
    port: u16,
}

impl Origin {
    fn of(uri: &Uri) -> Option<Self> {
        let is_https = match uri.scheme_str()? {
            "https" => true,
            "http" => false,
            _ => return None,
        };
        let port = uri.port_u16().unwrap_or(if is_https { 443 } else { 80 });
        Some(Self { is_https, host: normalize_host(uri.host()?), port })
    }
}

fn normalize_host(host: &str) -> String {
    let host = host.trim_matches(['[', ']']);
    host.parse::<IpAddr>().map_or_else(|_| host.to_ascii_lowercase(), |address| address.to_string())
}

impl GuestState {
    async fn send_queued_requests(&mut self) -> wasmtime::Result<()> {
        while !self.http_queue.is_empty()
            && let Some(mut request) = self.http_queue.take_ready(self.call.traffic)
        {
            // Boxed because the future is large, and most polls send nothing.
            let result = Box::pin(self.send_http(&mut request)).await?;
            // The guest may have lost interest.
            let _ = request.reply.send(result);
        }
        Ok(())
    }

    async fn send_http(&mut self, queued: &mut QueuedRequest) -> wasmtime::Result<HttpResult> {
        let head = &queued.head;
        let Some(origin) = Origin::of(&head.uri) else { return Ok(Err(Error::HttpRequestUriInvalid)) };
        let selected_port = self.call.scope.route().and_then(|route| route.selected_port);
        let is_target = self.call.check_input.as_ref().is_some_and(|input| {
            selected_port.unwrap_or(input.target.port) == origin.port
                && normalize_host(&input.target.address) == origin.host
        });
        let endpoint = if is_target { None } else { self.endpoint_of(&origin) };
        if !is_target && endpoint.is_none() {
            self.call.replay.stop_recording();
            self.call.replay.mark_uncacheable();
            let host = one_line(&origin.host, 64);
            self.call.forbid(format!(
                "{host}:{} is neither the target nor the URL in a setting that grants.fetch names",
                origin.port
            ));
            return Ok(Err(Error::HttpRequestDenied));
        }
        // The host does the framing.
        let headers = head
            .headers
            .iter()
            .filter(|(name, _)| ![header::CONTENT_LENGTH, header::TRAILER].contains(*name));
        let headers = headers
            .map(|(name, value)| {
                (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
            })
            .collect();
        let request = Request {
            method: head.method.to_string(),
            path: head
                .uri
                .query()
                .map_or_else(|| head.uri.path().to_owned(), |query| format!("{}?{query}", head.uri.path())),
            headers,
            body: std::mem::take(&mut queued.body),
            timeout_ms: queued
                .timeout
                .map(|timeout| u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1)),
        };
        let tls_options = (is_target && origin.is_https).then(Arc::default);
        let result = self.handle_fetch(endpoint, request, ResponseDetail::All, tls_options).await?;
        Ok(result.map_err(http_error).and_then(http_response))
    }

    /// Returns the setting that holds a URL with this origin, among those that the manifest names. `fetch`
    /// decides whether it is granted.
    fn endpoint_of(&self, origin: &Origin) -> Option<String> {
        let url = |key: &String| match &self.call.scope {
            // Includes the defaults.
            CallScope::Target(_, endpoints) => endpoints.as_ref()?.get(key)?.as_ref(),
            _ => self.call.settings.as_ref()?.get(key),
        };
        let origin_of = |key: &String| Origin::of(&url(key)?.parse().ok()?);
        self.endpoint_keys.iter().find(|key| origin_of(key).as_ref() == Some(origin)).cloned()
    }
}

/// Converts a response. A body that was cut ends with an error, so that it cannot be taken for the whole.
fn http_response(response: Response) -> HttpResult {
    let Response { status, headers, body, cut } = response;
    let too_long = cut.then_some(Err(Error::HttpResponseBodySize(Some(body.len() as u64))));
    let data = (!body.is_empty()).then(|| Ok(Frame::data(Bytes::from(body))));
    let frames = futures_util::stream::iter(data.into_iter().chain(too_long));
    let mut converted = http::Response::new(StreamBody::new(frames).boxed_unsync());
    *converted.status_mut() = StatusCode::from_u16(status).map_err(|_| Error::HttpProtocolError)?;
    for (name, value) in headers {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value.as_ref())) {
            converted.headers_mut().try_append(name, value).map_err(|_| Error::HttpProtocolError)?;
        }
    }
    Ok(converted)
}

fn http_error(error: SecureError) -> Error {
    match error {
        SecureError::Failed(FetchError::Refused) => Error::ConnectionRefused,
        SecureError::Failed(FetchError::TimedOut) => Error::HttpResponseTimeout,
        SecureError::Failed(FetchError::Unreachable) => Error::DestinationUnavailable,
        SecureError::Failed(FetchError::Denied) => Error::HttpRequestDenied,
        SecureError::Failed(FetchError::BadResponse(_)) => Error::HttpProtocolError,
        SecureError::Failed(FetchError::Tls(reason)) => {
            Error::TlsAlertReceived { alert_id: None, alert_message: Some(reason) }
        }
        SecureError::Failed(FetchError::Other(reason)) => Error::InternalError(Some(reason)),
        SecureError::Settings(problem) => Error::InternalError(Some(problem.message)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_compared_after_normalisation() {
        let origin = |url: &str| Origin::of(&url.parse().unwrap());
        assert_eq!(origin("https://A.example/x"), origin("https://a.example:443/y?z"));
        assert_eq!(origin("http://[0:0::1]:80"), origin("http://[::1]"));
        assert_ne!(origin("http://a.example:443"), origin("https://a.example"));
        assert_ne!(origin("http://a.example@b.example"), origin("http://a.example"));
        assert_eq!(origin("ftp://a.example"), None);
    }
}
