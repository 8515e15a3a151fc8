//! Operator commands of the rollout task.

use crate::handle::Command;
use crate::history::Event;
use crate::package::{Origin, Package, admit};
use crate::plugins::Identity;
use crate::task::Task;
use crate::task::cluster::Saying;
use crate::{RolloutError, Wish};
use muster_core::rollout::{Act, Decision, Digests, Push, Reason, Stage};

impl Task {
    /// Handles a command. Replies immediately, or once its action has been committed through Raft.
    pub(crate) async fn wished(&mut self, Command { whom, wish, by, reply }: Command) {
        self.note(&whom, &wish, by);
        let act = match wish {
            Wish::Install { package, approved } if self.lies_here(&whom, &package) => {
                self.install_own(&whom, *package, approved).await.map(|()| None)
            }
            Wish::Install { package, approved } => self.send(&whom, *package, approved).await.map(Some),
            Wish::Promote { to_the_end } => self.promote(&whom, to_the_end).await,
            Wish::RollBack => self.back(&whom).await,
            Wish::CallOff(off) => self.call_off(&whom, off).map(Some),
            Wish::Adopt(package) => self.adopt(&whom, &package).await.map(|()| None),
        };
        // Each loop iteration drains the proposals, so one that is queued now came from this command, and the
        // reply waits for it.
        let act = act.map(|act| act.or_else(|| self.sayings.pop().map(|saying| saying.act)));
        match act {
            Ok(Some(act)) => self.sayings.push(Saying { whom, act, reply: Some(reply) }),
            other => {
                self.publish();
                // The caller may have gone.
                let _ = reply.send(other.map(drop));
            }
        }
    }

    /// Returns whether the package was found in this standalone node's plugin directory. It is then trusted
    /// and approved as a local file, whoever sends it.
    fn lies_here(&self, whom: &Identity, package: &Package) -> bool {
        let found = self.kept.get(whom).and_then(|entry| entry.folder.as_ref());
        self.is_own(whom) && found == Some(&package.digests())
    }

    /// Checks that a version may be installed. Runs before anything is stored, because the sender is
    /// untrusted.
    fn may_come(&self, whom: &Identity, package: &Package, origin: Origin) -> Result<(), RolloutError> {
        let name = || whom.1.clone();
        if self.is_taken(whom) {
            return Err(RolloutError::Bundled { name: name() });
        }
        admit(package, &self.trust, origin)
            .map_err(|source| RolloutError::NotTrusted { name: name(), source })?;
        let is_active =
            self.kept.get(whom).is_some_and(|entry| entry.active.as_ref() == Some(&package.digests()));
        if is_active { Err(RolloutError::IsActive { name: name() }) } else { Ok(()) }
    }

    async fn store(&mut self, package: &Package) -> Result<Digests, RolloutError> {
        let (kept, storing) = (self.kept.clone(), package.clone());
        let stored = tokio::task::spawn_blocking(move || kept.store(&storing)).await;
        Ok(stored.map_err(|_| RolloutError::Stopping)??)
    }

    /// Stores the files of a version and returns the action that starts its cluster rollout.
    pub(crate) async fn send(
        &mut self,
        whom: &Identity,
        package: Package,
        approved: Option<String>,
    ) -> Result<Act, RolloutError> {
        self.may_come(whom, &package, Origin::Installed)?;
        let version = self.store(&package).await?;
        self.kept.entry(whom, Origin::Installed).sending = Some(version.clone());
        self.save().await;
        Ok(Act::Install { version, approved, replaces: self.active(whom).is_some() })
    }

    /// Starts the rollout of a version from the plugin directory of a standalone node.
    pub(crate) async fn install_own(
        &mut self,
        whom: &Identity,
        package: Package,
        approved: Option<String>,
    ) -> Result<(), RolloutError> {
        self.may_come(whom, &package, Origin::Folder)?;
        if let Some(candidate) = self.candidate(whom)
            && candidate.rollout.stage() != Stage::Probation
        {
            self.give_up(whom, Reason::Replaced).await;
        }
        let version = self.store(&package).await?;
        let entry = self.kept.entry(whom, Origin::Folder);
        (entry.candidate, entry.approved) = (Some(version), approved);
        self.save().await;
        self.begin_own(whom.clone(), package);
        Ok(())
    }

    async fn adopt(&mut self, whom: &Identity, package: &Package) -> Result<(), RolloutError> {
        let version = self.store(package).await?;
        let date = self.parts.clock.date();
        self.plugins.entry(whom.clone()).or_default().stories.tell(&version, date, Event::Switched);
        self.kept.entry(whom, Origin::Folder).activate_file(version);
        self.save().await;
        Ok(())
    }

    async fn promote(&mut self, whom: &Identity, to_the_end: bool) -> Result<Option<Act>, RolloutError> {
        let now = self.parts.clock.now();
        let name = || whom.1.clone();
        let candidate = self.candidate(whom).ok_or_else(|| RolloutError::NoCandidate { name: name() })?;
        // Work on a copy: in a cluster rollout, this member only determines which action to propose.
        let mut rollout = candidate.rollout.clone();
        let decision = rollout.promote(now, to_the_end);
        let decision = decision.map_err(|source| RolloutError::NotNow { name: name(), source })?;
        tracing::info!(plugin = whom.1, to_the_end, "operator promoted the candidate");
        if let Some(serial) = candidate.agreed() {
            let to = if matches!(decision, Decision::Enter(_)) { Push::Canary } else { Push::Active };
            return Ok(Some(Act::Push { serial, to }));
        }
        candidate.rollout = rollout;
        self.carry_out(whom, decision).await;
        Ok(None)
    }

    async fn back(&mut self, whom: &Identity) -> Result<Option<Act>, RolloutError> {
        if let Some(act) = self.withdrawal(whom)? {
            return Ok(Some(act));
        }
        if let Some(candidate) = self.candidate(whom) {
            let is_active = candidate.rollout.stage() == Stage::Probation;
            if is_active && !self.kept.get(whom).is_some_and(|entry| entry.has_previous) {
                return Err(RolloutError::NoPrevious { name: whom.1.clone() });
            }
            self.give_up(whom, Reason::Operator).await;
            return Ok(None);
        }
        self.return_to_previous(whom).await?;
        tracing::warn!(plugin = whom.1, "operator rolled back the active version");
        Ok(None)
    }

    fn call_off(&self, whom: &Identity, off: bool) -> Result<Act, RolloutError> {
        let unknown = || RolloutError::Unknown { name: whom.1.clone(), kind: Some(whom.0) };
        self.active(whom).ok_or_else(unknown)?;
        Ok(Act::CallOff { off })
    }
}
