//! The state before and after a change. Source: Nacos 2.5 `ConfigHistoryInfoDetail`.

use super::history::{date, gray_name, more, publish_type, slot_for};
use super::lists::send_json;
use super::views::tenant;
use super::{Call, ask};
use muster_core::config::{ConfigKey, Operation, Past};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::Outcome;
use serde_json::{Value, json};

/// Number of history records read at a time when searching for the next change.
const PAGE: usize = 500;
const PAGES: usize = 100;

/// The state before or after a change.
#[derive(Default)]
struct Side {
    md5: String,
    text: String,
    encrypted_key: String,
    more: String,
}

impl Side {
    fn of(past: &Past, text: String) -> Self {
        Self {
            md5: past.version.md5.to_string(),
            encrypted_key: past.version.encrypted_key.to_string(),
            more: more(past, Some(&text)),
            text,
        }
    }
}

/// Returns the change with the history id `nid`.
pub(super) async fn v2(call: &Call<'_>) -> Outcome {
    let (key, number) = (ask::key(call)?, call.params.required_number("nid")?);
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "history record not found");
    let configs = &call.app.configs;
    let past = configs.past_record(&key, number).await?.ok_or_else(missing)?;
    let is_update = past.operation == Operation::Update;
    let next = if is_update { next_record(call, &key, number, &past).await? } else { None };
    let next_size = match &next {
        Some((_, size)) => *size,
        None if is_update => configs.largest_version(&key),
        None => 0,
    };
    let slot = slot_for(call, past.version.size.max(next_size)).await?;
    let (past, text) = configs.past_text(&key, number).await?.ok_or_else(missing)?;
    let result = match next {
        Some((next, _)) => configs.past_text(&key, next).await?,
        None if is_update => current(call, &key, &past).await?,
        None => None,
    };
    send_json(slot, move || reply::enveloped(describe(&key, number, (past, text), result))).await
}

/// Describes a record, and the `result` of an update.
fn describe(
    key: &ConfigKey,
    number: u64,
    (past, text): (Past, String),
    result: Option<(Past, String)>,
) -> Value {
    let this = Side::of(&past, text);
    // An insert records the new content; other operations record the previous content.
    let (before, after) = match past.operation {
        Operation::Insert => (Side::default(), this),
        Operation::Delete => (this, Side::default()),
        Operation::Update => (this, result.map(|(past, text)| Side::of(&past, text)).unwrap_or_default()),
    };
    let at = date(past.at.0);
    json!({
        "id": number,
        "lastId": -1,
        "dataId": key.data_id(),
        "group": key.group(),
        "tenant": tenant(key),
        "opType": past.operation.letter().trim_end(),
        "publishType": publish_type(&past),
        "grayName": gray_name(&past),
        "appName": past.version.app,
        "srcIp": past.ip,
        "srcUser": past.user,
        "originalMd5": before.md5,
        "originalContent": before.text,
        "originalEncryptedDataKey": before.encrypted_key,
        "originalExtInfo": before.more,
        "updatedMd5": after.md5,
        "updatedContent": after.text,
        "updatedEncryptedDataKey": after.encrypted_key,
        "updateExtInfo": after.more,
        "createdTime": at,
        "lastModifiedTime": at,
    })
}

/// Returns the number and the content size of the next change of the same version, which holds what an update led to.
async fn next_record(
    call: &Call<'_>,
    key: &ConfigKey,
    number: u64,
    past: &Past,
) -> Result<Option<(u64, u64)>, ApiError> {
    let (configs, mut next) = (&call.app.configs, None);
    'pages: for page in 0..PAGES {
        let records = configs.past(key, page * PAGE, PAGE).await?.records;
        let is_last = records.len() < PAGE;
        for (newer, other) in records {
            if newer <= number {
                break 'pages;
            }
            if gray_name(&other) == gray_name(past) {
                next = Some((newer, other.version.size));
            }
        }
        if is_last {
            break;
        }
    }
    Ok(next)
}

/// Returns the version that `past` is about as it is now, in the form of a record.
async fn current(call: &Call<'_>, key: &ConfigKey, past: &Past) -> Result<Option<(Past, String)>, ApiError> {
    let found = call.app.configs.version(key, gray_name(past)).await?;
    Ok(found.and_then(|found| {
        Some((Past { version: found.version()?.clone(), ..past.clone() }, found.text().to_string()))
    }))
}
