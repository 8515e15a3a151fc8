//! Resolves, connects and performs one HTTP/1.1 exchange.

use super::body::{BodyUse, read_response};
use super::destination::FetchPeer;
use super::request::{MAX_HEADER_BYTES, OutgoingRequest};
use super::write_first::WriteFirst;
use crate::bindings::since_v0_1_8::fetch::{FetchError, Response, SecureError};
use crate::call_clock;
use crate::net::connection::connect_tcp;
use crate::net::tls::{self, TlsHandshake};
use crate::sandbox::probe_replay::FetchResult;
use crate::sanitize::one_line;
use http::{HeaderValue, header};
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use muster_base::self_connections;
use muster_client::resolver::dns::{self, DnsError};
use muster_client::resolver::{ResolveError, resolve};
use rustls::pki_types::CertificateDer;
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Maximum number of response headers. The effective limit is [`MAX_HEADER_BYTES`].
const MAX_RESPONSE_HEADERS: usize = 500;

/// Applies the guest's timeout, which may be shorter than the call's deadline.
pub(super) async fn with_deadline<T>(
    deadline: Option<Instant>,
    future: impl Future<Output = T>,
) -> Result<T, FetchError> {
    // Passed by reference, because each function that owns the large future holds another copy.
    let future = std::pin::pin!(future);
    match deadline {
        None => Ok(future.await),
        Some(deadline) => call_clock::timeout_at(deadline, future).await.map_err(|_| FetchError::TimedOut),
    }
}

/// Resolves a host with the system resolver.
pub(super) async fn resolve_system(name: &str, port: u16) -> Result<Vec<SocketAddr>, FetchError> {
    let found = match name.parse() {
        Ok(address) => return Ok(vec![SocketAddr::new(address, port)]),
        Err(_) => resolve(name).await,
    };
    let found = found.map_err(|error| match error {
        ResolveError::Missing(_) => FetchError::Unreachable,
        ResolveError::Unknown(reason) => FetchError::Other(format!("{name}: {reason}")),
    })?;
    Ok(found.iter().map(|address| SocketAddr::new(*address, port)).collect())
}

/// Resolves a name with the stub resolver.
pub(super) async fn addresses(server: Option<SocketAddr>, name: &str) -> Result<Vec<IpAddr>, FetchError> {
    let to_fetch_error = |error| match error {
        DnsError::Missing => FetchError::Unreachable,
        DnsError::TimedOut => FetchError::TimedOut,
        DnsError::BadName => FetchError::Other("the endpoint's URL has an invalid host name".into()),
        DnsError::ServerFailure(text) | DnsError::Other(text) => FetchError::Other(one_line(&text, 256)),
    };
    let servers = dns::servers(server).await.map_err(to_fetch_error)?;
    let found = dns::addresses(&servers, name, dns::RESOLUTION_DELAY).await;
    found.map(|found| found.addresses).map_err(to_fetch_error)
}

/// Over loopback, adds a `Via` header so that other nodes on this machine do not treat the request as coming
/// from a local caller.
pub(super) fn mark_if_local(stream: &TcpStream, request: &mut OutgoingRequest) -> Result<(), FetchError> {
    if stream.local_addr().map_err(connect_error)?.ip().to_canonical().is_loopback() {
        request.headers_mut().append(header::VIA, HeaderValue::from_static(self_connections::VIA));
    }
    Ok(())
}

/// Returns the response and, with TLS, the server's certificate.
pub(super) async fn exchange(
    tls: Option<TlsHandshake>,
    host: FetchPeer,
    mut request: OutgoingRequest,
    body: BodyUse,
    time_left: Duration,
) -> Result<(Response, Option<CertificateDer<'static>>), SecureError> {
    let addresses = match host {
        FetchPeer::Addresses(addresses) => addresses,
        FetchPeer::Name(name, port) => resolve_system(&name, port).await?,
    };
    let stream = connect_tcp(&addresses, time_left).await.map_err(connect_error)?;
    mark_if_local(&stream, &mut request)?;
    exchange_on(stream, tls, request, body).await
}

/// Like [`exchange`], on an open connection.
pub(super) async fn exchange_on(
    stream: TcpStream,
    tls: Option<TlsHandshake>,
    request: OutgoingRequest,
    body: BodyUse,
) -> Result<(Response, Option<CertificateDer<'static>>), SecureError> {
    match tls {
        None => Ok((send_request(stream, request, body, None).await?, None)),
        Some(handshake) => {
            let mut stream =
                handshake.connect(stream).await.map_err(|reason| FetchError::Tls(one_line(&reason, 256)))?;
            let certificate = tls::peer_certificate(&stream).cloned();
            let result = send_request(&mut stream, request, body, Some(&handshake)).await;
            if let Some(identity) = handshake.identity.as_ref().filter(|_| result.is_err()) {
                identity.observe_failure(&mut stream);
            }
            Ok((result?, certificate))
        }
    }
}

/// Sends the request on `stream`. `tls` is used to explain TLS errors.
pub(super) async fn send_request<S>(
    stream: S,
    request: OutgoingRequest,
    body: BodyUse,
    tls: Option<&TlsHandshake>,
) -> FetchResult
where
    S: AsyncRead + AsyncWrite + Unpin + Send,
{
    let to_fetch_error = |error: hyper::Error| match tls.and_then(|tls| Some(tls.explain(tls_cause(&error)?)))
    {
        Some(reason) => FetchError::Tls(one_line(&reason, 256)),
        None => FetchError::BadResponse(explain_response(&error)),
    };
    // Tolerate folded lines, which must be read as spaces (RFC 9112, section 5.2), a space before the colon,
    // and malformed header lines. Hand-made servers may require the usual case of a name, as in `Host`.
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MAX_RESPONSE_HEADERS)
        .max_buf_size(MAX_HEADER_BYTES)
        .handshake::<_, Full<bytes::Bytes>>(TokioIo::new(WriteFirst::new(stream)))
        .await
        .map_err(to_fetch_error)?;
    let mut connection = std::pin::pin!(connection);
    let mut result = std::pin::pin!(async move {
        let response = sender.send_request(request).await.map_err(to_fetch_error)?;
        read_response(response, body, tls.and_then(|tls| tls.identity.as_deref())).await
    });
    tokio::select! {
        biased;
        result = &mut result => result,
        // The rest of the response is already buffered, or the connection failed.
        _ = &mut connection => result.await,
    }
}

fn explain_response(error: &hyper::Error) -> String {
    // If the connection closed before the request was sent, the cause is more informative.
    let cause = error.source().filter(|_| error.is_canceled());
    let text = cause.map_or_else(|| error.to_string(), ToString::to_string);
    match text.as_str() {
        // The first bytes of another protocol. hyper has no predicate for this error.
        "invalid HTTP version parsed" => {
            "the server does not respond in HTTP/1; it may need TLS, or speak only HTTP/2, which is not \
             supported"
                .to_owned()
        }
        text => one_line(text, 256),
    }
}

/// Returns the underlying TLS error. With TLS 1.3, a server rejects the client certificate only after the
/// handshake.
fn tls_cause(error: &hyper::Error) -> Option<&io::Error> {
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.find_map(|cause| cause.downcast_ref().filter(|error| tls::is_tls_error(error)))
}

pub(super) fn connect_error(error: io::Error) -> FetchError {
    use crate::bindings::since_v0_1_8::dial::DialError;
    match crate::imports::dial::dial_error(error) {
        DialError::Refused => FetchError::Refused,
        DialError::TimedOut => FetchError::TimedOut,
        DialError::Unreachable => FetchError::Unreachable,
        DialError::Denied => FetchError::Denied,
        DialError::Closed => FetchError::BadResponse("the connection was closed".into()),
        DialError::Tls(text) => FetchError::Tls(text),
        DialError::Other(text) => FetchError::Other(text),
    }
}
