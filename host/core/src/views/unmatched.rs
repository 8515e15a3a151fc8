//! Finds the rules whose scope matches nothing.

use crate::base::ids::PUBLIC;
use crate::base::scope::{RuleScope, Scope, ScopeTarget};
use crate::config::ConfigKey;
use crate::naming::ServiceSnapshot;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The warning that a scope matches nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unmatched {
    /// The rule and the cause.
    pub what: String,
    /// The remedy.
    pub advice: String,
    /// Whether the cause is its namespace.
    pub has_unknown_namespace: bool,
}

/// The existing objects, for scopes to be compared with.
#[derive(Debug, Default)]
pub struct Inventory {
    /// The ids and display names of the declared namespaces. Others exist while they hold something.
    pub namespaces: Vec<(String, Box<str>)>,
    /// All services.
    pub services: Vec<Arc<ServiceSnapshot>>,
    /// All configurations.
    pub configs: Vec<ConfigKey>,
}

impl Inventory {
    /// Returns a warning for each of `rules` that names no namespace, or nothing of what its namespaces hold.
    pub fn unmatched(&self, rules: &[RuleScope]) -> Vec<Unmatched> {
        let mut ids = BTreeSet::from([PUBLIC]);
        ids.extend(self.namespaces.iter().map(|(id, _)| id.as_str()));
        ids.extend(self.services.iter().map(|service| service.key.namespace()));
        ids.extend(self.configs.iter().map(ConfigKey::namespace));
        let check = |rule| self.unknown_namespace(rule, &ids).or_else(|| self.unknown_names(rule));
        rules.iter().filter_map(check).collect()
    }

    fn unknown_namespace(&self, rule: &RuleScope, ids: &BTreeSet<&str>) -> Option<Unmatched> {
        let unknown = rule.scope.namespace.iter().find(|name| !ids.iter().any(|id| name.matches(id)))?;
        let advice = match self.namespaces.iter().find(|(_, name)| unknown.matches(name)) {
            Some((id, _)) => format!("write the ID {id} instead of the name"),
            None => "correct it (see `muster namespace list`), or create the namespace".into(),
        };
        let what = format!("{} names a namespace that matches no namespace's ID", rule.rule);
        Some(Unmatched { what, advice, has_unknown_namespace: true })
    }

    /// A rule is not reported while its namespaces are empty, since rules are written before a deployment.
    fn unknown_names(&self, RuleScope { rule, target, scope }: &RuleScope) -> Option<Unmatched> {
        let (has_services, has_configs) = match target {
            ScopeTarget::Services => (true, false),
            ScopeTarget::Configs => (false, true),
            ScopeTarget::All => (
                scope.service.is_set() || !scope.data_id.is_set(),
                scope.data_id.is_set() || !scope.service.is_set(),
            ),
        };
        let services =
            self.services.iter().filter(|one| has_services && scope.namespace.matches(one.key.namespace()));
        let services = services.map(|one| {
            scope.covers_service(&one.key)
                && (!scope.cluster.is_set()
                    || one.instances.iter().any(|at| scope.cluster.matches(&at.cluster)))
        });
        let configs =
            self.configs.iter().filter(|key| has_configs && scope.namespace.matches(key.namespace()));
        let mut covered = services.chain(configs.map(|key| scope.covers_config(key))).peekable();
        // The default for secrets is a precaution, which need not match.
        if covered.peek().is_none() || covered.any(|is_covered| is_covered) || *scope == Scope::cipher_names()
        {
            return None;
        }
        let objects = match (has_services, has_configs) {
            (true, true) => "service or configuration",
            (true, false) => "service",
            (false, _) => "configuration",
        };
        Some(Unmatched {
            what: format!("{rule} matches no {objects}"),
            advice: format!("correct its names, unless the {objects} is yet to be created"),
            has_unknown_namespace: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::scope::Names;

    #[test]
    fn only_scopes_that_miss_what_exists_are_reported() {
        let inventory = Inventory {
            namespaces: vec![("7f3a".into(), "Production".into())],
            configs: vec![ConfigKey::new("undeclared", "G", "a.yaml")],
            ..Inventory::default()
        };
        let advice = |target, namespaces: &[&str], data_id: &str| {
            let (namespace, data_id) = (Names::patterns(namespaces.to_vec()), Names::patterns([data_id]));
            let rule = RuleScope {
                rule: "r".into(),
                target,
                scope: Scope { namespace, data_id, ..Scope::default() },
            };
            inventory.unmatched(&[rule]).pop().map(|unmatched| unmatched.advice).unwrap_or_default()
        };
        for (namespaces, data_id, expected) in [
            (&["undeclared"][..], "*.yaml", ""),
            (&["7f3a", "public"], "nothing-deployed-yet", ""),
            (&[], "cipher-*", ""),
            (&["7f3a", "Prod*"], "*", "write the ID 7f3a"),
            (&["staging"], "*", "correct it "),
            (&["*"], "*.yml", "correct its names"),
        ] {
            for target in [ScopeTarget::Configs, ScopeTarget::All] {
                let found = advice(target, namespaces, data_id);
                assert!(
                    found.starts_with(expected) && found.is_empty() == expected.is_empty(),
                    "{data_id}: {found}"
                );
            }
        }
    }
}
