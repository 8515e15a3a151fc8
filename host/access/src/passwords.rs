//! Password hashing with bcrypt, and a cache of verified passwords as keyed digests.

use muster_base::secret::is_sample;
use quick_cache::sync::Cache;
use rand::random;
use ring::hmac;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};

/// Base-2 logarithm of the number of rounds. Source: Nacos `PasswordEncoderUtil`, Spring's default.
const COST: u32 = 10;
/// Maximum password length. bcrypt ignores further bytes (A-039, CVE-2025-22228).
pub const LONGEST: usize = 72;
const MOST: usize = 65_536;
/// Why a password is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The password is blank.
    #[error("password is blank")]
    Blank,
    /// bcrypt would truncate the password.
    #[error("Password length must not exceed {LONGEST} characters, counted in bytes of UTF-8")]
    Long,
    /// The password is a well-known default or equals the user name.
    #[error(
        "the password is a well-known default or equals the user name: choose another"
    )]
    Sample,
    /// bcrypt failed.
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
    } else if is_sample(password) || password == name {
        Err(PasswordError::Sample)
    } else if password.len() > LONGEST {
        Err(PasswordError::Long)
    } else {
        Ok(())
    }
}

/// Hashes and verifies passwords, and caches successful verifications.
pub(crate) struct Passwords {
    /// Random key, generated per process.
    key: hmac::Key,
    right: Cache<[u8; 32], ()>,
    /// Limits concurrent bcrypt runs to the number of processors.
    turns: Arc<Semaphore>,
    /// Compared against for unknown users, so that timing does not reveal which users exist.
    nobody: OnceCell<String>,
}

impl Passwords {
    pub(crate) fn new() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &random::<[u8; 32]>()),
            right: Cache::new(MOST),
            turns: Arc::new(Semaphore::new(processors)),
            nobody: OnceCell::new(),
        }
    }

    /// The epoch changes with the password.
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

    /// Verifies `password` against `hash`, which is `None` for an unknown user. Concurrent callers with the same `digest` share
    /// one verification.
    ///
    /// `admit` is called when it is the caller's turn, even if the password is cached: a cached answer must not overtake the
    /// queue. Its value is returned with the result.
    ///
    /// # Errors
    /// That of `admit`.
    pub(crate) async fn verify<T, E>(
        &self,
        digest: [u8; 32],
        password: &str,
        hash: Option<&str>,
        admit: impl FnOnce() -> Result<T, E>,
    ) -> Result<(bool, T), E> {
        let cached = self.right.get_value_or_guard_async(&digest).await;
        let _turn = self.turns.acquire().await;
        let admitted = admit()?;
        let Err(place) = cached else { return Ok((true, admitted)) };
        let is_right = match hash {
            Some(hash) => compare(password, hash).await,
            None => {
                compare(password, self.hash_of_nobody().await).await;
                false
            }
        };
        if is_right {
            // If the entry was evicted meanwhile, the password is just verified again.
            let _ = place.insert(());
        }
        Ok((is_right, admitted))
    }

    async fn hash_of_nobody(&self) -> &str {
        let drawn = || bcrypt::hash(random::<[u8; 16]>(), COST).unwrap_or_default();
        self.nobody.get_or_init(async || tokio::task::spawn_blocking(drawn).await.unwrap_or_default()).await
    }

    /// Validates and hashes a new password.
    pub(crate) async fn hash(&self, name: &str, password: &str) -> Result<String, PasswordError> {
        check(name, password)?;
        let Ok(_turn) = self.turns.acquire().await else { return Err(PasswordError::Hash) };
        let password = password.to_owned();
        let hashed = tokio::task::spawn_blocking(move || bcrypt::hash(password, COST)).await;
        hashed.ok().and_then(Result::ok).ok_or(PasswordError::Hash)
    }
}

async fn compare(password: &str, hash: &str) -> bool {
    // bcrypt would silently truncate a longer password.
    if password.len() > LONGEST {
        return false;
    }
    let (password, hash) = (password.to_owned(), hash.to_owned());
    tokio::task::spawn_blocking(move || bcrypt::verify(password, &hash).unwrap_or(false))
        .await
        .unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a039_what_bcrypt_does_not_look_at_and_what_manuals_print_is_no_password() {
        assert_eq!(check("dana", &"p".repeat(LONGEST)), Ok(()));
        assert_eq!(check("dana", &"p".repeat(LONGEST + 1)), Err(PasswordError::Long));
        assert_eq!(check("dana", &"é".repeat(37)), Err(PasswordError::Long));
        assert_eq!(check("dana", " "), Err(PasswordError::Blank));
        for sample in ["nacos", "Nacos", "dana"] {
            assert_eq!(check("dana", sample), Err(PasswordError::Sample), "{sample}");
        }
    }

    #[tokio::test]
    async fn a047_a_pair_is_verified_once_however_many_ask() {
        let passwords = Passwords::new();
        let hash = passwords.hash("dana", "right one").await.unwrap();
        let ask = async |password: &str, hash: &str, epoch| {
            let digest = passwords.digest("dana", password, epoch);
            passwords.verify(digest, password, Some(hash), || Ok::<_, ()>(())).await.unwrap().0
        };
        // Only the first caller has the hash, so the others succeed only by sharing its result.
        let asked = (0..200).map(|caller| ask("right one", if caller == 0 { &hash } else { "" }, 1));
        assert!(futures_util::future::join_all(asked).await.into_iter().all(|is_right| is_right));
        // Changing the password changes the epoch.
        assert!(!ask("right one", "", 2).await);
        assert!(!ask("wrong one", &hash, 1).await);
        let digest = passwords.digest("dana", "right one", 1);
        assert_eq!(
            passwords.verify(digest, "right one", Some(&hash), || Err::<(), _>("wait")).await,
            Err("wait")
        );
    }
}
