//! Settings validation for all plugin kinds.

use crate::PluginError;
use crate::input::sealed_secrets::{SealedSecrets, guest_settings};
use crate::input::settings_change::SettingsChange;
use crate::policy::call_scope::CallScope;
use crate::policy::port_list::PortList;
use crate::runtime::call::{self, CallRequest, ValidateCall};
use crate::runtime::circuit_breaker::PluginCaller;
use crate::runtime::descriptor;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::HostInner;
use muster_core::plugin::{SettingError, Settings};
use std::sync::Arc;

/// Value that a guest sees instead of a secret.
const SECRET_PLACEHOLDER: &str = "secret";

/// The first release in which a check can reach other ports.
const PORTS_RELEASE: &str = "0.6.0";

/// Validates against the schema first. Only conforming settings are passed to the plugin.
pub(crate) async fn validate(
    host: &HostInner,
    plugin: Arc<LoadedPlugin>,
    settings: &Settings,
    change: SettingsChange,
) -> Result<Vec<SettingError>, PluginError> {
    let mut problems = plugin.descriptor.validate(settings);
    problems.extend(validate_ports(&plugin, settings, &change));
    if !problems.is_empty() {
        return Ok(problems);
    }
    let mut settings = settings.clone();
    for key in plugin.descriptor.secrets() {
        settings.entry(key.to_owned()).and_modify(|value| SECRET_PLACEHOLDER.clone_into(value));
    }
    let name = Arc::clone(&plugin.name);
    host.run(&name, async move { call_validate(&plugin, &settings, change).await }).await?
}

fn validate_ports(
    plugin: &LoadedPlugin,
    settings: &Settings,
    change: &SettingsChange,
) -> Option<SettingError> {
    let key = plugin.manifest.grants.ports.as_ref()?;
    let is_too_early = change.is_new(key) && change.has_member_before(PORTS_RELEASE);
    let message = match PortList::parse(settings.get(key)?) {
        Err(error) => error.to_string(),
        Ok(ports) if is_too_early && !ports.is_empty() => format!(
            "this setting needs release {PORTS_RELEASE} on all members; a member is older, or has not been \
             reached yet; upgrade all members first"
        ),
        Ok(_) => return None,
    };
    Some(SettingError { key: key.clone(), message })
}

async fn call_validate(
    plugin: &LoadedPlugin,
    settings: &Settings,
    change: SettingsChange,
) -> Result<Vec<SettingError>, PluginError> {
    // Secrets are already masked.
    let no_secrets = SealedSecrets::default();
    let export = ValidateCall(guest_settings(&plugin.descriptor, &no_secrets, settings));
    let request = CallRequest {
        caller: PluginCaller::for_validation(settings),
        scope: CallScope::Validation(change),
        ..CallRequest::for_metadata()
    };
    let report = call::call(plugin, request, &export).await;
    report.result.map(descriptor::problems).map_err(|failure| failure.without_io(&plugin.name, report.took))
}
