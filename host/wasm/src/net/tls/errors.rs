//! Why there is no TLS, in words that an operator can act on. What follows is said of the server.

use super::Plan;
use rustls::{AlertDescription as Alert, CertificateError, Error};
use std::{fmt::Write as _, io};

/// Names of a certificate that are repeated.
const NAMES: usize = 3;

/// What rustls says; none when the connection below it broke.
pub(super) fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

impl Plan {
    /// Why `error` came about, in the handshake or after it.
    pub(crate) fn explain(&self, error: &io::Error) -> String {
        match cause(error) {
            Some(Error::InvalidCertificate(why)) => self.of_certificate(why),
            Some(Error::AlertReceived(alert)) => self.of_alert(*alert),
            Some(Error::NoApplicationProtocol) => self.no_protocol(),
            Some(Error::InvalidMessage(_)) => "it does not speak TLS here".to_owned(),
            Some(Error::PeerIncompatible(why)) => format!("it has no TLS in common with this node: {why:?}"),
            Some(other) => other.to_string(),
            None if error.kind() == io::ErrorKind::UnexpectedEof => {
                "it closed the connection in the handshake".to_owned()
            }
            None => error.to_string(),
        }
    }

    /// Why nothing can be read, where that is the doing of TLS. gRPC's own servers close a connection without a word when its
    /// client has no certificate.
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
                    "it closed the connection after the handshake; it may want a client certificate, and there is none in \
                     the setting {setting:?}"
                ))
            }
        }
    }

    fn of_certificate(&self, why: &CertificateError) -> String {
        match why {
            CertificateError::UnknownIssuer => self.of_issuer(""),
            CertificateError::BadSignature => {
                self.of_issuer("; one has the name of its issuer, and another key")
            }
            CertificateError::ExpiredContext { time, not_after } => {
                format!(
                    "the certificate expired {} ago",
                    long(time.as_secs().saturating_sub(not_after.as_secs()))
                )
            }
            CertificateError::NotValidYetContext { time, not_before } => format!(
                "the certificate is not valid for another {}; or is the clock of this node wrong?",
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
                    // a String takes everything
                    let _ = write!(names, " and {} more", presented.len() - NAMES);
                }
                format!("the certificate is not for {:?}, but for {names}", self.name)
            }
            CertificateError::Other(other) if other.to_string() == "UnsupportedCertVersion" => {
                "the certificate is of an old version, which has no names; issue one with subjectAltName"
                    .to_owned()
            }
            other => format!("the certificate is not valid: {other}"),
        }
    }

    fn of_issuer(&self, more: &str) -> String {
        match &self.wishes.authorities {
            Some(setting) if self.trusts => {
                format!("the certificate was issued by nobody in the setting {setting:?}{more}")
            }
            Some(setting) => format!(
                "the certificate was issued by no public authority{more}; a private one belongs into the setting {setting:?}"
            ),
            None => format!("the certificate was issued by no public authority{more}"),
        }
    }

    fn of_alert(&self, alert: Alert) -> String {
        let identity = self.wishes.identity.as_ref().map(|(certificate, _)| certificate);
        match alert {
            Alert::NoApplicationProtocol => self.no_protocol(),
            Alert::UnrecognisedName => format!("it has nothing of the name {:?}", self.name),
            Alert::ProtocolVersion => "it speaks neither TLS 1.2 nor 1.3".to_owned(),
            Alert::CertificateRequired | Alert::HandshakeFailure | Alert::BadCertificate if !self.shows => {
                let says = if alert == Alert::CertificateRequired { "wants" } else { "may want" };
                match identity {
                    Some(setting) => {
                        format!(
                            "it {says} a client certificate, and there is none in the setting {setting:?}"
                        )
                    }
                    None => format!("it {says} a client certificate"),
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
                format!("it does not take the client certificate in the setting {setting:?}: {alert:?}")
            }
            other => format!("it refused the handshake: {other:?}"),
        }
    }

    fn no_protocol(&self) -> String {
        format!("it speaks none of: {}", self.wishes.protocols.join(", "))
    }
}

/// A time for people.
fn long(secs: u64) -> String {
    match secs {
        0..7_200 => format!("{} min", secs / 60),
        7_200..172_800 => format!("{} h", secs / 3_600),
        _ => format!("{} days", secs / 86_400),
    }
}
