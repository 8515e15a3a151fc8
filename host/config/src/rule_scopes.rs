//! Finds approval rules, validator bindings and patterns for secrets that name no namespace, and so protect nothing.

use crate::ConfigService;
use muster_core::config::{WildcardPattern, canonical_namespace};

/// A rule whose `namespace` matches the id of no namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedRule {
    /// The list in the settings file, such as `[[config.approval]]`.
    pub table: &'static str,
    /// The position among the tables of that name, from 1.
    pub position: usize,
    /// The id of a namespace whose display name matches.
    pub intended_id: Option<String>,
}

impl ConfigService {
    /// Returns the rules of this node that match no namespace.
    pub fn unmatched_rules(&self) -> Vec<UnmatchedRule> {
        let (namespaces, bindings) = (self.namespaces(), self.validator_bindings());
        let check = |table, index: usize, pattern: &WildcardPattern| {
            let is_matched = pattern.matches(canonical_namespace(""))
                || namespaces.iter().any(|(id, _)| pattern.matches(id));
            let intended = namespaces.iter().find(|(_, namespace)| pattern.matches(&namespace.name));
            let intended_id = intended.map(|(id, _)| id.clone());
            (!is_matched).then_some(UnmatchedRule { table, position: index + 1, intended_id })
        };
        let rules = self.options.approval.0.iter().enumerate();
        let rules = rules.filter_map(|(index, rule)| check("[[config.approval]]", index, &rule.namespace));
        let bindings = bindings.iter().enumerate();
        let bindings =
            bindings.filter_map(|(index, binding)| check("[[validator]]", index, &binding.namespace));
        let keyring = self.index.keyring();
        let secrets = keyring.rules.iter().enumerate();
        let secrets =
            secrets.filter_map(|(index, rule)| check("config.encryption.match", index, &rule.namespace));
        rules.chain(bindings).chain(secrets).collect()
    }
}
