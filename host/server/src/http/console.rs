//! The console routes that clients and tools use for health and version checks.

use super::core::{self, Core};
use http::StatusCode;
use muster_protocols::http::Call;
use muster_protocols::http::error::Dialect;
use muster_protocols::http::reply;
use muster_protocols::http::router::{Family, GET, Gate, Outcome, Routes, Run, Version};
use serde_json::json;

const V1: Family = Family::new(Version::V1, Dialect::Rest).behind(Gate::Console, "/v3/admin/core");
const V2: Family = Family::new(Version::V2, Dialect::Envelope).behind(Gate::Console, "/v3/admin/core");
const V3: Family = Family::new(Version::V3, Dialect::Envelope);
const OPEN: Family = Family::new(Version::V1, Dialect::Rest);

pub(super) fn routes(table: &mut Routes<'_, Core>) {
    let text = V1.saying(Dialect::Text);
    table.open(text, GET, "/v1/console/health/liveness", Run::Now(|_| Ok(reply::text(StatusCode::OK, "OK"))));
    table.open(text, GET, "/v1/console/health/readiness", Run::Now(readiness));
    table.open(V1, GET, "/v1/console/server/state", Run::Now(|call| reply::json(&core::state(call))));
    for (family, version) in [(V2, "v2"), (V3, "v3")] {
        let path = |probe: &str| format!("/{version}/console/health/{probe}");
        table.open(family, GET, path("liveness"), Run::Now(|_| Ok(reply::data_ok())));
        table.open(family, GET, path("readiness"), Run::Now(core::readiness));
    }
    table.open(V3, GET, "/v3/console/server/state", Run::Now(|call| reply::json(&core::state(call))));
    for path in ["/actuator/health", "/actuator/health/readiness"] {
        table.open(OPEN, GET, path, Run::Now(|call| health(call.app.status.unready().is_none())));
    }
    table.open(OPEN, GET, "/actuator/health/liveness", Run::Now(|_| health(true)));
}

fn readiness(call: &Call<'_, Core>) -> Outcome {
    Ok(match call.app.status.unready() {
        None => reply::text(StatusCode::OK, "OK"),
        Some(why) => reply::text(StatusCode::INTERNAL_SERVER_ERROR, why),
    })
}

/// Responds like Spring Boot's health endpoint.
fn health(is_up: bool) -> Outcome {
    let (status, word) =
        if is_up { (StatusCode::OK, "UP") } else { (StatusCode::SERVICE_UNAVAILABLE, "DOWN") };
    reply::json_with(status, &json!({ "status": word }))
}
