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
const MAX_HEADERS: usize = 1_000;

/// A fully read response.
pub(super) struct RegistryResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

/// A plain or TLS connection.
pub(super) enum RegistryStream {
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
        .max_headers(MAX_HEADERS);
    client
}

/// Sends one request and closes the connection.
pub(super) async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
    max_bytes: usize,
) -> Result<RegistryResponse, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let (mut sender, connection) =
        http_client().handshake(TokioIo::new(stream)).await.map_err(|error| text(&error))?;
    let exchange = async move {
        let response = sender.send_request(request).await.map_err(|error| text(&error))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, max_bytes).collect().await.map_err(|error| text(&error))?.to_bytes();
        Ok(RegistryResponse { status: head.status, headers: head.headers, body })
    };
    // The connection ends when the sender is dropped. Its result does not affect the response.
    let (response, _) = tokio::join!(exchange, connection);
    response
}

/// Returns a TLS connector that trusts the public CAs and those in `ca_file`. `client_cert` holds a
/// certificate and key for mutual TLS.
///
/// # Errors
/// Fails if a file contains no valid certificate or key.
pub fn connector(ca_file: Option<&Path>, client_cert: Option<&Path>) -> Result<TlsConnector, RegistryError> {
    let certificate_error = |path: Option<&Path>, reason| RegistryError::Certificates {
        path: path.map(Path::to_owned).unwrap_or_default(),
        reason,
    };
    let invalid = |reason: String| certificate_error(ca_file, reason);
    let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    if let Some(path) = ca_file {
        let certificates = CertificateDer::pem_file_iter(path).map_err(|error| invalid(error.to_string()))?;
        let before = roots.len();
        for certificate in certificates {
            let certificate = certificate.map_err(|error| invalid(error.to_string()))?;
            roots.add(certificate).map_err(|error| invalid(error.to_string()))?;
        }
        if roots.len() == before {
            return Err(invalid(
                "contains no certificate; expected a PEM file with BEGIN CERTIFICATE".into(),
            ));
        }
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid(error.to_string()))?
        .with_root_certificates(roots);
    let config = match client_cert {
        None => config.with_no_client_auth(),
        Some(path) => {
            let invalid = |error: &dyn std::fmt::Display| certificate_error(client_cert, error.to_string());
            let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
            let key = PrivateKeyDer::from_pem_file(path);
            let (certificates, key) = (certificates.map_err(|e| invalid(&e))?, key.map_err(|e| invalid(&e))?);
            config.with_client_auth_cert(certificates, key).map_err(|error| invalid(&error))?
        }
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Maximum length of the quoted response body.
const MAX_EXCERPT_CHARS: usize = 300;

/// Builds the error for an unexpected response status.
pub(super) fn status_error(method: Method, uri: &Uri, response: &RegistryResponse) -> RegistryError {
    let excerpt: String = String::from_utf8_lossy(&response.body).chars().take(MAX_EXCERPT_CHARS).collect();
    let excerpt = excerpt.split_whitespace().collect::<Vec<_>>().join(" ");
    // Omit the query, which may contain a session token.
    let uri = format!("{}{}", uri.authority().map(Authority::as_str).unwrap_or_default(), uri.path());
    RegistryError::UnexpectedStatus { method, uri, status: response.status, excerpt }
}
