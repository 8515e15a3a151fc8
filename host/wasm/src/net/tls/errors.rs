//! Explains TLS failures in terms that an operator can act on.

use super::Plan;
use rustls::{AlertDescription as Alert, CertificateError, Error};
use std::{fmt::Write as _, io};

/// Maximum number of certificate names listed in a message.
const NAMES: usize = 3;

/// Returns the rustls error, or `None` if the transport failed.
pub(super) fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

impl Plan {
    /// Explains an error during or after the handshake.
    pub(crate) fn explain(&self, error: &io::Error) -> String {
        match cause(error) {
            Some(Error::InvalidCertificate(why)) => self.of_certificate(why),
            Some(Error::AlertReceived(alert)) => self.of_alert(*alert),
            Some(Error::NoApplicationProtocol) => self.no_protocol(),
            Some(Error::InvalidMessage(_)) => "the server does not use TLS on this port".to_owned(),
            Some(Error::PeerIncompatible(why)) => format!("the server has no TLS parameters in common with this node: {why:?}"),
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
                self.has_heard = true;
                None
            }
            Err(error) if cause(error).is_some() => Some(self.explain(error)),
            Ok(0) | Err(_) if self.has_heard || self.shows => None,
            Ok(0) | Err(_) => {
                let (setting, _) = self.wishes.identity.as_ref()?;
                Some(format!(
                    "the server closed the connection after the handshake; it may require a client \
                     certificate, and the setting {setting:?} has none"
                ))
            }
        }
    }

    fn of_certificate(&self, why: &CertificateError) -> String {
        match why {
            CertificateError::UnknownIssuer => self.of_issuer(""),
            CertificateError::BadSignature => {
                self.of_issuer("; a CA has the issuer's name but a different key")
            }
            CertificateError::ExpiredContext { time, not_after } => {
                format!(
                    "the certificate expired {} ago",
                    long(time.as_secs().saturating_sub(not_after.as_secs()))
                )
            }
            CertificateError::NotValidYetContext { time, not_before } => format!(
                "the certificate is not valid for another {}; check this node's clock",
                long(not_before.as_secs().saturating_sub(time.as_secs()))
            ),
            CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                "the certificate has no names (subjectAltName)".to_owned()
            }
            CertificateError::NotValidForNameContext { presented, .. } => {
                // `DnsName("a.example")`, `IpAddress(10.0.0.1)`
                let bare = |name: &String| {
                    let inside = name.split_once('(').map_or(name.as_str(), |(_, inside)| inside);
                    inside.trim_matches([')', '"']).to_owned()
                };
                let mut names = presented.iter().take(NAMES).map(bare).collect::<Vec<_>>().join(", ");
                if presented.len() > NAMES {
                    // Writing to a `String` cannot fail.
                    let _ = write!(names, " and {} more", presented.len() - NAMES);
                }
                format!("the certificate is not for {:?}, but for {names}", self.name)
            }
            CertificateError::Other(other) if other.to_string() == "UnsupportedCertVersion" => {
                "the certificate uses an old X.509 version without names; issue one with subjectAltName"
                    .to_owned()
            }
            other => format!("the certificate is not valid: {other}"),
        }
    }

    fn of_issuer(&self, more: &str) -> String {
        match &self.wishes.authorities {
            Some(setting) if self.trusts => {
                format!("the certificate was not issued by a CA in the setting {setting:?}{more}")
            }
            Some(setting) => format!(
                "the certificate was not issued by a public CA{more}; add a private CA to the setting {setting:?}"
            ),
            None => format!("the certificate was not issued by a public CA{more}"),
        }
    }

    fn of_alert(&self, alert: Alert) -> String {
        let identity = self.wishes.identity.as_ref().map(|(certificate, _)| certificate);
        match alert {
            Alert::NoApplicationProtocol => self.no_protocol(),
            Alert::UnrecognisedName => format!("the server does not recognise the name {:?}", self.name),
            Alert::ProtocolVersion => "the server supports neither TLS 1.2 nor 1.3".to_owned(),
            Alert::CertificateRequired | Alert::HandshakeFailure | Alert::BadCertificate if !self.shows => {
                let says = if alert == Alert::CertificateRequired { "requires" } else { "may require" };
                match identity {
                    Some(setting) => {
                        format!(
                            "the server {says} a client certificate, and the setting {setting:?} has none"
                        )
                    }
                    None => format!("the server {says} a client certificate"),
                }
            }
            Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnknownCA
            | Alert::AccessDenied
            | Alert::DecryptError
                if self.shows =>
            {
                let setting = identity.map(String::as_str).unwrap_or_default();
                format!("the server rejected the client certificate in the setting {setting:?}: {alert:?}")
            }
            other => format!("the server rejected the handshake: {other:?}"),
        }
    }

    fn no_protocol(&self) -> String {
        format!("the server supports none of these protocols: {}", self.wishes.protocols.join(", "))
    }
}

/// Formats a duration for display.
fn long(secs: u64) -> String {
    match secs {
        0..7_200 => format!("{} min", secs / 60),
        7_200..172_800 => format!("{} h", secs / 3_600),
        _ => format!("{} days", secs / 86_400),
    }
}
