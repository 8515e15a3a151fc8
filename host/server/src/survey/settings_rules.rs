//! Warns of rules that cannot work as they were written.

use super::site_gaps;
use muster_access::AccessControl;
use muster_api::members::CodedFinding;
use muster_api::sites::SiteStatus;
use muster_config::ConfigService;
use muster_core::base::scope::{RuleScope, ScopeTarget};
use muster_core::views::unmatched::{Inventory, Unmatched};
use muster_registry::filters::FilterBinder;
use muster_settings::CurrentSettings;

/// Compares the rules of this node with its data.
#[derive(Clone)]
pub(crate) struct RuleChecker {
    pub(crate) settings: CurrentSettings,
    pub(crate) configs: ConfigService,
    pub(crate) binder: FilterBinder,
    pub(crate) access: AccessControl,
}

fn warning(code: &str, what: String, advice: impl Into<String>) -> CodedFinding {
    CodedFinding { code: code.into(), what, advice: advice.into() }
}

impl RuleChecker {
    /// Returns the warnings, in time linear in the number of services and configurations; with `sites`, also
    /// in that of instances.
    pub(crate) fn warnings(&self, sites: &[SiteStatus]) -> Vec<CodedFinding> {
        let settings = self.settings.load_full();
        let mut warnings = Vec::new();
        if !sites.is_empty() {
            let services = self.binder.naming.published().snapshots(|_| true);
            let gaps = site_gaps::of_sites(&settings.sites, sites, &services);
            warnings.extend(gaps.iter().filter_map(site_gaps::warning));
        }
        let mut filters = Vec::new();
        for (rule, position) in settings.config.approval.0.iter().zip(1..) {
            if !self.access.is_role_assigned(&rule.approvers) {
                warnings.push(warning(
                    "rule-without-approvers",
                    format!(
                        "nobody has the role of the approvers in [[config.approval]] number {position}, so \
                         only administrators can approve"
                    ),
                    "correct `approvers`, or run `muster access role assign ROLE USER`",
                ));
            }
            if rule.exempt.iter().any(|name| self.access.is_removed(name)) {
                warnings.push(warning(
                    "rule-exempts-unknown",
                    format!(
                        "[[config.approval]] number {position} exempts a user or key that does not exist or \
                         has expired"
                    ),
                    "correct `exempt` on every member, and reload; a key that replaces another needs its own \
                     entry",
                ));
            }
        }
        for (plugin, binding) in self.binder.desired.filter_bindings() {
            let scope = binding.effective_scope();
            let rule = format!("the binding of the filter {plugin} to {}", scope.names());
            if binding.scope.has_star() && !binding.has_patterns {
                warnings.push(warning(
                    "rule-unmatched",
                    format!("{rule} was stored by an earlier release, so its * is not a wildcard"),
                    "see `muster plugin filters`; bind it again once all members are upgraded, or unbind it",
                ));
            } else {
                filters.push(RuleScope { rule, target: ScopeTarget::Services, scope });
            }
        }
        let checks = self.binder.naming.published().check_rules();
        let checks = checks.bindings().iter().filter_map(|binding| {
            let kind = &binding.stored.check.as_ref()?.settings.checker.kind;
            let rule = format!("the binding of the check {kind} to {}", binding.stored.scope);
            Some(RuleScope { rule, target: ScopeTarget::Services, scope: binding.clusters.clone() })
        });
        let checks: Vec<_> = checks.collect();
        let kinds = [
            (&settings.scopes, ""),
            (&filters, "; if it is no longer needed, run `muster plugin unbind`"),
            (&checks, "; if it is no longer needed, run `muster check unbind`"),
        ];
        if kinds.iter().any(|(scopes, _)| !scopes.is_empty()) {
            // A filter selects from the copies of other sites too.
            let services = self.binder.naming.published().snapshots(|_| true);
            let inventory = Inventory { services, ..self.configs.inventory() };
            for (scopes, removal) in kinds {
                for Unmatched { what, advice, .. } in inventory.unmatched(scopes) {
                    warnings.push(warning("rule-unmatched", what, advice + removal));
                }
            }
        }
        warnings
    }
}
