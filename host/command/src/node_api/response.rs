//! Decodes a node's response, or the error that it reports.

use super::wording::reword;
use crate::Failure;
use crate::node_error::NodeError;
use http::{HeaderMap, Response, StatusCode};
use hyper::body::Bytes;
use muster_api::Output;
use muster_api::codes::RESOURCE_CONFLICT;
use muster_api::headers::ERROR_REASON_HEADER;
use muster_api::reasons::ErrorReason;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A response, with the JSON that it was read from.
#[derive(Debug)]
pub struct Received<T> {
    pub data: T,
    /// For `--output`. It has exactly the keys that the node sent, whatever its release.
    pub json: Value,
    pub headers: HeaderMap,
}

impl<T: DeserializeOwned> Received<T> {
    pub(super) fn read(response: Response<Bytes>, output: Output) -> Result<Self, NodeError> {
        let json = match output {
            Output::Envelope => read_envelope(&response)?,
            Output::Json | Output::Stream(_) => serde_json::from_slice(read_text(&response)?)?,
        };
        Ok(Self { data: T::deserialize(&json)?, json, headers: response.into_parts().0.headers })
    }

    /// Returns the data with every string escaped, so that a line break in users' text cannot forge a
    /// line of output.
    pub fn escaped(&self) -> Result<T, Failure> {
        T::deserialize(crate::escaped(&self.json)).map_err(Failure::failed)
    }
}

/// Returns the `data` of a response's envelope.
pub(super) fn read_envelope(response: &Response<Bytes>) -> Result<Value, NodeError> {
    let mut envelope: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    // Nacos refuses some requests with HTTP status 200.
    let is_success = response.status().is_success() && envelope["code"].as_u64().is_none_or(|code| code == 0);
    envelope.get_mut("data").filter(|_| is_success).map(Value::take).ok_or_else(|| rejection(response))
}

/// Returns the body of a route that has no envelope, and reports errors as plain text.
pub(super) fn read_text(response: &Response<Bytes>) -> Result<&[u8], NodeError> {
    let status = response.status();
    let body = response.body();
    if status.is_success() {
        Ok(body)
    } else if status == StatusCode::FORBIDDEN && body.starts_with(b"{") {
        Err(rejection(response))
    } else {
        Err(rejected(response, None, &excerpt(body), false))
    }
}

/// Codes from this one on are Muster's own, and come with a message for users.
const FIRST_OWN_CODE: u64 = 60_000;

/// Returns the error that a response reports.
pub(super) fn rejection(response: &Response<Bytes>) -> NodeError {
    let status = response.status();
    let body = response.body();
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let code = json["code"].as_u64();
    let message = match (json["data"].as_str(), json["message"].as_str()) {
        (data, message) if status.is_success() && code.is_some_and(|code| code != 0) => {
            data.or(message).unwrap_or("request rejected").to_owned()
        }
        (_, Some(message)) if status == StatusCode::FORBIDDEN && json.get("path").is_some() => {
            // A message that names the setting is not Nacos's, and has the fix.
            let reason = json["reason"].as_str().filter(|_| !message.contains("access.clients"));
            let general = || reason.and_then(denial).unwrap_or(message).to_owned();
            missing_permission(&json["permission"]).unwrap_or_else(general)
        }
        // Nacos reports a failed compare-and-set with status 500.
        (Some(data), _) if status.is_client_error() || code == Some(RESOURCE_CONFLICT.number.into()) => {
            data.to_owned()
        }
        (Some(data), _) if code.is_some_and(|code| code >= FIRST_OWN_CODE) => data.to_owned(),
        (None, Some(message)) if code.is_some() => format!("{message} ({status})"),
        // Nacos refuses invalid names in plain text. A proxy sends HTML.
        _ if status == StatusCode::BAD_REQUEST && body.first().is_some_and(u8::is_ascii_alphabetic) => {
            excerpt(body)
        }
        _ => return rejected(response, code, &describe_unexpected(status, body), true),
    };
    rejected(response, code, &message, false)
}

fn rejected(response: &Response<Bytes>, code: Option<u64>, message: &str, is_unexpected: bool) -> NodeError {
    let header = response.headers().get(ERROR_REASON_HEADER);
    let reason = header.and_then(|value| ErrorReason::from_header(value.as_bytes()));
    let message = reword(reason.as_ref(), message);
    NodeError::Rejected {
        status: response.status(),
        code,
        reason: reason.map(Box::new),
        message,
        is_unexpected,
    }
}

/// Describes a response that may not be from a node.
fn describe_unexpected(status: StatusCode, body: &[u8]) -> String {
    if status.is_server_error() && body.starts_with(b"<") {
        return format!(
            "unexpected response {status} from a proxy, which may have found no member that serves; ask a \
             member itself with `muster status --server URL`"
        );
    }
    format!("unexpected response {status}: {}", excerpt(body))
}

/// Describes the `permission` that a 403 response names.
fn missing_permission(permission: &Value) -> Option<String> {
    let action = permission["action"].as_str()?;
    let resource = permission["resource"].as_str()?;
    Some(format!(
        "the user lacks the permission to {action} {resource}: check the name, or ask an administrator to \
         grant it"
    ))
}

/// Returns the cause and the fix for the `reason` of a 403 response whose message is Nacos's.
fn denial(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "unauthenticated" => "the credentials are missing or wrong: run `muster login`, or set MUSTER_TOKEN",
        "invalid-token" if crate::identity::uses_api_key() => {
            "the API key in MUSTER_TOKEN is removed, mistyped or from another cluster: ask an administrator \
             for a new one"
        }
        "expired" if crate::identity::uses_api_key() => {
            "the API key in MUSTER_TOKEN has expired: ask an administrator for a new one"
        }
        "invalid-token" => {
            "the token is revoked, mistyped or from another cluster, as after a restore: run `muster login` \
             again, or check MUSTER_TOKEN"
        }
        "expired" => "the token has expired: run `muster login` again",
        "forbidden" => {
            "the user lacks a permission. Check the namespace; an administrator can find out more with \
             `muster access check USER ACTION RESOURCE`"
        }
        _ => return None,
    })
}

pub(super) fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(300).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(status: u16, body: &'static str) -> String {
        rejection(&Response::builder().status(status).body(body.into()).unwrap()).to_string()
    }

    #[test]
    fn refused_token_names_the_fix() {
        let body =
            r#"{"path":"/","message":"Code: 401, Message: Invalid signature.","reason":"invalid-token"}"#;
        assert!(message(403, body).ends_with("run `muster login` again, or check MUSTER_TOKEN"));
        assert_eq!(message(403, r#"{"path":"/","message":"wait","reason":"throttled"}"#), "wait");
    }

    #[test]
    fn text_depends_on_the_reason_and_not_on_the_message() {
        for (reason, expected) in [
            (r#"{"code":"user-exists","user":"amy"}"#, "user amy already exists"),
            (
                r#"{"code":"edit-refused","config":"a","cause":{"code":"content-blank"}}"#,
                "a: the content is blank",
            ),
            (r#"{"code":"of-a-later-release"}"#, "other words"),
            ("{", "other words"),
        ] {
            let response = Response::builder().status(400).header("Muster-Error-Reason", reason);
            assert_eq!(rejection(&response.body("other words".into()).unwrap()).to_string(), expected);
        }
    }

    #[test]
    fn page_of_a_proxy_is_not_printed() {
        let message = message(502, "<html>502 Bad Gateway</html>");
        assert!(message.contains("502 Bad Gateway from a proxy") && !message.contains('<'), "{message}");
    }
}
