//! Rules for checkers that arrive in a request. They never apply to stored checkers or the settings file.

use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use http::StatusCode;
use muster_api::reasons::ErrorReason;
use muster_core::access::{Action, ResourceKind};
use muster_core::verdicts::plugin::{Descriptor, Settings};
use muster_settings::plugin_secrets::parse_reference;
use muster_wasm::HealthCheck;

/// Rejects privileged settings and references to the node's secrets unless the caller is an administrator.
/// `stored` has the current settings for the same plugin.
///
/// A secret is granted to a plugin in all namespaces. Without this rule, a team that copies its neighbour's
/// `token=secret:probe-token` would receive that token at its own server.
///
/// Anyone may write back an unchanged check, as tools do that edit other parts of a service cluster. Any
/// other change could alter what the privileged settings mean: `path` decides what a `POST` does.
pub(super) async fn authorize(
    call: &Call<'_>,
    plugin: &HealthCheck,
    settings: &Settings,
    stored: Option<&Settings>,
) -> Result<(), ApiError> {
    let descriptor = plugin.descriptor();
    let customized = non_defaults(&descriptor, settings);
    let mut privileged = plugin.privileged_settings();
    privileged.retain(|key| customized.iter().any(|(name, _)| name == key));
    let references = descriptor
        .secrets()
        .filter(|key| settings.get(*key).is_some_and(|text| parse_reference(text).is_some()));
    privileged.extend(references.map(|key| format!("{key}=secret:NAME")));
    let is_unchanged = || stored.is_some_and(|stored| non_defaults(&descriptor, stored) == customized);
    if privileged.is_empty() || is_unchanged() || is_administrator(call).await {
        return Ok(());
    }
    let text = format!(
        "health checker {}: only an administrator may set or change a check with {}, because the node sends \
         these values to the instance; log in as one, or define the check in the node's settings file",
        descriptor.name,
        privileged.join(", ")
    );
    let reason =
        ErrorReason::PrivilegedCheckSettings { check: descriptor.name.clone(), keys: privileged.join(", ") };
    Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text).with_reason(&reason))
}

/// Returns whether the caller is an administrator, a key that imports, or a local program while no
/// administrator exists. The route itself may be open to anonymous clients.
pub(super) async fn is_administrator(call: &Call<'_>) -> bool {
    call.identify().await.is_ok_and(|principal| match principal.account {
        Some(account) => {
            account.is_admin || account.permissions.allows_any(Action::Write, ResourceKind::Migration)
        }
        None => principal.anonymous.administration && call.is_local(),
    })
}

/// Returns the settings that differ from their defaults. Empty is the default of a setting that has none.
fn non_defaults<'a>(descriptor: &Descriptor, settings: &'a Settings) -> Vec<(&'a str, &'a str)> {
    let default = |key: &str| descriptor.settings.iter().find(|spec| spec.key == key)?.default.as_deref();
    let pairs = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    pairs.filter(|(key, value)| *value != default(key).unwrap_or_default()).collect()
}

/// Logs a warning for each new secret that is given literally rather than as `secret:NAME`.
pub(super) fn warn_of_literal_secrets(
    descriptor: &Descriptor,
    settings: &Settings,
    stored: Option<&Settings>,
) {
    for key in descriptor.secrets() {
        let value =
            settings.get(key).filter(|value| stored.and_then(|stored| stored.get(key)) != Some(value));
        if value.is_some_and(|value| is_literal_secret(value)) {
            let plugin = &descriptor.name;
            tracing::warn!(
                "health checker {plugin}: a literal {key} is stored as plain text in the data directory and \
                 in backups; define it in [secrets], add its name to secrets in [plugins.grants.{plugin}], \
                 and set {key} to \"secret:NAME\""
            );
        }
    }
}

fn is_literal_secret(value: &str) -> bool {
    let is_only_certificates =
        value.contains("-----BEGIN CERTIFICATE-----") && !value.contains("PRIVATE KEY");
    !value.is_empty() && parse_reference(value).is_none() && !is_only_certificates
}
