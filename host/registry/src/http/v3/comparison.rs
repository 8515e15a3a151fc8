//! Probes the instances that a binding would cover, and counts what would change.

use crate::http::call::Call;
use crate::http::error::ApiError;
use futures_util::{FutureExt, StreamExt, stream};
use muster_api::naming::{
    BindingComparison, ComparedService, MAX_COMPARISON_MILLIS, PlannedChecks, format_address,
};
use muster_core::ServiceKey;
use muster_core::check_binding::{BindingScope, BoundCheck, MAX_CHECK_BINDINGS, StoredBinding};
use muster_core::facts::LIKELY_MISTAKE;
use muster_core::health::CheckRules;
use muster_core::named_check::SelectedCheck;
use muster_core::naming::CoveredInstance;
use muster_core::plugin::{Outcome, PluginKind, Verdict};
use muster_core::service::CheckerSettings;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Number of concurrent probes.
/// It is the default of `health.max-in-flight-per-host`, as all may go to one host.
const CONCURRENCY: usize = 32;

/// An instance, with its service and the position of that in the result.
type Job = (usize, ServiceKey, CoveredInstance);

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
            move |naming, _| naming.binding_coverage(&key, &rules, &scope)
        });
        let mut coverage = coverage.await?;
        // A step that runs inline never yields.
        tokio::task::yield_now().await;
        let has_own_check =
            |one: &mut CoveredInstance| own_checks.contains(&(key.clone(), &*one.instance.cluster));
        coverage.overridden += coverage.covered.extract_if(.., has_own_check).count();
        let covered = coverage.covered.len();
        if covered + coverage.overridden + coverage.copied == 0 {
            continue;
        }
        let mut service = ComparedService {
            namespace_id: key.namespace().to_owned(),
            group_name: key.group().to_owned(),
            service_name: key.name().to_owned(),
            covered,
            overridden: coverage.overridden,
            copied: coverage.copied,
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
    let probes = stream::iter(jobs).map(|job| probe(call, check, checker.clone(), job).boxed());
    let mut verdicts = probes.buffer_unordered(CONCURRENCY).boxed();
    while let Some(probed) = verdicts.next().await {
        if let Some(((position, _, covered), verdict)) = probed {
            count(&mut result.services[position], check, &covered, &verdict);
            // One example is enough, since all instances run the same check.
            if result.warnings.is_empty() {
                let mistake = verdict.facts.into_iter().find(|(name, _)| name == LIKELY_MISTAKE);
                result.warnings.extend(mistake.map(|(_, message)| message));
            }
        }
    }
}

/// Returns `None` if the node is too busy to probe.
async fn probe(
    call: &Call<'_>,
    check: &SelectedCheck,
    checker: Arc<CheckerSettings>,
    job: Job,
) -> Option<(Job, Verdict)> {
    let (_, key, CoveredInstance { instance, profile, .. }) = &job;
    let target = Arc::new(check.target(key, instance));
    let mut verdict = call.app.prober.run(target.clone(), checker.clone(), profile.timeout).await?.verdict;
    // The check itself would tolerate one failure, such as the slow first response of a JVM.
    if verdict.outcome == Outcome::Failed && profile.fall > 1 {
        verdict = call.app.prober.run(target, checker, profile.timeout).await?.verdict;
    }
    Some((job, verdict))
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
