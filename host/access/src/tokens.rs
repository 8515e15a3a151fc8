//! Login tokens: Nacos-compatible JSON Web Tokens, which any member can verify statelessly.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_core::Millis;
use muster_core::access::{Account, Login};
use muster_protocols::access::Denied;
use quick_cache::sync::Cache;
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// `{"alg":"HS256"}`, the only accepted algorithm. Source: Nacos `NacosSignatureAlgorithm` (A-008).
const HEAD: &str = "eyJhbGciOiJIUzI1NiJ9";

/// JWT claims. Times are in seconds since the Unix epoch.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    /// User name.
    pub(crate) sub: String,
    /// Expiry time.
    pub(crate) exp: u64,
    /// Issue time.
    pub(crate) iat: u64,
    /// The user's password epoch.
    pub(crate) epoch: u64,
}

pub(crate) fn issue(key: &hmac::Key, claims: &Claims) -> String {
    // Serializing strings and numbers cannot fail.
    let payload = serde_json::to_vec(claims).unwrap_or_default();
    let signed = format!("{HEAD}.{}", URL_SAFE_NO_PAD.encode(payload));
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(key, signed.as_bytes()));
    format!("{signed}.{signature}")
}

/// Verifies the format, signature and expiry of a token, and returns its claims (A-009, A-010, A-011).
pub(crate) fn read(key: &hmac::Key, token: &str, seconds: u64) -> Result<Claims, Denied> {
    let (signed, signature) = token.rsplit_once('.').ok_or(Denied::NoToken)?;
    let payload = signed.strip_prefix(HEAD).and_then(|rest| rest.strip_prefix('.')).ok_or(Denied::NoToken)?;
    let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| Denied::Signature)?;
    hmac::verify(key, signed.as_bytes(), &signature).map_err(|_| Denied::Signature)?;
    let payload = URL_SAFE_NO_PAD.decode(payload).map_err(|_| Denied::NoToken)?;
    let claims: Claims = serde_json::from_slice(&payload).map_err(|_| Denied::NoToken)?;
    if claims.exp <= seconds { Err(Denied::Expired) } else { Ok(claims) }
}

/// The account that a token belongs to.
#[derive(Clone)]
pub(crate) struct Holder {
    pub(crate) account: Arc<Account>,
    pub(crate) login: Arc<Login>,
}

/// Maximum number of cached tokens.
const MAX_CACHED_TOKENS: usize = 16_384;

/// Cache of verified tokens: clients send the same one with every request.
///
/// Each entry records how many changes to users, roles and keys preceded its lookup. Any later change invalidates it.
pub(crate) struct TokenCache(Cache<Box<str>, (u64, Holder)>);

impl TokenCache {
    pub(crate) fn new() -> Self {
        Self(Cache::new(MAX_CACHED_TOKENS))
    }

    /// Returns the holder of `token` at `date`, after the given number of `changes`. Calls `look_up` on a cache miss.
    ///
    /// # Errors
    /// Those of `look_up`, and [`Denied::Expired`].
    pub(crate) fn holder(
        &self,
        token: &str,
        date: Millis,
        changes: u64,
        look_up: impl FnOnce() -> Result<Holder, Denied>,
    ) -> Result<Holder, Denied> {
        let holder = match self.0.get(token) {
            Some((cached_at, holder)) if cached_at == changes => holder,
            _ => {
                let holder = look_up()?;
                self.0.insert(token.into(), (changes, holder.clone()));
                holder
            }
        };
        if holder.login.expires.is_some_and(|expires| expires <= date) {
            Err(Denied::Expired)
        } else {
            Ok(holder)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::access::{Credential, Rights};
    use std::cell::Cell;

    fn key(byte: u8) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &[byte; 32])
    }

    fn token() -> String {
        issue(&key(1), &Claims { sub: "nacos".into(), exp: 100, iat: 1, epoch: 7 })
    }

    #[test]
    fn a011_a_token_is_looked_up_once_until_something_changes_and_ends_in_time() {
        let (cache, looked) = (TokenCache::new(), Cell::new(0));
        let holder = |date, changes| {
            cache.holder("token", Millis(date), changes, || {
                looked.set(looked.get() + 1);
                let account = Account { name: "nacos".into(), all: true, rights: Rights::default() };
                let login = Login { credential: Credential::Key("".into()), expires: Some(Millis(100)) };
                Ok(Holder { account: account.into(), login: login.into() })
            })
        };
        assert!(holder(1, 7).is_ok() && holder(99, 7).is_ok());
        assert_eq!((holder(100, 7).err(), looked.get()), (Some(Denied::Expired), 1));
        assert!(holder(99, 8).is_ok());
        assert_eq!(looked.get(), 2);
        let gone = cache.holder("token", Millis(1), 9, || Err(Denied::NoToken));
        assert_eq!(gone.err(), Some(Denied::NoToken));
    }

    #[test]
    fn a008_a009_a010_a011_only_a_whole_token_of_this_cluster_counts_while_it_lasts() {
        assert_eq!(read(&key(1), &token(), 99).map(|claims| claims.sub), Ok("nacos".into()));
        assert_eq!(read(&key(1), &token(), 100), Err(Denied::Expired));
        assert_eq!(read(&key(2), &token(), 1), Err(Denied::Signature));
        let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let unsigned = token().replace(HEAD, &none);
        let payload = URL_SAFE_NO_PAD.encode(r#"{"sub":"nacos","exp":9999,"iat":1,"epoch":7}"#);
        let parts: Vec<String> = token().split('.').map(str::to_owned).collect();
        let altered = format!("{HEAD}.{payload}.{}", parts[2]);
        assert_eq!(read(&key(1), &altered, 1), Err(Denied::Signature));
        for wrong in ["", "abc", "a.b", "a.b.c", &unsigned, &format!("{}.{}.", parts[0], parts[1])] {
            assert!(read(&key(1), wrong, 1).is_err(), "{wrong}");
        }
    }
}
