//! Keeps undelivered events in the data directory while the node is stopped.
//!
//! The file has one JSON line per event. It is written at a stop, and removed once its events have left the
//! queues, so a crash in between repeats them and loses none. I/O errors are logged, and never keep the node
//! from starting.

use crate::bus::Events;
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use muster_base::tasks::Tasks;
use muster_wasm::HookEvent;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Interval at which the node checks whether the file is still needed.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Serialize, Deserialize)]
struct Line {
    hook: String,
    event: Arc<HookEvent>,
}

/// Queues the events in the file at `path`, and starts the task that removes it.
/// `tasks` must end before [`save`].
pub async fn restore(tasks: &Tasks, events: &Events, path: PathBuf) {
    let mut saved = match blocking(path.clone(), read).await {
        Ok(saved) => saved,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return,
        Err(error) => {
            return tracing::error!(file = %path.display(), %error, "failed to read the saved events");
        }
    };
    let mut restored = Vec::new();
    for queue in events.hooks() {
        let Some(events) = saved.remove(&queue.name) else { continue };
        tracing::info!(hook = queue.name, events = events.len(), "restored undelivered events");
        let mut state = queue.lock();
        state.adopt(events);
        restored.push((queue.clone(), state.next_number()));
    }
    for (hook, events) in saved {
        tracing::warn!(
            hook,
            events = events.len(),
            "dropped the saved events of a hook that no longer exists"
        );
    }
    tasks.spawn("saved events", |stop| async move {
        while restored
            .iter()
            .any(|(queue, end)| !queue.removed.is_cancelled() && queue.lock().holds_any_below(*end))
        {
            if stop.run_until_cancelled(tokio::time::sleep(CHECK_INTERVAL)).await.is_none() {
                return Ok(());
            }
        }
        if let Err(error) = blocking(path, remove).await {
            tracing::warn!(%error, "failed to remove the saved events; the next start may repeat them");
        }
        Ok(())
    });
}

/// Writes the undelivered events to `path`, or removes the file if there are none.
pub async fn save(events: &Events, path: PathBuf) {
    let mut lines = Vec::new();
    for queue in events.hooks() {
        lines.extend(queue.lock().events().into_iter().map(|event| Line { hook: queue.name.clone(), event }));
    }
    let events = lines.len();
    match blocking(path, move |path| if lines.is_empty() { remove(path) } else { write(path, &lines) }).await
    {
        Ok(()) if events == 0 => {}
        Ok(()) => tracing::info!(events, "saved undelivered events for the next start"),
        Err(error) => tracing::error!(events, %error, "failed to save undelivered events"),
    }
}

async fn blocking<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(move || work(&path)).await?
}

/// Returns the events by hook.
fn read(path: &Path) -> io::Result<BTreeMap<String, Vec<Arc<HookEvent>>>> {
    let mut saved = BTreeMap::<_, Vec<_>>::new();
    let mut damaged = 0_usize;
    for line in BufReader::new(File::open(path)?).split(b'\n') {
        match serde_json::from_slice(&line?) {
            Ok(Line { hook, event }) => saved.entry(hook).or_default().push(event),
            Err(_) => damaged += 1,
        }
    }
    if damaged > 0 {
        tracing::warn!(file = %path.display(), lines = damaged, "skipped damaged lines of the saved events");
    }
    Ok(saved)
}

fn write(path: &Path, lines: &[Line]) -> io::Result<()> {
    let mut file = BufWriter::new(AtomicFile::create(path, PRIVATE)?);
    for line in lines {
        serde_json::to_writer(&mut file, line)?;
        file.write_all(b"\n")?;
    }
    file.into_inner().map_err(io::IntoInnerError::into_error)?.commit(Fsync::FileAndDirectory).map(drop)
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
