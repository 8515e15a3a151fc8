//! `/v3/client/cs`, `/v3/admin/cs` and `/v3/console/cs`.

use super::Call;
use super::ConfigHttpState;
use super::lists::ListFormat;
use super::views::ConfigDetailInfo;
use super::{catalog, common, content, editing, history, listen, search, transfer, v2};
use crate::LoadedVersion;
use crate::archive::MetadataFormat;
use ::http::StatusCode;
use muster_core::config::{BETA, GrayRule, parse_tags};
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply;
use muster_protocols::http::router::{
    ApiVersion, DELETE, GET, HttpResult, HttpRoutes, POST, PUT, RouteFamily,
};
use muster_protocols::{async_handler, fast_path_handler};
use serde::Serialize;
use serde_json::Value;

const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.read(V3, GET, "/v3/client/cs/config", fast_path_handler!(client_get_cached, client_get));
    table.write(V3, PUT, "/v3/admin/cs/config/metadata", async_handler!(update_metadata));
    table.write(V3, POST, "/v3/admin/cs/ops/localCache", async_handler!(refresh_cache));
    table.read(V3, GET, "/v3/admin/muster/configs", async_handler!(catalog::list));
    table.read(V3, GET, "/v3/admin/muster/configs/compare", async_handler!(catalog::compare));
    table.read(V3, GET, "/v3/admin/muster/config", async_handler!(editing::state));
    table.read(V3, POST, "/v3/admin/muster/config/check", async_handler!(editing::check_syntax));
    table.read(V3, GET, "/v3/admin/muster/config/history", async_handler!(editing::history));
    table.read(V3, GET, "/v3/admin/muster/config/listeners", async_handler!(editing::audience));
    for base in ["/v3/admin/cs", "/v3/console/cs"] {
        let path = |suffix: &str| format!("{base}/{suffix}");
        table.read(V3, GET, path("config"), async_handler!(get));
        table.write(V3, POST, path("config"), async_handler!(v2::publish));
        table.write(V3, DELETE, path("config"), async_handler!(v2::delete));
        for suffix in ["config/list", "config/searchDetail"] {
            table.read(V3, GET, path(suffix), async_handler!(list));
        }
        for suffix in ["config/batch", "config/batchDelete"] {
            table.write(V3, DELETE, path(suffix), async_handler!(delete_by_ids));
        }
        table.write(V3.with_file(), POST, path("config/import"), async_handler!(transfer::import));
        table.write(V3, POST, path("config/clone"), async_handler!(transfer::clone));
        for suffix in ["config/export", "config/export2"] {
            table.read(V3, GET, path(suffix), async_handler!(export));
        }
        table.read(V3, GET, path("config/beta"), async_handler!(beta));
        table.write(V3, DELETE, path("config/beta"), async_handler!(stop_beta));
        table.read(V3, GET, path("config/listener"), async_handler!(listen::v3_by_config));
        for suffix in ["listener", "config/listener/ip"] {
            table.read(V3, GET, path(suffix), async_handler!(listen::v3_by_client));
        }
        table.read(V3, GET, path("history"), async_handler!(history::v3));
        table.read(V3, GET, path("history/list"), async_handler!(history::v3_list));
        table.read(V3, GET, path("history/previous"), async_handler!(history::v3_previous));
        table.read(V3, GET, path("history/configs"), async_handler!(history::v3_configs));
    }
}

/// Mirrors the gRPC query response. Source: Nacos `ConfigQueryResponse`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClientQueryResponse<'a> {
    result_code: u16,
    error_code: u16,
    message: Option<&'a str>,
    request_id: Option<&'a str>,
    content: &'a str,
    encrypted_data_key: &'a str,
    content_type: &'static str,
    md5: String,
    last_modified: u64,
    tag: Option<&'a str>,
    beta: bool,
    success: bool,
}

async fn client_get(call: &Call<'_>) -> HttpResult {
    query_response(common::read(call).await?)
}

fn client_get_cached(call: &Call<'_>) -> Option<HttpResult> {
    Some(common::read_cached(call).transpose()?.and_then(query_response))
}

fn query_response(found: Option<LoadedVersion>) -> HttpResult {
    let code = codes::RESOURCE_NOT_FOUND;
    // HTTP 200: the client reads the code (C-102).
    let missing = || reply::result(StatusCode::OK, code, code.message, &Value::Null);
    let Some(found) = found else { return missing() };
    let Some(version) = found.version() else { return missing() };
    content::json_response(&found, "content", |content| {
        reply::enveloped(ClientQueryResponse {
            result_code: 200,
            error_code: 0,
            message: None,
            request_id: None,
            content,
            encrypted_data_key: &version.encrypted_key,
            content_type: version.kind.as_str(),
            md5: version.md5.to_string(),
            last_modified: version.modified.0,
            tag: None,
            beta: matches!(found.rule(), Some(GrayRule::Beta(_))),
            success: true,
        })
    })
}

async fn detail(call: &Call<'_>, gray: &str, missing: &'static str) -> HttpResult {
    let key = common::key(call)?;
    common::apply_consistency(call).await?;
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, missing);
    let found = call.app.configs.version(&key, gray).await?.ok_or_else(missing)?;
    let version = found.version().ok_or_else(missing)?;
    let detail = |content| ConfigDetailInfo::new(&key, found.config(), (version, found.rule()), content);
    content::json_response(&found, "content", |content| reply::enveloped(detail(content)))
}

async fn get(call: &Call<'_>) -> HttpResult {
    detail(call, "", "Config not exist, please publish Config first.").await
}

async fn beta(call: &Call<'_>) -> HttpResult {
    detail(call, BETA, "Config is not in beta.").await
}

/// Changes the description and the tags. An absent parameter keeps its value, and an empty one clears it.
async fn update_metadata(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    common::guards(call)?.reject_remaining("a change of metadata")?;
    let (description, tags) =
        (call.params.raw("desc").map(Into::into), call.params.raw("configTags").map(parse_tags));
    if !call.app.configs.annotate(key, description, tags, common::author(call)).await? {
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, content::MISSING));
    }
    reply::data(&true)
}

/// The cache is updated automatically, so this only waits until the node has applied every committed write.
async fn refresh_cache(call: &Call<'_>) -> HttpResult {
    call.app.configs.read_barrier().await.map_err(|error| ApiError::unavailable(&error))?;
    reply::data(&"Local cache updated from store successfully!").map(super::unchanged)
}

async fn export(call: &Call<'_>) -> HttpResult {
    transfer::export(call, MetadataFormat::Current).await
}

async fn stop_beta(call: &Call<'_>) -> HttpResult {
    common::stop_beta(call).await?;
    reply::data(&true)
}

async fn list(call: &Call<'_>) -> HttpResult {
    let listed = search::list(call, "blur", search::page(call)?, false).await?;
    listed.reply(ListFormat::V3Page)
}

async fn delete_by_ids(call: &Call<'_>) -> HttpResult {
    common::remove_by_ids(call).await?;
    reply::data(&true)
}
