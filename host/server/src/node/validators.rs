//! Connects the configuration centre with the validator plugins and their rollouts.

use futures_util::future::BoxFuture;
use muster_config::{ConfigService, ValidatorPlugins};
use muster_core::config::{ConfigKey, ValidatorBinding, ValidatorFinding, ValidatorInput};
use muster_core::verdicts::plugin::PluginKind::ConfigValidator;
use muster_rollout::{ActiveTrials, RolloutConfigs};
use muster_settings::CurrentSettings;
use muster_wasm::{PluginHost, PluginVersion};
use std::sync::Arc;

/// A `[[validator]]` whose plugin does not accept it.
#[derive(Debug, thiserror::Error)]
#[error("validator {plugin}: {reason}")]
pub struct InvalidValidator {
    plugin: String,
    reason: String,
}

/// Compiles the bound plugins, so that no publish waits for that, and has them validate their settings.
/// Returns a warning for each plugin that is not installed: a new member gets those only once it has joined.
///
/// # Errors
/// Returns the first binding that its plugin does not accept.
pub async fn prepare_validators(
    plugins: &PluginHost,
    bindings: &[ValidatorBinding],
) -> Result<Vec<String>, InvalidValidator> {
    let mut warnings = Vec::new();
    for ValidatorBinding { plugin, settings, .. } in bindings {
        let Some(version) = plugins.active(ConfigValidator, plugin) else {
            warnings.push(format!("validator {plugin}: {}", not_installed(plugins)));
            continue;
        };
        let reason = match version.validate(settings).await {
            Ok(problems) if problems.is_empty() => continue,
            Ok(problems) => problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
            Err(error) => error.to_string(),
        };
        return Err(InvalidValidator { plugin: plugin.clone(), reason });
    }
    Ok(warnings)
}

/// Like [`prepare_validators`], but logs the warnings.
pub(super) async fn prepare(
    plugins: &PluginHost,
    bindings: &[ValidatorBinding],
) -> Result<(), InvalidValidator> {
    for problem in prepare_validators(plugins, bindings).await? {
        tracing::warn!(problem, "a validator cannot run");
    }
    Ok(())
}

fn not_installed(plugins: &PluginHost) -> String {
    format!("the plugin is not installed; the validators are {}", plugins.names(ConfigValidator).join(", "))
}

pub(super) struct NodeValidators {
    pub(super) settings: CurrentSettings,
    pub(super) plugins: PluginHost,
    pub(super) trials: ActiveTrials,
}

impl ValidatorPlugins for NodeValidators {
    fn bindings(&self) -> Arc<[ValidatorBinding]> {
        Arc::clone(&self.settings.load().validators)
    }

    fn is_quarantined(&self, plugin: &str) -> bool {
        self.plugins.active(ConfigValidator, plugin).is_some_and(|version| version.is_disabled())
    }

    fn inspect<'a>(
        &'a self,
        plugin: &'a str,
        input: &'a ValidatorInput,
        is_secret: bool,
    ) -> BoxFuture<'a, Result<Vec<ValidatorFinding>, String>> {
        Box::pin(async move {
            let version =
                self.plugins.active(ConfigValidator, plugin).ok_or_else(|| not_installed(&self.plugins))?;
            let call = |version: PluginVersion| async move { version.inspect(input.clone()).await };
            let result = match self.trials.get(ConfigValidator, plugin) {
                Some(trial) => trial.supervise(true, call).await,
                None => call(version.clone()).await,
            };
            if let Some(calls) = self.trials.calls(ConfigValidator, plugin).filter(|_| !is_secret) {
                calls.keep_findings(&version.descriptor(), input, &result);
            }
            // A finding names its plugin already.
            result.map_err(|error| error.reason())
        })
    }
}

pub(super) struct StoredConfigs(pub(super) ConfigService);

impl RolloutConfigs for StoredConfigs {
    fn validator_inputs<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Vec<ValidatorInput>> {
        Box::pin(self.0.validator_samples(name))
    }

    fn is_secret(&self, key: &ConfigKey) -> bool {
        self.0.validates_secret(key)
    }
}
