//! The state before and after a change. Source: Nacos 2.5 `ConfigHistoryInfoDetail`.

use super::history::{date, ext_info, gray_name, publish_type, slot_for};
use super::lists::send_json;
use super::views::tenant;
use super::{Call, common};
use muster_core::config::{ConfigKey, HistoryOp, HistoryRecord};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::HttpResult;
use serde_json::{Value, json};

/// Number of history records read at a time when searching for the next change.
const SCAN_PAGE_SIZE: usize = 500;
const MAX_SCAN_PAGES: usize = 100;

/// The state before or after a change.
#[derive(Default)]
struct ChangeSide {
    md5: String,
    content: String,
    encrypted_key: String,
    ext_info: String,
}

impl ChangeSide {
    fn new(key: &ConfigKey, record: &HistoryRecord, text: String) -> Self {
        Self {
            md5: record.version.md5.to_string(),
            encrypted_key: record.version.encrypted_key.to_string(),
            ext_info: ext_info(key, record, Some(&text)),
            content: text,
        }
    }
}

/// Returns the change with the history id `nid`.
pub(super) async fn v2(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let number = call.params.required_number("nid")?;
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "history record not found");
    let configs = &call.app.configs;
    let record = configs.history_record(&key, number).await?.ok_or_else(missing)?;
    let is_update = record.operation == HistoryOp::Update;
    let next = if is_update { next_record(call, &key, number, &record).await? } else { None };
    let next_size = match &next {
        Some((_, size)) => *size,
        None if is_update => configs.largest_version(&key),
        None => 0,
    };
    let slot = slot_for(call, record.version.size.max(next_size)).await?;
    let (record, text) = configs.history_content(&key, number).await?.ok_or_else(missing)?;
    let result = match next {
        Some((next, _)) => configs.history_content(&key, next).await?,
        None if is_update => current(call, &key, &record).await?,
        None => None,
    };
    send_json(slot, move || reply::enveloped(describe(&key, number, (record, text), result))).await
}

/// Describes a record, and the `result` of an update.
fn describe(
    key: &ConfigKey,
    id: u64,
    (record, text): (HistoryRecord, String),
    result: Option<(HistoryRecord, String)>,
) -> Value {
    let recorded = ChangeSide::new(key, &record, text);
    // An insert records the new content; other operations record the previous content.
    let (before, after) = match record.operation {
        HistoryOp::Insert => (ChangeSide::default(), recorded),
        HistoryOp::Delete => (recorded, ChangeSide::default()),
        HistoryOp::Update => {
            (recorded, result.map(|(record, text)| ChangeSide::new(key, &record, text)).unwrap_or_default())
        }
    };
    let at = date(record.at.0);
    json!({
        "id": id,
        "lastId": -1,
        "dataId": key.data_id(),
        "group": key.group(),
        "tenant": tenant(key),
        "opType": record.operation.as_str().trim_end(),
        "publishType": publish_type(&record),
        "grayName": gray_name(&record),
        "appName": record.version.app,
        "srcIp": record.ip,
        "srcUser": record.user,
        "originalMd5": before.md5,
        "originalContent": before.content,
        "originalEncryptedDataKey": before.encrypted_key,
        "originalExtInfo": before.ext_info,
        "updatedMd5": after.md5,
        "updatedContent": after.content,
        "updatedEncryptedDataKey": after.encrypted_key,
        "updateExtInfo": after.ext_info,
        "createdTime": at,
        "lastModifiedTime": at,
    })
}

/// Returns the number and content size of the next change to the same version. That record holds the result
/// of an update.
async fn next_record(
    call: &Call<'_>,
    key: &ConfigKey,
    id: u64,
    record: &HistoryRecord,
) -> Result<Option<(u64, u64)>, ApiError> {
    let configs = &call.app.configs;
    let mut next = None;
    for page in 0..MAX_SCAN_PAGES {
        let records = configs.history(key, page * SCAN_PAGE_SIZE, SCAN_PAGE_SIZE).await?.records;
        let is_last = records.len() < SCAN_PAGE_SIZE;
        for (newer, other) in records {
            if newer <= id {
                return Ok(next);
            }
            if gray_name(&other) == gray_name(record) {
                next = Some((newer, other.version.size));
            }
        }
        if is_last {
            return Ok(next);
        }
    }
    Err(ApiError::illegal(format!(
        "the result of record {id} is not among the newest {} records: read the records singly from \
         /v2/cs/history",
        MAX_SCAN_PAGES * SCAN_PAGE_SIZE
    )))
}

/// Returns the current state of the version that `record` refers to, in the form of a record.
async fn current(
    call: &Call<'_>,
    key: &ConfigKey,
    record: &HistoryRecord,
) -> Result<Option<(HistoryRecord, String)>, ApiError> {
    let found = call.app.configs.version(key, gray_name(record)).await?;
    Ok(found.and_then(|found| {
        Some((
            HistoryRecord { version: found.version()?.clone(), ..record.clone() },
            found.content().to_string(),
        ))
    }))
}
