//! Configuration history in the format of each API version. Source: Nacos `ConfigHistoryInfo`.

use super::Call;
use super::lists::{ListFormat, send_json};
use super::views::{self, tenant};
use super::{common, search};
use crate::cache::LARGE_CONTENT_BYTES;
use crate::syntax::{find_error, format_of};
use ::http::StatusCode;
use muster_api::common::Page;
use muster_api::configs::{
    ConfigExtInfo, ConfigPublishType, ConfigRecord, ConfigRecordDetail, ConfigRecordOperation,
};
use muster_base::date::format_utc;
use muster_core::Millis;
use muster_core::config::{ConfigKey, HistoryOp, HistoryRecord};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::HttpResult;
use muster_protocols::slots::RequestSlot;
use serde::Serialize;
use serde_json::{Value, json};

/// A history record in v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HistoryViewV1<'a> {
    id: String,
    last_id: i8,
    data_id: &'a str,
    group: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    md5: Option<String>,
    content: Option<&'a str>,
    src_ip: &'a str,
    src_user: Option<&'a str>,
    op_type: &'static str,
    publish_type: ConfigPublishType,
    gray_name: &'a str,
    ext_info: String,
    created_time: String,
    last_modified_time: String,
    encrypted_data_key: &'a str,
}

impl<'a> HistoryViewV1<'a> {
    fn new(key: &'a ConfigKey, number: u64, history: &'a HistoryRecord, content: Option<&'a str>) -> Self {
        let at = date(history.at.0);
        Self {
            id: number.to_string(),
            last_id: -1,
            data_id: key.data_id(),
            group: key.group(),
            tenant: tenant(key),
            app_name: &history.version.app,
            md5: content.map(|_| history.version.md5.to_string()),
            content,
            src_ip: &history.ip,
            src_user: history.user.as_deref(),
            op_type: history.operation.as_str(),
            publish_type: publish_type(history),
            gray_name: gray_name(history),
            ext_info: ext_info(key, history, content),
            created_time: at.clone(),
            last_modified_time: at,
            encrypted_data_key: &history.version.encrypted_key,
        }
    }
}

pub(super) fn publish_type(history: &HistoryRecord) -> ConfigPublishType {
    if history.gray.is_some() { ConfigPublishType::Gray } else { ConfigPublishType::Formal }
}

pub(super) fn gray_name(history: &HistoryRecord) -> &str {
    history.gray.as_ref().map_or("", |(name, _)| name)
}

/// Maximum size of content that is syntax-checked when a record is displayed.
const MAX_CHECKED_BYTES: usize = 1 << 20;

/// Returns the record's `extInfo` JSON. Includes any syntax error if the content is given.
pub(super) fn ext_info(key: &ConfigKey, history: &HistoryRecord, text: Option<&str>) -> String {
    let syntax_error =
        text.filter(|text| text.len() <= MAX_CHECKED_BYTES && history.version.encrypted_key.is_empty());
    let syntax_error = syntax_error
        .and_then(|text| find_error(format_of(key.data_id(), history.version.kind), text))
        .map(|syntax_error| syntax_error.to_string());
    let annotations = history.version.annotations.as_deref().cloned().unwrap_or_default();
    let info = ConfigExtInfo {
        description: annotations.description.map(Into::into),
        schema: annotations.schema.map(Into::into),
        usage: annotations.usage.map(Into::into),
        config_tags: Some(annotations.tags.join(",")).filter(|tags| !tags.is_empty()),
        effect: annotations.effect.map(Into::into),
        gray_name: Some(gray_name(history).to_owned()).filter(|name| !name.is_empty()),
        gray_rule: history.gray.as_ref().map(|(_, rule)| rule.to_json()),
        src_user: history.version.user.as_deref().map(Into::into),
        syntax: syntax_error,
        kind: Some(history.version.kind.into()),
    };
    json!(info).to_string()
}

/// Formats a date in UTC as Java's JSON libraries do.
pub(super) fn date(millis: u64) -> String {
    format_utc(Millis(millis), "%FT%T%.3f+00:00")
}

/// Formats a date as `20240504160000`.
pub(super) fn timestamp(date: Millis) -> String {
    format_utc(date, "%Y%m%d%H%M%S")
}

/// Renders a record in the format of one API version.
type RenderRecord =
    for<'a> fn(&'a ConfigKey, u64, &'a HistoryRecord, Option<&'a str>) -> Result<Value, ApiError>;

fn json(record: &impl Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(record).map_err(|error| ApiError::server_error(&error))
}

fn render_v1(
    key: &ConfigKey,
    number: u64,
    history: &HistoryRecord,
    content: Option<&str>,
) -> Result<Value, ApiError> {
    json(&HistoryViewV1::new(key, number, history, content))
}

fn render_v3(
    key: &ConfigKey,
    number: u64,
    history: &HistoryRecord,
    content: Option<&str>,
) -> Result<Value, ApiError> {
    let record = ConfigRecord {
        basic: views::basic_info(key, number, history.at.0, &history.version),
        src_ip: history.ip.as_ref().into(),
        src_user: history.user.as_deref().map(Into::into),
        op_type: match history.operation {
            HistoryOp::Insert => ConfigRecordOperation::Insert,
            HistoryOp::Update => ConfigRecordOperation::Update,
            HistoryOp::Delete => ConfigRecordOperation::Delete,
        },
        publish_type: publish_type(history),
    };
    let Some(content) = content else { return json(&record) };
    json(&ConfigRecordDetail {
        record,
        content: content.into(),
        encrypted_data_key: history.version.encrypted_key.as_ref().into(),
        gray_name: gray_name(history).into(),
        ext_info: ext_info(key, history, Some(content)),
    })
}

/// Larger page sizes are clamped. Source: Nacos `HistoryController`.
const MAX_PAGE_SIZE: usize = 500;

async fn list(call: &Call<'_>, render: RenderRecord) -> Result<Page<Value>, ApiError> {
    let key = common::key(call)?;
    let mut page = search::page(call)?;
    page.size = page.size.min(MAX_PAGE_SIZE);
    let skip = page.number.saturating_sub(1).saturating_mul(page.size);
    let history = call.app.configs.history(&key, skip, page.size).await?;
    let records = history.records.iter().map(|(number, history)| render(&key, *number, history, None));
    Ok(views::page(history.total, page, records.collect::<Result<_, _>>()?))
}

/// A record with its content.
struct LoadedRecord {
    key: ConfigKey,
    id: u64,
    record: HistoryRecord,
    content: Option<String>,
    slot: Option<RequestSlot>,
}

impl LoadedRecord {
    async fn read(
        call: &Call<'_>,
        key: ConfigKey,
        number: u64,
        history: HistoryRecord,
    ) -> Result<Self, ApiError> {
        let slot = slot_for(call, history.version.size).await?;
        let text = call.app.configs.history_content(&key, number).await?.map(|(_, text)| text);
        Ok(Self { key, id: number, record: history, content: text, slot })
    }

    /// Sends the record, in the envelope of v2 and v3 if `is_enveloped`. Rendering checks the syntax, which
    /// can be slow.
    async fn send(self, render: RenderRecord, is_enveloped: bool) -> HttpResult {
        let Self { key, id: number, record: history, content: text, slot } = self;
        let record =
            super::offload_if(true, move || render(&key, number, &history, text.as_deref())).await??;
        if is_enveloped {
            send_json(slot, || reply::enveloped(record)).await
        } else {
            send_json(slot, || record).await
        }
    }
}

/// Returns the record with the id `nid`, if it exists.
async fn find_record(call: &Call<'_>) -> Result<Option<LoadedRecord>, ApiError> {
    let key = common::key(call)?;
    let number = call.params.required_number("nid")?;
    if let Some(history) = call.app.configs.history_record(&key, number).await? {
        return Ok(Some(LoadedRecord::read(call, key, number, history).await?)
            .filter(|record| record.content.is_some()));
    }
    match call.app.configs.history_owner(number).await? {
        None => Ok(None),
        // Permission to read one configuration must not expose the history of others (C048).
        Some(_) => {
            let text = "Please check dataId, group or namespaceId.";
            Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text))
        }
    }
}

/// Maximum number of records searched for the last change of the formal version. Gray changes may lie in
/// between.
const MAX_SCANNED_RECORDS: usize = 100;

/// Returns the newest record with earlier content of the configuration `id` (C049).
async fn previous(call: &Call<'_>) -> Result<Option<LoadedRecord>, ApiError> {
    let key = common::key(call)?;
    let id: u64 = call.params.required_number("id")?;
    let mut newest = call.app.configs.history(&key, 0, MAX_SCANNED_RECORDS).await?.records.into_iter();
    let changed = |history: &HistoryRecord| {
        history.id == id && history.gray.is_none() && history.operation != HistoryOp::Insert
    };
    let Some((number, history)) = newest.find(|(_, history)| changed(history)) else { return Ok(None) };
    LoadedRecord::read(call, key, number, history).await.map(Some)
}

/// Acquires a slot if history content of `bytes` is large. It is not shared between readers, so the slot is
/// held until it is sent.
pub(super) async fn slot_for(call: &Call<'_>, bytes: u64) -> Result<Option<RequestSlot>, ApiError> {
    if bytes > LARGE_CONTENT_BYTES as u64 {
        call.app.history_reads.acquire(call).await.map(Some)
    } else {
        Ok(None)
    }
}

async fn record_or_not_found(found: Option<LoadedRecord>, render: RenderRecord) -> HttpResult {
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "history record not found");
    found.ok_or_else(missing)?.send(render, true).await
}

async fn record_or_empty(found: Option<LoadedRecord>, render: RenderRecord) -> HttpResult {
    match found {
        Some(record) => record.send(render, false).await,
        None => Ok(reply::text(StatusCode::OK, "")),
    }
}

pub(super) async fn v1(call: &Call<'_>) -> HttpResult {
    if call.params.get("search") == Some("accurate") {
        return reply::json(&list(call, render_v1).await?);
    }
    record_or_empty(find_record(call).await?, render_v1).await
}

pub(super) async fn v1_previous(call: &Call<'_>) -> HttpResult {
    record_or_empty(previous(call).await?, render_v1).await
}

pub(super) async fn v2(call: &Call<'_>) -> HttpResult {
    record_or_not_found(find_record(call).await?, render_v1).await
}

pub(super) async fn v2_list(call: &Call<'_>) -> HttpResult {
    reply::data(&list(call, render_v1).await?)
}

pub(super) async fn v2_previous(call: &Call<'_>) -> HttpResult {
    record_or_not_found(previous(call).await?, render_v1).await
}

pub(super) async fn v3(call: &Call<'_>) -> HttpResult {
    record_or_not_found(find_record(call).await?, render_v3).await
}

pub(super) async fn v3_list(call: &Call<'_>) -> HttpResult {
    reply::data(&list(call, render_v3).await?)
}

pub(super) async fn v3_previous(call: &Call<'_>) -> HttpResult {
    record_or_not_found(previous(call).await?, render_v3).await
}

/// Lists all configurations of a namespace in the v1 format.
pub(super) async fn v1_configs(call: &Call<'_>) -> HttpResult {
    search::all(call).await?.reply(ListFormat::V1All)
}

/// Lists all configurations of a namespace in the v2 format.
pub(super) async fn v2_configs(call: &Call<'_>) -> HttpResult {
    search::all(call).await?.reply(ListFormat::V2All)
}

/// Lists all configurations of a namespace in the v3 format.
pub(super) async fn v3_configs(call: &Call<'_>) -> HttpResult {
    search::all(call).await?.reply(ListFormat::V3All)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_use_the_java_format() {
        assert_eq!(date(1_714_838_400_007), "2024-05-04T16:00:00.007+00:00");
    }
}
