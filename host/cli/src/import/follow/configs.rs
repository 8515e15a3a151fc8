//! Copies changed configurations, users, roles and permissions from the source.

use super::{Follower, Lane, Stop};
use crate::import::entry::{Entry, EntryId};
use crate::import::plan::{Seen, lacks_holder};
use crate::import::target::{Batcher, Mode};
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_core::config::{BETA, ConfigKey, Md5, canonical_namespace};
use muster_core::ids::PUBLIC;
use muster_core::import::ImportStatus;
use muster_core::migration::is_dubbo_metadata;
use muster_import::{Notice, NoticeKind, Record, Selection, Source};
use std::collections::{BTreeMap, BTreeSet};

/// Reading everything takes a request or two per configuration. After that, the source is spared for this many
/// times as long, and only its lists are read.
const FULL_READ_PAUSE_FACTOR: u64 = 4;

/// The state of [`Lane::Configs`].
struct ConfigLane {
    entries: BTreeMap<EntryId, Seen>,
    /// Users, roles and permissions that the previous full read lacked.
    missing: BTreeSet<EntryId>,
    /// Listed MD5s and times that differ from `entries`, but turned out to need no write.
    checked: BTreeMap<ConfigKey, (Option<Md5>, Option<Millis>)>,
    next_full_read: Millis,
    /// Changes that the target refused. They are sent again when they change again.
    refused: BTreeMap<EntryId, String>,
    /// What the source has, but cannot provide. Each full read replaces it.
    losses: BTreeSet<String>,
}

impl Follower<'_> {
    pub(super) async fn follow_configs(&self, entries: BTreeMap<EntryId, Seen>) {
        let clock = Clock::system();
        let mut lane = ConfigLane {
            entries,
            missing: BTreeSet::new(),
            checked: BTreeMap::new(),
            next_full_read: Millis(u64::MAX),
            refused: BTreeMap::new(),
            losses: BTreeSet::new(),
        };
        // The first copy was a full read, so catching up needs only the lists.
        let mut outcome = self.copy_configs(&mut lane, &clock).await;
        lane.next_full_read = clock.now();
        while self.finish_round(Lane::Configs, outcome).await {
            outcome = self.copy_configs(&mut lane, &clock).await;
        }
    }

    async fn copy_configs(&self, lane: &mut ConfigLane, clock: &Clock) -> Result<(), Stop> {
        let started_at = clock.now();
        let is_full = started_at >= lane.next_full_read;
        let read = if is_full { self.read_all(lane).await } else { self.read_lists(lane).await };
        let (mut changed, deleted) = self.accept(read).await?;
        if is_full {
            let now = clock.now();
            lane.next_full_read = now + Millis((now - started_at).0 * FULL_READ_PAUSE_FACTOR);
        }
        changed.sort_by(|left, right| left.id.cmp(&right.id));
        let mut batcher = Batcher::new(self.server, Mode::Write);
        for stage in changed.chunk_by(|left, right| left.id.label().kind == right.id.label().kind) {
            let ready = stage.iter().filter(|entry| lacks_holder(&entry.id, &lane.entries).is_none());
            for (entry, result) in batcher.send_all(ready.cloned().collect::<Vec<_>>()).await? {
                match self.report_change(&entry.id.label(), &result, false) {
                    Some(item) => lane.refused.insert(entry.id.clone(), item),
                    None => lane.refused.remove(&entry.id),
                };
                let is_copied = result.status.is_written(false) || result.status == ImportStatus::Unchanged;
                lane.entries.insert(entry.id.clone(), Seen::new(&entry, is_copied));
            }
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
        for item in lane.refused.values().chain(&lane.losses) {
            self.leave_out(Lane::Configs, item.clone());
        }
        Ok(())
    }

    /// Returns the entry of a record, unless the source has two contents for it.
    fn unambiguous_entry(&self, record: Record) -> Option<Entry> {
        if let Some(version) = record.version().filter(|version| version.is_ambiguous) {
            self.warn(Notice::one(NoticeKind::Ambiguous, &version.key).to_string());
            return None;
        }
        Entry::from_record(record)
    }

    /// Reads everything. Returns the changed entries and the ids of the deleted ones.
    async fn read_all(
        &self,
        lane: &mut ConfigLane,
    ) -> Result<(Vec<Entry>, Vec<EntryId>), muster_import::Error> {
        let selection = Selection { naming: false, history_since: None, ..self.selection.clone() };
        let mut records = Source::Server(self.source.clone()).read(selection);
        let (mut changed, mut absent) = (Vec::new(), lane.entries.keys().cloned().collect::<BTreeSet<_>>());
        let mut losses = BTreeSet::new();
        while let Some(record) = records.next().await? {
            if let Record::Notice(notice) = &record
                && notice.kind.is_loss()
            {
                losses.insert(notice.to_string());
            }
            if let Some(entry) = self.unambiguous_entry(record) {
                absent.remove(&entry.id);
                changed.extend(lane.has_changed(&entry).then_some(entry));
            }
        }
        // Paging can miss an item, so a deletion needs a direct read or a second listing.
        let mut deleted = Vec::new();
        for id in &absent {
            let is_deleted = match id {
                EntryId::Version(key, gray) if gray.is_empty() => is_gone(self.source.config(key).await)?,
                EntryId::Version(key, gray) => gray == BETA && is_gone(self.source.beta(key).await)?,
                _ => lane.missing.contains(id),
            };
            deleted.extend(is_deleted.then(|| id.clone()));
        }
        (lane.missing, lane.losses) = (absent, losses);
        Ok((changed, deleted))
    }

    /// Like [`Follower::read_all`], for the formal versions whose listed MD5 or time has changed.
    async fn read_lists(
        &self,
        lane: &mut ConfigLane,
    ) -> Result<(Vec<Entry>, Vec<EntryId>), muster_import::Error> {
        let Selection { namespaces: selected, skip_dubbo_metadata, .. } = &self.selection;
        let mut namespaces: BTreeSet<String> =
            selected.iter().map(|id| canonical_namespace(id).to_owned()).collect();
        if selected.is_empty() {
            namespaces.extend(self.source.namespaces().await?.into_iter().map(|namespace| namespace.id));
            namespaces.insert(PUBLIC.to_owned());
        }
        let formal = lane.entries.keys().filter_map(|id| match id {
            EntryId::Version(key, gray) if gray.is_empty() => Some((key.clone(), None)),
            _ => None,
        });
        let mut suspects: BTreeMap<_, _> = formal.collect();
        for namespace in &namespaces {
            for digest in self.source.digests(namespace).await? {
                let seen = lane.entries.get(&EntryId::Version(digest.key.clone(), String::new()));
                let is_same = seen.is_some_and(|seen| match digest.md5 {
                    Some(_) => digest.md5 == seen.md5,
                    None => digest.modified.is_none() || digest.modified == seen.modified,
                });
                let listed = (digest.md5, digest.modified);
                let is_same = is_same || lane.checked.get(&digest.key) == Some(&listed);
                if is_same || (*skip_dubbo_metadata && is_dubbo_metadata(&digest.key)) {
                    suspects.remove(&digest.key);
                } else {
                    suspects.insert(digest.key, Some(listed));
                }
            }
        }
        let (mut changed, mut deleted) = (Vec::new(), Vec::new());
        for (key, listed) in suspects {
            lane.checked.remove(&key);
            let entry = match self.source.config(&key).await {
                Ok(None) => {
                    deleted.push(EntryId::Version(key, String::new()));
                    continue;
                }
                Ok(Some(config)) => self.unambiguous_entry(Record::Config(config)),
                Err(muster_import::Error::Unusable(notice)) => {
                    lane.losses.insert(notice.to_string());
                    None
                }
                Err(error) => return Err(error),
            };
            match entry.filter(|entry| lane.has_changed(entry)) {
                Some(entry) => changed.push(entry),
                None => lane.checked.extend(listed.map(|listed| (key, listed))),
            }
        }
        Ok((changed, deleted))
    }
}

/// Returns whether a direct read says that the item does not exist.
fn is_gone<T>(read: Result<Option<T>, muster_import::Error>) -> Result<bool, muster_import::Error> {
    match read {
        Err(muster_import::Error::Unusable(_)) => Ok(false),
        read => Ok(read?.is_none()),
    }
}

impl ConfigLane {
    fn has_changed(&self, entry: &Entry) -> bool {
        self.entries.get(&entry.id).is_none_or(|seen| seen.fingerprint != entry.fingerprint())
    }
}
