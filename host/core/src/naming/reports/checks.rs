//! Reports on the health checks that this node runs.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, ParamOrigin};
use crate::checks::named_check::{CheckSource, SelectedCheck};
use crate::cluster::unchecked::UncheckedReport;
use crate::model::instance::Instance;
use crate::model::service::{CheckerSettings, ClusterSettings};
use crate::naming::{FactSamples, NamingView};
use crate::verdicts::concern::Concern;
use crate::verdicts::plugin::Target;
use std::collections::BTreeSet;
use std::sync::Arc;

impl NamingView<'_> {
    /// Returns the exported facts in the last verdicts of the instances that this node checks.
    pub fn fact_samples(&self) -> FactSamples {
        self.naming.checks.fact_samples(&self.naming.registry)
    }

    /// Returns how the instances that this node probes differ from the services that are `known`
    /// to be unchecked.
    pub fn unchecked_report(&self, known: &BTreeSet<ServiceKey>) -> UncheckedReport {
        self.naming.checks.unchecked_report(&self.naming.registry, known)
    }

    /// Returns the concerns of the instances that this node probes, for the next `max` services with any.
    pub fn service_concerns(
        &self,
        after: Option<&ServiceKey>,
        max: usize,
    ) -> Vec<(ServiceKey, Vec<Concern>)> {
        self.naming.checks.evaluator().service_concerns(after, max)
    }

    /// Returns up to `max` concerns of the instances that this node probes, by [`Instance::metadata_id`].
    pub fn instance_concerns(&self, service: &ServiceKey, max: usize) -> Vec<(String, Concern)> {
        self.naming.checks.instance_concerns(&self.naming.registry, service, max)
    }

    /// Returns the parameters of `check`, and the origin of each.
    pub(super) fn explain_profile(
        &self,
        service: &ServiceKey,
        cluster: &str,
        check: &SelectedCheck,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let (profile, mut origins) = self.naming.checks.selector().profile(service, cluster, check);
        if let CheckSource::Binding { scope } = &check.source {
            // A binding stores its timing in the same form as a service cluster.
            for origin in origins.iter_mut().filter(|origin| origin.is_set_by_check) {
                origin.source = format!("binding: {scope}");
            }
        }
        (profile, origins)
    }

    /// Returns the target, checker and timeout of the probe that `instance` would get if
    /// `settings` were saved.
    pub fn unsaved_probe(
        &self,
        service: &ServiceKey,
        instance: &Instance,
        settings: ClusterSettings,
    ) -> (Target, Arc<CheckerSettings>, Millis) {
        let mut metadata = self.naming.registry.view(service).metadata.cloned().unwrap_or_default();
        metadata.clusters.insert(instance.cluster.to_string(), settings.clone());
        let has_primary_record = metadata.records_primary();
        let check = SelectedCheck { settings, has_primary_record, ..SelectedCheck::default() };
        let (profile, _) = self.naming.checks.selector().profile(service, &instance.cluster, &check);
        (check.target(service, instance), Arc::new(check.settings.checker), profile.timeout)
    }
}
