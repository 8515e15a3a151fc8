//! Rules that disable every instance of a host until an operator ends them.
//!
//! Unlike the drain of an instance, such a rule does not depend on a process. So it outlasts a reboot, and
//! covers the instances that register later.

use crate::base::hash::HashMap;
use crate::base::time::Millis;
use crate::base::wildcard::WildcardPattern;
use core::net::Ipv6Addr;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// Maximum number of host drains.
pub const MAX_HOST_DRAINS: usize = 10_000;

/// A rule that disables the instances of a host in some namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct HostDrain {
    /// An IP address, or a host name in lower case.
    pub host: String,
    /// A namespace id, in which `*` is a wildcard.
    pub namespace: String,
    /// When it began, in milliseconds since the Unix epoch.
    #[schemars(with = "u64")]
    pub since: Millis,
    /// The user or key that began it, if there was a login.
    pub user: Option<String>,
}

/// Returns the one spelling of a host: `DB-1` is `db-1`, and `fd00:0::1` is `fd00::1`.
pub fn canonical_host(host: &str) -> Cow<'_, str> {
    if host.contains(':')
        && let Ok(address) = host.parse::<Ipv6Addr>()
    {
        return address.to_string().into();
    }
    if host.bytes().any(|byte| byte.is_ascii_uppercase()) {
        host.to_ascii_lowercase().into()
    } else {
        host.into()
    }
}

impl HostDrain {
    /// Returns the key of its row.
    pub fn id(&self) -> String {
        self.to_string()
    }

    /// Returns whether it applies in a namespace.
    pub fn covers_namespace(&self, id: &str) -> bool {
        WildcardPattern::wildcard(&self.namespace).matches(id)
    }
}

/// Writes `host 10.0.0.5 in namespace prod`.
impl fmt::Display for HostDrain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host {} in namespace {}", self.host, self.namespace)
    }
}

/// All host drains, by host. Cheap to ask if there are none.
#[derive(Clone, Debug, Default)]
pub struct HostDrains(HashMap<String, Vec<(WildcardPattern, HostDrain)>>);

impl HostDrains {
    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns all of them, unordered.
    pub fn iter(&self) -> impl Iterator<Item = &HostDrain> {
        self.0.values().flatten().map(|(_, drain)| drain)
    }

    /// Returns those of a host in any spelling.
    pub fn of_host(&self, host: &str) -> impl Iterator<Item = &HostDrain> {
        self.0.get(&*canonical_host(host)).into_iter().flatten().map(|(_, drain)| drain)
    }

    /// Returns one that disables the instances of `host` in a namespace.
    pub fn covering(&self, namespace: &str, host: &str) -> Option<&HostDrain> {
        if self.is_empty() {
            return None;
        }
        let all = self.0.get(&*canonical_host(host))?;
        all.iter().find(|(pattern, _)| pattern.matches(namespace)).map(|(_, drain)| drain)
    }

    pub(crate) fn insert(&mut self, drain: HostDrain) {
        let all = self.0.entry(drain.host.clone()).or_default();
        all.retain(|(_, known)| known.namespace != drain.namespace);
        all.push((WildcardPattern::wildcard(&drain.namespace), drain));
    }

    /// Removes and returns the one with this [`HostDrain::id`].
    pub(crate) fn remove(&mut self, id: &str) -> Option<HostDrain> {
        let drain = self.iter().find(|drain| id.contains(&drain.host) && drain.id() == id)?.clone();
        let all = self.0.get_mut(&drain.host)?;
        all.retain(|(_, known)| known.namespace != drain.namespace);
        if all.is_empty() {
            self.0.remove(&drain.host);
        }
        Some(drain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_covers_every_spelling_of_its_host_in_its_namespaces() {
        let drain = |host: &str, namespace: &str| HostDrain {
            host: host.into(),
            namespace: namespace.into(),
            since: Millis(1),
            user: None,
        };
        let mut all = HostDrains::default();
        for (host, namespace) in [("db-1", "team-*"), ("db-1", "prod"), ("fd00::1", "*")] {
            all.insert(drain(host, namespace));
        }
        assert_eq!(all.remove(&drain("db-1", "prod").id()), Some(drain("db-1", "prod")));
        for (namespace, host, is_covered) in [
            ("team-a", "DB-1", true),
            ("prod", "db-1", false),
            ("team-a", "db-10", false),
            ("prod", "FD00:0::1", true),
        ] {
            assert_eq!(all.covering(namespace, host).is_some(), is_covered, "{namespace} {host}");
        }
    }
}
