//! Installs new and changed files of `plugins.directory`.

use super::RolloutTask;
use super::cluster::RolloutProposal;
use crate::RolloutError;
use crate::package::{PluginPackage, VersionOrigin};
use crate::plugins::{PluginIdentity, PluginsError};
use muster_core::rollout::PluginDigests;
use muster_raft::ProposeError;
use muster_trust::TrustError;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

impl RolloutTask {
    /// Scans the plugin directory for changes.
    pub(super) async fn scan_directory(&mut self) {
        let Some(mut watcher) = self.watcher.take() else { return };
        let scanned = tokio::task::spawn_blocking(move || (watcher.scan(), watcher)).await;
        // The scan should not panic. If it does, the directory is no longer watched.
        let Ok((found, watcher)) = scanned else { return };
        self.watcher = Some(watcher);
        for package in found {
            self.handle_file(package).await;
        }
        if let Some(watcher) = &self.watcher {
            self.shared.0.directory.store(Arc::new(watcher.status()));
        }
    }

    fn skip_file(&mut self, path: &Path, error: &dyn Display) {
        if let Some(watcher) = &mut self.watcher {
            watcher.skip(path, error);
        }
    }

    /// Reports the file of a version whose installation was not committed.
    pub(super) fn skip_unsent_file(&mut self, version: &PluginDigests, error: &ProposeError) {
        if let Some(path) = self.watcher.as_ref().and_then(|watcher| watcher.find(version)) {
            let reason =
                format!("it could not be sent to the other members: {error}; use `muster plugin install`");
            self.skip_file(&path, &reason);
        }
    }

    /// Returns whether a file for the whole cluster was copied while this member was stopped.
    fn is_missed_file(&self, identity: &PluginIdentity, path: &Path) -> bool {
        let is_shared = self.context.links.is_some() && !self.is_local(identity);
        is_shared && self.watcher.as_ref().is_some_and(|watcher| watcher.predates_start(path))
    }

    /// Waits until the desired state has all that the cluster has committed. Returns `false` if that fails.
    async fn sync_desired(&self) -> bool {
        let store = &self.context.store;
        store.status().leader.is_some()
            && store.read_barrier().await.is_ok()
            && self.context.registry.sync().await
    }

    /// Returns whether this is the version that the cluster last rolled back or replaced.
    fn is_superseded(&self, identity: &PluginIdentity, digests: &PluginDigests) -> bool {
        self.context.desired.get(identity).is_some_and(|row| {
            let rolled_back = row.rolled_back.as_ref().map(|rolled_back| &rolled_back.version);
            rolled_back == Some(digests) || row.previous.as_ref() == Some(digests)
        })
    }

    async fn record_file(&mut self, identity: &PluginIdentity, digests: PluginDigests, retry: bool) {
        let entry = self.store.entry(identity, VersionOrigin::Directory);
        entry.directory_file = Some(digests);
        entry.retry = retry;
        self.save().await;
    }

    /// Handles a new or changed file in the plugin directory.
    async fn handle_file(&mut self, package: PluginPackage) {
        let identity = package.component.identity();
        let digests = package.digests();
        let last = self.store.get(&identity).and_then(|entry| entry.directory_file.clone());
        if last.as_ref() == Some(&digests) && !self.store.get(&identity).is_some_and(|entry| entry.retry) {
            return;
        }
        let path = package.component.origin.clone();
        let last_file = last.as_ref().and_then(|last| self.watcher.as_ref()?.find(last));
        if let Some(first) = last_file.filter(|first| *first != path) {
            let error = PluginsError::DuplicateName { name: identity.1, first, second: path.clone() };
            return self.skip_file(&path, &error);
        }
        // The other members may have had the same file, and decided on it since.
        let is_missed = last.as_ref() != Some(&digests) && self.is_missed_file(&identity, &path);
        let is_current = !is_missed || self.sync_desired().await;
        if !is_current {
            if let Some(watcher) = &mut self.watcher {
                watcher.defer(&path, "it waits until this member has caught up with a leader");
            }
            return;
        }
        let origin = path.display().to_string();
        // An operator who copies the old version back expects the overwritten one to go no further. During
        // probation, the overwritten version is already the active one.
        let is_old_version = self.store.get(&identity).is_some_and(|entry| {
            let old = if entry.active == last { &entry.previous } else { &entry.active };
            old.as_ref() == Some(&digests)
        });
        let overwrites_candidate = self.candidate(&identity).is_some_and(|candidate| {
            candidate.digests != digests && last.as_ref() == Some(&candidate.digests)
        });
        let proposal = |action| RolloutProposal { identity: identity.clone(), action, reply: None };
        let installed = if is_old_version && overwrites_candidate {
            let action = self.roll_back(&identity).await;
            action.map(|action| self.proposals.extend(action.map(proposal)))
        } else if self.is_local(&identity) {
            self.install_local(&identity, package, None).await
        } else if self.is_desired(&identity, &digests) {
            Ok(())
        } else if is_missed && self.is_superseded(&identity, &digests) {
            let reason = "the cluster has rolled back or replaced this version; replace the file, or retry \
                          with `muster plugin install`";
            self.skip_file(&path, &reason);
            return self.record_file(&identity, digests, false).await;
        } else {
            let action = self.prepare_install(&identity, package, None).await;
            action.map(|action| self.proposals.push(proposal(action)))
        };
        let is_untrusted = matches!(installed, Err(RolloutError::NotTrusted { .. }));
        match installed {
            Ok(()) => tracing::info!(file = origin, "found new version in plugins.directory"),
            Err(RolloutError::AlreadyActive { .. }) => {}
            // Its own message would advise to copy the file to where it is.
            Err(RolloutError::NotTrusted { source: TrustError::UnsignedInstallation, .. }) => {
                let reason =
                    "it is not signed, so it cannot replace an installed version; sign it with a trusted key";
                self.skip_file(&path, &reason);
            }
            Err(error) => {
                self.skip_file(&path, &error);
                // An untrusted file prevents startup unless the running node has recorded it.
                if !is_untrusted {
                    return;
                }
            }
        }
        self.record_file(&identity, digests, is_untrusted).await;
    }
}
