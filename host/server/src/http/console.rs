//! The console routes that clients and tools use for health and version checks.

use super::core::{self, CoreApi};
use http::StatusCode;
use muster_protocols::fast_path_handler;
use muster_protocols::http::error::ErrorFormat;
use muster_protocols::http::reply;
use muster_protocols::http::router::{
    ApiVersion, CompatSwitch, GET, HttpResult, HttpRoutes, RouteFamily, RouteHandler,
};
use muster_protocols::http::{HttpCall, V3};
use serde_json::json;

const V1: RouteFamily =
    RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest).with_switch(CompatSwitch::Console, "/v3/admin/core");
const V2: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Console, "/v3/admin/core");
const OPEN: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest);

pub(super) fn routes(table: &mut HttpRoutes<'_, CoreApi>) {
    let text = V1.with_error_format(ErrorFormat::Text);
    table.public(
        text,
        GET,
        "/v1/console/health/liveness",
        RouteHandler::Immediate(|_| Ok(reply::text(StatusCode::OK, "OK"))),
    );
    table.public(text, GET, "/v1/console/health/readiness", RouteHandler::Immediate(readiness));
    table.public(
        V1,
        GET,
        "/v1/console/server/state",
        RouteHandler::Immediate(|call| reply::json(&core::state(call))),
    );
    for (family, version) in [(V2, "v2"), (V3, "v3")] {
        let path = |probe: &str| format!("/{version}/console/health/{probe}");
        table.public(family, GET, path("liveness"), RouteHandler::Immediate(|_| Ok(reply::data_ok())));
        table.public(family, GET, path("readiness"), RouteHandler::Immediate(core::readiness));
    }
    table.public(
        V3,
        GET,
        "/v3/console/server/state",
        RouteHandler::Immediate(|call| reply::json(&core::state(call))),
    );
    for path in ["/actuator/health", "/actuator/health/readiness"] {
        table.public(OPEN, GET, path, fast_path_handler!(local_health, confirmed_health));
    }
    table.public(OPEN, GET, "/actuator/health/liveness", RouteHandler::Immediate(|_| health(true)));
}

fn readiness(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    Ok(match call.app.status.readiness_error() {
        None => reply::text(StatusCode::OK, "OK"),
        Some(reason) => reply::text(StatusCode::INTERNAL_SERVER_ERROR, reason),
    })
}

fn local_health(call: &HttpCall<'_, CoreApi>) -> Option<HttpResult> {
    call.params.raw("current").is_none().then(|| health(call.app.status.readiness_error().is_none()))
}

/// With `current=true`, a ready member is up only if it has every write that was acknowledged
/// before the request.
async fn confirmed_health(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    let must_be_current = call.params.flag("current", call.bool_syntax())?.unwrap_or(false);
    let is_ready = call.app.status.readiness_error().is_none();
    health(is_ready && (!must_be_current || call.app.configs.confirm_current().await))
}

/// Responds like Spring Boot's health endpoint.
fn health(is_up: bool) -> HttpResult {
    let (status, state) =
        if is_up { (StatusCode::OK, "UP") } else { (StatusCode::SERVICE_UNAVAILABLE, "DOWN") };
    reply::json_with(status, &json!({ "status": state }))
}
