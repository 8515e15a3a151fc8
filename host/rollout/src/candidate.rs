//! Rollout state of one plugin: its candidate, preparation steps and statistics.

use crate::comparison::Trial;
use crate::history::{Event, Stories};
use crate::package::Origin;
use crate::status::{CandidateView, Failed};
use muster_core::Millis;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Digests, Push, Rollout, Seen, Stage};
use muster_wasm::{Counters, PluginVersion};
use std::sync::Arc;

/// Maximum number of rolled-back versions retained per plugin.
const GIVEN_UP: usize = 8;

/// The in-memory rollout state of a plugin.
#[derive(Debug, Default)]
pub(crate) struct Plugin {
    pub(crate) candidate: Option<Candidate>,
    /// The previous version, if this process has compiled it.
    pub(crate) previous: Option<PluginVersion>,
    /// Rolled-back versions, without duplicates, most recent last.
    given_up: Vec<Failed>,
    pub(crate) stories: Stories,
    /// Serial and reason of a version rejected on this node. Proposed until the withdrawal is committed.
    pub(crate) refused: Option<(u64, String)>,
    /// Serial of a version that the cluster activated but this node cannot use.
    pub(crate) missed: Option<u64>,
    /// Whether the candidate was ready on every live member at the last check.
    pub(crate) unanimous: bool,
}

impl Plugin {
    /// Records a rollback, replacing any earlier one of the same version.
    pub(crate) fn gave_up(&mut self, date: Millis, failed: Failed) {
        self.tries_again(&failed.digests);
        self.stories.tell(&failed.digests, date, Event::from(&failed));
        self.given_up.push(failed);
        if self.given_up.len() > GIVEN_UP {
            self.given_up.remove(0);
        }
    }

    /// Forgets the rollback of a version that is tried again.
    pub(crate) fn tries_again(&mut self, version: &Digests) {
        self.given_up.retain(|one| one.digests != *version);
    }

    pub(crate) fn given_up(&self) -> &[Failed] {
        &self.given_up
    }
}

/// Who decides on a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bond {
    /// This node alone.
    Own,
    /// All members. Holds the rollout's serial.
    Agreed(u64),
    /// The cluster decided while this node was offline. Holds the rollout's serial.
    Behind(u64),
}

/// A version that is being rolled out.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// Distinguishes this candidate's steps from those of earlier ones.
    pub(crate) serial: u64,
    pub(crate) digests: Digests,
    pub(crate) origin: Origin,
    pub(crate) bond: Bond,
    /// How far an operator has promoted it.
    pub(crate) pushed: Push,
    /// Whether no reachable member has its files.
    pub(crate) lacking: bool,
    pub(crate) rollout: Rollout,
    pub(crate) version: Option<PluginVersion>,
    pub(crate) trial: Option<Arc<Trial>>,
    /// Its counters at activation.
    pub(crate) before: Counters,
}

impl Candidate {
    /// Returns the serial while the candidate is in a cluster rollout and not yet active.
    pub(crate) fn agreed(&self) -> Option<u64> {
        match self.bond {
            Bond::Agreed(serial) if self.rollout.stage() != Stage::Probation => Some(serial),
            _ => None,
        }
    }

    /// Returns the statistics of the current stage.
    pub(crate) fn seen(&self) -> Seen {
        match (&self.trial, &self.version) {
            (Some(trial), _) => trial.seen(),
            (None, Some(version)) if self.rollout.stage() == Stage::Probation => {
                let info = version.info();
                since(info.kind, &self.before, &info.counters)
            }
            _ => Seen::default(),
        }
    }

    pub(crate) fn view(&self) -> CandidateView {
        CandidateView::new(
            self.digests.clone(),
            self.rollout.clone(),
            self.seen(),
            self.version.clone(),
            self.trial.clone(),
            self.lacking,
        )
    }
}

/// Returns the statistics of a version since its activation. Errors that a lookup reports about its source
/// are not its own faults.
fn since(kind: PluginKind, before: &Counters, now: &Counters) -> Seen {
    let count = |code: &str| {
        let of = |counters: &Counters| counters.faults.get(code).copied().unwrap_or(0);
        of(now).saturating_sub(of(before))
    };
    let own = if kind == PluginKind::MemberLookup {
        0
    } else {
        count("plugin.fault.internal") + count("plugin.fault.unsupported")
    };
    let seen = Seen {
        traps: count("plugin.trap"),
        deadlines: count("plugin.deadline") + count("plugin.cpu"),
        faults: own + count("plugin.output-too-large") + count("plugin.wrong-answer"),
        ..Seen::default()
    };
    let calls = now.calls.saturating_sub(before.calls);
    Seen { answers: calls.saturating_sub(seen.failures()), ..seen }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_active_version_is_judged_by_what_it_did_since_then() {
        let before = Counters { calls: 10, faults: [("plugin.trap", 2)].into(), ..Counters::default() };
        let faults = [("plugin.trap", 3), ("plugin.cpu", 1), ("plugin.fault.internal", 4)].into();
        let now = Counters { calls: 30, faults, ..Counters::default() };
        let seen = since(PluginKind::HealthCheck, &before, &now);
        assert_eq!((seen.traps, seen.deadlines, seen.faults, seen.answers), (1, 1, 4, 14));
        assert_eq!(since(PluginKind::MemberLookup, &before, &now).faults, 0, "its source may be unavailable");
    }
}
