//! Server certificate verifiers.

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use std::sync::Arc;

type Verifier = Arc<dyn ServerCertVerifier>;

/// Trusts the public CAs, the certificates in `trusted`, and those issued by them.
///
/// # Errors
/// Fails if one of `trusted` cannot be parsed.
pub fn public(trusted: Vec<CertificateDer<'static>>, any_name: bool) -> Result<Verifier, String> {
    let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    for certificate in &trusted {
        roots.add(certificate.clone()).map_err(|error| error.to_string())?;
    }
    TrustedCertVerifier::verifier(roots, trusted, any_name)
}

/// Trusts only the certificates in `trusted` and those issued by them.
///
/// # Errors
/// Fails if none can be parsed.
pub fn private(trusted: Vec<CertificateDer<'static>>, any_name: bool) -> Result<Verifier, String> {
    let mut roots = RootCertStore::empty();
    // Bundles often contain unparsable certificates; ignore those.
    if let (0, _) = roots.add_parsable_certificates(trusted.iter().cloned()) {
        return Err("contains no certificate that can be parsed".to_owned());
    }
    TrustedCertVerifier::verifier(roots, trusted, any_name)
}

/// Trusts any certificate.
pub fn any() -> Arc<dyn ServerCertVerifier> {
    Arc::new(AnyCertificate)
}

/// The webpki verifier, with two exceptions: directly trusted certificates, and optionally any name.
#[derive(Debug)]
struct TrustedCertVerifier {
    webpki: Arc<WebPkiServerVerifier>,
    /// Also accepted as end-entity certificates. webpki rejects one marked as a CA, which is what
    /// `openssl req -x509` generates for a self-signed server.
    trusted: Vec<CertificateDer<'static>>,
    any_name: bool,
}

impl TrustedCertVerifier {
    fn verifier(
        roots: RootCertStore,
        trusted: Vec<CertificateDer<'static>>,
        any_name: bool,
    ) -> Result<Verifier, String> {
        let provider = crypto_provider();
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let webpki = webpki.build().map_err(|error| error.to_string())?;
        Ok(Arc::new(Self { webpki, trusted, any_name }))
    }
}

/// Returns whether only the issuer is at fault. webpki has already checked the validity period.
fn is_issuer_error(error: &Error) -> bool {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => true,
        Error::InvalidCertificate(CertificateError::Other(other)) => other.to_string() == "CaUsedAsEndEntity",
        _ => false,
    }
}

impl ServerCertVerifier for TrustedCertVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let result =
            self.webpki.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        let result = match result {
            Err(error) if is_issuer_error(&error) && self.trusted.contains(end_entity) => {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)
                    .map(|()| ServerCertVerified::assertion())
            }
            result => result,
        };
        match result {
            // The name is verified last.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_name => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Accepts every certificate: encryption without authentication.
///
/// Signatures are not verified either. They would prove possession of the certificate's key, which is
/// meaningless if any certificate is accepted. Verifying them also requires parsing the certificate, which
/// rustls refuses for version 1 (the output of `openssl x509 -req`), short keys and unsupported curves.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        use SignatureScheme as Scheme;
        vec![
            Scheme::ECDSA_NISTP256_SHA256,
            Scheme::ECDSA_NISTP384_SHA384,
            Scheme::ECDSA_NISTP521_SHA512,
            Scheme::ED25519,
            Scheme::ED448,
            Scheme::RSA_PSS_SHA256,
            Scheme::RSA_PSS_SHA384,
            Scheme::RSA_PSS_SHA512,
            Scheme::RSA_PKCS1_SHA256,
            Scheme::RSA_PKCS1_SHA384,
            Scheme::RSA_PKCS1_SHA512,
            Scheme::RSA_PKCS1_SHA1,
            Scheme::ECDSA_SHA1_Legacy,
        ]
    }
}

/// Returns the cryptography of TLS connections. It has no post-quantum key exchange.
#[allow(deprecated, reason = "its successor, aws-lc-rs, would be a second cryptography library")]
pub fn crypto_provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
