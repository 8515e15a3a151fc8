//! The slow steps that prepare a candidate outside the rollout task: verify, compile and validate.

use crate::cases::{self, Case};
use crate::comparison::{Comparer, add_live_lookup, test_first_check};
use crate::package::{PluginPackage, VersionOrigin, verify};
use crate::plugins::{PluginIdentity, PluginStoreError};
use crate::registry::RolloutRegistry;
use crate::validation::PluginUsers;
use crate::version_store::PluginStore;
use futures_util::future::BoxFuture;
use muster_core::naming::ProbedTargets;
use muster_core::rollout::{Comparison, PluginDigests};
use muster_core::verdicts::plugin::PluginKind;
use muster_settings::plugin_secrets::SecretStore;
use muster_trust::TrustPolicy;
use muster_wasm::{PluginHost, PluginVersion};
use std::sync::Arc;

/// A long-running step in preparing a candidate.
pub(crate) enum PreparationStep {
    /// Reads the stored files, and verifies them.
    Verify(PluginStore, PluginDigests, VersionOrigin, TrustPolicy),
    Compile(Arc<PluginPackage>),
    /// The candidate, the active version and the plugin's users.
    Validate(PluginVersion, Option<PluginVersion>, PluginUsers),
    /// The candidate, the version that it replaces, and cases that were recorded after its validation.
    Compare(PluginVersion, PluginVersion, Vec<Case>),
    /// Only validates the settings, for a version that the cluster has activated already.
    CatchUp(PluginVersion, PluginUsers),
    /// Checks that the recorded lookup can take over from a provisional one without losing the quorum.
    TakeOver(PluginVersion),
    /// Finds out whether a version has passed its probation on another member.
    AskMembers(Box<dyn FnOnce() -> BoxFuture<'static, bool> + Send + Sync>),
}

impl PreparationStep {
    async fn run(
        self,
        host: PluginHost,
        secrets: SecretStore,
        registry: &dyn RolloutRegistry,
    ) -> Result<StepOutput, String> {
        match self {
            Self::Verify(store, digests, origin, trust) => {
                let verified = tokio::task::spawn_blocking(move || {
                    let package = store.package(&digests).map_err(|error| storage_error_message(&error))?;
                    verify(&package, &trust, origin).map(|()| StepOutput::Verified(Arc::new(package)))
                });
                verified.await.map_err(|_| "verification was aborted".to_owned())?
            }
            Self::Compile(package) => {
                let component = package.component.clone();
                let prepared = host.prepare(component.wasm, component.manifest).await;
                prepared.map(StepOutput::Compiled).map_err(|error| format_error_chain(&error))
            }
            Self::Validate(version, active, users) => {
                users.validate_settings(&version, &secrets).await?;
                let Some(active) = &active else {
                    if version.health_check().is_some() {
                        test_first_check(&version, &secrets).await?;
                    }
                    return Ok(StepOutput::Validated(None, None));
                };
                // A bundled version may never have been called, and waiting for it is no difference.
                active.compile().await.map_err(|error| error.to_string())?;
                let cases = cases::collect([active, &version], &users, registry, &secrets).await;
                let comparer = Comparer { active, candidate: &version, secrets: &secrets };
                let mut comparison = comparer.compare(cases).await?;
                let name = version.descriptor().name.clone();
                let is_lookup = version.manifest().plugin.kind == PluginKind::MemberLookup;
                if is_lookup && registry.lookup_call(&name).is_some() {
                    add_live_lookup(&mut comparison, registry.check_lookup(&version).await);
                }
                let targets =
                    if users.has_instances { Some(registry.probed_targets(&name).await) } else { None };
                Ok(StepOutput::Validated(Some(comparison), targets))
            }
            Self::Compare(version, active, cases) => {
                let comparer = Comparer { active: &active, candidate: &version, secrets: &secrets };
                comparer.compare(cases).await.map(StepOutput::Compared)
            }
            Self::CatchUp(version, users) => {
                users.validate_settings(&version, &secrets).await?;
                Ok(StepOutput::Validated(None, None))
            }
            Self::TakeOver(version) => {
                registry.check_lookup(&version).await.map(|()| StepOutput::Validated(None, None))
            }
            Self::AskMembers(ask) => Ok(StepOutput::PassedElsewhere(ask().await)),
        }
    }
}

/// A step that has not run yet.
pub(crate) struct PendingStep {
    pub(crate) identity: PluginIdentity,
    pub(crate) serial: u64,
    pub(crate) step: PreparationStep,
}

impl PendingStep {
    pub(crate) async fn run(
        self,
        host: PluginHost,
        secrets: SecretStore,
        registry: &dyn RolloutRegistry,
    ) -> FinishedStep {
        let Self { identity, serial, step } = self;
        FinishedStep { identity, serial, result: step.run(host, secrets, registry).await }
    }
}

/// The result of a step.
pub(crate) struct FinishedStep {
    pub(crate) identity: PluginIdentity,
    pub(crate) serial: u64,
    pub(crate) result: Result<StepOutput, String>,
}

/// The output of a successful step.
pub(crate) enum StepOutput {
    Verified(Arc<PluginPackage>),
    Compiled(PluginVersion),
    /// The comparison with the active version, and this node's targets if the candidate goes through shadow.
    Validated(Option<Comparison>, Option<ProbedTargets>),
    Compared(Comparison),
    PassedElsewhere(bool),
}

/// Logs the error and returns a message for other members, without the local path.
fn storage_error_message(error: &PluginStoreError) -> String {
    tracing::error!(%error, "failed to read the files of a plugin version");
    "its files cannot be read from the data directory; see the node's log".to_owned()
}

/// Formats an error and its causes on one line.
pub(crate) fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
