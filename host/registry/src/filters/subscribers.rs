//! What filters know about subscribers, including the labels of their networks.

use super::Filters;
use ipnet::IpNet;
use muster_core::persist::Labels;
use muster_wasm::FilterSubscriber;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Who will be sent a list.
#[derive(Clone, Copy, Debug)]
pub struct Who<'a> {
    /// IP address, as the client says or as its connection shows
    pub ip: &'a str,
    /// application name, may be empty
    pub app: &'a str,
    /// user agent, may be empty
    pub agent: &'a str,
}

/// What filters are told of subscribers in a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// where they are
    pub cidr: IpNet,
    /// what is said of them
    pub labels: BTreeMap<String, String>,
    /// on all members; else the settings of this node say so
    pub is_agreed: bool,
}

/// One who will be sent a list, and the clusters that it wants.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) clusters: String,
    pub(super) subscriber: FilterSubscriber,
}

impl Filters {
    /// Puts these before the labels of the settings. Answers whether anybody has other ones now.
    pub(super) fn labelled(&self, agreed: &Labels) -> bool {
        // A network that this release cannot read labels nobody.
        let agreed = agreed.iter().filter_map(|(cidr, labels)| {
            Some(Network { cidr: cidr.parse().ok()?, labels: labels.clone(), is_agreed: true })
        });
        let mut networks: Vec<_> = agreed.chain(self.0.networks_by_file.iter().cloned()).collect();
        networks.sort_by_key(|network| std::cmp::Reverse(network.cidr.prefix_len()));
        let is_new = **self.0.subscribers.load() != networks;
        self.0.subscribers.store(Arc::new(networks));
        is_new
    }

    /// What filters are told of subscribers, the narrowest network first: of those that an address is in the first one counts.
    pub fn networks(&self) -> Arc<Vec<Network>> {
        self.0.subscribers.load_full()
    }

    /// What filters may know of `who`. The labels come from operators alone: a client cannot choose its own.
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

    /// The narrowest network with labels that `ip` is in.
    pub(super) fn network(&self, ip: &str) -> Option<Network> {
        let ip = ip.parse::<IpAddr>().ok()?.to_canonical();
        self.0.subscribers.load().iter().find(|network| network.cidr.contains(&ip)).cloned()
    }
}
