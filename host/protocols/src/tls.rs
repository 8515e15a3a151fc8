//! Server-side TLS: loads certificates and performs the handshake on accepted connections.
//!
//! Source: Nacos `RpcServerTlsConfig`, `OptionalTlsProtocolNegotiator`.

use crate::tls_clients::TlsClients;
use arc_swap::ArcSwapOption;
use muster_base::date::format_utc;
use muster_base::text::decode_lossy;
use muster_core::Millis;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{AlertDescription, RootCertStore, ServerConfig, SupportedProtocolVersion};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use x509_cert::der::Decode as _;

/// Content type of a TLS handshake record, the first byte of a client hello.
/// An HTTP/2 preface starts with a `P`.
const HANDSHAKE_RECORD: u8 = 0x16;

/// TLS configuration of one port.
#[derive(Clone, Debug)]
pub struct TlsConfig {
    /// The settings section, for error messages.
    pub section: &'static str,
    /// The certificate chain, starting with the server's certificate.
    pub certificate: Option<PathBuf>,
    /// The private key.
    pub key: Option<PathBuf>,
    /// The CA for client certificates, if they are required.
    pub client_ca: Option<PathBuf>,
    /// Whether clients must present a certificate.
    pub mutual: bool,
    /// Whether plaintext connections are also accepted.
    pub plaintext: bool,
    /// Supported TLS versions.
    pub versions: &'static [&'static SupportedProtocolVersion],
    /// ALPN protocols, in order of preference.
    pub protocols: &'static [&'static str],
}

/// Error from loading a TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A setting that TLS needs is missing.
    #[error("{0}.{1} is required when {0}.enabled is true")]
    Missing(&'static str, &'static str),
    /// Client certificates are required, but plaintext is allowed.
    #[error(
        "{0}.mutual needs {0}.plaintext = false: otherwise clients without a certificate could connect in \
         plaintext"
    )]
    MutualWithPlaintext(&'static str),
    /// A file cannot be read.
    #[error("{key}: cannot read {}: {source}", path.display())]
    Unreadable {
        /// The setting.
        key: String,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file contains no certificate.
    #[error(
        "{key}: {} contains no certificate; it must be a PEM file with BEGIN CERTIFICATE{}", path.display(),
        if key.ends_with(".certificate") { ", with the server's certificate first, followed by its \
            issuers" } else { "" }
    )]
    NoCertificate {
        /// The setting.
        key: String,
        /// The file.
        path: PathBuf,
    },
    /// The file contains an invalid certificate.
    #[error("{key}: a certificate in {} cannot be used: {reason}", path.display())]
    BadCertificate {
        /// The setting.
        key: String,
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The key needs a passphrase.
    #[error(
        "{key}: the key in {path} is encrypted; remove the passphrase with openssl pkey -in {path} \
         -out FILE, and make FILE readable only by the node", path = path.display()
    )]
    EncryptedKey {
        /// The setting.
        key: String,
        /// The file.
        path: PathBuf,
    },
    /// The file contains no private key.
    #[error(
        "{key}: {} contains no private key; it must be a PEM file with BEGIN PRIVATE KEY",
        path.display()
    )]
    NoKey {
        /// The setting.
        key: String,
        /// The file.
        path: PathBuf,
    },
    /// The certificate and key do not match, or their type is unsupported.
    #[error(
        "{section}: the key in {} cannot be used with the certificate in {}: {source}",
        key.display(),
        certificate.display()
    )]
    KeyMismatch {
        /// The settings section.
        section: &'static str,
        /// The key file.
        key: PathBuf,
        /// The certificate file.
        certificate: PathBuf,
        /// The cause.
        source: Box<rustls::Error>,
    },
}

/// The certificate of a port has expired.
#[derive(Debug, thiserror::Error)]
#[error(
    "{section}.certificate: the certificate expired at {}, so clients refuse it; replace it, or correct \
     the clock",
    format_utc(*expiry, "%FT%TZ")
)]
pub struct CertificateExpired {
    section: &'static str,
    expiry: Millis,
}

/// The loaded TLS configuration of a port.
#[derive(Clone)]
pub struct TlsTerminator {
    acceptor: TlsAcceptor,
    plaintext: bool,
    section: &'static str,
    /// The server's certificate, in DER.
    certificate: Option<Vec<u8>>,
    /// When the server's certificate expires; `None` if that cannot be parsed.
    expiry: Option<Millis>,
}

impl std::fmt::Debug for TlsTerminator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsTerminator").field("plaintext", &self.plaintext).finish_non_exhaustive()
    }
}

impl TlsTerminator {
    /// Loads the certificates and the key.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the file and its expected content.
    pub fn load(options: &TlsConfig) -> Result<Self, TlsError> {
        let section = options.section;
        let setting = |name: &str| format!("{section}.{name}");
        let file = options.certificate.as_deref().ok_or(TlsError::Missing(section, "certificate"))?;
        let chain = certificates(setting("certificate"), file)?;
        let key_file = options.key.as_deref().ok_or(TlsError::Missing(section, "key"))?;
        let key = private_key(setting("key"), key_file)?;
        let key_mismatch = |source: rustls::Error| {
            let key = key_file.into();
            let certificate = file.into();
            let source = Box::new(source);
            TlsError::KeyMismatch { section, key, certificate, source }
        };
        #[allow(deprecated, reason = "its successor, aws-lc-rs, would be a second cryptography library")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ServerConfig::builder_with_provider(provider.clone());
        let builder = builder.with_protocol_versions(options.versions).map_err(key_mismatch)?;
        if options.mutual && options.plaintext {
            return Err(TlsError::MutualWithPlaintext(section));
        }
        let builder = if options.mutual {
            let file = options.client_ca.as_deref().ok_or(TlsError::Missing(section, "client-ca"))?;
            let bad_certificate = |reason: String| TlsError::BadCertificate {
                key: setting("client-ca"),
                path: file.into(),
                reason,
            };
            let mut roots = RootCertStore::empty();
            for certificate in certificates(setting("client-ca"), file)? {
                roots.add(certificate).map_err(|error| bad_certificate(error.to_string()))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
            builder.with_client_cert_verifier(verifier.map_err(|error| bad_certificate(error.to_string()))?)
        } else {
            builder.with_no_client_auth()
        };
        let certificate = chain.first().map(|certificate| certificate.to_vec());
        let expiry = chain.first().and_then(expiry);
        let mut config = builder.with_single_cert(chain, key).map_err(key_mismatch)?;
        config.alpn_protocols = options.protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        Ok(Self {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            plaintext: options.plaintext,
            section,
            certificate,
            expiry,
        })
    }

    /// Checks that the certificate has not expired by `date`.
    ///
    /// # Errors
    /// [`CertificateExpired`]
    pub fn check_expiry(&self, date: Millis) -> Result<(), CertificateExpired> {
        match self.expiry {
            Some(expiry) if expiry < date => Err(CertificateExpired { section: self.section, expiry }),
            _ => Ok(()),
        }
    }

    /// Returns whether the certificate is valid for a host name or an IP address.
    pub fn names(&self, host: &str) -> bool {
        let verify = || {
            let certificate = CertificateDer::from(self.certificate.as_deref()?);
            let parsed = ParsedCertificate::try_from(&certificate).ok()?;
            rustls::client::verify_server_name(&parsed, &ServerName::try_from(host).ok()?).ok()
        };
        verify().is_some()
    }

    /// Performs the TLS handshake, or passes plaintext through if that is allowed.
    pub(crate) async fn accept(&self, stream: TcpStream, clients: &TlsClients) -> io::Result<MaybeTlsStream> {
        let peer = stream.peer_addr()?.ip().to_canonical();
        if !starts_with_handshake(&stream).await? {
            clients.plaintext.record(Instant::now(), peer);
            if self.plaintext {
                return Ok(MaybeTlsStream::Plain(stream));
            }
        }
        let accepted = self.acceptor.accept(stream).await;
        if accepted.as_ref().is_err_and(is_certificate_refusal) {
            clients.refusing.record(Instant::now(), peer);
        }
        accepted.map(|stream| MaybeTlsStream::Encrypted(Box::new(stream)))
    }
}

fn is_certificate_refusal(error: &io::Error) -> bool {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA};
    matches!(
        error.get_ref().and_then(|source| source.downcast_ref()),
        Some(rustls::Error::AlertReceived(
            BadCertificate | CertificateExpired | CertificateUnknown | UnknownCA
        ))
    )
}

/// A replaceable TLS configuration. A replacement applies to new connections.
#[derive(Clone, Debug)]
pub struct ReloadableTls {
    current: Arc<ArcSwapOption<TlsTerminator>>,
    clients: Arc<TlsClients>,
}

impl ReloadableTls {
    /// Starts with `tls`. `None` means plaintext.
    pub fn new(tls: Option<TlsTerminator>) -> Self {
        Self { current: Arc::new(ArcSwapOption::from_pointee(tls)), clients: Arc::default() }
    }

    /// Replaces the configuration.
    pub fn replace(&self, tls: Option<TlsTerminator>) {
        self.current.store(tls.map(Arc::new));
    }

    /// Returns the current certificate in DER, or `None` without TLS.
    pub fn certificate(&self) -> Option<Vec<u8>> {
        self.get()?.certificate.clone()
    }

    /// Returns when the current certificate expires, or `None` without TLS.
    pub fn expiry(&self) -> Option<Millis> {
        self.get()?.expiry
    }

    /// Returns the clients that do not use TLS, or refuse the certificate.
    pub fn clients(&self) -> &TlsClients {
        &self.clients
    }

    /// Returns the current configuration, or `None` without TLS.
    pub fn get(&self) -> Option<Arc<TlsTerminator>> {
        self.current.load_full()
    }
}

/// An accepted connection after the optional TLS handshake.
pub(crate) enum MaybeTlsStream {
    Plain(TcpStream),
    Encrypted(Box<TlsStream<TcpStream>>),
}

async fn starts_with_handshake(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first[0] == HANDSHAKE_RECORD),
    }
}

fn read(key: &str, path: &Path) -> Result<Vec<u8>, TlsError> {
    let bytes = std::fs::read(path);
    let bytes =
        bytes.map_err(|source| TlsError::Unreadable { key: key.into(), path: path.into(), source })?;
    Ok(decode_lossy(&bytes).into_owned().into_bytes())
}

fn certificates(key: String, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let pem = read(&key, path)?;
    let bad_certificate = |error: pem::Error| TlsError::BadCertificate {
        key: key.clone(),
        path: path.into(),
        reason: error.to_string(),
    };
    let all = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().map_err(bad_certificate)?;
    if all.is_empty() {
        return Err(TlsError::NoCertificate { key, path: path.into() });
    }
    Ok(all)
}

fn expiry(certificate: &CertificateDer<'_>) -> Option<Millis> {
    let validity = *x509_cert::Certificate::from_der(certificate).ok()?.tbs_certificate().validity();
    Some(Millis::from_secs(validity.not_after.to_unix_duration().as_secs()))
}

fn private_key(key: String, path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let pem = read(&key, path)?;
    let encrypted = || {
        let text = String::from_utf8_lossy(&pem);
        text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED")
    };
    if encrypted() {
        return Err(TlsError::EncryptedKey { key, path: path.into() });
    }
    PrivateKeyDer::from_pem_slice(&pem).map_err(|_| TlsError::NoKey { key, path: path.into() })
}
