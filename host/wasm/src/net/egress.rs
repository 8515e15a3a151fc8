//! What a health check may reach beyond its target: places that its manifest asks for and that the operator allows.
//!
//! Only decides; nothing is looked up or opened here. What is judged is always an address and a port, the very ones
//! that are dialled next, so what a name stands for by then is of no importance.

pub(crate) use muster_core::host_rule::HostRule;
use std::{collections::BTreeSet, net::IpAddr};

/// What one plugin may reach beyond its target. Empty on one side means nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Beyond {
    /// by its manifest
    pub(crate) requested: Vec<HostRule>,
    /// by the operator, at this moment
    pub(crate) granted: Granted,
}

/// Which of the two lacks a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lacking {
    /// the manifest
    Request,
    /// the operator's settings
    Grant,
}

impl Beyond {
    /// Whether `address` may be dialled. `name` is what was looked up to find it, if anything was.
    pub(crate) fn allows(&self, name: Option<&str>, address: IpAddr, port: u16) -> Result<(), Lacking> {
        let address = address.to_canonical();
        let any = |rules: &[HostRule]| rules.iter().any(|rule| rule.matches(name, address, port));
        match (any(&self.requested), any(&self.granted.now())) {
            (false, _) => Err(Lacking::Request),
            (true, false) => Err(Lacking::Grant),
            (true, true) => Ok(()),
        }
    }

    /// The line that would allow it, with all that is allowed already.
    pub(crate) fn line(&self, lacking: Lacking, name: Option<&str>, address: IpAddr, port: u16) -> String {
        let address = address.to_canonical();
        let granted = self.granted.now();
        let there = match lacking {
            Lacking::Request => &self.requested,
            Lacking::Grant => &*granted,
        };
        let new = HostRule::allowing(name, address, port);
        let all: BTreeSet<String> = there.iter().chain([&new]).map(|rule| format!("\"{rule}\"")).collect();
        format!("hosts = [{}]", all.into_iter().collect::<Vec<_>>().join(", "))
    }
}

mod granted;

pub(crate) use granted::{Granted, Operator};

#[cfg(test)]
mod tests;
