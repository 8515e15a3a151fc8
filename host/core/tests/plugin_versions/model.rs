//! Members that take their steps as the rollout task does, and a log that they apply with a delay.

use muster_core::Millis;
use muster_core::rollout::{
    DesiredPlugin, Difference, FetchPolicy, GuardedOp, LocalDecisions, MemberStep, MemberVersions,
    PluginDigests, PluginOp, Refusal, RowProposal, Trial, TrialRole, VersionId, VersionOp, apply_guarded_op,
    apply_op, apply_version_op, share_version,
};
use std::collections::BTreeSet;

/// The number of versions in accidents.
const VERSIONS: usize = 8;
/// The version whose results differ, which only the first member can see.
pub(crate) const DIFFERING: u64 = 6;
/// The version that no member can compile.
pub(crate) const INVALID: u64 = 7;
const ROUND_TIME: Millis = Millis::from_secs(4);

/// Returns the files of a version, which declares `number`. The signature 0 is none.
pub(crate) fn files(number: u64, signature: u64) -> PluginDigests {
    let signature = (signature > 0).then(|| signature.to_string());
    PluginDigests { component: number.to_string(), manifest: "m".into(), signature }
}

fn number(version: &VersionId) -> u64 {
    version.component.parse().unwrap()
}

pub(crate) fn differences() -> Vec<Difference> {
    Difference::lookup(&BTreeSet::new(), &BTreeSet::from(["127.0.0.2:1".to_owned()])).into_iter().collect()
}

pub(crate) fn roll_back(serial: u64) -> PluginOp {
    PluginOp::RollBack { serial, by: None, reason: String::new() }
}

#[derive(Default)]
pub(crate) struct Member {
    pub(crate) state: MemberVersions,
    pub(crate) is_connected: bool,
    /// The index of its row in the log.
    applied: usize,
    /// A proposal that may be committed much later.
    in_flight: Option<RowProposal>,
    /// The versions that its directory has ever had.
    copied: BTreeSet<VersionId>,
    /// A file of which only a part has arrived.
    arriving: Option<PluginDigests>,
    /// The index of the last row that it had before its latest start, and before it found its `start_file`.
    left_at: usize,
}

pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    /// If set, the only version of the lookup that finds members.
    pub(crate) fix: Option<PluginDigests>,
    /// Whether the settings in use fail the guards of a rollback.
    pub(crate) refuses_rollbacks: bool,
    log: Vec<DesiredPlugin>,
    /// The versions whose differences were reported and not accepted since, according to the operations.
    unaccepted: BTreeSet<VersionId>,
    random: u64,
}

impl Cluster {
    pub(crate) fn new(size: usize, fetches: FetchPolicy, is_lookup: bool) -> Self {
        let member = |node| Member {
            state: MemberVersions { node, fetches, is_lookup, ..MemberVersions::default() },
            is_connected: true,
            ..Member::default()
        };
        Self {
            members: (0..size as u64).map(member).collect(),
            fix: None,
            refuses_rollbacks: false,
            log: vec![DesiredPlugin::default()],
            unaccepted: BTreeSet::new(),
            random: 0,
        }
    }

    /// Returns three members with the default policy: plugin directories, and no uploads.
    pub(crate) fn with_directories(is_lookup: bool) -> Self {
        let mut cluster = Self::new(3, FetchPolicy::Nothing, is_lookup);
        cluster.members.iter_mut().for_each(|member| member.state.takes_shared = true);
        cluster
    }

    /// Returns one to five members, which in a third of the seeds start with the data of 0.7.0.
    pub(crate) fn generate(seed: u64, is_lookup: bool) -> Self {
        let fetches = [FetchPolicy::Nothing, FetchPolicy::Signed, FetchPolicy::All][(seed / 5 % 3) as usize];
        let mut cluster = Self { random: seed, ..Self::new(1 + (seed % 5) as usize, fetches, is_lookup) };
        let is_new = cluster.random(3) > 0;
        for member in 0..cluster.members.len() {
            cluster.members[member].state.takes_shared =
                fetches != FetchPolicy::Signed && cluster.random(4) > 0;
            if is_new {
                cluster.copy(member, files(0, 0));
                cluster.restart(member, true);
                continue;
            }
            let active = files(u64::from(cluster.random(5) == 0), 0);
            let file = files(cluster.random(2) as u64, 0);
            let decisions =
                LocalDecisions { active: Some(active), file: Some(file.clone()), ..Default::default() };
            cluster.inherit(member, decisions, file);
        }
        cluster
    }

    pub(crate) fn seed(&mut self, seed: u64) {
        self.random = seed;
    }

    /// Returns a number below `bound` (SplitMix64).
    pub(crate) fn random(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    pub(crate) fn row(&self) -> &DesiredPlugin {
        self.log.last().unwrap()
    }

    pub(crate) fn running(&self) -> Vec<Option<u64>> {
        self.members.iter().map(|member| member.state.running.as_ref().map(number)).collect()
    }

    fn finds_members(&self, version: Option<&VersionId>) -> bool {
        self.fix.as_ref().is_none_or(|fix| version.is_some_and(|version| fix.is(version)))
    }

    /// Returns the members that reach each other, if they are a majority.
    fn quorum(&self) -> BTreeSet<u64> {
        let is_up =
            |member: &&Member| member.is_connected && self.finds_members(member.state.running.as_ref());
        let up: BTreeSet<_> = self.members.iter().filter(is_up).map(|member| member.state.node).collect();
        if 2 * up.len() > self.members.len() { up } else { BTreeSet::new() }
    }

    pub(crate) fn has_quorum(&self) -> bool {
        !self.quorum().is_empty()
    }

    pub(crate) fn inherit(&mut self, index: usize, decisions: LocalDecisions, file: PluginDigests) {
        self.copy(index, decisions.active.clone().unwrap());
        self.copy(index, file);
        let state = &mut self.members[index].state;
        state.running = decisions.active.as_ref().map(PluginDigests::id);
        state.handled_file.clone_from(&decisions.file);
        state.inherited = Some(decisions);
    }

    pub(crate) fn copy(&mut self, index: usize, file: PluginDigests) {
        let Member { state, copied, arriving, .. } = &mut self.members[index];
        *arriving = None;
        copied.insert(file.id());
        state.shareable.insert(file.id());
        state.stored.retain(|stored| *stored != file);
        state.stored.push(file.clone());
        state.start_file.take_if(|found| !file.is(found));
        state.file = Some(file);
    }

    /// Finishes the copy that is under way, or begins one. Meanwhile, the directory has the old version if the
    /// manifest comes first or the component is renamed into place, and otherwise nothing that can be read.
    fn copy_part(&mut self, index: usize, file: PluginDigests) {
        if let Some(file) = self.members[index].arriving.take() {
            return self.copy(index, file);
        }
        let keeps_old = self.random(2) == 0;
        let member = &mut self.members[index];
        member.state.file.take_if(|_| !keeps_old);
        member.state.start_file.take_if(|_| !keeps_old);
        member.arriving = Some(file);
    }

    pub(crate) fn copy_to_all(&mut self, number: u64) {
        (0..self.members.len()).for_each(|member| self.copy(member, files(number, 0)));
        self.settle();
    }

    /// Restarts a member after a crash, which may lose the last entries that it had applied.
    pub(crate) fn restart(&mut self, index: usize, has_new_disk: bool) {
        let lost = self.random(3);
        let member = &mut self.members[index];
        let old = std::mem::take(&mut member.state);
        let MemberVersions { node, fetches, takes_shared, is_lookup, file, .. } = old;
        member.state = MemberVersions { node, fetches, takes_shared, is_lookup, ..Default::default() };
        member.applied = if has_new_disk { 0 } else { member.applied.saturating_sub(lost) };
        member.left_at = if has_new_disk { 0 } else { member.left_at };
        let state = &mut member.state;
        state.file.clone_from(&file);
        state.start_file = file.as_ref().map(PluginDigests::id);
        state.stored.extend(file.clone());
        state.shareable.extend(file.as_ref().map(PluginDigests::id));
        if !has_new_disk {
            state.running = old.running;
            state.is_provisional = old.is_provisional;
            state.previous = old.previous;
            state.inherited = old.inherited;
            state.stored = old.stored;
            state.shareable = old.shareable;
            state.handled_file = old.handled_file;
            state.mark = old.mark;
        }
        let is_open = state.running.is_none() || (is_lookup && state.is_provisional);
        if let Some(file) = file.filter(|file| is_open && number(&file.id()) != INVALID)
            && ((is_lookup && state.running.is_none()) || state.handled_file.as_ref() != Some(&file))
        {
            state.running = Some(file.id());
            state.is_provisional = true;
        }
    }

    pub(crate) fn accident(&mut self) {
        let member = self.random(self.members.len());
        let version = files(self.random(VERSIONS) as u64, self.random(3) as u64);
        let DesiredPlugin { serial, active_serial, .. } = *self.row();
        let has_quorum = self.quorum().contains(&(member as u64));
        match self.random(28) {
            0..=2 => self.copy(member, version),
            3 | 4 => (0..self.members.len()).for_each(|member| self.copy(member, version.clone())),
            5 | 6 => self.restart(member, false),
            7 => self.restart(member, true),
            8 => self.members[member].is_connected = false,
            9..=13 => self.members[member].is_connected = true,
            // A member needs the file of its lookup to start.
            24..=26 if !self.members[member].state.is_lookup => self.copy_part(member, version),
            27 if !self.members[member].state.is_lookup => {
                self.members[member].state.file = None;
                self.members[member].state.start_file = None;
            }
            _ if !has_quorum => {}
            14 => self.commit(&RowProposal::Rollout(PluginOp::Accept { serial })),
            15 => self.commit(&RowProposal::Rollout(roll_back(serial))),
            16 => self.commit(&RowProposal::Rollout(roll_back(active_serial))),
            17 | 18 if may_install(&self.members[member].state, &version) => {
                self.members[member].state.stored.push(version.clone());
                let op = VersionOp::Install { version, approved: None, replaces: true };
                self.commit(&RowProposal::Version(op));
            }
            19 if !self.members[0].state.is_lookup && self.random(4) == 0 => {
                self.commit(&RowProposal::Version(VersionOp::Remove));
            }
            _ => {}
        }
    }

    pub(crate) fn commit(&mut self, proposal: &RowProposal) {
        let row = self.row().clone();
        let new = match proposal {
            RowProposal::Rollout(op) => apply_op(Some(&row), op),
            RowProposal::Version(op) => apply_version_op(Some(&row), op),
            RowProposal::Share(version) => share_version(Some(&row), version),
            RowProposal::Guarded(op) => apply_guarded_op(Some(&row), op),
        };
        let Some(new) = new else { return };
        let candidate = new.candidate_files().map(PluginDigests::id);
        if matches!(proposal, RowProposal::Guarded(_)) {
            assert_eq!(
                new.active_id(),
                row.active_id(),
                "a late result has undone an activation: {proposal:#?}"
            );
        }
        match proposal {
            RowProposal::Rollout(PluginOp::Pause { .. })
            | RowProposal::Guarded(GuardedOp::OnCandidate { op: PluginOp::Pause { .. }, .. })
                if !new.review.accepted =>
            {
                self.unaccepted.extend(candidate)
            }
            RowProposal::Rollout(PluginOp::Accept { .. })
            | RowProposal::Version(VersionOp::Install { .. })
            | RowProposal::Guarded(GuardedOp::Request { .. })
                if !new.review.is_paused() =>
            {
                self.unaccepted.retain(|version| Some(version) != candidate.as_ref());
            }
            RowProposal::Rollout(PluginOp::Activate { .. }) => {
                assert!(!self.unaccepted.contains(&new.active_id().unwrap()), "no accept: {row:#?}");
            }
            _ => {}
        }
        self.log.push(new);
    }

    /// Ends all partitions, and settles.
    pub(crate) fn heal(&mut self) {
        self.members.iter_mut().for_each(|member| member.is_connected = true);
        self.settle();
    }

    /// Runs all members until nothing changes any more.
    pub(crate) fn settle(&mut self) {
        let mut quiet_rounds = 0;
        for _ in 0..200 {
            let before = (self.log.len(), self.running());
            (0..self.members.len()).for_each(|member| self.run(member));
            let is_idle =
                |member: &Member| member.in_flight.is_none() || member.state.leaderless_for.is_some();
            let is_quiet = before == (self.log.len(), self.running()) && self.members.iter().all(is_idle);
            quiet_rounds = if is_quiet { quiet_rounds + 1 } else { 0 };
            if quiet_rounds > 12 {
                return;
            }
        }
        let proposals: Vec<_> = self.members.iter().map(|member| &member.in_flight).collect();
        panic!("unchanged inputs do not end the proposals {proposals:#?} for {:#?}", self.row());
    }

    /// Lets one member commit its proposal, follow the row, and get one result.
    pub(crate) fn run(&mut self, index: usize) {
        let quorum = self.quorum();
        let has_leader = quorum.contains(&(index as u64));
        if has_leader && let Some(proposal) = self.members[index].in_flight.take() {
            self.commit(&proposal);
            if matches!(proposal, RowProposal::Version(VersionOp::Inherit(_))) {
                self.members[index].state.inherited = None;
            }
        }
        let is_lookup_failing = !self.finds_members(self.members[index].state.running.as_ref());
        let member = &mut self.members[index];
        member.applied = if has_leader { self.log.len() - 1 } else { member.applied };
        let row = self.log[member.applied].clone();
        let state = &mut member.state;
        state.is_current |= has_leader;
        state.is_lookup_failing = is_lookup_failing;
        state.leaderless_for = (!has_leader).then(|| state.leaderless_for.unwrap_or_default() + ROUND_TIME);
        state.voters = if quorum.first() == Some(&state.node) { quorum.clone() } else { BTreeSet::new() };

        self.follow(index, &row);
        self.fetch(index, &row, &quorum);
        self.continue_trial(index, &row);
        self.follow(index, &row);
        self.check(index, &row);
        let proposal = self.members[index].state.next_proposal(&row);
        proposal.iter().for_each(|proposal| self.check_start_file(index, &row, proposal));
        let member = &mut self.members[index];
        member.in_flight = member.in_flight.take().or(proposal);
        if member.state.is_current && member.state.start_file.is_none() {
            member.left_at = member.applied;
        }
    }

    /// Asserts that a file from before the start replaces no version that became active in the meantime,
    /// except by reverting the candidate whose file the member had.
    fn check_start_file(&self, index: usize, row: &DesiredPlugin, proposal: &RowProposal) {
        let Member { state, left_at, applied, .. } = &self.members[index];
        let (Some(file), Some(active)) = (&state.start_file, row.active_id()) else { return };
        let is_request = match proposal {
            RowProposal::Version(VersionOp::Offer { version, .. }) => !row.knows(&version.id()),
            RowProposal::Guarded(op) => matches!(op, GuardedOp::Request { .. }),
            RowProposal::Rollout(op) => matches!(op, PluginOp::RollBack { by: None, .. }),
            _ => false,
        };
        let missed = self.log.get(*left_at..=*applied).unwrap_or_default();
        let had_file = state.handled_file.iter().any(|handled| handled.is(&active));
        let is_revert = had_file && row.previous.iter().any(|previous| previous.is(file));
        let missed = missed.iter().skip_while(|earlier| {
            is_revert && earlier.candidate.iter().any(|candidate| candidate.serial == row.active_serial)
        });
        if is_request && missed.clone().any(|earlier| earlier.active_id() != row.active_id()) {
            assert!(!row.knows(file) && number(file) > number(&active), "{proposal:#?} {state:#?} {row:#?}");
        }
    }

    fn follow(&mut self, index: usize, row: &DesiredPlugin) {
        let state = &mut self.members[index].state;
        state.is_file_higher = None;
        state.may_roll_back = None;
        for _ in 0..10 {
            let Some(step) = state.next_step(row) else { return };
            match step {
                MemberStep::Restore | MemberStep::Stop => {
                    state.running = state.previous.take().flatten().filter(|_| step == MemberStep::Restore);
                    state.is_provisional = false;
                    state.trial = None;
                }
                MemberStep::Confirm => state.is_provisional = false,
                MemberStep::Try(version, role) => {
                    assert!(state.stored.iter().any(|files| files.is(&version)));
                    let is_activated = !matches!(role, TrialRole::Candidate(_));
                    state.trial = Some(Trial { version, role, is_activated, ready: None, pause: None });
                }
                MemberStep::Activate => state.trial.as_mut().unwrap().is_activated = true,
                MemberStep::Discard => state.trial = None,
                MemberStep::NoteFile => {
                    state.handled_file.clone_from(&state.file);
                    state.start_file = None;
                }
                MemberStep::NoteRow => state.mark = Some(row.mark()),
                MemberStep::ReadVersions => {
                    let own = number(&state.file.as_ref().unwrap().id());
                    state.is_file_higher =
                        Some(row.deployed_versions().iter().all(|other| own > number(other)));
                }
                MemberStep::CheckRollback => state.may_roll_back = Some(!self.refuses_rollbacks),
            }
        }
        panic!("the steps do not end: {state:#?} {row:#?}");
    }

    fn fetch(&mut self, index: usize, row: &DesiredPlugin, quorum: &BTreeSet<u64>) {
        let wanted: Vec<_> = self.members[index].state.files_to_fetch(row).cloned().collect();
        for files in wanted {
            let has_files = |node: &u64| self.members[*node as usize].state.stored.contains(&files);
            let is_available = quorum.contains(&(index as u64)) && quorum.iter().any(has_files);
            let state = &mut self.members[index].state;
            if is_available {
                state.shareable.extend((!may_upload(state, &files)).then(|| files.id()));
                state.stored.push(files);
            } else {
                state.unavailable.insert(files);
            }
        }
    }

    fn continue_trial(&mut self, index: usize, row: &DesiredPlugin) {
        let Some(mut trial) = self.members[index].state.trial.take() else { return };
        let finds_members = self.finds_members(Some(&trial.version));
        let state = &mut self.members[index].state;
        if state.running.as_ref() == Some(&trial.version) {
            // Its probation ends.
            return;
        }
        let is_refused = number(&trial.version) == INVALID || (state.is_provisional && !finds_members);
        let is_accepted = row.review.accepted && !trial.is_activated;
        let differs =
            index == 0 && number(&trial.version) == DIFFERING && state.running.is_some() && !is_accepted;
        match trial.role {
            TrialRole::Candidate(serial) if is_refused => {
                state.refusal = Some(Refusal { serial, reason: String::new(), was_active: false });
            }
            _ if is_refused => _ = state.failed.insert(trial.version),
            _ if trial.is_activated => {
                if !state.is_provisional {
                    state.previous = state.running.take().map(Some);
                }
                state.running = Some(trial.version.clone());
                state.is_provisional = trial.role == TrialRole::File;
                state.trial = Some(trial);
            }
            _ => {
                trial.pause = differs.then(|| (String::new(), differences()));
                trial.ready = (!differs).then_some(true);
                state.trial = Some(trial);
            }
        }
    }

    fn check(&self, index: usize, row: &DesiredPlugin) {
        let Member { state, copied, .. } = &self.members[index];
        let Some(running) = &state.running else { return };
        let is_signed = state.stored.iter().any(|files| files.is(running) && files.signature.is_some());
        let may_travel =
            state.fetches == FetchPolicy::All || (state.fetches == FetchPolicy::Signed && is_signed);
        let is_from_a_directory = self.members.iter().any(|member| member.copied.contains(running));
        let is_allowed =
            may_travel || copied.contains(running) || (state.takes_shared && is_from_a_directory);
        assert!(is_allowed, "unsigned code runs against the policy: {state:#?}");
        let is_forbidden = row.has_withdrawn(running) || (state.is_provisional && row.excludes(running));
        assert!(state.is_lookup || !is_forbidden, "{state:#?} {row:#?}");
    }
}

/// Returns whether a member's trust policy accepts `version` over the API.
fn may_install(state: &MemberVersions, version: &PluginDigests) -> bool {
    may_upload(state, version) || state.file.as_ref() == Some(version)
}

fn may_upload(state: &MemberVersions, version: &PluginDigests) -> bool {
    state.fetches == FetchPolicy::All || (state.fetches == FetchPolicy::Signed && version.signature.is_some())
}
