//! Accepts the names that settings had in earlier releases.

use super::tree::{InvalidSetting, SettingLocation, SettingTable, SettingValue};

/// Section, former key and current key.
const RENAMED: [(&str, &str, &str); 7] = [
    ("access", "first-password", "bootstrap-password"),
    ("access", "token-life", "token-ttl"),
    ("cluster", "expect", "bootstrap-expect"),
    ("grpc", "max-held", "max-buffered"),
    ("http", "grace", "shutdown-timeout"),
    ("plugins.rollout", "patience", "stall-timeout"),
    ("plugins.rollout", "slack", "latency-tolerance"),
];

/// Moves values from former keys to the current ones.
///
/// An environment variable overrides the file under either name.
/// Setting both names in the same source is an error.
pub(super) fn normalize(root: &mut SettingTable) -> Vec<InvalidSetting> {
    let is_variable = |location: &SettingLocation| matches!(location, SettingLocation::Variable(_));
    let mut problems = Vec::new();
    for (path, previous, current) in RENAMED {
        let Some(table) = section(root, path) else { continue };
        let Some(entry) = table.remove(previous) else { continue };
        match table.get(current).map(|other| (is_variable(&entry.location), is_variable(&other.location))) {
            None | Some((true, false)) => drop(table.insert(current.to_owned(), entry)),
            Some((false, true)) => {}
            Some(_) => problems.push(InvalidSetting {
                location: Some(entry.location),
                key: format!("{path}.{previous}"),
                message: format!(
                    "is the former name of {path}.{current}, which is also set; remove one of them"
                ),
            }),
        }
    }
    problems
}

fn section<'a>(root: &'a mut SettingTable, path: &str) -> Option<&'a mut SettingTable> {
    path.split('.').try_fold(root, |table, key| match &mut table.get_mut(key)?.node {
        SettingValue::Table(inner) => Some(inner),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::RENAMED;
    use crate::Settings;
    use std::time::Duration;

    #[test]
    fn every_former_key_sets_the_same_value_as_the_current_one() {
        let values = ["\"Xq7-long-enough\"", "\"7m\"", "7", "\"7MiB\"", "\"7s\"", "\"7s\"", "\"7s\""];
        assert_eq!(values.len(), RENAMED.len());
        for ((section, previous, current), value) in RENAMED.into_iter().zip(values) {
            let read = |key| Settings::parse("m.toml", &format!("[{section}]\n{key} = {value}"), []).unwrap();
            assert_eq!(read(previous), read(current), "{previous}");
            assert_ne!(read(previous), Settings::default(), "{previous}");
        }
    }

    #[test]
    fn a_variable_overrides_the_file_under_either_name() {
        for (key, variable) in [("grace", "SHUTDOWN_TIMEOUT"), ("shutdown-timeout", "GRACE")] {
            let variables = [(format!("MUSTER_HTTP__{variable}"), "7s".to_owned())];
            let settings = Settings::parse("m.toml", &format!("[http]\n{key} = \"3s\""), variables).unwrap();
            assert_eq!(settings.http.shutdown_timeout, Duration::from_secs(7));
        }
    }

    #[test]
    fn both_names_in_one_file_are_rejected() {
        let file = "[http]\ngrace = \"3s\"\nshutdown-timeout = \"4s\"";
        let error = Settings::parse("m.toml", file, []).unwrap_err().to_string();
        assert!(
            error.starts_with("m.toml:2: http.grace: is the former name of http.shutdown-timeout"),
            "{error}"
        );
    }
}
