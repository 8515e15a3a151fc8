//! The result of a login.

use crate::accounts::UserEntry;
use muster_core::Millis;
use muster_core::access::{Account, Credential, Identity, Login, Provider};
use muster_protocols::access::AccessDenied;
use std::sync::Arc;

/// Maximum number of groups that a message lists.
const MAX_LISTED_GROUPS: usize = 20;

/// Someone who has logged in, and may get a token.
#[derive(Clone)]
pub(crate) enum Subject {
    Local(Arc<UserEntry>),
    External(Arc<Identity>, Arc<Account>),
}

impl Subject {
    pub(crate) fn account(&self) -> &Arc<Account> {
        match self {
            Self::Local(entry) => &entry.account,
            Self::External(_, account) => account,
        }
    }

    pub(crate) fn login(&self, expires: Option<Millis>) -> Arc<Login> {
        match self {
            Self::Local(entry) => entry.login(expires),
            Self::External(identity, _) => {
                Arc::new(Login { credential: Credential::Provider(identity.clone()), expires })
            }
        }
    }
}

/// Why a login failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    #[error(transparent)]
    Denied(#[from] AccessDenied),
    #[error(
        "{account} has no role in Muster. An administrator can assign one with \
         `muster access role assign ROLE {}-group:GROUP`. Groups received: {}{}",
        provider.as_str(),
        list_groups(groups),
        ambiguity.as_ref().map(|text| format!(". Note that {text}")).unwrap_or_default()
    )]
    NoRole { provider: Provider, account: String, groups: Vec<String>, ambiguity: Option<String> },
    #[error(
        "{0} is in too many groups that have a role to fit them in a token. Assign the roles to fewer groups"
    )]
    TooManyGroups(String),
}

impl LoginError {
    /// Returns the denial of a request that carries the password.
    pub(crate) const fn denial(&self) -> AccessDenied {
        match self {
            Self::Denied(denied) => *denied,
            Self::NoRole { .. } | Self::TooManyGroups(_) => AccessDenied::Forbidden,
        }
    }
}

/// Lists the first groups for a message.
pub(crate) fn list_groups(groups: &[String]) -> String {
    match groups.split_at_checked(MAX_LISTED_GROUPS) {
        _ if groups.is_empty() => "none".into(),
        Some((listed, rest @ [_, ..])) => format!("{} and {} more", listed.join(", "), rest.len()),
        _ => groups.join(", "),
    }
}

/// Explains that these names of groups grant nothing. Returns `None` if there are none.
pub(crate) fn describe_ambiguous(provider: Provider, names: &[String]) -> Option<String> {
    let rows: Vec<_> = names.iter().filter_map(|name| provider.group(name)).collect();
    let full_name = if provider == Provider::Ldap { "DN" } else { "full path" };
    (!rows.is_empty()).then(|| {
        format!("names of several groups grant nothing: {}. Use the group's {full_name}", list_groups(&rows))
    })
}
