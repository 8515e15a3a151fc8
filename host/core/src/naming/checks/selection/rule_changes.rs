//! Replaces the rules, a binding or the switches, and queues the services whose checks may have changed.
//!
//! One binding can cover thousands of services. They are taken from the queue over several steps, so that
//! requests run in between. Until then a service keeps its targets, but any lookup gives the new check.

use super::CheckSelector;
use crate::base::ids::ServiceKey;
use crate::base::scope::Scope;
use crate::checks::check_binding::StoredBinding;
use crate::checks::health::CheckRules;
use crate::model::switches::Switches;
use crate::naming::checks::subject::Subject;
use crate::naming::registry::Registry;
use std::sync::Arc;

/// A service whose targets have yet to follow the current rules.
pub(in crate::naming) struct RuleChange {
    pub service: ServiceKey,
    previous: Arc<CheckRules>,
    current: Arc<CheckRules>,
}

impl RuleChange {
    /// Returns whether the rules differ. Otherwise only the switches have changed.
    pub(crate) fn has_new_rules(&self) -> bool {
        !Arc::ptr_eq(&self.previous, &self.current)
    }

    /// Returns whether an instance gets another plugin, other settings or another port.
    pub(crate) fn changes_probe(&self, subject: Subject<'_>) -> bool {
        let probe_under = |rules: &CheckRules| {
            let check = rules.select(&self.service, subject.instance, subject.service.metadata);
            (check.port_of(subject.instance), check.settings.checker)
        };
        probe_under(&self.previous) != probe_under(&self.current)
    }
}

impl CheckSelector {
    /// Replaces the rules of the settings, and keeps the bindings. Returns the result, if it differs.
    pub(crate) fn replace_rules(
        &mut self,
        registry: &mut Registry,
        rules: CheckRules,
    ) -> Option<Arc<CheckRules>> {
        self.set_rules(registry, rules.with_bindings_of(&self.rules), &Scope::default())
    }

    /// Stores or removes a binding. Returns the new rules, if they differ.
    pub(crate) fn replace_binding(
        &mut self,
        registry: &mut Registry,
        id: &str,
        row: Option<StoredBinding>,
    ) -> Option<Arc<CheckRules>> {
        let affected = row.as_ref().map(|row| row.scope.clusters()).unwrap_or_default();
        self.set_rules(registry, CheckRules::clone(&self.rules).with_binding(id, row), &affected)
    }

    fn set_rules(
        &mut self,
        registry: &mut Registry,
        rules: CheckRules,
        affected: &Scope,
    ) -> Option<Arc<CheckRules>> {
        if rules == *self.rules {
            return None;
        }
        let previous = std::mem::replace(&mut self.rules, Arc::new(rules));
        self.resolved.retain(|service, _| !affected.covers_service(service));
        registry.last_known.note_new_checks(|service| affected.covers_service(service));
        let services = registry.services.keys().filter(|service| affected.covers_service(service));
        self.outdated.extend(services.map(|service| (service.clone(), previous.clone())));
        Some(self.rules.clone())
    }

    /// Replaces the operator's switches. Returns whether they turn the checks of any service on or off, in
    /// which case all services are queued.
    pub(crate) fn set_switches(&mut self, registry: &mut Registry, switches: Arc<Switches>) -> bool {
        let covers_other_services = self.switches.health_check_enabled != switches.health_check_enabled
            || self.switches.health_check_white_list != switches.health_check_white_list;
        self.switches = switches;
        self.resolved.clear();
        if covers_other_services {
            registry.last_known.note_new_checks(|_| true);
            let services = registry.services.keys();
            self.outdated.extend(services.map(|service| (service.clone(), self.rules.clone())));
        }
        covers_other_services
    }

    pub(crate) fn has_rule_changes(&self) -> bool {
        !self.outdated.is_empty()
    }

    /// Takes the next service from the queue.
    pub(crate) fn next_rule_change(&mut self) -> Option<RuleChange> {
        let Some((service, previous)) = self.outdated.pop() else {
            self.outdated.shrink_to_fit();
            return None;
        };
        Some(RuleChange { service, previous, current: self.rules.clone() })
    }
}
