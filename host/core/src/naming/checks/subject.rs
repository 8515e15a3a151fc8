//! The instance that a check is about, with its service. All parts of the checks read the committed state of
//! an instance through a [`Subject`].

use crate::base::ids::ClientId;
use crate::model::instance::{Instance, KEY_WARNING, Overlay};
use crate::naming::registry::ServiceView;
use crate::verdicts::facts;

/// An instance as its client registered it, with its service.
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

    /// Returns the instance's overlay: the committed values that operators and checks have added to it.
    pub(super) fn overlay(self) -> Option<&'a Overlay> {
        self.service.overlays?.get(&self.instance.metadata_id())
    }

    /// Returns the overlay's metadata value under `key`.
    pub(super) fn overlay_value(self, key: &str) -> Option<&'a str> {
        self.overlay()?.metadata.get(key)
    }

    /// Returns whether any client publishes the instance. A client that reconnects publishes it twice for a
    /// while, so the end of one publication is not the end of the instance.
    pub(super) fn is_registered(self) -> bool {
        let Self { service, instance } = self;
        let entry = service.entry.filter(|entry| entry.may_list(&instance.ip, instance.port));
        entry.is_some_and(|entry| entry.instances().any(|other| other.sort_key() == instance.sort_key()))
    }

    /// Returns the instance's committed health according to checks.
    pub(super) fn is_healthy(self) -> bool {
        if self.instance.ephemeral {
            !self.overlay().is_some_and(Overlay::is_failed)
        } else {
            self.instance.healthy
        }
    }

    /// Returns whether the instance's metadata shows a warning.
    pub(super) fn shows_warning(self) -> bool {
        self.overlay_value(KEY_WARNING).is_some()
    }

    /// Returns whether the service declares that it has one primary.
    pub(super) fn expects_single_primary(self) -> bool {
        self.service.metadata.is_some_and(|stored| facts::declares_single_primary(&stored.metadata))
    }
}

/// Returns an ephemeral instance with this [`Instance::metadata_id`], such as `10.0.0.2:8080:DEFAULT`.
pub(super) fn instance_with_id(id: &str) -> Option<Instance> {
    let (address, cluster) = id.rsplit_once(':')?;
    let (ip, port) = address.rsplit_once(':')?;
    Some(Instance { cluster: cluster.into(), ..Instance::new(ip, port.parse().ok()?) })
}
