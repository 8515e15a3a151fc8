//! `/v3/admin/muster/backup`: streams a consistent backup in the format of `muster_raft::backup`.

use super::V3;
use muster_base::clock::Clock;
use muster_protocols::http::Call;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{GET, Outcome, Routes};
use muster_protocols::http::stream::{Source, stream};
use muster_protocols::later;
use muster_raft::Store;
use muster_raft::backup::{BackUpError, Moment, Writer, Written};
use muster_registry::rollout::Files;
use tokio::sync::Semaphore;

/// Limits concurrent backups. Each holds a thread and keeps the pages that it reads from being reused.
static AT_ONCE: Semaphore = Semaphore::const_new(2);

/// Shared state of the backup route.
pub(crate) struct Backup {
    pub(crate) store: Store,
    /// Installed plugin files.
    pub(crate) files: Files,
    pub(crate) clock: Clock,
}

pub(super) fn routes(table: &mut Routes<'_, Backup>) {
    table.read(V3, GET, "/v3/admin/muster/backup", later!(backup));
}

/// Starts the response after a read barrier, so the backup has every write acknowledged before the request.
async fn backup(call: &Call<'_, Backup>) -> Outcome {
    let busy = "two backups are already running on this node; retry when one has finished";
    let permit = AT_ONCE.try_acquire().map_err(|_| ApiError::unavailable(&busy))?;
    let moment = call.app.store.hold(call.app.clock.date().0).await.map_err(|error| not_begun(&error))?;
    let (source, stream) = stream();
    let files = call.app.files.clone();
    // Ends when the connection or the store is closed.
    tokio::task::spawn_blocking(move || {
        let _permit = permit;
        match write(&moment, &files, source) {
            Ok(Written { rows, bytes }) => tracing::info!(rows, bytes, "backup completed"),
            Err(error) => tracing::warn!(error, "backup failed"),
        }
    });
    Ok(reply::json_lines(stream))
}

fn write(moment: &Moment, files: &Files, mut source: Source) -> Result<Written, String> {
    let mut writer = Writer::new(&mut source, moment.head()).map_err(|error| error.to_string())?;
    let rows = moment.write(&mut writer).map_err(|error| error.to_string());
    let all =
        rows.and_then(|()| files.copy(&mut |piece| writer.file(piece)).map_err(|error| error.to_string()));
    match all {
        Ok(()) => writer
            .finish()
            .and_then(|written| source.finish().map(|()| written))
            .map_err(|error| error.to_string()),
        Err(why) => {
            // The client may have gone.
            let _ = writer.fail(&why);
            Err(why)
        }
    }
}

fn not_begun(error: &BackUpError) -> ApiError {
    match error {
        BackUpError::Barrier(_) => ApiError::unavailable(error),
        BackUpError::Storage { .. } | BackUpError::Write(_) => ApiError::internal(error),
    }
}
