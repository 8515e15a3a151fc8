//! Performs an exchange through an HTTP proxy: HTTPS in a `CONNECT` tunnel, and plain HTTP in absolute form
//! (RFC 9112, section 3.2). The proxy resolves the destination's name.

use super::body::BodyUse;
use super::destination::FetchPeer;
use super::request::{MAX_HEADER_BYTES, OutgoingRequest};
use super::transport::{connect_error, exchange_on, resolve_system};
use crate::bindings::since_v0_1_8::fetch::{FetchError, Response, SecureError};
use crate::net::connection::connect_tcp;
use crate::net::proxy::HttpProxy;
use crate::net::tls::TlsHandshake;
use crate::sanitize::one_line;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use muster_base::self_connections;
use rustls::pki_types::CertificateDer;
use std::fmt::Display;
use std::time::Duration;
use tokio::net::TcpStream;

/// Returns the response and, with TLS, the certificate of the destination.
pub(super) async fn exchange(
    proxy: HttpProxy,
    tls: Option<TlsHandshake>,
    destination: FetchPeer,
    mut request: OutgoingRequest,
    body: BodyUse,
    time_left: Duration,
) -> Result<(Response, Option<CertificateDer<'static>>), SecureError> {
    // A proxy may answer TRACE itself, with a copy of the request that includes its credentials.
    let (FetchPeer::Name(host, port), false) = (destination, request.method() == Method::TRACE) else {
        return Err(FetchError::Denied.into());
    };
    let authority = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let addresses = resolve_system(&proxy.host, proxy.port).await.map_err(|error| failed(&proxy, error))?;
    let mut stream =
        connect_tcp(&addresses, time_left).await.map_err(|error| failed(&proxy, connect_error(error)))?;
    // The proxy may run on a node's machine, where its connections look like those of a local caller.
    request.headers_mut().append(header::VIA, HeaderValue::from_static(self_connections::VIA));
    if tls.is_some() {
        open_tunnel(&proxy, &mut stream, &authority).await?;
        return exchange_on(stream, tls, request, body).await;
    }
    // The proxy derives `Host` from the URL, so this keeps the authority as the operator wrote it.
    let authority = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let url = format!("http://{}{}", authority.unwrap_or_default(), request.uri());
    *request.uri_mut() = url.parse().map_err(|_| FetchError::Other("invalid path".into()))?;
    authorize(&proxy, request.headers_mut());
    let (response, _) = exchange_on(stream, None, request, body).await.map_err(|error| match error {
        SecureError::Failed(error) => failed(&proxy, error).into(),
        error @ SecureError::Settings(_) => error,
    })?;
    if response.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED.as_u16() {
        return Err(refused(&proxy, StatusCode::PROXY_AUTHENTICATION_REQUIRED).into());
    }
    Ok((response, None))
}

/// Asks the proxy to connect `stream` to `authority`.
async fn open_tunnel(proxy: &HttpProxy, stream: &mut TcpStream, authority: &str) -> Result<(), FetchError> {
    let mut request = http::Request::connect(authority)
        .header(header::HOST, authority)
        .body(Empty::<bytes::Bytes>::new())
        .map_err(|error| failed(proxy, error))?;
    authorize(proxy, request.headers_mut());
    let handshake = http1::Builder::new().max_buf_size(MAX_HEADER_BYTES).handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(|error| failed(proxy, error))?;
    let mut response = std::pin::pin!(sender.send_request(request));
    // After a successful `CONNECT`, hyper leaves the connection open.
    let response = tokio::select! {
        biased;
        response = &mut response => response,
        _ = connection => response.await,
    };
    let status = response.map_err(|error| failed(proxy, error))?.status();
    if status.is_success() { Ok(()) } else { Err(refused(proxy, status)) }
}

fn authorize(proxy: &HttpProxy, headers: &mut HeaderMap) {
    headers.remove(header::PROXY_AUTHORIZATION);
    headers.extend(proxy.authorization.clone().map(|value| (header::PROXY_AUTHORIZATION, value)));
}

fn refused(proxy: &HttpProxy, status: StatusCode) -> FetchError {
    failed(proxy, format_args!("refused the request with status {status}"))
}

/// Names the proxy, so that its failure is not taken for that of the destination.
fn failed(proxy: &HttpProxy, cause: impl Display) -> FetchError {
    FetchError::Other(one_line(&format!("proxy {}:{}: {cause}", proxy.host, proxy.port), 256))
}
