//! Checks requests against the [`Quotas`](crate::naming::Quotas) before they change anything.
//!
//! A dry run asks about a change that follows others, which are not made yet. `pending` is the number of
//! items that those add to the same quota, less the number that they remove.

use crate::base::ids::{ClientId, ServiceKey};
use crate::model::instance::Metadata;
use crate::model::validate::metadata_length;
use crate::naming::Naming;
use crate::naming::registry::quota::{QuotaExceeded, QuotaResource, Usage};
use crate::persist::RowKey;
use std::sync::Arc;

const fn one_more(stored: usize, pending: isize) -> usize {
    stored.saturating_add_signed(pending).saturating_add(1)
}

impl Naming {
    /// Checks that `service` exists, or that the quota of its namespace allows another service.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if the namespace is full.
    pub fn check_service_quota(&self, service: &ServiceKey) -> Result<(), QuotaExceeded> {
        self.check_service_quota_after(service, 0)
    }

    /// Like [`Self::check_service_quota`], after `pending` other services.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if the namespace would be full.
    pub fn check_service_quota_after(
        &self,
        service: &ServiceKey,
        pending: isize,
    ) -> Result<(), QuotaExceeded> {
        if self.registry.services.contains_key(service) {
            return Ok(());
        }
        let needed = one_more(self.registry.usage.namespace(service.namespace()).services, pending);
        let limit = self.options.quotas.services_per_namespace;
        QuotaExceeded::check(needed, limit, "services in this namespace", "max-services-per-namespace")
    }

    /// Checks that `cluster` has stored settings, or that the quota of its service allows another cluster.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if too many other clusters have settings.
    pub fn check_cluster_quota(&self, service: &ServiceKey, cluster: &str) -> Result<(), QuotaExceeded> {
        self.check_cluster_quota_after(service, cluster, 0)
    }

    /// Like [`Self::check_cluster_quota`], after `pending` other clusters.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if too many other clusters would have settings.
    pub fn check_cluster_quota_after(
        &self,
        service: &ServiceKey,
        cluster: &str,
        pending: isize,
    ) -> Result<(), QuotaExceeded> {
        let stored = self.registry.metadata.get(service).map(|stored| &stored.clusters);
        if stored.is_some_and(|clusters| clusters.contains_key(cluster)) {
            return Ok(());
        }
        let needed = one_more(stored.map_or(0, |clusters| clusters.len()), pending);
        let limit = self.options.quotas.clusters_per_service;
        QuotaExceeded::check(
            needed,
            limit,
            "clusters with settings in this service",
            "max-clusters-per-service",
        )
    }

    /// Checks that the quota of `service` allows an overlay for an instance that is not registered.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if it has too many such overlays.
    pub fn check_absent_instance_quota(
        &self,
        service: &ServiceKey,
        metadata_id: &str,
    ) -> Result<(), QuotaExceeded> {
        if self.registry.overlays.get(service).is_some_and(|overlays| overlays.contains_key(metadata_id)) {
            return Ok(());
        }
        let orphans = self.orphans.range(RowKey::Overlay(service.clone(), String::new())..);
        let absent =
            orphans.take_while(|(row, _)| matches!(row, RowKey::Overlay(key, _) if key == service)).count();
        QuotaExceeded::check(
            absent + 1,
            self.options.quotas.absent_instances_per_service,
            "updates of instances that are not registered in this service",
            "max-absent-instances-per-service",
        )
    }

    /// Checks that adding `pairs` makes none of these overlays grow beyond `limit` UTF-16 units.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`] if one would.
    pub fn check_overlay_growth(
        &self,
        service: &ServiceKey,
        metadata_ids: &[String],
        pairs: &Metadata,
        limit: usize,
    ) -> Result<(), QuotaExceeded> {
        let Some(overlays) = self.registry.overlays.get(service) else { return Ok(()) };
        for overlay in metadata_ids.iter().filter_map(|id| overlays.get(id)) {
            let merged = metadata_length(&overlay.metadata.iter().chain(pairs.iter()).collect());
            if merged > metadata_length(&overlay.metadata) {
                QuotaExceeded::check(
                    merged,
                    limit,
                    "characters in the metadata of an instance",
                    "metadata-limit",
                )?;
            }
        }
        Ok(())
    }

    /// Checks that the namespace quotas allow another persistent instance in `service`.
    pub(in crate::naming) fn check_persistent_quota(
        &self,
        service: &ServiceKey,
        pending: isize,
    ) -> Result<(), QuotaExceeded> {
        self.check_service_quota(service)?;
        QuotaExceeded::check(
            one_more(self.registry.usage.namespace(service.namespace()).persistent_instances, pending),
            self.options.quotas.persistent_instances_per_namespace,
            "persistent instances in this namespace",
            "max-persistent-instances-per-namespace",
        )
    }

    /// Checks that `client` at `address` may add `additional` units of `resource`. Returns the usage to
    /// charge, or `None` if there is no address or nothing is added.
    pub(in crate::naming) fn check_client_quota(
        &mut self,
        address: Option<&str>,
        client: &ClientId,
        resource: QuotaResource,
        additional: usize,
    ) -> Result<Option<Arc<Usage>>, QuotaExceeded> {
        let Some(address) = address.filter(|_| additional > 0) else { return Ok(None) };
        let usage = self.registry.usage.get_or_create(address, client);
        let checked = usage.check(&self.options.quotas, resource, additional);
        if let Err(error) = &checked
            && usage.should_warn()
        {
            tracing::warn!(address, %error, "a client reached a limit; further refusals are not logged");
        }
        checked.map(|()| Some(usage))
    }
}
