//! HTTP/1.1 client with connection pooling, TLS, timeouts and size limits.
//!
//! Reads (the safe methods of RFC 9110) share pooled connections, and are repeated once if the connection is
//! lost before the response. A write is never repeated. It gets a new connection, because its outcome would
//! be unknown if the server closed an idle one at that moment.
//!
//! Redirects are not followed, so credentials reach one host only.
//! Proxy variables in the environment are ignored.

mod body;
mod connect;
mod error;
pub mod resolver;
#[cfg(test)]
mod tests;
mod tls;
pub mod verifier;

pub use body::Body;
pub use connect::{address, connect_tcp};
pub use error::Error;
pub use tls::{CertificateError, Tls, read_certificates};

use bytes::Bytes;
use connect::Connector;
use http::header::{CONTENT_LENGTH, USER_AGENT};
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use hyper_util::client::legacy::{self, connect::capture_connection};
use hyper_util::rt::TokioExecutor;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

const AGENT: &str = concat!("muster/", env!("CARGO_PKG_VERSION"));
/// Maximum number of response headers.
const MAX_HEADERS: usize = 1_000;
/// Maximum number of idle connections to one host.
const MAX_IDLE_CONNECTIONS: usize = 32;
/// Time after which an idle connection is not reused, because a firewall may have dropped it silently.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

type Pool = legacy::Client<Connector, Full<Bytes>>;

/// An HTTP client. Clones share its connections, which are driven by the runtime that opened them.
#[derive(Clone, Debug)]
pub struct Client {
    pooled: Arc<Pool>,
    unpooled: Arc<Pool>,
}

impl Client {
    /// Creates a client. Without `tls`, it accepts only `http` URLs.
    pub fn new(tls: Option<Tls>) -> Self {
        let connector = Connector(tls);
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        // Like other clients, accept folded headers (RFC 9112, section 5.2) and invalid header lines.
        builder
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true)
            .http1_max_headers(MAX_HEADERS)
            .pool_idle_timeout(IDLE_TIMEOUT);
        Self {
            pooled: Arc::new(builder.pool_max_idle_per_host(MAX_IDLE_CONNECTIONS).build(connector.clone())),
            unpooled: Arc::new(builder.pool_max_idle_per_host(0).build(connector)),
        }
    }

    /// Sends a request with an absolute URL, and returns when the head of the response has arrived.
    /// `timeout` covers this call and [`Body::bytes`] together.
    ///
    /// # Errors
    /// Returns an error if there is no response. No status is an error.
    pub async fn send(
        &self,
        mut request: Request<Bytes>,
        timeout: Duration,
    ) -> Result<Response<Body>, Error> {
        address(request.uri())?;
        // Unlike an addition, this cannot overflow.
        let deadline = sleep(timeout).deadline();
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(AGENT));
        if request.method().is_safe() {
            match attempt(&self.pooled, request.clone(), deadline, timeout).await {
                Err(Error::ConnectionLost(_)) => {}
                result => return result,
            }
        } else {
            // Some servers reject a write without a length, which hyper omits for an empty body.
            let length = request.body().len().into();
            request.headers_mut().insert(CONTENT_LENGTH, length);
        }
        attempt(&self.unpooled, request, deadline, timeout).await
    }

    /// Sends a request and reads a response of at most `max_bytes`.
    ///
    /// # Errors
    /// See [`Client::send`] and [`Body::bytes`].
    pub async fn fetch(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
        max_bytes: usize,
    ) -> Result<Response<Bytes>, Error> {
        let (head, body) = Box::pin(self.send(request, timeout)).await?.into_parts();
        Ok(Response::from_parts(head, body.bytes(max_bytes).await?))
    }
}

async fn attempt(
    pool: &Pool,
    mut request: Request<Bytes>,
    deadline: Instant,
    timeout: Duration,
) -> Result<Response<Body>, Error> {
    let connection = capture_connection(&mut request);
    match timeout_at(deadline, pool.request(request.map(Full::new))).await {
        Ok(Ok(response)) => Ok(response.map(|incoming| Body { incoming, deadline, timeout })),
        Ok(Err(error)) => Err(Error::from_pool(&error)),
        Err(_) if connection.connection_metadata().is_some() => Err(Error::Timeout(timeout)),
        Err(_) => Err(Error::ConnectTimeout(timeout)),
    }
}
