//! The lease that lets one process at a time link a cluster with Nacos.

use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, migration};
use muster_api::migration::{ChangeMigration, MigrationResult};
use muster_base::escape;
use muster_core::config::canonical_namespace;
use muster_core::migration::{LEASE, LinkReport, Migration, MigrationChange, MigrationSide};
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const DURATION: Duration = Duration::from_millis(LEASE.0);
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);
/// Leaves time for more attempts if a member does not respond.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_PAUSE: Duration = Duration::from_millis(250);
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
        let (holder, now) = (format!("{:016x}", rand::random::<u64>()), Instant::now());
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
        Ok(Self { server, holder, renewed: now.into(), report: (stored, now).into() })
    }

    /// Renews the lease until the migration ends, or fails when another link has taken it.
    pub(super) async fn keep(&self) -> Result<(), Failure> {
        loop {
            sleep(RENEWAL_PAUSE).await;
            let (sent, (mut report, reported)) = (Instant::now(), self.report.borrow().clone());
            report.lag_millis = report
                .lag_millis
                .saturating_add(reported.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
            let request =
                ChangeMigration { change: MigrationChange::Renew { holder: self.holder.clone(), report } };
            match self
                .server
                .send(&request, |request| request.with_timeout(RENEWAL_TIMEOUT))
                .await
                .map(|result| result.data)
            {
                Ok(MigrationResult::Done) => self.renewed.set(sent),
                Ok(MigrationResult::Missing) => return Ok(()),
                Ok(MigrationResult::Held) => return Err(Failure::failed(TAKEN_OVER)),
                // The rounds report it.
                Err(_) => {}
            }
        }
    }

    /// Fails if another link may have taken the lease.
    pub(super) fn ensure_held(&self) -> Result<(), Failure> {
        if self.renewed.get().elapsed() < DURATION {
            Ok(())
        } else {
            Err(Failure::failed("the lease could not be renewed"))
        }
    }

    /// Edits the next report.
    pub(super) fn report(&self, edit: impl FnOnce(&mut LinkReport)) {
        edit(&mut self.report.borrow_mut().0);
    }

    /// Reports that everything which changed before `time` has been seen.
    pub(super) fn report_progress(&self, time: Instant) {
        let (report, reported) = &mut *self.report.borrow_mut();
        (report.lag_millis, *reported) = (0, time);
    }

    /// Makes a change that needs the lease.
    pub(super) async fn change(&self, change: MigrationChange) -> Result<(), Failure> {
        match self.server.call(&ChangeMigration { change }).await?.data {
            MigrationResult::Done => Ok(()),
            MigrationResult::Missing => Err(Failure::failed("the migration has ended")),
            MigrationResult::Held => Err(Failure::failed(TAKEN_OVER)),
        }
    }

    /// Lets a successor start at once. If this fails, the lease expires.
    pub(super) async fn release(&self) {
        let release = self.change(MigrationChange::Release { holder: self.holder.clone() });
        drop(tokio::time::timeout(RENEWAL_TIMEOUT, release).await);
    }
}
