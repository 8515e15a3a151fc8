//! Status of plugin versions as JSON, for the HTTP API and for other members.

use crate::RolloutHandle;
use crate::history::{VersionHistory, describe_reason};
use crate::status::{CandidateView, MembersView, RollbackRecord, RolloutView};
use crate::version_store::signing_statement;
use arc_swap::ArcSwap;
use muster_base::clock::Clock;
use muster_base::member::Member;
use muster_cluster::RequestKind;
use muster_core::plugin::{PluginKind, SettingKind, SettingSpec};
use muster_core::rollout::{PluginDigests, RollbackReason, RolloutStage};
use muster_wasm::{PluginHost, PluginInfo, PluginManifest, PluginState, PluginVersion};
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

    /// Returns the fields that describe the versions and the rollout of one plugin.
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
                let manifest = self.plugins.active(info.kind, &info.name).map(|active| active.manifest());
                version(state, view.and_then(|view| view.active.as_ref()), Some(info), manifest.as_ref())
            })
            .into_iter()
            .collect();
        if let Some(candidate) = candidate.filter(|item| item.rollout.stage() != RolloutStage::Probation) {
            let state = match candidate.rollout.stage() {
                stage @ (RolloutStage::Shadow | RolloutStage::Canary | RolloutStage::Paused) => {
                    stage.as_str()
                }
                stage if stage.is_preparing() => "preparing",
                _ => "ready",
            };
            let manifest = candidate.version.as_ref().map(PluginVersion::manifest);
            versions.push(version(
                state,
                Some(&candidate.digests),
                candidate.info().as_ref(),
                manifest.as_ref(),
            ));
        }
        let rolled_back = view.map(|view| view.rolled_back.as_slice()).unwrap_or_default();
        for record in rolled_back.iter().rev() {
            let is_withdrawn = matches!(record.reason, RollbackReason::Operator | RollbackReason::Replaced);
            let state = if is_withdrawn { "withdrawn" } else { "failed" };
            let mut item = version(state, Some(&record.digests), None, None);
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
        let members = view.and_then(|view| view.members.as_ref()).map(|members| self.member_names(members));
        let samples = info
            .filter(|info| info.kind == PluginKind::HealthCheck)
            .and_then(|info| self.rollouts.trials().samples(&info.name));
        let samples = samples.map(|samples| samples.all()).unwrap_or_default();
        let recorded = samples.iter().map(|sample| json!({ "outcome": sample.outcome, "code": sample.code }));
        let fields = json!({
            "recorded": recorded.collect::<Vec<_>>(),
            "versions": versions,
            "former": past_versions,
            "rollout": view.zip(candidate).map(|(view, candidate)| self.rollout_json(view, candidate, members.as_ref())),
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
        view: &RolloutView,
        candidate: &CandidateView,
        members: Option<&MemberReadiness>,
    ) -> Value {
        let (stage, stats) = (candidate.rollout.stage(), candidate.stats);
        let (limits, now) = (candidate.rollout.limits(), self.clock.now());
        let share = match stage {
            RolloutStage::Shadow => Some(limits.shadow_share),
            RolloutStage::Canary => Some(limits.canary_share),
            _ => None,
        };
        let (runs, time) =
            (limits.requirements(stage).0, candidate.rollout.min_duration(candidate.decisions));
        let progress =
            share.map(|_| json!({ "runs": candidate.rollout.progress(&stats), "neededRuns": runs, "neededMillis": time }));
        let (waiting, waits_for) = candidate
            .waits_for((view.kind, &view.name), members.map_or(&[], |members| &members.waiting), now)
            .unzip();
        let fraction = |permille: u16| f64::from(permille) / 1000.0;
        json!({
            "stage": stage.as_str(),
            "since": self.clock.date_of(candidate.rollout.entered_at()),
            "sha256": candidate.digests.component,
            "share": share.map(fraction),
            "progress": progress,
            "remainingMillis": candidate.remaining(now),
            "hasTrial": candidate.rollout.has_trial(),
            "limits": {
                "mismatches": fraction(limits.max_mismatches),
                "faults": fraction(limits.max_faults),
                "slowdown": limits.max_slowdown,
                "canaryShare": fraction(limits.canary_share),
                "probationMillis": limits.probation,
            },
            "tests": { "cases": stats.test_cases, "differences": stats.test_differences },
            "differences": candidate.differences,
            "accepted": candidate.decisions.accepts_differences(),
            "answers": stats.responses,
            "agreed": stats.agreed,
            "disagreed": stats.disagreed,
            "traps": stats.traps,
            "deadlines": stats.timeouts,
            "faults": stats.faults,
            "p99Micros": stats.p99_us,
            "activeP99Micros": stats.active_p99_us,
            "quiet": candidate.rollout.is_stalled(now),
            "waitsFor": waits_for,
            "waiting": waiting,
            "members": members.map(|members| json!({ "ready": members.ready, "waiting": members.waiting })),
        })
    }

    fn failure_json(&self, record: &RollbackRecord) -> Value {
        let message = describe_reason(&record.reason, |id| self.member_name(id));
        // Another member's reason arrives as text.
        let approve =
            Some(signing_statement(&record.digests).digest()).filter(|digest| message.contains(digest));
        json!({
            "sha256": record.digests.component,
            "manifestSha256": record.digests.manifest,
            "version": record.version,
            "stage": record.stage.as_str(),
            "reason": record.reason.as_str(),
            "message": message,
            "approve": approve,
            "example": record.example,
            "time": self.clock.date_of(record.at),
        })
    }

    /// Returns the rollout history of a version.
    fn history_json(&self, history: &VersionHistory) -> Value {
        history.to_json(|id| self.member_name(id))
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

/// Describes a version.
fn version(
    state: &str,
    digests: Option<&PluginDigests>,
    info: Option<&PluginInfo>,
    manifest: Option<&PluginManifest>,
) -> Value {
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
        "summary": info.map(|info| &info.descriptor.summary),
        "settings": info.map(|info| info.descriptor.settings.iter().map(setting_json).collect::<Vec<_>>()),
        "permissions": info.zip(manifest).map(|(info, manifest)| permissions(info, manifest)),
    })
}

/// Lists what a version requests, one entry per item, so that two versions can be compared as sets.
fn permissions(info: &PluginInfo, manifest: &PluginManifest) -> Vec<Value> {
    let (grants, limits) = (&manifest.grants, &manifest.limits);
    let mut all = Vec::new();
    let mut add = |code: &str, value: Value| all.push(json!({ "code": code, "value": value }));
    for (code, _) in
        [("dial", grants.dial), ("wasi-sockets", grants.wasi_sockets)].iter().filter(|flag| flag.1)
    {
        add(code, Value::Null);
    }
    grants.hosts.iter().for_each(|host| add("host", host.to_string().into()));
    for (code, values) in [("fetch", &grants.fetch), ("file", &grants.files), ("name", &grants.names)] {
        values.iter().for_each(|value| add(code, value.as_str().into()));
    }
    for key in info.descriptor.secrets() {
        let is_sealed = grants.sealed_secrets.iter().any(|sealed| sealed == key);
        add(if is_sealed { "sealed-secret" } else { "secret" }, key.into());
    }
    add("memory", limits.memory.into());
    add("traffic", limits.traffic.into());
    add("connections", limits.connections.into());
    limits.cpu.iter().for_each(|cpu| add("cpu", (cpu.as_secs_f64() * 1000.0).into()));
    all
}

/// Describes one setting of a plugin.
pub fn setting_json(spec: &SettingSpec) -> Value {
    let kind = match &spec.kind {
        SettingKind::Text => json!("text"),
        SettingKind::Integer(low, high) => json!({ "integer": { "from": low, "to": high } }),
        SettingKind::Boolean => json!("boolean"),
        SettingKind::Choice(choices) => json!({ "choice": choices }),
        SettingKind::Secret => json!("secret"),
    };
    json!({
        "key": spec.key,
        "kind": kind,
        "required": spec.required,
        "default": spec.default,
        "summary": spec.summary,
    })
}

/// Returns the seconds until a quarantined plugin is retried.
pub fn retry_in(info: &PluginInfo) -> Option<f64> {
    match info.state {
        PluginState::Ready | PluginState::Disabled => None,
        PluginState::Quarantined { retry_in } => Some(retry_in.as_secs_f64()),
    }
}
