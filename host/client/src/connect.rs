//! Opens plain and TLS connections for the pool.

use crate::error::Error;
use crate::resolver::resolve;
use crate::tls::Tls;
use futures_util::stream::{FuturesUnordered, StreamExt};
use http::Uri;
use http::uri::Scheme;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};

/// Timeout for name resolution, the TCP handshake and the TLS handshake together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which the next address of a host is tried too. Source: RFC 8305, "Connection Attempt Delay".
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Returns the host, without brackets, and the port of a URL.
///
/// # Errors
/// Returns [`Error::InvalidUrl`] unless it is an absolute `http` or `https` URL.
pub fn address(url: &Uri) -> Result<(&str, u16), Error> {
    let authority = url.authority().ok_or(Error::InvalidUrl("has no host"))?;
    let default_port = match url.scheme_str() {
        Some("http") => 80,
        Some("https") => 443,
        _ => return Err(Error::InvalidUrl("must begin with http:// or https://")),
    };
    let host = authority.host();
    let port = authority.port_u16();
    // `Uri` does not distinguish an invalid port from a missing one.
    if port.is_none() && !authority.as_str().trim_end_matches(':').ends_with(host) {
        return Err(Error::InvalidUrl("has an invalid port"));
    }
    Ok((host.trim_matches(['[', ']']), port.unwrap_or(default_port)))
}

/// Connects to the address of `host` that accepts first, so that a silent one does not use up
/// the caller's timeout.
///
/// # Errors
/// Fails if the name cannot be resolved, or with the last error once all addresses have failed.
pub async fn connect_tcp((host, port): (&str, u16)) -> io::Result<TcpStream> {
    // The resolver would drop the zone of a link-local address.
    let is_address = host.parse::<IpAddr>().is_ok() || host.contains('%');
    let addresses: Vec<_> = if is_address {
        lookup_host((host, port)).await?.collect()
    } else {
        let found = resolve(host).await.map_err(io::Error::other)?;
        found.iter().map(|ip| SocketAddr::new(*ip, port)).collect()
    };
    connect_any(addresses).await
}

pub(crate) async fn connect_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut addresses = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::other("the host has no address");
    loop {
        attempts.extend(addresses.next().map(TcpStream::connect));
        match tokio::time::timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return stream.set_nodelay(true).map(|()| stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_) => {}
        }
    }
}

async fn connect(url: Uri, tls: Option<Tls>) -> Result<Box<dyn Stream>, Error> {
    let (host, port) = address(&url)?;
    let is_secure = url.scheme() == Some(&Scheme::HTTPS);
    let tls = is_secure.then(|| tls.ok_or(Error::InvalidUrl("must begin with http://"))).transpose()?;
    let stream = connect_tcp((host, port)).await.map_err(|error| Error::Connect(error.to_string()))?;
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    let stream = tls.connect(host, stream).await.map_err(|error| Error::Handshake(error.to_string()))?;
    Ok(Box::new(stream))
}

#[derive(Clone)]
pub(crate) struct Connector(pub(crate) Option<Tls>);

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, connect(url, self.0.clone()));
        Box::pin(async {
            stream.await.map_err(|_| Error::ConnectTimeout(CONNECT_TIMEOUT))?.map(TokioIo::new)
        })
    }
}
