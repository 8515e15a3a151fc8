//! `/v3/admin/muster/backup`: streams a consistent backup in the format of `muster_raft::backup`.

use muster_access::key_backup;
use muster_api::members::GetBackup;
use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_core::Millis;
use muster_protocols::async_handler;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{HttpResult, HttpRoutes};
use muster_protocols::http::stream::{BodyWriter, stream};
use muster_protocols::http::{HttpCall, V3};
use muster_raft::Store;
use muster_raft::backup::{BackupError, BackupStats, BackupView, BackupWriter, FileChunk};
use muster_rollout::PluginFiles;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Limits concurrent backups. Each holds a thread and keeps the pages that it reads from being reused.
static BACKUP_SLOTS: Semaphore = Semaphore::const_new(2);

/// Shared state of the backup route.
pub(crate) struct BackupApi {
    pub(crate) store: Store,
    /// Installed plugin files.
    pub(crate) files: PluginFiles,
    pub(crate) clock: Clock,
    /// Encrypts the token signing key. Without it, backups omit that key.
    pub(crate) secret: Option<Secret>,
    /// The date of the last backup that this process has sent in full.
    pub(crate) last_completed: Arc<Mutex<Option<Millis>>>,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, BackupApi>) {
    table.route::<GetBackup>(V3, async_handler!(backup));
}

/// Starts the response after a read barrier, so the backup has every write acknowledged before the request.
async fn backup(call: &HttpCall<'_, BackupApi>) -> HttpResult {
    let busy = "two backups are already running on this node; retry when one has finished";
    let permit = BACKUP_SLOTS.try_acquire().map_err(|_| ApiError::unavailable(&busy))?;
    let date = call.app.clock.date();
    call.app.store.audit_read(call.actor(), date, "requested a backup").await;
    let view = call.app.store.backup_view(date.0).await.map_err(|error| start_error(&error))?;
    let signing_key =
        call.app.store.get(&key_backup::ROW_KEY).await.map_err(|error| ApiError::internal(&error))?;
    let secret = call.app.secret.clone();
    let (body, stream) = stream();
    let files = call.app.files.clone();
    let last_completed = call.app.last_completed.clone();
    // Ends when the connection or the store is closed.
    tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let key_file = signing_key.zip(secret).and_then(|(row, secret)| key_backup::encrypt(&row, &secret));
        match write(&view, &files, key_file.as_ref(), body) {
            Ok(BackupStats { rows, bytes }) => {
                *last_completed.lock() = Some(date);
                tracing::info!(rows, bytes, "backup completed");
            }
            Err(error) => tracing::warn!(error, "backup failed"),
        }
    });
    Ok(reply::json_lines(stream))
}

fn write(
    view: &BackupView,
    files: &PluginFiles,
    key_file: Option<&FileChunk>,
    mut body: BodyWriter,
) -> Result<BackupStats, String> {
    let mut writer = BackupWriter::new(&mut body, view.header()).map_err(|error| error.to_string())?;
    if let Some(file) = key_file {
        writer.file(file).map_err(|error| error.to_string())?;
    }
    let rows = view.write(&mut writer).map_err(|error| error.to_string());
    let result =
        rows.and_then(|()| files.export(&mut |chunk| writer.file(chunk)).map_err(|error| error.to_string()));
    match result {
        Ok(()) => writer
            .finish()
            .and_then(|written| body.finish().map(|()| written))
            .map_err(|error| error.to_string()),
        Err(reason) => {
            // The client may have gone.
            let _ = writer.fail(&reason);
            Err(reason)
        }
    }
}

fn start_error(error: &BackupError) -> ApiError {
    match error {
        BackupError::Barrier(cause) => ApiError::unavailable(error).with_reason(&cause.kind()),
        BackupError::Storage { .. } | BackupError::Write(_) => ApiError::internal(error),
    }
}
