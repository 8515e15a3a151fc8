//! Explains TLS failures in terms that an operator can act on.

use super::TlsHandshake;
use super::identity::is_rejection;
use muster_base::units::format_duration;
use rustls::{AlertDescription as Alert, CertificateError, Error};
use std::{fmt::Write as _, io};

/// Maximum number of certificate names listed in a message.
const MAX_LISTED_NAMES: usize = 3;

/// Returns the rustls error, or `None` if the transport failed.
pub(super) fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

impl TlsHandshake {
    /// Explains a failed handshake. Servers send the same alert for a missing client certificate as for
    /// unacceptable parameters, but ask for the certificate only after they have accepted those.
    pub(super) fn explain_handshake(&self, error: &io::Error, wants_certificate: bool) -> String {
        match cause(error) {
            Some(Error::AlertReceived(Alert::HandshakeFailure | Alert::InsufficientSecurity))
                if !wants_certificate =>
            {
                "the server rejected the node's TLS parameters or the server name; the node supports no \
                 P-521 key, CBC cipher or RSA key exchange"
                    .to_owned()
            }
            _ => self.explain(error),
        }
    }

    /// Explains an error during or after the handshake.
    pub(crate) fn explain(&self, error: &io::Error) -> String {
        match cause(error) {
            Some(Error::InvalidCertificate(reason)) => self.explain_certificate(reason),
            Some(Error::AlertReceived(alert)) => self.explain_alert(*alert),
            Some(Error::NoApplicationProtocol) => self.explain_alpn_mismatch(),
            Some(Error::InvalidMessage(_)) => "the server does not use TLS on this port".to_owned(),
            Some(Error::PeerIncompatible(reason)) => {
                format!("the server has no TLS parameters in common with this node: {reason:?}")
            }
            Some(other) => other.to_string(),
            None if error.kind() == io::ErrorKind::UnexpectedEof => {
                "the server closed the connection during the handshake".to_owned()
            }
            None => error.to_string(),
        }
    }

    /// Explains a failed read if TLS caused it. gRPC's own servers close the connection without an alert when
    /// the client has no certificate.
    pub(crate) fn explain_read(&mut self, read: &io::Result<usize>) -> Option<String> {
        match read {
            Ok(1..) => {
                self.has_received = true;
                None
            }
            Err(error) if cause(error).is_some() => Some(self.explain(error)),
            Ok(0) | Err(_) if self.has_received || self.identity.is_some() => None,
            Ok(0) | Err(_) => {
                let (setting, _) = self.options.identity.as_ref()?;
                Some(format!(
                    "the server closed the connection after the handshake; it may require a client \
                     certificate, and the setting {setting:?} has none"
                ))
            }
        }
    }

    fn explain_certificate(&self, reason: &CertificateError) -> String {
        match reason {
            CertificateError::UnknownIssuer => self.explain_issuer(""),
            CertificateError::BadSignature => {
                self.explain_issuer("; a CA has the issuer's name but a different key")
            }
            CertificateError::ExpiredContext { time, not_after } => {
                format!(
                    "the certificate expired {} ago",
                    format_duration(time.as_secs().saturating_sub(not_after.as_secs()).saturating_mul(1_000))
                )
            }
            CertificateError::NotValidYetContext { time, not_before } => format!(
                "the certificate is not valid for another {}; check this node's clock",
                format_duration(not_before.as_secs().saturating_sub(time.as_secs()).saturating_mul(1_000))
            ),
            CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                "the certificate has no names (subjectAltName)".to_owned()
            }
            CertificateError::NotValidForNameContext { presented, .. } => {
                // `DnsName("a.example")`, `IpAddress(10.0.0.1)`
                let plain_name = |name: &String| {
                    let inside = name.split_once('(').map_or(name.as_str(), |(_, inside)| inside);
                    inside.trim_matches([')', '"']).to_owned()
                };
                let mut names =
                    presented.iter().take(MAX_LISTED_NAMES).map(plain_name).collect::<Vec<_>>().join(", ");
                if presented.len() > MAX_LISTED_NAMES {
                    // Writing to a `String` cannot fail.
                    let _ = write!(names, " and {} more", presented.len() - MAX_LISTED_NAMES);
                }
                format!("the certificate is not for {:?}, but for {names}", self.name)
            }
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                "the certificate or its CA uses an unsupported algorithm, such as P-521 or SHA-1".to_owned()
            }
            CertificateError::Other(other) if other.to_string() == "UnsupportedCertVersion" => {
                "the certificate uses an old X.509 version without names; issue one with subjectAltName"
                    .to_owned()
            }
            other => format!("the certificate is not valid: {other}"),
        }
    }

    fn explain_issuer(&self, suffix: &str) -> String {
        match &self.options.authorities {
            Some(setting) if self.has_custom_ca => {
                format!("the certificate was not issued by a CA in the setting {setting:?}{suffix}")
            }
            Some(setting) => format!(
                "the certificate was not issued by a public CA{suffix}; add a private CA to the setting \
                 {setting:?}"
            ),
            None => format!("the certificate was not issued by a public CA{suffix}"),
        }
    }

    fn explain_alert(&self, alert: Alert) -> String {
        let identity = self.options.identity.as_ref().map(|(certificate, _)| certificate);
        match alert {
            Alert::NoApplicationProtocol => self.explain_alpn_mismatch(),
            Alert::UnrecognisedName => format!("the server does not recognise the name {:?}", self.name),
            Alert::ProtocolVersion => "the server supports neither TLS 1.2 nor 1.3".to_owned(),
            Alert::CertificateRequired | Alert::HandshakeFailure | Alert::BadCertificate
                if self.identity.is_none() =>
            {
                let verb = if alert == Alert::CertificateRequired { "requires" } else { "may require" };
                match identity {
                    Some(setting) => {
                        format!(
                            "the server {verb} a client certificate, and the setting {setting:?} has none"
                        )
                    }
                    None => format!("the server {verb} a client certificate"),
                }
            }
            _ if is_rejection(alert) && self.identity.is_some() => {
                let setting = identity.map(String::as_str).unwrap_or_default();
                format!("the server rejected the client certificate in the setting {setting:?}: {alert:?}")
            }
            other => format!("the server rejected the handshake: {other:?}"),
        }
    }

    fn explain_alpn_mismatch(&self) -> String {
        format!("the server supports none of these protocols: {}", self.options.protocols.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::Settings;
    use std::sync::Arc;
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::{TcpListener, TcpStream};

    /// OpenSSL's whole response if it has only a P-521 key or CBC ciphers.
    const HANDSHAKE_FAILURE: &[u8] = b"\x15\x03\x03\x00\x02\x02\x28";

    #[tokio::test]
    async fn client_certificate_is_suspected_only_after_a_request_for_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        server.write_all(HANDSHAKE_FAILURE).await.unwrap();
        let handshake = TlsHandshake::new(Arc::default(), &Settings::new(), "127.0.0.1").unwrap();
        let message = handshake.connect(client).await.unwrap_err();
        assert!(message.contains("P-521") && !message.contains("client certificate"), "{message}");

        let resolver = &handshake.config.client_auth_cert_resolver;
        let (_, is_requested) = super::super::observe_request(async { resolver.resolve(&[], &[]) }).await;
        let alert = io::Error::other(Error::AlertReceived(Alert::HandshakeFailure));
        assert!(handshake.explain_handshake(&alert, is_requested).contains("client certificate"));
    }
}
