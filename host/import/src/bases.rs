//! The bases of the items other than configurations, in the form in which the cluster stores them.
//!
//! A base is what Nacos had when the link last handled the item. So an item that has one, but is missing on
//! Muster, was removed there. That of a namespace, user, role or permission is its mere presence: the node
//! itself knows whether an import wrote a password, and whether a client has registered an instance.

use super::entry::{EntryId, Seen};
use super::lease::Lease;
use super::services::{DurableService, Part, PartId};
use crate::source::ServiceName;
use muster_command::Failure;
use muster_core::migration::import::{ImportResult, ImportStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

const ACCOUNTS: &str = "account ";
const SERVICES: &str = "service ";
/// Ends the name of the base that says that all others of its kind are stored.
/// It sorts last, so it is written last.
const COMPLETE: &str = "~";

pub(super) type ServiceBases = BTreeMap<ServiceName, DurableService>;

/// The state from which `--follow` starts.
/// With `None`, the bases are not known, so what differs is only listed.
pub(super) struct Baseline {
    pub versions: BTreeMap<EntryId, Seen>,
    /// Includes the namespaces.
    pub accounts: Option<BTreeSet<EntryId>>,
    pub services: Option<ServiceBases>,
}

/// Returns whether both sides have the user `id`, with different passwords.
/// It is not copied, but needs a base, or its removal on Muster would let Nacos's user in.
pub(super) fn is_existing_user(id: &EntryId, result: &ImportResult) -> bool {
    matches!(id, EntryId::User(_)) && result.status == ImportStatus::Conflicting
}

/// Records that nothing is copied yet, so that a successor completes a first copy that was interrupted.
pub(super) async fn begin(lease: &Lease<'_>) -> Result<(), Failure> {
    store_accounts(lease, &BTreeSet::new()).await?;
    store_services(lease, &ServiceBases::new()).await
}

pub(super) fn load(lease: &Lease<'_>) -> Baseline {
    let accounts =
        read::<EntryId, ()>(lease, ACCOUNTS).map(|all| all.into_iter().map(|(id, ())| id).collect());
    let services = read::<([String; 3], PartId), (bool, Option<Part>)>(lease, SERVICES).map(|all| {
        let mut services = ServiceBases::new();
        for (([namespace, group, name], id), (ephemeral, part)) in all {
            let service = services.entry(ServiceName { namespace, group, name }).or_default();
            service.ephemeral = ephemeral;
            match part {
                Some(part) => drop(service.parts.insert(id, part)),
                None => service.kept.extend([id]),
            }
        }
        services
    });
    Baseline { versions: BTreeMap::new(), accounts, services }
}

pub(super) async fn store_accounts(lease: &Lease<'_>, ids: &BTreeSet<EntryId>) -> Result<(), Failure> {
    store(lease, ACCOUNTS, ids.iter().map(|id| (id, ()))).await
}

pub(super) async fn store_services(lease: &Lease<'_>, services: &ServiceBases) -> Result<(), Failure> {
    let parts = services.iter().flat_map(|(ServiceName { namespace, group, name }, service)| {
        let copied = service.parts.iter().map(|(id, part)| (id, Some(part)));
        let kept = service.kept.iter().map(|id| (id, None));
        copied.chain(kept).map(move |(id, part)| (([namespace, group, name], id), (service.ephemeral, part)))
    });
    store(lease, SERVICES, parts).await
}

/// Returns `None` unless all bases of `kind` are stored, in a form that this release knows.
fn read<K: DeserializeOwned, V: DeserializeOwned>(lease: &Lease<'_>, kind: &str) -> Option<Vec<(K, V)>> {
    let stored = lease.bases.borrow();
    stored.get(&format!("{kind}{COMPLETE}"))?;
    let bases = stored.iter().filter_map(|(name, base)| Some((name.strip_prefix(kind)?, base)));
    let decode =
        |(name, base): (&str, &String)| serde_json::from_str(name).ok().zip(serde_json::from_str(base).ok());
    bases.filter(|(name, _)| *name != COMPLETE).map(decode).collect()
}

async fn store(
    lease: &Lease<'_>,
    kind: &str,
    bases: impl Iterator<Item = (impl Serialize, impl Serialize)>,
) -> Result<(), Failure> {
    let mut changes = BTreeMap::from([(format!("{kind}{COMPLETE}"), Some(String::new()))]);
    for (name, base) in bases {
        let name = serde_json::to_string(&name).map_err(Failure::failed)?;
        changes.insert(format!("{kind}{name}"), Some(serde_json::to_string(&base).map_err(Failure::failed)?));
    }
    for (name, stored) in lease.bases.borrow().iter().filter(|(name, _)| name.starts_with(kind)) {
        if changes.entry(name.clone()).or_default().as_ref() == Some(stored) {
            changes.remove(name);
        }
    }
    lease.record_bases(changes).await
}
