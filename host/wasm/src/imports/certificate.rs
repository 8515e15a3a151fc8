//! The `peer-certificate` functions of `dial` and `fetch`.

use crate::bindings::since_v0_1_8::tls::Certificate;
use crate::sandbox::guest_state::CallState;
use crate::sanitize::one_line;
use crate::trace::json::Never;
use crate::trace::{HostCallSource, InputEncoder};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::Instant;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::{SubjectAltName, name::GeneralName};

/// Maximum length of a name, in bytes.
const MAX_NAME_LEN: usize = 1024;
const DAY_SECONDS: f64 = 86_400.0;

impl CallState {
    /// Handles a request for the certificate `der`, as the host call `name`.
    pub(super) fn describe_certificate(
        &mut self,
        name: &'static str,
        input: impl FnOnce(&InputEncoder<'_>) -> Value,
        der: Option<&[u8]>,
    ) -> wasmtime::Result<Option<Certificate>> {
        let started = Instant::now();
        let pending = match self.begin_host_call::<Result<Option<Certificate>, Never>>(name, input)? {
            HostCallSource::Replayed(Ok(certificate)) => return Ok(certificate),
            HostCallSource::Live(pending) => pending,
        };
        // The certificate differs between targets that otherwise respond identically.
        self.replay.stop_recording();
        self.replay.mark_uncacheable();
        let certificate = der.map(|der| describe(der, UNIX_EPOCH.elapsed().unwrap_or_default()));
        self.log_host_call(name, started, || match &certificate {
            Some(certificate) => {
                format!("{}, expires in {} days", certificate.subject, certificate.days_left)
            }
            None => "none".to_owned(),
        });
        self.end_host_call(&pending, started, || Ok::<_, Never>(certificate.clone()));
        Ok(certificate)
    }
}

/// Describes a certificate at the Unix time `now`.
fn describe(der: &[u8], now: Duration) -> Certificate {
    let unparsed = Certificate {
        subject: String::new(),
        issuer: String::new(),
        names: Vec::new(),
        not_before_ms: 0.0,
        not_after_ms: 0.0,
        days_left: 0,
        sha256: hex::encode(Sha256::digest(der)),
        der: der.to_vec(),
    };
    let Ok(certificate) = x509_cert::Certificate::from_der(der) else { return unparsed };
    let parsed = certificate.tbs_certificate();
    let [not_before, not_after] = [parsed.validity().not_before, parsed.validity().not_after]
        .map(|time| time.to_unix_duration().as_secs_f64());
    let names =
        parsed.get_extension::<SubjectAltName>().ok().flatten().map(|(_, names)| names.0).unwrap_or_default();
    #[allow(clippy::cast_possible_truncation, reason = "years have four digits")]
    let days_left = ((not_after - now.as_secs_f64()) / DAY_SECONDS).floor() as i32;
    Certificate {
        subject: distinguished_name(parsed.subject()),
        issuer: distinguished_name(parsed.issuer()),
        names: names.iter().filter_map(host_name).collect(),
        not_before_ms: not_before * 1000.0,
        not_after_ms: not_after * 1000.0,
        days_left,
        ..unparsed
    }
}

fn distinguished_name(name: &x509_cert::name::Name) -> String {
    use std::fmt::Write as _;
    let mut text = String::new();
    // `to_string` would panic on an attribute that cannot be encoded.
    let _ = write!(text, "{name}");
    one_line(&text, MAX_NAME_LEN)
}

fn host_name(name: &GeneralName) -> Option<String> {
    match name {
        GeneralName::DnsName(name) => Some(one_line(name.as_str(), MAX_NAME_LEN)),
        GeneralName::IpAddress(octets) => {
            let octets = octets.as_bytes();
            let address = <[u8; 4]>::try_from(octets).map(IpAddr::from);
            Some(address.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair, date_time_ymd};

    #[test]
    fn days_left_are_rounded_down() {
        let mut params =
            CertificateParams::new(["db.example", "127.0.0.1", "::1"].map(str::to_owned)).unwrap();
        params.distinguished_name.push(DnType::CommonName, "db");
        (params.not_before, params.not_after) = (date_time_ymd(1970, 1, 2), date_time_ymd(1970, 1, 11));
        let issued = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let at = |seconds| describe(issued.der(), Duration::from_secs(seconds));
        let first = at(0);
        assert_eq!((first.subject.as_str(), first.issuer.as_str()), ("CN=db", "CN=db"));
        assert_eq!(first.names, ["db.example", "127.0.0.1", "::1"]);
        assert_eq!((first.not_before_ms, first.not_after_ms), (86_400_000.0, 864_000_000.0));
        assert_eq!([0, 1, 863_999, 864_001].map(|seconds| at(seconds).days_left), [10, 9, 0, -1]);
    }

    #[test]
    fn unparsable_certificate_keeps_its_encoding() {
        let certificate = describe(b"garbage", Duration::ZERO);
        assert_eq!((certificate.der.as_slice(), certificate.sha256.len()), (&b"garbage"[..], 64));
        assert!(certificate.subject.is_empty() && certificate.not_after_ms == 0.0);
    }
}
