//! Decides when an OIDC provider is asked again about the people who have logged in there.
//!
//! Each person has one grant: the refresh token of their latest login. Only the leader redeems it, because a
//! provider may replace the token at each use, and revoke it if an older one is used again.

use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Time between two checks of a person. Two of them and a change of the leader fit in ten minutes.
const CHECK_INTERVAL: Millis = Millis::from_secs(240);
/// Time until a failed check is repeated, and the shortest time between two checks.
const RETRY_INTERVAL: Millis = Millis::from_secs(30);
/// Time that the member which has handled a login gets to store its grant.
const STORAGE_GRACE: Millis = Millis::from_secs(300);
/// Maximum number of people whose grants wait to be stored.
const MAX_UNSAVED: usize = 10_000;

/// A person's refresh token. Of those with the same `id`, the greatest is the current one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RefreshGrant {
    /// The provider's identifier of the person.
    pub id: String,
    /// The date of the login.
    pub at: Millis,
    /// When the provider last accepted the person.
    pub renewed: Millis,
    /// The person's account at the login.
    pub account: String,
    /// When the last of the person's logins expires.
    pub until: Millis,
    /// When the token expires, if the provider has said so.
    pub expires: Option<Millis>,
    /// The token, encrypted.
    pub sealed: String,
}

impl RefreshGrant {
    fn due(&self) -> Millis {
        let half_life = self.expires.map(|expires| Millis(expires.since(self.renewed).0 / 2));
        self.renewed + half_life.unwrap_or(CHECK_INTERVAL).clamp(RETRY_INTERVAL, CHECK_INTERVAL)
    }
}

/// The grants that a member knows.
#[derive(Debug, Default)]
pub struct RefreshGrants {
    stored: BTreeSet<RefreshGrant>,
    /// Those that this member has yet to store, by identifier.
    unsaved: BTreeMap<String, RefreshGrant>,
    /// When the check of a person may be repeated, by identifier.
    postponed: BTreeMap<String, Millis>,
}

impl RefreshGrants {
    /// Follows a stored row.
    pub fn follow_row(&mut self, row: RefreshGrant, is_present: bool) {
        if is_present {
            self.stored.insert(row);
        } else {
            self.stored.remove(&row);
        }
    }

    /// Adds the grant of a login or a renewal, unless a later one of the person waits to be stored.
    pub fn add(&mut self, grant: RefreshGrant) {
        let is_new = match self.unsaved.get(&grant.id) {
            Some(known) => *known < grant,
            None => self.unsaved.len() < MAX_UNSAVED,
        };
        if is_new {
            self.unsaved.insert(grant.id.clone(), grant);
        }
    }

    /// Returns the grants that wait to be stored.
    pub fn unsaved(&self) -> Vec<RefreshGrant> {
        self.unsaved.values().cloned().collect()
    }

    /// Records that a grant is stored.
    pub fn mark_saved(&mut self, grant: RefreshGrant) {
        if self.unsaved.get(&grant.id) == Some(&grant) {
            self.unsaved.remove(&grant.id);
        }
        self.stored.insert(grant);
    }

    /// Returns the rows that `grant` replaces, and then those that had expired at `date`.
    pub fn obsolete<'a>(
        &'a self,
        grant: &'a RefreshGrant,
        date: Millis,
    ) -> impl Iterator<Item = &'a RefreshGrant> {
        let first = RefreshGrant { id: grant.id.clone(), ..RefreshGrant::default() };
        let expired = self.stored.iter().filter(move |row| row.until <= date && row.id != grant.id);
        self.stored.range(first..grant.clone()).chain(expired)
    }

    /// Returns whether no later grant of the same person is known.
    pub fn is_current(&self, grant: &RefreshGrant) -> bool {
        let mut later = self.stored.range(grant..).take(2).chain(self.unsaved.get(&grant.id));
        !later.any(|other| other.id == grant.id && other > grant)
    }

    /// Returns whether the refresh token of the login of `id` at the date `at` is lost, so that the login
    /// cannot be checked. That happens if the login is later than a restored backup, or if its member had no
    /// quorum and has restarted. The grant of a later login serves as well, while it is checked.
    pub fn is_lost(&self, id: &str, at: Millis, date: Millis) -> bool {
        let first = RefreshGrant { id: id.to_owned(), at, ..RefreshGrant::default() };
        let stored = self.stored.range(first..).take_while(|grant| grant.id == id);
        let current = stored.chain(self.unsaved.get(id)).max();
        date >= at + STORAGE_GRACE && current.is_none_or(|grant| grant.at < at || grant.until <= date)
    }

    /// Returns the current grants that are due, and postpones them in case their check fails.
    pub fn take_due(&mut self, date: Millis) -> Vec<RefreshGrant> {
        self.postponed.retain(|_, until| date < *until);
        let mut current = BTreeMap::<&str, &RefreshGrant>::new();
        for grant in self.stored.iter().chain(self.unsaved.values()) {
            current.entry(&grant.id).and_modify(|known| *known = grant.max(*known)).or_insert(grant);
        }
        let is_due = |grant: &&RefreshGrant| {
            (grant.due()..grant.until).contains(&date) && !self.postponed.contains_key(&grant.id)
        };
        let due: Vec<_> = current.into_values().filter(is_due).cloned().collect();
        self.postponed.extend(due.iter().map(|grant| (grant.id.clone(), date + RETRY_INTERVAL)));
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(at: u64, renewed: u64) -> RefreshGrant {
        let [at, renewed, until] = [at, renewed, 18_000].map(Millis::from_secs);
        RefreshGrant { id: "dana".into(), at, renewed, until, ..RefreshGrant::default() }
    }

    #[test]
    fn the_grant_of_the_latest_login_is_checked_until_it_ends() {
        let mut grants = RefreshGrants::default();
        // The leader has renewed the older one during the second login.
        grants.follow_row(grant(0, 101), true);
        grants.add(grant(100, 100));
        assert_eq!(Vec::from_iter(grants.obsolete(&grant(100, 100), Millis(0))), [&grant(0, 101)]);
        let mut is_due = |seconds| grants.take_due(Millis::from_secs(seconds)) == [grant(100, 100)];
        assert_eq!([339, 340, 369, 370, 18_000].map(&mut is_due), [false, true, false, true, false]);
    }

    #[test]
    fn a_login_needs_its_own_grant_or_a_later_one_after_five_minutes() {
        let mut grants = RefreshGrants::default();
        grants.follow_row(grant(100, 100), true);
        let is_lost = |id, at, date| grants.is_lost(id, Millis::from_secs(at), Millis::from_secs(date));
        assert!(!is_lost("dana", 100, 1_000), "its own grant");
        assert!(!is_lost("dana", 50, 1_000), "the grant of a later login");
        assert!(!is_lost("dana", 200, 499), "its member may still store the grant");
        assert!(is_lost("dana", 200, 500), "only the grant of an earlier login");
        assert!(is_lost("dana", 50, 18_000), "the later login has expired first");
        assert!(is_lost("anna", 100, 1_000), "only the grant of another person");
    }

    #[test]
    fn a_short_lived_token_is_renewed_after_half_of_its_lifetime() {
        let short = RefreshGrant { expires: Some(Millis::from_secs(120)), ..grant(0, 0) };
        assert_eq!(short.due(), Millis::from_secs(60));
    }
}
