//! Warns of a server certificate that expires soon. `http-check` includes this file too.

use muster_sdk::health_check::*;

const KEY: &str = "certificate-warning-days";

pub(crate) fn setting() -> Setting {
    Setting::integer(KEY, 0, 3650, "with TLS, warn if the certificate expires in fewer days; 0 never warns")
        .default("14")
}

/// Adds the days left as a fact, and turns a passed verdict into a warning if they are too few. `code` is the
/// code of that warning.
pub(crate) fn check_expiry(
    verdict: Verdict,
    certificate: Option<Certificate>,
    settings: &Settings,
    code: &str,
) -> Result<Verdict, Problem> {
    // The dates of a certificate that the host cannot parse are zero.
    let certificate = certificate.filter(|certificate| certificate.not_after_ms != 0.0);
    let Some(Certificate { days_left, .. }) = certificate else { return Ok(verdict) };
    let verdict = verdict.fact("certificate-days", days_left.to_string());
    let threshold = settings.number(KEY)?.unwrap_or(0);
    if verdict.outcome != Outcome::Passed || threshold == 0 || days_left >= threshold {
        return Ok(verdict);
    }
    let message = match days_left {
        ..0 => "the certificate has expired".to_owned(),
        0 => "the certificate expires within a day".to_owned(),
        _ => format!("the certificate expires within {} days", days_left + 1),
    };
    Ok(Verdict { facts: verdict.facts, ..Verdict::warning(code, message) })
}
