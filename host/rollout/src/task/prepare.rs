//! Starts a candidate and takes it through its preparation steps.

use super::Task;
use crate::RolloutError;
use crate::candidate::{Bond, Candidate};
use crate::package::{Origin, Package};
use crate::plugins::Identity;
use crate::preparation::{Begun, Done, Step, Stepped};
use crate::validation::Users;
use crate::version_store::statement_of;
use muster_core::rollout::{Company, Digests, Push, Rollout, Stage, Trial as Tried};
use muster_trust::{self as trust, Capabilities, NotApproved};
use muster_wasm::{Manifest, PluginInfo, PluginVersion};
use std::sync::Arc;

impl Task {
    pub(crate) fn begin_own(&mut self, whom: Identity, package: Package) {
        self.begin(&whom, package.digests(), Origin::Folder, Bond::Own);
        let trust = self.trust.clone();
        self.step(whom, Step::Verify(Arc::new(package), trust, Origin::Folder, None));
    }

    pub(crate) fn begin(&mut self, whom: &Identity, digests: Digests, origin: Origin, bond: Bond) {
        self.serial += 1;
        // End the trial of a version on probation, which this one replaces.
        self.end_trial(whom);
        let company = if bond == Bond::Own { Company::Alone } else { Company::Members };
        let candidate = Candidate {
            serial: self.serial,
            digests,
            origin,
            bond,
            pushed: Push::None,
            lacking: false,
            rollout: Rollout::new(self.parts.clock.now(), self.limits.clone(), company),
            version: None,
            trial: None,
            before: muster_wasm::Counters::default(),
        };
        tracing::info!(plugin = whom.1, sha256 = candidate.digests.component, "rollout started");
        let (date, whence) = (self.parts.clock.date(), self.whence(&candidate.digests, bond));
        let plugin = self.plugins.entry(whom.clone()).or_default();
        plugin.stories.begin(&candidate.digests, date, whence);
        plugin.tries_again(&candidate.digests);
        plugin.candidate = Some(candidate);
    }

    pub(crate) fn fetch(&mut self, whom: &Identity) {
        let (kept, links) = (self.kept.clone(), self.parts.links.clone());
        if let Some(digests) = self.candidate(whom).map(|candidate| candidate.digests.clone()) {
            self.step(whom.clone(), Step::Fetch(kept, links, digests));
        }
    }

    pub(crate) fn step(&mut self, whom: Identity, step: Step) {
        let Some(candidate) = self.candidate(&whom) else { return };
        let serial = candidate.serial;
        self.begun.push(Begun { whom, serial, step });
    }

    pub(super) async fn stepped(&mut self, Stepped { whom, serial, end }: Stepped) {
        let now = self.parts.clock.now();
        let is_first = self.active(&whom).is_none();
        let is_taken = self.is_taken(&whom);
        let Some(candidate) = self.candidate(&whom).filter(|candidate| candidate.serial == serial) else {
            return;
        };
        let is_behind = matches!(candidate.bond, Bond::Behind(_));
        let decision = match end {
            Err(why) => candidate.rollout.refused(now, why),
            // The member that received the version may have different settings.
            Ok(Done::Fetched(_)) if is_taken => {
                candidate.rollout.refused(now, RolloutError::Bundled { name: whom.1.clone() }.to_string())
            }
            Ok(Done::Fetched(None)) => {
                candidate.lacking = true;
                self.fetch(&whom);
                return;
            }
            Ok(Done::Fetched(Some(package))) => {
                candidate.lacking = false;
                let (trust, kept) = (self.trust.clone(), self.kept.clone());
                self.step(whom, Step::Verify(package, trust, Origin::Installed, Some(kept)));
                return;
            }
            Ok(Done::Verified(package)) => {
                candidate.rollout.prepared(now, Stage::Verified);
                self.step(whom, Step::Compile(package));
                return;
            }
            Ok(Done::Compiled(version)) => {
                candidate.rollout.prepared(now, Stage::Compiled);
                candidate.version = Some(version.clone());
                let digests = candidate.digests.clone();
                // A version that the cluster activated was approved at installation.
                let may_follow = if is_behind { Ok(()) } else { self.may_follow(&whom, &version, &digests) };
                match (may_follow, self.candidate(&whom)) {
                    (Err(refused), Some(candidate)) => candidate.rollout.refused(now, refused.to_string()),
                    _ => {
                        let users = self.users(&whom);
                        let active = self.active(&whom);
                        self.step(whom, Step::Validate(version, active, users));
                        return;
                    }
                }
            }
            Ok(Done::Validated(is_called)) => {
                candidate.rollout.prepared(now, Stage::Validated);
                let is_tried = is_called && !is_first && !is_behind;
                let tried = if is_tried { Tried::OnTargets } else { Tried::None };
                candidate.rollout.validated(now, tried)
            }
        };
        self.carry_out(&whom, decision).await;
        self.follow(&whom).await;
    }

    /// Checks that a version requests no more than the active one, unless an operator approved it.
    fn may_follow(
        &self,
        whom: &Identity,
        version: &PluginVersion,
        digests: &Digests,
    ) -> Result<(), NotApproved> {
        let Some(active) = self.active(whom) else { return Ok(()) };
        let of = |version: &PluginVersion| (version.manifest(), version.info());
        let (old, new) = (of(&active), of(version));
        let approved = self.kept.get(whom).and_then(|entry| entry.approved.clone());
        let digest = statement_of(digests).digest();
        trust::upgrade(&asks(&old), &asks(&new), &digest, approved.as_deref()).map(drop)
    }

    fn users(&self, whom: &Identity) -> Users {
        let agreed = self.parts.registry.cluster_filters();
        let filters: Vec<_> = self.filters.iter().cloned().chain(agreed).collect();
        Users::of(whom.0, &whom.1, &*self.parts.registry, &filters, &self.lookup)
    }
}

pub(super) fn asks((manifest, info): &(Manifest, PluginInfo)) -> Capabilities<'_> {
    Capabilities { manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}
