//! Passwords: hashed with bcrypt, verified once, then remembered by a keyed digest.

use muster_base::secret::is_sample;
use quick_cache::sync::Cache;
use rand::random;
use ring::hmac;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};

/// Rounds of bcrypt, as a power of two. Source: Nacos `PasswordEncoderUtil`, Spring's default.
const COST: u32 = 10;
/// Bytes of a password; bcrypt looks at no more (A-039, CVE-2025-22228).
pub const LONGEST: usize = 72;
/// Pairs that are remembered.
const MOST: usize = 65_536;
/// Why a password is not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// there is none
    #[error("password is blank")]
    Blank,
    /// a part of it would not count
    #[error("Password length must not exceed {LONGEST} characters, counted in bytes of UTF-8")]
    Long,
    /// everybody tries it
    #[error(
        "this password is in manuals, or is the name of its user, and would be the first one that is tried: choose another"
    )]
    Sample,
    /// bcrypt failed
    #[error("the password cannot be hashed")]
    Hash,
}

/// Whether somebody may have this password.
///
/// # Errors
/// [`PasswordError`]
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

/// See the module.
pub(crate) struct Passwords {
    /// drawn for this process
    key: hmac::Key,
    right: Cache<[u8; 32], ()>,
    /// as many at a time as there are processors
    turns: Arc<Semaphore>,
    /// what a password of nobody is compared with, so that it takes as long as that of somebody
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
            // Gone meanwhile at worst, and verified again then.
            let _ = place.insert(());
        }
        Ok((is_right, admitted))
    }

    async fn hash_of_nobody(&self) -> &str {
        let drawn = || bcrypt::hash(random::<[u8; 16]>(), COST).unwrap_or_default();
        self.nobody.get_or_init(async || tokio::task::spawn_blocking(drawn).await.unwrap_or_default()).await
    }

    /// What is kept of a new password.
    ///
    /// # Errors
    /// [`PasswordError`]
    pub(crate) async fn hash(&self, name: &str, password: &str) -> Result<String, PasswordError> {
        check(name, password)?;
        let Ok(_turn) = self.turns.acquire().await else { return Err(PasswordError::Hash) };
        let password = password.to_owned();
        let hashed = tokio::task::spawn_blocking(move || bcrypt::hash(password, COST)).await;
        hashed.ok().and_then(Result::ok).ok_or(PasswordError::Hash)
    }
}

async fn compare(password: &str, hash: &str) -> bool {
    // bcrypt itself would look at its beginning only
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
        // another password has another epoch
        assert!(!ask("right one", "", 2).await);
        assert!(!ask("wrong one", &hash, 1).await);
        let digest = passwords.digest("dana", "right one", 1);
        assert_eq!(
            passwords.verify(digest, "right one", Some(&hash), || Err::<(), _>("wait")).await,
            Err("wait")
        );
    }
}
