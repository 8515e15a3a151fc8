//! Request and response bodies. Parsing is lenient; output is complete and has no nulls.
//!
//! Source: Nacos `com.alibaba.nacos.api.remote`.

use super::payload::Payload;
use crate::lenient;
use muster_core::Metadata;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// Result codes on the wire. Source: Nacos `NacosException`, `ResponseCode`.
pub mod codes {
    /// `resultCode` of a success.
    pub const SUCCESS: i32 = 200;
    /// `resultCode` of a failure, and `errorCode` of an unexpected error.
    pub const FAIL: i32 = 500;
    /// The node is not ready.
    pub const STARTING: i32 = 300;
    /// The connection has not completed setup.
    pub const UNREGISTERED: i32 = 301;
    /// The request type has no handler.
    pub const NO_HANDLER: i32 = 302;
    /// The input is invalid.
    pub const INVALID: i32 = 400;
    /// Access is denied.
    pub const ACCESS_DENIED: i32 = 403;
    /// The connection is closed.
    pub const DISCONNECTED: i32 = -401;
    /// The request is undecodable or not allowed on this port.
    pub const BAD_GATEWAY: i32 = 502;
    /// A limit is exceeded.
    pub const OVER_THRESHOLD: i32 = 503;
}

/// `ConnectionSetupRequest`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ConnectionSetup {
    #[serde(deserialize_with = "lenient::text")]
    pub client_version: String,
    #[serde(deserialize_with = "lenient::text")]
    pub tenant: String,
    #[serde(deserialize_with = "lenient::texts")]
    pub labels: Metadata,
    /// If present, even when empty, the client waits for the server's abilities.
    pub ability_table: Option<IgnoredAny>,
}

/// A client's response to a push.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Ack {
    #[serde(deserialize_with = "lenient::text")]
    pub request_id: String,
    pub result_code: Option<i64>,
    pub success: Option<bool>,
}

impl Ack {
    /// Returns whether the client accepted the push. A missing result means success.
    pub(super) fn is_success(&self) -> bool {
        self.result_code.map_or(self.success.unwrap_or(true), |code| code == i64::from(codes::SUCCESS))
    }
}

/// A body without fields of its own.
#[derive(Serialize)]
pub struct EmptyBody {}

/// A successful response with additional fields.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SuccessBody<T: Serialize> {
    result_code: i32,
    error_code: i32,
    #[serde(flatten)]
    rest: T,
    success: bool,
}

impl<T: Serialize> SuccessBody<T> {
    pub(super) const fn new(rest: T) -> Self {
        Self { result_code: codes::SUCCESS, error_code: 0, rest, success: true }
    }
}

/// A failure: `ErrorResponse`, or the request's own response type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcFailure {
    /// `resultCode`
    pub result_code: i32,
    /// `errorCode`
    pub error_code: i32,
    /// Human-readable description.
    pub message: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FailureBody<'a> {
    result_code: i32,
    error_code: i32,
    message: &'a str,
    success: bool,
}

impl GrpcFailure {
    /// Creates a failure with `resultCode` 500, as used before a handler is called.
    pub fn with_error_code(error_code: i32, message: impl Into<String>) -> Self {
        Self { result_code: codes::FAIL, error_code, message: message.into() }
    }

    /// Creates a failure like a handler's coded exception, with equal result and error codes.
    pub fn coded(code: i32, message: impl Into<String>) -> Self {
        Self { result_code: code, error_code: code, message: message.into() }
    }

    /// Creates a failure like a coded unchecked exception, whose message includes the code (N241).
    pub fn unchecked(code: i32, message: &dyn std::fmt::Display) -> Self {
        Self::coded(code, format!("errCode: {code}, errMsg: {message} "))
    }

    /// Encodes the failure as a payload of type `kind`.
    pub fn payload(&self, kind: &str) -> Payload {
        let Self { result_code, error_code, message } = self;
        let body =
            FailureBody { result_code: *result_code, error_code: *error_code, message, success: false };
        Payload::json(kind, &body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n227_failures_have_the_documented_forms() {
        let text = |failure: &GrpcFailure| {
            String::from_utf8(failure.payload("ErrorResponse").body.unwrap().value.to_vec()).unwrap()
        };
        assert_eq!(
            text(&GrpcFailure::with_error_code(codes::UNREGISTERED, "Connection is unregistered.")),
            r#"{"resultCode":500,"errorCode":301,"message":"Connection is unregistered.","success":false}"#
        );
        assert_eq!(GrpcFailure::unchecked(400, &"no").message, "errCode: 400, errMsg: no ");
    }
}
