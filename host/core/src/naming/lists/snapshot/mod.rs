//! Immutable snapshots of a service.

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
    /// The service.
    pub key: ServiceKey,
    /// Whether it holds ephemeral instances.
    pub ephemeral: bool,
    /// Increases with every change of this node's registry.
    pub revision: u64,
    /// Stored metadata. Without it, the selector and the protection threshold do not apply (N111).
    pub metadata: Option<Arc<ServiceMetadata>>,
    /// The instances with their actual health.
    pub instances: InstanceList,
    /// The effects of its checks other than on health.
    pub checks: CheckNotes,
}

/// The instances that are not shown with their actual health; see [`super::calls`].
#[derive(Clone, Debug)]
pub(in crate::naming) struct Substitutes {
    /// Healthy copies of the failing instances that have no replacement.
    pub spared: InstanceList,
    /// Unhealthy copies of the newcomers that a query for all service clusters leaves out.
    pub held_back: InstanceList,
    /// The highest protection threshold of the instances' bindings.
    pub bound_threshold: f32,
}

/// The effects of a service's checks other than on health, and the instances of other registries and sites.
#[derive(Clone, Debug, Default)]
pub struct CheckNotes {
    /// A cache, which follows from the instances.
    pub(in crate::naming) substitutes: OnceLock<Option<Box<Substitutes>>>,
    /// Boxed, because few services have any.
    rare: Option<Box<RareNotes>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct RareNotes {
    skips_batches: bool,
    is_withheld: bool,
    primary: Option<Arc<PrimaryRecord>>,
    current_imports: InstanceList,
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

    /// Adds the instances that a link lists: those that have no remaining time, and the others.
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

    /// Adds the instances of other sites, and whether an evacuation covers the service.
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

    /// Returns whether an instance is listed by a link, and not registered here.
    pub(in crate::naming) fn is_linked(&self, instance: &Instance) -> bool {
        self.is_current_import(instance)
            || self.rare.as_ref().is_some_and(|rare| rare.expiring_imports.get(instance.sort_key()).is_some())
    }

    pub(super) fn is_current_import(&self, instance: &Instance) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.current_imports.get(instance.sort_key()).is_some())
    }

    /// Returns whether a check leaves out instances because they are registered in a batch, without having
    /// been told to.
    pub(in crate::naming) fn skips_batches(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.skips_batches)
    }
}

impl PartialEq for CheckNotes {
    fn eq(&self, other: &Self) -> bool {
        self.rare == other.rare
    }
}

impl ServiceSnapshot {
    /// Returns whether it lists ephemeral instances.
    pub fn has_ephemeral_instances(&self) -> bool {
        self.ephemeral && !self.instances.is_empty()
    }

    /// Returns whether a member may serve it before it has caught up. Any other list, also an empty one,
    /// depends on durable data.
    pub fn needs_no_durable_data(&self) -> bool {
        self.has_ephemeral_instances() && self.primary_record().is_none()
    }

    /// Returns whether this member must not serve it yet. It has just started, and the primary may have been
    /// replaced while no member could record that.
    pub fn is_withheld(&self) -> bool {
        self.checks.rare.as_ref().is_some_and(|rare| rare.is_withheld)
    }

    /// Returns whether an evacuation covers it, whether or not its calls have somewhere to go.
    pub fn is_evacuated(&self) -> bool {
        self.checks.rare.as_ref().is_some_and(|rare| rare.is_evacuated)
    }

    /// Returns whether it declares a single primary, or its check implies one and has seen a replica.
    pub fn has_single_primary(&self) -> bool {
        self.metadata
            .as_ref()
            .is_some_and(|stored| crate::verdicts::facts::declares_single_primary(&stored.metadata))
            || self.primary_record().is_some_and(|record| !record.is_dormant())
    }

    /// Returns the record of its primary. It gets one as soon as it declares or implies a single primary.
    pub fn primary_record(&self) -> Option<&PrimaryRecord> {
        self.checks.rare.as_ref()?.primary.as_deref()
    }

    /// Returns whether none of its instances is [in service](Instance::is_in_service).
    pub fn is_out_of_service(&self) -> bool {
        !self.instances.iter().any(|instance| instance.is_in_service())
    }

    /// Returns the declaration that it may be empty, if its metadata has one.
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

    /// Returns the checks of the instances in `cluster`, in order of precedence; without instances, that of
    /// a new one.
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

    /// Returns the first of [`Self::checks_of`].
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
