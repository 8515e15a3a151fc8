//! The data sources of the zone, and the resolution of hosts to addresses.

use crate::records::{self, Host};
use crate::selection::Selection;
use muster_core::Listed;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

/// Maximum number of instances that one query visits by following host names within the zone.
const MAX_FOLLOWED_INSTANCES: usize = 16_384;

/// Result of looking up a name.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The name exists, with these instances to serve.
    Found(Arc<Selection>),
    /// Several services have this name.
    Ambiguous,
    /// The name does not exist.
    Missing,
    /// The node cannot tell yet.
    NotKnown,
}

impl Lookup {
    /// Returns the result for a name with these instances.
    pub fn found(instances: Vec<Listed>) -> Self {
        Self::Found(Arc::new(instances.into()))
    }
}

/// The addresses of a host name: none if it does not exist, and `None` if the node cannot tell.
pub type HostAddresses = Option<Arc<[IpAddr]>>;

/// The inputs that change between queries.
pub struct Sources<'a> {
    /// Looks up the lower-case labels below the zone.
    pub find: &'a dyn Fn(&[String]) -> Lookup,
    /// Looks up a lower-case host name outside the zone.
    pub resolve: &'a dyn Fn(&str) -> HostAddresses,
    /// Yields numbers from 0 to 1.
    pub random: &'a mut dyn FnMut() -> f64,
}

impl std::fmt::Debug for Sources<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

/// Finds the addresses of hosts for one query.
pub(crate) struct AddressSearch<'a> {
    find: &'a dyn Fn(&[String]) -> Lookup,
    resolve: &'a dyn Fn(&str) -> HostAddresses,
    domain: &'a str,
    followed: usize,
    /// Whether some host may have addresses that were not found.
    pub(crate) is_incomplete: bool,
}

impl<'a> AddressSearch<'a> {
    pub(crate) const fn new<'s: 'a>(sources: &Sources<'s>, domain: &'a str) -> Self {
        Self { find: sources.find, resolve: sources.resolve, domain, followed: 0, is_incomplete: false }
    }

    /// Returns the sorted addresses of a host. Names in the zone are followed, each once, so a loop adds
    /// nothing.
    pub(crate) fn addresses(&mut self, host: Host<'_>) -> Vec<IpAddr> {
        let (mut found, mut names) = match host {
            Host::Address(ip) => return vec![ip],
            Host::Name(name) => (Vec::new(), vec![name.to_ascii_lowercase()]),
        };
        let mut seen = HashSet::new();
        while let Some(name) = names.pop() {
            if !seen.insert(name.clone()) {
                continue;
            }
            let Some(below) = name.strip_suffix(self.domain).and_then(|rest| rest.strip_suffix('.')) else {
                match (self.resolve)(&name) {
                    Some(addresses) => found.extend(addresses.iter().map(IpAddr::to_canonical)),
                    None => self.is_incomplete = true,
                }
                continue;
            };
            let labels: Vec<String> = below.split('.').map(str::to_owned).collect();
            if let Some(ip) = records::parse_address_name(&labels) {
                found.push(ip);
                continue;
            }
            for host in self.follow(&labels).instances.iter().filter_map(|instance| Host::of(instance)) {
                match host {
                    Host::Address(ip) => found.push(ip),
                    Host::Name(name) => names.push(name.to_ascii_lowercase()),
                }
            }
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    fn follow(&mut self, labels: &[String]) -> Arc<Selection> {
        match (self.followed < MAX_FOLLOWED_INSTANCES).then(|| (self.find)(labels)) {
            Some(Lookup::Found(selection)) => {
                self.followed += selection.instances.len().max(1);
                return selection;
            }
            Some(Lookup::Ambiguous | Lookup::Missing) => {}
            Some(Lookup::NotKnown) | None => self.is_incomplete = true,
        }
        Arc::default()
    }
}
