//! `/v3/admin/muster/services/test-check`: runs a checker once against a registered instance,
//! without saving it.
//!
//! The checker is parsed as if it were saved, and probed like any other, so it can do nothing that saving
//! it could not.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::forms;
use crate::http::ops::checker::{self, CheckerError};
use crate::http::ops::{catch_up, instance, service};
use crate::http::router::Table;
use futures_util::future::{OptionFuture, join};
use muster_api::views::{CheckFaultResult, CheckTest, CheckTestError, CheckTestResult, TestCheck};
use muster_core::ServiceKey;
use muster_core::model::instance::Instance;
use muster_core::model::service::ClusterSettings;
use muster_core::verdicts::plugin::{Outcome, PluginKind, SettingError};
use muster_protocols::http::V3;
use muster_protocols::route;
use muster_wasm::{CheckCall, FaultVerdict, resolve_target};
use std::sync::Arc;
use std::time::Duration;

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, untyped TestCheck => async test);
}

async fn test(call: &Call<'_>) -> Result<CheckTest, ApiError> {
    let key = forms::service(call)?;
    catch_up::with_instance(call, &key).await?;
    let snapshot = service::found(call.app, &key)?;
    let instance = instance::find(call, &key)?;
    let stored = snapshot.metadata.as_ref().and_then(|stored| stored.clusters.get(&*instance.cluster));
    let use_instance_port = call.params.flag("useInstancePort4Check", call.bool_syntax())?.unwrap_or(true);
    let check_port =
        if use_instance_port { instance.port } else { call.params.required_number("checkPort")? };
    let text = call.params.required("healthChecker")?;
    let (checker, warnings) = match checker::parse(call, text, stored.map(|stored| &stored.checker)).await {
        Ok((checker, _)) if checker.is_none() => {
            return Ok(invalid(&[whole("the type NONE checks nothing")]));
        }
        Ok(parsed) => parsed,
        Err(CheckerError::Settings { problems, .. }) => return Ok(invalid(&problems)),
        Err(CheckerError::Other(error)) if error.status() == http::StatusCode::BAD_REQUEST => {
            return Ok(invalid(&[whole(&error.text())]));
        }
        Err(CheckerError::Other(error)) => return Err(error),
    };
    let settings = ClusterSettings {
        check_port,
        use_instance_port,
        checker,
        metadata: service::cluster_metadata(call)?,
    };
    let faults = match call.params.flag("faults", call.bool_syntax())? {
        Some(true) => {
            simulate_faults(call, key.clone(), Instance::clone(&instance), settings.clone()).await?
        }
        _ => None,
    };
    if call.params.flag("compare", call.bool_syntax())? != Some(true) {
        let result = Some(run(call, &key, &instance, settings).await?);
        return Ok(CheckTest { errors: Vec::new(), warnings, result, current: None, changes: None, faults });
    }
    let check = call.app.published().check_rules().select(&key, &instance, snapshot.metadata.as_deref());
    let is_checked = crate::http::survey::summary::is_probed(&snapshot, &check);
    let port = check.port_of(&instance);
    let current = check.settings.with_port(Some(port));
    let current = OptionFuture::from(is_checked.then(|| run(call, &key, &instance, current)));
    let (result, current) = join(run(call, &key, &instance, settings), current).await;
    let result = result?;
    let current = current.transpose()?;
    // Two probes without a verdict do not agree.
    let is_inconclusive = result.outcome.0 == Outcome::Inconclusive.as_str();
    let changes = current.as_ref().is_none_or(|current| {
        is_inconclusive
            || current.outcome.0 != result.outcome.0
            || check.facts.metadata.iter().any(|name| current.facts.get(name) != result.facts.get(name))
    });
    Ok(CheckTest {
        errors: Vec::new(),
        warnings,
        result: Some(result),
        current,
        changes: Some(changes),
        faults,
    })
}

async fn run(
    call: &Call<'_>,
    key: &ServiceKey,
    instance: &Instance,
    settings: ClusterSettings,
) -> Result<CheckTestResult, ApiError> {
    if let Some(plugin) = call.app.plugins.active(PluginKind::HealthCheck, &settings.checker.kind) {
        // The probe would time out meanwhile. It reports a failure to compile.
        let _ = plugin.compile().await;
    }
    let key = key.clone();
    let instance = instance.clone();
    let probe = call.app.naming.step(move |naming, _| naming.view().unsaved_probe(&key, &instance, settings));
    let (target, checker, timeout) = probe.await?;
    let port = target.port;
    let report = call.app.prober.run(Arc::new(target), checker, timeout).await;
    let report = report.ok_or_else(busy)?;
    let verdict = report.verdict;
    Ok(CheckTestResult {
        outcome: verdict.outcome.into(),
        code: verdict.code,
        message: verdict.message,
        facts: verdict.facts.into_iter().collect(),
        duration_millis: report.duration.0,
        port,
        member: call.app.members.address(),
    })
}

/// Returns `None` if the instance cannot be probed, which the result of the real probe explains.
async fn simulate_faults(
    call: &Call<'_>,
    key: ServiceKey,
    instance: Instance,
    settings: ClusterSettings,
) -> Result<Option<Vec<CheckFaultResult>>, ApiError> {
    let probe = call.app.naming.step(move |naming, _| naming.view().unsaved_probe(&key, &instance, settings));
    let (target, checker, timeout) = probe.await?;
    let timeout = Duration::from_millis(timeout.0);
    let (context, permit) = call.app.prober.reserve().ok_or_else(busy)?;
    // The calls outlive a caller that goes away, so their task holds the permit.
    let task = call.app.plugins.guest_runtime().spawn(async move {
        let _permit = permit;
        let version = context.plugins.active(PluginKind::HealthCheck, &checker.kind)?;
        let settings = context.secrets.resolve_granted(&version.descriptor(), &checker.settings).ok()?;
        let addresses =
            resolve_target(&target.address, target.port, timeout, Some(&context.targets)).await.ok()?;
        let check = CheckCall::new(Arc::new(target), addresses, Arc::new(settings), timeout);
        let real = version.check_recorded(check.clone(), None, 0).await;
        let steps = real.map(|(_, recording)| recording.into_steps()).unwrap_or_default();
        Some(version.simulate_faults(check, steps).await)
    });
    let rows = task.await.map_err(|error| ApiError::internal(&error))?;
    let rows = rows.transpose().map_err(|error| ApiError::unavailable(&error))?;
    Ok(rows.map(|rows| rows.into_iter().map(fault_view).collect()))
}

fn fault_view(row: FaultVerdict) -> CheckFaultResult {
    let fault = row.name();
    let FaultVerdict { case, verdict, .. } = row;
    CheckFaultResult {
        fault,
        description: case.title(),
        step: case.step.map(|step| step.name),
        outcome: verdict.outcome.into(),
        code: verdict.code,
        message: verdict.message,
    }
}

fn busy() -> ApiError {
    ApiError::unavailable(&"too many checks are being tested, try again later")
}

/// Returns an error that concerns no single setting.
fn whole(message: &str) -> SettingError {
    SettingError { key: String::new(), message: message.to_owned() }
}

fn invalid(problems: &[SettingError]) -> CheckTest {
    let errors =
        problems.iter().cloned().map(|SettingError { key, message }| CheckTestError { key, message });
    CheckTest {
        errors: errors.collect(),
        warnings: Vec::new(),
        result: None,
        current: None,
        changes: None,
        faults: None,
    }
}
