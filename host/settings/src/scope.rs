//! Reads the scopes of all kinds of rules, and records them for the warning about those that match nothing.

use super::reader::SectionReader;
use super::tree::SettingValue;
use super::values::FromSetting;
use muster_core::base::scope::{Names, Scope, ScopeTarget};
use muster_core::config::canonical_namespace;
use std::collections::BTreeSet;

/// The keys with which a kind of rule states its scope.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScopeKeys {
    /// `namespace`, `group` and `service`.
    Services,
    /// Those and `cluster`.
    ServiceClusters,
    /// `namespace`, `group` and `data-id`.
    Configs,
    /// The same, but a namespace that cannot be an id is an error, because the rule would protect nothing.
    ProtectedConfigs,
    /// The lists `namespaces`, `groups`, `services` and `data-ids`.
    Lists,
}

/// Names with `*` as a wildcard.
pub(super) struct Patterns(pub(super) Vec<String>);

impl FromSetting for Patterns {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let names =
            BTreeSet::<String>::read(node).ok().filter(|names| !names.is_empty() && !names.contains(""));
        let expected = "a list of one or more names, in which * is a wildcard, such as [\"a\", \"b*\"]";
        names.map(|names| Self(names.into_iter().collect())).ok_or_else(|| expected.to_owned())
    }
}

/// Reads a list of patterns.
pub(super) fn list(section: &mut SectionReader<'_>, key: &'static str) -> Names {
    Names::patterns(section.optional(key).map(|Patterns(all)| all).unwrap_or_default())
}

/// Reads the scope of one table in a list of rules.
pub(super) fn read(section: &mut SectionReader<'_>, keys: ScopeKeys) -> Scope {
    let (target, scope) = match keys {
        ScopeKeys::Services | ScopeKeys::ServiceClusters => {
            let mut names = |key| Names::patterns(section.optional::<String>(key));
            let [namespace, group, service] = ["namespace", "group", "service"].map(&mut names);
            let cluster =
                if keys == ScopeKeys::ServiceClusters { names("cluster") } else { Names::default() };
            (ScopeTarget::Services, Scope { namespace, group, service, cluster, ..Scope::default() })
        }
        ScopeKeys::Configs | ScopeKeys::ProtectedConfigs => {
            let texts = ["namespace", "group", "data-id"].map(|key| section.optional::<String>(key));
            if keys == ScopeKeys::ProtectedConfigs && !can_be_id(texts[0].as_deref().unwrap_or_default()) {
                let message = "must be the ID of a namespace, not its name: see `muster namespace list`";
                section.problem("namespace", message);
            }
            (ScopeTarget::Configs, of_configs(texts.each_ref().map(Option::as_deref)))
        }
        ScopeKeys::Lists => {
            let [namespace, group, service, data_id] =
                ["namespaces", "groups", "services", "data-ids"].map(|key| list(section, key));
            (ScopeTarget::All, Scope { namespace, group, service, data_id, ..Scope::default() })
        }
    };
    section.record_scope(None, target, &scope);
    scope
}

/// Parses `NAMESPACE:GROUP:config/DATA_ID` or `NAMESPACE:GROUP:*`, the form of a permission's resource, in
/// the list `key`.
pub(super) fn parse(section: &SectionReader<'_>, key: &str, text: &str) -> Option<Scope> {
    let (namespace, rest) = text.split_once(':')?;
    let (group, data_id) = rest.split_once(":config/").or_else(|| Some((rest.strip_suffix(":*")?, "*")))?;
    let is_plain = |part: &str| !part.is_empty() && part.trim() == part;
    if !(is_plain(group) && is_plain(data_id) && can_be_id(namespace)) {
        return None;
    }
    let scope = of_configs([namespace, group, data_id].map(Some));
    section.record_scope(Some(key), ScopeTarget::Configs, &scope);
    Some(scope)
}

fn can_be_id(namespace: &str) -> bool {
    muster_core::model::validate::namespace(&canonical_namespace(namespace).replace('*', "x")).is_ok()
}

/// As in Nacos's searches, a blank namespace is `public`, and another blank part matches everything.
fn of_configs([namespace, group, data_id]: [Option<&str>; 3]) -> Scope {
    let [namespace, group, data_id] = [namespace.map(canonical_namespace), group, data_id]
        .map(|text| Names::patterns(text.filter(|text| !matches!(*text, "" | "*"))));
    Scope { namespace, group, data_id, ..Scope::default() }
}

#[cfg(test)]
mod tests {
    use crate::Settings;
    use muster_core::base::scope::Scope;
    use muster_core::config::ConfigKey;

    fn secret_scope(text: &str) -> Option<Scope> {
        let text = format!("config.encryption = {{ keys = ['k'], match = ['{text}'] }}");
        Settings::parse("m.toml", &text, []).ok()?.config.encryption.rules.pop()
    }

    #[test]
    fn secrets_are_selected_by_namespace_group_and_name() {
        let matches = |text: &str, [namespace, group, name]: [&str; 3]| {
            secret_scope(text).unwrap().covers_config(&ConfigKey::new(namespace, group, name))
        };
        assert_eq!(secret_scope("*:*:config/cipher-*"), Some(Scope::cipher_names()));
        assert!(matches("*:*:config/cipher-*", ["", "G", "cipher-db"]));
        assert!(!matches("*:*:config/cipher-*", ["", "G", "db"]));
        assert!(matches("prod:SECRETS:*", ["prod", "SECRETS", "db"]));
        assert!(!matches("prod:SECRETS:*", ["dev", "SECRETS", "db"]));
        assert!(matches(":a:b:config/c:*", ["public", "a:b", "c:d"]));
    }

    #[test]
    fn a_pattern_for_secrets_that_could_match_nothing_is_refused() {
        for text in [
            "",
            "cipher-*",
            "*:*",
            "*:*:cipher-*",
            "*:*:naming/*",
            "*::*",
            "*:*:config/",
            "a b:*:*",
            "*: G:*",
        ] {
            assert_eq!(secret_scope(text), None, "{text}");
        }
    }
}
