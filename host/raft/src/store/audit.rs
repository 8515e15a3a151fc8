//! Audit context. The front end sets it once per request; every command proposed within it gets an audit log
//! entry.

use crate::error::ProposeError;
use crate::schema::tables::{ROWS, audit_range_before};
use crate::storage::db::blocking;
use crate::storage::rows::read_change;
use crate::store::Store;
use crate::store::read::GetError;
use crate::types::EncodedCommand;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::audit::{AuditActor, AuditEntry, AuditLogKind, HEALTH_CHECK_ACTOR, ResourceChange};
use muster_core::persist::{AuditedCommand, Command, Row, RowChange, RowKey, describe};
use redb::ReadableTable;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Maximum time for which a read waits for its audit entry.
const READ_ENTRY_TIMEOUT: Duration = Duration::from_secs(2);

tokio::task_local! {
    static AUDIT_CONTEXT: AuditContext;
}

/// The principal and time of a write.
#[derive(Clone, Debug)]
pub struct AuditContext {
    actor: AuditActor,
    at: Millis,
    /// The purpose of the write, or empty.
    note: &'static str,
    /// Health transitions caused by the write.
    transitions: Arc<[ResourceChange]>,
    wrote: Arc<AtomicBool>,
}

impl AuditContext {
    /// Creates a context for a request of `actor` at Unix time `at`.
    pub fn new(actor: AuditActor, at: Millis) -> Self {
        Self { actor, at, note: "", transitions: Arc::default(), wrote: Arc::default() }
    }

    /// Creates a context for health transitions, or `None` if there are none.
    pub fn for_health_checks(transitions: Vec<ResourceChange>, at: Millis) -> Option<Self> {
        let actor = AuditActor { name: Some(HEALTH_CHECK_ACTOR.into()), from: "".into() };
        (!transitions.is_empty()).then(|| Self { transitions: transitions.into(), ..Self::new(actor, at) })
    }

    /// Returns a context whose entries have `note`.
    #[must_use]
    pub fn with_note(self, note: &'static str) -> Self {
        Self { note, ..self }
    }

    /// Returns the principal.
    pub const fn actor(&self) -> &AuditActor {
        &self.actor
    }

    /// Returns whether an audit entry was created.
    pub fn has_written(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Runs `work` in this context. Spawned tasks do not inherit it.
    pub async fn scope<F: Future>(self, work: F) -> F::Output {
        AUDIT_CONTEXT.scope(self, work).await
    }

    /// Returns the context of the current task.
    pub fn current() -> Option<Self> {
        AUDIT_CONTEXT.try_with(Clone::clone).ok()
    }

    fn entry(self) -> AuditEntry {
        AuditEntry { at: self.at, actor: self.actor, note: self.note.into(), changes: Vec::new(), omitted: 0 }
    }
}

/// Returns whether `command` gets no audit entry, or has one already.
fn is_bookkeeping(command: &Command) -> bool {
    match command {
        Command::Migration { change, .. } => change.is_routine(),
        Command::Access(command) => command.is_bookkeeping(),
        Command::Upload(_)
        | Command::TrimAudit(_)
        | Command::Reseal(_)
        | Command::Audited(_)
        | Command::AuditedHealth(_)
        | Command::ForgetBases(_)
        | Command::RecordItems(_) => true,
        _ => false,
    }
}

impl Store {
    /// Encodes `command`, with its audit entry if it gets one.
    pub(crate) async fn encode_command(&self, command: Command) -> Result<EncodedCommand, ProposeError> {
        let command = match AuditContext::current().filter(|_| !is_bookkeeping(&command)) {
            Some(context) => self.with_audit_entry(context, command).await?,
            None => command,
        };
        EncodedCommand::new(&command).map_err(|error| ProposeError::Unstorable { reason: error.to_string() })
    }

    async fn with_audit_entry(
        &self,
        context: AuditContext,
        command: Command,
    ) -> Result<Command, ProposeError> {
        if !context.transitions.is_empty() {
            let entry = AuditEntry { changes: context.transitions.to_vec(), ..context.entry() };
            return Ok(Command::AuditedHealth(Box::new(AuditedCommand { entry, command: Some(command) })));
        }
        let described =
            blocking(&self.0.context.db, move |db| Ok((db.rows(|rows| describe(rows, &command))?, command)));
        let ((changes, omitted), command) =
            described.await.map_err(|error| ProposeError::Storage { reason: error.to_string() })?;
        context.wrote.store(true, Ordering::Relaxed);
        let entry = AuditEntry { changes, omitted, ..context.entry() };
        Ok(Command::Audited(Box::new(AuditedCommand { entry, command: Some(command) })))
    }

    /// Audits an event that changes no row.
    ///
    /// # Errors
    /// Returns [`ProposeError`] if the write fails.
    pub fn audit_note<'a>(
        &'a self,
        context: AuditContext,
        note: &'a str,
    ) -> BoxFuture<'a, Result<(), ProposeError>> {
        Box::pin(async move {
            context.wrote.store(true, Ordering::Relaxed);
            let entry = AuditEntry { note: note.into(), ..context.entry() };
            self.execute(Command::Audited(Box::new(AuditedCommand { entry, command: None }))).await
        })
    }

    /// Audits a bulk read of secrets. Copies are needed most when the cluster cannot write, so a failure
    /// leaves only the line in the node's log.
    pub fn audit_read<'a>(&'a self, actor: AuditActor, at: Millis, what: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let by = actor.name.as_deref();
            tracing::info!(target: "muster::audit", by, from = &*actor.from, what, "read");
            let write = self.audit_note(AuditContext::new(actor, at), what);
            let timed_out = ProposeError::Timeout { after: READ_ENTRY_TIMEOUT };
            if let Err(error) =
                tokio::time::timeout(READ_ENTRY_TIMEOUT, write).await.unwrap_or(Err(timed_out))
            {
                tracing::warn!(%error, what, "failed to write a read of secrets to the audit log");
            }
        })
    }

    /// Returns up to `limit` numbered entries preceding `before`, newest first.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn audit_entries_before(
        &self,
        log: AuditLogKind,
        before: u64,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, AuditEntry)>, GetError>> {
        let range = audit_range_before(log, before);
        self.with_db(move |db| {
            db.read(|txn| {
                let rows = txn.open_table(ROWS)?;
                let range = range.start.as_slice()..range.end.as_slice();
                let mut found = Vec::new();
                for entry in rows.range(range)?.rev().take(limit) {
                    let (key, value) = entry?;
                    let RowChange { key, row } = read_change(key.value(), value.value())?;
                    if let (
                        RowKey::Audit(number) | RowKey::HealthTransition(number),
                        Some(Row::Audit(entry)),
                    ) = (key, row)
                    {
                        found.push((number, *entry));
                    }
                }
                Ok(found)
            })
        })
    }

    /// Returns whether this node bootstrapped its group, on a release that supports users.
    pub fn bootstrapped_group(&self) -> bool {
        self.0.context.network.group.is_bootstrapper()
    }
}
