//! Keeps the real calls of plugins across restarts, in `calls.json` in the plugin store.
//! A lost or unreadable file is ignored.

use super::RolloutTask;
use crate::call_input::CallInput;
use crate::call_log::KeptCall;
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_core::verdicts::plugin::PluginKind;
use std::sync::Arc;
use std::{fs, io};

const CALLS_FILE: &str = "calls.json";

/// The kind, the name and the calls of each plugin.
type StoredCalls = Vec<(String, String, Vec<Arc<KeptCall>>)>;

impl RolloutTask {
    /// Starts keeping the calls of every plugin that is likely to get a new version, beginning with
    /// the stored ones.
    pub(super) async fn restore_calls(&self) {
        let path = self.history_directory.join(CALLS_FILE);
        let read = move || Ok::<_, io::Error>(serde_json::from_slice::<StoredCalls>(&fs::read(path)?)?);
        let read = tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into()));
        if let Some(error) = read.as_ref().err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
            tracing::warn!(
                file = CALLS_FILE,
                %error,
                "failed to read the real calls of plugins; discarding them"
            );
        }
        let trials = &self.shared.0.trials;
        let installed =
            self.store.all().filter(|(_, entry)| entry.active.is_some()).map(|(identity, _)| identity);
        for identity in installed.chain(self.bundled.iter().filter(|_| self.replace_bundled)) {
            trials.keep_calls(identity);
        }
        for (kind, name, calls) in read.unwrap_or_default() {
            if let Some(log) = PluginKind::from_world(&kind).and_then(|kind| trials.calls(kind, &name)) {
                log.restore(calls);
            }
        }
    }

    /// Forgets the contents of configurations that have become secrets, and writes the calls if
    /// they have changed.
    pub(super) async fn save_calls(&self) {
        let logs = self.shared.0.trials.logs.load_full();
        let is_secret = |input: &CallInput| {
            matches!(
                input,
                CallInput::Validator(input) if self.context.configs.is_secret(&input.key)
            )
        };
        if logs.iter().filter(|(_, log)| log.sweep(is_secret)).count() == 0 {
            return;
        }
        let stored =
            logs.iter().map(|((kind, name), log)| (kind.world().to_owned(), name.clone(), log.storable()));
        let stored: StoredCalls = stored.collect();
        let directory = self.history_directory.clone();
        let write = move || {
            fs::create_dir_all(&directory)?;
            atomic_file::write(
                &directory.join(CALLS_FILE),
                &serde_json::to_vec(&stored)?,
                PRIVATE,
                Fsync::File,
            )
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::warn!(file = CALLS_FILE, %error, "failed to save the real calls of plugins");
        }
    }
}
