//! The probation of a configuration validator.

use super::TrialInput;
use crate::validation::{error_paths, verdict_difference};
use futures_util::future::BoxFuture;
use muster_core::config::{ValidatorFinding, ValidatorInput};
use muster_core::rollout::{CallEffect, Difference, fingerprint};
use muster_wasm::{PluginError, PluginVersion};

impl TrialInput for ValidatorInput {
    type Output = Vec<ValidatorFinding>;
    const IS_FIXED: bool = true;

    fn target(&self) -> u64 {
        fingerprint(&(&self.key, &self.content, &self.previous, &self.rules, &self.settings))
    }

    fn call<'a>(&'a self, version: &'a PluginVersion) -> BoxFuture<'a, Result<Self::Output, PluginError>> {
        version.inspect(self.clone())
    }

    fn effect(&self, findings: &Self::Output) -> CallEffect {
        CallEffect::of(&error_paths(findings))
    }

    fn difference(&self, baseline: &Self::Output, candidate: &Self::Output) -> Option<Difference> {
        verdict_difference(&self.key, baseline, candidate)
    }
}
