//! The instance that a check is about, with its service.

use super::HealthChecks;
use crate::base::ids::ClientId;
use crate::model::instance::{Instance, KEY_WARNING, Overlay};
use crate::naming::TargetId;
use crate::naming::registry::{Registry, ServiceView};
use crate::verdicts::facts;

/// An instance as it was registered, with its service.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) struct Subject<'a> {
    pub service: ServiceView<'a>,
    pub instance: &'a Instance,
}

impl<'a> Subject<'a> {
    /// Returns the instance that `client` publishes at `position`.
    pub(super) fn published_by(client: &ClientId, service: ServiceView<'a>, position: usize) -> Option<Self> {
        Some(Self { service, instance: service.entry?.publications.get(client)?.instances.get(position)? })
    }

    pub(super) fn overlay(self) -> Option<&'a Overlay> {
        self.service.overlays?.get(&self.instance.metadata_id())
    }

    pub(super) fn stamp(self, key: &str) -> Option<&'a str> {
        self.overlay()?.metadata.get(key)
    }

    /// Returns whether any client publishes it.
    pub(super) fn is_registered(self) -> bool {
        let Self { service, instance } = self;
        let entry = service.entry.filter(|entry| entry.may_list(&instance.ip, instance.port));
        entry.is_some_and(|entry| entry.instances().any(|other| other.sort_key() == instance.sort_key()))
    }

    /// Returns its committed health according to checks.
    pub(super) fn is_healthy(self) -> bool {
        if self.instance.ephemeral {
            !self.overlay().is_some_and(Overlay::is_failed)
        } else {
            self.instance.healthy
        }
    }

    /// Returns whether its metadata shows a warning.
    pub(super) fn shows_warning(self) -> bool {
        self.overlay().is_some_and(|overlay| overlay.metadata.get(KEY_WARNING).is_some())
    }

    /// Returns whether its service declares that it has one primary.
    pub(super) fn expects_single_primary(self) -> bool {
        self.service.metadata.is_some_and(|stored| facts::declares_single_primary(&stored.metadata))
    }
}

impl HealthChecks {
    pub(super) fn subject<'a>(&self, registry: &'a Registry, id: TargetId) -> Option<Subject<'a>> {
        if self.saved.contains(id) {
            return self.saved_subject(registry, id);
        }
        let probe = self.probes.get(id)?;
        let (key, _) = registry.services.get_key_value(&probe.service)?;
        Subject::published_by(&probe.client, registry.view(key), probe.position)
    }
}
