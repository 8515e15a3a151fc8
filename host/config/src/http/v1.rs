//! `/v1/cs`. One path serves many operations, selected by parameter.

use super::Call;
use super::ConfigHttpState;
use super::lists::ListFormat;
use super::views::{AdvanceInfo, BetaView, ConfigAllInfo};
use super::{common, content, history, listen, search, transfer};
use crate::LoadedVersion;
use crate::archive::MetadataFormat;
use ::http::StatusCode;
use muster_core::config::BETA;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply::{self, HttpResponse};
use muster_protocols::http::router::{
    ApiVersion, CompatSwitch, DELETE, GET, HttpResult, HttpRoutes, POST, RouteFamily, RouteHandler,
};
use muster_protocols::{async_handler, fast_path_handler};
use serde::Serialize;
use serde_json::json;

/// Routes for SDKs.
const CLIENT: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text)
    .with_switch(CompatSwitch::Client, "/v3/client/cs/config")
    .ignoring_charset();
/// Routes for operators.
const ADMIN: RouteFamily = CLIENT.with_switch(CompatSwitch::Admin, "/v3/admin/cs");

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    let path = "/v1/cs/configs";
    table.write(CLIENT.with_file(), POST, path, async_handler!(publish));
    table.read(CLIENT, GET, path, fast_path_handler!(get_cached, get));
    table.write(CLIENT, DELETE, path, async_handler!(delete));
    table.read(CLIENT, POST, "/v1/cs/configs/listener", RouteHandler::LongPoll(listen::poll));
    table.read(ADMIN, GET, "/v1/cs/configs/listener", async_handler!(listen::v1_by_config));
    table.read(ADMIN, GET, "/v1/cs/listener", async_handler!(listen::v1_by_client));
    table.read(ADMIN, GET, "/v1/cs/configs/catalog", async_handler!(catalog));
    table.read(ADMIN, GET, "/v1/cs/history", async_handler!(history::v1));
    table.read(ADMIN, GET, "/v1/cs/history/previous", async_handler!(history::v1_previous));
    table.read(ADMIN, GET, "/v1/cs/history/configs", async_handler!(history::v1_configs));
    table.read(ADMIN, GET, "/v1/cs/health", RouteHandler::Immediate(health));
}

/// Reports health as text, with status 200 even when down. Source: Nacos `HealthController`.
fn health(call: &Call<'_>) -> HttpResult {
    let status =
        call.app.status.readiness_error().map_or_else(|| "UP".into(), |reason| format!("DOWN:{reason}"));
    Ok(reply::text(StatusCode::OK, status))
}

async fn publish(call: &Call<'_>) -> HttpResult {
    if common::is_set(call, "import") {
        return transfer::import(call).await;
    }
    if common::is_set(call, "clone") {
        return transfer::clone(call).await;
    }
    common::publish(call, reply::json(&true)?).await
}

async fn get(call: &Call<'_>) -> HttpResult {
    for (name, format) in [("export", MetadataFormat::Legacy), ("exportV2", MetadataFormat::Current)] {
        if common::is_set(call, name) {
            return transfer::export(call, format).await;
        }
    }
    if call.params.get("show") == Some("all") {
        return show_all(call).await;
    }
    if matches!(call.params.get("search"), Some("accurate" | "blur")) {
        for name in ["dataId", "group"] {
            call.params.raw(name).ok_or_else(|| ApiError::missing_in_framework(name))?;
        }
        let listed = search::list(call, "", search::required_page(call)?, true).await?;
        return listed.reply(ListFormat::Page);
    }
    if common::is_set(call, "beta") {
        return beta(call).await;
    }
    Ok(content_response(common::read(call).await?))
}

/// Serves a plain read from the cache, if possible.
fn get_cached(call: &Call<'_>) -> Option<HttpResult> {
    let is_present = |name: &&str| call.params.get(name).is_some();
    if ["export", "exportV2", "show", "search", "beta"].iter().any(is_present) {
        return None;
    }
    Some(common::read_cached(call).transpose()?.map(content_response))
}

fn content_response(found: Option<LoadedVersion>) -> HttpResponse {
    if let Some(found) = found {
        return content::raw_response(&found);
    }
    let mut reply = reply::text(StatusCode::NOT_FOUND, format!("{}\n", content::MISSING));
    content::disable_caching(reply.headers_mut());
    reply
}

async fn show_all(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let Some(found) = call.app.configs.version(&key, "").await? else {
        return Ok(reply::text(StatusCode::OK, ""));
    };
    let Some(version) = found.version() else { return Ok(reply::text(StatusCode::OK, "")) };
    content::json_response(&found, "content", |content| {
        ConfigAllInfo::new(&key, found.config(), version, content)
    })
}

async fn catalog(call: &Call<'_>) -> HttpResult {
    let config = call.app.configs.index().get(&common::key(call)?);
    let formal = config.as_deref().and_then(|config| Some(AdvanceInfo::new(config, config.formal.as_ref()?)));
    reply::rest(&formal)
}

/// The v1 envelope with a custom message.
#[derive(Serialize)]
struct MessageEnvelope<'a, T> {
    code: u16,
    message: &'a str,
    data: T,
}

async fn beta(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let found = call.app.configs.version(&key, BETA).await?;
    let envelope = |data| MessageEnvelope { code: 200, message: "query beta ok", data };
    let beta_version = found.as_ref().and_then(|found| Some((found, (found.version()?, found.rule()?))));
    let Some((found, version)) = beta_version else { return reply::json(&envelope(None)) };
    content::json_response(found, "content", |content| {
        envelope(Some(BetaView::new(&key, found.config().id, version, content)))
    })
}

async fn delete(call: &Call<'_>) -> HttpResult {
    if call.params.get("delType") == Some("ids") {
        common::remove_by_ids(call).await?;
        return reply::rest(&true);
    }
    if common::is_set(call, "beta") {
        let key = common::key(call)?;
        let exists = call.app.configs.index().get(&key).is_some_and(|config| config.gray.contains_key(BETA));
        if !exists {
            return reply::json(&json!({"code": 500, "message": "remove beta data error", "data": false}));
        }
        common::stop_beta(call).await?;
        return reply::json(&MessageEnvelope { code: 200, message: "stop beta ok", data: true });
    }
    common::remove(call).await?;
    reply::json(&true)
}
