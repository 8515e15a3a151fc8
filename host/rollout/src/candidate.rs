//! One plugin with a version on its way: its steps, and what was counted.

use crate::comparison::Trial;
use crate::history::{Event, Stories};
use crate::package::Origin;
use crate::status::{CandidateView, Failed};
use muster_core::Millis;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Digests, Push, Rollout, Seen, Stage};
use muster_wasm::{Counters, PluginVersion};
use std::sync::Arc;

/// Versions that were given up whose stories are kept.
const GIVEN_UP: usize = 8;

/// What the task keeps of a plugin beside what is stored.
#[derive(Debug, Default)]
pub(crate) struct Plugin {
    pub(crate) candidate: Option<Candidate>,
    /// the version before the active one, as long as this process has had it
    pub(crate) previous: Option<PluginVersion>,
    /// the versions that were given up, each once, the last one at the end
    given_up: Vec<Failed>,
    pub(crate) stories: Stories,
    /// the version that was given up here, by its serial, and why: said until all members have heard it
    pub(crate) refused: Option<(u64, String)>,
    /// the version that all members made active and that this node cannot use, by its serial
    pub(crate) missed: Option<u64>,
    /// at the last look the candidate was ready on every member that is alive
    pub(crate) unanimous: bool,
}

impl Plugin {
    /// A version is given up: its story is kept, and no older one of it.
    pub(crate) fn gave_up(&mut self, date: Millis, failed: Failed) {
        self.tries_again(&failed.digests);
        self.stories.tell(&failed.digests, date, Event::from(&failed));
        self.given_up.push(failed);
        if self.given_up.len() > GIVEN_UP {
            self.given_up.remove(0);
        }
    }

    /// The version has another story now.
    pub(crate) fn tries_again(&mut self, version: &Digests) {
        self.given_up.retain(|one| one.digests != *version);
    }

    pub(crate) fn given_up(&self) -> &[Failed] {
        &self.given_up
    }
}

/// Who decides about a version on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bond {
    /// this node alone
    Own,
    /// all members; by its serial
    Agreed(u64),
    /// all members did, while this node was away; by its serial
    Behind(u64),
}

/// A version on its way.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// tells the steps of this one from those of one before it
    pub(crate) serial: u64,
    pub(crate) digests: Digests,
    pub(crate) origin: Origin,
    pub(crate) bond: Bond,
    /// how far an operator has pushed it
    pub(crate) pushed: Push,
    /// no member that is reached has its files
    pub(crate) lacking: bool,
    pub(crate) rollout: Rollout,
    pub(crate) version: Option<PluginVersion>,
    pub(crate) trial: Option<Arc<Trial>>,
    /// what it had done when it became active
    pub(crate) before: Counters,
}

impl Candidate {
    /// Its serial, while it is on its way on all members.
    pub(crate) fn agreed(&self) -> Option<u64> {
        match self.bond {
            Bond::Agreed(serial) if self.rollout.stage() != Stage::Probation => Some(serial),
            _ => None,
        }
    }

    /// What was counted since the stage began.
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

/// What an active version did since it became that. What a lookup says of its source is no fault of its own.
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
        assert_eq!(since(PluginKind::MemberLookup, &before, &now).faults, 0, "its source may be away");
    }
}
