//! The rules that a reload replaces, and the configurations that their scopes are compared with.

use crate::ConfigService;
use muster_core::access::approval::ApprovalRules;
use muster_core::config::SyntaxRules;
use muster_core::views::unmatched::Inventory;
use std::sync::Arc;

/// The rules for changes of configurations.
#[derive(Clone, Debug, Default)]
pub struct ConfigRules {
    /// Which contents are syntax-checked before publishing.
    pub syntax: SyntaxRules,
    /// The configurations whose changes need approval.
    pub approval: ApprovalRules,
}

impl ConfigService {
    /// Returns the current rules.
    pub fn rules(&self) -> Arc<ConfigRules> {
        self.rules.read().clone()
    }

    /// Replaces the rules. They also apply to the proposals that are waiting.
    pub fn set_rules(&self, rules: ConfigRules) {
        *self.rules.write() = Arc::new(rules);
    }

    /// Returns the namespaces and configurations, in time linear in their number.
    pub fn inventory(&self) -> Inventory {
        let namespaces = self.namespaces().into_iter().map(|(id, namespace)| (id, namespace.name)).collect();
        Inventory { namespaces, configs: self.index.keys_after(None), services: Vec::new() }
    }
}
