//! Builds and signs the request for each format.

use crate::format::Format;
use crate::message;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use muster_sdk::event_hook::{Duration, Event, Fault, Request, Settings};
use serde_json::{Map, Value, json};
use sha2::Sha256;

fn hmac(key: &str, message: &str) -> Result<Vec<u8>, Fault> {
    let mac =
        Hmac::<Sha256>::new_from_slice(key.as_bytes()).map_err(|_| Fault::internal("invalid signing key"))?;
    Ok(mac.chain_update(message).finalize().into_bytes().to_vec())
}

fn event_json(event: &Event) -> Value {
    let fields: Map<_, _> =
        event.fields.iter().map(|(key, value)| (key.clone(), value.as_str().into())).collect();
    json!({
        "id": event.id,
        "kind": event.kind,
        "at": event.time_ms as u64,
        "summary": event.summary,
        "fields": fields,
    })
}

/// Returns the request for `events`, or for their counts after a `refusal`.
/// `now` is the time since the Unix epoch.
pub(crate) fn build(
    format: Format,
    events: &[Event],
    refusal: Option<&str>,
    settings: &Settings,
    now: Duration,
) -> Result<Request, Fault> {
    let text = || match refusal {
        None => message::render(format, settings.text("title"), events),
        Some(refusal) => message::render_counts(format, settings.text("title"), events, refusal),
    };
    let secret = settings.get("secret").filter(|secret| !secret.is_empty());
    let mut body = match format {
        Format::Json => json!({"events": events.iter().map(event_json).collect::<Vec<_>>()}),
        Format::Slack => {
            json!({"text": text(), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
        }
        Format::DingTalk | Format::WeCom => json!({"msgtype": "text", "text": {"content": text()}}),
        Format::Feishu => json!({"msg_type": "text", "content": {"text": text()}}),
    };
    let seconds = now.as_secs().to_string();
    let mut request = match (format, secret) {
        (Format::Json, Some(secret)) => {
            let body = body.to_string();
            let signature = format!("sha256={}", hex::encode(hmac(secret, &format!("{seconds}.{body}"))?));
            Request::post("", body)
                .header("x-muster-timestamp", &seconds)
                .header("x-muster-signature", &signature)
        }
        (Format::DingTalk, Some(secret)) => {
            let millis = now.as_millis();
            let signature = STANDARD.encode(hmac(secret, &format!("{millis}\n{secret}"))?);
            let signature: String = form_urlencoded::byte_serialize(signature.as_bytes()).collect();
            Request::post(format!("?timestamp={millis}&sign={signature}"), body.to_string())
        }
        (Format::Feishu, Some(secret)) => {
            // Feishu uses the signed text as the key, and an empty message.
            body["sign"] = STANDARD.encode(hmac(&format!("{seconds}\n{secret}"), "")?).into();
            body["timestamp"] = seconds.into();
            Request::post("", body.to_string())
        }
        _ => Request::post("", body.to_string()),
    };
    if let Some(value) = settings.get("authorization").filter(|value| !value.is_empty()) {
        request = request.header("authorization", value);
    }
    Ok(request.header("content-type", "application/json; charset=utf-8"))
}
