//! What filters know about subscribers, including the labels of their networks.

use super::Filters;
use ipnet::IpNet;
use muster_core::persist::Labels;
use muster_wasm::FilterSubscriber;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The client that a list is sent to.
#[derive(Clone, Copy, Debug)]
pub struct Who<'a> {
    /// IP address, as reported by the client or taken from its connection.
    pub ip: &'a str,
    /// Application name; may be empty.
    pub app: &'a str,
    /// User agent; may be empty.
    pub agent: &'a str,
}

/// The labels that filters see for subscribers in a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The subscribers' network.
    pub cidr: IpNet,
    /// Their labels.
    pub labels: BTreeMap<String, String>,
    /// Whether the labels are replicated to all members, rather than from this node's settings.
    pub is_agreed: bool,
}

/// A subscriber and the clusters it requested.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) clusters: String,
    pub(super) subscriber: FilterSubscriber,
}

impl Filters {
    /// Replaces the cluster-wide labels, which take precedence over local ones. Returns whether anything
    /// changed.
    pub(super) fn labelled(&self, agreed: &Labels) -> bool {
        // Networks that this release cannot parse are ignored.
        let agreed = agreed.iter().filter_map(|(cidr, labels)| {
            Some(Network { cidr: cidr.parse().ok()?, labels: labels.clone(), is_agreed: true })
        });
        let mut networks: Vec<_> = agreed.chain(self.0.networks_by_file.iter().cloned()).collect();
        networks.sort_by_key(|network| std::cmp::Reverse(network.cidr.prefix_len()));
        let is_new = **self.0.subscribers.load() != networks;
        self.0.subscribers.store(Arc::new(networks));
        is_new
    }

    /// Returns the labelled networks, longest prefix first. The first one that contains an address applies.
    pub fn networks(&self) -> Arc<Vec<Network>> {
        self.0.subscribers.load_full()
    }

    /// Collects the attributes that filters may read. Labels come only from operators: a client cannot choose
    /// its own.
    pub(super) fn reader(&self, clusters: &str, who: &Who<'_>) -> Reader {
        let labels = self.network(who.ip).map(|network| network.labels);
        let subscriber = FilterSubscriber {
            address: who.ip.to_owned(),
            app: who.app.to_owned(),
            agent: who.agent.to_owned(),
            labels: labels.unwrap_or_default(),
        };
        Reader { clusters: clusters.to_owned(), subscriber }
    }

    /// Returns the most specific labelled network that contains `ip`.
    pub(super) fn network(&self, ip: &str) -> Option<Network> {
        let ip = ip.parse::<IpAddr>().ok()?.to_canonical();
        self.0.subscribers.load().iter().find(|network| network.cidr.contains(&ip)).cloned()
    }
}
