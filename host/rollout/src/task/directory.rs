//! Installs new and changed files of `plugins.directory`.

use super::Task;
use super::cluster::Saying;
use crate::RolloutError;
use crate::package::{Origin, Package};
use crate::plugins::PluginsError;
use std::path::Path;

impl Task {
    /// What is new in the folder.
    pub(super) async fn look(&mut self) {
        let Some(mut folder) = self.folder.take() else { return };
        let looked = tokio::task::spawn_blocking(move || (folder.look(), folder)).await;
        // It does not panic; if it ever does, the folder is not looked at any more.
        let Ok((found, folder)) = looked else { return };
        self.folder = Some(folder);
        for package in found {
            match package {
                Ok(package) => self.found(package).await,
                Err(error) => tracing::warn!(%error, "a file of plugins.directory is left alone"),
            }
        }
    }

    /// A file of the folder is new or changed.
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
            tracing::warn!(%error, "a file of plugins.directory is left alone");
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
            Ok(()) => tracing::info!(file = origin, "a new version is in plugins.directory"),
            Err(RolloutError::IsActive { .. }) => {}
            Err(error) => {
                tracing::warn!(file = origin, %error, "a file of plugins.directory is left alone");
                // That nobody signed it stops a start, unless this node has seen it and went on.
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
