//! Both sides of a change in one answer. Source: Nacos 2.5 `ConfigHistoryInfoDetail`.

use super::history::{date, gray_name, more, publish_type, sent, turn};
use super::views::tenant;
use super::{Call, ask};
use muster_core::config::{ConfigKey, Operation, Past};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::Outcome;
use serde_json::json;

/// Records that are read at a time to find what followed a change, and how often.
const PAGE: usize = 500;
const PAGES: usize = 100;

/// One side of it.
#[derive(Default)]
struct Side {
    md5: String,
    text: String,
    encrypted_key: String,
    more: String,
}

impl Side {
    fn of(past: &Past, text: &str) -> Self {
        Self {
            md5: past.version.md5.to_string(),
            text: text.to_owned(),
            encrypted_key: past.version.encrypted_key.to_string(),
            more: more(past, Some(text)),
        }
    }
}

/// The change with the number `nid`.
pub(super) async fn v2(call: &Call<'_>) -> Outcome {
    let (key, number) = (ask::key(call)?, call.params.required_number("nid")?);
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "there is no such record");
    let turn = turn(call).await?;
    let (past, text) = call.app.configs.past_text(&key, number).await?.ok_or_else(missing)?;
    let this = Side::of(&past, &text);
    // A record of a new text has that, others what there was before.
    let (before, after) = match past.operation {
        Operation::Insert => (Side::default(), this),
        Operation::Delete => (this, Side::default()),
        Operation::Update => (this, after(call, &key, number, &past).await?),
    };
    let at = date(past.at.0);
    let change = json!({
        "id": number,
        "lastId": -1,
        "dataId": key.data_id(),
        "group": key.group(),
        "tenant": tenant(&key),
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
    });
    Ok(sent(turn, reply::enveloped(change)))
}

/// What an update led to: what the next change of the same version replaced, or what there is now.
async fn after(call: &Call<'_>, key: &ConfigKey, number: u64, past: &Past) -> Result<Side, ApiError> {
    let (configs, mut next) = (&call.app.configs, None);
    'pages: for page in 0..PAGES {
        let records = configs.past(key, page * PAGE, PAGE).await?.records;
        let is_last = records.len() < PAGE;
        for (newer, other) in records {
            if newer <= number {
                break 'pages;
            }
            if gray_name(&other) == gray_name(past) {
                next = Some(newer);
            }
        }
        if is_last {
            break;
        }
    }
    if let Some(next) = next {
        let found = configs.past_text(key, next).await?;
        return Ok(found.map(|(past, text)| Side::of(&past, &text)).unwrap_or_default());
    }
    let found = configs.version(key, gray_name(past)).await?;
    let side = found.as_ref().and_then(|found| {
        let version = found.version()?.clone();
        Some(Side::of(&Past { version, ..past.clone() }, found.text()))
    });
    Ok(side.unwrap_or_default())
}
