//! Answers queries from the published snapshots, and counts them.

use super::zone::{Lookup, Outcome, Sources, Transport, Zone};
use crate::lists::ListBuilder;
use crate::naming::{NameMatch, PublishedServices};
use muster_base::clock::Clock;
use muster_base::status::NodeStatus;
use muster_core::naming::ServiceSnapshot;
use muster_core::{Instance, Millis};
use muster_settings::Settings;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The state of the DNS interface.
#[derive(Debug)]
pub struct DnsResponder {
    zone: Zone,
    published: Arc<PublishedServices>,
    lists: ListBuilder,
    status: Arc<NodeStatus>,
    clock: Clock,
    /// The end of the restart hold. Until then, a service may lack instances only because they have not
    /// registered again.
    held_until: Millis,
    queries: [[AtomicU64; Outcome::ALL.len()]; 2],
    pub(super) connections: AtomicUsize,
}

impl DnsResponder {
    /// Creates the responder. Call it before the first service is published.
    pub fn new(
        settings: &Settings,
        published: Arc<PublishedServices>,
        lists: ListBuilder,
        status: Arc<NodeStatus>,
        clock: Clock,
    ) -> Self {
        let dns = &settings.dns;
        published.index_dns_names(dns.namespaces.clone());
        Self {
            zone: Zone { domain: dns.domain.clone(), ttl: dns.ttl.as_secs().try_into().unwrap_or(u32::MAX) },
            held_until: clock.now() + settings.naming.options().restart_hold,
            published,
            lists,
            status,
            clock,
            queries: Default::default(),
            connections: AtomicUsize::new(0),
        }
    }

    /// Returns the number of queries for each transport and outcome.
    pub fn query_counts(&self) -> impl Iterator<Item = ([&'static str; 2], u64)> {
        [(Transport::Udp, "udp"), (Transport::Tcp, "tcp")].into_iter().flat_map(move |(transport, name)| {
            Outcome::ALL.map(|(outcome, label)| {
                ([name, label], self.counter(transport, outcome).load(Ordering::Relaxed))
            })
        })
    }

    /// Returns the number of open TCP connections.
    pub fn connection_count(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    fn counter(&self, transport: Transport, outcome: Outcome) -> &AtomicU64 {
        &self.queries[transport as usize][outcome as usize]
    }

    pub(super) fn respond(&self, message: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let sources = Sources { find: &|labels| self.find(labels), random: &mut rand::random };
        let (response, outcome) = self.zone.respond(message, transport, sources);
        self.counter(transport, outcome).fetch_add(1, Ordering::Relaxed);
        response
    }

    fn find(&self, labels: &[String]) -> Lookup {
        // Read this first: data that becomes complete after the lookup must not confirm an absence.
        let is_complete = self.status.data_current.failure().is_none() && self.clock.now() >= self.held_until;
        let absent = match self.published.find_dns_name(labels) {
            NameMatch::Service(key) if self.lists.ensure_current(&key).is_err() => return Lookup::NotKnown,
            NameMatch::Service(key) => match self.published.get(&key) {
                Some(service) => return Lookup::Found(self.select(&service.snapshot)),
                None => Lookup::Missing,
            },
            NameMatch::Ambiguous => Lookup::Ambiguous,
            NameMatch::Empty => Lookup::Found(Vec::new()),
            NameMatch::Missing => Lookup::Missing,
        };
        if is_complete { absent } else { Lookup::NotKnown }
    }

    /// Returns the instances that an SDK would choose from.
    fn select(&self, snapshot: &ServiceSnapshot) -> Vec<Arc<Instance>> {
        let mut result = snapshot.select(&self.lists.query("", false));
        // Nacos also applies the default threshold of 0 once no instance is healthy.
        let has_threshold =
            snapshot.metadata.as_ref().is_some_and(|metadata| metadata.protect_threshold > 0.0);
        let is_protected = result.protected && has_threshold;
        result.instances.retain(|instance| instance.is_shown_healthy(is_protected) && instance.weight > 0.0);
        result.instances
    }
}
