//! Describes this node to [`MemberVersions`], and takes the steps that it returns.

use super::RolloutTask;
use crate::candidate::LocalCandidate;
use crate::package::VersionOrigin;
use crate::plugins::{self, PluginIdentity};
use crate::report::member_name;
use crate::status::MembersView;
use muster_core::rollout::{
    DesiredPlugin, FetchPolicy, MemberStep, MemberVersions, Obstacle, PluginDigests, RolloutStage, TrialRole,
};
use muster_core::verdicts::plugin::PluginKind;
use muster_raft::RaftRole;
use std::collections::BTreeSet;

/// More steps than any state needs in a row.
const MAX_STEPS: usize = 16;

/// This node's place in the Raft group.
#[derive(Default)]
pub(super) struct ClusterView {
    pub(super) node: u64,
    is_leader: bool,
    /// This node and the connected voters.
    alive: BTreeSet<u64>,
    voter_count: usize,
}

impl ClusterView {
    /// Returns the members' progress with the candidate.
    pub(super) fn progress(&self, row: &DesiredPlugin) -> Option<MembersView> {
        let candidate = row.candidate.as_ref().filter(|_| self.voter_count > 1)?;
        let waiting = self.alive.iter().filter(|id| !candidate.ready.contains_key(id));
        Some(MembersView {
            ready: candidate.ready.keys().copied().collect(),
            waiting: waiting.copied().collect(),
        })
    }
}

impl RolloutTask {
    pub(super) async fn reconcile_all(&mut self) {
        let rows = self.context.desired.all();
        let relevant = rows.iter().filter(|(_, row)| row.disabled || row.in_use().next().is_some());
        let identities: BTreeSet<_> =
            relevant.map(|(identity, _)| identity).chain(self.plugins.keys()).cloned().collect();
        for identity in &identities {
            self.reconcile(identity).await;
        }
    }

    /// Brings one plugin as close to its row as is possible now.
    pub(super) async fn reconcile(&mut self, identity: &PluginIdentity) {
        let row = self.context.desired.get(identity).unwrap_or_default();
        self.observe_cluster();
        self.expire_failures(identity, &row);
        self.expire_rollback_check(identity, &row);
        // Steps come first, so that no version which the row has dropped is advanced.
        self.take_steps(identity, &row).await;
        self.share_decisions(identity, &row);
        self.advance(identity).await;
        self.take_steps(identity, &row).await;
        self.follow_quarantine(identity, &row).await;

        let member = self.member(identity, &row);
        member.files_to_fetch(&row).for_each(|files| self.fetch(identity, files));
        self.propose(identity, member.next_proposal(&row));
        self.update_notices(identity, &row, &member).await;
        self.update_presence(identity, &row);
    }

    fn observe_cluster(&mut self) {
        let status = self.context.store.status();
        let connected = self.context.links.as_ref().map(|links| links.connected()).unwrap_or_default();
        let voters = status.members.iter().filter(|member| member.voter).map(|member| member.id);
        self.cluster = ClusterView {
            node: status.node_id,
            is_leader: status.role == RaftRole::Leader && status.leader.is_some(),
            voter_count: voters.clone().count(),
            alive: voters.filter(|id| *id == status.node_id || connected.contains(id)).collect(),
        };
        let since = self.leaderless_since.unwrap_or_else(|| self.context.clock.now());
        self.leaderless_since = status.leader.is_none().then_some(since);
    }

    /// Lets this node try again after an installation. The recorded lookup also does so periodically.
    fn expire_failures(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let now = self.context.clock.now();
        let is_provisional = self.is_provisional_lookup(identity);
        let plugin = self.plugin(identity);
        if plugin.installation != row.serial {
            plugin.installation = row.serial;
            plugin.failed.clear();
            plugin.unavailable.clear();
            plugin.requested.clear();
        }
        // A failed takeover says nothing about a lookup that is no longer in use.
        let is_due = plugin.next_takeover.map_or(is_provisional, |time| now >= time || !is_provisional);
        if is_due && plugin.candidate.is_none() {
            plugin.next_takeover = None;
            plugin.failed.retain(|version| row.active_id().as_ref() != Some(version));
        }
    }

    pub(super) fn is_lookup(&self, (kind, name): &PluginIdentity) -> bool {
        *kind == PluginKind::MemberLookup && self.context.registry.lookup_call(name).is_some()
    }

    pub(super) fn is_provisional_lookup(&self, identity: &PluginIdentity) -> bool {
        self.store.get(identity).is_some_and(|entry| entry.is_provisional) && self.is_lookup(identity)
    }

    pub(super) fn member(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) -> MemberVersions {
        let now = self.context.clock.now();
        let entry = self.store.get(identity).cloned().unwrap_or_default();
        let is_bundled = self.bundled.contains(identity);
        let fetches = match &self.context.links {
            Some(_) if self.trust.accepts_unsigned_installations() => FetchPolicy::All,
            Some(_) if self.trust.accepts_installations() => FetchPolicy::Signed,
            _ => FetchPolicy::Nothing,
        };
        let is_lookup = self.is_lookup(identity);
        let plugin = self.plugins.entry(identity.clone()).or_default();
        let from_directory = entry.trusted().filter(|files| files.origin == VersionOrigin::Directory);
        let from_directory = from_directory.map(|files| &files.digests).chain(&plugin.file);
        let declared = plugin.declared.as_ref().filter(|(file, deployed, _)| {
            plugin.file.iter().any(|own| own.is(file)) && *deployed == row.deployed_versions()
        });
        MemberVersions {
            node: self.cluster.node,
            shareable: from_directory
                .filter(|_| self.context.links.is_some())
                .map(PluginDigests::id)
                .collect(),
            stored: entry.trusted().map(|files| files.digests.clone()).collect(),
            running: entry.active,
            is_provisional: entry.is_provisional,
            previous: entry.has_previous.then_some(entry.previous),
            inherited: entry.inherited,
            unavailable: plugin.unavailable.clone(),
            file: plugin.file.clone(),
            handled_file: entry.handled_file,
            start_file: entry.start_file,
            mark: entry.mark,
            is_file_higher: declared.map(|(.., is_higher)| *is_higher),
            may_roll_back: plugin.rollback_check.as_ref().map(|check| check.refusal.is_none()),
            trial: plugin.candidate.as_ref().map(LocalCandidate::summary),
            refusal: plugin.refusal.clone(),
            failed: plugin.failed.clone(),
            is_bundled,
            compares_with_bundled: is_bundled && !plugins::is_overridable(identity),
            is_lookup,
            is_lookup_failing: is_lookup && self.context.registry.is_lookup_failing(),
            fetches,
            takes_shared: self.context.links.is_some()
                && self.has_directory
                && self.trust.accepts_unsigned_files(),
            is_current: self.is_current,
            leaderless_for: self.leaderless_since.map(|since| now.since(since)),
            voters: if self.cluster.is_leader { self.cluster.alive.clone() } else { BTreeSet::new() },
        }
    }

    async fn take_steps(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        for _ in 0..MAX_STEPS {
            let Some(step) = self.member(identity, row).next_step(row) else { return };
            match step {
                MemberStep::Restore => self.leave_withdrawn(identity, row).await,
                MemberStep::Stop => self.stop(identity, row).await,
                MemberStep::Confirm => self.store.entry(identity).is_provisional = false,
                MemberStep::Try(version, role) => self.begin(identity, row, version, role),
                MemberStep::Activate => self.follow_activation(identity, row),
                MemberStep::Discard => self.discard(identity, row).await,
                MemberStep::NoteFile => {
                    let file = self.plugin(identity).file.clone();
                    let entry = self.store.entry(identity);
                    entry.start_file = None;
                    if entry.handled_file != file {
                        entry.is_file_ignored = !is_in_use(row, file.as_ref());
                        entry.handled_file = file;
                    }
                    self.plugin(identity).rollback_check = None;
                }
                MemberStep::NoteRow => self.store.entry(identity).mark = Some(row.mark()),
                MemberStep::ReadVersions => self.read_versions(identity, row).await,
                MemberStep::CheckRollback => self.check_rollback(identity, row).await,
            }
            self.save().await;
        }
    }

    fn follow_activation(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let Some(candidate) = self.candidate(identity) else { return };
        if candidate.rollout.stage() == RolloutStage::Compiled {
            // Its comparison is under way, but no longer counts. The next step starts over without one.
            return self.drop_trial(identity);
        }
        candidate.decisions.activated = true;
        if candidate.rollout.stage().is_preparing() {
            // The other members have not waited for this one.
            candidate.role = TrialRole::CatchUp(row.active_serial);
        }
    }

    /// Passes the decisions of operators and other members to the trial.
    fn share_decisions(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let trial = self.candidate(identity).filter(|trial| trial.role == TrialRole::Candidate(row.serial));
        let Some(trial) = trial else { return };
        trial.set_review(&row.review);
        if let Some(candidate) = &row.candidate {
            trial.decisions.promotion = candidate.promotion;
            trial.decisions.passed_elsewhere = candidate.ready.values().any(|exercised| *exercised);
        }
    }

    async fn follow_quarantine(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let entry = self.store.get(identity);
        let is_disabled = entry.is_some_and(|entry| entry.disabled);
        // An activation ends the quarantine, but not for the version that it replaces.
        let is_outdated = row.active.is_some() && entry.is_some_and(|entry| entry.active != row.active_id());
        let disabled = row.disabled || (is_disabled && is_outdated);
        if !self.is_current || disabled == is_disabled {
            return;
        }
        self.active(identity).inspect(|active| active.set_disabled(disabled));
        // A bundled plugin has no files; its entry holds only this flag.
        self.store.entry(identity).disabled = disabled;
        self.save().await;
        self.context.registry.push_filtered_lists(identity).await;
        tracing::warn!(plugin = identity.1, disabled, "plugin quarantine changed");
    }

    /// Updates what status says about the plugin, and what `plugin list` reads from the data directory.
    async fn update_notices(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        member: &MemberVersions,
    ) {
        let name = &identity.1;
        let obstacle = member.obstacle(row).map(|obstacle| {
            let is_active = matches!(obstacle, Obstacle::LacksActive(_));
            let lacked = if is_active { row.active.as_ref() } else { row.candidate_files() };
            let may_fetch = lacked.is_some_and(|files| member.may_fetch(row, files));
            describe_obstacle(&obstacle, name, self.why_files_are_lacking(may_fetch))
        });
        let notice = obstacle.clone().or_else(|| self.describe_rollout(row, name));
        self.plugin(identity).obstacle = obstacle;
        if self.store.get(identity).is_none() && notice.is_none() {
            return;
        }
        let entry = self.store.entry(identity);
        let is_file_ignored = entry.is_file_ignored && !is_in_use(row, entry.handled_file.as_ref());
        if self.is_current && (&entry.notice, entry.is_file_ignored) != (&notice, is_file_ignored) {
            entry.notice = notice;
            entry.is_file_ignored = is_file_ignored;
            self.save().await;
        }
    }

    fn why_files_are_lacking(&self, may_fetch: bool) -> &'static str {
        if may_fetch {
            "no member that is up has them, or it does not trust their signature. Copy or install them again"
        } else if !self.trust.accepts_unsigned_files() {
            "it refuses unsigned plugins. Sign them with a key that it trusts, and install them"
        } else if !self.has_directory {
            "it has no plugins.directory. Set one and restart it, or install them with a trusted signature"
        } else {
            "no plugin directory has had them. Copy them into plugins.directory"
        }
    }

    fn describe_rollout(&self, row: &DesiredPlugin, name: &str) -> Option<String> {
        let version = row.candidate_files()?.id();
        let members = self.context.members.load();
        let waiting = self.cluster.progress(row).map(|progress| progress.waiting).unwrap_or_default();
        let waiting: Vec<_> = waiting.into_iter().map(|id| member_name(&members, id)).collect();
        let awaited = if row.review.is_paused() {
            let arguments = format!("{name} --digest {version}");
            format!(
                "an operator's decision: `muster plugin accept {arguments}` or \
                 `muster plugin rollback {arguments}`"
            )
        } else if waiting.is_empty() {
            format!("comparisons; see `muster plugin status {name}`")
        } else {
            format!("member {}", waiting.join(", "))
        };
        Some(format!("is rolling out version {version} of {name}, which waits for {awaited}"))
    }
}

fn is_in_use(row: &DesiredPlugin, file: Option<&PluginDigests>) -> bool {
    file.is_some_and(|file| row.in_use().any(|version| version.is(&file.id())))
}

/// Returns a sentence about the node, without its subject.
fn describe_obstacle(obstacle: &Obstacle, name: &str, cause: &str) -> String {
    match obstacle {
        Obstacle::ProvisionalLookup => format!(
            "runs the file of the lookup {name} provisionally, until the cluster activates it or the \
             recorded version lists every connected member"
        ),
        Obstacle::LacksActive(version) => format!(
            "lacks trusted files of {name} {version}, the active version; {cause}. If the plugin is \
             unused, run `muster plugin remove {name}`"
        ),
        Obstacle::CannotRunActive(version) => format!(
            "has failed to activate {name} {version}, the active version; see `muster plugin status {name}` \
             there, fix the cause and restart it"
        ),
        Obstacle::LacksCandidate(version) => format!(
            "lacks trusted files of {name} {version}, the candidate, and takes no part in its rollout; \
             {cause}"
        ),
        Obstacle::Disagreement => format!(
            "keeps its own version of {name}, because the members differed before their upgrade; run \
             `muster plugin install FILE` with the version that you want"
        ),
    }
}
