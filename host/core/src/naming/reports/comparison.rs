//! Finds the instances that a binding would check, so that they can be probed before it is stored.

use crate::base::ids::ServiceKey;
use crate::checks::check_binding::BindingScope;
use crate::checks::health::{CheckProfile, CheckRules};
use crate::checks::named_check::SelectedCheck;
use crate::cluster::message::ProviderLocation;
use crate::model::instance::Instance;
use crate::naming::NamingView;
use crate::verdicts::facts::KEY_ROLE;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An instance that a binding would check.
#[derive(Debug)]
pub struct CoveredInstance {
    /// The instance as it was registered.
    pub instance: Arc<Instance>,
    /// Whether clients get it as healthy now.
    pub is_served: bool,
    /// Whether passing the check would make it healthy.
    pub can_recover: bool,
    /// Its published role.
    pub role: Option<String>,
    /// The parameters that its check would have.
    pub profile: CheckProfile,
}

/// The instances of one service in the scope of a binding.
#[derive(Debug, Default)]
pub struct BindingCoverage {
    /// The binding's check, if it covers any.
    pub check: Option<SelectedCheck>,
    /// Those that it would check.
    pub covered: Vec<CoveredInstance>,
    /// Number of those for which another check takes precedence.
    pub overridden: usize,
    /// Number of those that are imported from another registry, and are never probed.
    pub imported: usize,
}

impl NamingView<'_> {
    /// Returns what the binding of `scope` would cover of a service, if `rules` were in effect.
    pub fn binding_coverage(
        &self,
        key: &ServiceKey,
        rules: &CheckRules,
        scope: &BindingScope,
    ) -> BindingCoverage {
        let mut coverage = BindingCoverage::default();
        let service = self.naming.registry.view(key);
        let binding = rules.bindings().iter().find(|binding| binding.stored.scope == *scope);
        let Some((entry, binding)) = service.entry.zip(binding) else { return coverage };
        let is_in_scope =
            |one: &Instance| binding.clusters.covers_cluster(key, &one.cluster) && binding.selects(one);
        let mut profiles = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for instance in entry.newest_first().flat_map(|(_, publication)| publication.instances.iter()) {
            if !seen.insert(instance.sort_key()) || !is_in_scope(instance) {
                continue;
            }
            let check = rules.select(key, instance, service.metadata);
            if !check.binding.as_ref().is_some_and(|winner| Arc::ptr_eq(winner, binding)) {
                coverage.overridden += 1;
                continue;
            }
            let profile = || self.naming.checks.selector().profile(key, &instance.cluster, &check).0;
            let listed = self.as_listed(key, instance);
            let is_healthy = listed.healthy;
            let substitute = entry.snapshot.as_ref().and_then(|list| list.substitute(instance));
            coverage.covered.push(CoveredInstance {
                instance: instance.clone(),
                is_served: substitute.map_or(is_healthy, |shown| shown.healthy),
                can_recover: !is_healthy && (instance.healthy || !instance.ephemeral),
                role: listed.metadata.get(KEY_ROLE).map(str::to_owned),
                profile: *profiles.entry(&instance.cluster).or_insert_with(profile),
            });
            coverage.check = Some(check);
        }
        let imported = self.naming.registry.last_known.imported.listed(key);
        let imported = imported
            .filter(|import| import.location == ProviderLocation::Remote)
            .map(|import| &import.instance);
        coverage.imported =
            imported.filter(|one| is_in_scope(one) && !seen.contains(&one.sort_key())).count();
        coverage
    }
}
