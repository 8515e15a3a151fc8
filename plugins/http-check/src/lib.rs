//! `HTTP`: an instance is healthy if a GET request returns an expected status.

mod codes;

use codes::Codes;
use muster_sdk::health_check::*;

/// Health check that sends one GET request and follows no redirects. Source of the outcomes: Nacos
/// `HttpHealthCheckProcessor`.
pub struct Http;

impl HealthCheck for Http {
    fn describe() -> Descriptor {
        Descriptor::new("HTTP", env!("CARGO_PKG_VERSION"), "a GET request returns an expected status")
            .setting(Setting::text("path", "request path").default(""))
            .setting(Setting::text("headers", "request headers as name:value pairs, separated by |").default(""))
            .setting(Setting::secret("token", "secret that replaces ${secret.token} in the headers"))
            .setting(
                Setting::text("expectedResponseCode", "healthy status codes for rule `expected`, such as 200,204 or 2xx")
                    .default("200"),
            )
            .setting(
                Setting::choice(
                    "rule",
                    &["nacos", "expected"],
                    "`nacos` accepts only 200, as Nacos does; `expected` uses expectedResponseCode",
                )
                .default("nacos"),
            )
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let mut problems: Vec<Problem> = unusable(settings).into_iter().collect();
        problems.extend(Rule::of(settings).err());
        problems.extend(Tls::of(settings).err());
        if settings.text("headers").contains(TOKEN) && settings.get("token").is_none_or(str::is_empty) {
            problems.push(Problem::new("token", "is required because the headers refer to it"));
        }
        problems
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let (rule, tls) = (Rule::of(settings)?, Tls::of(settings)?);
        if let Some(Problem { key, message }) = unusable(settings) {
            // These settings were stored before validation rejected them, so the instance is not at fault.
            return Ok(Verdict::inconclusive("http.settings", format!("the setting {key} {message}")));
        }
        let request = request(settings);
        let answer = match &tls {
            None => net.status(&request),
            Some(tls) => net.status_tls(tls, &request)?,
        };
        Ok(match answer {
            Ok(status) => rule.verdict(status).fact("status", status.to_string()),
            Err(error) => failure(error),
        })
    }
}

/// Exclusive limit of the path length in bytes. With a leading slash added, this is the host's maximum.
const TOO_LONG: usize = 8 << 10;

/// Returns the problem that prevents building a valid request, if any.
fn unusable(settings: &Settings) -> Option<Problem> {
    let path = unusable_path(settings.text("path")).map(|why| Problem::new("path", why));
    path.or_else(|| {
        let is_sent =
            |(name, value): (&str, &str)| name.bytes().all(in_a_name) && value.bytes().all(in_a_value);
        let why = "must have names of letters, digits and -, and values of printable ASCII";
        (!headers(settings.text("headers")).all(is_sent)).then(|| Problem::new("headers", why))
    })
}

fn unusable_path(path: &str) -> Option<&'static str> {
    let odd = |c: char| c.is_whitespace() || c.is_control() || matches!(c, '"' | '`' | '<' | '>' | '\\');
    // Nacos would send the request to the host in such a path.
    let names_a_host =
        path.starts_with("//") || path.split(['/', '?', '#']).next().is_some_and(|first| first.contains(':'));
    if names_a_host {
        Some("must be a path such as /health, without a scheme or host")
    } else if path.contains(odd) {
        Some("must not contain spaces, control characters, quotes, <, > or \\; write a space as %20")
    } else {
        (path.len() >= TOO_LONG).then_some("must be shorter than 8192 bytes")
    }
}

/// Source: RFC 9110, section 5.6.2.
fn in_a_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`~".contains(&byte)
}

fn in_a_value(byte: u8) -> bool {
    matches!(byte, b' '..=b'~' | b'\t')
}

/// Placeholder that the host replaces with the secret.
const TOKEN: &str = "${secret.token}";

fn request(settings: &Settings) -> Request {
    let path = settings.text("path").split('#').next().unwrap_or_default();
    let slash = if path.starts_with('/') { "" } else { "/" };
    headers(settings.text("headers"))
        .fold(Request::get(format!("{slash}{path}")), |request, (name, value)| request.header(name, value))
}

/// Parses Nacos's `name:value|name:value` format. Skips entries without exactly one colon.
fn headers(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split('|').filter_map(|piece| {
        let (name, value) = piece.split_once(':')?;
        let (name, value) = (name.trim(), value.trim());
        (!name.is_empty() && !value.contains(':')).then_some((name, value))
    })
}

/// Decides which status codes are healthy.
enum Rule {
    Nacos,
    Expected(Codes),
}

impl Rule {
    fn of(settings: &Settings) -> Result<Self, Problem> {
        if settings.get("rule") != Some("expected") {
            return Ok(Self::Nacos);
        }
        let text = settings.get("expectedResponseCode").unwrap_or("200");
        let codes = Codes::parse(text).ok_or_else(|| {
            Problem::new("expectedResponseCode", "must be codes such as 200, 200,204, 200-299 or 2xx")
        })?;
        Ok(Self::Expected(codes))
    }

    fn verdict(&self, status: u16) -> Verdict {
        let good = match self {
            Self::Nacos => status == 200,
            Self::Expected(codes) => codes.contain(status),
        };
        match status {
            _ if good => Verdict::passed(),
            503 => Verdict::failed("http.unavailable", "status 503"),
            302 => Verdict::failed("http.redirect", "status 302"),
            _ => Verdict::failed_now("http.status", format!("status {status}")),
        }
    }
}

fn failure(error: FetchError) -> Verdict {
    let reason = error.reason();
    match error {
        FetchError::Refused => Verdict::failed_now("http.refused", reason),
        FetchError::TimedOut => Verdict::failed("http.timed-out", reason),
        FetchError::Denied => Verdict::inconclusive("http.denied", reason),
        FetchError::BadResponse(_) => Verdict::failed("http.bad-response", reason),
        FetchError::Unreachable => Verdict::failed("http.unreachable", reason),
        FetchError::Tls(_) => Verdict::failed("http.tls", reason),
        FetchError::Other(_) => Verdict::failed("http.failed", reason),
    }
}

muster_sdk::export_health_check!(Http);

#[cfg(test)]
mod tests;
