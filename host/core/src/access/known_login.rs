//! Who has logged in at a provider, and which of those logins a name refers to.

use super::provider::{Provider, without_domain};
use crate::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Stands for all logins of one person under one name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownLogin {
    /// The result of [`Provider::account`].
    pub account: String,
    /// The provider's identifier of the person.
    pub id: String,
    /// The person's other names in the directory, in lower case.
    pub aliases: BTreeSet<String>,
    /// When the provider was asked, since the Unix epoch.
    pub at: Millis,
    /// When the last of the tokens will have expired.
    pub until: Millis,
}

impl KnownLogin {
    /// `name` is in lower case. A domain counts only if both names have one.
    fn is_named(&self, name: &str) -> bool {
        let own = Provider::of_account(&self.account).map(|(_, own)| own.to_lowercase());
        let matches =
            |own: &String| own == name || without_domain(own) == name || own == without_domain(name);
        self.id.to_lowercase() == name || own.iter().chain(&self.aliases).any(matches)
    }
}

/// Selects the logins of the person with this name or identifier, at either provider and under any name.
pub fn logins_of(mut known: Vec<KnownLogin>, name: &str) -> Vec<KnownLogin> {
    let name = Provider::of_account(name).map_or(name, |(_, name)| name).to_lowercase();
    let ids: BTreeSet<_> =
        known.iter().filter(|login| login.is_named(&name)).map(|login| login.id.clone()).collect();
    known.retain(|login| ids.contains(&login.id));
    known
}
