//! TLS configuration.

use crate::verifier;
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A CA or client certificate file is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    reason: String,
}

fn invalid<E: fmt::Display>(path: &Path) -> impl Fn(E) -> CertificateError {
    move |error| CertificateError { path: path.to_owned(), reason: error.to_string() }
}

/// Reads the certificates in a PEM file.
///
/// # Errors
/// Fails if the file is unreadable or has none.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let certificates: Vec<_> =
        CertificateDer::pem_file_iter(path).and_then(Iterator::collect).map_err(invalid(path))?;
    if certificates.is_empty() {
        return Err(invalid(path)("contains no certificate; expected a PEM file with BEGIN CERTIFICATE"));
    }
    Ok(certificates)
}

/// The certificates that a client trusts and presents.
#[derive(Clone, Debug)]
pub struct Tls(Arc<ClientConfig>);

impl Tls {
    /// Trusts the public CAs and the PEM file `ca`, which has CAs or the server's own certificate.
    /// The PEM file `identity` has a certificate and its key, for mutual TLS.
    ///
    /// # Errors
    /// Returns an error if a file contains no valid certificate or key.
    pub fn load(ca: Option<&Path>, identity: Option<&Path>) -> Result<Self, CertificateError> {
        let trusted = ca.map(read_certificates).transpose()?.unwrap_or_default();
        let verifier = verifier::public(trusted, false).map_err(invalid(ca.unwrap_or(Path::new(""))))?;
        let config = ClientConfig::builder_with_provider(crate::verifier::crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(invalid(Path::new("")))?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let Some(path) = identity else { return Ok(Self(Arc::new(config.with_no_client_auth()))) };
        let certificates = read_certificates(path)?;
        let key = PrivateKeyDer::from_pem_file(path).map_err(invalid(path))?;
        Ok(Self(Arc::new(config.with_client_auth_cert(certificates, key).map_err(invalid(path))?)))
    }

    /// Replaces the verification of the server's certificate.
    #[must_use]
    pub fn with_verifier(mut self, verifier: Arc<dyn ServerCertVerifier>) -> Self {
        Arc::make_mut(&mut self.0).dangerous().set_certificate_verifier(verifier);
        self
    }

    /// Returns the configuration, for a protocol other than HTTP.
    pub fn config(&self) -> Arc<ClientConfig> {
        self.0.clone()
    }

    pub(crate) async fn connect(self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(self.0).connect(name, stream).await
    }
}
