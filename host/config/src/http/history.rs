//! Configuration history in the format of each API version. Source: Nacos `ConfigHistoryInfo`.

use super::Call;
use super::lists::{Form, send_json};
use super::slots::Slot;
use super::views::{Basic, Page, tenant};
use super::{ask, search};
use crate::syntax::mistake as mistake_in;
use crate::texts::LONG;
use ::http::StatusCode;
use muster_base::date::format_utc;
use muster_core::Millis;
use muster_core::config::{ConfigKey, Operation, Past};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::Outcome;
use serde::Serialize;
use serde_json::{Map, Value};

/// A history record in v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Record<'a> {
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
    publish_type: &'static str,
    gray_name: &'a str,
    ext_info: String,
    created_time: String,
    last_modified_time: String,
    encrypted_data_key: &'a str,
}

impl<'a> Record<'a> {
    fn new(key: &'a ConfigKey, number: u64, past: &'a Past, content: Option<&'a str>) -> Self {
        let at = date(past.at.0);
        Self {
            id: number.to_string(),
            last_id: -1,
            data_id: key.data_id(),
            group: key.group(),
            tenant: tenant(key),
            app_name: &past.version.app,
            md5: content.map(|_| past.version.md5.to_string()),
            content,
            src_ip: &past.ip,
            src_user: past.user.as_deref(),
            op_type: past.operation.letter(),
            publish_type: publish_type(past),
            gray_name: gray_name(past),
            ext_info: more(past, content),
            created_time: at.clone(),
            last_modified_time: at,
            encrypted_data_key: &past.version.encrypted_key,
        }
    }
}

pub(super) fn publish_type(past: &Past) -> &'static str {
    if past.gray.is_some() { "gray" } else { "formal" }
}

pub(super) fn gray_name(past: &Past) -> &str {
    past.gray.as_ref().map_or("", |(name, _)| name)
}

/// Maximum size of content that is syntax-checked when a record is displayed.
const LONGEST_CHECKED: usize = 1 << 20;

/// Returns the record's `extInfo` JSON. Includes any syntax error if the content is given.
pub(super) fn more(past: &Past, text: Option<&str>) -> String {
    let mistake = text.filter(|text| text.len() <= LONGEST_CHECKED && past.version.encrypted_key.is_empty());
    let mistake =
        mistake.and_then(|text| mistake_in(past.version.kind, text)).map(|mistake| mistake.to_string());
    let notes = past.version.notes.as_deref();
    let tags = past.version.tags().join(",");
    let rule = past.gray.as_ref().map(|(_, rule)| rule.json());
    let known = [
        ("type", Some(past.version.kind.word())),
        ("config_tags", Some(tags.as_str()).filter(|tags| !tags.is_empty())),
        ("src_user", past.version.user.as_deref()),
        ("c_desc", notes.and_then(|notes| notes.description.as_deref())),
        ("c_use", notes.and_then(|notes| notes.usage.as_deref())),
        ("effect", notes.and_then(|notes| notes.effect.as_deref())),
        ("c_schema", notes.and_then(|notes| notes.schema.as_deref())),
        ("gray_name", Some(gray_name(past)).filter(|name| !name.is_empty())),
        ("gray_rule", rule.as_deref()),
        ("syntax", mistake.as_deref()),
    ];
    let known = known.into_iter().filter_map(|(name, text)| Some((name.to_owned(), Value::from(text?))));
    Value::Object(known.collect::<Map<_, _>>()).to_string()
}

/// Formats a date in UTC as Java's JSON libraries do.
pub(super) fn date(millis: u64) -> String {
    format_utc(Millis(millis), "%FT%T%.3f+00:00")
}

/// Formats a date as `20240504160000`.
pub(super) fn stamp(date: Millis) -> String {
    format_utc(date, "%Y%m%d%H%M%S")
}

/// A history record in v3.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Record3<'a> {
    #[serde(flatten)]
    basic: Basic<'a>,
    src_ip: &'a str,
    src_user: Option<&'a str>,
    op_type: &'static str,
    publish_type: &'static str,
    #[serde(flatten)]
    detail: Option<Detail3<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Detail3<'a> {
    content: &'a str,
    encrypted_data_key: &'a str,
    gray_name: &'a str,
    ext_info: String,
}

impl<'a> Record3<'a> {
    fn new(key: &'a ConfigKey, number: u64, past: &'a Past, content: Option<&'a str>) -> Self {
        let detail = content.map(|content| Detail3 {
            content,
            encrypted_data_key: &past.version.encrypted_key,
            gray_name: gray_name(past),
            ext_info: more(past, Some(content)),
        });
        Self {
            basic: Basic::new(key, number, past.at.0, &past.version),
            src_ip: &past.ip,
            src_user: past.user.as_deref(),
            op_type: past.operation.letter(),
            publish_type: publish_type(past),
            detail,
        }
    }
}

/// Renders a record in the format of one API version.
type Write = for<'a> fn(&'a ConfigKey, u64, &'a Past, Option<&'a str>) -> Result<Value, ApiError>;

fn json(record: &impl Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(record).map_err(|error| ApiError::fault(&error))
}

fn old(key: &ConfigKey, number: u64, past: &Past, content: Option<&str>) -> Result<Value, ApiError> {
    json(&Record::new(key, number, past, content))
}

fn new(key: &ConfigKey, number: u64, past: &Past, content: Option<&str>) -> Result<Value, ApiError> {
    json(&Record3::new(key, number, past, content))
}

/// Larger page sizes are clamped. Source: Nacos `HistoryController`.
const LONGEST_PAGE: usize = 500;

async fn list(call: &Call<'_>, write: Write) -> Result<Page<Value>, ApiError> {
    let (key, mut page) = (ask::key(call)?, search::page(call)?);
    page.size = page.size.min(LONGEST_PAGE);
    let skip = page.number.saturating_sub(1).saturating_mul(page.size);
    let past = call.app.configs.past(&key, skip, page.size).await?;
    let records = past.records.iter().map(|(number, past)| write(&key, *number, past, None));
    Ok(Page::new(past.total, page, records.collect::<Result<_, _>>()?))
}

/// A record with its content.
struct Loaded {
    key: ConfigKey,
    number: u64,
    past: Past,
    text: Option<String>,
    slot: Option<Slot>,
}

impl Loaded {
    async fn read(call: &Call<'_>, key: ConfigKey, number: u64, past: Past) -> Result<Self, ApiError> {
        let slot = slot_for(call, past.version.size).await?;
        let text = call.app.configs.past_text(&key, number).await?.map(|(_, text)| text);
        Ok(Self { key, number, past, text, slot })
    }

    /// Sends it, in the envelope of v2 and v3 if `is_enveloped`. Writing a record checks its syntax, which can take long.
    async fn send(self, write: Write, is_enveloped: bool) -> Outcome {
        let Self { key, number, past, text, slot } = self;
        let record = super::offload_if(true, move || write(&key, number, &past, text.as_deref())).await??;
        if is_enveloped {
            send_json(slot, || reply::enveloped(record)).await
        } else {
            send_json(slot, || record).await
        }
    }
}

/// Returns the record with the id `nid`, if it exists.
async fn one(call: &Call<'_>) -> Result<Option<Loaded>, ApiError> {
    let (key, number) = (ask::key(call)?, call.params.required_number("nid")?);
    if let Some(past) = call.app.configs.past_record(&key, number).await? {
        return Ok(Some(Loaded::read(call, key, number, past).await?).filter(|record| record.text.is_some()));
    }
    match call.app.configs.past_owner(number).await? {
        None => Ok(None),
        // Permission to read one configuration must not expose the history of others (C-048).
        Some(_) => {
            let text = "Please check dataId, group or namespaceId.";
            Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text))
        }
    }
}

/// Maximum number of records searched for the last change of the formal version. Gray changes may lie in
/// between.
const LOOKED_AT: usize = 100;

/// Returns the newest record with earlier content of the configuration `id` (C-049).
async fn previous(call: &Call<'_>) -> Result<Option<Loaded>, ApiError> {
    let (key, id): (_, u64) = (ask::key(call)?, call.params.required_number("id")?);
    let mut newest = call.app.configs.past(&key, 0, LOOKED_AT).await?.records.into_iter();
    let changed = |past: &Past| past.id == id && past.gray.is_none() && past.operation != Operation::Insert;
    let Some((number, past)) = newest.find(|(_, past)| changed(past)) else { return Ok(None) };
    Loaded::read(call, key, number, past).await.map(Some)
}

/// Takes a slot if history content of `bytes` is large. Its readers do not share it, so the slot is held until it is sent.
pub(super) async fn slot_for(call: &Call<'_>, bytes: u64) -> Result<Option<Slot>, ApiError> {
    if bytes > LONG as u64 { call.app.past_texts.acquire(call).await.map(Some) } else { Ok(None) }
}

async fn there(found: Option<Loaded>, write: Write) -> Outcome {
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "history record not found");
    found.ok_or_else(missing)?.send(write, true).await
}

async fn there_or_blank(found: Option<Loaded>, write: Write) -> Outcome {
    match found {
        Some(record) => record.send(write, false).await,
        None => Ok(reply::text(StatusCode::OK, "")),
    }
}

pub(super) async fn v1(call: &Call<'_>) -> Outcome {
    if call.params.get("search") == Some("accurate") {
        return reply::json(&list(call, old).await?);
    }
    there_or_blank(one(call).await?, old).await
}

pub(super) async fn v1_previous(call: &Call<'_>) -> Outcome {
    there_or_blank(previous(call).await?, old).await
}

pub(super) async fn v2(call: &Call<'_>) -> Outcome {
    there(one(call).await?, old).await
}

pub(super) async fn v2_list(call: &Call<'_>) -> Outcome {
    reply::data(&list(call, old).await?)
}

pub(super) async fn v2_previous(call: &Call<'_>) -> Outcome {
    there(previous(call).await?, old).await
}

pub(super) async fn v3(call: &Call<'_>) -> Outcome {
    there(one(call).await?, new).await
}

pub(super) async fn v3_list(call: &Call<'_>) -> Outcome {
    reply::data(&list(call, new).await?)
}

pub(super) async fn v3_previous(call: &Call<'_>) -> Outcome {
    there(previous(call).await?, new).await
}

/// Lists all configurations of a namespace in the v1 format.
pub(super) async fn v1_configs(call: &Call<'_>) -> Outcome {
    search::all(call).await?.reply(Form::V1All)
}

/// Lists all configurations of a namespace in the v2 format.
pub(super) async fn v2_configs(call: &Call<'_>) -> Outcome {
    search::all(call).await?.reply(Form::V2All)
}

/// Lists all configurations of a namespace in the v3 format.
pub(super) async fn v3_configs(call: &Call<'_>) -> Outcome {
    search::all(call).await?.reply(Form::V3All)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_written_as_java_does() {
        assert_eq!(date(1_714_838_400_007), "2024-05-04T16:00:00.007+00:00");
    }
}
