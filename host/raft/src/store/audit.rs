//! Audit context. The front end sets it once per request; every command proposed within it gets an audit log
//! entry.

use crate::error::ProposeError;
use crate::schema::tables::{ROWS, recorded_before};
use crate::storage::db::blocking;
use crate::storage::rows::change_of;
use crate::store::Store;
use crate::store::read::GetError;
use crate::types::EncodedCommand;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::audit::{Altered, Book, By, CHECKS, Entry};
use muster_core::persist::{Change, Command, Recorded, Row, RowKey, describe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

tokio::task_local! {
    static BEHALF: Behalf;
}

/// The principal and time of a write.
#[derive(Clone, Debug)]
pub struct Behalf {
    by: By,
    at: Millis,
    /// Health transitions caused by the write.
    turned: Arc<[Altered]>,
    wrote: Arc<AtomicBool>,
}

impl Behalf {
    /// Creates a context for a request of `by` at Unix time `at`.
    pub fn of(by: By, at: Millis) -> Self {
        Self { by, at, turned: Arc::default(), wrote: Arc::default() }
    }

    /// Creates a context for health transitions, or `None` if there are none.
    pub fn of_checks(turned: Vec<Altered>, at: Millis) -> Option<Self> {
        let by = By { name: Some(CHECKS.into()), from: "".into() };
        (!turned.is_empty()).then(|| Self { turned: turned.into(), ..Self::of(by, at) })
    }

    /// Returns the principal.
    pub const fn by(&self) -> &By {
        &self.by
    }

    /// Returns whether an audit entry was created.
    pub fn has_written(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Runs `work` in this context. Spawned tasks do not inherit it.
    pub async fn cover<F: Future>(self, work: F) -> F::Output {
        BEHALF.scope(self, work).await
    }

    /// Returns the context of the current task.
    pub fn current() -> Option<Self> {
        BEHALF.try_with(Clone::clone).ok()
    }

    fn entry(self) -> Entry {
        Entry { at: self.at, by: self.by, note: "".into(), altered: Vec::new(), more: 0 }
    }
}

impl Store {
    /// Encodes `command` with its audit entry, if any, and without it for voters that predate the audit log.
    pub(crate) async fn encoded(
        &self,
        command: &Command,
    ) -> Result<(Option<EncodedCommand>, EncodedCommand), ProposeError> {
        let encode = |command: &Command| {
            let encoded = EncodedCommand::new(command);
            encoded.map_err(|error| ProposeError::Unstorable { reason: error.to_string() })
        };
        let plain = encode(command)?;
        let recorded = self.recorded(command).await;
        Ok((recorded.as_ref().map(encode).transpose()?, plain))
    }

    /// Wraps `command` in an audit entry. Returns `None` without a context, or if the command only prepares a
    /// publication.
    async fn recorded(&self, command: &Command) -> Option<Command> {
        let behalf = Behalf::current()?;
        if matches!(
            command,
            Command::Piece { .. }
                | Command::Upload(_)
                | Command::AppendPast
                | Command::TrimAudit(_)
                | Command::Recorded(_)
                | Command::Turned(_)
        ) {
            return None;
        }
        if !behalf.turned.is_empty() {
            let entry = Entry { altered: behalf.turned.to_vec(), ..behalf.entry() };
            return Some(Command::Turned(Box::new(Recorded { entry, command: Some(command.clone()) })));
        }
        let own = command.clone();
        let described = blocking(&self.0.parts.db, move |db| {
            let described = db.rows(|rows| describe(rows, &own))?;
            Ok((described, own))
        });
        // After a read error the write fails too, and reports it.
        let ((altered, more), command) = described.await.ok()?;
        behalf.wrote.store(true, Ordering::Relaxed);
        let entry = Entry { altered, more, ..behalf.entry() };
        Some(Command::Recorded(Box::new(Recorded { entry, command: Some(command) })))
    }

    /// Audits an event that changes no row. While an older release votes, it only appears in the node's log.
    ///
    /// # Errors
    /// Returns [`ProposeError`] if the write fails.
    pub fn note<'a>(&'a self, behalf: Behalf, what: &'a str) -> BoxFuture<'a, Result<(), ProposeError>> {
        Box::pin(async move {
            let entry = Entry { note: what.into(), ..behalf.entry() };
            match self.propose(Command::Recorded(Box::new(Recorded { entry, command: None }))).await {
                Ok(_) | Err(ProposeError::Unstorable { .. }) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    /// Returns up to `limit` numbered entries preceding `before`, newest first.
    ///
    /// # Errors
    /// Returns [`GetError`] if reading fails.
    pub fn recorded_before(
        &self,
        book: Book,
        before: u64,
        take: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, Entry)>, GetError>> {
        let range = recorded_before(book, before);
        Box::pin(async move {
            let read = blocking(&self.0.parts.db, move |db| {
                db.read(|txn| {
                    let rows = txn.open_table(ROWS)?;
                    let range = range.start.as_slice()..range.end.as_slice();
                    let mut found = Vec::new();
                    for entry in rows.range::<&[u8]>(range)?.rev().take(take) {
                        let (key, value) = entry?;
                        let Change { key, row } = change_of(key.value(), value.value())?;
                        if let (RowKey::Audit(number) | RowKey::Turn(number), Some(Row::Audit(entry))) =
                            (key, row)
                        {
                            found.push((number, *entry));
                        }
                    }
                    Ok(found)
                })
            });
            read.await.map_err(|error| GetError { message: error.to_string() })
        })
    }

    /// Returns whether this node bootstrapped its group, on a release that supports users.
    pub fn is_founder(&self) -> bool {
        self.0.parts.network.group.is_founder()
    }
}
