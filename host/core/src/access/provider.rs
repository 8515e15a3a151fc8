//! Names of the people and groups that an identity provider vouches for.
//!
//! Each kind of name has its own prefix, and the names of local users contain no colon. So no name at a
//! provider can be taken for a local user, an API key, a group, or a person at the other provider.

use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// Maximum length of a person's name. With its prefix it fits the author of a configuration.
const MAX_PERSON_CHARS: usize = 120;
/// Maximum length of a group's name. Source: Active Directory's `sAMAccountName`, Entra's display names.
pub const MAX_GROUP_CHARS: usize = 256;

/// An external source of identities.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    /// An OpenID Connect provider.
    Oidc,
    /// An LDAP directory.
    Ldap,
}

impl Provider {
    const ALL: [Self; 2] = [Self::Oidc, Self::Ldap];

    /// Returns the name in settings, commands and prefixes.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Oidc => "oidc",
            Self::Ldap => "ldap",
        }
    }

    /// Returns the account of the person `name`, such as `oidc:dana`, or `None` if the name is invalid.
    pub fn account(self, name: &str) -> Option<String> {
        is_valid(name, MAX_PERSON_CHARS).then(|| format!("{}:{name}", self.as_str()))
    }

    /// Returns the name under which a group has roles, such as `oidc-group:dev`, or `None` if the
    /// name is invalid.
    pub fn group(self, name: &str) -> Option<String> {
        is_valid(name, MAX_GROUP_CHARS).then(|| format!("{}-group:{name}", self.as_str()))
    }

    /// Splits the result of [`Provider::account`].
    pub fn of_account(account: &str) -> Option<(Self, &str)> {
        Self::split(account, ":")
    }

    /// Returns whether `account` is that of a person at this provider.
    pub fn has_account(self, account: &str) -> bool {
        Self::of_account(account).is_some_and(|(provider, _)| provider == self)
    }

    /// Splits the result of [`Provider::group`].
    pub fn of_group(group: &str) -> Option<(Self, &str)> {
        Self::split(group, "-group:")
    }

    fn split<'n>(name: &'n str, separator: &str) -> Option<(Self, &'n str)> {
        let rest = |provider: Self| name.strip_prefix(provider.as_str())?.strip_prefix(separator);
        Self::ALL.into_iter().find_map(|provider| Some((provider, rest(provider)?)))
    }
}

fn is_valid(name: &str, max_chars: usize) -> bool {
    (1..=max_chars).contains(&name.chars().count()) && name.trim() == name && !name.contains(char::is_control)
}

/// Returns whether a user row is that of a provider's group. It has roles, but no password and no logins.
pub fn is_group(name: &str) -> bool {
    Provider::of_group(name).is_some()
}

/// Returns whether the names of two accounts are taken for one person's: `dana`, `oidc:dana@corp.example` and
/// `ldap:Dana` are. Local users are distinct from each other.
pub fn is_same_person(one: &str, other: &str) -> bool {
    let person = |account| Provider::of_account(account).map(|(_, name)| name);
    let plain = |name: &str| without_domain(name).to_lowercase();
    match (person(one), person(other)) {
        (None, None) => one == other,
        (first, second) => plain(first.unwrap_or(one)) == plain(second.unwrap_or(other)),
    }
}

/// Returns `dana` for `dana@corp.example` and for `CORP\dana`.
pub(super) fn without_domain(name: &str) -> &str {
    let name = name.rsplit_once('\\').map_or(name, |(_, name)| name);
    name.split_once('@').map(|(name, _)| name).filter(|name| !name.is_empty()).unwrap_or(name)
}

/// Returns `account` with the person's identifier in place of the name.
pub fn account_by_id(account: &str, id: &str) -> Option<String> {
    Provider::of_account(account)?.0.account(id)
}

/// A person who has logged in at a provider. It is carried by tokens, and never stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Identity {
    /// The result of [`Provider::account`].
    pub account: String,
    /// The provider's identifier, which a rename does not change. Tokens of release 0.4.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Other names in the directory, and those under which the person has logged in before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The user rows whose roles the person has: groups, and the user that Nacos had for an LDAP login.
    pub groups: Vec<String>,
    /// When the provider was asked, since the Unix epoch.
    pub verified: Millis,
    /// Whether the provider issued a refresh token with this login, so that the login must be checked.
    #[serde(default, rename = "rt", skip_serializing_if = "std::ops::Not::not")]
    pub has_refresh_token: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_at_a_provider_is_of_another_kind() {
        for name in ["dana", "-group:dev", "oidc-group:dev", "ldap:dana", "key:ci", "Domain Admins"] {
            for provider in Provider::ALL {
                let (account, group) = (provider.account(name).unwrap(), provider.group(name).unwrap());
                assert_eq!(Provider::of_account(&account), Some((provider, name)));
                assert_eq!(Provider::of_group(&group), Some((provider, name)));
                assert!(!is_group(&account) && Provider::of_account(&group).is_none());
            }
        }
        for name in ["", " dana", "da\nna", &"a".repeat(MAX_PERSON_CHARS + 1)] {
            assert_eq!(Provider::Oidc.account(name), None, "{name:?}");
        }
    }

    #[test]
    fn accounts_of_one_name_are_one_person() {
        for (one, other, expected) in [
            ("dana", "dana", true),
            ("dana", "oidc:dana", true),
            ("ldap:dana", "oidc:Dana", true),
            ("ldap:dana", "oidc:dana@corp.example", true),
            ("dana@corp.example", r"oidc:CORP\dana", true),
            ("dana", "Dana", false),
            ("oidc:dana", "oidc:lee", false),
            ("key:dana", "oidc:dana", false),
        ] {
            assert_eq!(
                (is_same_person(one, other), is_same_person(other, one)),
                (expected, expected),
                "{one}"
            );
        }
    }
}
