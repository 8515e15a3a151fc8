//! Existence and removal of services.

use super::{Effect, Naming};
use crate::base::ids::ServiceKey;

/// Why a service cannot be removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteServiceError {
    /// The service does not exist.
    #[error("service {0} not found!")]
    NotFound(String),
    /// The service has instances.
    #[error("Service {0} is not empty, can't be delete. Please unregister instance first")]
    NotEmpty(String),
}

impl Naming {
    /// Returns whether a service exists, with or without instances.
    pub fn service_exists(&self, service: &ServiceKey) -> bool {
        self.registry.services.contains_key(service)
    }

    /// Returns whether a service was removed for being empty, but its stored metadata has not expired yet.
    pub fn has_orphan_metadata(&self, service: &ServiceKey) -> bool {
        !self.service_exists(service) && self.registry.metadata.contains_key(service)
    }

    /// Returns whether a service is ephemeral, or `None` if it does not exist.
    pub fn is_ephemeral(&self, service: &ServiceKey) -> Option<bool> {
        self.registry.services.get(service).map(|entry| entry.ephemeral)
    }

    /// Removes an empty service. The caller must delete its stored metadata.
    ///
    /// # Errors
    /// Fails if the service does not exist or has instances.
    pub fn delete_service(&mut self, service: &ServiceKey) -> Result<(), DeleteServiceError> {
        let has_last_known = self.registry.last_known.contains_service(service);
        match self.registry.services.get(service) {
            _ if has_last_known => Err(DeleteServiceError::NotEmpty(service.grouped())),
            None => Err(DeleteServiceError::NotFound(service.grouped())),
            Some(entry) if !entry.publications.is_empty() => {
                Err(DeleteServiceError::NotEmpty(service.grouped()))
            }
            Some(_) => {
                self.drop_service(service);
                Ok(())
            }
        }
    }

    pub(super) fn drop_service(&mut self, service: &ServiceKey) {
        let removed = self.registry.services.remove(service);
        if removed.is_some() {
            self.registry.usage.namespace_mut(service.namespace()).services -= 1;
        }
        self.registry.empty.remove(service);
        self.registry.overlay_presence.remove(service);
        self.registry.changed_overlays.remove(service);
        self.registry.invalidate_draft(service);
        self.checks.forget_service(service);
        let last = removed.and_then(|entry| entry.snapshot);
        match last.filter(|last| !last.has_instances_anywhere()) {
            // Subscribers know that it is empty.
            Some(last)
                if !self.registry.exists_here(service)
                    && self.registry.usable_site_instances(service).is_none() =>
            {
                self.dirty.remove(service);
                self.removed_revision = self.removed_revision.max(last.revision);
                self.effects.push(Effect::Unpublish(service.clone()));
            }
            _ => self.review_listing(service),
        }
    }
}
