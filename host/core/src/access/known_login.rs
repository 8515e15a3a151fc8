//! Who has logged in at a provider, and which of those logins a name refers to.

use super::provider::{Provider, without_domain};
use crate::base::time::Millis;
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
    fn provider(&self) -> Option<Provider> {
        Provider::of_account(&self.account).map(|(provider, _)| provider)
    }

    /// Returns the person's names, without the provider and in lower case.
    pub fn names(&self) -> impl Iterator<Item = String> {
        let own = Provider::of_account(&self.account).map(|(_, own)| own.to_lowercase());
        own.into_iter().chain(self.aliases.iter().cloned())
    }

    /// `name` is in lower case. A domain counts only if both names have one.
    fn resembles(&self, name: &str) -> bool {
        self.id.to_lowercase() == name
            || self
                .names()
                .any(|own| own == name || without_domain(&own) == name || own == without_domain(name))
    }
}

/// Selects the logins of the person with this name or identifier, at either provider and under any name.
///
/// At one provider, the identifier tells people apart. Only their names connect the two providers.
pub fn logins_of(known: &[KnownLogin], name: &str) -> Vec<KnownLogin> {
    let (provider, name) =
        Provider::of_account(name).map_or((None, name), |(provider, name)| (Some(provider), name));
    let name = name.to_lowercase();
    let people = |is_selected: &dyn Fn(&KnownLogin) -> bool| {
        let ids: BTreeSet<_> =
            known.iter().filter(|login| is_selected(login)).map(|login| &login.id).collect();
        known.iter().filter(|login| ids.contains(&login.id)).collect::<Vec<_>>()
    };
    let mut named = people(&|login| {
        login.provider() == provider
            && (login.id.to_lowercase() == name || login.names().any(|own| own == name))
    });
    if named.is_empty() {
        named = people(&|login| login.resembles(&name));
    }
    let is_own = |login: &KnownLogin, own: &KnownLogin| {
        login.id == own.id
            || (login.provider() != own.provider() && own.names().any(|name| login.resembles(&name)))
    };
    people(&|login| named.iter().any(|own| is_own(login, own))).into_iter().cloned().collect()
}

/// Returns whether `name` is `account`, or finds it as that of a provider, whose logins may have expired.
pub fn is_actor(account: &str, name: &str) -> bool {
    let login = || KnownLogin { account: account.into(), id: account.into(), ..KnownLogin::default() };
    account == name
        || (super::Provider::of_account(account).is_some() && !logins_of(&[login()], name).is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_found_without_provider_or_domain() {
        assert!(is_actor("ldap:dana", "Dana") && is_actor("oidc:dana@a.example", "ldap:dana"));
        assert!(!is_actor("oidc:dana@a.example", "dana@b.example") && !is_actor("key:dana", "dana"));
    }

    #[test]
    fn a_person_is_found_at_both_providers_but_no_namesake_is() {
        let known = [
            ("oidc:jsmith", "o1", None),
            ("ldap:e10442", "l1", Some("jsmith")),
            ("oidc:lee", "o2", None),
            ("ldap:lee", "l2", None),
            ("ldap:park", "l2", None),
            ("oidc:kim", "o3", None),
            ("oidc:kim@partner.example", "o4", None),
        ]
        .map(|(account, id, alias)| KnownLogin {
            account: account.into(),
            id: id.into(),
            aliases: alias.into_iter().map(String::from).collect(),
            ..KnownLogin::default()
        });
        for (name, expected) in [
            ("oidc:o1", "o1 l1"),
            ("ldap:E10442", "o1 l1"),
            ("oidc:park", "o2 l2 l2"),
            ("oidc:kim@partner.example", "o4"),
            ("oidc:kim", "o3"),
            ("kim", "o3 o4"),
            ("oidc:nobody", ""),
        ] {
            let ids: Vec<_> = logins_of(&known, name).into_iter().map(|login| login.id).collect();
            assert_eq!(ids.join(" "), expected, "{name}");
        }
    }
}
