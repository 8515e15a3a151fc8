//! Serves the OpenAPI document.

use bytes::Bytes;
use muster_api::openapi::{GetDocument, document};
use muster_protocols::http::reply::{self, ResponseBody};
use muster_protocols::http::{HttpCall, HttpResult, HttpRoutes, RouteHandler, V3};
use std::sync::OnceLock;

/// The document, which is built at the first request.
pub(crate) struct OpenApi {
    context_path: String,
    json: OnceLock<Bytes>,
}

impl OpenApi {
    pub(crate) fn new(context_path: &str) -> Self {
        Self { context_path: context_path.to_owned(), json: OnceLock::new() }
    }
}

pub(super) fn routes(table: &mut HttpRoutes<'_, OpenApi>) {
    table.route::<GetDocument>(V3, RouteHandler::Immediate(get));
}

fn get(call: &HttpCall<'_, OpenApi>) -> HttpResult {
    let json = call.app.json.get_or_init(|| document(&call.app.context_path).to_string().into());
    Ok(reply::json_body(ResponseBody::new(json.clone())))
}
