//! The decisions of one member about one plugin: pure functions of the row, its files and its results.
//!
//! The row says which version runs. A member follows it in [steps](MemberVersions::next_step), and
//! [proposes](MemberVersions::next_proposal) its changed files and the results of its trials. It runs a file
//! on its own authority, *provisionally*, in two cases only: the row has no version of the plugin, or the
//! plugin is the lookup and there is no leader.

use super::desired::{CandidateVersion, DesiredPlugin, PluginOp, Promotion, may_activate};
use super::difference::{Difference, merge_differences};
use super::file_request::RowMark;
use super::guarded_op::GuardedOp;
use super::reason::RollbackReason;
use super::version::{PluginDigests, VersionId};
use super::version_op::{LocalDecisions, VersionOp};
use crate::base::time::Millis;
use std::collections::BTreeSet;

/// Time without a leader after which the lookup's file runs provisionally. An election takes a few seconds.
pub const PROVISIONAL_LOOKUP_DELAY: Millis = Millis::from_secs(30);

/// The versions of one plugin on one member, and its view of the cluster.
#[derive(Clone, Debug, Default)]
pub struct MemberVersions {
    /// Its id.
    pub node: u64,
    /// The version that it runs, unless that is bundled.
    pub running: Option<VersionId>,
    /// Whether the row has yet to confirm `running`.
    pub is_provisional: bool,
    /// The version that `running` replaced, which is `Some(None)` if that is bundled.
    pub previous: Option<Option<VersionId>>,
    /// Its decisions under 0.7.0, until the row has them.
    pub inherited: Option<LocalDecisions>,
    /// The stored files that its trust policy accepts, which include `file`. Oldest first.
    pub stored: Vec<PluginDigests>,
    /// The files that it could not get from the other members.
    pub unavailable: BTreeSet<PluginDigests>,
    /// The trusted file in its plugin directory.
    pub file: Option<PluginDigests>,
    /// The stored versions that a plugin directory has had. Empty until all members can share them.
    pub shareable: BTreeSet<VersionId>,
    /// The file for which it last had nothing more to do.
    pub handled_file: Option<PluginDigests>,
    /// The file that it found at its start, until that is handled or overwritten.
    pub start_file: Option<VersionId>,
    /// The row as it last knew it, not counting the time since it found `start_file`.
    pub mark: Option<RowMark>,
    /// Whether `file` declares a higher version than the active one and the candidate, once that is known.
    pub is_file_higher: Option<bool>,
    /// Whether the previous version passes the guards of a rollback, once that is known.
    pub may_roll_back: Option<bool>,
    /// The version that it is preparing, comparing or supervising.
    pub trial: Option<Trial>,
    /// Its latest rejection of a version.
    pub refusal: Option<Refusal>,
    /// The versions that it has failed to activate, without consequences for the other members.
    pub failed: BTreeSet<VersionId>,
    /// Whether a bundled version exists.
    pub is_bundled: bool,
    /// Whether a first version has to be compared with the bundled one.
    pub compares_with_bundled: bool,
    /// Whether the plugin is the lookup in use.
    pub is_lookup: bool,
    /// Whether it is that lookup, and the last call of the running version has failed.
    pub is_lookup_failing: bool,
    /// The files that it takes from other members, wherever they came from.
    pub fetches: FetchPolicy,
    /// Whether it would load an unsigned file from its own plugin directory, and so takes shared versions.
    pub takes_shared: bool,
    /// Whether the row has been current at some time since the start. Before, it may be older than `running`.
    pub is_current: bool,
    /// The time since it last had a leader, if it has none.
    pub leaderless_for: Option<Millis>,
    /// The live voters, if it is the leader.
    pub voters: BTreeSet<u64>,
}

/// A member's rejection of a version, for all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Serial of the version.
    pub serial: u64,
    /// Human-readable reason.
    pub reason: String,
    /// Whether it malfunctioned in probation. Any other refusal lapses with the activation.
    pub was_active: bool,
}

/// What a changed file leads to.
enum FileChange {
    /// The row has to change.
    Request(RowProposal),
    /// The member has to find something out first.
    Step(MemberStep),
    /// It stays open.
    Waiting,
}

/// The files that a member's trust policy may accept from other members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FetchPolicy {
    /// None.
    #[default]
    Nothing,
    /// Those with a signature.
    Signed,
    /// All.
    All,
}

/// A version that a member prepares, compares or supervises.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The version.
    pub version: VersionId,
    /// The reason for the trial.
    pub role: TrialRole,
    /// Whether it will run as soon as it is prepared, or runs on probation.
    pub is_activated: bool,
    /// See [`Rollout::ready`](super::Rollout::ready).
    pub ready: Option<bool>,
    /// Its package digest and its differences, if it is paused.
    pub pause: Option<(String, Vec<Difference>)>,
}

/// The reason for a [`Trial`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialRole {
    /// The member's file, which is to run provisionally.
    File,
    /// The version with this serial. The member's results count for all members.
    Candidate(u64),
    /// The active version, with this serial. It was activated without this member, which neither compares
    /// nor supervises it.
    CatchUp(u64),
}

/// A change that a member makes by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// Go back to the previous version.
    Restore,
    /// Go back to the bundled version, or to none.
    Stop,
    /// Record that the running version is no longer provisional.
    Confirm,
    /// Start a trial, instead of any other.
    Try(VersionId, TrialRole),
    /// Let the version of the trial run.
    Activate,
    /// End the trial.
    Discard,
    /// Record that the file is handled.
    NoteFile,
    /// Record the row's [mark](DesiredPlugin::mark).
    NoteRow,
    /// Find out whether the file declares a higher version than the active one and the candidate.
    ReadVersions,
    /// Find out whether the previous version passes the guards of a rollback.
    CheckRollback,
}

/// A change of the row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowProposal {
    /// A step of a rollout, or a change of the quarantine.
    Rollout(PluginOp),
    /// A change of the versions that the row names.
    Version(VersionOp),
    /// Lets a version from a plugin directory travel.
    Share(VersionId),
    /// A change with a precondition.
    Guarded(GuardedOp),
}

/// The reason why a member and the row disagree, which only an operator can remove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It runs the file of the lookup instead of the recorded version.
    ProvisionalLookup,
    /// It has no trusted files of the active version.
    LacksActive(VersionId),
    /// It has failed to activate the active version.
    CannotRunActive(VersionId),
    /// It has no trusted files of the candidate.
    LacksCandidate(VersionId),
    /// The members ran different versions under 0.7.0.
    Disagreement,
}

impl MemberVersions {
    /// Returns the next step towards `row`. The caller takes it, and asks again until there is none.
    pub fn next_step(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        if self.is_lookup && self.leaderless_for.is_some() {
            return self.repair_lookup(row);
        }
        // This does not wait for the row to be current, because the first probes do not either.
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

    /// Returns the change that this member wants in `row`. The caller repeats it until it is committed.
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

    /// Returns the files to get from the other members.
    pub fn files_to_fetch<'a>(&'a self, row: &'a DesiredPlugin) -> impl Iterator<Item = &'a PluginDigests> {
        row.in_use().filter(|files| {
            let is_needed = files.signature.is_some() || !self.has_files(&files.id());
            self.is_current && is_needed && self.may_fetch(row, files) && !self.stored.contains(files)
        })
    }

    /// Returns what keeps this member from following `row`.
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

    /// Runs the file of the lookup if the recorded version may be what prevents a quorum.
    fn repair_lookup(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let file = self.file.as_ref().filter(|_| self.leaderless_for >= Some(PROVISIONAL_LOOKUP_DELAY))?.id();
        // A file that was left behind is no repair. The previous version may be one, if the active one fails.
        let is_replaced = row.knows(&file) && row.in_use().all(|used| !used.is(&file));
        let is_leftover =
            (self.file == self.handled_file && !row.names(&file)) || (is_replaced && !self.is_lookup_failing);
        let is_tried =
            self.trial.as_ref().is_some_and(|trial| trial.role == TrialRole::File && trial.version == file);
        let is_new = self.running.as_ref() != Some(&file) && !is_tried && !self.failed.contains(&file);
        (is_new && !is_leftover).then_some(MemberStep::Try(file, TrialRole::File))
    }

    /// Leaves a version that must not run. One that is merely outdated runs until its successor can.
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
        // A member cannot do without its lookup. It keeps that until another version has passed its trial.
        let must_stop = is_withdrawn || (self.is_provisional && row.excludes(running));
        (must_stop && !self.is_lookup).then_some(MemberStep::Stop)
    }

    /// Activates or discards the version of the trial, once the row has decided on it.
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

    /// Starts the trial of the active version, or else of the candidate, which is compared with that.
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

    /// Returns the active version, if this member does not run it yet and can expect to.
    fn awaited_active(&self, row: &DesiredPlugin) -> Option<VersionId> {
        let active = row.active.as_ref().filter(|active| !self.lacks(row, active))?.id();
        let is_refused = self.open_refusal(row).is_some_and(|refusal| refusal.was_active);
        // The row must first learn whether the members agree.
        let keeps_own = self.inherited.is_some() && row.is_adopted;
        let is_given_up = is_refused || keeps_own || self.failed.contains(&active);
        (self.running.as_ref() != Some(&active) && !is_given_up).then_some(active)
    }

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

    fn follow_mark(&self, row: &DesiredPlugin) -> Option<MemberStep> {
        let has_had_version = row.active.is_some() || self.mark.is_some();
        let is_due = has_had_version && self.start_file.is_none() && self.mark != Some(row.mark());
        is_due.then_some(MemberStep::NoteRow)
    }

    /// Returns whether `file` would be the first version, which there is nothing to compare with.
    fn is_first(&self, row: &DesiredPlugin, file: &VersionId) -> bool {
        let is_left_from_before = self.inherited.is_some() && self.file == self.handled_file;
        let has_version =
            self.running.is_some() || self.compares_with_bundled || row.in_use().next().is_some();
        !has_version && !row.excludes(file) && !is_left_from_before
    }

    /// Returns the operation that tells the row what this member runs on its own authority.
    fn own_version(&self, row: &DesiredPlugin) -> Option<VersionOp> {
        if let Some(inherited) = &self.inherited {
            return Some(VersionOp::Inherit(Box::new(inherited.clone())));
        }
        let running =
            self.running.as_ref().filter(|running| row.active.is_none() && !row.excludes(running))?;
        let version = self.stored.iter().rfind(|files| files.is(running))?.clone();
        Some(VersionOp::Adopt { version, replaces: self.is_bundled })
    }

    /// Returns a version that the row names, and that the others may take once they know where it is from.
    fn unshared(&self, row: &DesiredPlugin) -> Option<VersionId> {
        self.shareable.iter().find(|version| row.names(version) && !row.is_shared(version)).cloned()
    }

    /// Returns what a change of the file asks for, or `None` if it is to be skipped or needs nothing.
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

    /// Returns what it asks for that a version which the row knows has replaced the file `overwritten`.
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

    /// Returns this member's result for the candidate, or the leader's activation.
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
        let can_compare = self.can_compare(row) || candidate.promotion == Promotion::Active;
        let vote = match trial {
            Some(trial) => trial.ready.map(|exercised| exercised && can_compare),
            None => self.vote_without_trial(row, candidate),
        };
        if let Some(exercised) = vote.filter(|exercised| candidate.ready.get(&node) != Some(exercised)) {
            return Some(RowProposal::Rollout(PluginOp::Ready { serial, node, exercised }));
        }
        // If no member has a version left, the candidate is better than none.
        let is_only_version = !can_compare
            && trial.is_some_and(|trial| trial.ready.is_some())
            && !self.voters.is_empty()
            && self.voters.iter().all(|voter| candidate.ready.contains_key(voter));
        let is_decided = is_only_version || may_activate(candidate, &self.voters);
        is_decided.then_some(RowProposal::Rollout(PluginOp::Activate { serial }))
    }

    /// Returns `false` if the cluster has a version, but this member has none to compare a candidate with.
    fn can_compare(&self, row: &DesiredPlugin) -> bool {
        row.active.is_none() || self.running.is_some() || self.is_bundled
    }

    /// A member that runs the candidate agrees. One without its files does not hold it back, unless it could
    /// compare the candidate and no other member has.
    fn vote_without_trial(&self, row: &DesiredPlugin, candidate: &CandidateVersion) -> Option<bool> {
        if self.running == Some(candidate.version.id()) {
            return self.awaited_active(row).is_none().then_some(true);
        }
        let is_needed = self.can_compare(row) && !candidate.ready.values().any(|exercised| *exercised);
        (self.lacks(row, &candidate.version) && !is_needed).then_some(false)
    }

    /// Returns the refusal, while it would still change the row.
    fn open_refusal(&self, row: &DesiredPlugin) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|refusal| match refusal.was_active {
            true => row.active_serial == refusal.serial && row.has_previous,
            false => row.candidate.iter().any(|candidate| candidate.serial == refusal.serial),
        })
    }

    fn has_files(&self, version: &VersionId) -> bool {
        self.stored.iter().any(|files| files.is(version))
    }

    /// Returns whether its trust policy may accept these files from another member.
    pub fn may_fetch(&self, row: &DesiredPlugin, files: &PluginDigests) -> bool {
        self.fetches == FetchPolicy::All
            || (self.fetches == FetchPolicy::Signed && files.signature.is_some())
            || (self.takes_shared && row.is_shared(&files.id()))
    }

    /// Returns whether this member has no files of a version, and cannot expect any from the others.
    fn lacks(&self, row: &DesiredPlugin, files: &PluginDigests) -> bool {
        !self.has_files(&files.id()) && (!self.may_fetch(row, files) || self.unavailable.contains(files))
    }
}

const fn on_candidate(serial: u64, op: PluginOp) -> RowProposal {
    RowProposal::Guarded(GuardedOp::OnCandidate { serial, op })
}
