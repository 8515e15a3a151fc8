//! Copies changed configurations from the source.
//!
//! A round lists all configurations, which shows changed contents.
//! Beta releases and metadata take a request or two per configuration, so only a few are read in each round.
//! A round that completes a switch reads all beta releases.

use super::accounts::Accounts;
use super::two_way::ConfigLink;
use super::{Lane, NacosLink, Stop, in_turn};
use crate::digests::{Listing, TargetDigests, list_source};
use crate::entry::{Entry, EntryId, Seen};
use crate::source::{Error, Notice, NoticeKind, Record};
use crate::target::{Batcher, Mode};
use futures_util::{StreamExt, stream};
use muster_command::Failure;
use muster_core::Millis;
use muster_core::config::{BETA, ConfigKey, Md5};
use muster_core::migration::MigrationSide;
use muster_core::migration::import::ImportStatus;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Number of rounds within which every configuration is read, unless that takes more than
/// [`MAX_ROUTINE_READS`].
const DETAIL_CYCLE: usize = 300;
/// Maximum number of unchanged configurations per round, and of those with a beta release.
const MAX_ROUTINE_READS: usize = 8;
/// Number of concurrent requests for beta releases before a switch.
const BETA_CONCURRENCY: usize = 8;
/// Number of configurations whose contents are held in memory together.
const READ_BATCH_SIZE: usize = 32;
/// The pause after a listing lasts at least this many times as long, which bounds the load on a large source.
const LISTING_PAUSE_FACTOR: u32 = 2;

/// The state of [`Lane::Configs`].
#[derive(Default)]
struct ConfigLane {
    entries: BTreeMap<EntryId, Seen>,
    accounts: Accounts,
    /// Listed MD5s and times that differ from `entries`, but turned out to need no write.
    checked: BTreeMap<ConfigKey, (Option<Md5>, Option<Millis>)>,
    /// Changes that the target refused. They are sent again when they change again.
    refused: BTreeMap<EntryId, String>,
    /// Versions that the source has, but that are not copied.
    losses: BTreeMap<EntryId, String>,
    /// Whether the items that only Muster has are named.
    has_named_leftovers: bool,
    round: usize,
    listing_time: Duration,
}

/// The result of one read.
#[derive(Default)]
struct Changes {
    changed: Vec<Entry>,
    deleted: Vec<EntryId>,
}

impl NacosLink<'_> {
    pub(super) async fn follow_configs(
        &self,
        entries: BTreeMap<EntryId, Seen>,
        accounts: Accounts,
    ) -> Result<(), Failure> {
        let mut lane = ConfigLane { entries, accounts, ..ConfigLane::default() };
        let mut link = self.lease.map(|lease| ConfigLink::new(lease, &lane.entries));
        while self.run_round(Lane::Configs, pin!(self.copy_configs(&mut lane, link.as_mut()))).await? {
            sleep((lane.listing_time * LISTING_PAUSE_FACTOR).saturating_sub(self.interval)).await;
            lane.round += 1;
        }
        Ok(())
    }

    async fn copy_configs(
        &self,
        lane: &mut ConfigLane,
        mut link: Option<&mut ConfigLink<'_>>,
    ) -> Result<(), Stop> {
        if let Some(link) = &mut link {
            self.read_target(link).await?;
        }
        let is_following = link.as_ref().is_none_or(|link| link.writable == MigrationSide::Nacos);
        self.copy_accounts(&mut lane.accounts, is_following).await?;
        let started = Instant::now();
        let none = TargetDigests::default();
        let listing =
            list_source(self.source, &self.selection, link.as_ref().map_or(&none, |link| &link.target)).await;
        lane.listing_time = if listing.is_ok() { started.elapsed() } else { Duration::ZERO };
        let listing = self.accept(listing).await?;
        let mut keys = BTreeSet::new();
        match &mut link {
            Some(link) if self.source.has_configs() => {
                self.reconcile(link, &listing, lane.round).await?;
                lane.adopt(link, &listing);
            }
            Some(_) => {}
            None => keys = lane.suspects(&listing),
        }
        let link = link.as_deref();
        keys.extend(lane.routine_reads(&listing));
        if let Some(link) = link.filter(|link| link.is_switching) {
            let valid = listing.keys().filter(|key| !link.has_invalid_name(key));
            keys.extend(self.accept(self.find_betas(valid.cloned().collect()).await).await?);
        }
        keys.retain(|key| !link.is_some_and(|link| link.has_invalid_name(key)));
        for keys in Vec::from_iter(keys).chunks(READ_BATCH_SIZE) {
            let read = self.read_configs(lane, keys, &listing, link).await;
            // The address is checked again only before a write.
            if !read.as_ref().is_ok_and(|changes| changes.changed.is_empty() && changes.deleted.is_empty()) {
                self.write(lane, self.accept(read).await?).await?;
            }
        }
        for item in lane.refused.values().chain(lane.losses.values()) {
            self.leave_out(Lane::Configs, item.clone());
        }
        if let Some(link) = link {
            link.settle(lane.betas().next()).await?;
        } else if !lane.has_named_leftovers {
            self.name_leftover_configs(&listing).await?;
            if let Some(shared) = lane.accounts.shared().filter(|_| self.selection.access) {
                self.name_leftover_accounts(shared).await?;
            }
            lane.has_named_leftovers = true;
        }
        Ok(())
    }

    /// Returns those of `keys` that have a beta release in the source.
    async fn find_betas(&self, keys: Vec<ConfigKey>) -> Result<Vec<ConfigKey>, Error> {
        let read = async |key: ConfigKey| (is_gone(self.source.beta(&key).await), key);
        let mut reads = stream::iter(keys).map(read).buffer_unordered(BETA_CONCURRENCY);
        let mut found = Vec::new();
        while let Some((is_absent, key)) = reads.next().await {
            found.extend((!is_absent?).then_some(key));
        }
        Ok(found)
    }

    async fn write(
        &self,
        lane: &mut ConfigLane,
        Changes { mut changed, deleted }: Changes,
    ) -> Result<(), Stop> {
        changed.sort_by(|left, right| left.id.cmp(&right.id));
        let mut batcher = Batcher::new(self.server, Mode::Write);
        for (entry, result) in batcher.send_all(changed).await? {
            match self.report_change(&entry.id.label(), &result, false) {
                Some(item) => lane.refused.insert(entry.id.clone(), item),
                None => lane.refused.remove(&entry.id),
            };
            let is_copied = result.status.is_written(false) || result.status == ImportStatus::Unchanged;
            lane.entries.insert(entry.id.clone(), Seen::new(&entry, is_copied));
        }
        let copied =
            deleted.iter().rev().filter(|id| lane.entries.get(id).is_some_and(|seen| seen.is_copied));
        let sent = batcher.send_all(copied.filter_map(EntryId::deletion)).await?;
        for id in &deleted {
            lane.entries.remove(id);
            lane.refused.remove(id);
        }
        for (entry, result) in sent {
            let refusal = self.report_change(&entry.id.label(), &result, true);
            lane.refused.extend(refusal.map(|item| (entry.id, item)));
        }
        Ok(())
    }

    /// Reads the formal versions and the beta releases of `keys`.
    /// With a `link`, that copies the formal contents.
    async fn read_configs(
        &self,
        lane: &mut ConfigLane,
        keys: &[ConfigKey],
        listing: &Listing,
        link: Option<&ConfigLink<'_>>,
    ) -> Result<Changes, Error> {
        let mut changes = Changes::default();
        for key in keys {
            let formal = EntryId::Version(key.clone(), String::new());
            let beta = EntryId::Version(key.clone(), BETA.into());
            let read = self.source.beta(key).await.map(|beta| beta.map(Record::Gray));
            if link.is_some_and(|link| link.writable == MigrationSide::Muster) {
                lane.losses.remove(&beta);
                if !is_gone(read)? {
                    lane.losses.insert(
                        beta,
                        format!("{key} has a beta release in Nacos, although Muster is the writable side"),
                    );
                }
                continue;
            }
            self.compare(lane, beta, read, &mut changes)?;
            let read = self.source.config(key).await;
            if let Some(link) = link {
                let stored = link.target.items.get(key).and_then(|item| item.md5);
                let has_same_content = |config: &crate::source::Config| Some(config.version.md5) == stored;
                let config = if matches!(read, Err(Error::Unusable(_))) { None } else { read? };
                let entry = config.filter(has_same_content).map(Record::Config).and_then(Entry::from_record);
                changes.changed.extend(entry.filter(|entry| lane.has_changed(entry)));
                continue;
            }
            lane.checked.remove(key);
            if !self.compare(lane, formal, read.map(|config| config.map(Record::Config)), &mut changes)? {
                lane.checked
                    .extend(listing.get(key).map(|digest| (key.clone(), (digest.md5, digest.modified))));
            }
        }
        Ok(changes)
    }

    /// Adds a version to `changes` unless it is known or cannot be copied. Returns whether it did.
    fn compare(
        &self,
        lane: &mut ConfigLane,
        id: EntryId,
        read: Result<Option<Record>, Error>,
        changes: &mut Changes,
    ) -> Result<bool, Error> {
        match read {
            Err(Error::Unusable(notice)) => drop(lane.losses.insert(id, notice.to_string())),
            Err(error) => return Err(error),
            Ok(record) => {
                lane.losses.remove(&id);
                let Some(record) = record else {
                    changes.deleted.extend(lane.entries.contains_key(&id).then_some(id));
                    return Ok(true);
                };
                if let Some(version) = record.version().filter(|version| version.is_ambiguous) {
                    self.warn(Notice::one(NoticeKind::Ambiguous, &version.key).to_string());
                } else if let Some(entry) = Entry::from_record(record).filter(|entry| lane.has_changed(entry))
                {
                    changes.changed.push(entry);
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Returns whether a direct read says that the item does not exist.
fn is_gone<T>(read: Result<Option<T>, Error>) -> Result<bool, Error> {
    match read {
        Err(Error::Unusable(_)) => Ok(false),
        read => Ok(read?.is_none()),
    }
}

impl ConfigLane {
    fn has_changed(&self, entry: &Entry) -> bool {
        self.entries.get(&entry.id).is_none_or(|seen| seen.fingerprint != entry.fingerprint())
    }

    /// Returns the configurations that are known to have a beta release in the source.
    fn betas(&self) -> impl Iterator<Item = &ConfigKey> {
        self.entries.keys().chain(self.losses.keys()).filter_map(|id| match id {
            EntryId::Version(key, gray) if gray == BETA => Some(key),
            _ => None,
        })
    }

    /// Returns the configurations that are read in this round although the listing shows no change.
    fn routine_reads(&self, listing: &Listing) -> Vec<ConfigKey> {
        let count = listing.len().div_ceil(DETAIL_CYCLE).min(MAX_ROUTINE_READS);
        let betas = Vec::from_iter(self.betas());
        let betas = in_turn(betas.iter().copied(), MAX_ROUTINE_READS, self.round);
        in_turn(listing.keys(), count, self.round).chain(betas).cloned().collect()
    }

    /// Returns the configurations whose listed MD5 or time has changed, or that are no longer listed.
    fn suspects(&mut self, listing: &Listing) -> BTreeSet<ConfigKey> {
        self.checked.retain(|key, _| listing.contains_key(key));
        let unlisted = self.entries.keys().chain(self.losses.keys()).filter_map(|id| match id {
            EntryId::Version(key, gray) if gray.is_empty() && !listing.contains_key(key) => Some(key),
            _ => None,
        });
        let changed = listing.values().filter(|digest| {
            let seen = self.entries.get(&EntryId::Version(digest.key.clone(), String::new()));
            let is_same = seen.is_some_and(|seen| match digest.md5 {
                Some(_) => digest.md5 == seen.md5,
                None => digest.modified.is_none() || digest.modified == seen.modified,
            });
            !is_same && self.checked.get(&digest.key) != Some(&(digest.md5, digest.modified))
        });
        unlisted.chain(changed.map(|digest| &digest.key)).cloned().collect()
    }

    /// Forgets the versions that this lane no longer copies, and takes over the beta releases of
    /// an earlier link.
    fn adopt(&mut self, link: &ConfigLink<'_>, listing: &Listing) {
        let is_following = link.writable == MigrationSide::Nacos;
        let is_needed = |id: &EntryId| match id {
            EntryId::Version(key, gray) => is_following && (!gray.is_empty() || listing.contains_key(key)),
            _ => true,
        };
        self.entries.retain(|id, _| is_needed(id));
        self.refused.retain(|id, _| is_needed(id));
        for item in link.target.items.values().filter(|item| item.beta && is_following) {
            let unknown = Seen { fingerprint: 0, md5: None, modified: None, is_copied: true };
            self.entries.entry(EntryId::Version(item.key.clone(), BETA.into())).or_insert(unknown);
        }
    }
}
