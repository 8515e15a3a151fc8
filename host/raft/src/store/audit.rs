//! On whose behalf something is written: the front end says it once for a request, and every command that is proposed while it is
//! answered has an entry in the record of changes.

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

/// Who writes, and when he asked.
#[derive(Clone, Debug)]
pub struct Behalf {
    by: By,
    at: Millis,
    /// how the health of instances turns by it
    turned: Arc<[Altered]>,
    wrote: Arc<AtomicBool>,
}

impl Behalf {
    /// Of `by`, who asked at that date, since the Unix epoch.
    pub fn of(by: By, at: Millis) -> Self {
        Self { by, at, turned: Arc::default(), wrote: Arc::default() }
    }

    /// Of checks, which found at that date that the health of instances turned; none where none did.
    pub fn of_checks(turned: Vec<Altered>, at: Millis) -> Option<Self> {
        let by = By { name: Some(CHECKS.into()), from: "".into() };
        (!turned.is_empty()).then(|| Self { turned: turned.into(), ..Self::of(by, at) })
    }

    /// Who writes.
    pub const fn by(&self) -> &By {
        &self.by
    }

    /// Whether there is an entry of what was done.
    pub fn has_written(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Does `work`, and records what is written meanwhile, but for what it gives to other tasks.
    pub async fn cover<F: Future>(self, work: F) -> F::Output {
        BEHALF.scope(self, work).await
    }

    /// On whose behalf this task works at the moment.
    pub fn current() -> Option<Self> {
        BEHALF.try_with(Clone::clone).ok()
    }

    fn entry(self) -> Entry {
        Entry { at: self.at, by: self.by, note: "".into(), altered: Vec::new(), more: 0 }
    }
}

impl Store {
    /// How `command` goes into the log, and before that how it does where all voters know the record of changes.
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

    /// `command` with an entry that says what it changes; none where nobody is to be named, or where it only prepares a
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
        // What cannot be read now cannot be written either, and that is said there.
        let ((altered, more), command) = described.await.ok()?;
        behalf.wrote.store(true, Ordering::Relaxed);
        let entry = Entry { altered, more, ..behalf.entry() };
        Some(Command::Recorded(Box::new(Recorded { entry, command: Some(command) })))
    }

    /// Records something that no row tells of. While a member of an older release votes, it is only in the log.
    ///
    /// # Errors
    /// [`ProposeError`]
    pub fn note<'a>(&'a self, behalf: Behalf, what: &'a str) -> BoxFuture<'a, Result<(), ProposeError>> {
        Box::pin(async move {
            let entry = Entry { note: what.into(), ..behalf.entry() };
            match self.propose(Command::Recorded(Box::new(Recorded { entry, command: None }))).await {
                Ok(_) | Err(ProposeError::Unstorable { .. }) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    /// The newest `take` entries of a record before the one of this number, newest first, with their numbers.
    ///
    /// # Errors
    /// [`GetError`]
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

    /// Whether this node founded its group, by a release that knows users.
    pub fn is_founder(&self) -> bool {
        self.0.parts.network.group.is_founder()
    }
}
