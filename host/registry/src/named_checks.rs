//! Validates the checks of `[health.checks]` against their plugins.

use muster_core::plugin::PluginKind;
use muster_core::service::CheckerSettings;
use muster_settings::Settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;

/// The invalid named checks, one line each.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct InvalidNamedChecks(Vec<String>);

/// Validates the type, settings and secrets of every named check.
///
/// # Errors
/// Returns all problems.
pub async fn validate(
    settings: &Settings,
    plugins: &PluginHost,
    secrets: &SecretStore,
) -> Result<(), InvalidNamedChecks> {
    let mut problems = Vec::new();
    for (name, check) in
        settings.health.rules.checks().iter().filter(|(_, check)| !check.settings.checker.is_none())
    {
        if let Err(problem) = validate_one(&check.settings.checker, plugins, secrets).await {
            problems.push(format!("health.checks.{name}: {problem}"));
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(InvalidNamedChecks(problems)) }
}

async fn validate_one(
    checker: &CheckerSettings,
    plugins: &PluginHost,
    secrets: &SecretStore,
) -> Result<(), String> {
    let Some(plugin) = plugins.health_check(&checker.kind) else {
        let known = plugins.names(PluginKind::HealthCheck).join(", ");
        return Err(format!("unknown type {:?}; known types: {known}, NONE", checker.kind));
    };
    match plugin.validate(&checker.settings).await {
        Ok(problems) if problems.is_empty() => {}
        Ok(problems) => return Err(problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")),
        // A broken plugin must not stop the node. Its checks are inconclusive.
        Err(error) => tracing::warn!(plugin = checker.kind, %error, "cannot validate a named check"),
    }
    secrets
        .resolve_granted(&plugin.descriptor(), &checker.settings)
        .map(drop)
        .map_err(|error| error.to_string())
}
