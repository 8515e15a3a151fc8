//! Decides what one member does about one plugin: which version to run or fetch, and what to propose.
//!
//! The decisions are pure functions of the row and of [`MemberVersions`], which describes the member. The row
//! says which version runs. The member follows the row in [steps](MemberVersions::next_step), and
//! [proposes](MemberVersions::next_proposal) its changed file and the results of its trials.
//!
//! For example, an operator copies version 2 into the plugin directory of member 1 at 10:00. Member 1 offers
//! the file, and the row makes version 2 the candidate. Members 2 and 3 fetch the files. All three run a
//! trial and vote, the leader proposes the activation at 10:01, and each member then switches.
//!
//! # Terms
//!
//! - The *row* is the plugin's entry in the Raft state, and a *serial* numbers an installation.
//! - The *file* is the plugin's file in this member's plugin directory. *Files* of a version are its
//!   component, manifest and signature in the member's data directory.
//! - A *trial* is this member's preparation, comparison and probation of one version.
//! - The *lookup* is the plugin that finds the other members. Without a working lookup there may be no
//!   quorum, so the lookup has special rules.
//! - A member runs its file *provisionally*, on its own authority, in two cases only: the row has no version
//!   of the plugin, or the plugin is the lookup and there is no leader.
//!
//! # Where to change what
//!
//! `file_change` and `known_file` decide what a changed file asks for, and `file_request.rs` tells them
//! whether the file is outdated. `vote` reports a trial's result, and the stages of a trial are in `mod.rs`.
//! The effects of proposals are in `desired.rs` and `version_op.rs`. `host/rollout/src/task/reconcile.rs`
//! fills in [`MemberVersions`], carries out the steps and words the obstacles.

use super::desired::{CandidateVersion, DesiredPlugin, PluginOp, Promotion, may_activate};
use super::difference::{Difference, merge_differences};
use super::file_request::RowMark;
use super::guarded_op::GuardedOp;
use super::reason::RollbackReason;
use super::version::{PluginDigests, VersionId};
use super::version_op::{LocalDecisions, VersionOp};
use crate::base::time::Millis;
use std::collections::BTreeSet;

/// Time without a leader after which the lookup's file runs provisionally. An ordinary election takes only a
/// few seconds, and must not switch the lookup.
pub const PROVISIONAL_LOOKUP_DELAY: Millis = Millis::from_secs(30);

/// The versions of one plugin on one member, and that member's view of the cluster.
///
/// The caller builds a new value for each decision.
#[derive(Clone, Debug, Default)]
pub struct MemberVersions {
    /// The member's id.
    pub node: u64,
    /// The version that the member runs. `None` if the member runs a bundled version, or none.
    pub running: Option<VersionId>,
    /// Whether the row has yet to confirm `running`.
    pub is_provisional: bool,
    /// The version that `running` replaced. `Some(None)` is a bundled version, and `None` means that there is
    /// nothing to go back to.
    pub previous: Option<Option<VersionId>>,
    /// The decisions that the member made by itself under 0.7.0, until they are merged into the row.
    pub inherited: Option<LocalDecisions>,
    /// The stored files that the member's trust policy accepts, oldest first. They include `file`.
    pub stored: Vec<PluginDigests>,
    /// The files that the member has failed to fetch from the other members.
    pub unavailable: BTreeSet<PluginDigests>,
    /// The file in the member's plugin directory, if the trust policy accepts that file.
    pub file: Option<PluginDigests>,
    /// The stored versions that came from a plugin directory. Empty on a standalone node.
    pub shareable: BTreeSet<VersionId>,
    /// The last file that the member has followed or skipped. While `file` differs, the file counts as
    /// changed, and this is the overwritten file.
    pub handled_file: Option<PluginDigests>,
    /// The file that the member found at its start, until that file is handled or overwritten.
    pub start_file: Option<VersionId>,
    /// The row as the member last knew it. The mark is not updated while there is a `start_file`, so that the
    /// mark shows what the member missed while down.
    pub mark: Option<RowMark>,
    /// Whether `file` declares a higher version number than the active version and the candidate. `None`
    /// until [`MemberStep::ReadVersions`] has found out.
    pub is_file_higher: Option<bool>,
    /// Whether the previous version passes the guards of a rollback, such as accepting the settings in use.
    /// `None` until [`MemberStep::CheckRollback`] has found out.
    pub may_roll_back: Option<bool>,
    /// The version that the member is preparing, comparing, or supervising in probation.
    pub trial: Option<Trial>,
    /// The member's latest rejection of a version.
    pub refusal: Option<Refusal>,
    /// The versions that the member has failed to activate as its own file or while catching up. Unlike a
    /// `refusal`, such a failure does not affect the other members.
    pub failed: BTreeSet<VersionId>,
    /// Whether a bundled version exists.
    pub is_bundled: bool,
    /// Whether the first file of this plugin needs a rollout against the bundled version, instead of running
    /// at once.
    pub compares_with_bundled: bool,
    /// Whether the plugin is the lookup in use.
    pub is_lookup: bool,
    /// Whether the plugin is the lookup in use, and the last call of the running version has failed.
    pub is_lookup_failing: bool,
    /// The files that the member takes from other members, whether or not a plugin directory has had them.
    pub fetches: FetchPolicy,
    /// Whether the member would load an unsigned file from its own plugin directory, and so also fetches
    /// unsigned versions that another member's directory has had.
    pub takes_shared: bool,
    /// Whether the member's row has caught up with the cluster at some time since the start. Until then, the
    /// row may be older than `running`.
    pub is_current: bool,
    /// For how long the member has had no leader. `None` while there is a leader.
    pub leaderless_for: Option<Millis>,
    /// On the leader, the ids of the live voters. Empty on other members, so that only the leader activates.
    pub voters: BTreeSet<u64>,
}

/// A member's rejection of a version, which rolls that version back on all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Serial of the version.
    pub serial: u64,
    /// Human-readable reason.
    pub reason: String,
    /// Whether the version malfunctioned in probation. A refusal from before the activation lapses if the
    /// other members have activated the version meanwhile.
    pub was_active: bool,
}

/// What a changed file leads to.
enum FileChange {
    /// The row has to change.
    Request(RowProposal),
    /// The member has to find something out first.
    Step(MemberStep),
    /// The change cannot be decided or followed yet, so the file stays unhandled.
    Waiting,
}

/// The files that a member's trust policy may accept from other members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FetchPolicy {
    /// No files.
    #[default]
    Nothing,
    /// Files with a signature.
    Signed,
    /// All files, signed or not.
    All,
}

/// A version that a member is preparing, comparing, or supervising in probation.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The version on trial.
    pub version: VersionId,
    /// The reason for the trial.
    pub role: TrialRole,
    /// Whether the version will run as soon as it is prepared, or already runs in probation.
    pub is_activated: bool,
    /// The member's vote. See [`Rollout::ready`](super::Rollout::ready).
    pub ready: Option<bool>,
    /// The version's package digest and differences, if the trial is paused.
    pub pause: Option<(String, Vec<Difference>)>,
}

/// The reason for a [`Trial`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialRole {
    /// The member's file, which is to run provisionally.
    File,
    /// The row's candidate, with this serial. The member's results count for all members.
    Candidate(u64),
    /// The row's active version, with this serial, which was activated without this member. The other members
    /// have tested that version, so this member neither compares nor supervises it.
    CatchUp(u64),
}

/// A change that a member makes locally, without Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// Go back to the previous version.
    Restore,
    /// Go back to the bundled version, or to none.
    Stop,
    /// Record that the running version is no longer provisional.
    Confirm,
    /// Start a trial of this version, replacing any other trial.
    Try(VersionId, TrialRole),
    /// Let the version of the trial run.
    Activate,
    /// End the trial without running its version.
    Discard,
    /// Record the present file as [`MemberVersions::handled_file`], and forget the start file.
    NoteFile,
    /// Record the row's [mark](DesiredPlugin::mark).
    NoteRow,
    /// Find out whether the file declares a higher version number than the active version and the candidate.
    ReadVersions,
    /// Find out whether the previous version passes the guards of a rollback.
    CheckRollback,
}

/// A change of the row that a member proposes through Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowProposal {
    /// A step of a rollout, or a change of the quarantine.
    Rollout(PluginOp),
    /// A change of the versions that the row names.
    Version(VersionOp),
    /// Records that a plugin directory has had this version, so that members may fetch the version without a
    /// signature.
    Share(VersionId),
    /// A change with a precondition.
    Guarded(GuardedOp),
}

/// The reason why a member does not follow the row, which is shown to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The member runs the lookup's file instead of the version in the row.
    ProvisionalLookup,
    /// The member has no trusted files of the active version, and cannot fetch them.
    LacksActive(VersionId),
    /// The member has failed to activate the active version.
    CannotRunActive(VersionId),
    /// The member has no trusted files of the candidate, and cannot fetch them.
    LacksCandidate(VersionId),
    /// The members ran different versions under 0.7.0.
    Disagreement,
}

impl MemberVersions {
    /// Returns the member's next step towards `row`. The caller takes the step, and asks again until the
    /// result is `None`.
    pub fn next_step(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        if self.is_lookup && self.leaderless_for.is_some() {
            return self.repair_lookup(row);
        }
        // Leaving a withdrawn version does not wait for the row to catch up, because the first probes after a
        // start do not wait either. Only the lookup waits.
        let retreat = self.retreat(row).filter(|_| self.is_current || !self.is_lookup);
        if retreat.is_some() || !self.is_current {
            return retreat;
        }
        if self.is_provisional && self.running == row.active_id() {
            return Some(MemberStep::Confirm);
        }
        let step = self.conclude_trial(row).or_else(|| self.start_trial(row));
        step.or_else(|| self.follow_file(row)).or_else(|| self.follow_mark(row))
    }

    /// Returns the change that this member wants in `row`. The caller repeats the proposal until the change
    /// is committed.
    ///
    /// A refusal comes first, then the member's own version or changed file, then sharing, and last the vote.
    /// A member whose row has not caught up proposes nothing, because that row may be long outdated.
    pub fn next_proposal(&self, row: &DesiredPlugin) -> Option<RowProposal> {
        if !self.is_current {
            return None;
        }
        if let Some(Refusal { serial, reason, was_active }) = self.open_refusal(row).cloned() {
            let op = PluginOp::RollBack { serial, by: Some(self.node), reason };
            return Some(if was_active { RowProposal::Rollout(op) } else { on_candidate(serial, op) });
        }
        let request = || match self.file_change(row)? {
            FileChange::Request(proposal) => Some(proposal),
            FileChange::Step(_) | FileChange::Waiting => None,
        };
        let own = self.own_version(row).map(RowProposal::Version).or_else(request);
        own.or_else(|| self.unshared(row).map(RowProposal::Share)).or_else(|| self.vote(row))
    }

    /// Returns the files of the active version and of the candidate that the member should fetch from the
    /// others.
    ///
    /// Signed files are fetched even if the member has the version with another signature, so that a new
    /// signature reaches all members.
    pub fn files_to_fetch<'a>(&'a self, row: &'a DesiredPlugin) -> impl Iterator<Item = &'a PluginDigests> {
        row.in_use().filter(|files| {
            let is_needed = files.signature.is_some() || !self.has_files(&files.id());
            self.is_current && is_needed && self.may_fetch(row, files) && !self.stored.contains(files)
        })
    }

    /// Returns what keeps this member from following `row`, if anything.
    pub fn obstacle(&self, row: &DesiredPlugin) -> Option<Obstacle> {
        let is_replacing = self.previous.is_some() || self.running.iter().any(|own| row.excludes(own));
        if self.is_lookup && self.is_provisional && is_replacing && self.running != row.active_id() {
            return Some(Obstacle::ProvisionalLookup);
        }
        let is_other = |files: &&PluginDigests| self.is_current && self.running != Some(files.id());
        if let Some(active) = row.active.as_ref().filter(is_other) {
            if self.lacks(row, active) {
                return Some(Obstacle::LacksActive(active.id()));
            }
            if self.failed.contains(&active.id()) {
                return Some(Obstacle::CannotRunActive(active.id()));
            }
        }
        if let Some(candidate) = row.candidate_files().filter(is_other).filter(|one| self.lacks(row, one)) {
            return Some(Obstacle::LacksCandidate(candidate.id()));
        }
        (row.is_adopted && row.active.is_none()).then_some(Obstacle::Disagreement)
    }

    /// Runs the lookup's file provisionally, because the version in the row may be what prevents a quorum.
    ///
    /// A rollout needs a leader, so a rollout cannot repair a lookup that finds no members. For example, the
    /// leader is lost at 10:00:00, and an operator copies a fixed lookup to every member. From 10:00:30 on,
    /// each member tries that file by itself.
    fn repair_lookup(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let file = self.file.as_ref().filter(|_| self.leaderless_for >= Some(PROVISIONAL_LOOKUP_DELAY))?.id();
        // An old file that was left in the directory is no repair. A replaced or rolled-back version may be a
        // repair, but only if the running version fails.
        let is_replaced = row.knows(&file) && row.in_use().all(|used| !used.is(&file));
        let is_leftover =
            (self.file == self.handled_file && !row.names(&file)) || (is_replaced && !self.is_lookup_failing);
        let is_tried =
            self.trial.as_ref().is_some_and(|trial| trial.role == TrialRole::File && trial.version == file);
        let is_new = self.running.as_ref() != Some(&file) && !is_tried && !self.failed.contains(&file);
        (is_new && !is_leftover).then_some(MemberStep::Try(file, TrialRole::File))
    }

    /// Leaves a version that must not run: a withdrawn version, or a provisional version that the row
    /// excludes.
    ///
    /// A version that is merely outdated keeps running until its successor is prepared. For example, a member
    /// that missed the activation of version 3 runs version 2 while fetching and compiling version 3.
    fn retreat(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let running = self.running.as_ref()?;
        let is_withdrawn = row.has_withdrawn(running);
        let can_restore = self.previous.as_ref().is_some_and(|previous| {
            let is_usable = |version: &VersionId| self.has_files(version) && !row.has_withdrawn(version);
            (row.active.is_none() || *previous == row.active_id()) && previous.iter().all(is_usable)
        });
        if is_withdrawn && can_restore && !self.is_provisional {
            return Some(MemberStep::Restore);
        }
        // A member cannot find the others without its lookup, so the lookup keeps running until another
        // version has passed its trial.
        let must_stop = is_withdrawn || (self.is_provisional && row.excludes(running));
        (must_stop && !self.is_lookup).then_some(MemberStep::Stop)
    }

    /// Activates or discards the version of the trial, once the row has decided on that version.
    fn conclude_trial(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let trial = self.trial.as_ref().filter(|trial| self.running.as_ref() != Some(&trial.version))?;
        let is_active = row.active.iter().any(|active| active.is(&trial.version));
        let is_wanted = match trial.role {
            TrialRole::File => !row.excludes(&trial.version),
            TrialRole::CatchUp(_) => is_active,
            TrialRole::Candidate(serial) if is_active && row.active_serial == serial => {
                return (!trial.is_activated).then_some(MemberStep::Activate);
            }
            TrialRole::Candidate(serial) => row.candidate.iter().any(|candidate| candidate.serial == serial),
        };
        (!is_wanted).then_some(MemberStep::Discard)
    }

    /// Starts the trial of the active version if the member does not run that version yet, or else of the
    /// candidate.
    ///
    /// The active version comes first, because the candidate is compared with the active version.
    fn start_trial(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let (version, role) = match self.awaited_active(row) {
            Some(active) => (active, TrialRole::CatchUp(row.active_serial)),
            None => {
                let candidate = row.candidate.as_ref().filter(|_| self.open_refusal(row).is_none())?;
                (candidate.version.id(), TrialRole::Candidate(candidate.serial))
            }
        };
        let is_started = self.running.as_ref() == Some(&version)
            || self.trial.as_ref().is_some_and(|trial| trial.version == version);
        (!is_started && self.has_files(&version)).then_some(MemberStep::Try(version, role))
    }

    /// Returns the row's active version, if this member does not run that version yet and can expect to.
    fn awaited_active(&self, row: &DesiredPlugin) -> Option<VersionId> {
        let active = row.active.as_ref().filter(|active| !self.lacks(row, active))?.id();
        let is_refused = self.open_refusal(row).is_some_and(|refusal| refusal.was_active);
        // The row must first learn whether the members agreed under 0.7.0, so a member keeps its own version
        // until its decisions are merged.
        let keeps_own = self.inherited.is_some() && row.is_adopted;
        let is_given_up = is_refused || keeps_own || self.failed.contains(&active);
        (self.running.as_ref() != Some(&active) && !is_given_up).then_some(active)
    }

    /// Returns the local step for the file: running a first version, finding out what a change depends on, or
    /// recording the file as handled once nothing is left to propose.
    fn follow_file(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let file = self.file.as_ref()?.id();
        if self.is_first(row, &file) && !self.failed.contains(&file) {
            return self.trial.is_none().then_some(MemberStep::Try(file, TrialRole::File));
        }
        match self.file_change(row) {
            Some(FileChange::Step(step)) => Some(step),
            Some(FileChange::Request(_) | FileChange::Waiting) => None,
            None => {
                let is_open = self.file != self.handled_file || self.start_file.is_some();
                (is_open && self.inherited.is_none()).then_some(MemberStep::NoteFile)
            }
        }
    }

    /// Saves the row's mark after a change of the row. That waits while there is a start file, which must be
    /// judged against the mark from before the start.
    fn follow_mark(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let has_had_version = row.active.is_some() || self.mark.is_some();
        let is_due = has_had_version && self.start_file.is_none() && self.mark != Some(row.mark());
        is_due.then_some(MemberStep::NoteRow)
    }

    /// Returns whether `file` would be the plugin's first version. Such a file runs at once, because there is
    /// no version to compare with.
    fn is_first(&self, row: &DesiredPlugin, file: &VersionId) -> bool {
        let is_left_from_before = self.inherited.is_some() && self.file == self.handled_file;
        let has_version =
            self.running.is_some() || self.compares_with_bundled || row.in_use().next().is_some();
        !has_version && !row.excludes(file) && !is_left_from_before
    }

    /// Returns the operation that tells the row what this member runs on its own authority: the member's
    /// decisions under 0.7.0, or a first version.
    fn own_version(&self, row: &DesiredPlugin) -> Option<VersionOp> {
        if let Some(inherited) = &self.inherited {
            return Some(VersionOp::Inherit(Box::new(inherited.clone())));
        }
        let running =
            self.running.as_ref().filter(|running| row.active.is_none() && !row.excludes(running))?;
        let version = self.stored.iter().rfind(|files| files.is(running))?.clone();
        Some(VersionOp::Adopt { version, replaces: self.is_bundled })
    }

    /// Returns a version that the row names and that came from a plugin directory, but is not marked as
    /// shared yet. Until then, the other members may refuse to fetch its unsigned files.
    fn unshared(&self, row: &DesiredPlugin) -> Option<VersionId> {
        self.shareable.iter().find(|version| row.names(version) && !row.is_shared(version)).cloned()
    }

    /// Returns what a changed file asks for, or `None` if the file is unchanged, needs nothing or is skipped.
    ///
    /// - A new signature for a version that the row names is offered.
    /// - A version that the row knows is left to `known_file`, or is skipped if it overwrote no file.
    /// - An unknown version is offered, which starts a rollout.
    ///
    /// A file that was found at a start is suspect if the cluster has moved on meanwhile, because the file
    /// may be older than what the cluster runs. A known version is then skipped, and an unknown version must
    /// declare a higher version number. For example, a member returns with 1.1.0 while 1.2.0 is active: that
    /// file is skipped, but 1.3.0 would be offered.
    fn file_change(&self, row: &DesiredPlugin) -> Option<FileChange> {
        let file = self.file.as_ref().filter(|_| self.file != self.handled_file)?;
        let id = file.id();
        let replaces = self.running.is_some() || self.is_bundled;
        let offer =
            FileChange::Request(RowProposal::Version(VersionOp::Offer { version: file.clone(), replaces }));
        if row.lacks_signature(file) {
            return Some(offer);
        }
        let overwritten = self.handled_file.as_ref().map(PluginDigests::id);
        if overwritten.as_ref() == Some(&id) || self.is_first(row, &id) {
            return None;
        }
        let is_overtaken = self.start_file.as_ref() == Some(&id)
            && self.mark.as_ref().is_none_or(|mark| row.has_overtaken(&id, overwritten.as_ref(), mark));
        if row.knows(&id) {
            return self.known_file(row, file, &overwritten.filter(|_| !is_overtaken)?);
        }
        let deployed = row.deployed_versions();
        if !is_overtaken || deployed.is_empty() {
            return Some(offer);
        }
        match self.is_file_higher {
            Some(is_higher) => is_higher.then_some(offer),
            None if deployed.iter().all(|version| self.has_files(version)) => {
                Some(FileChange::Step(MemberStep::ReadVersions))
            }
            None => Some(FileChange::Waiting),
        }
    }

    /// Handles a plugin file that was overwritten with a version that the cluster already knows.
    ///
    /// `overwritten` is the version that the file had before. For example, version 3 is active, version 2 is
    /// the previous version, and version 4 is the candidate in the last two rows:
    ///
    /// | the file goes | result |
    /// |---|---|
    /// | from 1 to 2 | Nothing: the member's deployment lags, and must not undo version 3. |
    /// | from 3 to 2 | A rollback, once version 2 passes the guards. Any candidate is discarded first. |
    /// | from 3 to 1 | A rollout of version 1. |
    /// | from 3 to 4 | Nothing: that rollout is under way. |
    /// | from 4 to 3 | The candidate is discarded. |
    fn known_file(
        &self,
        row: &DesiredPlugin,
        file: &PluginDigests,
        overwritten: &VersionId,
    ) -> Option<FileChange> {
        let id = file.id();
        let is_file = |version: Option<&PluginDigests>| version.is_some_and(|version| version.is(&id));
        if is_file(row.candidate_files()) || !row.is_up_to_date(overwritten) {
            return None;
        }
        let roll_back = |serial| {
            let reason = RollbackReason::Operator.to_string();
            FileChange::Request(RowProposal::Rollout(PluginOp::RollBack { serial, by: None, reason }))
        };
        let is_active = is_file(row.active.as_ref());
        if !is_active && !is_file(row.previous.as_ref()) {
            let replaces = self.running.is_some() || self.is_bundled;
            let serials = (row.serial, row.active_serial);
            let request = GuardedOp::Request { version: file.clone(), replaces, serials };
            return Some(FileChange::Request(RowProposal::Guarded(request)));
        }
        match (&row.candidate, self.may_roll_back) {
            (Some(candidate), _) if candidate.version.is(overwritten) => Some(roll_back(candidate.serial)),
            _ if is_active => None,
            (_, None) => Some(FileChange::Step(MemberStep::CheckRollback)),
            (_, Some(false)) => Some(FileChange::Waiting),
            (Some(candidate), Some(true)) => Some(roll_back(candidate.serial)),
            (None, Some(true)) => Some(roll_back(row.active_serial)),
        }
    }

    /// Returns this member's new differences or its vote on the candidate. On the leader, returns the
    /// activation once the votes suffice.
    fn vote(&self, row: &DesiredPlugin) -> Option<RowProposal> {
        let candidate = row.candidate.as_ref()?;
        let serial = candidate.serial;
        let node = self.node;
        let trial = self.trial.as_ref().filter(|trial| trial.role == TrialRole::Candidate(serial));
        if let Some((approved, differences)) = trial.and_then(|trial| trial.pause.clone())
            && merge_differences(&mut row.review.differences.clone(), &differences)
            && !row.review.accepted
        {
            return Some(on_candidate(serial, PluginOp::Pause { serial, node, differences, approved }));
        }
        if row.review.is_paused() {
            return None;
        }
        // A member without a version to compare with, such as a member with a new disk, only defers to the
        // others, unless an operator has promoted the candidate to active.
        let can_compare = self.can_compare(row) || candidate.promotion == Promotion::Active;
        let vote = match trial {
            Some(trial) => trial.ready.map(|exercised| exercised && can_compare),
            None => self.vote_without_trial(row, candidate),
        };
        if let Some(exercised) = vote.filter(|exercised| candidate.ready.get(&node) != Some(exercised)) {
            return Some(RowProposal::Rollout(PluginOp::Ready { serial, node, exercised }));
        }
        // If no member has a version left, nobody can exercise the candidate, which is still better than no
        // version.
        let is_only_version = !can_compare
            && trial.is_some_and(|trial| trial.ready.is_some())
            && !self.voters.is_empty()
            && self.voters.iter().all(|voter| candidate.ready.contains_key(voter));
        let is_decided = is_only_version || may_activate(candidate, &self.voters);
        is_decided.then_some(RowProposal::Rollout(PluginOp::Activate { serial }))
    }

    /// Returns `false` if the cluster has an active version, but this member runs no version to compare a
    /// candidate with.
    fn can_compare(&self, row: &DesiredPlugin) -> bool {
        row.active.is_none() || self.running.is_some() || self.is_bundled
    }

    /// Returns the vote of a member that has no trial of the candidate, or `None` to hold the candidate back.
    ///
    /// A member that already runs the candidate agrees. A member that cannot get the candidate's files defers
    /// to the others, unless this member could compare the versions and no member has done so. For example,
    /// if only a member with a new disk has the files, the candidate must not become active without a
    /// comparison.
    fn vote_without_trial(&self, row: &DesiredPlugin, candidate: &CandidateVersion) -> Option<bool> {
        if self.running == Some(candidate.version.id()) {
            return self.awaited_active(row).is_none().then_some(true);
        }
        let is_needed = self.can_compare(row) && !candidate.ready.values().any(|exercised| *exercised);
        (self.lacks(row, &candidate.version) && !is_needed).then_some(false)
    }

    /// Returns the member's refusal, as long as its rollback would still change the row.
    fn open_refusal(&self, row: &DesiredPlugin) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|refusal| match refusal.was_active {
            true => row.active_serial == refusal.serial && row.has_previous,
            false => row.candidate.iter().any(|candidate| candidate.serial == refusal.serial),
        })
    }

    fn has_files(&self, version: &VersionId) -> bool {
        self.stored.iter().any(|files| files.is(version))
    }

    /// Returns whether the member's trust policy may accept `files` from another member. A signature is
    /// verified only after the fetch.
    pub fn may_fetch(&self, row: &DesiredPlugin, files: &PluginDigests) -> bool {
        self.fetches == FetchPolicy::All
            || (self.fetches == FetchPolicy::Signed && files.signature.is_some())
            || (self.takes_shared && row.is_shared(&files.id()))
    }

    /// Returns whether this member has no files of a version, and cannot expect any from the other members.
    fn lacks(&self, row: &DesiredPlugin, files: &PluginDigests) -> bool {
        !self.has_files(&files.id()) && (!self.may_fetch(row, files) || self.unavailable.contains(files))
    }
}

/// Guards `op`, so that `op` is ignored unless the version with `serial` is still the candidate.
const fn on_candidate(serial: u64, op: PluginOp) -> RowProposal {
    RowProposal::Guarded(GuardedOp::OnCandidate { serial, op })
}
