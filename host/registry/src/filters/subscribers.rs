//! Subscriber attributes that filters can read, including the labels of their connections and networks.

use super::PushFilters;
use arcstr::ArcStr;
use ipnet::IpNet;
use muster_core::persist::Labels;
use muster_protocols::grpc::Connection;
use muster_wasm::FilterSubscriber;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Prefix that SDKs add to the labels that an application configures.
/// Source: Nacos `Constants.APP_CONN_PREFIX`.
const APP_LABEL_PREFIX: &str = "app_";
/// Labels that SDKs set by themselves.
const SDK_LABELS: [&str; 2] = ["AppName", "tls.enable"];

/// The client that a list is sent to.
#[derive(Clone, Copy, Debug, Default)]
pub struct SubscriberInfo<'a> {
    /// IP address, as reported by the client or taken from its connection.
    pub ip: &'a str,
    /// Application name; may be empty.
    pub app: &'a str,
    /// User agent; may be empty.
    pub agent: &'a str,
    /// The labels that it sent when it connected; `None` without a connection.
    pub labels: Option<&'a BTreeMap<ArcStr, ArcStr>>,
}

impl<'a> SubscriberInfo<'a> {
    /// Describes the client of a gRPC connection.
    pub(crate) fn from_connection(connection: &'a Connection) -> Self {
        let setup = connection.setup();
        Self {
            ip: connection.client_ip(),
            app: setup.map_or("", |setup| &setup.app),
            agent: setup.map_or("", |setup| &setup.agent),
            labels: setup.map(|setup| &setup.labels),
        }
    }

    /// Returns the labels of its connection, under the names that the application gave them.
    pub(super) fn connection_labels(&self) -> BTreeMap<String, String> {
        let sent = self.labels.into_iter().flatten().filter(|(name, _)| !SDK_LABELS.contains(&name.as_str()));
        let unprefixed = |name: &ArcStr| name.strip_prefix(APP_LABEL_PREFIX).unwrap_or(name).to_owned();
        sent.map(|(name, value)| (unprefixed(name), value.to_string())).collect()
    }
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
        let local = self.0.local.load();
        let mut networks: Vec<_> = cluster_wide.chain(local.networks.iter().cloned()).collect();
        networks.sort_by_key(|network| std::cmp::Reverse(network.cidr.prefix_len()));
        let has_changed = **self.0.networks.load() != networks;
        self.0.networks.store(Arc::new(networks));
        has_changed
    }

    /// Returns the labelled networks, longest prefix first. The first one that contains an address applies.
    pub fn networks(&self) -> Arc<Vec<LabelledNetwork>> {
        self.0.networks.load_full()
    }

    /// Collects the attributes that filters may read.
    /// A label that an operator gave to the client's network overrides the client's own.
    pub(super) fn recipient(&self, clusters: &str, client: &SubscriberInfo<'_>) -> ListRecipient {
        let mut labels = client.connection_labels();
        labels.extend(self.network(client.ip).into_iter().flat_map(|network| network.labels));
        let subscriber = FilterSubscriber {
            address: client.ip.to_owned(),
            app: client.app.to_owned(),
            agent: client.agent.to_owned(),
            labels,
        };
        ListRecipient { clusters: clusters.to_owned(), subscriber }
    }

    /// Returns the most specific labelled network that contains `ip`.
    pub(super) fn network(&self, ip: &str) -> Option<LabelledNetwork> {
        let ip = ip.parse::<IpAddr>().ok()?.to_canonical();
        self.0.networks.load().iter().find(|network| network.cidr.contains(&ip)).cloned()
    }
}
