//! `--follow`: copies what changes in the source.
//!
//! Only entries that differ from the previous reading are sent, and never with the right to overwrite. So a source
//! that clients have left cannot undo what they do on Muster.

use super::entry::{Entry, EntryId, Label};
use super::plan::{Baseline, Seen, lacks_holder};
use super::report::{Report, reason};
use super::seeds::Seeder;
use super::services::{self, DurableService, SourceServices};
use super::target::{Batcher, LoopGuard, Mode};
use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, print_line};
use muster_base::clock::Clock;
use muster_base::escape;
use muster_core::Millis;
use muster_core::config::{BETA, ConfigKey, Md5, canonical_namespace};
use muster_core::ids::PUBLIC;
use muster_core::import::{ImportResult, ImportStatus};
use muster_import::{Notice, NoticeKind, Record, Selection, Server, ServiceName, Source, is_dubbo_metadata};
use serde_json::json;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Reading everything takes a request or two per configuration. After that, the source is spared for this many
/// times as long, and only its lists are read.
const FULL_READ_PAUSE_FACTOR: u64 = 4;

/// Why a round ended early.
enum Stop {
    /// The source's address leads to the target.
    Repointed,
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// The two loops, which run independently so that a long read of configurations cannot delay seeds.
#[derive(Clone, Copy)]
enum Lane {
    Configs,
    Services,
}

#[derive(Default)]
pub(super) struct FollowStatus {
    is_current: [bool; 2],
    last_failure: [String; 2],
    /// Printed warnings, so that each appears once.
    warnings: BTreeSet<String>,
    is_announced: bool,
    changes: u64,
    pub has_caught_up: bool,
    pub has_refusals: bool,
}

pub(super) struct Follower<'a> {
    pub server: &'a NodeClient,
    pub source: &'a Server,
    pub guard: &'a LoopGuard,
    pub selection: Selection,
    pub interval: Duration,
    pub is_text: bool,
    pub status: RefCell<FollowStatus>,
}

/// The state of [`Lane::Configs`].
struct ConfigLane {
    entries: BTreeMap<EntryId, Seen>,
    /// Users, roles and permissions that the previous full read lacked.
    missing: BTreeSet<EntryId>,
    /// Listed MD5s and times that differ from `entries`, but turned out to need no write.
    checked: BTreeMap<ConfigKey, (Option<Md5>, Option<Millis>)>,
    next_full_read: Millis,
}

/// The state of [`Lane::Services`].
struct ServiceLane {
    copied: BTreeMap<ServiceName, DurableService>,
    previous: BTreeMap<ServiceName, DurableService>,
    seeder: Seeder,
}

impl Follower<'_> {
    /// Runs until the source's address leads to the target.
    pub(super) async fn run(&self, Baseline { entries, services }: Baseline) {
        let configs = async {
            let clock = Clock::system();
            let mut lane = ConfigLane {
                entries,
                missing: BTreeSet::new(),
                checked: BTreeMap::new(),
                next_full_read: Millis(u64::MAX),
            };
            // The first copy was a full read, so catching up needs only the lists.
            let mut outcome = self.copy_configs(&mut lane, &clock).await;
            lane.next_full_read = clock.now();
            while self.finish_round(Lane::Configs, outcome).await {
                outcome = self.copy_configs(&mut lane, &clock).await;
            }
        };
        let services = async {
            let mut lane =
                ServiceLane { previous: services.clone(), copied: services, seeder: Seeder::default() };
            while self.finish_round(Lane::Services, self.copy_services(&mut lane).await).await {}
        };
        tokio::select! {
            () = configs => {}
            () = services => {}
        }
    }

    /// Reports a round and waits for the next. Returns whether to go on.
    async fn finish_round(&self, lane: Lane, outcome: Result<(), Stop>) -> bool {
        match outcome {
            Err(Stop::Repointed) => return false,
            Err(Stop::Failed(failure)) => self.report_round(lane, Some(failure.to_string())),
            Ok(()) => self.report_round(lane, None),
        }
        tokio::time::sleep(self.interval).await;
        true
    }

    fn report_round(&self, lane: Lane, failure: Option<String>) {
        let (status, index) = (&mut *self.status.borrow_mut(), lane as usize);
        status.is_current[index] = failure.is_none();
        if let Some(reason) = failure.as_ref().filter(|reason| **reason != status.last_failure[index]) {
            let what = ["configurations and users", "services"][index];
            eprint_line(&escape::line(&format!("muster: cannot follow {what}: {reason}; retrying")));
            status.is_announced = false;
        }
        status.last_failure[index] = failure.unwrap_or_default();
        if status.is_current == [true; 2] && (!status.is_announced || status.changes > 0) {
            let changes = std::mem::take(&mut status.changes);
            (status.is_announced, status.has_caught_up) = (true, true);
            print_line(&if self.is_text {
                format!("caught up; changes copied: {changes}")
            } else {
                json!({ "event": "caught-up", "changes": changes }).to_string()
            });
        }
    }

    fn warn(&self, warning: String) {
        let line = format!("muster: {}", escape::line(&warning));
        if self.status.borrow_mut().warnings.insert(warning) {
            eprint_line(&line);
        }
    }

    fn report_change(&self, label: &Label, result: &ImportResult, is_deletion: bool) {
        match result.status {
            ImportStatus::New | ImportStatus::Changed => {
                self.status.borrow_mut().changes += 1;
                eprint_line(&escape::line(&format!(
                    "{} {label}",
                    if is_deletion { "deleted" } else { "copied" }
                )));
                if !result.code.is_empty() {
                    self.warn(format!("{label}: {}", reason(result)));
                }
            }
            ImportStatus::Conflicting | ImportStatus::Refused => {
                self.status.borrow_mut().has_refusals |= result.status == ImportStatus::Refused;
                self.warn(format!("{label} changed in the source, but was not copied: {}", reason(result)));
            }
            ImportStatus::Unchanged | ImportStatus::Skipped => {}
        }
    }

    /// Accepts the outcome of reading the source, unless it was the target that responded.
    async fn accept<T>(&self, read: Result<T, muster_import::Error>) -> Result<T, Stop> {
        if self.guard.is_target().await {
            return Err(Stop::Repointed);
        }
        read.map_err(|error| Failure::failed(error).into())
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
                self.report_change(&entry.id.label(), &result, false);
                let is_copied = result.status.is_written(false) || result.status == ImportStatus::Unchanged;
                lane.entries.insert(entry.id.clone(), Seen::new(&entry, is_copied));
            }
        }
        let copied =
            deleted.iter().rev().filter(|id| lane.entries.get(id).is_some_and(|seen| seen.is_copied));
        for (entry, result) in batcher.send_all(copied.filter_map(EntryId::deletion)).await? {
            self.report_change(&entry.id.label(), &result, true);
        }
        for id in &deleted {
            lane.entries.remove(id);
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
        while let Some(record) = records.next().await? {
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
        lane.missing = absent;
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
                    self.warn(notice.to_string());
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

    async fn read_services(&self) -> Result<SourceServices, muster_import::Error> {
        let selection =
            Selection { configs: false, access: false, history_since: None, ..self.selection.clone() };
        let mut records = Source::Server(self.source.clone()).read(selection);
        let mut services = SourceServices::default();
        while let Some(record) = records.next().await? {
            services.take(record);
        }
        Ok(services)
    }

    async fn copy_services(&self, lane: &mut ServiceLane) -> Result<(), Stop> {
        let source = self.accept(self.read_services().await).await?;
        // A member that cannot take seeds must not hold up the durable data.
        let seeded = lane.seeder.send(self.server, &source).await;
        let mut wanted = source.durable(&mut Report::default());
        // Paging can miss an item, so it is deleted only when two listings lack it.
        for (name, previous) in std::mem::replace(&mut lane.previous, wanted.clone()) {
            let blank = || DurableService { ephemeral: previous.ephemeral, ..DurableService::default() };
            let service = wanted.entry(name).or_insert_with(blank);
            for (id, part) in previous.parts {
                service.parts.entry(id).or_insert(part);
            }
        }
        for (name, copied) in &lane.copied {
            let blank = || DurableService { ephemeral: copied.ephemeral, ..DurableService::default() };
            wanted.entry(name.clone()).or_insert_with(blank);
        }
        for (name, service) in &wanted {
            let copied = lane.copied.entry(name.clone()).or_default();
            copied.ephemeral = service.ephemeral;
            for (id, result) in services::copy(self.server, name, service, copied, Mode::Write).await? {
                self.report_change(&services::label(name, &id), &result, !service.parts.contains_key(&id));
                match service.parts.get(&id) {
                    // The cause may pass, so the next round tries again.
                    _ if result.status == ImportStatus::Refused => {}
                    Some(part) => drop(copied.parts.insert(id, part.clone())),
                    None => drop(copied.parts.remove(&id)),
                }
            }
        }
        lane.copied.retain(|_, service| !service.parts.is_empty());
        seeded?.into_iter().for_each(|warning| self.warn(warning));
        Ok(())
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
