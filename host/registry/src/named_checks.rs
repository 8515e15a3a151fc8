//! Validates the checks of `[health.checks]` against their plugins.

use muster_core::model::service::CheckerSettings;
use muster_core::verdicts::plugin::PluginKind;
use muster_settings::Settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{PluginHost, SettingsChange, SettingsReport};

/// The invalid named checks, one line each.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct InvalidNamedChecks(Vec<String>);

/// Like [`inspect`], but logs the warnings.
///
/// # Errors
/// Returns all problems.
pub async fn validate(
    settings: &Settings,
    plugins: &PluginHost,
    secrets: &SecretStore,
) -> Result<(), InvalidNamedChecks> {
    for warning in inspect(settings, plugins, secrets).await? {
        tracing::warn!(warning, "health check has a likely mistake");
    }
    Ok(())
}

/// Validates the type, settings and secrets of every named check, and returns the plugins' warnings.
///
/// # Errors
/// Returns all problems.
pub async fn inspect(
    settings: &Settings,
    plugins: &PluginHost,
    secrets: &SecretStore,
) -> Result<Vec<String>, InvalidNamedChecks> {
    let mut warnings = Vec::new();
    let mut problems = Vec::new();
    for (name, check) in
        settings.health.rules.checks().iter().filter(|(_, check)| !check.settings.checker.is_none())
    {
        let located = |text: String| format!("health.checks.{name}: {text}");
        match validate_one(&check.settings.checker, plugins, secrets).await {
            Ok(found) => warnings.extend(found.into_iter().map(located)),
            Err(problem) => problems.push(located(problem)),
        }
    }
    if problems.is_empty() { Ok(warnings) } else { Err(InvalidNamedChecks(problems)) }
}

async fn validate_one(
    checker: &CheckerSettings,
    plugins: &PluginHost,
    secrets: &SecretStore,
) -> Result<Vec<String>, String> {
    let Some(plugin) = plugins.health_check(&checker.kind) else {
        let known = plugins.names(PluginKind::HealthCheck).join(", ");
        return Err(format!("unknown type {:?}; known types: {known}, NONE", checker.kind));
    };
    let warnings = match plugin.validate_change(&checker.settings, SettingsChange::default()).await {
        Ok(report) if report.problems.is_empty() => report.warnings,
        Ok(SettingsReport { problems, .. }) => {
            return Err(problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "));
        }
        // A broken plugin must not stop the node. Its checks are inconclusive.
        Err(error) => {
            tracing::warn!(plugin = checker.kind, %error, "cannot validate a named check");
            Vec::new()
        }
    };
    secrets
        .resolve_granted(&plugin.descriptor(), &checker.settings)
        .map(|_| warnings)
        .map_err(|error| error.to_string())
}
