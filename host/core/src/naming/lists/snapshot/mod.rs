//! The immutable state of one service, which queries and pushes read without a lock.
//!
//! The naming state publishes a new [`ServiceSnapshot`] after each change of a service. A snapshot has every
//! instance with its actual health, including the instances that callers do not get. This file defines the
//! data and its simple accessors, and `copies.rs` has the part for other sites.
//!
//! The methods that decide what a caller gets are in `lists/calls.rs` and `lists/fallback.rs`.
//! `Naming::publish_snapshot` fills a snapshot, from the list that `lists/draft.rs` maintains. A new field
//! that few services need belongs in `RareNotes`.

pub(in crate::naming) mod copies;

use self::copies::Fallback;
use crate::base::ids::ServiceKey;
use crate::checks::health::CheckRules;
use crate::checks::named_check::SelectedCheck;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::Listed;
use crate::model::retirement::Retirement;
use crate::model::service::ServiceMetadata;
use crate::primary::PrimaryRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

/// A service at one point in time.
#[derive(Debug, PartialEq)]
pub struct ServiceSnapshot {
    /// The name of the service.
    pub key: ServiceKey,
    /// Whether the service holds ephemeral instances, rather than persistent instances.
    pub ephemeral: bool,
    /// The revision of this node's registry when the snapshot was built. It increases with every change of
    /// any service.
    pub revision: u64,
    /// The stored metadata of the service. Without metadata, the service has no selector and no protection
    /// threshold of its own (N111).
    pub metadata: Option<Arc<ServiceMetadata>>,
    /// The instances of this site, with their actual health.
    pub instances: InstanceList,
    /// The other inputs of queries: the recorded primary, the imported instances and the copies from other
    /// sites.
    pub checks: CheckNotes,
}

/// The instances that clients see with another health than their actual health. [`super::calls`] computes
/// them.
#[derive(Clone, Debug)]
pub(in crate::naming) struct Substitutes {
    /// The failing instances that have no replacement, each marked as healthy.
    pub spared: InstanceList,
    /// The newcomers that a query for all service clusters leaves out, each marked as unhealthy.
    pub held_back: InstanceList,
    /// The highest protection threshold among the bindings of the instances; 0 if no binding has a threshold.
    pub bound_threshold: f32,
}

/// What a snapshot knows beyond its instances and metadata: the recorded primary, which instances are
/// imported, and the copies from other sites.
#[derive(Clone, Debug, Default)]
pub struct CheckNotes {
    /// A cache that the first reader fills from the instances. It holds `None` if the service needs no
    /// substitutes.
    pub(in crate::naming) substitutes: OnceLock<Option<Box<Substitutes>>>,
    /// Boxed, because few services have any of these notes, and every service would pay for their size.
    rare: Option<Box<RareNotes>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct RareNotes {
    skips_batches: bool,
    is_withheld: bool,
    primary: Option<Arc<PrimaryRecord>>,
    /// The imported instances that their source keeps listing.
    current_imports: InstanceList,
    /// The imported instances that have a remaining time, for example because their source has omitted them.
    expiring_imports: InstanceList,
    fallback: Option<Fallback>,
    is_evacuated: bool,
}

impl CheckNotes {
    pub(in crate::naming) fn new(
        skips_batches: bool,
        primary: Option<Arc<PrimaryRecord>>,
        is_withheld: bool,
    ) -> Self {
        let rare = (skips_batches || primary.is_some())
            .then(|| Box::new(RareNotes { skips_batches, is_withheld, primary, ..RareNotes::default() }));
        Self { substitutes: OnceLock::new(), rare }
    }

    /// Records which instances are imported from another registry. The source keeps listing the `current`
    /// instances, and the `expiring` instances have a remaining time.
    pub(in crate::naming) fn with_linked<'a>(
        mut self,
        current: impl Iterator<Item = &'a Arc<Instance>>,
        expiring: impl Iterator<Item = &'a Arc<Instance>>,
    ) -> Self {
        let current: Vec<_> = current.cloned().map(Listed::from_rendered).collect();
        let expiring: Vec<_> = expiring.cloned().map(Listed::from_rendered).collect();
        if !current.is_empty() || !expiring.is_empty() {
            let rare = self.rare.get_or_insert_default();
            rare.current_imports = current.into();
            rare.expiring_imports = expiring.into();
        }
        self
    }

    /// Adds the copies from other sites, and whether an evacuation covers the service.
    pub(in crate::naming) fn with_fallback(mut self, fallback: Option<Fallback>, is_evacuated: bool) -> Self {
        if fallback.is_some() || is_evacuated {
            let rare = self.rare.get_or_insert_default();
            rare.fallback = fallback;
            rare.is_evacuated = is_evacuated;
        }
        self
    }

    pub(super) fn fallback(&self) -> Option<&Fallback> {
        self.rare.as_ref()?.fallback.as_ref()
    }

    /// Returns whether `instance` has the address and service cluster of a listed imported instance.
    pub(in crate::naming) fn is_linked(&self, instance: &Instance) -> bool {
        self.is_current_import(instance)
            || self.rare.as_ref().is_some_and(|rare| rare.expiring_imports.get(instance.sort_key()).is_some())
    }

    /// Returns whether `instance` is imported, and its source keeps listing it.
    pub(super) fn is_current_import(&self, instance: &Instance) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.current_imports.get(instance.sort_key()).is_some())
    }

    /// Returns whether a check skips instances that were registered in a batch, although its option `batches`
    /// is not set at all.
    pub(in crate::naming) fn skips_batches(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.skips_batches)
    }
}

/// Ignores `substitutes`, which is only a cache.
impl PartialEq for CheckNotes {
    fn eq(&self, other: &Self) -> bool {
        self.rare == other.rare
    }
}

impl ServiceSnapshot {
    /// Returns whether the service is ephemeral and has at least one instance.
    pub fn has_ephemeral_instances(&self) -> bool {
        self.ephemeral && !self.instances.is_empty()
    }

    /// Returns whether a member may serve this list before the member has caught up with the Raft log.
    ///
    /// Only a list of ephemeral instances without a recorded primary qualifies. An empty list does not,
    /// because the missing log entries may register persistent instances.
    pub fn needs_no_durable_data(&self) -> bool {
        self.has_ephemeral_instances() && self.primary_record().is_none()
    }

    /// Returns whether this member must not serve the list yet, because it has to probe the service's servers
    /// first.
    ///
    /// The member has just started, and the primary may have been replaced while no member could record that.
    pub fn is_withheld(&self) -> bool {
        self.checks.rare.as_ref().is_some_and(|rare| rare.is_withheld)
    }

    /// Returns whether an evacuation covers the service, even if no other site can take its calls.
    pub fn is_evacuated(&self) -> bool {
        self.checks.rare.as_ref().is_some_and(|rare| rare.is_evacuated)
    }

    /// Returns whether the service has one primary: its metadata declares that, or its check implies it and
    /// has seen a replica.
    pub fn has_single_primary(&self) -> bool {
        self.metadata
            .as_ref()
            .is_some_and(|stored| crate::verdicts::facts::declares_single_primary(&stored.metadata))
            || self.primary_record().is_some_and(|record| !record.is_dormant())
    }

    /// Returns the record of the service's primary. A service gets a record as soon as it declares or implies
    /// a single primary.
    pub fn primary_record(&self) -> Option<&PrimaryRecord> {
        self.checks.rare.as_ref()?.primary.as_deref()
    }

    /// Returns whether no instance is [in service](Instance::is_in_service), which includes a service without
    /// instances.
    pub fn is_out_of_service(&self) -> bool {
        !self.instances.iter().any(|instance| instance.is_in_service())
    }

    /// Returns the declaration of `muster service retire` that the service may be empty, if the metadata has
    /// one.
    pub fn retirement(&self) -> Option<Retirement> {
        Retirement::of(&self.metadata.as_ref()?.metadata)
    }

    /// Returns the snapshot of an unknown service.
    pub fn empty(key: ServiceKey, revision: u64) -> Self {
        Self {
            key,
            ephemeral: true,
            revision,
            metadata: None,
            instances: InstanceList::default(),
            checks: CheckNotes::default(),
        }
    }

    /// Returns the checks that the instances in `cluster` have, in order of precedence.
    ///
    /// There can be several, because a binding can select instances by their metadata. For a service cluster
    /// without instances, returns the check that a new instance without metadata would get.
    pub fn checks_of(&self, rules: &CheckRules, cluster: &str) -> Vec<SelectedCheck> {
        let checks: Vec<_> = rules.candidates(&self.key, cluster, self.metadata.as_deref()).collect();
        if checks.len() == 1 {
            return checks;
        }
        let position = |instance: &Instance| checks.iter().position(|check| check.selects(instance));
        let instances = self.instances.iter().filter(|instance| instance.cluster == cluster);
        let mut used: BTreeSet<_> = instances.filter_map(|instance| position(instance)).collect();
        if used.is_empty() {
            used.extend(position(&Instance { ephemeral: self.ephemeral, ..Instance::new("", 0) }));
        }
        checks.into_iter().enumerate().filter_map(|(at, check)| used.contains(&at).then_some(check)).collect()
    }

    /// Returns the check in `cluster` that has the highest precedence; see [`Self::checks_of`].
    pub fn check_of(&self, rules: &CheckRules, cluster: &str) -> SelectedCheck {
        self.checks_of(rules, cluster).into_iter().next().unwrap_or_default()
    }

    /// Returns the number of instances in each service cluster.
    pub fn clusters(&self) -> BTreeMap<&str, usize> {
        let mut clusters = BTreeMap::new();
        for instance in &self.instances {
            *clusters.entry(&*instance.cluster).or_default() += 1;
        }
        clusters
    }

    /// Returns the instance at `ip:port` in `cluster`.
    pub fn find(&self, ip: &str, port: u16, cluster: &str) -> Option<&Listed> {
        self.instances.get((ip, port, cluster))
    }
}
