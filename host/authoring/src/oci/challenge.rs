//! Selects a `WWW-Authenticate` challenge.

use http_auth::{ChallengeParser, ChallengeRef};

/// A supported authentication challenge (RFC 9110, section 11.6.1).
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AuthChallenge {
    Basic,
    Bearer { realm: String, service: Option<String>, scope: Option<String> },
}

impl AuthChallenge {
    /// Selects a challenge from the headers. Prefers `Bearer`, which may not need a password. The rest of a
    /// header is ignored after a syntax error.
    pub(super) fn choose<'a>(headers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let parsed = headers.flat_map(ChallengeParser::new).flatten();
        let mut supported: Vec<Self> = parsed.filter_map(Self::from_parsed).collect();
        let index =
            supported.iter().position(|challenge| matches!(challenge, Self::Bearer { .. })).unwrap_or(0);
        (!supported.is_empty()).then(|| supported.swap_remove(index))
    }

    fn from_parsed(ChallengeRef { scheme, params }: ChallengeRef<'_>) -> Option<Self> {
        let parameter = |name: &str| {
            let found = params.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.to_unescaped())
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
