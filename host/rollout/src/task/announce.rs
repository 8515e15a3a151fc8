//! The one place where a rollout tells the rest of the node about its milestones.

use super::RolloutTask;
use crate::plugins::PluginIdentity;
use muster_core::rollout::{Difference, RollbackReason};

/// A transition that operators want to hear about. `version` is unknown before compilation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Milestone<'a> {
    /// The candidate needs an operator's decision.
    Paused { version: Option<&'a str>, sha256: &'a str, differences: &'a [Difference] },
    /// The candidate has become the active version.
    Activated { version: Option<&'a str>, sha256: &'a str },
    /// A candidate or the active version was rolled back.
    RolledBack { version: Option<&'a str>, sha256: &'a str, reason: &'a RollbackReason },
}

impl RolloutTask {
    /// Runs on every member, once per transition.
    #[allow(clippy::unused_self, reason = "subscribers are part of the task's context")]
    pub(crate) fn announce(&self, identity: &PluginIdentity, milestone: Milestone<'_>) {
        let plugin = &identity.1;
        match milestone {
            Milestone::Paused { version, sha256, differences } => tracing::warn!(
                plugin,
                version,
                sha256,
                example = differences.first().map(ToString::to_string),
                "rollout paused: the new version differs from the active one; see `muster plugin status`"
            ),
            Milestone::Activated { version, sha256 } => {
                tracing::info!(plugin, version, sha256, "new version is active");
            }
            Milestone::RolledBack { version, sha256, reason } => {
                tracing::warn!(
                    plugin,
                    version,
                    sha256,
                    reason = reason.as_str(),
                    "version rolled back: {reason}"
                );
            }
        }
    }
}
