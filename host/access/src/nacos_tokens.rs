//! Tokens that Nacos issued, accepted for a limited time after a migration.
//!
//! Most SDKs log in again only when their token is about to expire, so a client that moves here keeps sending
//! Nacos's token for hours.

use crate::tokens;
use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_base::secret::Secret;
use muster_core::Millis;
use muster_core::access::User;
use muster_protocols::access::AccessDenied;
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

/// Name of the file that records when the node first started with the secret.
const START_FILE: &str = "nacos-tokens.since";
/// Minimum key length. Source: Nacos `NacosJwtParser`.
const MIN_KEY_BYTES: usize = 32;
/// Part of the old built-in secret and of the one in Nacos's manual, in lower case.
const SAMPLE_MARK: &[u8] = b"secretkey0123";
/// The only headers that Nacos writes or accepts. Source: Nacos `NacosSignatureAlgorithm`.
const ALGORITHMS: [(&str, &hmac::Algorithm); 3] = [
    ("eyJhbGciOiJIUzI1NiJ9", &hmac::HMAC_SHA256),
    ("eyJhbGciOiJIUzM4NCJ9", &hmac::HMAC_SHA384),
    ("eyJhbGciOiJIUzUxMiJ9", &hmac::HMAC_SHA512),
];
/// As lenient as Java's decoder: padding is optional, and unused bits are ignored.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);
/// Set in the epoch of a password that was changed here. Nacos's tokens carry neither an epoch nor an issue
/// time, so this mark revokes them. It is part of the epoch because members of every release replicate that,
/// and it is long enough not to occur in a random one.
pub(crate) const PASSWORD_CHANGED: u64 = 0xFFFF_FF00_0000_0000;

/// Returns a random epoch for a changed password.
pub(crate) fn changed_password_epoch() -> u64 {
    rand::random::<u64>() | PASSWORD_CHANGED
}

/// Returns false if the user's password was changed here, or if an import locked the user.
pub(crate) fn may_use_nacos_tokens(user: &User) -> bool {
    user.epoch & PASSWORD_CHANGED != PASSWORD_CHANGED && user.password.0.parse::<bcrypt::HashParts>().is_ok()
}

/// Why Nacos's tokens cannot be accepted. No message contains the secret.
#[derive(Debug, thiserror::Error)]
pub enum NacosTokenError {
    /// The secret is one of the published samples.
    #[error(
        "this is a published sample, with which anyone can sign an administrator's token; remove it and \
         restart the clients after the move, or first give Nacos a secret from `openssl rand -base64 32`"
    )]
    Published,
    /// The secret is not Base64.
    #[error(
        "must be Base64, exactly as in Nacos's nacos.core.auth.plugin.nacos.token.secret.key \
         (NACOS_AUTH_TOKEN); encode it if your Nacos uses it as plain text"
    )]
    NotBase64,
    /// The secret is too short.
    #[error(
        "must decode to at least {MIN_KEY_BYTES} bytes; copy all of Nacos's \
         nacos.core.auth.plugin.nacos.token.secret.key (NACOS_AUTH_TOKEN), or remove it"
    )]
    TooShort,
    /// The start of the window cannot be read or stored.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Returns whether `text` is a published secret, even after rounds of Base64 or hexadecimal encoding.
fn is_published(text: &str) -> bool {
    let decode = |bytes: &Vec<u8>| {
        let compact: Vec<u8> = bytes.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        hex::decode(&compact).or_else(|_| BASE64.decode(&compact)).ok().filter(|decoded| !decoded.is_empty())
    };
    std::iter::successors(Some(text.as_bytes().to_vec()), decode)
        .any(|bytes| bytes.windows(SAMPLE_MARK.len()).any(|part| part.eq_ignore_ascii_case(SAMPLE_MARK)))
}

/// Times are in seconds since the Unix epoch.
#[derive(Deserialize)]
struct NacosClaims {
    sub: String,
    exp: u64,
}

/// Verifies Nacos's tokens until the end of the window.
#[derive(Clone)]
pub struct NacosTokens {
    keys: [(&'static str, hmac::Key); 3],
    /// Identifies the secret in [`START_FILE`].
    fingerprint: String,
    window: Duration,
    /// When the node first started with this secret; `None` if it never has.
    since: Option<Millis>,
}

impl NacosTokens {
    fn new(secret: &Secret, window: Duration) -> Result<Self, NacosTokenError> {
        let text = secret.reveal();
        if is_published(text) {
            return Err(NacosTokenError::Published);
        }
        // `base64` and `openssl` wrap long lines.
        let text: String = text.split_ascii_whitespace().collect();
        let key = BASE64.decode(text).map_err(|_| NacosTokenError::NotBase64)?;
        if key.len() < MIN_KEY_BYTES {
            return Err(NacosTokenError::TooShort);
        }
        let keys = ALGORITHMS.map(|(header, algorithm)| (header, hmac::Key::new(*algorithm, &key)));
        Ok(Self { keys, fingerprint: hex::encode(digest(&SHA256, &key)), window, since: None })
    }

    /// Validates `secret`, and reads from the data `directory` when its `window` began. Writes nothing.
    ///
    /// # Errors
    /// See [`NacosTokenError`].
    pub fn load(secret: &Secret, window: Duration, directory: &Path) -> Result<Self, NacosTokenError> {
        let tokens = Self::new(secret, window)?;
        let path = directory.join(START_FILE);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(tokens),
            Err(source) => return Err(NacosTokenError::File { path, source }),
        };
        let record = text.trim().split_once(' ').and_then(|(at, secret)| Some((at.parse().ok()?, secret)));
        let Some((since, fingerprint)) = record else {
            let source = io::Error::other("the file is damaged; delete it to begin a new window");
            return Err(NacosTokenError::File { path, source });
        };
        Ok(Self { since: (fingerprint == tokens.fingerprint).then_some(Millis(since)), ..tokens })
    }

    /// Begins the window at `date`, unless it began earlier, and logs when it ends.
    ///
    /// # Errors
    /// Fails if the start cannot be stored, because every restart would then extend the window.
    pub fn begin(mut self, directory: &Path, date: Millis) -> Result<Self, NacosTokenError> {
        if self.since.is_none() {
            let path = directory.join(START_FILE);
            let record = format!("{} {}\n", date.0, self.fingerprint);
            atomic_file::write(&path, record.as_bytes(), PRIVATE, Fsync::FileAndDirectory)
                .map_err(|source| NacosTokenError::File { path, source })?;
            self.since = Some(date);
        }
        tracing::warn!("{}", self.describe(date));
        Ok(self)
    }

    /// Returns the end of the window, if it has begun.
    pub(crate) fn until(&self) -> Option<Millis> {
        self.since.map(|since| since + Millis::from_secs(self.window.as_secs()))
    }

    /// Returns whether the window began under a date so far ahead that it would last more than twice as long.
    fn is_in_future(&self, date: Millis) -> bool {
        self.since.is_some_and(|since| since > date + Millis::from_secs(self.window.as_secs()))
    }

    /// Describes the state of the window at `date`, for operators.
    pub fn describe(&self, date: Millis) -> String {
        let Some(until) = self.until() else {
            let window = jiff::SignedDuration::try_from(self.window).unwrap_or_default();
            return format!("Nacos's tokens will be accepted for {window:#} from the node's next start");
        };
        let seconds = i64::try_from(until.0 / 1_000).unwrap_or(i64::MAX);
        let time = jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX);
        if self.is_in_future(date) {
            format!(
                "Nacos's tokens are refused, because their window ends only at {time}; if the clock was \
                 wrong when it began, delete {START_FILE} and restart"
            )
        } else if date < until {
            format!("Nacos's tokens are accepted until {time}")
        } else {
            format!(
                "Nacos's tokens have been refused since {time}; remove access.nacos-token-secret, or raise \
                 access.nacos-token-window if clients have yet to move"
            )
        }
    }

    /// Returns the user of a token and when it expires here: at the end of the window at the latest.
    pub(crate) fn verify(&self, token: &str, date: Millis) -> Result<(String, Millis), AccessDenied> {
        let known = self.keys.iter().find(|(header, _)| token.starts_with(header));
        let (header, key) = known.ok_or(AccessDenied::InvalidToken)?;
        let claims: NacosClaims = tokens::signed_claims(header, key, token)?;
        let expires = Millis(claims.exp.saturating_mul(1_000)).min(self.until().unwrap_or_default());
        if expires <= date || self.is_in_future(date) {
            Err(AccessDenied::Expired)
        } else {
            Ok((claims.sub, expires))
        }
    }
}

impl fmt::Debug for NacosTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NacosTokens").field("until", &self.until()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use proptest::prelude::*;

    const KEY: [u8; 64] = [7; 64];
    const HOUR: Duration = Duration::from_secs(3_600);

    fn secret(key: &[u8]) -> Secret {
        Secret::new(&BASE64.encode(key))
    }

    fn started() -> NacosTokens {
        NacosTokens { since: Some(Millis(0)), ..NacosTokens::new(&secret(&KEY), HOUR).unwrap() }
    }

    fn sign(name: &str, algorithm: hmac::Algorithm, key: &[u8], payload: &[u8]) -> String {
        let header = URL_SAFE_NO_PAD.encode(format!(r#"{{"alg":"{name}"}}"#));
        let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(payload));
        let signature = hmac::sign(&hmac::Key::new(algorithm, key), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    fn token(exp: u64) -> String {
        sign("HS256", hmac::HMAC_SHA256, &KEY, format!(r#"{{"sub":"app","exp":{exp}}}"#).as_bytes())
    }

    #[test]
    fn only_the_three_algorithms_with_the_right_key_are_accepted() {
        let verify = |name, algorithm, key: &[u8]| {
            started().verify(&sign(name, algorithm, key, br#"{"sub":"app","exp":9}"#), Millis(0))
        };
        for (name, algorithm) in
            [("HS256", hmac::HMAC_SHA256), ("HS384", hmac::HMAC_SHA384), ("HS512", hmac::HMAC_SHA512)]
        {
            assert_eq!(verify(name, algorithm, &KEY), Ok(("app".into(), Millis(9_000))));
            assert_eq!(verify(name, algorithm, &[8; 64]), Err(AccessDenied::InvalidSignature));
        }
        assert_eq!(verify("HS512", hmac::HMAC_SHA256, &KEY), Err(AccessDenied::InvalidSignature));
        for name in ["none", "RS256", "hs256"] {
            assert_eq!(verify(name, hmac::HMAC_SHA256, &KEY), Err(AccessDenied::InvalidToken));
        }
        let endless = sign("HS256", hmac::HMAC_SHA256, &KEY, br#"{"sub":"app"}"#);
        assert_eq!(started().verify(&endless, Millis(0)), Err(AccessDenied::InvalidToken));
    }

    #[test]
    fn token_ends_with_its_expiry_or_with_the_window() {
        let expires = |exp, date| started().verify(&token(exp), Millis(date)).map(|(_, expires)| expires);
        assert_eq!(expires(9, 9_000), Err(AccessDenied::Expired));
        assert_eq!(expires(u64::MAX, 3_599_999), Ok(Millis(3_600_000)));
        assert_eq!(expires(u64::MAX, 3_600_000), Err(AccessDenied::Expired));
    }

    #[test]
    fn restart_does_not_extend_the_window() {
        let directory = tempfile::tempdir().unwrap();
        let load = |key: &[u8]| NacosTokens::load(&secret(key), HOUR, directory.path());
        let start = |key: &[u8], date| load(key).unwrap().begin(directory.path(), Millis(date)).unwrap();
        assert!(load(&KEY).unwrap().describe(Millis(0)).contains("for 1h from the node's next start"));
        assert!(start(&KEY, 0).describe(Millis(0)).ends_with("accepted until 1970-01-01T01:00:00Z"));
        assert_eq!(start(&KEY, 5_000_000).until(), Some(Millis(3_600_000)));
        assert!(load(&KEY).unwrap().describe(Millis(5_000_000)).contains("refused since"));
        assert_eq!(start(&[8; 32], 5_000_000).until(), Some(Millis(8_600_000)), "another secret");
        std::fs::write(directory.path().join(START_FILE), "?").unwrap();
        assert!(load(&KEY).unwrap_err().to_string().contains("damaged"));
    }

    #[test]
    fn published_short_and_malformed_secrets_are_refused() {
        let error = |text: &str| NacosTokens::new(&Secret::new(text), HOUR).err();
        let built_in = format!("SecretKey{}", "0123456789".repeat(6));
        for sample in ["ThisIsMyCustomSecretKey012345678", &built_in, &format!("{built_in}abc")] {
            let encoded = BASE64.encode(sample);
            let wrapped = format!("{}\r\n{}\r\n", &encoded[..10], &encoded[10..]);
            let unpadded = encoded.trim_end_matches('=');
            for form in [sample, &encoded, unpadded, &wrapped, &BASE64.encode(&encoded), &hex::encode(sample)]
            {
                assert!(matches!(error(form), Some(NacosTokenError::Published)), "{form}");
            }
        }
        for short in ["", &BASE64.encode([7; 31])] {
            assert!(matches!(error(short), Some(NacosTokenError::TooShort)));
        }
        assert!(matches!(error(&"text!".repeat(10)), Some(NacosTokenError::NotBase64)));
        assert!(error(&format!(" {}\r\n", BASE64.encode([7; 32]).trim_end_matches('='))).is_none());
    }

    proptest! {
        #[test]
        fn altered_token_is_refused(at in 0..90_usize, removed in 0..4_usize, inserted in "[A-Za-z0-9._=é -]{0,3}") {
            let mut altered = token(9);
            altered.replace_range(at..(at + removed).min(altered.len()), &inserted);
            prop_assert_eq!(started().verify(&altered, Millis(0)).is_ok(), altered == token(9));
        }

        #[test]
        fn signed_garbage_is_refused(payload in prop::collection::vec(any::<u8>(), 0..40)) {
            prop_assert!(started().verify(&sign("HS256", hmac::HMAC_SHA256, &KEY, &payload), Millis(0)).is_err());
        }
    }

    #[test]
    fn a_window_that_began_under_a_wrong_clock_is_closed() {
        let tokens = NacosTokens { since: Some(Millis::from_secs(7_201)), ..started() };
        assert_eq!(tokens.verify(&token(u64::MAX), Millis::from_secs(3_600)), Err(AccessDenied::Expired));
        assert!(tokens.describe(Millis::from_secs(3_600)).contains(START_FILE));
        assert!(tokens.verify(&token(u64::MAX), Millis::from_secs(3_601)).is_ok());
    }
}
