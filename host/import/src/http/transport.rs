//! HTTP/1.1 with pooled connections, a timeout and a size limit.

use crate::error::Error;
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use muster_trust::ship::{connector, http_client};
use rustls::pki_types::ServerName;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// A page of Nacos 1 and 2 includes the contents.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

type Connection = SendRequest<Full<Bytes>>;

pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
}

pub(super) struct Transport {
    host: String,
    port: u16,
    authority: HeaderValue,
    tls: Option<TlsConnector>,
    idle: Mutex<Vec<Connection>>,
}

impl Transport {
    /// Returns the transport, and the URL's path without a trailing slash.
    pub(super) fn new(url: &str, ca: Option<&Path>, cert: Option<&Path>) -> Result<(Self, String), Error> {
        // The message does not repeat the URL, which may have a password.
        let invalid = || {
            Error::Options(
                "the source must be http(s)://HOST:PORT[/PATH], without credentials or a query".into(),
            )
        };
        let url: Uri = url.parse().map_err(|_| invalid())?;
        let authority = url.authority().filter(|authority| !authority.as_str().contains('@'));
        let authority = authority.filter(|_| url.query().is_none()).ok_or_else(invalid)?;
        let (tls, default_port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => {
                (Some(connector(ca, cert).map_err(|error| Error::Options(error.to_string()))?), 443)
            }
            _ => return Err(invalid()),
        };
        let transport = Self {
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port: authority.port_u16().unwrap_or(default_port),
            authority: authority.as_str().parse().map_err(|_| invalid())?,
            tls,
            idle: Mutex::default(),
        };
        Ok((transport, url.path().trim_end_matches('/').to_owned()))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a request that is safe to repeat. Redirects are not followed, so credentials go to one host only.
    pub(super) async fn send(&self, mut request: Request<Full<Bytes>>) -> Result<Response, String> {
        request.headers_mut().insert(HOST, self.authority.clone());
        let attempts = async {
            let idle = self.idle().pop();
            // The server may have closed an idle connection.
            if let Some(connection) = idle
                && let Ok(response) = self.exchange(connection, request.clone()).await
            {
                return Ok(response);
            }
            let connection = timeout(CONNECT_TIMEOUT, Box::pin(self.connect())).await;
            let connection =
                connection.unwrap_or_else(|_| Err(format!("timed out after {CONNECT_TIMEOUT:?}")));
            let connection = connection
                .map_err(|reason| format!("cannot connect to {} port {}: {reason}", self.host, self.port))?;
            self.exchange(connection, request).await
        };
        let response = timeout(REQUEST_TIMEOUT, Box::pin(attempts)).await;
        response.unwrap_or_else(|_| Err(format!("no response within {REQUEST_TIMEOUT:?}")))
    }

    async fn exchange(
        &self,
        mut connection: Connection,
        request: Request<Full<Bytes>>,
    ) -> Result<Response, String> {
        connection.ready().await.map_err(|error| error.to_string())?;
        let (head, body) =
            connection.send_request(request).await.map_err(|error| error.to_string())?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body = body.map_err(|error| format!("cannot read the response: {error}"))?.to_bytes();
        self.idle().push(connection);
        Ok(Response { status: head.status, body })
    }

    async fn connect(&self) -> Result<Connection, String> {
        let stream =
            TcpStream::connect((self.host.as_str(), self.port)).await.map_err(|error| error.to_string())?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let Some(tls) = &self.tls else { return handshake(stream).await };
        let name = ServerName::try_from(self.host.clone()).map_err(|error| error.to_string())?;
        let stream = tls.connect(name, stream).await;
        handshake(stream.map_err(|error| format!("{error}; for a private CA, pass --source-ca"))?).await
    }
}

#[allow(clippy::disallowed_methods, reason = "the task belongs to the connection")]
async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<Connection, String> {
    let (sender, driver) =
        http_client().handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
    // Ends when the sender is dropped. Its errors reach the sender.
    tokio::spawn(driver);
    Ok(sender)
}
