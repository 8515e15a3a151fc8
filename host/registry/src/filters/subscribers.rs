//! Subscriber attributes that filters can read, including the labels of their networks.

use super::PushFilters;
use ipnet::IpNet;
use muster_core::persist::Labels;
use muster_wasm::FilterSubscriber;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The client that a list is sent to.
#[derive(Clone, Copy, Debug)]
pub struct SubscriberInfo<'a> {
    /// IP address, as reported by the client or taken from its connection.
    pub ip: &'a str,
    /// Application name; may be empty.
    pub app: &'a str,
    /// User agent; may be empty.
    pub agent: &'a str,
}

/// The labels that filters see for subscribers in a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelledNetwork {
    /// The subscribers' network.
    pub cidr: IpNet,
    /// Their labels.
    pub labels: BTreeMap<String, String>,
    /// Whether the labels are replicated to all members, rather than from this node's settings.
    pub is_cluster_wide: bool,
}

/// A subscriber and the clusters it requested.
#[derive(Clone)]
pub(super) struct ListRecipient {
    pub(super) clusters: String,
    pub(super) subscriber: FilterSubscriber,
}

impl PushFilters {
    /// Replaces the cluster-wide labels, which take precedence over local ones. Returns whether anything
    /// changed.
    pub(super) fn set_cluster_labels(&self, cluster_wide: &Labels) -> bool {
        // Networks that this release cannot parse are ignored.
        let cluster_wide = cluster_wide.iter().filter_map(|(cidr, labels)| {
            Some(LabelledNetwork { cidr: cidr.parse().ok()?, labels: labels.clone(), is_cluster_wide: true })
        });
        let mut networks: Vec<_> = cluster_wide.chain(self.0.local_networks.iter().cloned()).collect();
        networks.sort_by_key(|network| std::cmp::Reverse(network.cidr.prefix_len()));
        let has_changed = **self.0.networks.load() != networks;
        self.0.networks.store(Arc::new(networks));
        has_changed
    }

    /// Returns the labelled networks, longest prefix first. The first one that contains an address applies.
    pub fn networks(&self) -> Arc<Vec<LabelledNetwork>> {
        self.0.networks.load_full()
    }

    /// Collects the attributes that filters may read. Labels come only from operators: a client cannot choose
    /// its own.
    pub(super) fn recipient(&self, clusters: &str, client: &SubscriberInfo<'_>) -> ListRecipient {
        let labels = self.network(client.ip).map(|network| network.labels);
        let subscriber = FilterSubscriber {
            address: client.ip.to_owned(),
            app: client.app.to_owned(),
            agent: client.agent.to_owned(),
            labels: labels.unwrap_or_default(),
        };
        ListRecipient { clusters: clusters.to_owned(), subscriber }
    }

    /// Returns the most specific labelled network that contains `ip`.
    pub(super) fn network(&self, ip: &str) -> Option<LabelledNetwork> {
        let ip = ip.parse::<IpAddr>().ok()?.to_canonical();
        self.0.networks.load().iter().find(|network| network.cidr.contains(&ip)).cloned()
    }
}
