//! Reloads secrets when their files change. Kubernetes, for one, replaces tokens without sending a signal.

use super::reload::{BOOTSTRAP_PASSWORD_ADVICE, BOOTSTRAP_PASSWORD_KEY, SettingsReloader};
use muster_base::secret::Secret;
use muster_base::tasks::Tasks;
use muster_settings::Settings;
use muster_settings::plugin_secrets::{SecretFileWatcher, parse_reference};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Spawns the task that polls the files of the secrets.
pub(super) fn watch(tasks: &Tasks, reloader: SettingsReloader) {
    tasks.spawn("secret-files", |stop| async move {
        let mut watcher = SecretFileWatcher::new(reloader.secrets.clone());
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
                    Ok(secret) => {
                        let settings = reloader.current.load_full();
                        log_change(&settings, &secret);
                        if is_encryption_key(&settings, &secret) {
                            reloader.review_key_files();
                        }
                    }
                    Err(error) => {
                        tracing::warn!(%error, "failed to reload a secret; keeping the previous value")
                    }
                }
            }
        }
    });
}

fn is_encryption_key(settings: &Settings, secret: &str) -> bool {
    settings.config.encryption.keys.iter().any(|key| parse_reference(key.reveal()) == Some(secret))
}

/// Logs whether the new value of `secret` is in use, or what it needs for that.
fn log_change(settings: &Settings, secret: &str) {
    let refers_to_it = |setting: &Secret| parse_reference(setting.reveal()) == Some(secret);
    if let Some((key, _)) = settings.start_secrets().find(|(_, setting)| refers_to_it(setting)) {
        if key == BOOTSTRAP_PASSWORD_KEY {
            tracing::warn!(secret, "{BOOTSTRAP_PASSWORD_ADVICE}");
        } else {
            tracing::warn!(secret, key, "the file of a secret changed, and its setting needs a restart");
        }
    } else if is_encryption_key(settings, secret) {
        tracing::warn!(secret, "the file of an encryption key changed; send SIGHUP to use it");
    } else {
        tracing::info!(secret, "reloaded a secret whose file changed");
    }
}
