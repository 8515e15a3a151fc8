//! Reports why an instance is listed, and for how much longer.
//!
//! An instance's *origin* is one of three. It is *registered* by a live client, *retained* while its lost
//! client may return, or *imported* from another registry. Operators see the origin and the remaining time in
//! `muster instance list`. A drain uses them too, because an instance that is about to be removed is no
//! replacement.
//!
//! This file only reads deadlines. To change one, see `mod.rs` and `returns.rs` for ended connections,
//! `last_known.rs` for saved instances, and `imported.rs` and `source.rs` for imported instances.

use super::source::SILENT_AFTER;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::cluster::message::ProviderLocation;
use crate::model::instance::Instance;
use crate::naming::Naming;
use crate::naming::retention::imported::{ImportedInstance, OwnedInstanceKey, instance_key};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The reason why an instance is listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OriginKind {
    /// A client has registered it in this cluster.
    Registered,
    /// Its client is gone, but may return.
    Retained,
    /// It is registered in another registry.
    #[serde(rename = "copied")]
    Imported,
    /// An origin of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Why an instance is listed, and for how much longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceOrigin {
    /// The reason.
    pub kind: OriginKind,
    /// The registry that an imported instance comes from.
    pub source: Option<String>,
    /// Time until it is removed.
    /// Null while its client or source keeps it listed.
    pub remaining_millis: Option<u64>,
}

impl InstanceOrigin {
    /// The origin of an instance that is persistent or has a live client.
    pub const REGISTERED: Self = Self { kind: OriginKind::Registered, source: None, remaining_millis: None };

    fn retained(now: Millis, until: Millis) -> Self {
        Self { kind: OriginKind::Retained, source: None, remaining_millis: Some(until.since(now).0) }
    }
}

/// The origins of one service's instances. Only retained and imported instances have an entry, so registered
/// instances take no memory.
#[derive(Debug, Default)]
pub struct Origins(BTreeMap<OwnedInstanceKey, InstanceOrigin>);

impl Origins {
    /// Returns the origin of a listed instance.
    pub fn of(&self, instance: &Instance) -> InstanceOrigin {
        self.0.get(&instance_key(instance)).cloned().unwrap_or(InstanceOrigin::REGISTERED)
    }

    /// Returns whether `instance` has a remaining time: it will be removed unless its client or its source
    /// returns.
    pub fn is_departing(&self, instance: &Instance) -> bool {
        self.0.get(&instance_key(instance)).is_some_and(|origin| origin.remaining_millis.is_some())
    }
}

impl Naming {
    /// Returns the origins of the instances of `service`.
    pub fn origins(&self, now: Millis, service: &ServiceKey) -> Origins {
        let last_known = &self.registry.last_known;
        let mut origins = BTreeMap::new();
        // One address can have several origins, so they are inserted in rising order of precedence: saved,
        // imported, retained with the latest deadline last, and registered by a live client.
        for (key, until) in last_known.saved_until(service, self.hold_end) {
            origins.insert(key.clone(), InstanceOrigin::retained(now, until));
        }
        for import in last_known.imported.listed(service) {
            origins.insert(instance_key(&import.instance), self.origin_of_import(now, service, import));
        }
        let entry = self.registry.services.get(service);
        let mut publications: Vec<_> = (entry.into_iter().flat_map(|entry| entry.publications.iter()))
            .map(|(client, one)| (self.retained_until(now, &PublicationKey::new(client, service)), one))
            .collect();
        publications.sort_unstable_by_key(|(until, _)| until.unwrap_or(Millis(u64::MAX)));
        for (until, publication) in publications {
            for key in publication.instances.iter().map(|instance| instance_key(instance)) {
                match until {
                    Some(until) => origins.insert(key, InstanceOrigin::retained(now, until)),
                    None => origins.remove(&key),
                };
            }
        }
        Origins(origins)
    }

    /// Returns until when a publication is retained, or `None` if its connection is not known to be lost.
    ///
    /// The connection may have ended at this node, its member may be gone, or its member may have announced
    /// the retention through Distro.
    pub(in crate::naming) fn retained_until(&self, now: Millis, key: &PublicationKey) -> Option<Millis> {
        if matches!(key.client, ClientId::Connection(_)) && self.is_retained(&key.client) {
            let ended_at = self.registry.clients.get(&key.client)?.last_contact.at();
            let end = self.grace_end(ended_at + self.options.reconnect_grace);
            let is_kept = |_: &Millis| self.keeps_clients_of_others(now);
            let isolation_end =
                self.no_quorum_since.filter(is_kept).map(|at| at + self.options.isolation_grace);
            return Some(end.max(isolation_end.unwrap_or_default()));
        }
        let announced = || Some(self.grace_end(self.distro.as_ref()?.retained_until(key)?));
        self.orphan_deadline(now, key).or_else(announced)
    }

    /// Returns the origin of a listed imported instance. It has no remaining time while the source keeps
    /// listing it.
    fn origin_of_import(
        &self,
        now: Millis,
        service: &ServiceKey,
        import: &ImportedInstance,
    ) -> InstanceOrigin {
        // This provider was registered here, not in the source, and its connection has ended.
        if import.location == ProviderLocation::Departed {
            return InstanceOrigin::retained(now, import.expires);
        }
        let is_kept = import.is_at_source() && self.registry.last_known.imported.is_linked(service);
        let until = if is_kept { import.expires.max(self.imported_kept_until(now)) } else { import.expires };
        let is_current = import.omitted.is_none() && now.since(import.listed_at) < SILENT_AFTER;
        InstanceOrigin {
            kind: OriginKind::Imported,
            source: Some(import.source.as_deref().unwrap_or("Nacos").to_owned()),
            remaining_millis: (!is_current).then_some(until.since(now).0),
        }
    }
}
