//! Derives from the members' reports when a service begins and ceases to have instances without verdicts.
//!
//! Only the member that probes an instance knows that, whereas any member may be the one
//! that delivers events.

use crate::base::ids::ServiceKey;
use crate::cluster::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Maximum number of services that are known to be unchecked at a time. Further ones follow as these recover.
pub const MAX_UNCHECKED_SERVICES: usize = 1_000;

/// A service whose check gives no verdicts for an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncheckedService {
    /// The service.
    pub service: ServiceKey,
    /// The code of the cause.
    pub code: String,
    /// Names the check, one such instance and the cause.
    pub message: String,
}

/// The differences of the instances that one member probes from [`UncheckedTracker::known`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncheckedReport {
    /// The members among which it divides the instances. Empty on a standalone node.
    pub members: BTreeSet<NodeId>,
    /// Further services without verdicts.
    pub new: Vec<UncheckedService>,
    /// The known services in which all of its instances have verdicts.
    pub checked: BTreeSet<ServiceKey>,
}

/// The services that have instances without verdicts, on any member.
#[derive(Debug, Default)]
pub struct UncheckedTracker(BTreeSet<ServiceKey>);

impl UncheckedTracker {
    /// Returns those services.
    pub const fn known(&self) -> &BTreeSet<ServiceKey> {
        &self.0
    }

    /// Applies the reports of the members that responded.
    /// Returns the services that have become unchecked, and those that no longer are.
    pub fn observe(
        &mut self,
        reports: &[(NodeId, UncheckedReport)],
    ) -> (Vec<UncheckedService>, Vec<ServiceKey>) {
        // While a member is silent or the members disagree about their shares, some instances are
        // in no report.
        let is_complete = |members: &BTreeSet<NodeId>| {
            members
                .iter()
                .all(|member| reports.iter().any(|(id, report)| id == member && report.members == *members))
        };
        let has_all_shares = reports.first().is_some_and(|(_, first)| is_complete(&first.members));
        let has_ended = |service: &ServiceKey| {
            has_all_shares && reports.iter().all(|(_, report)| report.checked.contains(service))
        };
        let ended = self.0.extract_if(.., has_ended).collect();
        let mut begun = Vec::new();
        for new in reports.iter().flat_map(|(_, report)| &report.new) {
            if self.0.len() < MAX_UNCHECKED_SERVICES && self.0.insert(new.service.clone()) {
                begun.push(new.clone());
            }
        }
        (begun, ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_is_announced_once_and_recovers_only_when_every_share_has_verdicts() {
        let service = ServiceKey::new("", "", "db");
        let unchecked = UncheckedService { service: service.clone(), code: "a".into(), message: "b".into() };
        let [one, two] = [1, 2].map(NodeId);
        let waiting = UncheckedReport { members: [one, two].into(), ..UncheckedReport::default() };
        let failing = UncheckedReport { new: vec![unchecked.clone()], ..waiting.clone() };
        let checked = UncheckedReport { checked: [service.clone()].into(), ..waiting.clone() };
        let withdrawn = UncheckedReport { members: [one].into(), ..checked.clone() };

        let mut tracker = UncheckedTracker::default();
        assert_eq!(tracker.observe(&[(one, failing.clone()), (two, failing)]), (vec![unchecked], vec![]));
        for other in [None, Some((two, waiting)), Some((two, withdrawn))] {
            let reports: Vec<_> = [(one, checked.clone())].into_iter().chain(other).collect();
            assert_eq!(tracker.observe(&reports), (vec![], vec![]), "{reports:?}");
        }
        assert_eq!(tracker.observe(&[(one, checked.clone()), (two, checked)]), (vec![], vec![service]));
        assert!(tracker.known().is_empty());
    }
}
