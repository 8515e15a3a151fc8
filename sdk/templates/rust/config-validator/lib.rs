//! `{{name}}`: forbids removing a key from a properties file.

use muster_sdk::config_validator::*;
use std::collections::BTreeSet;

/// Protects the keys that start with the setting `prefix`.
pub struct {{type}};

impl ConfigValidator for {{type}} {
    fn describe() -> Descriptor {
        Descriptor::new("{{name}}", env!("CARGO_PKG_VERSION"), "forbids removing a key")
            .setting(Setting::text("prefix", "protect only the keys that start with this"))
    }

    fn inspect(change: &Change, settings: &Settings) -> Result<Vec<Finding>, Fault> {
        let before = keys(change.previous.as_deref().unwrap_or_default());
        let after = keys(&change.content);
        let removed = before.difference(&after).filter(|key| key.starts_with(settings.text("prefix")));
        Ok(removed.map(|key| Finding::error(*key, "must not be removed")).collect())
    }
}

/// Returns the keys of the lines that have the form `key=value`.
fn keys(content: &str) -> BTreeSet<&str> {
    let lines = content.lines().filter(|line| !line.trim_start().starts_with(['#', '!']));
    lines.filter_map(|line| Some(line.split_once('=')?.0.trim())).collect()
}

muster_sdk::export_config_validator!({{type}});

#[cfg(test)]
mod tests {
    use super::*;

    fn inspect(previous: &str, content: &str) -> Vec<Finding> {
        let change = Change::new("app.properties", content).replacing(previous);
        {{type}}::inspect(&change, &Settings::default()).unwrap()
    }

    #[test]
    fn keys_may_be_added_and_changed() {
        assert_eq!(inspect("a=1", "a = 2\nb=3"), []);
    }

    #[test]
    fn a_removed_key_is_an_error() {
        assert_eq!(inspect("a=1\nb=2", "a=1\n# b=2"), [Finding::error("b", "must not be removed")]);
    }
}
