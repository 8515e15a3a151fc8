//! Rules that move the calls of a scope to the other sites.

use super::MAX_PATTERNS;
use crate::base::scope::{EXCLUSION, Names, Scope};
use crate::base::time::Millis;
use crate::checks::check_binding::{ANY, BindingScope, InvalidScope};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Maximum number of evacuations. Each new list is compared with all.
pub const MAX_EVACUATIONS: usize = 64;

/// The services that an evacuation covers, which also identify it. In names, `*` is a wildcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EvacuationScope {
    /// Namespace id.
    pub namespace: String,
    /// Group.
    #[serde(default = "any")]
    pub group: String,
    /// Bare service names, at most 64. One that starts with `!` excludes.
    pub services: Vec<String>,
}

fn any() -> String {
    ANY.into()
}

/// Why the scope of an evacuation was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEvacuation {
    /// It has no pattern that includes, or too many patterns.
    #[error("services: must have 1 to {MAX_PATTERNS} names, and one that does not start with !")]
    Patterns,
    /// A name is invalid.
    #[error(transparent)]
    Name(#[from] InvalidScope),
}

impl EvacuationScope {
    /// Returns the services that it covers.
    pub fn scope(&self) -> Scope {
        Scope {
            namespace: Names::patterns([&self.namespace]),
            group: Names::patterns([&self.group]),
            service: Names::with_exclusions(&self.services),
            ..Scope::default()
        }
    }

    /// Returns the key of its row, which does not depend on the order of the patterns.
    pub fn id(&self) -> String {
        let (excluded, included): (BTreeSet<_>, BTreeSet<_>) =
            self.services.iter().cloned().partition(|name| name.starts_with(EXCLUSION));
        Self { services: included.into_iter().chain(excluded).collect(), ..self.clone() }.to_string()
    }

    /// Validates a new scope.
    ///
    /// # Errors
    /// Returns the first part that is invalid.
    pub fn validate(&self) -> Result<(), InvalidEvacuation> {
        if self.services.len() > MAX_PATTERNS || self.services.iter().all(|name| name.starts_with(EXCLUSION))
        {
            return Err(InvalidEvacuation::Patterns);
        }
        for name in &self.services {
            let service = name.strip_prefix(EXCLUSION).unwrap_or(name).to_owned();
            BindingScope {
                group: self.group.clone(),
                service,
                ..BindingScope::of_namespace(&self.namespace)
            }
            .validate()?;
        }
        Ok(())
    }
}

/// Omits the default group: `namespace=prod service=pay-*,!pay-ledger`.
impl fmt::Display for EvacuationScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "namespace={}", self.namespace)?;
        if self.group != ANY {
            write!(f, " group={}", self.group)?;
        }
        write!(f, " service={}", self.services.join(","))
    }
}

/// A rule that moves the calls of a scope to the other sites, until it is removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Evacuation {
    /// The services.
    pub scope: EvacuationScope,
    /// When it began, in milliseconds since the Unix epoch.
    #[schemars(with = "u64")]
    pub since: Millis,
    /// The user or key that began it, if there was a login.
    pub user: Option<String>,
}
