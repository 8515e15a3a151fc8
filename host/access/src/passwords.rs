//! Password hashing with bcrypt, and a cache of verified passwords as keyed digests.

use muster_base::secret::is_well_known;
use muster_core::access::User;
use quick_cache::sync::Cache;
use rand::random;
use ring::hmac;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};

/// Base-2 logarithm of the number of rounds. Source: Nacos `PasswordEncoderUtil`, Spring's default.
const BCRYPT_COST: u32 = 10;
/// Maximum password length. bcrypt ignores further bytes (A039, CVE-2025-22228).
pub const MAX_PASSWORD_BYTES: usize = 72;
const MAX_CACHED_PASSWORDS: usize = 65_536;
/// Cost and salt of the hash of a locked user. It is well-formed, so a login takes as long as any other.
pub(crate) const LOCKED_PREFIX: &str = "$2b$10$......................";

/// Returns whether a user was imported without a password, and has got none since.
pub(crate) fn is_locked(user: &User) -> bool {
    user.password.0.starts_with(LOCKED_PREFIX)
}

/// Why a password is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The password is blank.
    #[error("password is blank")]
    Blank,
    /// Bcrypt would truncate the password.
    #[error("Password length must not exceed {MAX_PASSWORD_BYTES} characters, counted in bytes of UTF-8")]
    TooLong,
    /// The password is a well-known default or equals the user name.
    #[error("the password is a well-known default or equals the user name: choose another")]
    WellKnown,
    /// Bcrypt failed.
    #[error("failed to hash the password")]
    Hash,
}

/// Validates a new password for the user `name`.
///
/// # Errors
/// See [`PasswordError`].
pub fn check(name: &str, password: &str) -> Result<(), PasswordError> {
    if password.trim().is_empty() {
        Err(PasswordError::Blank)
    } else if is_well_known(password) || password == name {
        Err(PasswordError::WellKnown)
    } else if password.len() > MAX_PASSWORD_BYTES {
        Err(PasswordError::TooLong)
    } else {
        Ok(())
    }
}

/// Hashes and verifies passwords, and caches successful verifications.
pub(crate) struct PasswordVerifier {
    /// Random key, generated per process.
    key: hmac::Key,
    verified: Cache<[u8; 32], ()>,
    /// Limits concurrent bcrypt runs to the number of processors.
    permits: Arc<Semaphore>,
    /// Compared against for unknown users, so that timing does not reveal which users exist.
    dummy_hash: OnceCell<String>,
}

impl PasswordVerifier {
    pub(crate) fn new() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &random::<[u8; 32]>()),
            verified: Cache::new(MAX_CACHED_PASSWORDS),
            permits: Arc::new(Semaphore::new(processors)),
            dummy_hash: OnceCell::new(),
        }
    }

    /// Returns the keyed digest that identifies a login in the caches. The epoch changes with the password.
    pub(crate) fn digest(&self, name: &str, password: &str, epoch: u64) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(&epoch.to_be_bytes());
        context.update(&(name.len() as u64).to_be_bytes());
        context.update(name.as_bytes());
        context.update(password.as_bytes());
        let mut digest = [0; 32];
        digest.copy_from_slice(context.sign().as_ref());
        digest
    }

    /// Verifies `password` against `hash`, which is `None` for an unknown user. Concurrent callers with the
    /// same `digest` share one verification.
    ///
    /// `admit` is called once the caller holds a permit, even if the password is cached: a cached result must
    /// not overtake the queue. Its value is returned with the result.
    ///
    /// # Errors
    /// Returns the error of `admit`.
    pub(crate) async fn verify<T, E>(
        &self,
        digest: [u8; 32],
        password: &str,
        hash: Option<&str>,
        admit: impl FnOnce() -> Result<T, E>,
    ) -> Result<(bool, T), E> {
        let cached = self.verified.get_value_or_guard_async(&digest).await;
        let _turn_guard = self.permits.acquire().await;
        let admitted = admit()?;
        let Err(placeholder) = cached else { return Ok((true, admitted)) };
        let is_valid = match hash {
            Some(hash) => compare(password, hash).await,
            None => {
                compare(password, self.dummy_hash().await).await;
                false
            }
        };
        if is_valid {
            // If the entry was evicted meanwhile, the password is just verified again.
            let _ = placeholder.insert(());
        }
        Ok((is_valid, admitted))
    }

    /// Returns whether `hash` is that of `password`, bypassing the cache.
    pub(crate) async fn matches(&self, password: &str, hash: &str) -> bool {
        let _permit = self.permits.acquire().await;
        compare(password, hash).await
    }

    async fn dummy_hash(&self) -> &str {
        let hash_random = || bcrypt::hash(random::<[u8; 16]>(), BCRYPT_COST).unwrap_or_default();
        self.dummy_hash
            .get_or_init(async || tokio::task::spawn_blocking(hash_random).await.unwrap_or_default())
            .await
    }

    /// Validates and hashes a new password.
    pub(crate) async fn hash(&self, name: &str, password: &str) -> Result<String, PasswordError> {
        check(name, password)?;
        let Ok(_turn_guard) = self.permits.acquire().await else { return Err(PasswordError::Hash) };
        let password = password.to_owned();
        let hashed = tokio::task::spawn_blocking(move || bcrypt::hash(password, BCRYPT_COST)).await;
        hashed.ok().and_then(Result::ok).ok_or(PasswordError::Hash)
    }
}

async fn compare(password: &str, hash: &str) -> bool {
    // bcrypt would silently truncate a longer password.
    if password.len() > MAX_PASSWORD_BYTES {
        return false;
    }
    let password = password.to_owned();
    let hash = hash.to_owned();
    tokio::task::spawn_blocking(move || bcrypt::verify(password, &hash).unwrap_or(false))
        .await
        .unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a039_overlong_and_well_known_passwords_are_rejected() {
        assert_eq!(check("dana", &"p".repeat(MAX_PASSWORD_BYTES)), Ok(()));
        assert_eq!(check("dana", &"p".repeat(MAX_PASSWORD_BYTES + 1)), Err(PasswordError::TooLong));
        assert_eq!(check("dana", &"é".repeat(37)), Err(PasswordError::TooLong));
        assert_eq!(check("dana", " "), Err(PasswordError::Blank));
        for sample in ["nacos", "Nacos", "dana"] {
            assert_eq!(check("dana", sample), Err(PasswordError::WellKnown), "{sample}");
        }
    }

    #[tokio::test]
    async fn a047_concurrent_logins_share_one_verification() {
        let passwords = PasswordVerifier::new();
        let hash = passwords.hash("dana", "right one").await.unwrap();
        let verify = async |password: &str, hash: &str, epoch| {
            let digest = passwords.digest("dana", password, epoch);
            passwords.verify(digest, password, Some(hash), || Ok::<_, ()>(())).await.unwrap().0
        };
        // Only the first caller has the hash, so the others succeed only by sharing its result.
        let results = (0..200).map(|caller| verify("right one", if caller == 0 { &hash } else { "" }, 1));
        assert!(futures_util::future::join_all(results).await.into_iter().all(|is_valid| is_valid));
        // Changing the password changes the epoch.
        assert!(!verify("right one", "", 2).await);
        assert!(!verify("wrong one", &hash, 1).await);
        let digest = passwords.digest("dana", "right one", 1);
        assert_eq!(
            passwords.verify(digest, "right one", Some(&hash), || Err::<(), _>("wait")).await,
            Err("wait")
        );
    }
}
