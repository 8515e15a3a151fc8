//! Reads the whole source, compares it with the target, and writes the differences.

use super::admission;
use super::bases::Baseline;
use super::entry::{Entry, EntryId, Item, Label, Seen};
use super::left_out::LeftOut;
use super::progress::Progress;
use super::report::{Report, reason};
use super::roles;
use super::services::{self, DurableService, SourceServices};
use super::spool::Spool;
use super::target::{Batcher, Mode, Sent};
use crate::source::{Record, Records, ServiceName};
use muster_api::access::{AccountPage, ListRoles};
use muster_api::import_items::ConfigItem;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_core::access::ADMINISTRATOR;
use muster_core::migration::import::{ImportResult, ImportStatus};
use std::collections::{BTreeMap, BTreeSet};

const WRONG_MD5: &str = "it does not match the source's MD5, so it was edited by hand or damaged";

/// Returns why a role or a permission is left out, given the users and roles that are copied.
pub(super) fn lacks_holder(id: &EntryId, entries: &BTreeMap<EntryId, Seen>) -> Option<&'static str> {
    match id {
        EntryId::Role(user, _) => {
            let is_copied = entries.get(&EntryId::User(user.clone())).is_some_and(|seen| seen.is_copied);
            (!is_copied).then_some("other-user")
        }
        EntryId::Permission(role, ..) => {
            let mut roles = entries.range(EntryId::Role(String::new(), String::new())..);
            let is_held = roles
                .any(|(id, seen)| seen.is_copied && matches!(id, EntryId::Role(_, held) if held == role));
            (!is_held).then_some("unused-role")
        }
        _ => None,
    }
}

/// Returns whether a resource has all three parts, with no wildcard that Nacos would match across them.
fn is_usual_pattern(resource: &str) -> bool {
    match resource.splitn(3, ':').collect::<Vec<_>>()[..] {
        [_, _, rest] => rest == "*" || rest.starts_with("config/") || rest.starts_with("naming/"),
        _ => false,
    }
}

pub(super) struct Plan<'a> {
    server: &'a NodeClient,
    mode: Mode,
    pub report: Report,
    entries: BTreeMap<EntryId, Seen>,
    /// The services of the source, and their durable parts.
    pub services: SourceServices,
    durable: BTreeMap<ServiceName, DurableService>,
    /// The writes of namespaces and configurations, if they are to be applied.
    spool: Option<Spool>,
    access_writes: Vec<Entry>,
    existing_users: Vec<EntryId>,
    /// Versions that do not match the source's MD5, and therefore never count as verified.
    unverifiable: BTreeSet<EntryId>,
    /// Counts of the writes and verifications so far.
    pub written: u64,
    pub verified: u64,
}

impl<'a> Plan<'a> {
    /// Compares all `records` with the target. `mode` is how they would be written.
    pub(super) async fn new(
        server: &'a NodeClient,
        mut records: Records,
        mode: Mode,
        will_apply: bool,
    ) -> Result<Self, Failure> {
        let mut plan = Self {
            server,
            mode,
            report: Report::default(),
            entries: BTreeMap::new(),
            services: SourceServices::default(),
            durable: BTreeMap::new(),
            spool: will_apply.then(Spool::new).transpose()?,
            access_writes: Vec::new(),
            existing_users: Vec::new(),
            unverifiable: BTreeSet::new(),
            written: 0,
            verified: 0,
        };
        let mut batcher = Batcher::new(server, Mode::Compare);
        let mut progress = Progress::start();
        let mut services = SourceServices::default();
        let mut access = Vec::new();
        let mut count = 0_u64;
        while let Some(record) = records.next().await? {
            count += 1;
            progress.update(|| format!("comparing: {count} items"));
            if let Record::Notice(notice) = &record {
                plan.report.add_notice(notice);
            }
            let (is_ambiguous, has_wrong_md5) = record
                .version()
                .map_or((false, false), |version| (version.is_ambiguous, version.has_wrong_md5));
            let Some(entry) = services.take(record).and_then(Entry::from_record) else { continue };
            if is_ambiguous {
                if !mode.overwrites() {
                    plan.report.add(entry.id.label(), &ImportStatus::Conflicting.because("ambiguous"));
                    continue;
                }
                plan.report.note("later-of-two", entry.id.label().name);
            }
            if has_wrong_md5 {
                plan.report.md5_mismatches.push((entry.id.label(), WRONG_MD5.to_owned()));
                plan.unverifiable.insert(entry.id.clone());
            }
            if entry.id.is_access() {
                access.push(entry);
            } else {
                plan.add(batcher.push(entry).await?)?;
            }
        }
        plan.add(batcher.flush().await?)?;
        plan.compare_access(access).await?;
        admission::check(server, &mut services, &mut plan.report).await?;
        plan.durable = services.durable(&mut plan.report);
        for (done, (name, service)) in plan.durable.iter().enumerate() {
            progress.update(|| format!("comparing: {done} of {} services", plan.durable.len()));
            for (id, result) in
                services::copy(server, name, service, &DurableService::default(), Mode::Compare).await?
            {
                plan.report.add(services::label(name, &id), &result);
            }
        }
        plan.services = services;
        Ok(plan)
    }

    /// Drops the planned writes, for a link that decides by its bases instead. What is left out stays listed.
    pub(super) fn cancel(&mut self) {
        self.report.forget_writes();
        self.report.notes.push(
            "there is no first copy: the link copies changes, and `muster migration status` lists what \
             differs"
                .into(),
        );
    }

    /// Returns what the source had when the plan was applied.
    pub(super) fn into_baseline(self) -> Baseline {
        let (versions, others): (BTreeMap<_, _>, _) =
            self.entries.into_iter().partition(|(id, _)| matches!(id, EntryId::Version(..)));
        let accounts = others.into_iter().filter_map(|(id, seen)| seen.is_copied.then_some(id));
        let accounts = accounts.chain(self.existing_users);
        Baseline { versions, accounts: Some(accounts.collect()), services: Some(self.durable) }
    }

    fn add(&mut self, sent: Vec<Sent>) -> Result<(), Failure> {
        for (entry, result) in sent {
            self.report.add(entry.id.label(), &result);
            let is_written = result.status.is_written(self.mode.overwrites());
            if super::bases::is_existing_user(&entry.id, &result) {
                self.existing_users.push(entry.id.clone());
            }
            if !matches!(entry.id, EntryId::History(..)) {
                let seen = Seen::new(&entry, is_written || result.status == ImportStatus::Unchanged);
                self.entries.insert(entry.id.clone(), seen);
            }
            match &mut self.spool {
                Some(_) if is_written && entry.id.is_access() => self.access_writes.push(entry),
                Some(spool) if is_written => spool.push(&entry)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Compares users, then roles, then permissions, because each depends on what becomes of the former.
    async fn compare_access(&mut self, mut entries: Vec<Entry>) -> Result<(), Failure> {
        entries.sort_by(|left, right| left.id.cmp(&right.id));
        let mut batcher = Batcher::new(self.server, Mode::Compare);
        let mut progress = Progress::start();
        let mut compared = Vec::new();
        for entry in entries {
            progress.update(|| format!("comparing: {}", entry.id.label()));
            compared.extend(batcher.push(entry).await?);
        }
        compared.extend(batcher.flush().await?);
        roles::mark_conflicts(self.server, &mut compared, &BTreeSet::new()).await?;
        for (entry, result) in compared {
            if let Some(code) = lacks_holder(&entry.id, &self.entries) {
                self.report.add(entry.id.label(), &ImportStatus::Skipped.because(code));
                continue;
            }
            if matches!(&entry.id, EntryId::Permission(_, resource, _) if !is_usual_pattern(resource)) {
                self.report.note("unusual-pattern", entry.id.label().name);
            }
            self.add(vec![(entry, result)])?;
        }
        let administrators = self.entries.iter().filter_map(|(id, seen)| match id {
            EntryId::Role(user, role) if role == ADMINISTRATOR && seen.is_copied => Some(user),
            _ => None,
        });
        let administrators: Vec<_> = administrators.collect();
        if !administrators.is_empty() {
            let page = AccountPage { search: Some("accurate".into()), page_no: Some(1), page_size: Some(1) };
            let request = ListRoles { role: Some(ADMINISTRATOR.into()), username: None, page };
            let is_first = match self.server.call(&request).await {
                // The caller is an API key, which an administrator has created.
                Err(failure) if failure.error.is_denied() => false,
                roles => roles?.data.total_count == 0,
            };
            if is_first {
                administrators
                    .into_iter()
                    .for_each(|user| self.report.note("first-administrator", user.clone()));
            }
        }
        Ok(())
    }

    /// Writes the plan, and verifies the MD5 of every version that the target should have.
    pub(super) async fn apply(&mut self) -> Result<(), Failure> {
        let mut batcher = Batcher::new(self.server, self.mode);
        let mut progress = Progress::start();
        if let Some(spool) = self.spool.take() {
            let entries = spool.into_sorted();
            let total = entries.len();
            for entry in entries {
                progress.update(|| format!("writing: {} of {total} items", self.written));
                let sent = batcher.push(entry?).await?;
                self.count(sent);
            }
            let sent = batcher.flush().await?;
            self.count(sent);
        }
        self.write_services(&mut progress).await?;
        self.verify(&mut progress).await?;
        // The first administrator ends anonymous administration, so it comes as late as possible.
        let is_administrator = |id: &EntryId| matches!(id, EntryId::Role(_, role) if role == ADMINISTRATOR);
        let mut access = std::mem::take(&mut self.access_writes);
        access.sort_by_key(|entry| match &entry.id {
            EntryId::Permission(role, ..) if role == ADMINISTRATOR => 2,
            id => u8::from(is_administrator(id)),
        });
        for entry in access {
            progress.update(|| format!("writing: {}", entry.id.label()));
            let sent = batcher.push(entry).await?;
            self.count(sent);
        }
        let sent = batcher.flush().await?;
        self.count(sent);
        Ok(())
    }

    fn count(&mut self, sent: Vec<Sent>) {
        for (entry, result) in sent {
            if !self.count_one(entry.id.label(), &result)
                && let Some(seen) = self.entries.get_mut(&entry.id)
            {
                seen.is_copied = false;
            }
        }
    }

    /// Returns whether the write succeeded.
    fn count_one(&mut self, label: Label, result: &ImportResult) -> bool {
        if result.status.is_written(self.mode.overwrites()) {
            self.written += 1;
        } else if matches!(result.status, ImportStatus::Conflicting | ImportStatus::Refused) {
            self.report.left_out.push(LeftOut::failed(label, reason(result)));
            return false;
        }
        true
    }

    async fn write_services(&mut self, progress: &mut Progress) -> Result<(), Failure> {
        let conflicts =
            self.report.conflicts.iter().map(|(label, _)| (label.kind.as_str(), label.name.clone()));
        let left_out = self.report.left_out.iter().map(|item| (item.kind, item.name.clone()));
        let reported: BTreeSet<_> = conflicts.chain(left_out).collect();
        let mut services = std::mem::take(&mut self.durable);
        let total = services.len();
        for (done, (name, service)) in services.iter_mut().enumerate() {
            progress.update(|| format!("writing: {done} of {total} services"));
            for (id, result) in
                services::copy(self.server, name, service, &DurableService::default(), self.mode).await?
            {
                if result.status == ImportStatus::Refused {
                    service.parts.remove(&id);
                }
                let label = services::label(name, &id);
                if result.status.is_written(self.mode.overwrites())
                    || !reported.contains(&(label.kind.as_str(), label.name.clone()))
                {
                    self.count_one(label, &result);
                }
            }
        }
        self.durable = services;
        Ok(())
    }

    async fn verify(&mut self, progress: &mut Progress) -> Result<(), Failure> {
        let mut batcher = Batcher::new(self.server, Mode::Compare);
        let mut expected = self.entries.iter().filter_map(|(id, seen)| {
            let (EntryId::Version(key, gray), true) = (id, seen.is_copied) else { return None };
            let item = Item::Config(ConfigItem::Verify(key.clone(), gray.clone(), seen.md5?));
            Some(Entry { id: id.clone(), item })
        });
        loop {
            progress.update(|| format!("verifying: {} MD5s", self.verified));
            let (sent, is_last) = match expected.next() {
                Some(entry) => (batcher.push(entry).await?, false),
                None => (batcher.flush().await?, true),
            };
            for (entry, result) in sent {
                match result.status {
                    ImportStatus::Unchanged => {
                        self.verified += u64::from(!self.unverifiable.contains(&entry.id))
                    }
                    _ => self.report.left_out.push(LeftOut::failed(entry.id.label(), reason(&result))),
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_patterns_with_all_parts_are_usual() {
        for usual in [":*:*", "dev:*:*", "dev:G:config/a:b", "*:*:naming/orders*"] {
            assert!(is_usual_pattern(usual), "{usual}");
        }
        for unusual in ["*", "dev:*", "dev:*:*orders", "users/*"] {
            assert!(!is_usual_pattern(unusual), "{unusual}");
        }
    }
}
