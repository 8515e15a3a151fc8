//! Settings validation for all plugin kinds.

use crate::PluginError;
use crate::input::sealed_secrets::{SealedSecrets, guest_settings};
use crate::input::settings_change::SettingsChange;
use crate::policy::call_scope::CallScope;
use crate::policy::port_list::PortList;
use crate::runtime::call::{self, CallRequest, ValidateCall};
use crate::runtime::caller::PluginCaller;
use crate::runtime::descriptor;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::HostInner;
use muster_core::verdicts::plugin::{SettingError, Settings};
use std::sync::Arc;

/// Value that a guest sees instead of a secret.
const SECRET_PLACEHOLDER: &str = "secret";

/// The result of validating settings.
#[derive(Debug)]
pub struct SettingsReport {
    /// The reasons to refuse them.
    pub problems: Vec<SettingError>,
    /// Likely mistakes, which the plugin logged as warnings during the call.
    pub warnings: Vec<String>,
}

/// Validates settings that have no author to tell, and logs the warnings. A plugin in quarantine is not
/// called, so that it prevents neither a start nor a reload; only its schema applies.
pub(crate) async fn validate(
    host: &HostInner,
    plugin: Arc<LoadedPlugin>,
    settings: &Settings,
) -> Result<Vec<SettingError>, PluginError> {
    let name = Arc::clone(&plugin.name);
    let report = match validate_change(host, plugin, settings, SettingsChange::default()).await {
        Err(error @ (PluginError::Disabled { .. } | PluginError::Quarantined { .. })) => {
            tracing::warn!(%error, "validated settings only against the plugin's schema");
            return Ok(Vec::new());
        }
        report => report?,
    };
    for message in report.warnings {
        tracing::warn!(plugin = &*name, message, "plugin log");
    }
    Ok(report.problems)
}

/// Validates against the schema first. Only conforming settings are passed to the plugin.
pub(crate) async fn validate_change(
    host: &HostInner,
    plugin: Arc<LoadedPlugin>,
    settings: &Settings,
    change: SettingsChange,
) -> Result<SettingsReport, PluginError> {
    let mut problems = plugin.descriptor.validate(settings);
    problems.extend(validate_ports(&plugin, settings));
    if !problems.is_empty() {
        return Ok(SettingsReport { problems, warnings: Vec::new() });
    }
    let mut settings = settings.clone();
    for key in plugin.descriptor.secrets() {
        settings.entry(key.to_owned()).and_modify(|value| SECRET_PLACEHOLDER.clone_into(value));
    }
    let name = Arc::clone(&plugin.name);
    host.run(&name, async move { call_validate(&plugin, &settings, change).await }).await?
}

fn validate_ports(plugin: &LoadedPlugin, settings: &Settings) -> Option<SettingError> {
    let key = plugin.manifest.grants.ports.as_ref()?;
    let error = PortList::parse(settings.get(key)?).err()?;
    Some(SettingError { key: key.clone(), message: error.to_string() })
}

async fn call_validate(
    plugin: &LoadedPlugin,
    settings: &Settings,
    change: SettingsChange,
) -> Result<SettingsReport, PluginError> {
    // Secrets are already masked.
    let no_secrets = SealedSecrets::default();
    let export = ValidateCall(guest_settings(&plugin.descriptor, &no_secrets, settings));
    let request = CallRequest {
        caller: PluginCaller::for_validation(settings),
        scope: CallScope::Validation(change, Vec::new()),
        ..CallRequest::for_metadata()
    };
    let report = call::call(plugin, request, &export).await;
    let problems = report.result.map_err(|failure| failure.without_io(&plugin.name, report.took))?;
    let warnings = if let CallScope::Validation(_, warnings) = report.scope { warnings } else { Vec::new() };
    Ok(SettingsReport { problems: descriptor::problems(problems), warnings })
}
