//! Certificates made for a test, and the settings that use them.

use crate::config::Config;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

/// A certificate authority and its key.
pub type Issuer = CertifiedIssuer<'static, KeyPair>;

/// Creates a certificate authority.
///
/// # Panics
/// If key generation fails.
pub fn new_issuer() -> Issuer {
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // OpenSSL treats a certificate as self-signed if its subject equals its issuer.
    params.distinguished_name.push(DnType::CommonName, "Muster tests");
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate")
}

/// Issues a server or client certificate for loopback.
///
/// # Panics
/// If key generation fails.
pub fn issue(issuer: &Issuer) -> (rcgen::Certificate, KeyPair) {
    issue_expiring(issuer, Duration::from_secs(3650 * 86_400))
}

/// Like [`issue`], for a certificate that expires after `validity`.
///
/// # Panics
/// If key generation fails.
#[allow(clippy::disallowed_methods, reason = "the node validates certificates in real time")]
pub fn issue_expiring(issuer: &Issuer, validity: Duration) -> (rcgen::Certificate, KeyPair) {
    let names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(names).expect("names");
    params.not_after = (SystemTime::now() + validity).into();
    params.distinguished_name.push(DnType::CommonName, "localhost");
    (params.signed_by(&key, issuer).expect("a certificate"), key)
}

/// Server and client certificate files, and their CA.
pub struct TlsFiles {
    dir: TempDir,
    /// The certificate authority.
    pub issuer: Issuer,
}

impl TlsFiles {
    /// Creates `server.pem`, `server.key`, `client.pem`, `client.key` and `ca.pem` in a temporary directory.
    ///
    /// # Panics
    /// If they cannot be written.
    #[allow(clippy::new_without_default, reason = "it writes files")]
    pub fn new() -> Self {
        let dir = TempDir::with_prefix("muster-tls-").expect("a temporary directory");
        let files = Self { dir, issuer: new_issuer() };
        for role in ["server", "client"] {
            let (certificate, key) = issue(&files.issuer);
            files.write(&format!("{role}.pem"), &certificate.pem());
            files.write(&format!("{role}.key"), &key.serialize_pem());
        }
        files.write("ca.pem", &files.issuer.pem());
        files
    }

    /// Returns the directory of the files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the path of a file.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_string_lossy().into_owned()
    }

    /// Adds or replaces a file.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("written");
    }

    /// Replaces the server's certificate and key with ones that expired in 2020.
    ///
    /// # Panics
    /// If key generation fails.
    pub fn expire_server(&self) {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(["localhost".to_owned()]).expect("names");
        params.not_after = rcgen::date_time_ymd(2020, 1, 2);
        self.write("server.pem", &params.signed_by(&key, &self.issuer).expect("a certificate").pem());
        self.write("server.key", &key.serialize_pem());
    }

    /// Returns settings for a node that serves TLS, and optionally plaintext.
    pub fn config(&self, plaintext: bool) -> Config {
        Config::new()
            .set("grpc.tls", "enabled", "true")
            .text("grpc.tls", "certificate", &self.path("server.pem"))
            .text("grpc.tls", "key", &self.path("server.key"))
            .set("grpc.tls", "plaintext", &plaintext.to_string())
    }

    /// Returns settings for a node that requires client certificates.
    pub fn mutual(&self) -> Config {
        self.config(false).set("grpc.tls", "mutual", "true").text(
            "grpc.tls",
            "client-ca",
            &self.path("ca.pem"),
        )
    }

    /// Returns a client configuration that trusts the CA, with an optional client certificate.
    ///
    /// # Panics
    /// If the certificate and key do not match.
    pub fn client(&self, identity: Option<(rcgen::Certificate, KeyPair)>, alpn: &[&[u8]]) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).expect("a root");
        let provider = crypto_provider();
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.expect("versions").with_root_certificates(roots);
        let mut config = match identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let chain: Vec<CertificateDer<'static>> = vec![certificate.der().clone()];
                let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
                builder.with_client_auth_cert(chain, key).expect("a pair")
            }
        };
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        config
    }
}

#[allow(deprecated, reason = "the node is built with ring too")]
pub(crate) fn crypto_provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
