//! The lease that lets one process at a time link a cluster with Nacos, and the writes that need it.

use crate::migration;
use muster_api::migration::{ChangeMigration, ListItemBases, MigrationResult, RecordItems};
use muster_base::escape;
use muster_command::node_api::NodeClient;
use muster_command::{Failure, eprint_line};
use muster_core::base::text::truncate_chars;
use muster_core::config::canonical_namespace;
use muster_core::migration::{
    LEASE, LinkFindings, LinkReport, MAX_CHANGE_ITEMS, Migration, MigrationChange, MigrationSide,
};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const DURATION: Duration = Duration::from_millis(LEASE.0);
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);
/// Leaves time for more attempts if a member does not respond.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// Keeps a request below its limit of 1 MiB, even if every character is escaped.
const MAX_RECORD_BYTES: usize = 256 << 10;
/// Maximum length of an error or a difference in a report to the cluster.
const MAX_REPORTED_CHARS: usize = 500;
const TAKEN_OVER: &str = "another `muster import --two-way` has taken over the link";

/// Returns the migration that is in progress, once its lease is free. Fails if its holder renews it.
pub(super) async fn wait_until_free(server: &NodeClient) -> Result<Option<Migration>, Failure> {
    let mut first: Option<(u64, Instant)> = None;
    loop {
        let Some((migration, summary)) = migration::read(server).await? else { return Ok(None) };
        match first {
            _ if !summary.running => return Ok(Some(migration)),
            Some((renewals, _)) if renewals != migration.renewals => {
                return Err(Failure::Failed(format!(
                    "another `muster import --two-way` links this cluster with {}: stop it first",
                    escape::line(&migration.source)
                )));
            }
            // The members' clocks may differ.
            Some((_, seen)) if seen.elapsed() >= DURATION => return Ok(Some(migration)),
            Some(_) => {}
            None => {
                eprint_line(&format!(
                    "muster: waiting up to {} s for the lease of another link",
                    DURATION.as_secs()
                ));
                first = Some((migration.renewals, Instant::now()));
            }
        }
        sleep(POLL_PAUSE).await;
    }
}

/// A lease that this process holds.
pub(super) struct Lease<'a> {
    server: &'a NodeClient,
    pub holder: String,
    /// When the last successful renewal was sent.
    renewed: Cell<Instant>,
    /// The next report. Its lag is that at the given time.
    report: RefCell<(LinkReport, Instant)>,
    /// Held during a renewal, so that an older report cannot replace a newer one.
    renewing: Mutex<()>,
    /// The state that the cluster has stored.
    pub bases: RefCell<BTreeMap<String, String>>,
    findings: Mutex<Option<LinkFindings>>,
}

/// Returns the stored bases of the items other than configurations.
async fn read_bases(server: &NodeClient) -> Result<BTreeMap<String, String>, Failure> {
    let mut bases = BTreeMap::<String, String>::new();
    loop {
        let page = server.call(&ListItemBases { after: bases.keys().next_back().cloned() }).await?.data.bases;
        if page.is_empty() {
            return Ok(bases);
        }
        bases.extend(page);
    }
}

/// Cuts a text to the length that a report allows.
pub(super) fn shorten(text: &str) -> String {
    truncate_chars(text, MAX_REPORTED_CHARS).to_owned()
}

fn check(result: MigrationResult) -> Result<(), Failure> {
    match result {
        MigrationResult::Done => Ok(()),
        MigrationResult::Missing => Err(Failure::failed("the migration has ended")),
        MigrationResult::Held => Err(Failure::failed(TAKEN_OVER)),
    }
}

impl<'a> Lease<'a> {
    /// Takes the lease of `resumed`, or else begins a migration.
    pub(super) async fn acquire(
        server: &'a NodeClient,
        source: &str,
        namespaces: &[String],
        writable: MigrationSide,
        resumed: Option<&Migration>,
    ) -> Result<Self, Failure> {
        let holder = format!("{:016x}", rand::random::<u64>());
        let now = Instant::now();
        let change = MigrationChange::Acquire {
            holder: holder.clone(),
            source: source.to_owned(),
            namespaces: namespaces.iter().map(|id| canonical_namespace(id).to_owned()).collect(),
            writable,
            renewals: resumed.map(|migration| migration.renewals),
        };
        if server.call(&ChangeMigration { change }).await?.data != MigrationResult::Done {
            return Err(Failure::failed("another link has started meanwhile, or the migration was ended"));
        }
        let stored =
            migration::read(server).await?.map(|(migration, _)| migration.report).unwrap_or_default();
        Ok(Self {
            server,
            holder,
            renewed: now.into(),
            report: (stored, now).into(),
            bases: read_bases(server).await?.into(),
            renewing: Mutex::new(()),
            findings: Mutex::new(None),
        })
    }

    /// Runs `work` for as long as the lease can be kept, and then releases it.
    /// Returns `None` if the migration ends.
    pub(super) async fn hold<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<Option<T>, Failure> {
        tokio::select! {
            outcome = work => {
                self.release().await;
                outcome.map(Some)
            }
            kept = self.keep() => kept.map(|()| None),
        }
    }

    /// Renews the lease until the migration ends, or fails when another link has taken it or the
    /// credential is refused.
    async fn keep(&self) -> Result<(), Failure> {
        loop {
            sleep(RENEWAL_PAUSE).await;
            match self.renew().await {
                Ok(MigrationResult::Missing) => return Ok(()),
                Ok(MigrationResult::Held) => return Err(Failure::failed(TAKEN_OVER)),
                Err(Failure::Request(request)) if request.error.is_denied() => {
                    return Err(Failure::Request(request));
                }
                // The rounds report a failure.
                Ok(MigrationResult::Done) | Err(_) => {}
            }
        }
    }

    /// Sends the report, which renews the lease.
    pub(super) async fn renew(&self) -> Result<MigrationResult, Failure> {
        let _renewing = self.renewing.lock().await;
        let sent = Instant::now();
        let (mut report, reported) = self.report.borrow().clone();
        report.lag_millis =
            report.lag_millis.saturating_add(reported.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
        let request =
            ChangeMigration { change: MigrationChange::Renew { holder: self.holder.clone(), report } };
        let result = self.server.send(&request, |request| request.with_timeout(RENEWAL_TIMEOUT)).await?.data;
        if result == MigrationResult::Done {
            self.renewed.set(sent);
        }
        Ok(result)
    }

    /// Fails if another link may have taken the lease.
    pub(super) fn ensure_held(&self) -> Result<(), Failure> {
        if self.renewed.get().elapsed() < DURATION {
            Ok(())
        } else {
            Err(Failure::failed("the lease could not be renewed"))
        }
    }

    /// Returns whether the report has an error.
    /// Before the first round, it is that of the lease's previous holder.
    pub(super) fn has_error(&self) -> bool {
        self.report.borrow().0.error.is_some()
    }

    /// Edits the next report.
    pub(super) fn report(&self, edit: impl FnOnce(&mut LinkReport)) {
        edit(&mut self.report.borrow_mut().0);
    }

    /// Makes a change that needs the lease.
    pub(super) async fn change(&self, change: MigrationChange) -> Result<(), Failure> {
        check(self.server.call(&ChangeMigration { change }).await?.data)
    }

    async fn record(
        &self,
        bases: BTreeMap<String, Option<String>>,
        findings: Option<LinkFindings>,
    ) -> Result<(), Failure> {
        check(self.server.call(&RecordItems { holder: self.holder.clone(), bases, findings }).await?.data)
    }

    /// Stores or removes bases, in the order of their names.
    pub(super) async fn record_bases(
        &self,
        mut changes: BTreeMap<String, Option<String>>,
    ) -> Result<(), Failure> {
        while !changes.is_empty() {
            let mut batch = BTreeMap::new();
            let mut bytes = 0;
            while bytes < MAX_RECORD_BYTES
                && batch.len() < MAX_CHANGE_ITEMS
                && let Some((name, base)) = changes.pop_first()
            {
                bytes += name.len() + base.as_ref().map_or(0, String::len);
                batch.insert(name, base);
            }
            self.record(batch.clone(), None).await?;
            for (name, base) in batch {
                match base {
                    Some(base) => self.bases.borrow_mut().insert(name, base),
                    None => self.bases.borrow_mut().remove(&name),
                };
            }
        }
        Ok(())
    }

    /// Stores `findings`, and then reports that everything which changed before `started` has been seen.
    /// The report waits for the next renewal unless it `is_urgent`.
    pub(super) async fn report_round(
        &self,
        started: Instant,
        findings: LinkFindings,
        is_urgent: bool,
    ) -> Result<(), Failure> {
        let mut stored = self.findings.lock().await;
        if stored.as_ref() != Some(&findings) {
            // A request that fails may have stored them.
            *stored = None;
            self.record(BTreeMap::new(), Some(findings.clone())).await?;
            *stored = Some(findings);
        }
        self.report(|report| report.lag_millis = 0);
        self.report.borrow_mut().1 = started;
        if is_urgent { check(self.renew().await?) } else { Ok(()) }
    }

    /// Lets a successor start at once. If this fails, the lease expires.
    async fn release(&self) {
        let release = self.change(MigrationChange::Release { holder: self.holder.clone() });
        drop(tokio::time::timeout(RENEWAL_TIMEOUT, release).await);
    }
}
