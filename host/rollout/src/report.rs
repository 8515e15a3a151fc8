//! Status of plugin versions as JSON, for the HTTP API and for other members.

use crate::RolloutHandle;
use crate::history::{VersionHistory, describe_reason};
use crate::status::{CandidateView, MembersView, RollbackRecord, RolloutView};
use arc_swap::ArcSwap;
use muster_base::clock::Clock;
use muster_base::member::Member;
use muster_cluster::RequestKind;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, RolloutStage};
use muster_wasm::{PluginHost, PluginInfo, PluginState};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// Request for the status of plugin versions. Supported by all releases.
pub const PLUGIN_VERSIONS: RequestKind = RequestKind { name: "versions", supported_by_all: true };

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

    /// Returns the `versions`, `rollout`, `failed`, `hasPrevious` and `previous` fields of one plugin.
    pub fn plugin_status(&self, info: &PluginInfo) -> Map<String, Value> {
        self.status_fields(Some(info), find_view(&self.rollouts.views(), info.kind, &info.name))
    }

    /// Returns the status of all plugins, or of those called `name`, including ones that were never
    /// activated.
    pub fn versions(&self, name: Option<&str>) -> Vec<Value> {
        let (views, infos) = (self.rollouts.views(), self.plugins.list());
        let is_requested = |item: &str| name.is_none_or(|requested| requested == item);
        let mut all = Vec::new();
        for info in infos.iter().filter(|info| is_requested(&info.name)) {
            let view = find_view(&views, info.kind, &info.name);
            all.push(entry(info.kind, &info.name, self.status_fields(Some(info), view)));
        }
        let is_loaded =
            |view: &&RolloutView| infos.iter().any(|info| info.kind == view.kind && info.name == view.name);
        for view in views.iter().filter(|view| is_requested(&view.name) && !is_loaded(view)) {
            all.push(entry(view.kind, &view.name, self.status_fields(None, Some(view))));
        }
        all
    }

    fn status_fields(&self, info: Option<&PluginInfo>, view: Option<&RolloutView>) -> Map<String, Value> {
        let candidate = view.and_then(|view| view.candidate.as_ref());
        let mut versions: Vec<Value> = info
            .map(|info| {
                let state = if info.state == PluginState::Ready { "active" } else { "quarantined" };
                version(state, view.and_then(|view| view.active.as_ref()), Some(info))
            })
            .into_iter()
            .collect();
        if let Some(candidate) = candidate.filter(|item| item.rollout.stage() != RolloutStage::Probation) {
            let state = match candidate.rollout.stage() {
                RolloutStage::Shadow => "shadow",
                RolloutStage::Canary { .. } => "canary",
                _ => "ready",
            };
            versions.push(version(state, Some(&candidate.digests), candidate.info().as_ref()));
        }
        let rolled_back = view.map(|view| view.rolled_back.as_slice()).unwrap_or_default();
        for record in rolled_back.iter().rev() {
            let mut item = version("failed", Some(&record.digests), None);
            (item["version"], item["failed"]) = (record.version.clone().into(), self.failure_json(record));
            versions.push(item);
        }
        let mut past_versions = Vec::new();
        for history in view.iter().flat_map(|view| view.history.iter().rev()) {
            let matches = |item: &&mut Value| {
                item["sha256"] == *history.digests.component
                    && item["manifestSha256"] == *history.digests.manifest
            };
            match versions.iter_mut().find(matches) {
                Some(item) => item["story"] = self.history_json(history),
                None => past_versions.push(self.past_version_json(history)),
            }
        }
        let name = view.map(|view| view.name.as_str()).unwrap_or_default();
        let members = view.and_then(|view| view.members.as_ref()).map(|members| self.member_names(members));
        let fields = json!({
            "versions": versions,
            "former": past_versions,
            "rollout": candidate.map(|candidate| self.rollout_json(name, candidate, members.as_ref())),
            "failed": rolled_back.last().map(|record| self.failure_json(record)),
            "hasPrevious": view.is_some_and(|view| view.has_previous),
            "previous": view.and_then(|view| view.previous.as_ref()).map(|item| &item.component),
        });
        match fields {
            Value::Object(fields) => fields,
            _ => Map::new(),
        }
    }

    fn rollout_json(
        &self,
        name: &str,
        candidate: &CandidateView,
        members: Option<&MemberReadiness>,
    ) -> Value {
        let (stage, stats) = (candidate.rollout.stage(), candidate.current_stats());
        let share = match stage {
            RolloutStage::Shadow => Some(candidate.rollout.limits().shadow_share),
            RolloutStage::Canary { share } => Some(share),
            _ => None,
        };
        json!({
            "stage": stage.as_str(),
            "since": self.clock.date_of(candidate.rollout.entered_at()),
            "sha256": candidate.digests.component,
            "share": share.map(|share| f64::from(share) / 1000.0),
            "answers": stats.responses,
            "agreed": stats.agreed,
            "disagreed": stats.disagreed,
            "traps": stats.traps,
            "deadlines": stats.timeouts,
            "faults": stats.faults,
            "p99Micros": stats.p99_us,
            "activeP99Micros": stats.active_p99_us,
            "quiet": candidate.rollout.is_stalled(),
            "waitsFor": candidate.waits_for(name, members.map(|members| &*members.waiting)),
            "members": members.map(|members| json!({ "ready": members.ready, "waiting": members.waiting })),
        })
    }

    fn failure_json(&self, record: &RollbackRecord) -> Value {
        json!({
            "sha256": record.digests.component,
            "manifestSha256": record.digests.manifest,
            "version": record.version,
            "stage": record.stage.as_str(),
            "reason": record.reason.as_str(),
            "message": describe_reason(&record.reason, |id| self.member_name(id)),
            "example": record.example,
            "time": self.clock.date_of(record.at),
        })
    }

    /// Returns the rollout history of a version.
    fn history_json(&self, history: &VersionHistory) -> Value {
        let lines = history.lines(|id| self.member_name(id));
        lines.map(|(at, text)| json!({ "time": at, "text": text })).collect()
    }

    /// Describes a version that is not active, not a candidate, and was not rolled back since startup.
    fn past_version_json(&self, history: &VersionHistory) -> Value {
        json!({
            "version": history.version,
            "sha256": history.digests.component,
            "manifestSha256": history.digests.manifest,
            "story": self.history_json(history),
        })
    }

    /// Returns a member's address, or its Raft id if it has not been reached yet.
    fn member_name(&self, id: u64) -> String {
        let list = self.members.load();
        let known = list.iter().find(|member| member.id.is_some_and(|known| known.0 == id));
        known.map_or_else(|| id.to_string(), |member| member.address.clone())
    }

    fn member_names(&self, members: &MembersView) -> MemberReadiness {
        let names = |ids: &[u64]| ids.iter().map(|id| self.member_name(*id)).collect();
        MemberReadiness { ready: names(&members.ready), waiting: names(&members.waiting) }
    }
}

/// The members on which a candidate is ready, and those it is waiting for.
struct MemberReadiness {
    ready: Vec<String>,
    waiting: Vec<String>,
}

fn entry(kind: PluginKind, name: &str, mut fields: Map<String, Value>) -> Value {
    fields.insert("kind".into(), kind.world().into());
    fields.insert("name".into(), name.into());
    fields.into()
}

fn find_view<'a>(views: &'a [RolloutView], kind: PluginKind, name: &str) -> Option<&'a RolloutView> {
    views.iter().find(|view| view.kind == kind && view.name == name)
}

/// Describes a version. `state` is ready, shadow, canary, active, quarantined or failed.
fn version(state: &str, digests: Option<&PluginDigests>, info: Option<&PluginInfo>) -> Value {
    let counters = info.map(|info| &info.counters);
    json!({
        "state": state,
        "version": info.map(|info| &info.version),
        "sha256": digests.map(|item| &item.component).or(info.map(|info| &info.inspection.sha256)),
        "manifestSha256": digests.map(|item| &item.manifest),
        "retryInSeconds": info.and_then(retry_in),
        "calls": counters.map(|counters| counters.calls),
        "verdicts": counters.map(|counters| &counters.verdicts),
        "faults": counters.map(|counters| &counters.faults),
        "p50Micros": counters.map(|counters| counters.p50_us),
        "p99Micros": counters.map(|counters| counters.p99_us),
        "cpuMillis": counters.map(|counters| counters.cpu_ms),
        "memoryBytes": counters.map(|counters| counters.memory),
    })
}

/// Returns the seconds until a quarantined plugin is retried.
pub fn retry_in(info: &PluginInfo) -> Option<f64> {
    match info.state {
        PluginState::Ready | PluginState::Disabled => None,
        PluginState::Quarantined { retry_in } => Some(retry_in.as_secs_f64()),
    }
}
