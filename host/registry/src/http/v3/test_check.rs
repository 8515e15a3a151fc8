//! `/v3/admin/muster/services/test-check`: runs a checker once against a registered instance, without saving it.
//!
//! The checker is parsed as if it were saved, and probed like any other, so it can do nothing that saving it could
//! not.

use super::V3;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::checker::{self, CheckerError};
use crate::http::ops::{instance, service};
use crate::http::router::{HttpResult, POST, Table};
use crate::http::{forms, reply};
use muster_core::plugin::SettingError;
use muster_core::service::ClusterSettings;
use muster_protocols::async_handler;
use serde_json::{Map, Value, json};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    table.write(V3, POST, "/v3/admin/muster/services/test-check", async_handler!(test));
}

async fn test(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let snapshot = service::found(call.app, &key)?;
    let instance = instance::find(call, &key)?;
    let stored = snapshot.metadata.as_ref().and_then(|stored| stored.clusters.get(&*instance.cluster));
    let use_instance_port = call.params.flag("useInstancePort4Check", call.bool_syntax())?.unwrap_or(true);
    let check_port =
        if use_instance_port { instance.port } else { call.params.required_number("checkPort")? };
    let text = call.params.required("healthChecker")?;
    let checker = match checker::parse(call, text, stored.map(|stored| &stored.checker)).await {
        Ok(checker) if checker.is_none() => return invalid(&[whole("the type NONE checks nothing")]),
        Ok(checker) => checker,
        Err(CheckerError::Settings { problems, .. }) => return invalid(&problems),
        Err(CheckerError::Other(error)) if error.status() == http::StatusCode::BAD_REQUEST => {
            return invalid(&[whole(&error.text())]);
        }
        Err(CheckerError::Other(error)) => return Err(error),
    };
    let settings = ClusterSettings { check_port, use_instance_port, checker, ..ClusterSettings::default() };
    let probe = call.app.naming.step(move |naming, _| naming.unsaved_probe(&key, &instance, settings));
    let (target, checker, timeout) = probe.await?;
    let port = target.port;
    let report = call.app.prober.run(Arc::new(target), checker, timeout).await;
    let report =
        report.ok_or_else(|| ApiError::unavailable(&"too many checks are being tested, try again later"))?;
    let verdict = report.verdict;
    let facts: Map<String, Value> =
        verdict.facts.into_iter().map(|(key, value)| (key, value.into())).collect();
    let result = json!({
        "outcome": verdict.outcome.as_str(),
        "code": verdict.code,
        "message": verdict.message,
        "facts": facts,
        "durationMillis": report.duration,
        "port": port,
        "member": call.app.members.address(),
    });
    reply::data(&json!({ "errors": [], "result": result }))
}

/// Returns an error that concerns no single setting.
fn whole(message: &str) -> SettingError {
    SettingError { key: String::new(), message: message.to_owned() }
}

fn invalid(problems: &[SettingError]) -> HttpResult {
    let errors: Vec<_> =
        problems.iter().map(|problem| json!({ "key": problem.key, "message": problem.message })).collect();
    reply::data(&json!({ "errors": errors, "result": null }))
}
