//! Egress policy: the hosts besides its target that a health check may reach. The manifest must request them
//! and the operator must allow them.
//!
//! No I/O happens here. The policy is evaluated on the exact address and port dialled next, so DNS rebinding
//! has no effect.

pub(crate) use muster_core::base::host_rule::HostRule;
use std::{collections::BTreeSet, net::IpAddr};

/// Hosts that one plugin may reach besides its target. If either list is empty, all are denied.
#[derive(Clone, Debug, Default)]
pub(crate) struct EgressPolicy {
    /// Requested by the manifest.
    pub(crate) requested: Vec<HostRule>,
    /// Currently granted by the operator.
    pub(crate) granted: GrantedHosts,
}

/// The side that lacks a matching rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingRule {
    /// The manifest.
    Manifest,
    /// The operator's settings.
    Operator,
}

impl EgressPolicy {
    /// Checks whether `address` may be dialled. `name` is the host name that resolved to it, if any.
    pub(crate) fn allows(&self, name: Option<&str>, address: IpAddr, port: u16) -> Result<(), MissingRule> {
        let address = address.to_canonical();
        let any = |rules: &[HostRule]| rules.iter().any(|rule| rule.matches(name, address, port));
        match (any(&self.requested), any(&self.granted.current())) {
            (false, _) => Err(MissingRule::Manifest),
            (true, false) => Err(MissingRule::Operator),
            (true, true) => Ok(()),
        }
    }

    /// Returns the `hosts` line that would allow the address, including the existing rules.
    pub(crate) fn hint_line(
        &self,
        missing: MissingRule,
        name: Option<&str>,
        address: IpAddr,
        port: u16,
    ) -> String {
        let address = address.to_canonical();
        let granted = self.granted.current();
        let existing = match missing {
            MissingRule::Manifest => &self.requested,
            MissingRule::Operator => &*granted,
        };
        let new = HostRule::allowing(name, address, port);
        let all: BTreeSet<String> = existing.iter().chain([&new]).map(|rule| format!("\"{rule}\"")).collect();
        format!("hosts = [{}]", all.into_iter().collect::<Vec<_>>().join(", "))
    }
}

mod granted;

pub(crate) use granted::{GrantedHosts, HostGrants};

#[cfg(test)]
mod tests;
