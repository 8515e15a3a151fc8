//! Installs new and changed files of `plugins.directory`.

use super::Task;
use super::cluster::Saying;
use crate::RolloutError;
use crate::package::{Origin, Package};
use crate::plugins::PluginsError;
use std::path::Path;

impl Task {
    /// Scans the plugin directory for changes.
    pub(super) async fn look(&mut self) {
        let Some(mut folder) = self.folder.take() else { return };
        let looked = tokio::task::spawn_blocking(move || (folder.look(), folder)).await;
        // The scan should not panic. If it does, the directory is no longer watched.
        let Ok((found, folder)) = looked else { return };
        self.folder = Some(folder);
        for package in found {
            match package {
                Ok(package) => self.found(package).await,
                Err(error) => tracing::warn!(%error, "skipping file in plugins.directory"),
            }
        }
    }

    /// Handles a new or changed file in the plugin directory.
    async fn found(&mut self, package: Package) {
        let (whom, digests) = (package.component.identity(), package.digests());
        let last = self.kept.get(&whom).and_then(|entry| entry.folder.clone());
        if last.as_ref() == Some(&digests) && !self.kept.get(&whom).is_some_and(|entry| entry.retry) {
            return;
        }
        let path = package.component.origin.clone();
        let holder =
            last.and_then(|last| self.folder.as_ref()?.other(&path, &whom, &last).map(Path::to_owned));
        if let Some(first) = holder {
            let error = PluginsError::Twice { name: whom.1, first, second: path };
            tracing::warn!(%error, "skipping file in plugins.directory");
            return;
        }
        let origin = path.display().to_string();
        let installed = if self.is_own(&whom) {
            self.install_own(&whom, package, None).await
        } else if self.is_wanted(&whom, &digests) {
            Ok(())
        } else {
            let act = self.send(&whom, package, None).await;
            act.map(|act| self.sayings.push(Saying { whom: whom.clone(), act, reply: None }))
        };
        let is_untrusted = matches!(installed, Err(RolloutError::NotTrusted { .. }));
        match installed {
            Ok(()) => tracing::info!(file = origin, "found new version in plugins.directory"),
            Err(RolloutError::IsActive { .. }) => {}
            Err(error) => {
                tracing::warn!(file = origin, %error, "skipping file in plugins.directory");
                // An untrusted file prevents startup unless the running node has recorded it.
                if !is_untrusted {
                    return;
                }
            }
        }
        let entry = self.kept.entry(&whom, Origin::Folder);
        (entry.folder, entry.retry) = (Some(digests), is_untrusted);
        self.save().await;
    }
}
