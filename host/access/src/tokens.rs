//! Login tokens: Nacos-compatible JSON Web Tokens, which any member can verify statelessly.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_core::Millis;
use muster_core::access::{Account, Identity, Login};
use muster_protocols::access::AccessDenied;
use quick_cache::sync::Cache;
use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// `{"alg":"HS256"}`, the only accepted algorithm. Source: Nacos `NacosSignatureAlgorithm` (A008).
const JWT_HEADER: &str = "eyJhbGciOiJIUzI1NiJ9";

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
    /// Id of a browser session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sid: Option<String>,
    /// Set for a login at a provider. `sub` then names no user, so older releases refuse the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) identity: Option<Arc<Identity>>,
}

impl Claims {
    pub(crate) fn issuance(&self) -> Issuance {
        let millis = |seconds: u64| Millis(seconds.saturating_mul(1_000));
        Issuance { at: millis(self.iat), lifetime: millis(self.exp).since(millis(self.iat)) }
    }
}

/// When a token was issued, by the date of that moment, and for how long.
#[derive(Clone, Copy)]
pub(crate) struct Issuance {
    at: Millis,
    lifetime: Millis,
}

impl Issuance {
    /// Returns whether the token comes from a date far ahead, which was corrected more than its lifetime ago.
    /// It is not refused earlier, because most SDKs do not log in again before then.
    pub(crate) fn is_outlived(self, date: Millis, steady_time: impl FnOnce() -> Millis) -> bool {
        self.at > date + self.lifetime && steady_time() >= self.lifetime
    }
}

pub(crate) fn issue(key: &hmac::Key, claims: &Claims) -> String {
    sign(JWT_HEADER, key, claims)
}

/// Signs `claims`. The signature covers `header`, so what is signed for one purpose is invalid for any other.
pub(crate) fn sign(header: &str, key: &hmac::Key, claims: &impl Serialize) -> String {
    // Serializing strings and numbers cannot fail.
    let payload = serde_json::to_vec(claims).unwrap_or_default();
    let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(payload));
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(key, signed.as_bytes()));
    format!("{signed}.{signature}")
}

/// Verifies the format, signature and expiry of a token, and returns its claims (A009, A010, A011).
pub(crate) fn verify(key: &hmac::Key, token: &str, now_seconds: u64) -> Result<Claims, AccessDenied> {
    let claims: Claims = signed_claims(JWT_HEADER, key, token)?;
    if claims.exp <= now_seconds { Err(AccessDenied::Expired) } else { Ok(claims) }
}

/// Returns the claims of a token that has exactly this `header` and is signed with `key`.
pub(crate) fn signed_claims<C: DeserializeOwned>(
    header: &str,
    key: &hmac::Key,
    token: &str,
) -> Result<C, AccessDenied> {
    let (signed, signature) = token.rsplit_once('.').ok_or(AccessDenied::InvalidToken)?;
    let payload = signed
        .strip_prefix(header)
        .and_then(|rest| rest.strip_prefix('.'))
        .ok_or(AccessDenied::InvalidToken)?;
    let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| AccessDenied::InvalidSignature)?;
    hmac::verify(key, signed.as_bytes(), &signature).map_err(|_| AccessDenied::InvalidSignature)?;
    let payload = URL_SAFE_NO_PAD.decode(payload).map_err(|_| AccessDenied::InvalidToken)?;
    serde_json::from_slice(&payload).map_err(|_| AccessDenied::InvalidToken)
}

/// The account that a token belongs to.
#[derive(Clone)]
pub(crate) struct TokenOwner {
    pub(crate) account: Arc<Account>,
    pub(crate) login: Arc<Login>,
    /// `None` for an API key or a token of Nacos.
    pub(crate) issued: Option<Issuance>,
}

/// Maximum number of cached tokens.
const MAX_CACHED_TOKENS: usize = 16_384;

/// Cache of verified tokens: clients send the same one with every request.
///
/// Each entry records how many changes to users, roles and keys preceded its lookup.
/// Any later change invalidates it.
pub(crate) struct TokenCache(Cache<Box<str>, (u64, TokenOwner)>);

impl TokenCache {
    pub(crate) fn new() -> Self {
        Self(Cache::new(MAX_CACHED_TOKENS))
    }

    /// Returns the owner of `token` at `date`, after the given number of `changes`.
    /// Calls `look_up_token` on a cache miss.
    ///
    /// # Errors
    /// Returns the error of `look_up_token`, or [`AccessDenied::Expired`].
    pub(crate) fn authenticate(
        &self,
        token: &str,
        date: Millis,
        changes: u64,
        look_up: impl FnOnce() -> Result<TokenOwner, AccessDenied>,
    ) -> Result<TokenOwner, AccessDenied> {
        let owner = match self.0.get(token) {
            Some((cached_at, owner)) if cached_at == changes => owner,
            _ => {
                let owner = look_up()?;
                self.0.insert(token.into(), (changes, owner.clone()));
                owner
            }
        };
        if owner.login.expires.is_some_and(|expires| expires <= date) {
            Err(AccessDenied::Expired)
        } else {
            Ok(owner)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::access::{Credential, PermissionSet};
    use std::cell::Cell;

    fn key(byte: u8) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &[byte; 32])
    }

    fn token() -> String {
        issue(&key(1), &Claims { sub: "nacos".into(), exp: 100, iat: 1, epoch: 7, sid: None, identity: None })
    }

    #[test]
    fn a011_token_is_cached_until_a_change_or_expiry() {
        let (cache, lookups) = (TokenCache::new(), Cell::new(0));
        let owner = |date, changes| {
            cache.authenticate("token", Millis(date), changes, || {
                lookups.set(lookups.get() + 1);
                let account = Account {
                    name: "nacos".into(),
                    is_admin: true,
                    permissions: PermissionSet::default(),
                    roles: [].into(),
                };
                let login = Login { credential: Credential::Key("".into()), expires: Some(Millis(100)) };
                Ok(TokenOwner { account: account.into(), login: login.into(), issued: None })
            })
        };
        assert!(owner(1, 7).is_ok() && owner(99, 7).is_ok());
        assert_eq!((owner(100, 7).err(), lookups.get()), (Some(AccessDenied::Expired), 1));
        assert!(owner(99, 8).is_ok());
        assert_eq!(lookups.get(), 2);
        let deleted = cache.authenticate("token", Millis(1), 9, || Err(AccessDenied::InvalidToken));
        assert_eq!(deleted.err(), Some(AccessDenied::InvalidToken));
    }

    #[test]
    fn a008_a009_a010_a011_expired_foreign_and_tampered_tokens_are_rejected() {
        assert_eq!(verify(&key(1), &token(), 99).map(|claims| claims.sub), Ok("nacos".into()));
        assert_eq!(verify(&key(1), &token(), 100), Err(AccessDenied::Expired));
        assert_eq!(verify(&key(2), &token(), 1), Err(AccessDenied::InvalidSignature));
        let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let unsigned = token().replace(JWT_HEADER, &none);
        let payload = URL_SAFE_NO_PAD.encode(r#"{"sub":"nacos","exp":9999,"iat":1,"epoch":7}"#);
        let parts: Vec<String> = token().split('.').map(str::to_owned).collect();
        let altered = format!("{JWT_HEADER}.{payload}.{}", parts[2]);
        assert_eq!(verify(&key(1), &altered, 1), Err(AccessDenied::InvalidSignature));
        for invalid in ["", "abc", "a.b", "a.b.c", &unsigned, &format!("{}.{}.", parts[0], parts[1])] {
            assert!(verify(&key(1), invalid, 1).is_err(), "{invalid}");
        }
    }

    #[test]
    fn what_is_signed_for_another_purpose_is_no_token() {
        let claims = verify(&key(1), &token(), 1).unwrap();
        let code = sign("code", &key(1), &claims);
        assert_eq!(verify(&key(1), &code, 1), Err(AccessDenied::InvalidToken));
        assert_eq!(
            verify(&key(1), &code.replacen("code", JWT_HEADER, 1), 1),
            Err(AccessDenied::InvalidSignature)
        );
    }

    #[test]
    fn a_token_from_the_future_lasts_one_lifetime_after_the_correction() {
        let issued = Issuance { at: Millis(10_000), lifetime: Millis(100) };
        let is_outlived = |date, steady_time| issued.is_outlived(Millis(date), || Millis(steady_time));
        assert!(is_outlived(500, 100) && !is_outlived(500, 99) && !is_outlived(9_900, 100));
    }
}
