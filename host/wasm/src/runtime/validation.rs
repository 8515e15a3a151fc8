//! Settings validation for all plugin kinds.

use crate::PluginError;
use crate::input::sealed_secrets::{Sealed, lower};
use crate::runtime::call::{self, Failure, Request, Validate};
use crate::runtime::circuit_breaker::Party;
use crate::runtime::descriptor;
use crate::runtime::plugin::Plugin;
use crate::runtime::registry::HostInner;
use crate::sandbox::world::World;
use muster_core::plugin::{SettingProblem, Settings};
use std::sync::Arc;

/// Value that a guest sees instead of a secret.
const SECRET: &str = "secret";

/// Validates against the schema first. Only conforming settings are passed to the plugin.
pub(crate) async fn validate<W: World>(
    host: &HostInner,
    plugin: Arc<Plugin<W>>,
    settings: &Settings,
) -> Result<Vec<SettingProblem>, PluginError> {
    let problems = plugin.descriptor.problems(settings);
    if !problems.is_empty() {
        return Ok(problems);
    }
    let mut settings = settings.clone();
    for key in plugin.descriptor.secrets() {
        settings.entry(key.to_owned()).and_modify(|value| SECRET.clone_into(value));
    }
    let name = Arc::clone(&plugin.name);
    host.run(&name, async move { ask(&plugin, &settings).await }).await?
}

async fn ask<W: World>(plugin: &Plugin<W>, settings: &Settings) -> Result<Vec<SettingProblem>, PluginError> {
    // Secrets are already masked.
    let nothing = Sealed::default();
    let export = Validate(lower(&plugin.descriptor, &nothing, settings));
    let request = Request { party: Party::that_asks(settings), ..Request::about() };
    let report = call::call(plugin, request, &export).await;
    match report.result {
        Ok(said) => Ok(descriptor::problems(said)),
        Err(Failure::Plugin(error)) => Err(error),
        // There is no I/O to wait for.
        Err(Failure::OutsideTooSlow | Failure::EndpointTooSlow) => {
            Err(PluginError::Deadline { plugin: plugin.name.to_string(), after: report.took })
        }
    }
}
