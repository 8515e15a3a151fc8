//! Hides the locked-out clients in a status from callers who may read it only because clients need no login.
//! Their user names would tell a password guesser what to try.

use http::HeaderValue;
use muster_api::headers::REDACTED_HEADER;
use muster_core::access::{AccessRequirement, Action, ResourceKind};
use muster_protocols::http::router::HttpResult;
use muster_protocols::http::{HttpCall, reply};
use serde_json::Value;

/// Responds with `data`, which contains the statuses of any number of members.
pub(super) async fn reply_redacted<S>(call: &HttpCall<'_, S>, mut data: Value) -> HttpResult {
    let mut caller = call.identify().await?;
    caller.anonymous = caller.anonymous.with_logins_required();
    let may_see = caller.satisfies(AccessRequirement::Permission(Action::Read, ResourceKind::Members));
    let is_redacted = !may_see && redact(&mut data);
    let mut response = reply::data(&data)?;
    if is_redacted {
        response.headers_mut().insert(REDACTED_HEADER, HeaderValue::from_static("lockedOut"));
    }
    Ok(response)
}

/// Empties every `lockedOut` list, and returns whether any had entries.
fn redact(value: &mut Value) -> bool {
    if let Some(clients) = value.get_mut("lockedOut").and_then(Value::as_array_mut) {
        return !std::mem::take(clients).is_empty();
    }
    let count = match value {
        Value::Array(items) => items.iter_mut().map(redact).filter(|has_any| *has_any).count(),
        Value::Object(fields) => fields.values_mut().map(redact).filter(|has_any| *has_any).count(),
        _ => 0,
    };
    count > 0
}
