//! Keeps a role of the source apart from a role of Muster that has the same name.
//!
//! Merging them would give the holders of each the permissions of the other. Muster does not store where a
//! role came from. It counts as the source's if Muster has granted it nothing of its own, and either nobody
//! holds it on Muster or the two have a holder in common.

use super::entry::{Entry, EntryId, Item};
use super::target::{Batcher, Mode, Sent};
use muster_api::import_items::AccessItem;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_core::access::ADMINISTRATOR;
use muster_core::migration::import::ImportStatus;
use std::collections::{BTreeMap, BTreeSet};

/// The contents of a role in the source, now or when it was copied.
#[derive(Default)]
struct SourceRole {
    users: BTreeSet<String>,
    permissions: Vec<(String, String)>,
}

/// Turns the new assignments and permissions of Muster's own roles into conflicts.
/// `compared` has all accounts of the source, and `bases` those that both sides have had.
pub(super) async fn mark_conflicts(
    server: &NodeClient,
    compared: &mut [Sent],
    bases: &BTreeSet<EntryId>,
) -> Result<(), Failure> {
    let roles = compare(server, compared.iter().map(|(entry, _)| &entry.id).chain(bases)).await?;
    let common: BTreeSet<_> = compared
        .iter()
        .filter(|(_, result)| matches!(result.status, ImportStatus::Unchanged | ImportStatus::Changed))
        .map(|(entry, _)| &entry.id)
        .collect();
    let has_common_holder =
        |id: &&EntryId| matches!(id, EntryId::Role(user, _) if common.contains(&EntryId::User(user.clone())));
    let related: BTreeSet<_> =
        common.iter().copied().filter(has_common_holder).chain(bases).filter_map(EntryId::role).collect();
    let mut own = BTreeSet::new();
    for (entry, result) in &roles {
        let Some(role) = entry.id.role() else { continue };
        let is_own = match result.status {
            // It means the same on both sides.
            _ if role == ADMINISTRATOR => false,
            ImportStatus::New => false,
            ImportStatus::Unchanged => !related.contains(role),
            _ => true,
        };
        own.extend(is_own.then_some(role));
    }
    for (entry, result) in compared {
        if result.status == ImportStatus::New && entry.id.role().is_some_and(|role| own.contains(role)) {
            *result = ImportStatus::Conflicting.because("own-role");
        }
    }
    Ok(())
}

/// Compares each role that `ids` name as a whole.
async fn compare(server: &NodeClient, ids: impl Iterator<Item = &EntryId>) -> Result<Vec<Sent>, Failure> {
    let mut roles = BTreeMap::<String, SourceRole>::new();
    for id in ids.collect::<BTreeSet<_>>() {
        match id.clone() {
            EntryId::Role(user, role) => drop(roles.entry(role).or_default().users.insert(user)),
            EntryId::Permission(role, resource, action) => {
                roles.entry(role).or_default().permissions.push((resource, action));
            }
            _ => {}
        }
    }
    let entries = roles.into_iter().map(|(role, SourceRole { users, permissions })| Entry {
        id: EntryId::Role(String::new(), role.clone()),
        item: Item::Access(AccessItem::CompareRole(role, users, permissions)),
    });
    Batcher::new(server, Mode::Compare).send_all(entries).await
}
