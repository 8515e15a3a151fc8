//! Decides which of its own verdicts a disconnected member applies to its instance lists.
//!
//! A *disconnected* member serves without connections to a majority, so it can neither commit a verdict nor
//! learn of one. It probes the instances itself, and corrects only the lists that it serves. The *committed*
//! health is what the Raft log last said, and an *own* verdict is what this member has found since.
//!
//! No second opinion confirms an own failure, and the fault may lie in this member's network. So this file
//! limits how many instances such failures can hide.
//!
//! `naming/checks/` records the own verdicts, `naming/lists/draft.rs` asks this file which of them apply, and
//! `model/listed/own_health.rs` applies one verdict to one instance.

use crate::model::instance_list::InstanceList;
use crate::model::listed::{Health, Listed, OwnHealth};
use std::collections::{BTreeMap, BTreeSet};

static PASSING: OwnHealth = OwnHealth::Passing;

/// A disconnected member's verdicts about the instances of one service, by
/// [`Instance::metadata_id`](crate::Instance::metadata_id).
#[derive(Debug, Default)]
pub(crate) struct OwnVerdicts {
    /// The instances that this member finds healthy, and that have passed their latest probe.
    pub passing: BTreeSet<String>,
    /// The instances whose health on this member differs from their committed health.
    pub differing: BTreeMap<String, OwnHealth>,
}

impl OwnVerdicts {
    /// Returns whether this member has found a checked instance failing, even if [`Self::in_effect`] does not
    /// apply that failure to the list.
    pub(crate) fn fails(&self, instance: &Listed) -> bool {
        instance.check.revision().is_some()
            && matches!(self.differing.get(&instance.metadata_id()), Some(OwnHealth::Failing { .. }))
    }

    /// Returns the own verdicts that apply to `list`, which has the committed health. `has_unhealthy` may be
    /// false only if no instance of `list` is unhealthy.
    ///
    /// A pass of a checked instance always applies. A failure has two limits:
    ///
    /// - It applies only while another instance in service passes. If all instances fail, this member's
    ///   network may be the cause.
    /// - Failures without an answer, such as timeouts, hide at most half of the healthy instances in service.
    ///   For example, if 8 of 10 instances time out, only 5 are hidden. An instance that answers with an
    ///   error does not count towards that limit.
    pub(crate) fn in_effect(&self, list: &InstanceList, has_unhealthy: bool) -> BTreeMap<&str, &OwnHealth> {
        let takes_calls =
            |one: &Listed| one.is_in_service() && !(one.ephemeral && one.health() == Health::ReportedDown);
        let has_replacement = self.passing.iter().any(|id| list.get_by_id(id).is_some_and(takes_calls));
        // How many more instances may be hidden for a failure without an answer. It is computed on first use.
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
        // A member that catches up with the Raft log applies old failures, including those whose end it has
        // already seen. Its own pass keeps such an instance healthy meanwhile.
        let unhealthy = has_unhealthy.then(|| list.iter().filter(|one| !one.healthy)).into_iter().flatten();
        let recovered = unhealthy.filter_map(|one| Some((self.passing.get(&one.metadata_id())?, &PASSING)));
        self.differing.iter().filter(applies).chain(recovered).map(|(id, own)| (id.as_str(), own)).collect()
    }
}
