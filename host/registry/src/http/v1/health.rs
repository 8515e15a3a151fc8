//! `/v1/ns/health`.

use super::ADMIN;
use crate::http::call::Call;
use crate::http::ops::{checker, health as ops};
use crate::http::reply;
use crate::http::router::{ANY, GET, HttpResult, PUT, RouteHandler, Table};
use muster_protocols::async_handler;
use serde_json::json;

pub(super) fn routes(table: &mut Table<'_>) {
    table.read(ADMIN, ANY, "/v1/ns/health/server", RouteHandler::Immediate(server));
    table.write(ADMIN, PUT, "/v1/ns/health", async_handler!(ops::set));
    table.write(ADMIN, PUT, "/v1/ns/health/instance", async_handler!(ops::set));
    table.read(
        ADMIN,
        GET,
        "/v1/ns/health/checkers",
        RouteHandler::Immediate(|call| reply::json(&checker::all(call.app))),
    );
}

fn server(call: &Call<'_>) -> HttpResult {
    let services = call.app.published().len();
    let port = call.app.port;
    let msg = format!("Hello! I am Nacos-Naming and healthy! total services: {services}, local port:{port}");
    reply::json(&json!({ "msg": msg }))
}
