//! `TCP`: an instance is healthy when its port accepts a connection, and optionally completes a TLS handshake
//! and sends an expected text.

mod certificate;

use muster_sdk::health_check::*;

/// The expected text must occur within this many bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 10;
const MAX_EXPECTED_BYTES: usize = 256;

/// Opens a connection only if it has something to exchange.
/// Source of the outcomes: Nacos `TcpHealthCheckProcessor`.
pub struct Tcp;

impl HealthCheck for Tcp {
    fn describe() -> Descriptor {
        Descriptor::new("TCP", env!("CARGO_PKG_VERSION"), "the port accepts a connection")
            .setting(Setting::text("send", "text to send after connecting"))
            .setting(Setting::text("expect", "text that the response must contain"))
            .with_tls()
            .setting(certificate::setting())
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let too_long = settings.text("expect").len() > MAX_EXPECTED_BYTES;
        let too_long = too_long.then(|| Problem::new("expect", "must be at most 256 bytes long"));
        too_long.into_iter().chain(Tls::of(settings).err()).collect()
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let tls = Tls::of(settings)?;
        let request = settings.text("send");
        let expected = settings.text("expect");
        if tls.is_none() && request.is_empty() && expected.is_empty() {
            return Ok(net
                .probe_port(None)
                .map_or_else(|error| error.verdict("tcp"), |()| Verdict::passed()));
        }
        let mut connection = match net.connect(None) {
            Ok(connection) => connection,
            Err(error) => return Ok(error.verdict("tcp")),
        };
        if let Some(tls) = &tls
            && let Err(error) = connection.secure(tls)?
        {
            return Ok(error.verdict("tcp"));
        }
        let certificate = tls.and_then(|_| connection.peer_certificate());
        let verdict = converse(&mut connection, request, expected);
        let verdict = verdict.unwrap_or_else(|error| error.verdict("tcp"));
        Ok(certificate::check_expiry(verdict, certificate, settings, "tcp.certificate-expiring")?)
    }
}

/// Sends `request`, and reads until the response contains `expected`. Either may be empty.
///
/// The message never quotes the response: a client that can set a check could otherwise read
/// any server's greeting.
fn converse(connection: &mut impl Connection, request: &str, expected: &str) -> Result<Verdict, DialError> {
    connection.write_all(request.as_bytes())?;
    let mut response = Vec::new();
    let mut chunk = [0; 1024];
    let mut is_found = expected.is_empty();
    while !is_found {
        let length = match connection.read(&mut chunk).map_err(DialError::from) {
            // After a wrong response, the mismatch says more than how the conversation ended.
            Err(DialError::TimedOut | DialError::Closed) if !response.is_empty() => 0,
            result => result?,
        };
        if length == 0 || response.len() >= MAX_RESPONSE_BYTES {
            return Ok(Verdict::failed("tcp.mismatch", "the response does not contain the expected text"));
        }
        // Only a match that ends in the new bytes is possible.
        let start = response.len().saturating_sub(expected.len() - 1);
        response.extend_from_slice(&chunk[..length]);
        is_found = response[start..].windows(expected.len()).any(|window| window == expected.as_bytes());
    }
    Ok(Verdict::passed())
}

muster_sdk::export_health_check!(Tcp);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeNet, Script, certificate};

    fn outcome(net: &FakeNet) -> (Outcome, String) {
        let verdict = Tcp::check(&Target::at("10.0.0.1", 80), &Settings::default(), net).unwrap();
        (verdict.outcome, verdict.code)
    }

    #[test]
    fn open_port_passes_without_sending_data() {
        let net = FakeNet::new().accepts(Script::new());
        assert_eq!(outcome(&net), (Outcome::Passed, String::new()));
        assert_eq!((net.connections(), net.written(0)), (1, Vec::new()));
    }

    #[test]
    fn only_connection_refused_fails_immediately() {
        for (error, expected, code) in [
            (DialError::Refused, Outcome::FailedNow, "tcp.refused"),
            (DialError::TimedOut, Outcome::Failed, "tcp.timed-out"),
            (DialError::Unreachable, Outcome::Failed, "tcp.unreachable"),
            (DialError::Other("reset".to_owned()), Outcome::Failed, "tcp.failed"),
            (DialError::Denied, Outcome::Inconclusive, "tcp.denied"),
        ] {
            assert_eq!(outcome(&FakeNet::new().fails(error)), (expected, code.to_owned()));
        }
    }

    fn check(pairs: &[(&str, &str)], script: Script) -> Verdict {
        let settings = Settings::with_defaults(&Tcp::describe(), pairs);
        Tcp::check(&Target::at("10.0.0.1", 80), &settings, &FakeNet::new().accepts(script)).unwrap()
    }

    #[test]
    fn response_must_contain_the_expected_text() {
        let ping = || Script::new().expect("PING\r\n");
        for (script, code) in [
            (ping().send("+PO").send("NG\r\n"), ""),
            (ping().send("-ERR\r\n").close(), "tcp.mismatch"),
            (ping().send("-ERR\r\n").fail(DialError::TimedOut), "tcp.mismatch"),
            (ping().send("a".repeat(MAX_RESPONSE_BYTES)).send("PONG"), "tcp.mismatch"),
            (ping().fail(DialError::TimedOut), "tcp.timed-out"),
        ] {
            assert_eq!(check(&[("send", "PING\r\n"), ("expect", "PONG")], script).code, code);
        }
    }

    #[test]
    fn tls_reports_the_handshake_and_the_certificate() {
        let tls = |days_left| check(&[("tls", "true")], Script::new().tls_with(certificate(days_left)));
        assert_eq!(tls(90), Verdict::passed().fact("certificate-days", "90"));
        assert_eq!((tls(3).outcome, tls(3).code.as_str()), (Outcome::Warning, "tcp.certificate-expiring"));
        assert_eq!(check(&[("tls", "true")], Script::new().tls_fails("expired")).code, "tcp.tls");
    }
}
