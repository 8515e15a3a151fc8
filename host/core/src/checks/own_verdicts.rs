//! Decides which verdicts of a member without a connection to the majority apply to its lists.

use crate::model::instance_list::InstanceList;
use crate::model::listed::{Health, Listed, OwnHealth};
use std::collections::{BTreeMap, BTreeSet};

static PASSING: OwnHealth = OwnHealth::Passing;

/// The verdicts about the instances of one service, by
/// [`Instance::metadata_id`](crate::Instance::metadata_id).
#[derive(Debug, Default)]
pub(crate) struct OwnVerdicts {
    /// The instances that are healthy here, and have passed their latest probe.
    pub passing: BTreeSet<String>,
    pub differing: BTreeMap<String, OwnHealth>,
}

impl OwnVerdicts {
    /// Returns whether this member has found a checked instance failing, whether or not that is in effect.
    pub(crate) fn fails(&self, instance: &Listed) -> bool {
        instance.check.revision().is_some()
            && matches!(self.differing.get(&instance.metadata_id()), Some(OwnHealth::Failing { .. }))
    }

    /// Returns the verdicts that apply to a `list` with the committed health. It `has_unhealthy` instances.
    ///
    /// No second opinion confirms a failure. So it counts only while another instance passes, and silence
    /// hides at most half of the instances that are healthy.
    pub(crate) fn in_effect(&self, list: &InstanceList, has_unhealthy: bool) -> BTreeMap<&str, &OwnHealth> {
        let takes_calls =
            |one: &Listed| one.is_in_service() && !(one.ephemeral && one.health() == Health::ReportedDown);
        let has_replacement = self.passing.iter().any(|id| list.get_by_id(id).is_some_and(takes_calls));
        let mut allowance = None;
        let applies = |(id, own): &(&String, &OwnHealth)| {
            let Some(listed) = list.get_by_id(id).filter(|one| one.check.revision().is_some()) else {
                return false;
            };
            match own {
                OwnHealth::Passing => true,
                OwnHealth::Failing { .. } if !has_replacement || !listed.healthy => false,
                OwnHealth::Failing { is_silent: true, .. } if listed.is_in_service() => {
                    let is_healthy = |one: &&Listed| one.healthy || self.passing.contains(&one.metadata_id());
                    let half =
                        || list.iter().filter(is_healthy).filter(|one| one.is_in_service()).count() / 2;
                    let allowance = allowance.get_or_insert_with(half);
                    allowance.checked_sub(1).map(|rest| *allowance = rest).is_some()
                }
                OwnHealth::Failing { .. } => true,
            }
        };
        // A member that catches up applies failures that it has seen end.
        let unhealthy = has_unhealthy.then(|| list.iter().filter(|one| !one.healthy)).into_iter().flatten();
        let recovered = unhealthy.filter_map(|one| Some((self.passing.get(&one.metadata_id())?, &PASSING)));
        self.differing.iter().filter(applies).chain(recovered).map(|(id, own)| (id.as_str(), own)).collect()
    }
}
