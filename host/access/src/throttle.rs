//! Login throttling, by user and by address.
//!
//! A throttled caller gets the same response for correct and wrong passwords. Two rules keep many clients
//! behind one address working: a wrong password counts once, however often it is repeated, and a password
//! that the address has used before is still accepted. The second rule would give other clients at that
//! address unlimited guesses, so it has a larger budget of its own.

use muster_core::Millis;
use muster_protocols::rate_limit::address_key;
use quick_cache::sync::Cache;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::time::Duration;

/// Maximum number of entries in each cache.
const MAX_ENTRIES: usize = 65_536;
/// Time after which a budget allows one more guess, in milliseconds.
const REFILL_MILLIS: u64 = 3_000;
/// Number of distinct wrong passwords before an address is throttled.
const ADDRESS_BURST: u64 = 20;
/// Number of distinct wrong passwords before a user is throttled.
const USER_BURST: u64 = 50;
/// Number of distinct passwords for one user from one address before even a previously accepted password is
/// throttled.
const USER_AT_ADDRESS_BURST: u64 = 1_000;

/// Token buckets, each stored as the time at which it is full again.
struct TokenBuckets<K> {
    full_at: Cache<K, u64>,
    burst: u64,
}

impl<K: Hash + Eq> TokenBuckets<K> {
    fn new(burst: u64) -> Self {
        Self { full_at: Cache::new(MAX_ENTRIES), burst }
    }

    fn wait_millis(&self, key: &K, now: Millis) -> u64 {
        self.full_at.get(key).unwrap_or_default().saturating_sub(now.0 + self.burst * REFILL_MILLIS)
    }

    fn charge(&self, key: K, now: Millis) {
        let full_at = self.full_at.get(&key).unwrap_or_default().max(now.0) + REFILL_MILLIS;
        self.full_at.insert(key, full_at);
    }
}

/// A password tried for a user from an address. Its size does not depend on what the client sent.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct LoginAttempt {
    user: u64,
    /// Keyed digest of name, password and epoch.
    pub(crate) digest: [u8; 32],
    network: IpAddr,
}

pub(crate) struct LoginThrottle {
    hasher: RandomState,
    users: TokenBuckets<u64>,
    addresses: TokenBuckets<IpAddr>,
    users_at_addresses: TokenBuckets<(u64, IpAddr)>,
    accepted: Cache<LoginAttempt, ()>,
    rejected: Cache<LoginAttempt, ()>,
    /// Attempts already charged to `users_at_addresses`.
    counted: Cache<LoginAttempt, ()>,
}

impl LoginThrottle {
    pub(crate) fn new() -> Self {
        Self {
            hasher: RandomState::new(),
            users: TokenBuckets::new(USER_BURST),
            addresses: TokenBuckets::new(ADDRESS_BURST),
            users_at_addresses: TokenBuckets::new(USER_AT_ADDRESS_BURST),
            accepted: Cache::new(MAX_ENTRIES),
            rejected: Cache::new(MAX_ENTRIES),
            counted: Cache::new(MAX_ENTRIES),
        }
    }

    pub(crate) fn attempt(&self, name: &str, digest: [u8; 32], from: IpAddr) -> LoginAttempt {
        LoginAttempt { user: self.hasher.hash_one(name), digest, network: address_key(from) }
    }

    /// Returns whether this password was already rejected for this address.
    pub(crate) fn was_rejected(&self, attempt: &LoginAttempt) -> bool {
        self.rejected.get(attempt).is_some()
    }

    /// Returns whether the address has used this password before and may skip the throttle. For existing users only, so that
    /// made-up names cannot evict the budgets.
    pub(crate) fn is_trusted(&self, attempt: &LoginAttempt, now: Millis) -> bool {
        let source = (attempt.user, attempt.network);
        if self.users_at_addresses.wait_millis(&source, now) > 0 {
            return false;
        }
        let is_trusted = self.accepted.get(attempt).is_some();
        if !is_trusted && self.counted.get(attempt).is_none() {
            self.counted.insert(*attempt, ());
            self.users_at_addresses.charge(source, now);
        }
        is_trusted
    }

    /// Returns how long the caller must wait before a password is verified, if at all.
    pub(crate) fn retry_after(&self, attempt: &LoginAttempt, now: Millis) -> Option<Duration> {
        let longest =
            self.users.wait_millis(&attempt.user, now).max(self.addresses.wait_millis(&attempt.network, now));
        (longest > 0).then(|| Duration::from_millis(longest))
    }

    /// Counts a verification that did not succeed.
    pub(crate) fn charge(&self, attempt: &LoginAttempt, now: Millis) {
        self.users.charge(attempt.user, now);
        self.addresses.charge(attempt.network, now);
    }

    /// Caches the result of a verification.
    pub(crate) fn record_result(&self, attempt: LoginAttempt, is_correct: bool) {
        if is_correct { &self.accepted } else { &self.rejected }.insert(attempt, ());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = Millis(1_000_000);

    fn attempt(throttle: &LoginThrottle, name: &str, password: u64, host: u8) -> LoginAttempt {
        let mut digest = [0; 32];
        digest[..8].copy_from_slice(&password.to_be_bytes());
        throttle.attempt(name, digest, IpAddr::from([127, 0, 0, host]))
    }

    #[test]
    fn failed_logins_throttle_only_their_address_and_user() {
        let throttle = LoginThrottle::new();
        let wait = |name, host, now| throttle.retry_after(&attempt(&throttle, name, 0, host), now);
        for password in 0..=ADDRESS_BURST {
            assert_eq!(wait("dana", 1, NOW), None);
            throttle.charge(&attempt(&throttle, "dana", password, 1), NOW);
        }
        assert_eq!(wait("dana", 1, NOW), Some(Duration::from_millis(REFILL_MILLIS)));
        assert_eq!(wait("lee", 1, NOW), Some(Duration::from_millis(REFILL_MILLIS)));
        assert_eq!(wait("dana", 2, NOW), None);
        assert_eq!(wait("dana", 1, NOW + Millis(REFILL_MILLIS)), None);
        for host in 0..=USER_BURST {
            throttle.charge(&attempt(&throttle, "lee", 0, 100 + u8::try_from(host).unwrap()), NOW);
        }
        assert!(wait("lee", 2, NOW).is_some());
    }

    #[test]
    fn accepted_password_is_trusted_until_its_address_exceeds_the_budget() {
        let throttle = LoginThrottle::new();
        let is_trusted =
            |password, host, now| throttle.is_trusted(&attempt(&throttle, "dana", password, host), now);
        throttle.record_result(attempt(&throttle, "dana", 0, 1), true);
        assert!(is_trusted(0, 1, NOW) && !is_trusted(0, 2, NOW));
        // Thousands of clients with the same outdated password.
        assert!((0..5_000).all(|_| !is_trusted(1, 1, NOW)) && is_trusted(0, 1, NOW));
        assert!((2..5_000).all(|password| !is_trusted(password, 1, NOW)));
        assert!(!is_trusted(0, 1, NOW) && is_trusted(0, 1, NOW + Millis(REFILL_MILLIS)));
    }
}
