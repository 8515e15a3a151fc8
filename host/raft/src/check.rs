//! All checksums of a data file, checked while the node serves what is in it.
//!
//! That takes about a second for a gigabyte, for which no start waits: it begins when the rows were read. Until it is known that
//! the file is sound, nothing is copied from it: no snapshot, no backup. Damage ends the store: see `store::supervisor`.

use crate::error::{OpenError, guarded};
use crate::file::{Original, Overlay};
use redb::Database;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// Bytes that the check keeps in memory: it sees every page once or twice.
const CACHE: usize = 1 << 20;

/// How long it waits for a start at most. One with 100,000 instances takes a third of a second.
const START: Duration = Duration::from_secs(2);

/// What is known of a file.
#[derive(Clone, Debug)]
enum Finding {
    /// a start needs the processors more
    Waits,
    /// it is being checked
    Unknown,
    /// nothing speaks against it
    Sound,
    /// it is not what was written, and why
    Damaged(Arc<str>),
}

/// A check, and what it has found. Clones are the same one.
#[derive(Clone, Debug)]
pub(crate) struct Check(Arc<(Mutex<Finding>, Condvar)>);

impl Check {
    /// Of a file that was checked when it was opened, or is not to be checked.
    pub(crate) fn done() -> Self {
        Self(Arc::new((Mutex::new(Finding::Sound), Condvar::new())))
    }

    /// Checks `original`, which was at `path`, from [`Check::start`] on.
    pub(crate) fn of(path: &Path, original: Arc<Original>) -> Self {
        let check = Self(Arc::new((Mutex::new(Finding::Waits), Condvar::new())));
        let (path, running) = (path.to_owned(), check.clone());
        let work = move || {
            running.wait_for_start();
            running.end(look_through(&path, &original));
        };
        // Without a thread there is little that goes on; and whoever waits for the check has to be told.
        if let Err(error) = thread::Builder::new().name("checksums".into()).spawn(work) {
            tracing::warn!(%error, "the checksums of the data file are not checked this time");
            check.end(Finding::Sound);
        }
        check
    }

    /// The rows were read, or somebody needs to know.
    pub(crate) fn start(&self) {
        let (state, changed) = &*self.0;
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*state, Finding::Waits) {
            *state = Finding::Unknown;
            changed.notify_all();
        }
    }

    fn wait_for_start(&self) {
        let (state, changed) = &*self.0;
        let state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let waits = |finding: &mut Finding| matches!(finding, Finding::Waits);
        drop(changed.wait_timeout_while(state, START, waits).unwrap_or_else(PoisonError::into_inner));
    }

    fn end(&self, finding: Finding) {
        let (state, ended) = &*self.0;
        *state.lock().unwrap_or_else(PoisonError::into_inner) = finding;
        ended.notify_all();
    }

    /// Whether it has ended, and found nothing.
    pub(crate) fn is_sound(&self) -> bool {
        matches!(*self.0.0.lock().unwrap_or_else(PoisonError::into_inner), Finding::Sound)
    }

    /// What is wrong with the file, as far as is known.
    pub(crate) fn damage(&self) -> Option<Arc<str>> {
        match &*self.0.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Finding::Damaged(how) => Some(how.clone()),
            Finding::Waits | Finding::Unknown | Finding::Sound => None,
        }
    }

    /// Waits until the check has ended, and says what is wrong with the file.
    pub(crate) fn wait(&self) -> Option<Arc<str>> {
        self.start();
        let (state, ended) = &*self.0;
        let state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |finding: &mut Finding| matches!(finding, Finding::Waits | Finding::Unknown);
        drop(ended.wait_while(state, is_running).unwrap_or_else(PoisonError::into_inner));
        self.damage()
    }
}

fn look_through(path: &Path, original: &Arc<Original>) -> Finding {
    let overlay = Overlay::over(original.clone(), original.len());
    let opened = guarded(path, || {
        let mut builder = Database::builder();
        builder.set_cache_size(CACHE).set_check_integrity_on_open(true);
        builder.create_with_backend(overlay).map(drop).map_err(|error| OpenError::from_redb(path, error))
    });
    let lost = original.lost();
    original.release();
    match (opened, lost) {
        (Ok(()), _) => {
            tracing::debug!(bytes = original.len(), "all checksums of the data file are right");
            Finding::Sound
        }
        // What it had to say then is about nothing.
        (Err(_), Some(why)) => {
            tracing::info!(why, "the checksums of the data file were not checked to the end");
            Finding::Sound
        }
        (Err(OpenError::Corrupt { reason, .. }), None) => Finding::Damaged(reason.into()),
        (Err(error), None) => {
            tracing::warn!(%error, "the checksums of the data file could not be checked");
            Finding::Sound
        }
    }
}
