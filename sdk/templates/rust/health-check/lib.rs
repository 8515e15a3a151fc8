//! `{{name}}`: an instance is healthy if its response to a line starts with the expected text.

use muster_sdk::health_check::*;

/// Sends a line and checks the response.
pub struct {{type}};

impl HealthCheck for {{type}} {
    fn describe() -> Descriptor {
        Descriptor::new("{{name}}", env!("CARGO_PKG_VERSION"), "responds to a line with the expected text")
            .setting(Setting::text("expect", "expected prefix of the response").default("+PONG"))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        if settings.text("expect").is_empty() {
            return vec![Problem::new("expect", "must not be empty, because every response would match")];
        }
        Vec::new()
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        match exchange(net) {
            Ok(response) if response.starts_with(settings.text("expect").as_bytes()) => Ok(Verdict::passed()),
            Ok(_) => Ok(Verdict::failed("{{name}}.answer", "unexpected response")),
            // Maps refused, timed out, denied and other errors to their standard outcomes.
            Err(error) => Ok(error.verdict("{{name}}")),
        }
    }
}

/// Sends the line and returns the first line of the response.
fn exchange(net: &impl Net) -> Result<Vec<u8>, DialError> {
    let mut connection = net.connect(None)?;
    connection.write_all(b"PING\r\n")?;
    let mut line = Vec::new();
    let mut part = [0; 512];
    while !line.contains(&b'\n') && line.len() < 4096 {
        match connection.read(&mut part)? {
            0 => break,
            length => line.extend_from_slice(&part[..length]),
        }
    }
    Ok(line)
}

muster_sdk::export_health_check!({{type}});

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeNet, Script};

    fn check(net: &FakeNet) -> Verdict {
        let settings = Settings::with_defaults(&{{type}}::describe(), &[]);
        {{type}}::check(&Target::at("10.0.0.1", 6379), &settings, net).unwrap()
    }

    #[test]
    fn expected_response_passes_when_split_across_reads() {
        let net = FakeNet::new().accepts(Script::new().expect(*b"PING\r\n").send(*b"+PO").send(*b"NG\r\n"));
        assert_eq!(check(&net).outcome, Outcome::Passed);
    }

    #[test]
    fn unexpected_or_missing_response_fails() {
        let other = FakeNet::new().accepts(Script::new().send(*b"-ERR\r\n"));
        assert_eq!(check(&other).code, "{{name}}.answer");
        assert_eq!(check(&FakeNet::new().accepts(Script::new())).outcome, Outcome::Failed);
        assert_eq!(check(&FakeNet::new().fails(DialError::Refused)).outcome, Outcome::FailedNow);
    }

    #[test]
    fn denied_connection_is_inconclusive() {
        assert_eq!(check(&FakeNet::new().fails(DialError::Denied)).outcome, Outcome::Inconclusive);
    }
}
