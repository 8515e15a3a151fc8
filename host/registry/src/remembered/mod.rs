//! Stores the ephemeral instances in the data directory, so that a restarted node can serve them until their
//! providers return.
//!
//! One task polls the published snapshots at most once a second and writes the changed lists. It writes once
//! more at shutdown, before connections are closed. I/O errors are only logged: without the file, the node
//! starts empty.

mod file;
#[cfg(test)]
mod tests;

use crate::naming::Published;
use file::{ListFile, Read, ReadError};
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::{Instance, Millis, ServiceKey};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Minimum interval between writes, and so what a `kill -9` can lose.
const EVERY: Duration = Duration::from_secs(1);
/// The pause is at least this many times the duration of the last write.
const SHARE: u32 = 10;
/// Older lists are not served, because their addresses may have been reassigned.
const OLDEST: Millis = Millis::from_secs(3_600);
/// How often the file is touched when nothing changes.
const SIGN: Duration = Duration::from_secs(60);

/// Loads the last-known instances, unless the file is missing, unreadable or too old.
pub async fn load(path: PathBuf, now: Millis) -> Vec<(ServiceKey, Vec<Instance>)> {
    let read = tokio::task::spawn_blocking(move || (file::read(&path), path)).await;
    match read {
        Ok((read, path)) => judge(read, &path, now),
        Err(error) => {
            tracing::warn!(%error, "failed to load last-known instances");
            Vec::new()
        }
    }
}

fn judge(
    read: Result<Option<Read>, ReadError>,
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
    let age = now.since(read.written);
    if age > OLDEST {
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
pub fn start(tasks: &Tasks, path: PathBuf, published: Arc<Published>, clock: Clock) {
    let keeper =
        Keeper { file: ListFile::new(path), published, clock, seen: None, sign: None, failing: false };
    tasks.spawn("remember", |stop| keep(keeper, stop));
}

async fn keep(mut keeper: Keeper, stop: CancellationToken) -> TaskResult {
    let mut pause = EVERY;
    loop {
        let last = tokio::select! {
            () = tokio::time::sleep(pause) => false,
            () = stop.cancelled() => true,
        };
        let began = Instant::now();
        keeper = match tokio::task::spawn_blocking(move || keeper.turn()).await {
            Ok(keeper) => keeper,
            Err(error) => {
                tracing::error!(%error, "stopped storing last-known instances");
                return Ok(());
            }
        };
        if last {
            return Ok(());
        }
        pause = EVERY.max(began.elapsed() * SHARE);
    }
}

struct Keeper {
    file: ListFile,
    published: Arc<Published>,
    clock: Clock,
    seen: Option<u64>,
    sign: Option<Instant>,
    failing: bool,
}

impl Keeper {
    fn turn(mut self) -> Self {
        let changes = self.published.changes();
        let changed = self.seen != Some(changes);
        if !changed && self.sign.is_some_and(|at| at.elapsed() < SIGN) {
            return self;
        }
        let done =
            if changed { self.file.write(&self.published.all()) } else { self.file.sign(self.clock.date()) };
        match done {
            Ok(()) => {
                if self.failing {
                    tracing::info!("storing last-known instances again");
                }
                (self.failing, self.seen, self.sign) = (false, Some(changes), Some(Instant::now()));
            }
            Err(error) => {
                if !self.failing {
                    let file = self.file.path().display();
                    tracing::warn!(%file, %error, "failed to store last-known instances; a restart now would serve outdated or empty lists");
                }
                (self.failing, self.seen) = (true, None);
            }
        }
        self
    }
}
