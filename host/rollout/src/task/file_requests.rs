//! Finds out what the decision about a changed file depends on, and why a file is not followed.

use super::RolloutTask;
use crate::RolloutError;
use crate::candidate::RollbackCheck;
use crate::plugins::PluginIdentity;
use crate::status::IgnoredFile;
use muster_core::Millis;
use muster_core::rollout::{DesiredPlugin, PluginDigests, VersionId};

/// Interval at which the settings in use are read while a rollback waits. That reads all services.
const SETTINGS_INTERVAL: Millis = Millis::from_secs(2);

impl RolloutTask {
    /// Compares the versions that the file and the active version declare. Only their components know them.
    pub(super) async fn read_versions(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let file = self.plugin(identity).file.as_ref().map(PluginDigests::id);
        let Some(file) = file else { return };
        let own = self.declared_version(identity, &file).await;
        let deployed = row.deployed_versions();
        let mut is_higher = true;
        for version in &deployed {
            let other = self.declared_version(identity, version).await;
            is_higher &=
                own.as_ref().zip(other).is_some_and(|(own, other)| own.cmp_precedence(&other).is_gt());
        }
        self.plugin(identity).declared = Some((file, deployed, is_higher));
    }

    async fn declared_version(
        &self,
        identity: &PluginIdentity,
        version: &VersionId,
    ) -> Option<semver::Version> {
        let loaded = self.load(identity, Some(version)).await.ok()?;
        loaded.retire();
        loaded.descriptor().version.parse().ok()
    }

    /// Applies the guards of `muster plugin rollback` to the file, which has the previous version.
    pub(super) async fn check_rollback(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let Some(file) = row.previous.as_ref().map(PluginDigests::id) else { return };
        let settings = (self.users(identity).settings.into_keys().collect(), self.context.clock.now());
        let refusal = self.check_previous(identity, row).await.err().map(|error| match error {
            RolloutError::PreviousRejectsSettings { user, problems, .. } => format!(
                "it rejects the settings of {user}: {problems}. Change those settings or stop using the \
                 plugin there, and the rollback follows"
            ),
            other => other.to_string(),
        });
        if let Some(reason) = &refusal {
            tracing::warn!(plugin = identity.1, reason, "refused the rollback that a file asks for");
        }
        let active_serial = row.active_serial;
        self.plugin(identity).rollback_check = Some(RollbackCheck { file, active_serial, settings, refusal });
    }

    /// Forgets the verdict of the guards once it is not needed, or the settings in use have changed.
    pub(super) fn expire_rollback_check(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let now = self.context.clock.now();
        let Some(mut check) = self.plugin(identity).rollback_check.take() else { return };
        let has_file = self.plugin(identity).file.iter().any(|file| file.is(&check.file));
        let mut holds = has_file && check.active_serial == row.active_serial && row.has_previous;
        if holds && now.since(check.settings.1) >= SETTINGS_INTERVAL {
            holds = self.users(identity).settings.keys().eq(&check.settings.0);
            check.settings.1 = now;
        }
        self.plugin(identity).rollback_check = holds.then_some(check);
    }

    /// Returns the file that the cluster does not follow, and the reason.
    pub(super) fn ignored_file(
        &self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
    ) -> Option<(VersionId, IgnoredFile)> {
        let check = self.plugins.get(identity).and_then(|plugin| plugin.rollback_check.as_ref());
        if let Some(RollbackCheck { file, refusal: Some(reason), .. }) = check {
            return Some((file.clone(), IgnoredFile::Refused(reason.clone())));
        }
        let entry = self.store.get(identity)?;
        let lacks_active = row.active_id().is_some_and(|active| entry.files(&active).is_none());
        let waiting = entry.start_file.clone().filter(|file| lacks_active && !row.knows(file));
        let file = waiting.or(entry
            .handled_file
            .as_ref()
            .filter(|_| entry.is_file_ignored)
            .map(PluginDigests::id))?;
        let reason = match row.previous.iter().any(|previous| previous.is(&file)) {
            true => IgnoredFile::Previous,
            false if row.knows(&file) => IgnoredFile::Known,
            false => IgnoredFile::Overtaken,
        };
        Some((file, reason))
    }
}
