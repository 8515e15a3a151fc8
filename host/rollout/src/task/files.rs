//! Stores the files that arrive in `plugins.directory` or from other members.

use super::RolloutTask;
use crate::RolloutError;
use crate::file_transfer::fetch;
use crate::package::{PluginPackage, VersionOrigin, check_component, check_trust};
use crate::plugins::{PluginFileError, PluginIdentity};
use muster_cluster::MemberLinks;
use muster_core::rollout::PluginDigests;
use std::sync::Arc;
use std::time::Duration;

/// Delay before another attempt to fetch files that no member had.
const FETCH_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) struct PendingFetch {
    identity: PluginIdentity,
    digests: PluginDigests,
    links: MemberLinks,
}

impl PendingFetch {
    pub(super) async fn run(self) -> FinishedFetch {
        let Self { identity, digests, links } = self;
        let package = fetch(&links, &digests).await;
        if package.is_none() {
            tokio::time::sleep(FETCH_RETRY_DELAY).await;
        }
        FinishedFetch { identity, digests, package }
    }
}

pub(super) struct FinishedFetch {
    identity: PluginIdentity,
    digests: PluginDigests,
    package: Option<PluginPackage>,
}

impl RolloutTask {
    /// Stores a package that the trust policy has accepted.
    pub(super) async fn store_package(
        &mut self,
        package: &PluginPackage,
        origin: VersionOrigin,
    ) -> Result<PluginDigests, RolloutError> {
        let store = self.store.clone();
        let storing = package.clone();
        let stored = tokio::task::spawn_blocking(move || store.store(&storing)).await;
        let digests = stored.map_err(|_| RolloutError::Stopping)??;
        self.store.entry(&package.component.identity()).add_files(digests.clone(), origin);
        self.save().await;
        Ok(digests)
    }

    /// Checks and stores a file of the plugin directory.
    pub(super) async fn store_file(
        &mut self,
        package: &PluginPackage,
    ) -> Result<PluginDigests, RolloutError> {
        self.check_admissible(package, VersionOrigin::Directory)?;
        let origin = VersionOrigin::of_file(package, &self.trust, self.context.links.is_some());
        self.store_package(package, origin).await
    }

    /// Checks and stores the files from another member. A shared version counts as a file of the directory.
    pub(super) async fn store_fetched(
        &mut self,
        identity: &PluginIdentity,
        package: &PluginPackage,
    ) -> Result<(), RolloutError> {
        let row = self.context.desired.get(identity).unwrap_or_default();
        let origin = if self.has_directory && row.is_shared(&package.digests().id()) {
            VersionOrigin::of_file(package, &self.trust, true)
        } else {
            VersionOrigin::Installed
        };
        check_trust(package, &self.trust, origin)
            .map_err(|source| RolloutError::NotTrusted { name: identity.1.clone(), source })?;
        self.store_package(package, origin).await.map(drop)
    }

    /// Checks a package before anything of it is stored, because its source is untrusted.
    pub(super) fn check_admissible(
        &self,
        package: &PluginPackage,
        origin: VersionOrigin,
    ) -> Result<(), RolloutError> {
        let identity = package.component.identity();
        if self.is_reserved(&identity) {
            return Err(RolloutError::Bundled { name: identity.1 });
        }
        check_trust(package, &self.trust, origin)
            .map_err(|source| RolloutError::NotTrusted { name: identity.1, source })
    }

    /// Scans the plugin directory for changes.
    pub(super) async fn scan_directory(&mut self) {
        let Some(mut watcher) = self.watcher.take() else { return };
        let scanned = tokio::task::spawn_blocking(move || (watcher.scan(), watcher)).await;
        // The scan should not panic. If it does, the directory is no longer watched.
        let Ok((found, mut watcher)) = scanned else { return };
        for plugin in self.plugins.values_mut() {
            plugin.file.take_if(|file| watcher.find(file).is_none());
        }
        for package in found {
            let identity = package.component.identity();
            let path = package.component.origin.clone();
            let current = self.plugins.get(&identity).and_then(|plugin| plugin.file.as_ref());
            let other = current.or_else(|| self.store.get(&identity)?.last_file());
            if let Some(first) =
                other.filter(|other| **other != package.digests()).and_then(|other| watcher.find(other))
            {
                let error = PluginFileError::DuplicateName { name: identity.1, first, second: path.clone() };
                watcher.skip(&path, &error);
                continue;
            }
            // An incomplete file must not replace the candidate.
            if let Err(error) = check_component(&package) {
                watcher.skip(&path, &error);
                continue;
            }
            match self.store_file(&package).await {
                Ok(digests) => self.plugin(&identity).file = Some(digests),
                Err(error) => watcher.skip(&path, &error),
            }
        }
        for (identity, plugin) in &self.plugins {
            let file = plugin.file.as_ref().map(PluginDigests::id);
            let is_known = file.is_some() || watcher.has_read_all();
            if is_known && self.store.get(identity).is_some_and(|entry| entry.start_file.is_some()) {
                self.store.entry(identity).start_file.take_if(|found| Some(&*found) != file.as_ref());
            }
        }
        self.shared.0.directory.store(Arc::new(watcher.status()));
        self.watcher = Some(watcher);
    }

    /// Asks the other members for files, unless that is under way or pointless.
    pub(super) fn fetch(&mut self, identity: &PluginIdentity, digests: &PluginDigests) {
        let Some(links) = self.context.links.clone() else { return };
        if !self.plugin(identity).requested.insert(digests.clone()) {
            return;
        }
        self.pending_fetches.push(PendingFetch {
            identity: identity.clone(),
            digests: digests.clone(),
            links,
        });
    }

    pub(super) async fn finish_fetch(&mut self, FinishedFetch { identity, digests, package }: FinishedFetch) {
        let result = match package {
            None => Ok(false),
            Some(package) => self.store_fetched(&identity, &package).await.map(|()| true),
        };
        let plugin = self.plugin(&identity);
        match &result {
            Ok(_) => _ = plugin.requested.remove(&digests),
            Err(error) => tracing::warn!(plugin = identity.1, %error, "refused the files of another member"),
        }
        if !matches!(result, Ok(true)) {
            plugin.unavailable.insert(digests);
        }
        self.reconcile(&identity).await;
    }
}
