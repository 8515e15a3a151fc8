//! Limits on what clients accumulate in the registry, and the usage counted against them.
//!
//! A node checks them when it accepts a request. Stored and replicated data are never rejected, and neither
//! is a request that adds nothing, so lowering a limit breaks no running client.

use crate::base::hash::HashMap;
use crate::base::ids::ClientId;
use arcstr::ArcStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

/// The limits, as set in `[naming]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quotas {
    /// Ephemeral instances of one gRPC connection, in all services.
    pub instances_per_connection: usize,
    /// Ephemeral instances registered from one client address, over HTTP and gRPC.
    pub instances_per_address: usize,
    /// Subscriptions of one gRPC connection.
    pub subscriptions_per_connection: usize,
    /// Subscriptions made from one client address, for UDP and gRPC pushes.
    pub subscriptions_per_address: usize,
    /// Services in one namespace.
    pub services_per_namespace: usize,
    /// Persistent instances in one namespace.
    pub persistent_instances_per_namespace: usize,
    /// Clusters of one service that have stored settings.
    pub clusters_per_service: usize,
    /// Updates of instances that are not registered, in one service. They are stored until they expire.
    pub absent_instances_per_service: usize,
    /// Instances named in one request.
    pub batch_instances: usize,
    /// Length of a selector's JSON, in bytes.
    pub selector_length: usize,
    /// Fuzzy watch patterns of one user in one namespace.
    /// Source: Nacos `nacos.naming.fuzzy.watch.max.pattern.count`.
    pub fuzzy_patterns: usize,
    /// Fuzzy watch patterns on this node.
    pub fuzzy_patterns_per_node: usize,
}

impl Default for Quotas {
    /// Sized for a gateway with 20,000 subscriptions, and for 10,000 clients behind one NAT.
    fn default() -> Self {
        Self {
            instances_per_connection: 100_000,
            instances_per_address: 1_000_000,
            subscriptions_per_connection: 100_000,
            subscriptions_per_address: 2_000_000,
            services_per_namespace: 200_000,
            persistent_instances_per_namespace: 200_000,
            clusters_per_service: 256,
            absent_instances_per_service: 1_000,
            batch_instances: 10_000,
            selector_length: 4_096,
            fuzzy_patterns: 20,
            fuzzy_patterns_per_node: 1_000,
        }
    }
}

/// A request would exceed a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many {subject}: the limit is {limit}. Use fewer, or raise the setting naming.{setting}")]
pub struct QuotaExceeded {
    subject: &'static str,
    setting: &'static str,
    limit: usize,
}

impl QuotaExceeded {
    /// Fails if `needed` is above `limit`.
    pub(in crate::naming) fn check(
        needed: usize,
        limit: usize,
        subject: &'static str,
        setting: &'static str,
    ) -> Result<(), Self> {
        if needed > limit { Err(Self { subject, setting, limit }) } else { Ok(()) }
    }
}

impl Quotas {
    /// Checks the number of instances in one request.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if there are too many.
    pub fn check_batch(&self, instances: usize) -> Result<(), QuotaExceeded> {
        QuotaExceeded::check(
            instances,
            self.batch_instances,
            "instances in one request",
            "max-batch-instances",
        )
    }

    /// Checks the length of a selector.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if it is too long.
    pub fn check_selector(&self, json: &str) -> Result<(), QuotaExceeded> {
        QuotaExceeded::check(json.len(), self.selector_length, "bytes in the selector", "max-selector-length")
    }
}

/// A resource that is counted per connection and address.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) enum QuotaResource {
    Instances,
    Subscriptions,
}

/// The usage of one address or connection.
/// Every publication and subscription points to the one it is charged to.
///
/// The fields are atomic only so that they can be shared: the naming state has one writer at a time.
#[derive(Debug, Default)]
pub(in crate::naming) struct Usage {
    counts: [AtomicUsize; 2],
    /// The usage of a connection's address; `None` for an address.
    address: Option<Arc<Usage>>,
    has_warned: AtomicBool,
}

impl Usage {
    /// Replaces a charge of `old` by one of `new`.
    pub(in crate::naming) fn adjust(&self, resource: QuotaResource, old: usize, new: usize) {
        let count = &self.counts[resource as usize];
        count.store((count.load(Relaxed) + new).saturating_sub(old), Relaxed);
        if let Some(address) = &self.address {
            address.adjust(resource, old, new);
        }
    }

    /// Checks that `additional` units stay within the quotas.
    pub(in crate::naming) fn check(
        &self,
        quotas: &Quotas,
        resource: QuotaResource,
        additional: usize,
    ) -> Result<(), QuotaExceeded> {
        let (limit, subject, setting) = match (resource, &self.address) {
            (QuotaResource::Instances, Some(_)) => (
                quotas.instances_per_connection,
                "instances of this connection",
                "max-instances-per-connection",
            ),
            (QuotaResource::Instances, None) => {
                (quotas.instances_per_address, "instances from this address", "max-instances-per-address")
            }
            (QuotaResource::Subscriptions, Some(_)) => (
                quotas.subscriptions_per_connection,
                "subscriptions of this connection",
                "max-subscriptions-per-connection",
            ),
            (QuotaResource::Subscriptions, None) => (
                quotas.subscriptions_per_address,
                "subscriptions from this address",
                "max-subscriptions-per-address",
            ),
        };
        QuotaExceeded::check(
            self.counts[resource as usize].load(Relaxed) + additional,
            limit,
            subject,
            setting,
        )?;
        self.address.as_ref().map_or(Ok(()), |address| address.check(quotas, resource, additional))
    }

    /// Returns true the first time, so that a client at its limit is logged once.
    pub(in crate::naming) fn should_warn(&self) -> bool {
        !self.has_warned.swap(true, Relaxed)
    }
}

/// The usage of one namespace, across all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::naming) struct NamespaceUsage {
    pub services: usize,
    pub persistent_instances: usize,
}

/// The usage of all addresses, connections and namespaces.
#[derive(Debug, Default)]
pub(in crate::naming) struct UsageTable {
    addresses: HashMap<Box<str>, Arc<Usage>>,
    connections: HashMap<ArcStr, Arc<Usage>>,
    namespaces: HashMap<Box<str>, NamespaceUsage>,
}

impl UsageTable {
    /// Returns the usage to charge for a request of `client` from `address`.
    ///
    /// An HTTP caller chooses its client id freely, so only its address counts.
    pub(in crate::naming) fn get_or_create(&mut self, address: &str, client: &ClientId) -> Arc<Usage> {
        let mut address_usage = || match self.addresses.get(address) {
            Some(usage) => usage.clone(),
            None => self.addresses.entry(address.into()).or_default().clone(),
        };
        let ClientId::Connection(id) = client else { return address_usage() };
        let new = || Arc::new(Usage { address: Some(address_usage()), ..Usage::default() });
        self.connections.entry(id.clone()).or_insert_with(new).clone()
    }

    pub(in crate::naming) fn namespace(&self, id: &str) -> NamespaceUsage {
        self.namespaces.get(id).copied().unwrap_or_default()
    }

    pub(in crate::naming) fn namespace_mut(&mut self, id: &str) -> &mut NamespaceUsage {
        self.namespaces.entry(id.into()).or_default()
    }

    /// Removes the entries that nothing is charged to.
    pub(in crate::naming) fn prune(&mut self) {
        self.connections.retain(|_, usage| Arc::strong_count(usage) > 1);
        self.addresses.retain(|_, usage| Arc::strong_count(usage) > 1);
        self.namespaces.retain(|_, usage| *usage != NamespaceUsage::default());
    }

    #[cfg(test)]
    pub(in crate::naming) fn is_empty(&self) -> bool {
        self.addresses.is_empty() && self.connections.is_empty() && self.namespaces.is_empty()
    }
}
