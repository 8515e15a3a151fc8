//! Reads typed settings from a tree and collects all errors, so that one run reports them all.

use super::nacos;
use super::tree::{InvalidSetting, SettingEntry, SettingLocation, SettingTable, SettingValue};
use super::values::{Bounded, FromSetting};
use muster_core::base::scope::{RuleScope, Scope, ScopeTarget};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Errors and known keys collected while reading.
#[derive(Debug, Default)]
pub(super) struct ReadDiagnostics {
    pub(super) problems: RefCell<Vec<InvalidSetting>>,
    /// The full path of every key that was read.
    pub(super) known: RefCell<BTreeSet<String>>,
    /// The scope of every rule that was read.
    pub(super) scopes: RefCell<Vec<RuleScope>>,
}

impl ReadDiagnostics {
    fn problem(&self, location: Option<SettingLocation>, key: String, message: impl Into<String>) {
        self.problems.borrow_mut().push(InvalidSetting { location, key, message: message.into() });
    }
}

/// Reads one table. Each key is consumed once; leftover keys are unknown.
pub(super) struct SectionReader<'a> {
    path: String,
    table: SettingTable,
    location: Option<SettingLocation>,
    known_keys: Vec<&'static str>,
    /// Where the keys that have been read were written.
    key_locations: BTreeMap<&'static str, SettingLocation>,
    diagnostics: &'a ReadDiagnostics,
}

impl<'a> SectionReader<'a> {
    pub(super) fn root(table: SettingTable, diagnostics: &'a ReadDiagnostics) -> Self {
        Self::new(String::new(), None, table, diagnostics)
    }

    const fn new(
        path: String,
        location: Option<SettingLocation>,
        table: SettingTable,
        diagnostics: &'a ReadDiagnostics,
    ) -> Self {
        Self { path, table, location, known_keys: Vec::new(), key_locations: BTreeMap::new(), diagnostics }
    }

    fn key(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    fn remove(&mut self, key: &'static str) -> Option<SettingEntry> {
        self.known_keys.push(key);
        self.diagnostics.known.borrow_mut().insert(self.key(key));
        let entry = self.table.remove(key)?;
        self.key_locations.insert(key, entry.location.clone());
        Some(entry)
    }

    /// Returns the value of `key`, or `None` if it is unset or invalid.
    pub(super) fn optional<T: FromSetting>(&mut self, key: &'static str) -> Option<T> {
        let SettingEntry { node, location } = self.remove(key)?;
        let node = if T::IS_LIST { node.into_list(&location) } else { Ok(node) };
        let read = |node: SettingValue| {
            T::read(&node).map_err(|expected| match &node {
                // The items are not shown, since they may be keys.
                SettingValue::List(items) if T::IS_LIST => {
                    format!(
                        "must be {expected}, {}",
                        if items.is_empty() { "is empty" } else { "has other items" }
                    )
                }
                _ => format!("must be {expected}, is {}", node.describe()),
            })
        };
        node.and_then(read).map_err(|message| self.problem_at(&location, key, message)).ok()
    }

    /// Returns where `key` is written, if it is set and has not been read yet.
    pub(super) fn location_of(&self, key: &str) -> Option<SettingLocation> {
        self.table.get(key).map(|entry| entry.location.clone())
    }

    /// Returns the value of `key`, or `default`.
    pub(super) fn get<T: FromSetting>(&mut self, key: &'static str, default: T) -> T {
        self.optional(key).unwrap_or(default)
    }

    /// Like [`SectionReader::optional`], but checks that the value is within `bounds`.
    pub(super) fn optional_within<T: Bounded>(
        &mut self,
        key: &'static str,
        bounds: &RangeInclusive<T>,
    ) -> Option<T> {
        let value: T = self.optional(key)?;
        if !bounds.contains(&value) {
            let low = bounds.start().show();
            let high = bounds.end().show();
            self.problem(key, format!("must be from {low} to {high}, is {}", value.show()));
            return None;
        }
        Some(value)
    }

    /// Like [`SectionReader::get`], but checks that the value is within `bounds`.
    pub(super) fn within<T: Bounded>(
        &mut self,
        key: &'static str,
        default: T,
        bounds: &RangeInclusive<T>,
    ) -> T {
        self.optional_within(key, bounds).unwrap_or(default)
    }

    /// Returns the value of a required key. Records a problem and returns `None` if it is missing.
    pub(super) fn required<T: FromSetting>(&mut self, key: &'static str) -> Option<T> {
        if !self.table.contains_key(key) {
            self.remove(key);
            self.diagnostics.problem(self.location.clone(), self.key(key), "is required");
            return None;
        }
        self.optional(key)
    }

    /// Reads the table `key`, which may be missing.
    pub(super) fn section<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&mut SectionReader<'_>) -> T,
    ) -> T {
        let entry = self.remove(key);
        let path = self.key(key);
        let location = entry.as_ref().map(|entry| entry.location.clone());
        let table = entry.and_then(|entry| self.expect_table(&path, entry)).unwrap_or_default();
        self.inner(path, location, table, read)
    }

    /// Reads the table `key`, or returns `None` if it is missing.
    pub(super) fn optional_section<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&mut SectionReader<'_>) -> T,
    ) -> Option<T> {
        let is_set = self.table.contains_key(key);
        self.section(key, |section| is_set.then(|| read(section)))
    }

    /// Reads every table of the list `key`, which may be missing.
    pub(super) fn list<T>(
        &mut self,
        key: &'static str,
        mut read: impl FnMut(&mut SectionReader<'_>) -> T,
    ) -> Vec<T> {
        let path = self.key(key);
        let entries = match self.remove(key) {
            None => return Vec::new(),
            Some(SettingEntry { node: SettingValue::List(entries), .. }) => entries,
            Some(SettingEntry { node, location }) => {
                let message = format!("must be a list of tables, written [[{path}]], is {}", node.describe());
                self.diagnostics.problem(Some(location), path, message);
                return Vec::new();
            }
        };
        let mut all = Vec::new();
        for entry in entries {
            let location = Some(entry.location.clone());
            if let Some(table) = self.expect_table(&path, entry) {
                all.push(self.inner(path.clone(), location, table, &mut read));
            }
        }
        all
    }

    /// Returns the entries of the table `key`, whose keys are user-defined.
    pub(super) fn free_form(&mut self, key: &'static str) -> SettingTable {
        let path = self.key(key);
        self.remove(key).and_then(|entry| self.expect_table(&path, entry)).unwrap_or_default()
    }

    /// Returns the values of such a table as strings, which is how plugins get them.
    pub(super) fn flattened(&mut self, key: &'static str) -> BTreeMap<String, String> {
        self.free_form(key).into_iter().map(|(key, entry)| (key, entry.node.flattened())).collect()
    }

    /// Reads every subtable of the table `key`, whose keys are user-defined.
    pub(super) fn tables<T>(
        &mut self,
        key: &'static str,
        read: impl Fn(&mut SectionReader<'_>) -> T,
    ) -> BTreeMap<String, T> {
        let outer = self.key(key);
        let mut all = BTreeMap::new();
        for (name, entry) in self.free_form(key) {
            let path = format!("{outer}.{name}");
            let location = Some(entry.location.clone());
            if let Some(table) = self.expect_table(&path, entry) {
                all.insert(name, self.inner(path, location, table, &read));
            }
        }
        all
    }

    /// Records the scope of this table, or of the next item of its list `key`.
    pub(super) fn record_scope(&self, key: Option<&str>, target: ScopeTarget, scope: &Scope) {
        let prefix = key.map_or_else(|| format!("[[{}]]", self.path), |key| self.key(key)) + " number ";
        let mut scopes = self.diagnostics.scopes.borrow_mut();
        let position = scopes.iter().filter(|other| other.rule.starts_with(&prefix)).count() + 1;
        scopes.push(RuleScope { rule: format!("{prefix}{position}"), target, scope: scope.clone() });
    }

    /// Records a problem with a value that parsed but is invalid.
    /// It is located at the section if `key` is unset.
    pub(super) fn problem(&self, key: &str, message: impl Into<String>) {
        let location = self.key_locations.get(key).or(self.location.as_ref());
        self.diagnostics.problem(location.cloned(), self.key(key), message);
    }

    /// Records a problem with an entry of [`SectionReader::free_form`].
    pub(super) fn problem_at(&self, location: &SettingLocation, key: &str, message: impl Into<String>) {
        self.diagnostics.problem(Some(location.clone()), self.key(key), message);
    }

    fn inner<T>(
        &self,
        path: String,
        location: Option<SettingLocation>,
        table: SettingTable,
        read: impl FnOnce(&mut SectionReader<'_>) -> T,
    ) -> T {
        let mut section = Self::new(path, location, table, self.diagnostics);
        let value = read(&mut section);
        section.finish();
        value
    }

    fn expect_table(&self, path: &str, entry: SettingEntry) -> Option<SettingTable> {
        match entry.node {
            SettingValue::Table(table) => Some(table),
            node => {
                let message = format!("must be a table, written [{path}], is {}", node.describe());
                self.diagnostics.problem(Some(entry.location), path.to_owned(), message);
                None
            }
        }
    }

    /// Reports all unread keys as unknown.
    pub(super) fn finish(mut self) {
        for (key, entry) in std::mem::take(&mut self.table) {
            self.report_unknown(&key, &entry);
        }
    }

    fn report_unknown(&self, key: &str, entry: &SettingEntry) {
        let path = self.key(key);
        let mut is_nacos_property = false;
        nacos::visit_leaves(key, entry, &mut |name, location| {
            if let Some(hint) = nacos::hint(name) {
                is_nacos_property = true;
                let message = format!("is the Nacos property {name}; in Muster {hint}");
                self.diagnostics.problem(Some(location.clone()), self.key(key), message);
            }
        });
        if is_nacos_property {
            return;
        }
        let message = match nearest(key, &self.known_keys) {
            Some(suggestion) => format!("unknown key; did you mean {}?", self.key(suggestion)),
            None => format!(
                "unknown key; {} has: {}. Use one of these, or remove the key",
                self.name(),
                self.known_keys.join(", ")
            ),
        };
        self.diagnostics.problem(Some(entry.location.clone()), path, message);
    }

    fn name(&self) -> String {
        if self.path.is_empty() { "the top level".into() } else { format!("[{}]", self.path) }
    }
}

/// Returns the entry of `known` that `word` is most likely a misspelling of.
pub fn nearest<'k>(word: &str, known: &[&'k str]) -> Option<&'k str> {
    let normalize = |text: &str| text.to_lowercase().replace(['_', '.'], "-");
    let word = normalize(word);
    let scored = known.iter().map(|known| (strsim::osa_distance(&word, &normalize(known)), *known));
    let limit = (word.chars().count() / 3).max(1);
    scored.filter(|(distance, _)| *distance <= limit).min().map(|(_, known)| known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_suggests_only_close_matches() {
        let known = ["bind", "max-body", "header-timeout"];
        assert_eq!(nearest("bnid", &known), Some("bind"));
        assert_eq!(nearest("max_body", &known), Some("max-body"));
        assert_eq!(nearest("headerTimeout", &known), Some("header-timeout"));
        assert_eq!(nearest("port", &known), None);
    }
}
