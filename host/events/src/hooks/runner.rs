//! Resolves and validates the settings of a hook.

use muster_core::verdicts::plugin::{Descriptor, PluginKind};
use muster_rollout::ActiveTrials;
use muster_settings::HookSettings;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use muster_wasm::{Delivery, HookCall, HookEvent, InvalidProxy, PluginError, PluginHost, PluginVersion};
use std::sync::Arc;

/// A hook that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("hook {name:?}: {source}")]
pub struct InvalidHook {
    name: String,
    source: HookError,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum HookError {
    #[error("there is no event hook plugin called {plugin:?}; the loaded ones are: {known}")]
    Missing { plugin: String, known: String },
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Plugin(#[from] PluginError),
    #[error(transparent)]
    Proxy(#[from] InvalidProxy),
    #[error("{0}")]
    Settings(String),
}

impl HookError {
    pub(super) fn code(&self) -> &str {
        match self {
            Self::Missing { .. } => "plugin.missing",
            Self::Secret(_) => "settings.secret",
            Self::Plugin(error) => error.code(),
            Self::Proxy(_) | Self::Settings(_) => "settings.invalid",
        }
    }
}

/// The plugins and secrets that hooks use.
#[derive(Clone)]
pub struct HookRunner {
    /// The loaded plugins.
    pub plugins: PluginHost,
    /// The secrets that settings refer to.
    pub secrets: SecretStore,
}

impl std::fmt::Debug for HookRunner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HookRunner").finish_non_exhaustive()
    }
}

impl HookRunner {
    /// Checks that the plugin of each hook exists and accepts its settings.
    ///
    /// # Errors
    /// Returns the first hook for which that is not so.
    pub async fn validate(&self, hooks: &[HookSettings]) -> Result<(), InvalidHook> {
        for hook in hooks {
            self.validate_one(hook)
                .await
                .map_err(|source| InvalidHook { name: hook.name.clone(), source })?;
        }
        Ok(())
    }

    async fn validate_one(&self, hook: &HookSettings) -> Result<(), HookError> {
        let (plugin, call) = self.prepare_call(hook, Arc::default())?;
        let problems: Vec<_> =
            plugin.validate(&call.settings).await?.iter().map(ToString::to_string).collect();
        if problems.is_empty() { Ok(()) } else { Err(HookError::Settings(problems.join("; "))) }
    }

    /// Passes a batch to the hook's plugin. During its probation the previous version may take over.
    pub(super) async fn deliver(
        &self,
        hook: &HookSettings,
        events: Arc<[HookEvent]>,
        trials: &ActiveTrials,
    ) -> Result<Delivery, HookError> {
        let (plugin, call) = self.prepare_call(hook, events.clone())?;
        // The previous version may not accept settings that were reloaded since.
        let supervised = trials.get(PluginKind::EventHook, &hook.plugin).and_then(|trial| {
            let previous = self.call_for(&trial.baseline.descriptor(), hook, events.clone()).ok()?;
            Some((trial, previous))
        });
        let result = match supervised {
            Some((trial, previous)) => trial.deliver(&hook.name, [previous, call]).await,
            None => plugin.deliver(call).await,
        };
        if let Some(calls) = trials.calls(PluginKind::EventHook, &hook.plugin) {
            calls.keep_delivery(&hook.name, events, &result);
        }
        Ok(result?)
    }

    /// Looks up the plugin and the secrets, both of which can change at any time.
    fn prepare_call(
        &self,
        hook: &HookSettings,
        events: Arc<[HookEvent]>,
    ) -> Result<(PluginVersion, HookCall), HookError> {
        let plugin = self.plugins.active(PluginKind::EventHook, &hook.plugin).ok_or_else(|| {
            let known = self.plugins.names(PluginKind::EventHook).join(", ");
            HookError::Missing { plugin: hook.plugin.clone(), known }
        })?;
        let call = self.call_for(&plugin.descriptor(), hook, events)?;
        Ok((plugin, call))
    }

    fn call_for(
        &self,
        version: &Descriptor,
        hook: &HookSettings,
        events: Arc<[HookEvent]>,
    ) -> Result<HookCall, HookError> {
        let settings = Arc::new(self.secrets.resolve(version, &hook.settings)?);
        let url = hook.proxy.as_ref().map(|url| self.secrets.resolve_reference(url)).transpose()?;
        let proxy = url.map(|url| url.reveal().parse()).transpose()?;
        Ok(HookCall { events, settings, deadline: hook.timeout, proxy })
    }
}
