//! Reloads secrets when their files change. Kubernetes, for one, replaces tokens without sending a signal.

use muster_base::tasks::Tasks;
use muster_settings::plugin_secrets::{SecretFileWatcher, SecretStore};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Spawns the task that polls the files of `secrets`.
pub(super) fn watch(tasks: &Tasks, secrets: SecretStore) {
    tasks.spawn("secret-files", |stop| async move {
        let mut watcher = SecretFileWatcher::new(secrets);
        loop {
            let poll = async move {
                tokio::time::sleep(POLL_INTERVAL).await;
                tokio::task::spawn_blocking(move || (watcher.poll(), watcher)).await
            };
            let Some(polled) = stop.run_until_cancelled(poll).await else { return Ok(()) };
            let events;
            (events, watcher) = polled?;
            for event in events {
                match event {
                    Ok(secret) => tracing::info!(secret, "reloaded a secret whose file changed"),
                    Err(error) => {
                        tracing::warn!(%error, "failed to reload a secret; keeping the previous value")
                    }
                }
            }
        }
    });
}
