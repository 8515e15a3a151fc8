//! `/v1/ns/instance`.

use super::{ADMIN, CLIENT};
use crate::http::call::Call;
use crate::http::codes;
use crate::http::forms;
use crate::http::ops::instance::{self as ops, BatchEdit, ListParams};
use crate::http::reply;
use crate::http::router::{ANY, DELETE, GET, HttpResult, PATCH, POST, PUT, RouteHandler, Table};
use crate::http::views::InstanceDetail;
use crate::wire;
use muster_core::naming::HeartbeatReply;
use muster_protocols::{async_handler, fast_path_handler};

const LIST: ListParams = ListParams { clusters: "clusters", port: "udpPort", ip: "clientIP" };

pub(super) fn routes(table: &mut Table<'_>) {
    let path = "/v1/ns/instance";
    table.write(CLIENT, POST, path, fast_path_handler!(ops::try_register, ops::register));
    table.write(CLIENT, DELETE, path, async_handler!(ops::deregister));
    table.write(CLIENT, PUT, path, async_handler!(ops::update));
    table.write(CLIENT, PATCH, path, async_handler!(patch));
    table.read(CLIENT, GET, path, RouteHandler::Immediate(detail));
    table.read(CLIENT, GET, "/v1/ns/instance/list", fast_path_handler!(try_list, list));
    table.write(CLIENT, PUT, "/v1/ns/instance/beat", fast_path_handler!(try_beat, beat));
    let batch = "/v1/ns/instance/metadata/batch";
    table.write(ADMIN, PUT, batch, async_handler!(batch_metadata, BatchEdit::Put));
    table.write(ADMIN, DELETE, batch, async_handler!(batch_metadata, BatchEdit::Remove));
    table.read(ADMIN, ANY, "/v1/ns/instance/statuses", RouteHandler::Immediate(statuses));
}

async fn patch(call: &Call<'_>) -> HttpResult {
    ops::patch(call, forms::service(call)?).await?;
    Ok(reply::ok())
}

fn detail(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let instance = ops::find(call, &service)?;
    let detail = InstanceDetail::new(&instance, &service);
    reply::json(&InstanceDetail { service: Some(service.grouped()), ..detail })
}

fn try_list(call: &Call<'_>) -> Option<HttpResult> {
    let list = ops::try_list(call, &LIST).transpose()?;
    Some(list.map(|list| reply::json_body(list.body(b"", b""))))
}

async fn list(call: &Call<'_>) -> HttpResult {
    let list = ops::list(call, &LIST).await?;
    Ok(reply::json_body(list.body(b"", b"")))
}

async fn beat(call: &Call<'_>) -> HttpResult {
    let response = ops::beat(call, forms::service(call)?).await?;
    Ok(beat_reply(call, response))
}

fn try_beat(call: &Call<'_>) -> Option<HttpResult> {
    let response = ops::try_beat(call, forms::service(call))?;
    Some(response.map(|response| beat_reply(call, response)))
}

/// Builds the response to a heartbeat, always with status 200. Shared with v2.
pub(in crate::http) fn beat_reply(call: &Call<'_>, response: HeartbeatReply) -> reply::HttpResponse {
    let code = if response.known { codes::beat::OK } else { codes::beat::RESOURCE_NOT_FOUND };
    let json = wire::beat(response.interval, code, call.app.naming.switches().light_beat_enabled);
    reply::json_body(reply::ResponseBody::new(json))
}

async fn batch_metadata(call: &Call<'_>, edit: BatchEdit) -> HttpResult {
    reply::json(&ops::batch_metadata(call, edit).await?)
}

fn statuses(call: &Call<'_>) -> HttpResult {
    reply::json(&ops::statuses(call, call.params.required("key")?)?)
}
