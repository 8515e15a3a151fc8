//! The settings that a running node can reload, and the differences between two versions of a file.

use super::tree::{SettingEntry, SettingTable, SettingValue};
use super::{GrantSettings, Settings};
use arc_swap::ArcSwap;
use muster_base::secret::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The settings in use on a running node. A reload replaces them.
pub type CurrentSettings = Arc<ArcSwap<Settings>>;

/// The values as a file has them, by the path of their key. Any of them may be a credential.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrittenValues(BTreeMap<Vec<String>, Vec<Secret>>);

impl WrittenValues {
    pub(super) fn new(table: &SettingTable) -> Self {
        let mut values = Self::default();
        values.add_table(&[], table);
        values
    }

    fn add_table(&mut self, parent: &[String], table: &SettingTable) {
        for (key, entry) in table {
            let path = [parent, std::slice::from_ref(key)].concat();
            match &entry.node {
                SettingValue::Table(inner) if !is_named_item(&path) => self.add_table(&path, inner),
                SettingValue::List(items) if !items.is_empty() => {
                    for item in items {
                        self.add(path.iter().cloned().chain(item_name(item)).collect(), &item.node);
                    }
                }
                value => self.add(path, value),
            }
        }
    }

    fn add(&mut self, path: Vec<String>, value: &SettingValue) {
        self.0.entry(path).or_default().push(Secret::new(&value.flattened()));
    }
}

/// Returns whether the table at `path` is reported as a whole, rather than key by key.
fn is_named_item(path: &[String]) -> bool {
    matches!(parts(path)[..], ["health", "checks", _] | ["secrets", _])
}

/// Returns what tells a `[[hook]]` or `[[filter]]` from the others.
fn item_name(item: &SettingEntry) -> Option<String> {
    let SettingValue::Table(table) = &item.node else { return None };
    table.get("name").or_else(|| table.get("plugin"))?.node.text().map(str::to_owned)
}

fn parts(path: &[String]) -> Vec<&str> {
    path.iter().map(String::as_str).collect()
}

/// Must agree with [`Settings::reloaded`].
fn is_reloadable(path: &[String]) -> bool {
    match parts(path)[..] {
        ["health", "targets" | "max-in-flight" | "max-in-flight-per-host"] => false,
        ["health" | "filter" | "subscriber" | "hook" | "site" | "validator" | "secrets", ..]
        | ["http" | "grpc", "tls", ..]
        | ["config", "encryption" | "syntax" | "rule" | "approval", ..]
        | ["plugins", "grants", _, "hosts" | "secrets"]
        | ["log", "level" | "access"] => true,
        _ => false,
    }
}

/// The keys that differ between the settings in use and their file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsChanges {
    /// Keys that a reload applies.
    pub reloadable: Vec<String>,
    /// Keys that are read only at a start.
    pub need_restart: Vec<String>,
}

impl Settings {
    /// Returns the secrets that are read only at a start, by key. They may be references.
    pub fn start_secrets(&self) -> impl Iterator<Item = (&'static str, &Secret)> {
        let all = [
            ("cluster.secret", &self.cluster.secret),
            ("cluster.previous-secret", &self.cluster.previous_secret),
            ("access.bootstrap-password", &self.access.bootstrap_password),
            ("access.nacos-token-secret", &self.access.nacos_token_secret),
        ];
        all.into_iter().filter_map(|(key, secret)| Some((key, secret.as_ref()?)))
    }

    /// Compares these settings with those of a newer version of their file.
    pub fn changes(&self, newer: &Self) -> SettingsChanges {
        let before = &self.written.0;
        let after = &newer.written.0;
        let paths: BTreeSet<_> = before.keys().chain(after.keys()).collect();
        let mut changes = SettingsChanges::default();
        for path in paths.into_iter().filter(|path| before.get(*path) != after.get(*path)) {
            let keys = if is_reloadable(path) { &mut changes.reloadable } else { &mut changes.need_restart };
            keys.push(path.join("."));
        }
        changes
    }

    /// Returns these settings with the reloadable ones taken from `newer`.
    #[must_use]
    pub fn reloaded(&self, newer: Self) -> Self {
        let mut next = self.clone();
        next.health.rules = newer.health.rules;
        next.health.uses_second_opinions = newer.health.uses_second_opinions;
        next.filters = newer.filters;
        next.subscribers = newer.subscribers;
        next.hooks = newer.hooks;
        next.sites = newer.sites;
        next.validators = newer.validators;
        next.scopes = newer.scopes;
        next.config.syntax = newer.config.syntax;
        next.config.approval = newer.config.approval;
        next.config.encryption = newer.config.encryption;
        next.secrets = newer.secrets;
        next.http.tls = newer.http.tls;
        next.grpc.tls = newer.grpc.tls;
        next.log.level = newer.log.level;
        next.log.access = newer.log.access;
        for grants in next.plugins.grants.values_mut() {
            grants.hosts.clear();
            grants.secrets.clear();
        }
        for (plugin, GrantSettings { hosts, secrets, .. }) in newer.plugins.grants {
            let grants = next.plugins.grants.entry(plugin).or_default();
            grants.hosts = hosts;
            grants.secrets = secrets;
        }
        next.plugins.grants.retain(|_, grants| *grants != GrantSettings::default());
        next.written.0.retain(|path, _| !is_reloadable(path));
        next.written.0.extend(newer.written.0.into_iter().filter(|(path, _)| is_reloadable(path)));
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELOADABLE: &str = r#"
        log.level = "debug"
        log.access = true
        config.encryption.keys = ["secret:db"]
        config.syntax = "off"
        config.rule = [{ group = "G", syntax = "refuse" }]
        config.approval = [{ approvers = "owners" }]
        secrets.db = { file = "password" }
        http.tls.min-version = "1.3"
        grpc.tls.min-version = "1.3"
        health.second-opinions = 1
        health.checks.db = { type = "MYSQL", settings = { pwd = "literal-password" } }
        health.rule = [{ service = "db", check = "db" }]
        plugins.grants.MYSQL.secrets = ["db"]
        plugins.grants.MYSQL.hosts = ["auth.example:443"]
        filter = [{ plugin = "canary" }]
        site = [{ name = "east", urls = ["http://east"], namespace = "*", service = "*" }]
        subscriber = [{ cidr = "10.0.0.0/8", labels = { zone = "a" } }]
        hook = [{ plugin = "webhook", name = "chat" }, { plugin = "webhook" }]
    "#;
    const FIXED: &str = r#"
        log.format = "json"
        http.max-connections = 5
        health.targets = []
        health.max-in-flight = 5
        health.max-in-flight-per-host = 5
        plugins.grants.MYSQL.memory = "8MiB"
    "#;

    /// Loads each text from the same file.
    fn load<const N: usize>(texts: [&str; N]) -> [Settings; N] {
        let file = tempfile::NamedTempFile::new().unwrap();
        texts.map(|text| {
            std::fs::write(file.path(), text).unwrap();
            Settings::load(file.path()).unwrap()
        })
    }

    #[test]
    fn reload_takes_exactly_the_keys_that_it_reports() {
        let [empty, reloadable, fixed, both] = load(["", RELOADABLE, FIXED, &format!("{RELOADABLE}{FIXED}")]);
        assert_eq!(empty.reloaded(both.clone()), reloadable);
        assert_eq!(both.reloaded(empty.clone()), fixed);
        assert_eq!(reloadable.reloaded(empty.clone()), empty);
        let changes = empty.changes(&both);
        assert_eq!(
            changes.reloadable.join(" "),
            "config.approval config.encryption.keys config.rule config.syntax \
             filter.canary grpc.tls.min-version health.checks.db health.rule health.second-opinions hook.chat \
             hook.webhook http.tls.min-version log.access log.level plugins.grants.MYSQL.hosts \
             plugins.grants.MYSQL.secrets secrets.db site.east subscriber"
        );
        assert_eq!(
            changes.need_restart.join(" "),
            "health.max-in-flight health.max-in-flight-per-host health.targets http.max-connections log.format \
             plugins.grants.MYSQL.memory"
        );
        assert!(!format!("{:?}", both.written).contains("literal-password"));
    }

    #[test]
    fn only_the_changed_item_is_reported() {
        let edited = format!("# A comment.\n{}", RELOADABLE.replace("\"chat\"", "\"chat\", max-batch = 5"));
        let [before, after] = load([RELOADABLE, &edited]);
        let expected = SettingsChanges { reloadable: vec!["hook.chat".into()], need_restart: Vec::new() };
        assert_eq!(before.changes(&after), expected);
    }
}
