//! The people who have open LDAP logins: their latest groups, and when to ask the directory again.
//!
//! A token, a check by this member and a stored row each say which groups a person had at some date. The
//! latest of them applies to all of the person's logins. It is stored once it differs from an earlier one, so
//! that it outlasts a restart and reaches members that cannot ask the directory.

use super::known_login::KnownLogin;
use super::provider::Identity;
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Interval at which the directory is asked about a person.
const CHECK_INTERVAL: Millis = Millis::from_secs(300);
/// Interval after a check that has failed.
const RETRY_INTERVAL: Millis = Millis::from_secs(30);

/// The groups of a person at one date. Of two with the same `id`, the greater is the later.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Membership {
    /// The directory's identifier of the person.
    pub id: String,
    /// When the directory was asked, since the Unix epoch.
    pub at: Millis,
    /// As in [`Identity::groups`].
    pub groups: Vec<String>,
}

/// A person to ask the directory about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueCheck {
    /// The directory's identifier.
    pub id: String,
    /// The account of one of the person's logins.
    pub account: String,
    /// The person's other names at that login.
    pub aliases: Vec<String>,
    /// The latest groups, if any are known.
    pub groups: Vec<String>,
    /// The earliest date that makes a result supersede those groups.
    earliest: Millis,
}

/// The end of all logins of a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dismissal {
    /// The directory's identifier.
    pub id: String,
    /// The account of one of the logins.
    pub account: String,
    /// The logins up to this date have ended.
    pub at: Millis,
    /// What the directory has said, as the rest of a sentence about the person.
    pub reason: &'static str,
}

/// Something that the other members have yet to learn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnsavedResult {
    /// The logins have ended.
    Dismissal(Dismissal),
    /// The groups have changed, or were never stored.
    Groups(Membership),
}

#[derive(Debug, Default)]
struct WatchedPerson {
    account: String,
    aliases: Vec<String>,
    latest: Option<Membership>,
    /// The date of the latest result that a different one has replaced. The stored row must be later.
    outdated_at: Option<Millis>,
    /// Whether a login is known that has not ended.
    is_logged_in: bool,
    /// When the last of the known logins expires.
    until: Millis,
    /// The date of the last check, or else of the login. `None` makes a check due.
    asked_at: Option<Millis>,
    /// Why the last check has failed.
    failure: Option<String>,
    unsaved_dismissal: Option<Dismissal>,
}

impl WatchedPerson {
    /// Takes a result of any age. Returns whether that changes the groups of a login.
    fn merge(&mut self, result: Membership) -> bool {
        let Some(known) = self.latest.take() else {
            self.latest = Some(result);
            return true;
        };
        let is_later = result > known;
        let (earlier, later) = if is_later { (known, result) } else { (result, known) };
        let differs = earlier.groups != later.groups;
        if differs && earlier.at < later.at {
            self.outdated_at = self.outdated_at.max(Some(earlier.at));
        }
        self.latest = Some(later);
        differs && is_later
    }

    fn is_due(&self, date: Millis) -> bool {
        let interval = if self.failure.is_some() { RETRY_INTERVAL } else { CHECK_INTERVAL };
        // The date may have been set back.
        self.is_logged_in && self.asked_at.is_none_or(|at| at.0.abs_diff(date.0) >= interval.0)
    }

    fn unsaved(&self, stored: Option<&Membership>) -> Option<UnsavedResult> {
        if let Some(dismissal) = &self.unsaved_dismissal {
            return Some(UnsavedResult::Dismissal(dismissal.clone()));
        }
        let latest = self.latest.as_ref()?;
        if stored.is_some_and(|stored| stored.groups == latest.groups && Some(stored.at) > self.outdated_at) {
            return None;
        }
        Some(UnsavedResult::Groups(latest.clone()))
    }
}

/// What one member knows of the people with open LDAP logins. Only the directory can add a person.
#[derive(Debug, Default)]
pub struct OpenLogins {
    /// By identifier.
    people: BTreeMap<String, WatchedPerson>,
    stored: BTreeSet<Membership>,
}

fn rows_of<'s>(stored: &'s BTreeSet<Membership>, id: &'s str) -> impl Iterator<Item = &'s Membership> {
    let first = Membership { id: id.into(), ..Membership::default() };
    stored.range(first..).take_while(move |row| row.id == id)
}

impl OpenLogins {
    fn watch(&mut self, id: &str, verified: Millis, until: Millis) -> &mut WatchedPerson {
        let person = self.people.entry(id.into()).or_insert_with(|| WatchedPerson {
            latest: rows_of(&self.stored, id).last().cloned(),
            asked_at: Some(verified),
            ..WatchedPerson::default()
        });
        person.is_logged_in = true;
        person.until = person.until.max(until);
        person
    }

    /// Watches a person whose recorded logins have not ended, so that an idle token is outdated before its
    /// next use.
    pub fn watch_recorded(&mut self, login: &KnownLogin) {
        let person = self.watch(&login.id, login.at, login.until);
        if person.account.is_empty() {
            person.account.clone_from(&login.account);
            person.aliases = login.aliases.iter().cloned().collect();
        }
    }

    /// Watches the person of a login that is in use, and may be so `until` that date. Returns whether it
    /// changes the groups of the person's other logins.
    pub fn watch_used(&mut self, identity: &Identity, until: Millis) -> bool {
        let Some(id) = &identity.id else { return false };
        let person = self.watch(id, identity.verified, until);
        let is_latest = person.latest.as_ref().is_none_or(|latest| latest.at <= identity.verified);
        if is_latest || person.account.is_empty() {
            person.account.clone_from(&identity.account);
            person.aliases.clone_from(&identity.aliases);
        }
        person.merge(Membership { id: id.clone(), at: identity.verified, groups: identity.groups.clone() })
    }

    /// Returns the present groups of a login.
    pub fn groups_of<'a>(&'a self, identity: &'a Identity) -> &'a [String] {
        let latest = identity.id.as_ref().and_then(|id| self.people.get(id)?.latest.as_ref());
        latest
            .filter(|latest| latest.at > identity.verified)
            .map_or(&identity.groups, |latest| &latest.groups)
    }

    /// Follows a row that was stored.
    pub fn insert_row(&mut self, row: Membership) {
        if let Some(person) = self.people.get_mut(&row.id)
            && person.merge(row.clone())
            && row.groups.is_empty()
        {
            // The member that stored it has ended the logins.
            person.is_logged_in = false;
        }
        self.stored.insert(row);
    }

    /// Follows a row that was removed.
    pub fn remove_row(&mut self, row: &Membership) {
        self.stored.remove(row);
    }

    /// Returns the rows that `added` replaces, and then those from before the date `expired`.
    pub fn obsolete_rows<'a>(
        &'a self,
        added: &'a Membership,
        expired: Millis,
    ) -> impl Iterator<Item = &'a Membership> {
        let replaced = rows_of(&self.stored, &added.id).filter(move |row| *row < added);
        replaced.chain(self.stored.iter().filter(move |row| row.at < expired && row.id != added.id))
    }

    /// Forgets the people whose logins have expired. Returns whether there were any.
    pub fn expire(&mut self, date: Millis) -> bool {
        let before = self.people.len();
        self.people.retain(|id, person| {
            person.until > date || person.unsaved(rows_of(&self.stored, id).last()).is_some()
        });
        self.people.len() < before
    }

    /// Makes every check due, because a further group has a role.
    pub fn check_all_again(&mut self) {
        self.people.values_mut().for_each(|person| person.asked_at = None);
    }

    /// Returns the people to ask the directory about at `date`.
    pub fn due(&self, date: Millis) -> Vec<DueCheck> {
        let due = self.people.iter().filter(|(_, person)| person.is_due(date));
        due.map(|(id, person)| DueCheck {
            id: id.clone(),
            account: person.account.clone(),
            aliases: person.aliases.clone(),
            groups: person.latest.iter().flat_map(|latest| &latest.groups).cloned().collect(),
            earliest: person.latest.as_ref().map_or(Millis(0), |latest| latest.at + Millis(1)),
        })
        .collect()
    }

    /// Records the `groups` that a check has found, which began at the date `asked_at`. Returns whether they
    /// have changed.
    pub fn record_groups(&mut self, check: &DueCheck, asked_at: Millis, groups: Vec<String>) -> bool {
        let Some(person) = self.people.get_mut(&check.id) else { return false };
        person.asked_at = Some(asked_at);
        person.failure = None;
        person.merge(Membership { id: check.id.clone(), at: asked_at.max(check.earliest), groups })
    }

    /// Records that the logins of a person have ended. Only a new login makes a check due again.
    pub fn record_dismissal(&mut self, check: &DueCheck, dismissal: Dismissal) {
        self.record_groups(check, dismissal.at, Vec::new());
        if let Some(person) = self.people.get_mut(&check.id) {
            person.is_logged_in = false;
            person.unsaved_dismissal = Some(dismissal);
        }
    }

    /// Records that the directory gave no clear answer. The person keeps the last result.
    pub fn record_failure(&mut self, check: &DueCheck, asked_at: Millis, failure: String) {
        if let Some(person) = self.people.get_mut(&check.id) {
            person.asked_at = Some(asked_at);
            person.failure = Some(failure);
        }
    }

    /// Returns the accounts whose last check has failed, each with the cause.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        let logged_in = self.people.values().filter(|person| person.is_logged_in);
        logged_in.filter_map(|person| Some((person.account.as_str(), person.failure.as_deref()?)))
    }

    /// Returns what remains to be stored.
    pub fn unsaved(&self) -> Vec<UnsavedResult> {
        let people = self.people.iter();
        people.filter_map(|(id, person)| person.unsaved(rows_of(&self.stored, id).last())).collect()
    }

    /// Records that `dismissal` was stored.
    pub fn mark_saved(&mut self, dismissal: &Dismissal) {
        if let Some(person) = self.people.get_mut(&dismissal.id) {
            person.unsaved_dismissal.take_if(|unsaved| unsaved == dismissal);
        }
    }
}

#[cfg(test)]
mod tests;
