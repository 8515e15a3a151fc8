//! Validation of a plugin's descriptor.

use crate::bindings::since_v0_1_8::types;
use muster_core::verdicts::plugin::{Descriptor, SettingError, SettingKind, SettingSpec};
use std::collections::BTreeSet;

/// Maximum number of settings per plugin.
const MAX_SETTINGS: usize = 64;
/// Maximum number of values of a choice setting.
const MAX_CHOICES: usize = 64;
/// Maximum length of a name, key or choice value, in bytes.
const MAX_IDENTIFIER_LEN: usize = 64;
/// Maximum length of a summary or default, in bytes.
const MAX_TEXT_LEN: usize = 1024;
/// Maximum number of problems reported by one validation.
const MAX_PROBLEMS: usize = 64;

/// Validates a descriptor and converts it to the core type. An empty `expected` accepts any name, for
/// inspecting a component that has no manifest yet.
pub(crate) fn validate(reported: types::Descriptor, expected: &str) -> Result<Descriptor, String> {
    if !expected.is_empty() && reported.name != expected {
        let name = crate::sanitize::one_line(&reported.name, MAX_IDENTIFIER_LEN);
        return Err(format!("the component is named {name:?}, but its manifest says {expected:?}"));
    }
    if !is_version(&reported.version) {
        return Err("version must have the form 1.2.3".into());
    }
    if reported.summary.len() > MAX_TEXT_LEN {
        return Err(format!("summary exceeds {MAX_TEXT_LEN} bytes"));
    }
    if reported.settings.len() > MAX_SETTINGS {
        return Err(format!(
            "{} settings are declared; at most {MAX_SETTINGS} are allowed",
            reported.settings.len()
        ));
    }
    let mut keys = BTreeSet::new();
    for setting in &reported.settings {
        check_setting(setting)?;
        if !keys.insert(&setting.key) {
            return Err(format!("setting '{}' is declared twice", setting.key));
        }
    }
    Ok(Descriptor {
        name: reported.name,
        version: reported.version,
        summary: crate::sanitize::one_line(&reported.summary, MAX_TEXT_LEN),
        settings: reported.settings.into_iter().map(spec).collect(),
    })
}

fn check_setting(setting: &types::Setting) -> Result<(), String> {
    if !is_identifier(&setting.key) {
        let key = crate::sanitize::one_line(&setting.key, MAX_IDENTIFIER_LEN);
        return Err(format!(
            "setting {key:?}: key must be 1 to {MAX_IDENTIFIER_LEN} printable ASCII characters without spaces"
        ));
    }
    let invalid = |problem: String| Err(format!("setting '{}': {problem}", setting.key));
    if setting.summary.len() > MAX_TEXT_LEN
        || setting.default.as_ref().is_some_and(|text| text.len() > MAX_TEXT_LEN)
    {
        return invalid(format!("summary or default exceeds {MAX_TEXT_LEN} bytes"));
    }
    match &setting.kind {
        types::Kind::Integer((low, high)) if low > high => {
            return invalid(format!("range {low} to {high} is empty"));
        }
        types::Kind::Choice(choices) => {
            let distinct: BTreeSet<_> = choices.iter().collect();
            if choices.is_empty() || choices.len() > MAX_CHOICES || distinct.len() < choices.len() {
                return invalid(format!("a choice must have 1 to {MAX_CHOICES} distinct values"));
            }
            if !choices.iter().all(|choice| is_identifier(choice)) {
                return invalid("a choice value is empty, too long or not printable".into());
            }
        }
        types::Kind::Secret if setting.default.is_some() => {
            return invalid("a secret must have no default".into());
        }
        _ => {}
    }
    check_default(setting)
}

/// Validates a default like a value supplied by the operator.
fn check_default(setting: &types::Setting) -> Result<(), String> {
    let Some(default) = &setting.default else { return Ok(()) };
    let spec = spec(setting.clone());
    let key = spec.key.clone();
    let single = Descriptor {
        name: String::new(),
        version: String::new(),
        summary: String::new(),
        settings: vec![spec],
    };
    match single.validate(&[(key, default.clone())].into()).first() {
        Some(problem) => Err(format!("default for setting '{}' {}", problem.key, problem.message)),
        None => Ok(()),
    }
}

fn is_identifier(text: &str) -> bool {
    (1..=MAX_IDENTIFIER_LEN).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_version(text: &str) -> bool {
    let numbers = text.split(['-', '+']).next().unwrap_or("");
    let numbers: Vec<_> = numbers.split('.').collect();
    text.len() <= MAX_IDENTIFIER_LEN
        && text.bytes().all(|byte| byte.is_ascii_graphic())
        && numbers.len() == 3
        && numbers.iter().all(|number| number.parse::<u32>().is_ok())
}

fn spec(setting: types::Setting) -> SettingSpec {
    SettingSpec {
        key: setting.key,
        kind: match setting.kind {
            types::Kind::Text => SettingKind::Text,
            types::Kind::Integer((low, high)) => SettingKind::Integer(low, high),
            types::Kind::Boolean => SettingKind::Boolean,
            types::Kind::Choice(choices) => SettingKind::Choice(choices),
            types::Kind::Secret => SettingKind::Secret,
        },
        required: setting.required,
        default: setting.default,
        summary: crate::sanitize::one_line(&setting.summary, MAX_TEXT_LEN),
    }
}

/// Converts the setting problems reported by a plugin to the core type.
pub(crate) fn problems(reported: Vec<types::Problem>) -> Vec<SettingError> {
    let truncate = |problem: types::Problem| SettingError {
        key: crate::sanitize::one_line(&problem.key, MAX_IDENTIFIER_LEN),
        message: crate::sanitize::one_line(&problem.message, 256),
    };
    reported.into_iter().take(MAX_PROBLEMS).map(truncate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Kind;

    fn descriptor(settings: Vec<types::Setting>) -> types::Descriptor {
        types::Descriptor { name: "X".into(), version: "1.2.3".into(), summary: "x".into(), settings }
    }

    fn setting(key: &str, kind: Kind, default: Option<&str>) -> types::Setting {
        types::Setting {
            key: key.into(),
            kind,
            required: false,
            default: default.map(Into::into),
            summary: String::new(),
        }
    }

    #[test]
    fn valid_descriptor_is_accepted() {
        let settings = vec![
            setting("n", Kind::Integer((1, 5)), Some("3")),
            setting("flag", Kind::Boolean, Some("true")),
            setting("mode", Kind::Choice(vec!["a".into(), "b".into()]), Some("b")),
            setting("password", Kind::Secret, None),
        ];
        assert_eq!(validate(descriptor(settings), "X").unwrap().settings.len(), 4);
    }

    #[test]
    fn invalid_settings_are_rejected_with_a_reason() {
        let choice = |choices: &[&str]| Kind::Choice(choices.iter().map(|w| (*w).to_owned()).collect());
        for (invalid, expected) in [
            (vec![setting("a", Kind::Text, None), setting("a", Kind::Text, None)], "twice"),
            (vec![setting("n", Kind::Integer((5, 1)), None)], "is empty"),
            (vec![setting("n", Kind::Integer((1, 5)), Some("6"))], "default"),
            (vec![setting("f", Kind::Boolean, Some("yes"))], "true or false"),
            (vec![setting("m", choice(&[]), None)], "values"),
            (vec![setting("m", choice(&["a", "a"]), None)], "distinct"),
            (vec![setting("m", choice(&["a"]), Some("b"))], "must be one of"),
            (vec![setting("p", Kind::Secret, Some("x"))], "no default"),
            (vec![setting("", Kind::Text, None)], "key"),
            (vec![setting("a\nb", Kind::Text, None)], "key"),
            (vec![setting("s", Kind::Text, Some(&"x".repeat(2000)))], "bytes"),
            ((0..100).map(|n| setting(&n.to_string(), Kind::Text, None)).collect(), "at most"),
        ] {
            let error = validate(descriptor(invalid), "X").unwrap_err();
            assert!(error.contains(expected), "{expected:?} is not in: {error}");
        }
    }

    #[test]
    fn wrong_name_or_invalid_version_is_rejected() {
        assert!(validate(descriptor(vec![]), "Y").unwrap_err().contains("is named"));
        for version in ["", "1", "1.2", "a.b.c", "1.2.3.4", "1.2.3 x"] {
            let invalid = types::Descriptor { version: version.into(), ..descriptor(vec![]) };
            assert!(validate(invalid, "X").is_err(), "{version:?}");
        }
        let valid = types::Descriptor { version: "1.2.3-rc.1+build".into(), ..descriptor(vec![]) };
        assert!(validate(valid, "X").is_ok());
    }
}
