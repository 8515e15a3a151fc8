//! Parser for `WWW-Authenticate` challenges.

/// A supported authentication challenge (RFC 9110, section 11.6.1).
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AuthChallenge {
    Basic,
    Bearer { realm: String, service: Option<String>, scope: Option<String> },
}

/// The scheme and parameters of one challenge.
#[derive(Default)]
struct RawChallenge {
    scheme: String,
    parameters: Vec<(String, String)>,
}

impl AuthChallenge {
    /// Selects a challenge from the headers. Prefers `Bearer`, which may not need a password.
    pub(super) fn choose<'a>(headers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut supported: Vec<Self> = headers.flat_map(parse_header).filter_map(Self::from_raw).collect();
        let index =
            supported.iter().position(|challenge| matches!(challenge, Self::Bearer { .. })).unwrap_or(0);
        (!supported.is_empty()).then(|| supported.swap_remove(index))
    }

    fn from_raw(RawChallenge { scheme, parameters }: RawChallenge) -> Option<Self> {
        let parameter = |name: &str| {
            let found = parameters.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        match scheme.to_ascii_lowercase().as_str() {
            "basic" => Some(Self::Basic),
            "bearer" => Some(Self::Bearer {
                realm: parameter("realm")?,
                service: parameter("service"),
                scope: parameter("scope"),
            }),
            _ => None,
        }
    }
}

/// Parses one header. Commas separate both challenges and parameters, so an element that is not a parameter
/// starts a new challenge.
fn parse_header(header: &str) -> Vec<RawChallenge> {
    let mut all: Vec<RawChallenge> = Vec::new();
    for element in elements(header) {
        let (word, rest) = token(element);
        let parameter = if rest.trim_start().starts_with('=') {
            element
        } else {
            all.push(RawChallenge { scheme: word.to_owned(), ..RawChallenge::default() });
            rest
        };
        if let (Some(challenge), Some(parameter)) = (all.last_mut(), parse_parameter(parameter.trim_start()))
        {
            challenge.parameters.push(parameter);
        }
    }
    all
}

/// Splits at commas outside quoted strings.
fn elements(header: &str) -> impl Iterator<Item = &str> {
    let (mut quoted, mut escaped) = (false, false);
    let parts = header.split(move |c: char| {
        match c {
            _ if std::mem::take(&mut escaped) => {}
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ => {}
        }
        c == ',' && !quoted
    });
    parts.map(str::trim).filter(|part| !part.is_empty())
}

/// Splits off the leading token.
fn token(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| c.is_ascii_whitespace() || matches!(c, '=' | '"')).unwrap_or(text.len());
    text.split_at(end)
}

/// `token BWS "=" BWS ( token / quoted-string )`. Source: RFC 9110, section 11.2.
fn parse_parameter(text: &str) -> Option<(String, String)> {
    let (key, rest) = token(text);
    let value = rest.trim_start().strip_prefix('=')?.trim_start();
    let value = match value.strip_prefix('"') {
        Some(quoted) => unquote(quoted)?,
        None => token(value).0.to_owned(),
    };
    (!key.is_empty()).then(|| (key.to_owned(), value))
}

/// Unescapes the text up to the closing quote. Returns `None` if that is missing.
fn unquote(text: &str) -> Option<String> {
    let (mut value, mut chars) = (String::new(), text.chars());
    loop {
        match chars.next()? {
            '"' => return Some(value),
            '\\' => value.push(chars.next()?),
            c => value.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(headers: &[&str]) -> Option<AuthChallenge> {
        AuthChallenge::choose(headers.iter().copied())
    }

    fn bearer(realm: &str, service: Option<&str>, scope: Option<&str>) -> Option<AuthChallenge> {
        let owned = |text: Option<&str>| text.map(str::to_owned);
        Some(AuthChallenge::Bearer { realm: realm.into(), service: owned(service), scope: owned(scope) })
    }

    #[test]
    fn challenge_is_parsed() {
        assert_eq!(chosen(&["Basic realm=\"x\""]), Some(AuthChallenge::Basic));
        assert_eq!(
            chosen(&[
                "Bearer realm=\"https://auth.host/token\",service=\"registry.host\", scope=\"repository:a/b:pull,push\""
            ]),
            bearer("https://auth.host/token", Some("registry.host"), Some("repository:a/b:pull,push"))
        );
        for text in
            ["", "Negotiate", "Bearer", "Bearer realm=\"x", "Bearer service=\"x\"", "=", ",", "Bearer =x"]
        {
            assert_eq!(chosen(&[text]), None, "{text}");
        }
    }

    #[test]
    fn parameters_may_be_unquoted_or_padded() {
        for text in [
            "Bearer realm=\"http://a/t\",service=reg,scope=\"r:a/b:pull\"",
            "bearer Realm = \"http://a/t\" , SERVICE\t=reg ,, scope= \"r:a/b:pull\"",
            "BEARER scope=\"r:a\\/b:pull\", service=reg, error=\"not, a \\\" scope=x\", realm=\"http://a/t\"",
        ] {
            assert_eq!(chosen(&[text]), bearer("http://a/t", Some("reg"), Some("r:a/b:pull")), "{text}");
        }
    }

    #[test]
    fn bearer_is_preferred_over_basic() {
        let both = "Negotiate, Basic realm=\"a, b\", Bearer realm=\"http://a/t\"";
        assert_eq!(chosen(&[both]), bearer("http://a/t", None, None));
        assert_eq!(chosen(&["Basic realm=x", "Bearer realm=y"]), bearer("y", None, None));
        assert_eq!(chosen(&["NTLM abc==", "Basic"]), Some(AuthChallenge::Basic));
    }
}
