//! `/v2/cs`: the v1 operations, with responses in an envelope.

use super::Call;
use super::ConfigHttpState;
use super::lists::ListFormat;
use super::{change, common, content, history, search};
use crate::LoadedVersion;
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply;
use muster_protocols::http::router::{
    ApiVersion, CompatSwitch, DELETE, GET, HttpResult, HttpRoutes, POST, RouteFamily,
};
use muster_protocols::{async_handler, fast_path_handler};

const CLIENT: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Client, "/v3/client/cs/config");
const ADMIN: RouteFamily = CLIENT.with_switch(CompatSwitch::Admin, "/v3/admin/cs");

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    let path = "/v2/cs/config";
    table.read(CLIENT, GET, path, fast_path_handler!(get_cached, get));
    table.write(CLIENT, POST, path, async_handler!(publish));
    table.write(CLIENT, DELETE, path, async_handler!(delete));
    table.read(ADMIN, GET, "/v2/cs/config/searchDetail", async_handler!(search));
    table.read(ADMIN, GET, "/v2/cs/history", async_handler!(history::v2));
    table.read(ADMIN, GET, "/v2/cs/history/detail", async_handler!(change::v2));
    table.read(ADMIN, GET, "/v2/cs/history/list", async_handler!(history::v2_list));
    table.read(ADMIN, GET, "/v2/cs/history/previous", async_handler!(history::v2_previous));
    table.read(ADMIN, GET, "/v2/cs/history/configs", async_handler!(history::v2_configs));
}

async fn get(call: &Call<'_>) -> HttpResult {
    content_response(common::read(call).await?)
}

fn get_cached(call: &Call<'_>) -> Option<HttpResult> {
    Some(common::read_cached(call).transpose()?.and_then(content_response))
}

fn content_response(found: Option<LoadedVersion>) -> HttpResult {
    let found = found.ok_or_else(|| ApiError::not_found(codes::RESOURCE_NOT_FOUND, content::MISSING))?;
    let mut reply = content::json_response(&found, "data", reply::enveloped)?;
    content::add_version_headers(reply.headers_mut(), &found);
    Ok(reply)
}

/// Shared with v3.
pub(super) async fn publish(call: &Call<'_>) -> HttpResult {
    common::publish(call, reply::data(&true)?).await
}

/// Shared with v3.
pub(super) async fn delete(call: &Call<'_>) -> HttpResult {
    common::remove(call).await?;
    reply::data(&true)
}

/// Responds without an envelope, as Nacos does (C101).
async fn search(call: &Call<'_>) -> HttpResult {
    let listed = search::list(call, "blur", search::page(call)?, true).await?;
    listed.reply(ListFormat::Page)
}
