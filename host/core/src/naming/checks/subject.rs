//! What a check knows of the instance that it is about.

use super::HealthChecks;
use crate::facts;
use crate::ids::ClientId;
use crate::instance::{Instance, KEY_WARNING, Overlay};
use crate::naming::TargetId;
use crate::naming::registry::{Publication, Registry, ServiceView};

/// An instance as it was registered, with its service.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) struct Subject<'a> {
    pub service: ServiceView<'a>,
    pub instance: &'a Instance,
}

impl<'a> Subject<'a> {
    /// Returns the first instance that `client` publishes, and its publication.
    pub(super) fn published_by(
        client: &ClientId,
        service: ServiceView<'a>,
    ) -> Option<(Self, &'a Publication)> {
        let publication = service.entry?.publications.get(client)?;
        Some((Self { service, instance: publication.instances.first()? }, publication))
    }

    pub(super) fn overlay(self) -> Option<&'a Overlay> {
        self.service.overlays?.get(&self.instance.metadata_id())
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
        let probe = self.probes.get(id)?;
        let (key, _) = registry.services.get_key_value(&probe.service)?;
        Subject::published_by(&probe.client, registry.view(key)).map(|(subject, _)| subject)
    }
}
