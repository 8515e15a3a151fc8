//! Parses and renders `healthChecker` JSON.
//!
//! Nacos stores an unknown type as `NONE` (N029), which silently disables checks. Muster rejects it and lists
//! the known types. Secrets are returned as [`REDACTED`]; writing that back keeps the stored value.

use super::checker_policy;
use crate::http::NamingApi;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::forms;
use muster_api::naming::{CheckType, DefaultCheckTiming, HealthChecker};
use muster_api::reasons::ErrorReason;
use muster_core::ServiceKey;
use muster_core::checks::named_check::{CheckSource, SelectedCheck};
use muster_core::model::service::{
    CheckerSettings, CheckerTooLarge, ClusterSettings, KEY_HIDE_FAILING, MAX_CHECKER_BYTES, NO_CHECKER,
};
use muster_core::persist::PREVIOUS_RELEASE;
use muster_core::verdicts::plugin::{Descriptor, PluginKind, SettingError, SettingKind, Settings};
use muster_core::verdicts::readiness::KEY_READINESS;
use muster_wasm::{HealthCheck, PluginHost, SettingsChange, SettingsReport};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Placeholder for a secret.
pub(crate) const REDACTED: &str = "******";
/// The password of the MYSQL checker, in Nacos's own field.
const MYSQL_PASSWORD_KEY: &str = "pwd";
/// The request headers of the HTTP checker, in Nacos's own field.
const HEADERS: &str = "headers";

/// Why a checker was rejected.
#[derive(Debug)]
pub(crate) enum CheckerError {
    /// The plugin found problems with particular settings.
    Settings {
        kind: String,
        problems: Vec<SettingError>,
    },
    Other(ApiError),
}

impl From<ApiError> for CheckerError {
    fn from(error: ApiError) -> Self {
        Self::Other(error)
    }
}

impl From<CheckerError> for ApiError {
    fn from(error: CheckerError) -> Self {
        match error {
            CheckerError::Settings { kind, problems } => invalid_settings(&kind, &problems),
            CheckerError::Other(error) => error,
        }
    }
}

/// Parses a checker and has its plugin validate the settings. `stored` is the current checker.
/// Also returns warnings about ignored settings, and those of the plugin.
///
/// # Errors
/// Returns 400 for malformed JSON, an unknown type, invalid settings, or a secret that is not granted,
/// 403 for privileged settings from a caller who is not an administrator, and 500 if the plugin fails.
pub(crate) async fn parse(
    call: &Call<'_>,
    text: &str,
    stored: Option<&CheckerSettings>,
) -> Result<(CheckerSettings, Vec<String>), CheckerError> {
    let app = call.app;
    let mut checker = read(text)?;
    if checker.is_none() {
        let warnings = checker.warnings();
        checker.settings.clear();
        return Ok((checker, warnings));
    }
    restore_redacted(&mut checker, stored);
    let plugin = find(app, &checker.kind).await?;
    let stored = stored.filter(|stored| stored.kind == checker.kind).map(|stored| &stored.settings);
    checker_policy::authorize(call, &plugin, &checker.settings, stored).await?;
    // An older member would store a check that it cannot run, and misjudge its share of the instances.
    let older_release = (!app.naming.is_cluster_upgraded()).then_some(PREVIOUS_RELEASE);
    let change = SettingsChange::new(&checker.settings, stored, older_release);
    let report = plugin.validate_change(&checker.settings, change).await;
    let SettingsReport { problems, warnings } = report.map_err(|error| {
        let kind = &checker.kind;
        let reason = error.reason();
        ApiError::server_error(&format!("health checker {kind} could not validate its settings: {reason}"))
    })?;
    if !problems.is_empty() {
        return Err(CheckerError::Settings { kind: checker.kind, problems });
    }
    // Fail now rather than in every probe.
    let resolved = app.grants.secrets().resolve_granted(&plugin.descriptor(), &checker.settings);
    resolved.map_err(|error| invalid_settings(&checker.kind, &[error]))?;
    checker_policy::warn_of_literal_secrets(&plugin.descriptor(), &checker.settings, stored);
    let warnings = [checker.warnings(), warnings].concat();
    Ok((checker, warnings))
}

/// Logs the warnings about a check that is being saved. Nacos's response has no place for them.
pub(crate) fn log_warnings(scope: &impl std::fmt::Display, warnings: &[String]) {
    for warning in warnings {
        tracing::warn!(%scope, %warning, "health check has a likely mistake");
    }
}

/// Checks that the caller may replace the `stored` checker by the `previous` one, and that the active
/// version of its plugin does not reject it. Another version may have been active when it was set.
pub(crate) async fn authorize_undo(
    call: &Call<'_>,
    previous: &CheckerSettings,
    stored: Option<&CheckerSettings>,
) -> Result<(), ApiError> {
    if previous.is_none() {
        return Ok(());
    }
    let missing = || {
        ApiError::illegal(format!(
            "the previous check needs the plugin {}, which is not loaded",
            previous.kind
        ))
    };
    let plugin = call.app.plugins.health_check(&previous.kind).ok_or_else(missing)?;
    let stored = stored.filter(|stored| stored.kind == previous.kind).map(|stored| &stored.settings);
    checker_policy::authorize(call, &plugin, &previous.settings, stored).await?;
    // A plugin that is quarantined or overloaded must not prevent an undo. Its schema is still checked.
    let problems = plugin.validate(&previous.settings).await.unwrap_or_else(|error| {
        tracing::warn!(plugin = previous.kind, %error, "failed to validate before an undo");
        Vec::new()
    });
    if problems.is_empty() {
        return Ok(());
    }
    let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
    Err(ApiError::illegal(format!(
        "the active version of {} rejects the previous check: {}. Set a check with `muster service check` or \
         `muster check bind` instead",
        previous.kind,
        problems.join("; ")
    )))
}

/// Describes the loaded health checks.
pub(crate) async fn types(call: &Call<'_>) -> Result<Vec<CheckType>, ApiError> {
    let is_administrator = checker_policy::is_administrator(call).await;
    let (service, cluster) = match call.params.get("serviceName") {
        Some(_) => (forms::service(call)?, forms::cluster(call)),
        // Only a rule for all services covers these names.
        None => (ServiceKey::new("*", "*", "*"), "*"),
    };
    let flag = |name| call.params.flag(name, call.bool_syntax());
    let options = ClusterSettings::default()
        .with_flag(KEY_READINESS, flag("readiness")?)
        .with_flag(KEY_HIDE_FAILING, flag("hideFailing")?);
    let stored = call.app.published().get(&service).and_then(|found| found.snapshot.metadata.clone());
    let rules = call.app.published().check_rules();
    let switches = call.app.naming.switches();
    let types = kinds(call.app).into_iter().filter_map(|name| {
        let plugin = call.app.plugins.health_check(&name)?;
        let descriptor = plugin.descriptor();
        let checker = CheckerSettings { kind: name.clone(), settings: Settings::new() };
        // The first database check of a service starts a record.
        let has_primary_record = stored
            .as_ref()
            .is_some_and(|stored| stored.records_primary() || checker.can_follow_replication());
        let settings = ClusterSettings { checker, ..options.clone() };
        let check = SelectedCheck { settings, has_primary_record, ..SelectedCheck::default() };
        let (profile, _) = rules.profile(&switches, &service, cluster, &check);
        Some(CheckType {
            name,
            summary: descriptor.summary.clone(),
            settings: descriptor.settings.iter().map(Into::into).collect(),
            forbidden: if is_administrator { Vec::new() } else { plugin.privileged_settings() },
            default_timing: Some(DefaultCheckTiming {
                min_interval_millis: profile.min_interval.0,
                max_interval_millis: profile.max_interval.0,
                timeout_millis: profile.timeout.0,
                rise: profile.rise,
                fall: profile.fall,
            }),
        })
    });
    Ok(types.collect())
}

fn invalid_settings(kind: &str, problems: &[impl ToString]) -> ApiError {
    let list: Vec<String> = problems.iter().map(ToString::to_string).collect();
    ApiError::illegal(format!("health checker {kind}: {}", list.join("; ")))
        .with_reason(&ErrorReason::InvalidCheckSettings { check: kind.into() })
}

/// Flattens the object to strings: other values become compact JSON, and nulls are skipped.
fn read(text: &str) -> Result<CheckerSettings, ApiError> {
    let bad = |reason: &str| {
        ApiError::illegal(format!("healthChecker must be a JSON object with a type: {reason}"))
    };
    if text.len() > MAX_CHECKER_BYTES {
        return Err(ApiError::illegal(format!("healthChecker: {CheckerTooLarge}")));
    }
    let fields: Map<String, Value> = serde_json::from_str(text).map_err(|error| bad(&error.to_string()))?;
    let mut kind = None;
    let mut settings = Settings::new();
    for (key, value) in fields {
        match value {
            Value::String(text) if key == "type" => kind = Some(text),
            _ if key == "type" => return Err(bad("type is not a string")),
            Value::Null => {}
            Value::String(text) => drop(settings.insert(key, text)),
            Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
                settings.insert(key, value.to_string());
            }
        }
    }
    let kind = kind.filter(|kind| !kind.is_empty()).ok_or_else(|| bad("type is missing"))?;
    Ok(CheckerSettings { kind, settings })
}

/// Replaces [`REDACTED`] values with the stored ones.
fn restore_redacted(checker: &mut CheckerSettings, stored: Option<&CheckerSettings>) {
    let stored = stored.filter(|stored| stored.kind == checker.kind);
    for (key, value) in &mut checker.settings {
        if value == REDACTED
            && let Some(stored_value) = stored.and_then(|stored| stored.settings.get(key))
        {
            value.clone_from(stored_value);
        }
    }
}

/// Returns all checker types, including `NONE`.
pub(crate) fn kinds(app: &NamingApi) -> Vec<String> {
    let mut kinds = app.plugins.names(PluginKind::HealthCheck);
    kinds.push(NO_CHECKER.into());
    kinds.sort_unstable();
    kinds
}

/// Returns the plugin of a type, whose file may just have been copied.
pub(crate) async fn find(app: &NamingApi, kind: &str) -> Result<HealthCheck, ApiError> {
    app.rollouts.await_plugin(&app.plugins, PluginKind::HealthCheck, kind).await;
    app.plugins.health_check(kind).ok_or_else(|| {
        let known = kinds(app).join(", ");
        ApiError::illegal(format!("unknown health checker type '{kind}', known types: {known}"))
    })
}

/// Returns every type with its default settings (`health/checkers`).
pub(crate) fn all(app: &NamingApi) -> BTreeMap<String, HealthChecker> {
    let entry = |kind: String| {
        let checker = CheckerSettings { kind: kind.clone(), settings: Settings::new() };
        (kind, self::redacted_view(&app.plugins, &checker))
    };
    kinds(app).into_iter().map(entry).collect()
}

/// Renders a checker with its secrets redacted.
pub(crate) fn redacted_view(plugins: &PluginHost, checker: &CheckerSettings) -> HealthChecker {
    let descriptor = plugins.health_check(&checker.kind).map(|plugin| plugin.descriptor());
    render(checker, descriptor.as_deref())
}

/// Renders the check of a service cluster for a caller. The settings of a named check belong to the node's
/// operator, and those of a binding to the owner of its scope, so only their types are shown.
pub(crate) fn selected_view(plugins: &PluginHost, check: &SelectedCheck, may_write: bool) -> HealthChecker {
    let checker = &check.settings.checker;
    if matches!(check.source, CheckSource::Named { .. } | CheckSource::Binding { .. }) {
        return HealthChecker { kind: checker.kind.clone(), settings: Map::new() };
    }
    view_for(plugins, checker, may_write)
}

/// Renders a stored checker for a caller.
pub(crate) fn view_for(plugins: &PluginHost, checker: &CheckerSettings, may_write: bool) -> HealthChecker {
    let mut view = redacted_view(plugins, checker);
    if !may_write {
        redact_request(plugins, &mut view);
    }
    view
}

/// Redacts what a rendered checker sends, which often holds credentials: its request headers and privileged
/// settings. Used for read-only callers.
fn redact_request(plugins: &PluginHost, view: &mut HealthChecker) {
    let privileged =
        plugins.health_check(&view.kind).map(|plugin| plugin.privileged_settings()).unwrap_or_default();
    for key in privileged.iter().map(String::as_str).chain([HEADERS]) {
        if let Some(value) = view.settings.get_mut(key).filter(|value| **value != "") {
            *value = REDACTED.into();
        }
    }
}

/// Renders Nacos's own fields with their defaults, overridden by the stored settings.
fn render(checker: &CheckerSettings, descriptor: Option<&Descriptor>) -> HealthChecker {
    let mut fields = match nacos_fields(&checker.kind) {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    for (key, value) in &checker.settings {
        fields.insert(key.clone(), render_setting(&checker.kind, key, value, descriptor));
    }
    HealthChecker { kind: checker.kind.clone(), settings: fields }
}

fn nacos_fields(kind: &str) -> Value {
    match kind {
        "HTTP" => json!({"path": "", "headers": "", "expectedResponseCode": 200}),
        "MYSQL" => json!({"user": null, "pwd": null, "cmd": null}),
        _ => Value::Null,
    }
}

/// Renders numbers and booleans with their type. Redacts secrets, and any setting that no active version
/// declares, since it may be one.
fn render_setting(kind: &str, key: &str, value: &str, descriptor: Option<&Descriptor>) -> Value {
    let spec = descriptor.and_then(|descriptor| descriptor.settings.iter().find(|spec| spec.key == key));
    let is_known = spec.is_some() || nacos_fields(kind).get(key).is_some();
    let typed = || serde_json::from_str(value).unwrap_or_else(|_| value.into());
    match spec.map(|spec| &spec.kind) {
        Some(SettingKind::Secret) => REDACTED.into(),
        _ if !is_known || kind == "MYSQL" && key == MYSQL_PASSWORD_KEY => REDACTED.into(),
        Some(SettingKind::Integer(..) | SettingKind::Boolean) => typed(),
        None if kind == "HTTP" && key == "expectedResponseCode" => typed(),
        Some(SettingKind::Text | SettingKind::Choice(_)) | None => value.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::SettingSpec;

    fn checker(text: &str) -> CheckerSettings {
        read(text).unwrap()
    }

    fn render(checker: &CheckerSettings, descriptor: Option<&Descriptor>) -> Value {
        json!(super::render(checker, descriptor))
    }

    #[test]
    fn a_checker_is_flattened_to_text() {
        let read = checker(r#"{"type":"X","a":"t","n":5,"b":true,"o":{"k":[1]},"z":null}"#);
        let expected = [("a", "t"), ("b", "true"), ("n", "5"), ("o", r#"{"k":[1]}"#)];
        assert_eq!(read.kind, "X");
        assert_eq!(read.settings, expected.map(|(k, v)| (k.to_owned(), v.to_owned())).into());
    }

    #[test]
    fn checker_without_a_type_is_rejected_instead_of_disabled() {
        let long = format!(r#"{{"type":"HTTP","headers":"{}"}}"#, "a:b|".repeat(MAX_CHECKER_BYTES / 4));
        assert!(read(&long).unwrap_err().text().contains("the check is too large"));
        for bad in ["{}", r#"{"type":""}"#, r#"{"type":1}"#, "[]", "TCP"] {
            assert!(read(bad).unwrap_err().text().starts_with("healthChecker must be"), "{bad}");
        }
    }

    #[test]
    fn nacos_fields_are_echoed_with_their_defaults() {
        let http = render(&checker(r#"{"type":"HTTP","path":"/up","expectedResponseCode":204}"#), None);
        assert_eq!(http, json!({"type": "HTTP", "path": "/up", "headers": "", "expectedResponseCode": 204}));
        assert_eq!(render(&checker(r#"{"type":"TCP"}"#), None), json!({"type": "TCP"}));
    }

    #[test]
    fn passwords_are_hidden_and_survive_being_written_back() {
        let stored = checker(r#"{"type":"MYSQL","user":"u","pwd":"sesame","cmd":"select 1"}"#);
        let view = render(&stored, None);
        assert_eq!((&view["pwd"], &view["user"]), (&json!(REDACTED), &json!("u")));
        let mut written = checker(&view.to_string());
        restore_redacted(&mut written, Some(&stored));
        assert_eq!(written, stored);
        let mut other = checker(r#"{"type":"X","pwd":"******"}"#);
        restore_redacted(&mut other, Some(&stored));
        assert_eq!(other.settings["pwd"], REDACTED, "a secret is not copied to another checker type");
    }

    #[test]
    fn plugin_settings_are_rendered_with_their_types() {
        let spec = |key: &str, kind| SettingSpec {
            key: key.into(),
            kind,
            required: false,
            default: None,
            summary: String::new(),
        };
        let descriptor = Descriptor {
            name: "X".into(),
            version: "1.0.0".into(),
            summary: String::new(),
            settings: vec![
                spec("n", SettingKind::Integer(0, 9)),
                spec("b", SettingKind::Boolean),
                spec("token", SettingKind::Secret),
                spec("t", SettingKind::Text),
            ],
        };
        let view = render(&checker(r#"{"type":"X","n":5,"b":true,"token":"s","t":"7"}"#), Some(&descriptor));
        assert_eq!(view, json!({"type": "X", "n": 5, "b": true, "token": REDACTED, "t": "7"}));
        let undeclared = render(&checker(r#"{"type":"X","password":"s"}"#), Some(&descriptor));
        assert_eq!(undeclared["password"], REDACTED, "it may be a secret of another version");
        let without_plugin = render(&checker(r#"{"type":"X","n":5,"token":"s"}"#), None);
        assert_eq!(
            without_plugin,
            json!({"type": "X", "n": REDACTED, "token": REDACTED}),
            "without the plugin, any setting may be a secret"
        );
    }
}
