//! Installs new and changed files of `plugins.directory`.

use super::RolloutTask;
use super::cluster::RolloutProposal;
use crate::RolloutError;
use crate::package::{PluginPackage, VersionOrigin};
use crate::plugins::PluginsError;
use std::path::Path;

impl RolloutTask {
    /// Scans the plugin directory for changes.
    pub(super) async fn scan_directory(&mut self) {
        let Some(mut watcher) = self.watcher.take() else { return };
        if !self.postponed_files.is_empty() && !self.may_have_older_member() {
            std::mem::take(&mut self.postponed_files).iter().for_each(|path| watcher.forget(path));
        }
        let scanned = tokio::task::spawn_blocking(move || (watcher.scan(), watcher)).await;
        // The scan should not panic. If it does, the directory is no longer watched.
        let Ok((found, watcher)) = scanned else { return };
        self.watcher = Some(watcher);
        for package in found {
            match package {
                Ok(package) => self.handle_file(package).await,
                Err(error) => tracing::warn!(%error, "skipping file in plugins.directory"),
            }
        }
    }

    /// Handles a new or changed file in the plugin directory.
    async fn handle_file(&mut self, package: PluginPackage) {
        let (identity, digests) = (package.component.identity(), package.digests());
        let last = self.store.get(&identity).and_then(|entry| entry.directory_file.clone());
        if last.as_ref() == Some(&digests) && !self.store.get(&identity).is_some_and(|entry| entry.retry) {
            return;
        }
        let path = package.component.origin.clone();
        let other_file = last.and_then(|last| {
            self.watcher.as_ref()?.find_other_file(&path, &identity, &last).map(Path::to_owned)
        });
        if let Some(first) = other_file {
            let error = PluginsError::DuplicateName { name: identity.1, first, second: path };
            tracing::warn!(%error, "skipping file in plugins.directory");
            return;
        }
        let origin = path.display().to_string();
        let installed = if self.is_local(&identity) {
            self.install_local(&identity, package, None).await
        } else if self.is_desired(&identity, &digests) {
            Ok(())
        } else {
            let action = self.prepare_install(&identity, package, None).await;
            action.map(|action| {
                self.proposals.push(RolloutProposal { identity: identity.clone(), action, reply: None })
            })
        };
        let is_untrusted = matches!(installed, Err(RolloutError::NotTrusted { .. }));
        match installed {
            Ok(()) => tracing::info!(file = origin, "found new version in plugins.directory"),
            Err(RolloutError::AlreadyActive { .. }) => {}
            Err(error @ RolloutError::OlderMember { .. }) => {
                tracing::warn!(file = origin, %error, "postponing file in plugins.directory");
                self.postponed_files.insert(path);
                return;
            }
            Err(error) => {
                tracing::warn!(file = origin, %error, "skipping file in plugins.directory");
                // An untrusted file prevents startup unless the running node has recorded it.
                if !is_untrusted {
                    return;
                }
            }
        }
        let entry = self.store.entry(&identity, VersionOrigin::Directory);
        (entry.directory_file, entry.retry) = (Some(digests), is_untrusted);
        self.save().await;
    }
}
