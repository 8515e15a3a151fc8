//! Status of plugin versions, for the HTTP API and for other members.

use crate::RolloutHandle;
use crate::directory_watcher::FileStatus;
use crate::history::describe_reason;
use crate::status::{CandidateView, IgnoredFile, RollbackRecord, RolloutView};
use crate::version_store::signing_statement;
use arc_swap::ArcSwap;
use muster_api::plugins::{self as api, PluginPermissionValue, PluginVersionState, PluginVersions};
use muster_base::clock::Clock;
use muster_cluster::RequestKind;
use muster_cluster::member::Member;
use muster_core::rollout::{RollbackReason, RolloutStage, VersionId};
use muster_core::verdicts::plugin::PluginKind;
use muster_trust::NotApproved;
use muster_wasm::{ComponentInfo, PluginHost, PluginInfo, PluginManifest, PluginState, PluginVersion};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// Request for the status of plugin versions. Supported by all releases.
pub const PLUGIN_VERSIONS: RequestKind = RequestKind { name: "versions" };

/// Request for the unused files of the plugin directory.
pub const SKIPPED_FILES: RequestKind = RequestKind { name: "skipped-files" };

/// Maximum number of skipped files in a report.
const MAX_SKIPPED_FILES: usize = 100;

/// Selects the plugins to report on.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct VersionsRequest {
    /// Plugin name; `None` selects all.
    pub name: Option<String>,
}

/// Reports the status of this node's plugin versions. Cheap to clone.
#[derive(Clone)]
pub struct VersionReporter {
    plugins: PluginHost,
    rollouts: RolloutHandle,
    /// The member list, this node first.
    members: Arc<ArcSwap<Vec<Member>>>,
    clock: Clock,
}

impl std::fmt::Debug for VersionReporter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VersionReporter").finish_non_exhaustive()
    }
}

impl VersionReporter {
    /// Creates the reporter.
    pub fn new(
        plugins: PluginHost,
        rollouts: RolloutHandle,
        members: Arc<ArcSwap<Vec<Member>>>,
        clock: Clock,
    ) -> Self {
        Self { plugins, rollouts, members, clock }
    }

    /// Describes a loaded plugin.
    pub fn plugin(&self, info: &PluginInfo) -> api::Plugin {
        let ComponentInfo { kind, world, api, imports, exports, size, sha256 } = info.inspection.clone();
        let kind = kind.world().into();
        api::Plugin {
            status: self.status((info.kind, &info.name), Some(info), &self.rollouts.views()),
            version: info.version.clone(),
            summary: info.descriptor.summary.clone(),
            settings: info.descriptor.settings.iter().map(Into::into).collect(),
            inspection: api::PluginInspection { kind, world, api, imports, exports, size, sha256 },
            state: if info.state == PluginState::Ready { "ready" } else { "quarantined" }.into(),
            called_off: info.state == PluginState::Disabled,
            retry_in_seconds: retry_in(info),
            calls: info.counters.calls,
            faults: owned(&info.counters.faults),
            p50_micros: info.counters.p50_us,
            p99_micros: info.counters.p99_us,
        }
    }

    /// Returns the status of all plugins, or of those called `name`, including ones that were never
    /// activated.
    pub fn versions(&self, name: Option<&str>) -> Vec<PluginVersions> {
        let views = self.rollouts.views();
        let infos = self.plugins.list();
        let is_loaded =
            |view: &RolloutView| infos.iter().any(|info| info.kind == view.kind && info.name == view.name);
        let loaded = infos.iter().map(|info| ((info.kind, &*info.name), Some(info)));
        let others =
            views.iter().filter(|view| !is_loaded(view)).map(|view| ((view.kind, &*view.name), None));
        let requested = loaded.chain(others).filter(|((_, item), _)| name.is_none_or(|name| name == *item));
        requested.map(|(identity, info)| self.status(identity, info, &views)).collect()
    }

    /// Returns the files of the plugin directory that are not used: all, or those of the plugin `name`.
    pub fn skipped_files(&self, name: Option<&str>) -> Vec<api::SkippedPluginFile> {
        let directory = self.rollouts.0.directory.load_full();
        if let Some(reason) = directory.error.clone() {
            return vec![api::SkippedPluginFile {
                path: directory.path.display().to_string(),
                plugin: None,
                reason,
                is_new: false,
                is_rejected: false,
            }];
        }
        let views = self.rollouts.views();
        let skipped = directory.files.iter().filter_map(|(path, file)| {
            let (reason, is_rejected) = self.skip_reason(path, file, &views)?;
            let declared = file.version.as_ref().map(|((_, name), _)| name.clone());
            let plugin = declared.or_else(|| Some(path.file_stem()?.to_string_lossy().into_owned()));
            let is_known = file.version.as_ref().is_some_and(|(_, digests)| {
                views.iter().flat_map(|view| view.history.iter()).any(|known| known.digests == digests.id())
            });
            let is_new = file.refusal.is_some() && !is_known;
            Some(api::SkippedPluginFile {
                path: path.display().to_string(),
                plugin,
                reason,
                is_new,
                is_rejected,
            })
        });
        let mut requested = skipped.filter(|file| name.is_none() || file.plugin.as_deref() == name);
        let mut listed: Vec<_> = requested.by_ref().take(MAX_SKIPPED_FILES).collect();
        let omitted = requested.count();
        listed.extend((omitted > 0).then(|| api::SkippedPluginFile {
            path: directory.path.display().to_string(),
            plugin: name.map(str::to_owned),
            reason: format!("further skipped files that are not listed: {omitted}"),
            is_new: false,
            is_rejected: false,
        }));
        listed
    }

    /// Returns why a file is not used, and whether the cluster has rejected its request. One that a later
    /// version has replaced is no problem.
    fn skip_reason(&self, path: &Path, file: &FileStatus, views: &[RolloutView]) -> Option<(String, bool)> {
        if let Some(refusal) = &file.refusal {
            return Some((refusal.clone(), false));
        }
        let ((kind, name), digests) = file.version.as_ref()?;
        let digests = digests.id();
        let view = views.iter().find(|view| view.kind == *kind && view.name == *name)?;
        let is_candidate = view.candidate.as_ref().is_some_and(|candidate| candidate.digests == digests);
        if is_candidate || view.active.as_ref() == Some(&digests) {
            return None;
        }
        let install = format!("to use it, run `muster plugin install {}`", path.display());
        let ignored = view.ignored_file.as_ref().filter(|(version, _)| *version == digests);
        // Unlike the list of rollbacks, the history survives a restart.
        let history = view.history.iter().find(|history| history.digests == digests);
        let last = history.and_then(|history| history.story(|id| self.member_name(id)).pop());
        if let Some(last) = last.filter(|last| last.code.as_deref() == Some("rolled-back")) {
            let remedy = match view.active {
                Some(_) => format!("replace the file by `muster plugin export {name}`"),
                None => "delete the file".to_owned(),
            };
            let decided = [RollbackReason::Operator, RollbackReason::Replaced].map(|reason| reason.as_str());
            let has_failed = last.values.reason.as_deref().is_some_and(|reason| !decided.contains(&reason));
            // A later rollout has superseded its request.
            let is_latest = view.latest.as_ref() == Some(&digests);
            return Some((format!("it was {}; {remedy}, or, {install}", last.text), has_failed && is_latest));
        }
        let replaced = "the cluster has rolled back or replaced this version";
        Some(match &ignored?.1 {
            IgnoredFile::Previous => {
                (format!("{replaced}; to go back to it, run `muster plugin rollback {name}`"), false)
            }
            IgnoredFile::Known => (format!("{replaced}; {install}"), false),
            IgnoredFile::Overtaken => {
                let reason = "it was there at a start, and is not known to declare a higher version than \
                              the one that was installed meanwhile";
                (format!("{reason}; {install}"), false)
            }
            IgnoredFile::Refused(reason) => {
                (format!("the rollback to this version is refused: {reason}"), true)
            }
        })
    }

    fn status(
        &self,
        (kind, name): (PluginKind, &str),
        info: Option<&PluginInfo>,
        views: &[RolloutView],
    ) -> PluginVersions {
        let view = views.iter().find(|view| view.kind == kind && view.name == name);
        let candidate = view.and_then(|view| view.candidate.as_ref());
        let rolled_back = view.map(|view| view.rolled_back.as_slice()).unwrap_or_default();
        let active = info.map(|info| api::PluginVersion {
            signatures: view.map(|view| view.signatures.clone()),
            ..self.active_version(info, view.and_then(|view| view.active.as_ref()))
        });
        let mut versions: Vec<_> = active.into_iter().chain(candidate.and_then(candidate_version)).collect();
        versions.extend(rolled_back.iter().rev().map(|record| self.rolled_back_version(record)));
        let mut former = Vec::new();
        for history in view.iter().flat_map(|view| view.history.iter().rev()) {
            let VersionId { component, manifest } = &history.digests;
            let story = history.story(|id| self.member_name(id));
            match versions.iter_mut().find(|version| version.has_digests(component, manifest)) {
                Some(version) => version.story = Some(story),
                None => former.push(api::FormerPluginVersion {
                    version: history.version.clone(),
                    sha256: component.clone(),
                    manifest_sha256: manifest.clone(),
                    story,
                }),
            }
        }
        let calls = self.rollouts.trials().calls(kind, name).map(|calls| calls.all()).unwrap_or_default();
        let recorded = calls.iter().map(|call| api::RecordedProbeVerdict {
            outcome: call.kind.outcome,
            code: call.kind.code.clone(),
        });
        PluginVersions {
            kind: kind.world().into(),
            name: name.into(),
            versions,
            former,
            recorded: recorded.collect(),
            rollout: view.zip(candidate).map(|(view, candidate)| self.rollout(view, candidate)),
            failed: rolled_back.last().map(|record| self.rollback(record)),
            obstacle: view.and_then(|view| view.obstacle.clone()),
            has_previous: view.is_some_and(|view| view.has_previous),
            previous_was_quarantined: view.is_some_and(|view| view.was_previous_quarantined),
            previous: view.and_then(|view| view.previous.as_ref()).map(|item| item.component.clone()),
        }
    }

    fn active_version(&self, info: &PluginInfo, digests: Option<&VersionId>) -> api::PluginVersion {
        let is_ready = info.state == PluginState::Ready;
        let state = if is_ready { PluginVersionState::Active } else { PluginVersionState::Quarantined };
        let manifest = self.plugins.active(info.kind, &info.name).map(|active| active.manifest());
        version(state, digests, Some(info), manifest.as_ref())
    }

    fn rolled_back_version(&self, record: &RollbackRecord) -> api::PluginVersion {
        let is_withdrawn = matches!(record.reason, RollbackReason::Operator | RollbackReason::Replaced);
        let state = if is_withdrawn { PluginVersionState::Withdrawn } else { PluginVersionState::Failed };
        api::PluginVersion {
            version: record.version.clone(),
            failed: Some(self.rollback(record)),
            ..version(state, Some(&record.digests), None, None)
        }
    }

    fn rollout(&self, view: &RolloutView, candidate: &CandidateView) -> api::Rollout {
        let stage = candidate.rollout.stage();
        let stats = candidate.stats;
        let limits = candidate.rollout.limits();
        let now = self.clock.now();
        let share = (stage == RolloutStage::Shadow).then_some(limits.shadow_share);
        let names = |ids: &[u64]| ids.iter().map(|id| self.member_name(*id)).collect();
        let members = view.members.as_ref().map(|members| api::RolloutMembers {
            ready: names(&members.ready),
            waiting: names(&members.waiting),
        });
        let awaited = candidate.waits_for(
            (view.kind, &view.name),
            members.as_ref().map_or(&[], |members| &members.waiting),
            now,
        );
        let (waiting, waits_for) = awaited.as_ref().map(|awaited| (awaited.code, awaited.text())).unzip();
        let (reached, goal) = awaited.and_then(|awaited| Some((awaited.reached?, awaited.goal))).unzip();
        let fraction = |permille: u16| f64::from(permille) / 1000.0;
        let differences = candidate.differences.iter().cloned().map(Box::new);
        let awaits_targets = stage == RolloutStage::Paused && candidate.rollout.awaits_targets(now, &stats);
        api::Rollout {
            stage: stage.as_str().into(),
            since: self.clock.date_of(candidate.rollout.entered_at()).0,
            sha256: candidate.digests.component.clone(),
            share: share.map(fraction),
            progress: share.map(|_| api::RolloutProgress {
                runs: candidate.rollout.progress(&stats),
                needed_runs: limits.requirements(stage).0,
                needed_millis: candidate.rollout.min_duration(candidate.decisions).0,
            }),
            remaining_millis: candidate.remaining(now).map(|time| time.0),
            has_trial: candidate.rollout.has_trial(),
            limits: Some(api::RolloutThresholds {
                mismatches: fraction(limits.max_mismatches),
                faults: fraction(limits.max_faults),
                slowdown: limits.max_slowdown,
                canary_share: 0.0,
                probation_millis: limits.probation.0,
            }),
            tests: Some(api::RolloutTests { cases: stats.test_cases, differences: stats.test_differences }),
            differences: differences.map(api::RolloutDifference::Known).collect(),
            accepted: candidate.decisions.accepts_differences(),
            uncompared: if awaits_targets { stats.awaited_targets } else { 0 },
            answers: stats.responses,
            agreed: stats.agreed,
            disagreed: stats.disagreed,
            traps: stats.traps,
            deadlines: stats.timeouts,
            faults: stats.faults,
            p99_micros: stats.p99_us,
            active_p99_micros: stats.active_p99_us,
            quiet: candidate.rollout.is_stalled(now),
            waits_for,
            goal,
            reached,
            waiting: waiting.map(str::to_owned),
            members,
        }
    }

    fn rollback(&self, record: &RollbackRecord) -> api::PluginRollback {
        let message = describe_reason(&record.reason, |id| self.member_name(id));
        let digest = signing_statement(&record.digests).digest();
        let approve = NotApproved::is_quoted_in(&message, &digest).then_some(digest);
        api::PluginRollback {
            sha256: record.digests.component.clone(),
            manifest_sha256: record.digests.manifest.clone(),
            version: record.version.clone(),
            stage: record.stage.as_str().into(),
            reason: record.reason.as_str().into(),
            message,
            approve,
            example: record.example.clone(),
            time: self.clock.date_of(record.at).0,
        }
    }

    fn member_name(&self, id: u64) -> String {
        member_name(&self.members.load(), id)
    }
}

/// Returns a member's address, or its Raft id if it has not been reached yet.
pub(crate) fn member_name(members: &[Member], id: u64) -> String {
    let known = members.iter().find(|member| member.id.is_some_and(|known| known.0 == id));
    known.map_or_else(|| id.to_string(), |member| member.address.clone())
}

/// Describes a candidate, unless it is on probation and so the active version.
fn candidate_version(candidate: &CandidateView) -> Option<api::PluginVersion> {
    let state = match candidate.rollout.stage() {
        RolloutStage::Probation => return None,
        RolloutStage::Shadow => PluginVersionState::Shadow,
        RolloutStage::Paused => PluginVersionState::Paused,
        stage if stage.is_preparing() => PluginVersionState::Preparing,
        _ => PluginVersionState::Ready,
    };
    let manifest = candidate.version.as_ref().map(PluginVersion::manifest);
    Some(version(state, Some(&candidate.digests), candidate.info().as_ref(), manifest.as_ref()))
}

/// Describes a version.
fn version(
    state: PluginVersionState,
    digests: Option<&VersionId>,
    info: Option<&PluginInfo>,
    manifest: Option<&PluginManifest>,
) -> api::PluginVersion {
    let counters = info.map(|info| &info.counters);
    let sha256 = digests.map(|item| &item.component).or(info.map(|info| &info.inspection.sha256));
    api::PluginVersion {
        state,
        version: info.map(|info| info.version.clone()),
        sha256: sha256.cloned().unwrap_or_default(),
        manifest_sha256: digests.map(|item| item.manifest.clone()),
        retry_in_seconds: info.and_then(retry_in),
        calls: counters.map(|counters| counters.calls),
        verdicts: counters.map(|counters| owned(&counters.verdicts)),
        faults: counters.map(|counters| owned(&counters.faults)),
        p50_micros: counters.map(|counters| counters.p50_us),
        p99_micros: counters.map(|counters| counters.p99_us),
        cpu_millis: counters.map(|counters| counters.cpu_ms),
        memory_bytes: counters.map(|counters| counters.memory),
        summary: info.map(|info| info.descriptor.summary.clone()),
        settings: info.map(|info| info.descriptor.settings.iter().map(Into::into).collect()),
        permissions: info.zip(manifest).map(|(info, manifest)| permissions(info, manifest)),
        signatures: None,
        story: None,
        failed: None,
    }
}

fn owned(counts: &BTreeMap<&str, u64>) -> BTreeMap<String, u64> {
    counts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
}

/// Lists what a version requests, one entry per item, so that two versions can be compared as sets.
fn permissions(info: &PluginInfo, manifest: &PluginManifest) -> Vec<api::PluginPermission> {
    use PluginPermissionValue::{Count, Millis, Text};
    let grants = &manifest.grants;
    let limits = &manifest.limits;
    let mut all = Vec::new();
    let mut add = |code: &str, value| all.push(api::PluginPermission { code: code.into(), value });
    for (code, _) in
        [("dial", grants.dial), ("wasi-sockets", grants.wasi_sockets)].iter().filter(|flag| flag.1)
    {
        add(code, None);
    }
    grants.hosts.iter().for_each(|host| add("host", Some(Text(host.to_string()))));
    for (code, values) in [("fetch", &grants.fetch), ("file", &grants.files), ("name", &grants.names)] {
        values.iter().for_each(|value| add(code, Some(Text(value.clone()))));
    }
    for key in info.descriptor.secrets() {
        let is_sealed = grants.sealed_secrets.iter().any(|sealed| sealed == key);
        add(if is_sealed { "sealed-secret" } else { "secret" }, Some(Text(key.into())));
    }
    add("memory", Some(Count(limits.memory)));
    add("traffic", Some(Count(limits.traffic)));
    add("connections", Some(Count(limits.connections.into())));
    limits.cpu.iter().for_each(|cpu| add("cpu", Some(Millis(cpu.as_secs_f64() * 1000.0))));
    all
}

/// Returns the seconds until a quarantined plugin is retried.
fn retry_in(info: &PluginInfo) -> Option<f64> {
    match info.state {
        PluginState::Ready | PluginState::Disabled => None,
        PluginState::Quarantined { retry_in } => Some(retry_in.as_secs_f64()),
    }
}
