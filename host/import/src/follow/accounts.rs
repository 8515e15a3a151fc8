//! Copies changed namespaces, users, roles and permissions from the source, by a comparison with their bases.

use super::status::Gap;
use super::{Lane, NacosLink, REMOVED_IN_NACOS, Stop};
use crate::entry::{Entry, EntryId, Item, Seen};
use crate::plan::lacks_holder;
use crate::report::reason;
use crate::source::{Error, Record, Selection, Source};
use crate::target::{Batcher, Mode};
use crate::{bases, roles};
use muster_api::import_items::ConfigItem;
use muster_core::migration::import::{ImportResult, ImportStatus};
use std::collections::{BTreeMap, BTreeSet};

const NOT_FOLLOWED: &str = "accounts do not follow Nacos while Muster is the writable side";
/// The administrator of Nacos. Muster's usually has the same name, and a password of its own.
const ADMINISTRATOR: &str = "nacos";

/// The state of the copy.
#[derive(Default)]
pub(super) struct Accounts {
    /// The items that both sides have had. `None` until the first comparison, if that is not known.
    bases: Option<BTreeSet<EntryId>>,
}

/// The result of a comparison.
#[derive(Default)]
struct Found {
    left_out: Vec<String>,
    differences: Vec<String>,
    other_administrator: Option<String>,
}

impl Accounts {
    pub(super) fn new(bases: Option<BTreeSet<EntryId>>) -> Self {
        Self { bases }
    }

    /// Returns the items that both sides have had, if they are known.
    pub(super) const fn shared(&self) -> Option<&BTreeSet<EntryId>> {
        self.bases.as_ref()
    }
}

impl NacosLink<'_> {
    /// Compares both sides, and reports what differs. Unless `is_following`, it writes only namespaces.
    pub(super) async fn copy_accounts(
        &self,
        accounts: &mut Accounts,
        is_following: bool,
    ) -> Result<(), Stop> {
        let found = self.compare_accounts(&mut accounts.bases, is_following).await?;
        if let Some((lease, ids)) = self.lease.zip(accounts.bases.as_ref()) {
            bases::store_accounts(lease, ids).await?;
        }
        found.left_out.into_iter().for_each(|item| self.leave_out(Lane::Configs, item));
        found.differences.into_iter().for_each(|item| self.list_difference(Lane::Configs, item));
        if let Some(item) = found.other_administrator {
            self.status.borrow_mut().add(Lane::Configs, item, Gap::Expected);
        }
        Ok(())
    }

    async fn compare_accounts(
        &self,
        bases: &mut Option<BTreeSet<EntryId>>,
        is_following: bool,
    ) -> Result<Found, Stop> {
        let (mut listed, left_out) = self.accept(self.read_accounts().await).await?;
        let is_selected = |id: &EntryId| match id {
            EntryId::Namespace(id) => self.selection.has_namespace(id),
            _ => self.selection.access,
        };
        let mut absent: Vec<_> = bases
            .iter()
            .flatten()
            .filter(|id| is_selected(id) && !listed.contains_key(id))
            .cloned()
            .collect();
        // Paging can miss an item, so a deletion needs a second listing.
        if !absent.is_empty() {
            listed.extend(self.accept(self.read_accounts().await).await?.0);
            absent.retain(|id| !listed.contains_key(id));
        }
        let mut compared = Batcher::new(self.server, Mode::Compare).send_all(listed.into_values()).await?;
        roles::mark_conflicts(self.server, &mut compared, bases.as_ref().unwrap_or(&BTreeSet::new())).await?;
        // Without bases, whatever Muster lacks may have been removed there.
        let missing = compared.iter().filter(|(_, result)| result.status == ImportStatus::New);
        let bases = bases.get_or_insert_with(|| missing.map(|(entry, _)| entry.id.clone()).collect());
        let mut found = Found { left_out, ..Found::default() };
        let mut equal = BTreeMap::new();
        for (entry, result) in compared {
            if lacks_holder(&entry.id, &equal).is_some() {
                continue;
            }
            if bases::is_existing_user(&entry.id, &result) {
                bases.insert(entry.id.clone());
            }
            if result.status == ImportStatus::New && bases.contains(&entry.id) {
                found.differences.push(format!(
                    "{} is in Nacos, but was removed on Muster or never copied",
                    entry.id.label()
                ));
            } else if self.settle_account(&entry, result, false, is_following, &mut found).await? {
                bases.insert(entry.id.clone());
                equal.insert(entry.id.clone(), Seen::new(&entry, true));
            }
        }
        for id in absent.iter().rev() {
            // A namespace is never deleted, because it may be in use on Muster.
            if let EntryId::Namespace(namespace) = id
                && self.has_namespace(namespace).await?
            {
                found.differences.push(format!("{} {REMOVED_IN_NACOS}", id.label()));
                continue;
            }
            let mut is_gone = true;
            for (entry, result) in Batcher::new(self.server, Mode::Compare).send_all(id.deletion()).await? {
                is_gone = self.settle_account(&entry, result, true, is_following, &mut found).await?;
            }
            if is_gone {
                bases.remove(id);
            }
        }
        Ok(found)
    }

    /// Returns whether the namespace `id` is created on Muster.
    async fn has_namespace(&self, id: &str) -> Result<bool, Stop> {
        let item = ConfigItem::Namespace { id: id.into(), name: id.into(), description: String::new() };
        let entry = Entry { id: EntryId::Namespace(id.into()), item: Item::Config(item) };
        let compared = Batcher::new(self.server, Mode::Compare).send_all([entry]).await?;
        Ok(compared.iter().any(|(_, result)| result.status == ImportStatus::Unchanged))
    }

    /// Writes `entry` if the `result` of its comparison calls for that.
    /// Returns whether both sides are equal then.
    async fn settle_account(
        &self,
        entry: &Entry,
        mut result: ImportResult,
        is_deletion: bool,
        is_following: bool,
        found: &mut Found,
    ) -> Result<bool, Stop> {
        let label = entry.id.label();
        let state = if is_deletion { REMOVED_IN_NACOS } else { "differs" };
        if result.status.is_written(false) {
            if !is_following && entry.id.is_access() {
                found.differences.push(format!("{label} {state}: {NOT_FOLLOWED}"));
                return Ok(false);
            }
            if let Some((_, written)) =
                Batcher::new(self.server, Mode::Write).send_all([entry.clone()]).await?.pop()
            {
                result = written;
            }
        }
        if result.status == ImportStatus::Conflicting {
            let state = if is_deletion { state } else { "is not copied" };
            let item = format!("{label} {state}: {}", reason(&result));
            if matches!(&entry.id, EntryId::User(name) if name == ADMINISTRATOR) && !is_deletion {
                found.other_administrator = Some(item);
            } else {
                found.differences.push(item);
            }
            return Ok(false);
        }
        found.left_out.extend(self.report_change(&label, &result, is_deletion));
        Ok(result.status != ImportStatus::Refused)
    }

    /// Returns the items of the source, and those that it does not reveal.
    async fn read_accounts(&self) -> Result<(BTreeMap<EntryId, Entry>, Vec<String>), Error> {
        let selection =
            Selection { configs: false, naming: false, history_since: None, ..self.selection.clone() };
        let mut records = Source::Server(self.source.clone()).read(selection);
        let mut listed = BTreeMap::new();
        let mut losses = Vec::new();
        while let Some(record) = records.next().await? {
            match record {
                Record::Notice(notice) => losses.extend(notice.kind.is_loss().then(|| notice.to_string())),
                // Nacos keeps the roles of a removed user, and Muster does not.
                Record::Role(role) if !listed.contains_key(&EntryId::User(role.user.clone())) => {}
                record => listed.extend(Entry::from_record(record).map(|entry| (entry.id.clone(), entry))),
            }
        }
        Ok((listed, losses))
    }
}
