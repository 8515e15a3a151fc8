//! Answers queries from the published snapshots, and counts them.

use crate::host_cache::{HostCache, MAX_WAIT};
use crate::roles;
use crate::selection::Selection;
use crate::sources::{Lookup, Sources};
use crate::zone::{Outcome, Transport, Zone};
use muster_base::clock::Clock;
use muster_base::status::NodeStatus;
use muster_core::naming::{Calls, Protection, ServiceSnapshot};
use muster_core::{Listed, Millis, ServiceKey};
use muster_registry::lists::ListBuilder;
use muster_registry::naming::{NameMatch, PublishedServices};
use muster_settings::Settings;
use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Smaller services are selected for each query.
const MIN_CACHED_INSTANCES: usize = 64;
const MAX_CACHED_SERVICES: usize = 256;

/// A selection, with the snapshot and the setting that it was made for.
type CachedSelection = (Weak<ServiceSnapshot>, Protection, Arc<Selection>);

/// The lookups of host names that a response should wait for.
pub(crate) struct PendingLookups(Vec<CancellationToken>);

/// The state of the DNS interface.
#[derive(Debug)]
pub struct DnsResponder {
    zone: Zone,
    hosts: HostCache,
    selections: quick_cache::sync::Cache<ServiceKey, CachedSelection>,
    published: Arc<PublishedServices>,
    lists: ListBuilder,
    status: Arc<NodeStatus>,
    clock: Clock,
    /// The end of the restart hold. Until then, a service may lack instances only because they have not
    /// registered again.
    held_until: Millis,
    queries: [[AtomicU64; Outcome::ALL.len()]; 2],
    pub(crate) connections: AtomicUsize,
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
        published.index_dns_names(dns.domain.clone(), dns.namespaces.clone());
        Self {
            zone: Zone {
                domain: dns.domain.clone(),
                ttl: dns.ttl.as_secs().try_into().unwrap_or(u32::MAX),
                max_udp_size: dns.max_udp_size,
            },
            hosts: HostCache::new(Millis::from_secs(dns.ttl.as_secs())),
            selections: quick_cache::sync::Cache::new(MAX_CACHED_SERVICES),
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

    /// Resolves the host names that queries need. Never returns.
    pub(crate) async fn resolve_hosts(&self) {
        self.hosts.run(&self.clock).await;
    }

    /// Returns the response to `message`, if it gets one.
    ///
    /// # Errors
    /// If `may_wait` and host names are being resolved. Continue with [`Self::respond_after`].
    pub(crate) fn respond(
        &self,
        message: &[u8],
        transport: Transport,
        may_wait: bool,
    ) -> Result<Option<Vec<u8>>, PendingLookups> {
        let pending = RefCell::new(Vec::new());
        let resolve = |name: &str| {
            let (addresses, lookup) = self.hosts.get(name, self.clock.now());
            pending.borrow_mut().extend(lookup.filter(|_| may_wait));
            addresses
        };
        let sources =
            Sources { find: &|labels| self.find(labels), resolve: &resolve, random: &mut rand::random };
        let (response, outcome) = self.zone.respond(message, transport, sources);
        if !pending.borrow().is_empty() {
            return Err(PendingLookups(pending.take()));
        }
        self.counter(transport, outcome).fetch_add(1, Ordering::Relaxed);
        Ok(response)
    }

    /// Waits a short time for the lookups, and responds with what is known then.
    pub(crate) async fn respond_after(
        &self,
        PendingLookups(lookups): PendingLookups,
        message: &[u8],
        transport: Transport,
    ) -> Option<Vec<u8>> {
        let all = async {
            for lookup in lookups {
                lookup.cancelled().await;
            }
        };
        let _ = tokio::time::timeout(Duration::from_millis(MAX_WAIT.0), all).await;
        self.respond(message, transport, false).ok()?
    }

    fn find(&self, labels: &[String]) -> Lookup {
        // Read this first: data that becomes complete after the lookup must not confirm an absence.
        let is_complete = self.status.data_current.failure().is_none() && self.clock.now() >= self.held_until;
        let (name, role) = match (self.published.find_dns_name(labels), labels) {
            (NameMatch::Missing, [role, name @ ..]) if !name.is_empty() => {
                (self.published.find_dns_name(name), Some(role.as_str()))
            }
            (name, _) => (name, None),
        };
        let mut exists = role.is_none_or(roles::is_standard);
        let absent = match name {
            NameMatch::Service(key) if self.lists.ensure_callable(&key).is_err() => return Lookup::NotKnown,
            NameMatch::Service(key) => match self.published.get(&key) {
                Some(service) => {
                    let selection = self.selection(&service.snapshot);
                    let Some(role) = role else { return Lookup::Found(selection) };
                    let mut instances = selection.instances.clone();
                    roles::retain(&mut instances, role);
                    if !instances.is_empty() {
                        return Lookup::found(instances);
                    }
                    exists |=
                        service.snapshot.instances.iter().any(|instance| roles::has_role(instance, role));
                    Lookup::found(instances)
                }
                None => Lookup::Missing,
            },
            NameMatch::Ambiguous => Lookup::Ambiguous,
            NameMatch::Empty => Lookup::found(Vec::new()),
            NameMatch::Missing => Lookup::Missing,
        };
        match (is_complete, exists) {
            (false, _) => Lookup::NotKnown,
            (true, false) => Lookup::Missing,
            (true, true) => absent,
        }
    }

    /// Returns the result of [`Self::select`], which the queries for a large service share.
    fn selection(&self, snapshot: &Arc<ServiceSnapshot>) -> Arc<Selection> {
        let protection = self.lists.query("", false).protection;
        let source = Arc::downgrade(snapshot);
        if let Some((known, known_protection, selection)) = self.selections.get(&snapshot.key)
            && known.ptr_eq(&source)
            && known_protection == protection
        {
            return selection;
        }
        let selection = Arc::new(Selection::from(self.select(snapshot)));
        if selection.instances.len() >= MIN_CACHED_INSTANCES {
            self.selections.insert(snapshot.key.clone(), (source, protection, selection.clone()));
        }
        selection
    }

    /// Returns the instances that an SDK would choose from.
    fn select(&self, snapshot: &ServiceSnapshot) -> Vec<Listed> {
        let query = self.lists.query("", false);
        let snapshot = snapshot.list_for(&query);
        let decision = snapshot.decide(&query);
        // Nacos also applies the default threshold of 0 once no instance is healthy.
        let has_threshold = snapshot.protect_threshold().is_some_and(|threshold| threshold > 0.0);
        let is_chosen =
            |calls: Calls| calls.is_listed_healthy() && (has_threshold || calls != Calls::Protected);
        let chosen =
            decision.instances.iter().filter(|one| is_chosen(one.calls) && one.instance.weight > 0.0);
        chosen.map(|one| one.instance.clone()).collect()
    }
}
