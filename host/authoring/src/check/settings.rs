//! Conformance checks for settings descriptions and validation.

use super::{CheckOutcome, ConformanceReport, skip_unless};
use crate::call::LoadedPlugin;
use muster_core::verdicts::plugin::{Descriptor, SettingKind, SettingSpec, Settings};

/// A unique secret value for detecting leaks.
pub(crate) const SECRET_MARKER: &str = "muster-check-5e7c1a94d2";

pub(super) async fn check(loaded: &LoadedPlugin, plugin_settings: &Settings, report: &mut ConformanceReport) {
    let rule = "the plugin and every setting have a summary";
    report.add("describes-settings", rule, check_summaries(&loaded.descriptor));
    let accepted = check_accepted(loaded, plugin_settings).await;
    // The other checks change one setting, and would be rejected whatever its value.
    let is_accepted = accepted.is_ok();
    let valid = || skip_unless(is_accepted, "needs settings that the plugin accepts");
    report.add("accepts-settings", "accepts valid settings", accepted);
    let unknown = [("no-such-setting".to_owned(), "x".to_owned())];
    let outcome = check_rejected(loaded, plugin_settings, unknown).await;
    report.add("refuses-unknown", "rejects unknown settings", outcome.and(valid()));
    let bad_values: Vec<_> = loaded.descriptor.settings.iter().filter_map(bad).collect();
    let mut outcome = skip_unless(!bad_values.is_empty(), "it has no integer, boolean or choice setting");
    for bad in bad_values {
        outcome = outcome.and(check_rejected(loaded, plugin_settings, [bad]).await);
    }
    report.add("refuses-bad", "rejects values of the wrong kind", outcome.and(valid()));
    let outcome = check_unusual_values(loaded, plugin_settings).await;
    report.add(
        "survives-strange",
        "validation handles empty, long and unusual strings",
        outcome.and(valid()),
    );
}

/// Reports whether the calls with these settings leaked a secret. `leaks` names those that did.
pub(super) fn check_secrets(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    leaks: &[&str],
    report: &mut ConformanceReport,
) {
    if loaded.descriptor.secrets().next().is_none() {
        return;
    }
    let has_value = |key| plugin_settings.get(key).is_some_and(|value| !value.is_empty());
    let outcome = if leaks.is_empty() {
        let had_secret = loaded.descriptor.secrets().any(has_value);
        skip_unless(had_secret, "it was given no secret; pass one that it accepts as KEY=VALUE")
    } else {
        Err(format!("a secret was leaked: {}", leaks.join(", ")).into())
    };
    report.add("keeps-secrets", "does not leak secrets in results, errors or the log", outcome);
}

fn check_summaries(descriptor: &Descriptor) -> CheckOutcome {
    let undocumented = descriptor.settings.iter().find(|spec| spec.summary.trim().is_empty());
    match undocumented {
        Some(spec) => Err(format!("setting '{}' has no summary", spec.key).into()),
        None if descriptor.summary.trim().is_empty() => Err("the plugin has no summary".to_owned().into()),
        None => Ok(()),
    }
}

async fn check_accepted(loaded: &LoadedPlugin, plugin_settings: &Settings) -> CheckOutcome {
    match loaded.validate_settings(plugin_settings).await {
        Ok(problems) if problems.is_empty() => Ok(()),
        Ok(problems) => {
            let lines: Vec<_> = problems.iter().map(ToString::to_string).collect();
            Err(format!("{}; pass valid ones as KEY=VALUE", lines.join("; ")).into())
        }
        Err(error) => Err(error.to_string().into()),
    }
}

async fn check_rejected(
    loaded: &LoadedPlugin,
    plugin_settings: &Settings,
    bad: impl IntoIterator<Item = (String, String)>,
) -> CheckOutcome {
    let mut settings = plugin_settings.clone();
    let bad: Vec<_> = bad.into_iter().collect();
    settings.extend(bad.clone());
    match loaded.validate_settings(&settings).await {
        Ok(problems) if problems.is_empty() => Err(format!("accepted {bad:?}").into()),
        Ok(_) => Ok(()),
        Err(error) => Err(format!("{bad:?}: {error}").into()),
    }
}

/// Returns an invalid value for the setting, or `None` if its kind accepts anything.
fn bad(spec: &SettingSpec) -> Option<(String, String)> {
    let value = match &spec.kind {
        SettingKind::Text | SettingKind::Secret => return None,
        SettingKind::Integer(..) => "one".to_owned(),
        SettingKind::Boolean => "maybe".to_owned(),
        SettingKind::Choice(choices) => choices.concat() + "-not",
    };
    Some((spec.key.clone(), value))
}

/// Checks that validation completes, with any result, for unusual strings.
async fn check_unusual_values(loaded: &LoadedPlugin, plugin_settings: &Settings) -> CheckOutcome {
    let long = "x".repeat(64 << 10);
    let texts =
        ["", " ", "\u{0}", "\n", "-1", "{\"a\":[1]}", "\u{1f980}\u{301}", "../../etc/passwd", long.as_str()];
    let specs = || loaded.descriptor.settings.iter().filter(|spec| spec.kind == SettingKind::Text);
    for spec in specs() {
        for text in texts {
            let mut settings = plugin_settings.clone();
            settings.insert(spec.key.clone(), text.to_owned());
            let excerpt: String = text.chars().take(16).collect();
            let describe_error = |error| format!("setting '{}' = {excerpt:?}: {error}", spec.key);
            loaded.validate_settings(&settings).await.map_err(describe_error)?;
        }
    }
    skip_unless(specs().next().is_some(), "it has no text setting")
}
