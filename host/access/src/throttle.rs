//! Login throttling, by user and by address.
//!
//! A throttled caller gets the same response for correct and wrong passwords. Two rules keep many clients
//! behind one address working: a wrong password counts once, however often it is repeated, and a password
//! that the address has used before is still accepted. The second rule would give other clients at that
//! address unlimited guesses, so it has a larger budget of its own.
//!
//! So that a guesser cannot lock others out, each user and address has a second budget, the reserve. It
//! admits only attempts whose user has hardly failed at their address, so hammering one name does not drain
//! it.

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

/// A user may fail this often at an address before that pair loses the use of the reserves.
const NEWCOMER_FAILURES: u64 = 3;
/// Time after which one such failure is forgotten, in milliseconds.
const NEWCOMER_REFILL_MILLIS: u64 = 600_000;

/// Token buckets, each stored as the time at which it is full again.
struct TokenBuckets<K> {
    full_at: Cache<K, u64>,
    burst: u64,
    refill_millis: u64,
}

impl<K: Hash + Eq> TokenBuckets<K> {
    fn new(burst: u64, refill_millis: u64) -> Self {
        Self { full_at: Cache::new(MAX_ENTRIES), burst, refill_millis }
    }

    fn wait_millis(&self, key: &K, now: Millis) -> u64 {
        self.full_at.get(key).unwrap_or_default().saturating_sub(now.0 + self.burst * self.refill_millis)
    }

    /// The debt is limited to twice the burst, so that a bucket recovers soon after the guessing stops.
    fn charge(&self, key: K, now: Millis) {
        let full_at = self.full_at.get(&key).unwrap_or_default().max(now.0) + self.refill_millis;
        self.full_at.insert(key, full_at.min(now.0 + 2 * self.burst * self.refill_millis));
    }
}

/// The wrong passwords that each user and each address may have.
struct Budgets {
    users: TokenBuckets<u64>,
    addresses: TokenBuckets<IpAddr>,
}

impl Budgets {
    fn new() -> Self {
        Self {
            users: TokenBuckets::new(USER_BURST, REFILL_MILLIS),
            addresses: TokenBuckets::new(ADDRESS_BURST, REFILL_MILLIS),
        }
    }

    fn wait_millis(&self, attempt: &LoginAttempt, now: Millis) -> u64 {
        self.users.wait_millis(&attempt.user, now).max(self.addresses.wait_millis(&attempt.network, now))
    }

    fn charge(&self, attempt: &LoginAttempt, now: Millis) {
        self.users.charge(attempt.user, now);
        self.addresses.charge(attempt.network, now);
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
    regular: Budgets,
    reserve: Budgets,
    /// Failures by user and address, which decide who may use the reserve.
    newcomers: TokenBuckets<(u64, IpAddr)>,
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
            regular: Budgets::new(),
            reserve: Budgets::new(),
            // A bucket admits one more than its burst.
            newcomers: TokenBuckets::new(NEWCOMER_FAILURES - 1, NEWCOMER_REFILL_MILLIS),
            users_at_addresses: TokenBuckets::new(USER_AT_ADDRESS_BURST, REFILL_MILLIS),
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

    /// Returns whether the address has used this password before and may skip the throttle.
    /// For existing users only, so that made-up names cannot evict the budgets.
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
        let mut wait = self.regular.wait_millis(attempt, now);
        if self.is_newcomer(attempt, now) {
            wait = wait.min(self.reserve.wait_millis(attempt, now));
        }
        (wait > 0).then(|| Duration::from_millis(wait))
    }

    fn is_newcomer(&self, attempt: &LoginAttempt, now: Millis) -> bool {
        self.newcomers.wait_millis(&(attempt.user, attempt.network), now) == 0
    }

    /// Counts a verification that did not succeed.
    pub(crate) fn charge(&self, attempt: &LoginAttempt, now: Millis) {
        let used_reserve = self.regular.wait_millis(attempt, now) > 0 && self.is_newcomer(attempt, now);
        if used_reserve { &self.reserve } else { &self.regular }.charge(attempt, now);
        self.newcomers.charge((attempt.user, attempt.network), now);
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

    /// Tries a wrong password, and returns whether it was verified.
    fn guess(throttle: &LoginThrottle, name: &str, host: u8, now: Millis) -> bool {
        let attempt = attempt(throttle, name, 0, host);
        let is_admitted = throttle.retry_after(&attempt, now).is_none();
        if is_admitted {
            throttle.charge(&attempt, now);
        }
        is_admitted
    }

    #[test]
    fn guesses_for_one_name_do_not_throttle_other_names_or_addresses() {
        let throttle = LoginThrottle::new();
        let wait = |name, host, now| throttle.retry_after(&attempt(&throttle, name, 0, host), now);
        assert!((0..=ADDRESS_BURST).all(|_| guess(&throttle, "dana", 1, NOW)));
        assert_eq!(wait("dana", 1, NOW), Some(Duration::from_millis(REFILL_MILLIS)));
        assert_eq!(wait("dana", 1, NOW + Millis(REFILL_MILLIS)), None);
        for now in (0..36_000).map(|tenths| NOW + Millis(100 * tenths)) {
            for host in 1..=40 {
                guess(&throttle, "dana", host, now);
            }
            if now > NOW + Millis::from_secs(600) && now.0.is_multiple_of(60_000) {
                assert_eq!((wait("lee", 1, now), wait("dana", 99, now)), (None, None));
            }
        }
    }

    #[test]
    fn the_reserves_at_most_double_the_guesses_of_an_address_or_for_a_user() {
        let throttle = LoginThrottle::new();
        let names = (0..1_000).filter(|name| guess(&throttle, &name.to_string(), 1, NOW));
        assert_eq!(names.count() as u64, 2 * (ADDRESS_BURST + 1));
        let hosts = (2..=255).filter(|host| guess(&throttle, "dana", *host, NOW));
        assert_eq!(hosts.count() as u64, 2 * (USER_BURST + 1));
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
