//! HTTP/1 and TLS transport: one request per connection.

use super::error::RegistryError;
use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderMap, Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Maximum number of response headers.
const MOST_LINES: usize = 1_000;

/// A fully read response.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

/// A plain or TLS connection.
pub(super) enum Stream {
    Plain(TcpStream),
    Tls(Box<tokio_rustls::client::TlsStream<TcpStream>>),
}

/// Returns a lenient HTTP/1 client builder. Like other clients, it accepts folded headers (RFC 9112, section
/// 5.2), spaces before the colon, invalid header lines and many headers.
pub fn http_client() -> http1::Builder {
    let mut client = http1::Builder::new();
    client
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MOST_LINES);
    client
}

/// Sends one request and closes the connection.
pub(super) async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
    most: usize,
) -> Result<Answer, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let (mut sender, connection) =
        http_client().handshake(TokioIo::new(stream)).await.map_err(|error| text(&error))?;
    let exchange = async move {
        let reply = sender.send_request(request).await.map_err(|error| text(&error))?;
        let (head, body) = reply.into_parts();
        let body = Limited::new(body, most).collect().await.map_err(|error| text(&error))?.to_bytes();
        Ok(Answer { status: head.status, headers: head.headers, body })
    };
    // The connection ends when the sender is dropped. Its result does not affect the response.
    let (answer, _) = tokio::join!(exchange, connection);
    answer
}

/// Returns a TLS connector that trusts the public CAs and those in `authorities`. `client_cert` holds a
/// certificate and key for mutual TLS.
///
/// # Errors
/// Fails if a file contains no valid certificate or key.
pub fn connector(authorities: Option<&Path>, own: Option<&Path>) -> Result<TlsConnector, RegistryError> {
    let of = |path: Option<&Path>, why| RegistryError::Certificates {
        path: path.map(Path::to_owned).unwrap_or_default(),
        why,
    };
    let wrong = |why: String| of(authorities, why);
    let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    if let Some(path) = authorities {
        let certificates = CertificateDer::pem_file_iter(path).map_err(|error| wrong(error.to_string()))?;
        let before = roots.len();
        for certificate in certificates {
            let certificate = certificate.map_err(|error| wrong(error.to_string()))?;
            roots.add(certificate).map_err(|error| wrong(error.to_string()))?;
        }
        if roots.len() == before {
            return Err(wrong("contains no certificate; expected a PEM file with BEGIN CERTIFICATE".into()));
        }
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| wrong(error.to_string()))?
        .with_root_certificates(roots);
    let config = match own {
        None => config.with_no_client_auth(),
        Some(path) => {
            let wrong = |error: &dyn std::fmt::Display| of(own, error.to_string());
            let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
            let key = PrivateKeyDer::from_pem_file(path);
            let (certificates, key) = (certificates.map_err(|e| wrong(&e))?, key.map_err(|e| wrong(&e))?);
            config.with_client_auth_cert(certificates, key).map_err(|error| wrong(&error))?
        }
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Maximum length of the quoted response body.
const EXCERPT: usize = 300;

/// Builds the error for an unexpected response status.
pub(super) fn refused(method: Method, uri: &Uri, answer: &Answer) -> RegistryError {
    let said: String = String::from_utf8_lossy(&answer.body).chars().take(EXCERPT).collect();
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    // Omit the query, which may contain a session token.
    let uri = format!("{}{}", uri.authority().map(Authority::as_str).unwrap_or_default(), uri.path());
    RegistryError::Refused { method, uri, status: answer.status, said }
}
