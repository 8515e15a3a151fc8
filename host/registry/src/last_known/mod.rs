//! Stores the ephemeral instances in the data directory, so that a restarted node can serve them until their
//! providers return. The outages are stored with them, so that a restart of all members ends no outage.
//!
//! One task writes the lists that have changed, at most once a second. It writes once
//! more at shutdown, before connections are closed. I/O errors are only logged: without the file, the node
//! starts empty.

mod file;
#[cfg(test)]
mod tests;

use crate::naming::{NamingError, NamingHandle, PublishedServices};
use file::{ListFile, LoadedLists, ReadError};
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::events::{HealthHistory, SharedOutages};
use muster_core::{Instance, Millis, ServiceKey};
use parking_lot::RwLock;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Minimum interval between writes, which bounds the changes that a crash can lose.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause is at least this many times the duration of the last write.
const DUTY_CYCLE_DIVISOR: u32 = 10;
/// Older lists are not served, because their addresses may have been reassigned.
const MAX_AGE: Millis = Millis::from_secs(3_600);
/// The interval at which the file is touched when nothing changes.
const TOUCH_INTERVAL: Millis = Millis::from_secs(60);
/// The longest time that is assumed between the last write and a crash.
const MAX_UNSAVED_TIME: Millis = Millis::from_secs(10);
/// Number of services that are restored in one step of the naming state.
const RESTORE_BATCH: usize = 256;
/// The interval at which a starting member checks whether it has the last-known instances of the others.
const BORROW_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Lists the stored instances, unless another member has sent data that supersede them, waits for the newer
/// ones of other members, and stores the published lists from then on. Restores and stores the outages of
/// `history` too.
///
/// Call this after the initial load: until then the file is neither read nor written.
///
/// # Errors
/// After a [`NamingError`], the file is unchanged.
pub async fn start(
    tasks: &Tasks,
    path: PathBuf,
    naming: &NamingHandle,
    history: Arc<RwLock<HealthHistory>>,
    clock: Clock,
) -> Result<(), NamingError> {
    let outages = load_outages(path.clone()).await;
    history.write().restore_outages(outages);
    let file = path.clone();
    let saved = tokio::task::spawn_blocking(move || {
        let modified_at = file::modified_at(&std::fs::metadata(&file).ok()?).ok()?;
        Some((modified_at, file::read_list_time(&file)))
    });
    // A file whose time cannot be read has nothing to restore either.
    let (modified_at, list_time) = saved.await.ok().flatten().unwrap_or_default();
    let age = clock.system_date().since(modified_at);
    if let Some(time) = list_time {
        // Lists may have been served between the last write and a crash.
        clock.resume_list_time(Millis(time.0.saturating_add(age.min(MAX_UNSAVED_TIME).0)));
    }
    let is_needed = naming.step(move |naming, now| {
        naming.set_last_known_time(now - age);
        naming.needs_last_known(now)
    });
    if is_needed.await? {
        let mut lists = load(path.clone(), clock.system_date()).await;
        while !lists.is_empty() {
            let batch = lists.split_off(lists.len().saturating_sub(RESTORE_BATCH));
            naming.step(move |naming, now| naming.restore_last_known(now, batch)).await?;
            tokio::task::yield_now().await;
        }
    }
    naming.step(|naming, now| naming.finish_restore(now)).await?;
    while !naming.step(|naming, _| naming.is_loaded()).await? {
        tokio::time::sleep(BORROW_POLL_INTERVAL).await;
    }
    start_writer(tasks, path, naming.published().clone(), history, clock);
    Ok(())
}

async fn load_outages(path: PathBuf) -> SharedOutages {
    let read = tokio::task::spawn_blocking(move || file::read_outages(&path)).await;
    read.unwrap_or_else(|error| Err(std::io::Error::from(error).into())).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the saved outages; starting without them");
        SharedOutages::default()
    })
}

/// Loads the last-known instances, unless the file is missing, unreadable or too old.
async fn load(path: PathBuf, now: Millis) -> Vec<(ServiceKey, Vec<Instance>)> {
    let read = tokio::task::spawn_blocking(move || (file::read(&path), path)).await;
    match read {
        Ok((read, path)) => usable_lists(read, &path, now),
        Err(error) => {
            tracing::warn!(%error, "failed to load last-known instances");
            Vec::new()
        }
    }
}

fn usable_lists(
    read: Result<Option<LoadedLists>, ReadError>,
    path: &Path,
    now: Millis,
) -> Vec<(ServiceKey, Vec<Instance>)> {
    let file = path.display();
    let read = match read {
        Ok(Some(read)) => read,
        Ok(None) => return Vec::new(),
        Err(error) => {
            tracing::warn!(%file, %error, "cannot read last-known instances; starting without them");
            return Vec::new();
        }
    };
    let age = now.since(read.modified_at);
    if age > MAX_AGE {
        tracing::info!(%file, age_ms = age.0, "ignoring last-known instances that are too old");
        return Vec::new();
    }
    if read.damaged > 0 {
        tracing::warn!(%file, lines = read.damaged, "skipping damaged lines of the last-known instances");
    }
    tracing::info!(
        services = read.lists.len(),
        age_ms = age.0,
        "serving last-known instances until their providers register again"
    );
    read.lists
}

/// Spawns the task that stores the published lists.
fn start_writer(
    tasks: &Tasks,
    path: PathBuf,
    published: Arc<PublishedServices>,
    history: Arc<RwLock<HealthHistory>>,
    clock: Clock,
) {
    let writer = ListWriter {
        file: ListFile::new(path),
        published,
        history,
        outages: None,
        clock,
        touched_at: None,
        failing: false,
    };
    tasks.spawn("last-known", |stop| run(writer, stop));
}

async fn run(mut writer: ListWriter, stop: CancellationToken) -> TaskResult {
    let mut pause = WRITE_INTERVAL;
    loop {
        let is_stopping = tokio::select! {
            () = tokio::time::sleep(pause) => false,
            () = stop.cancelled() => true,
        };
        if is_stopping {
            // Their date tells the next processes which member has run longest.
            writer.outages = None;
        }
        let started = Instant::now();
        writer = match tokio::task::spawn_blocking(move || writer.write_once()).await {
            Ok(writer) => writer,
            Err(error) => {
                tracing::error!(%error, "stopped storing last-known instances");
                return Ok(());
            }
        };
        if is_stopping {
            return Ok(());
        }
        pause = WRITE_INTERVAL.max(started.elapsed() * DUTY_CYCLE_DIVISOR);
    }
}

struct ListWriter {
    file: ListFile,
    published: Arc<PublishedServices>,
    history: Arc<RwLock<HealthHistory>>,
    /// The outages that `file` was last given.
    outages: Option<SharedOutages>,
    clock: Clock,
    /// By the system clock, so that correcting it also corrects the age of the file.
    touched_at: Option<Millis>,
    failing: bool,
}

impl ListWriter {
    fn write_once(mut self) -> Self {
        match self.write() {
            Ok(()) => {
                if self.failing {
                    tracing::info!("storing last-known instances again");
                }
                self.failing = false;
            }
            Err(error) => {
                if !self.failing {
                    let file = self.file.path().display();
                    tracing::warn!(%file, %error, "failed to store last-known instances; a restart now would \
                        serve outdated or empty lists");
                }
                self.failing = true;
            }
        }
        self
    }

    fn write(&mut self) -> std::io::Result<()> {
        let has_new_time = self.file.write_list_time(self.clock.latest_list_time())?;
        let outages = self.history.read().save_outages();
        if self.outages.as_ref().is_none_or(|saved| !saved.has_same_outages(&outages)) {
            self.file.set_outages(&outages)?;
            self.outages = Some(outages);
        }
        self.file.write(&self.published)?;
        let date = self.clock.system_date();
        if has_new_time || self.touched_at.is_none_or(|at| at.0.abs_diff(date.0) >= TOUCH_INTERVAL.0) {
            self.file.touch(date)?;
            self.touched_at = Some(date);
        }
        Ok(())
    }
}
