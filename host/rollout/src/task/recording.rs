//! Records the events of a rollout in its history.

use super::Task;
use crate::Wish;
use crate::candidate::Bond;
use crate::history::{Chapter, Diary, Event, FILE, named};
use crate::plugins::Identity;
use muster_core::audit::By;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Decision, Digests, Stage};

impl Task {
    /// Returns a snapshot of all histories for saving.
    pub(crate) fn diary(&self) -> Diary {
        let told = self.plugins.iter().map(|(whom, plugin)| (whom, plugin.stories.all()));
        let chapters = told.filter(|(_, versions)| !versions.is_empty()).map(|((kind, name), versions)| {
            Chapter { kind: kind.world().into(), name: name.clone(), versions: versions.to_vec() }
        });
        Diary { path: self.stories.join(FILE), chapters: chapters.collect() }
    }

    /// Records an operator's request before it is executed. An installation is recorded when its rollout
    /// starts.
    pub(crate) fn note(&mut self, whom: &Identity, wish: &Wish, by: Option<By>) {
        let Some(by) = by else { return };
        let what = match wish {
            Wish::Install { package, .. } => {
                self.sent = Some((package.digests(), by));
                return;
            }
            Wish::Adopt(_) => return,
            Wish::Promote { to_the_end: false } => "promoted to the next stage",
            Wish::Promote { to_the_end: true } => "activated without waiting",
            Wish::RollBack => "rollback requested",
            Wish::CallOff(true) => "quarantined",
            Wish::CallOff(false) => "released from quarantine",
        };
        let date = self.parts.clock.date();
        let active = self.kept.get(whom).and_then(|entry| entry.active.clone());
        let Some(plugin) = self.plugins.get_mut(whom) else { return };
        let candidate = plugin.candidate.as_ref().map(|candidate| candidate.digests.clone());
        let meant = if matches!(wish, Wish::CallOff(_)) { active } else { candidate.or(active) };
        if let Some(digests) = meant {
            plugin.stories.tell(&digests, date, Event::Asked(by, what));
        }
    }

    /// Returns the event that describes how a new candidate arrived.
    pub(crate) fn whence(&mut self, digests: &Digests, bond: Bond) -> Event {
        match (self.sent.take_if(|sent| sent.0 == *digests), bond) {
            (Some((_, by)), _) => Event::Sent(by),
            (None, Bond::Own) => Event::Found,
            (None, Bond::Agreed(_)) => Event::Passed,
            (None, Bond::Behind(_)) => Event::Missed,
        }
    }

    /// Records a decision before it is executed. Rollbacks are recorded by `record_rollback`.
    pub(crate) fn tell(&mut self, whom: &Identity, decision: &Decision) {
        if matches!(decision, Decision::Stay | Decision::RollBack(_)) {
            return;
        }
        let date = self.parts.clock.date();
        let active = self.active(whom).map(|version| version.info().version);
        let former = self.kept.get(whom).and_then(|entry| entry.active.clone());
        let is_alone = self.parts.links.is_none();
        let Some(plugin) = self.plugins.get_mut(whom) else { return };
        let Some(candidate) = &plugin.candidate else { return };
        let digests = candidate.digests.clone();
        let left = candidate.rollout.left();
        if left == Stage::Validated {
            plugin.stories.tell(&digests, date, Event::Fits(whom.0 == PluginKind::HealthCheck));
        }
        let step = match decision {
            Decision::Stay | Decision::RollBack(_) => return,
            Decision::Ready if is_alone => return,
            Decision::Enter(Stage::Canary { share }) if matches!(left, Stage::Canary { .. }) => {
                Event::Widened(*share)
            }
            Decision::Enter(stage) => Event::Entered(*stage, candidate.seen()),
            Decision::Ready => Event::Ready,
            Decision::Settle => Event::Settled,
            Decision::Activate => {
                Event::Activated(active.as_deref().map(|version| named(Some(version), former.as_ref())))
            }
        };
        let version = candidate.version.as_ref().map(|version| version.info().version);
        if let (Decision::Activate, Some(former)) = (decision, &former) {
            plugin.stories.tell(former, date, Event::Replaced(named(version.as_deref(), Some(&digests))));
            plugin.stories.is_called(former, active.unwrap_or_default());
        }
        plugin.stories.tell(&digests, date, step);
        if let Some(version) = version {
            plugin.stories.is_called(&digests, version);
        }
    }
}
