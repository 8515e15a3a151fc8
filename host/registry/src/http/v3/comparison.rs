//! Probes the instances that a binding would cover, and counts what would change.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::probe::MAX_QUEUED_PROBES;
use arcstr::ArcStr;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use muster_api::naming::{
    BindingComparison, ComparedService, MAX_COMPARISON_MILLIS, PlannedChecks, format_address,
};
use muster_core::ServiceKey;
use muster_core::checks::check_binding::{BindingScope, BoundCheck, MAX_CHECK_BINDINGS, StoredBinding};
use muster_core::checks::health::CheckRules;
use muster_core::checks::named_check::SelectedCheck;
use muster_core::model::service::CheckerSettings;
use muster_core::naming::{CoveredInstance, ProbeReport};
use muster_core::verdicts::facts::{LIKELY_MISTAKE, changed_role};
use muster_core::verdicts::plugin::{Outcome, PluginKind, Verdict};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of concurrent probes of one host: the default of `health.max-in-flight-per-host`.
const MAX_PROBES_PER_HOST: usize = 32;

/// An instance, with its service and the position of that in the result.
type Job = (usize, ServiceKey, CoveredInstance);

/// An instance to probe, and those for which its verdict holds too if it is shareable.
type Group = (Job, Vec<Job>);

/// The groups that have yet to be probed.
#[derive(Default)]
struct ProbeQueue {
    ready: VecDeque<Group>,
    /// The number of running probes of each host, and the groups that wait for one of them to end.
    hosts: HashMap<ArcStr, (usize, Vec<Group>)>,
}

impl ProbeQueue {
    /// Groups the instances whose probes would be equal, as the scheduler does.
    fn new(check: &SelectedCheck, jobs: Vec<Job>) -> Self {
        let mut groups = BTreeMap::<_, Vec<Job>>::new();
        for job in jobs {
            let (_, key, CoveredInstance { instance, profile, .. }) = &job;
            let target = (check.port_of(instance), instance.ip.clone(), key.namespace().to_owned());
            groups.entry((target, profile.timeout, profile.fall)).or_default().push(job);
        }
        let ready = groups.into_values().filter_map(|mut jobs| Some((jobs.pop()?, jobs))).collect();
        Self { ready, ..Self::default() }
    }

    /// Returns the next group whose host has room.
    fn start(&mut self) -> Option<Group> {
        loop {
            let group = self.ready.pop_front()?;
            let ((_, _, covered), _) = &group;
            let (running, waiting) = self.hosts.entry(covered.instance.ip.clone()).or_default();
            if *running < MAX_PROBES_PER_HOST {
                *running += 1;
                return Some(group);
            }
            waiting.push(group);
        }
    }

    fn finish(&mut self, host: &str) {
        if let Some((running, waiting)) = self.hosts.get_mut(host) {
            *running -= 1;
            self.ready.extend(waiting.pop());
        }
    }
}

pub(super) async fn run(
    call: &Call<'_>,
    scope: &BindingScope,
    check: &BoundCheck,
    planned: &PlannedChecks,
    time_limit_millis: Option<u64>,
) -> Result<BindingComparison, ApiError> {
    call.app.lists.ensure_all_current()?;
    let time_limit = time_limit_millis.unwrap_or(MAX_COMPARISON_MILLIS).min(MAX_COMPARISON_MILLIS);
    let deadline = tokio::time::sleep(Duration::from_millis(time_limit));
    let current = call.app.published().check_rules();
    let row = StoredBinding::next(current.binding(scope), scope.clone(), Some(check.clone()));
    let bound = current.bindings().iter().filter(|binding| binding.stored.check.is_some()).count();
    let mut result = BindingComparison {
        exists: row.previous.is_some(),
        stored: row.previous == row.check,
        room: Some(MAX_CHECK_BINDINGS.saturating_sub(bound)),
        warnings: Vec::new(),
        services: Vec::new(),
    };
    // Only the precedence of the other bindings matters, not their checks.
    let rules = planned.bindings.iter().fold(CheckRules::clone(&current), |rules, other| {
        rules.with_binding(&other.id(), Some(StoredBinding::next(None, other.clone(), Some(check.clone()))))
    });
    let rules = Arc::new(rules.with_binding(&scope.id(), Some(row)));
    let own_checks: BTreeSet<_> = planned
        .clusters
        .iter()
        .map(|one| {
            (ServiceKey::new(&one.namespace_id, &one.group_name, &one.service_name), &*one.cluster_name)
        })
        .collect();
    let mut jobs = Vec::<Job>::new();
    let mut selected = SelectedCheck::default();
    for key in services_in(call, scope) {
        let coverage = call.app.naming.step({
            let key = key.clone();
            let rules = rules.clone();
            let scope = scope.clone();
            move |naming, _| naming.view().binding_coverage(&key, &rules, &scope)
        });
        let mut coverage = coverage.await?;
        // A step that runs inline never yields.
        tokio::task::yield_now().await;
        let has_own_check =
            |one: &mut CoveredInstance| own_checks.contains(&(key.clone(), &*one.instance.cluster));
        coverage.overridden += coverage.covered.extract_if(.., has_own_check).count();
        let covered = coverage.covered.len();
        if covered + coverage.overridden + coverage.imported == 0 {
            continue;
        }
        let mut service = ComparedService {
            namespace_id: key.namespace().to_owned(),
            group_name: key.group().to_owned(),
            service_name: key.name().to_owned(),
            covered,
            overridden: coverage.overridden,
            copied: coverage.imported,
            ..ComparedService::default()
        };
        if check.settings.checker.is_none() {
            service.recovering =
                coverage.covered.iter().filter(|one| one.can_recover && one.instance.ephemeral).count();
        } else {
            service.not_probed = covered;
            jobs.extend(coverage.covered.into_iter().map(|one| (result.services.len(), key.clone(), one)));
        }
        selected = coverage.check.unwrap_or(selected);
        result.services.push(service);
    }
    tokio::select! {
        () = deadline => {}
        () = probe_all(call, &selected, jobs, &mut result), if time_limit > 0 => {}
    }
    Ok(result)
}

fn services_in(call: &Call<'_>, scope: &BindingScope) -> Vec<ServiceKey> {
    let clusters = scope.clusters();
    let mut keys = Vec::new();
    for namespace in call.app.published().namespaces().iter().filter(|id| clusters.namespace.matches(id)) {
        let all = call.app.published().index(namespace).with_instances;
        keys.extend(all.iter().filter(|key| clusters.covers_service(key)).cloned());
    }
    keys
}

async fn probe_all(call: &Call<'_>, check: &SelectedCheck, jobs: Vec<Job>, result: &mut BindingComparison) {
    if jobs.is_empty() {
        return;
    }
    let checker = Arc::new(check.settings.checker.clone());
    if let Some(plugin) = call.app.plugins.active(PluginKind::HealthCheck, &checker.kind) {
        // The probes would time out meanwhile. They report a failure to compile.
        let _ = plugin.compile().await;
    }
    let mut queue = ProbeQueue::new(check, jobs);
    let mut running = FuturesUnordered::new();
    loop {
        while running.len() < MAX_QUEUED_PROBES
            && let Some(group) = queue.start()
        {
            let checker = checker.clone();
            running.push(async move { (probe(call, check, checker, &group.0).await, group) }.boxed());
        }
        let Some((report, (job, mut shared_targets))) = running.next().await else { return };
        queue.finish(&job.2.instance.ip);
        let Some(ProbeReport { verdict, is_shareable, .. }) = report else { continue };
        if !is_shareable {
            queue.ready.extend(shared_targets.drain(..).map(|other| (other, Vec::new())));
        }
        for (position, _, covered) in shared_targets.iter().chain([&job]) {
            count(&mut result.services[*position], check, covered, &verdict);
        }
        // One example is enough, since all instances run the same check.
        if result.warnings.is_empty() {
            let mistake = verdict.facts.into_iter().find(|(name, _)| name == LIKELY_MISTAKE);
            result.warnings.extend(mistake.map(|(_, message)| message));
        }
    }
}

/// Returns `None` if the node is shutting down.
async fn probe(
    call: &Call<'_>,
    check: &SelectedCheck,
    checker: Arc<CheckerSettings>,
    (_, key, CoveredInstance { instance, profile, .. }): &Job,
) -> Option<ProbeReport> {
    let target = Arc::new(check.target(key, instance));
    let report = call.app.prober.run_queued(target.clone(), checker.clone(), profile.timeout).await?;
    // The check itself would tolerate one failure, such as the slow first response of a JVM.
    if report.verdict.outcome == Outcome::Failed && profile.fall > 1 {
        return call.app.prober.run_queued(target, checker, profile.timeout).await;
    }
    Some(report)
}

fn count(service: &mut ComparedService, check: &SelectedCheck, covered: &CoveredInstance, verdict: &Verdict) {
    let describe = || {
        let address = format_address(&covered.instance.ip, check.port_of(&covered.instance));
        let Verdict { code, message, .. } = verdict;
        if message.is_empty() {
            format!("{address}: {code}")
        } else {
            format!("{address}: {code} ({message})")
        }
    };
    service.not_probed -= 1;
    let fact =
        |name: &str| verdict.facts.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let new_role = covered.role.as_deref().and_then(|role| changed_role(role, fact));
    service.changing_role += usize::from(covered.is_served && new_role.is_some());
    match verdict.outcome {
        Outcome::Passed | Outcome::Warning => {
            service.passing += 1;
            service.recovering += usize::from(covered.can_recover);
        }
        Outcome::Failed | Outcome::FailedNow if covered.is_served => {
            service.failing += 1;
            service.example = Some(describe());
        }
        Outcome::Failed | Outcome::FailedNow => {}
        Outcome::Inconclusive => {
            service.inconclusive += 1;
            service.example.get_or_insert_with(describe);
        }
    }
}
