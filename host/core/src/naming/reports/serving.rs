//! The instances that other sites may call.

use crate::model::listed::{Health, Listed};
use crate::naming::lists::calls::Evidence;
use crate::naming::lists::capacity::is_at_threshold;
use crate::naming::{InstanceQuery, Protection, SUBSCRIBER_QUERY, ServiceSnapshot};
use crate::sites::SiteService;

/// Returns whether an instance is new, and has had no verdict.
fn is_untried(instance: &Listed) -> bool {
    instance.check.is_newcomer()
        && matches!(instance.health(), Health::Pending | Health::Starting { has_failed: false })
}

impl ServiceSnapshot {
    /// Returns its entry in a listing: the own ephemeral instances that callers here get, and the addresses
    /// of those that are known to be out of service.
    ///
    /// At or below the protection threshold none counts as working, so that the last survivors do not get the
    /// calls of a second region.
    pub fn serving(&self) -> SiteService {
        if !self.ephemeral || self.has_roles() {
            return SiteService::default();
        }
        let admitted = || self.instances.iter().filter(|one| one.enabled && !one.awaits_admission());
        let healthy = admitted().filter(|one| one.healthy).count();
        let is_protected =
            is_at_threshold(healthy, admitted().count(), self.protect_threshold().unwrap_or_default());
        let protection = if is_protected { Protection::Nacos } else { Protection::Off };
        let mut working = Vec::new();
        let mut last_resort = Vec::new();
        let mut withdrawn = Vec::new();
        for decided in self.decide(&InstanceQuery { protection, ..SUBSCRIBER_QUERY }).instances {
            let instance = decided.instance;
            if self.checks.is_linked(instance) || (instance.is_in_service() && is_untried(instance)) {
                continue;
            }
            if !instance.is_in_service() || !decided.calls.is_listed_healthy() {
                withdrawn.push((instance.ip.clone(), instance.port));
            } else if is_protected || Evidence::of(instance) < Evidence::Assumed {
                last_resort.push(instance.clone());
            } else {
                working.push(instance.clone());
            }
        }
        SiteService {
            working: working.into(),
            last_resort: last_resort.into(),
            is_evacuated: self.is_evacuated(),
            withdrawn: withdrawn.into_iter().collect(),
        }
    }
}
