//! `/v3/client/cs`, `/v3/admin/cs` and `/v3/console/cs`.

use super::Call;
use super::lists::ListFormat;
use super::{ConfigHttpState, with_console};
use super::{common, content, history, listen, search, transfer, v2, views};
use crate::LoadedVersion;
use crate::archive::MetadataFormat;
use crate::change::Edit;
use ::http::StatusCode;
use muster_api::configs as api;
use muster_api::reasons::ErrorReason;
use muster_core::config::{BETA, ConfigOp, GrayRule, parse_tags};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{HttpResult, HttpRoutes, V3};
use muster_protocols::{async_handler, fast_path_handler, route};
use serde::Serialize;
use serde_json::Value;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<api::QueryConfig>(V3, fast_path_handler!(client_get_cached, client_get));
    route!(table, V3, untyped api::UpdateConfigMetadata => async update_metadata);
    table.route::<api::RefreshConfigCache>(V3, async_handler!(refresh_cache));
    with_console::<api::GetConfig>(table, V3, || async_handler!(get));
    with_console::<api::PublishConfig>(table, V3, || async_handler!(v2::publish));
    with_console::<api::DeleteConfig>(table, V3, || async_handler!(v2::delete));
    with_console::<api::ListConfigs>(table, V3, || async_handler!(list));
    with_console::<api::SearchConfigs>(table, V3, || async_handler!(list));
    with_console::<api::DeleteConfigs>(table, V3, || async_handler!(delete_by_ids));
    with_console::<api::BatchDeleteConfigs>(table, V3, || async_handler!(delete_by_ids));
    with_console::<api::ImportConfigs>(table, V3.with_file(), || async_handler!(transfer::import));
    with_console::<api::CloneConfigs>(table, V3, || async_handler!(transfer::clone));
    with_console::<api::ExportConfigs>(table, V3, || async_handler!(export));
    with_console::<api::ExportConfigsV2>(table, V3, || async_handler!(export));
    with_console::<api::GetBetaConfig>(table, V3, || async_handler!(beta));
    with_console::<api::StopBetaConfig>(table, V3, || async_handler!(stop_beta));
    with_console::<api::ListConfigListeners>(table, V3, || async_handler!(listen::v3_by_config));
    with_console::<api::ListListenedConfigs>(table, V3, || async_handler!(listen::v3_by_client));
    with_console::<api::ListListenedConfigsByIp>(table, V3, || async_handler!(listen::v3_by_client));
    with_console::<api::GetConfigRecord>(table, V3, || async_handler!(history::v3));
    with_console::<api::ListConfigRecords>(table, V3, || async_handler!(history::v3_list));
    with_console::<api::GetPreviousConfig>(table, V3, || async_handler!(history::v3_previous));
    with_console::<api::ListNamespaceConfigs>(table, V3, || async_handler!(history::v3_configs));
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
    // HTTP 200: the client reads the code (C102).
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
    let reason = (gray == BETA).then_some(ErrorReason::BetaNotFound);
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, missing).with_reason(&reason);
    let found = call.app.configs.version(&key, gray).await?.ok_or_else(missing)?;
    let version = found.version().ok_or_else(missing)?;
    let detail = |content| views::detail_info(&key, found.config(), (version, found.rule()), content);
    content::json_response(&found, "content", |content| reply::enveloped(detail(content)))
}

async fn get(call: &Call<'_>) -> HttpResult {
    detail(call, "", "Config not exist, please publish Config first.").await
}

async fn beta(call: &Call<'_>) -> HttpResult {
    detail(call, BETA, "Config is not in beta.").await
}

/// Changes the description and the tags. An absent parameter keeps its value, and an empty one clears it.
async fn update_metadata(call: &Call<'_>) -> Result<bool, ApiError> {
    let key = common::key(call)?;
    common::guards(call)?.reject_remaining("a change of metadata")?;
    let description = call.params.raw("desc").map(Into::into);
    let tags = call.params.raw("configTags").map(parse_tags);
    let edit = Edit::new(key, ConfigOp::Annotate { description, tags });
    call.app.configs.apply_unless_stored(edit.into(), common::author(call)).await?;
    Ok(true)
}

/// The cache is updated automatically, so this only waits until the node has applied every committed write.
async fn refresh_cache(call: &Call<'_>) -> HttpResult {
    call.app.configs.read_barrier().await.map_err(super::barrier_error)?;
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
