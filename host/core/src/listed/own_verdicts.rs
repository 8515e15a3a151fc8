//! The health that a member without a connection to the majority has found by its own probes.
//! It applies only to that member's lists.

use super::{Health, Listed};
use crate::check_state::Revisions;
use crate::instance::{CHECK_FAILED, Instance, KEY_CHECKED, KEY_FAILED_BINDING, Overlay, VERDICT_KEYS};
use crate::instance_list::InstanceList;
use arcstr::ArcStr;
use std::collections::{BTreeMap, BTreeSet};

/// A health that differs from the committed one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnHealth {
    Passing,
    Failing {
        /// The revision of the check, if this failure may hide the instance.
        stamp: Option<ArcStr>,
        /// Whether the instance has not answered, which may lie in this member's network.
        is_silent: bool,
    },
}

static PASSING: OwnHealth = OwnHealth::Passing;

impl OwnHealth {
    /// Changes an instance and its overlay as the commit of this health would.
    pub(super) fn apply(&self, instance: &mut Instance, overlay: &mut Overlay) {
        let stamp = match self {
            Self::Passing => None,
            Self::Failing { stamp, .. } => stamp.as_deref(),
        };
        instance.check =
            instance.check.with(|all| all.failed = stamp.map(Revisions::parse).unwrap_or_default());
        if !instance.ephemeral {
            instance.healthy = *self == Self::Passing;
            return;
        }
        let failure = (*self != Self::Passing).then_some((KEY_CHECKED, CHECK_FAILED));
        let others = overlay.metadata.iter().filter(|(key, _)| !VERDICT_KEYS.contains(key));
        overlay.metadata =
            others.chain(failure).chain(stamp.map(|stamp| (KEY_FAILED_BINDING, stamp))).collect();
    }
}

/// The verdicts about the instances of one service, by [`Instance::metadata_id`].
#[derive(Debug, Default)]
pub(crate) struct OwnVerdicts {
    /// The instances that are healthy here, and have passed their latest probe.
    pub passing: BTreeSet<String>,
    pub differing: BTreeMap<String, OwnHealth>,
}

impl OwnVerdicts {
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
