//! `HTTP`: an instance is healthy if a request returns an expected status and body.

#[path = "../../tcp-check/src/certificate.rs"]
mod certificate;
mod codes;
mod matcher;

use codes::StatusCodes;
use matcher::BodyMatcher;
use muster_sdk::health_check::*;

/// Health check that sends one request and follows no redirects. Source of the outcomes: Nacos
/// `HttpHealthCheckProcessor`.
pub struct Http;

impl HealthCheck for Http {
    fn describe() -> Descriptor {
        Descriptor::new("HTTP", env!("CARGO_PKG_VERSION"), "a request returns an expected status")
            .setting(Setting::text("path", "request path").default(""))
            .setting(
                Setting::text(
                    "headers",
                    r"request headers as name:value, separated by |; write a colon in a value as \:",
                )
                .default(""),
            )
            .setting(Setting::secret("token", "secret that replaces ${secret.token} in the headers"))
            .setting(
                Setting::text(
                    "expectedResponseCode",
                    "healthy status codes for rule `expected`, such as 200,204 or 2xx",
                )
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
            .setting(Setting::choice("method", &METHODS, "request method").default("GET"))
            .setting(Setting::text("body", "request body; set its Content-Type in headers"))
            .setting(Setting::text("expect", "text that the response body must contain"))
            .setting(Setting::text("expect-regex", "regular expression that the response body must match"))
            .setting(Setting::text("expect-json", "JSON pointer that must exist in the response body"))
            .setting(Setting::text("expect-value", "value that expect-json must point to"))
            .with_tls()
            .setting(certificate::setting())
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let mut problems: Vec<Problem> = request_problem(settings).into_iter().collect();
        problems.extend(StatusRule::from_settings(settings).err());
        problems.extend(Tls::of(settings).err());
        let method = settings.text("method");
        match BodyMatcher::from_settings(settings) {
            Err(problem) => problems.push(problem),
            Ok(Some(_)) if method == "HEAD" => {
                problems
                    .push(Problem::new("method", "must not be HEAD, whose response has no body to match"));
            }
            Ok(_) => {}
        }
        if matches!(method, "GET" | "HEAD") && !settings.text("body").is_empty() {
            problems.push(Problem::new("body", "requires a method such as POST"));
        }
        if sends_token(settings) && settings.get("token").is_none_or(str::is_empty) {
            problems.push(Problem::new("token", "is required because the headers refer to it"));
        }
        problems
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let rule = StatusRule::from_settings(settings)?;
        let tls = Tls::of(settings)?;
        if let Some(Problem { key, message }) = request_problem(settings) {
            // These settings were stored before validation rejected them, so the instance is not at fault.
            return Ok(Verdict::inconclusive("http.settings", format!("the setting {key} {message}")));
        }
        let request = request(settings);
        let result = match BodyMatcher::from_settings(settings)? {
            // Without the body, the exchange is cheaper and the host can cache the verdict.
            None => match &tls {
                None => net.status(&request),
                Some(tls) => net.status_tls(tls, &request)?,
            }
            .map(|status| (status, rule.verdict(status))),
            Some(matcher) => match &tls {
                None => net.fetch(&request),
                Some(tls) => net.fetch_tls(tls, &request)?,
            }
            .map(|response| match rule.verdict(response.status) {
                Verdict { outcome: Outcome::Passed, .. } => (response.status, matcher.verdict(&response)),
                failed => (response.status, failed),
            }),
        };
        let verdict = match result {
            Ok((status @ (401 | 403), _)) if sends_token(settings) && !rule.expects(status) => {
                Verdict::inconclusive("http.access-denied", format!("status {status}: the token is refused"))
                    .fact("status", status.to_string())
            }
            Ok((status, verdict)) => verdict.fact("status", status.to_string()),
            Err(error) => return Ok(error_verdict(error)),
        };
        let certificate = tls.and_then(|_| net.peer_certificate());
        Ok(certificate::check_expiry(verdict, certificate, settings, "http.certificate-expiring")?)
    }
}

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// Exclusive limit of the path length in bytes. With a leading slash added, this is the host's maximum.
const PATH_LENGTH_LIMIT: usize = 8 << 10;

/// Returns the problem that prevents building a valid request, if any.
fn request_problem(settings: &Settings) -> Option<Problem> {
    let path = path_problem(settings.text("path")).map(|reason| Problem::new("path", reason));
    path.or_else(|| {
        let is_valid = |(name, value): (&str, String)| {
            name.bytes().all(is_header_name_byte) && value.bytes().all(is_header_value_byte)
        };
        let reason = "must have names of letters, digits and -, and values of printable ASCII";
        (!headers(settings.text("headers")).all(is_valid)).then(|| Problem::new("headers", reason))
    })
    .or_else(|| {
        let (name, _) = headers(settings.text("headers")).find(|(name, value)| is_reserved(name, value))?;
        Some(Problem::new("headers", format!("must not set {name}, because the node frames the request")))
    })
}

/// Returns whether the host denies a request with this header.
fn is_reserved(name: &str, value: &str) -> bool {
    match name.to_ascii_lowercase().as_str() {
        "connection" => !matches!(value.to_ascii_lowercase().as_str(), "close" | "keep-alive"),
        name => matches!(name, "content-length" | "transfer-encoding" | "upgrade" | "te" | "trailer"),
    }
}

fn path_problem(path: &str) -> Option<&'static str> {
    let is_forbidden =
        |c: char| c.is_whitespace() || c.is_control() || matches!(c, '"' | '`' | '<' | '>' | '\\');
    // Nacos would send the request to the host in such a path.
    let names_a_host =
        path.starts_with("//") || path.split(['/', '?', '#']).next().is_some_and(|first| first.contains(':'));
    if names_a_host {
        Some("must be a path such as /health, without a scheme or host")
    } else if path.contains(is_forbidden) {
        Some("must not contain spaces, control characters, quotes, <, > or \\; write a space as %20")
    } else {
        (path.len() >= PATH_LENGTH_LIMIT).then_some("must be shorter than 8192 bytes")
    }
}

/// Source: RFC 9110, section 5.6.2.
fn is_header_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`~".contains(&byte)
}

fn is_header_value_byte(byte: u8) -> bool {
    matches!(byte, b' '..=b'~' | b'\t')
}

/// Placeholder that the host replaces with the secret.
const TOKEN_PLACEHOLDER: &str = "${secret.token}";

fn sends_token(settings: &Settings) -> bool {
    settings.text("headers").contains(TOKEN_PLACEHOLDER)
}

fn request(settings: &Settings) -> Request {
    let path = settings.text("path").split('#').next().unwrap_or_default();
    let slash = if path.starts_with('/') { "" } else { "/" };
    let request = Request {
        method: settings.get("method").unwrap_or("GET").to_owned(),
        body: settings.text("body").into(),
        ..Request::get(format!("{slash}{path}"))
    };
    headers(settings.text("headers")).fold(request, |request, (name, value)| request.header(name, &value))
}

/// Parses Nacos's `name:value|name:value` format. Like Nacos, skips entries without exactly one colon,
/// but does not count one that is escaped as `\:`.
fn headers(text: &str) -> impl Iterator<Item = (&str, String)> {
    text.split('|').filter_map(|entry| {
        let (name, value) = entry.split_once(':')?;
        let name = name.trim();
        let value = value.trim();
        let has_bare_colon = value.split(r"\:").any(|part| part.contains(':'));
        (!name.is_empty() && !has_bare_colon).then(|| (name, value.replace(r"\:", ":")))
    })
}

/// Decides which status codes are healthy.
enum StatusRule {
    Nacos,
    Expected(StatusCodes),
}

impl StatusRule {
    fn from_settings(settings: &Settings) -> Result<Self, Problem> {
        if settings.get("rule") != Some("expected") {
            return Ok(Self::Nacos);
        }
        let text = settings.get("expectedResponseCode").unwrap_or("200");
        let codes = StatusCodes::parse(text).ok_or_else(|| {
            Problem::new("expectedResponseCode", "must be codes such as 200, 200,204, 200-299 or 2xx")
        })?;
        Ok(Self::Expected(codes))
    }

    fn expects(&self, status: u16) -> bool {
        match self {
            Self::Nacos => status == 200,
            Self::Expected(codes) => codes.contains(status),
        }
    }

    fn verdict(&self, status: u16) -> Verdict {
        match status {
            _ if self.expects(status) => Verdict::passed(),
            503 => Verdict::failed("http.unavailable", "status 503"),
            302 => Verdict::failed("http.redirect", "status 302"),
            _ => Verdict::failed_now("http.status", format!("status {status}")),
        }
    }
}

fn error_verdict(error: FetchError) -> Verdict {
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
