//! Bodies of requests and responses: lenient in what is read, complete and without nulls in what is written.
//! Source: Nacos `com.alibaba.nacos.api.remote`.

use super::lenient;
use super::payload::Payload;
use muster_core::Metadata;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// Result codes on the wire. Source: Nacos `NacosException`, `ResponseCode`.
pub mod codes {
    /// `resultCode` of success
    pub const SUCCESS: i32 = 200;
    /// `resultCode` of failure, and an unexpected error
    pub const FAIL: i32 = 500;
    /// the node is not ready
    pub const STARTING: i32 = 300;
    /// no setup came before
    pub const UNREGISTERED: i32 = 301;
    /// no handler for the type
    pub const NO_HANDLER: i32 = 302;
    /// bad input
    pub const INVALID: i32 = 400;
    /// whoever asks may not
    pub const NO_RIGHT: i32 = 403;
    /// the connection has gone
    pub const DISCONNECTED: i32 = -401;
    /// undecodable, or not allowed from this side
    pub const BAD_GATEWAY: i32 = 502;
    /// over a limit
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
    /// present, even when empty: the client waits for ours
    pub ability_table: Option<IgnoredAny>,
}

/// What a response on the stream says of the push it answers.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Ack {
    #[serde(deserialize_with = "lenient::text")]
    pub request_id: String,
    pub result_code: Option<i64>,
    pub success: Option<bool>,
}

impl Ack {
    /// Whether the client took the push; one that does not say so did.
    pub(super) fn is_success(&self) -> bool {
        self.result_code.map_or(self.success.unwrap_or(true), |code| code == i64::from(codes::SUCCESS))
    }
}

/// A response that says nothing else.
#[derive(Serialize)]
pub struct Empty {}

/// A successful response with whatever else it holds.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Reply<T: Serialize> {
    result_code: i32,
    error_code: i32,
    #[serde(flatten)]
    rest: T,
    success: bool,
}

impl<T: Serialize> Reply<T> {
    /// Success.
    pub(super) const fn of(rest: T) -> Self {
        Self { result_code: codes::SUCCESS, error_code: 0, rest, success: true }
    }
}

/// A failure: `ErrorResponse`, or the request's own response type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// `resultCode`
    pub result_code: i32,
    /// `errorCode`
    pub error_code: i32,
    /// for people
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

impl Failure {
    /// A fixed code, as the front end answers before a handler is asked.
    pub fn fixed(error_code: i32, message: impl Into<String>) -> Self {
        Self { result_code: codes::FAIL, error_code, message: message.into() }
    }

    /// A coded exception of a handler: result and error code are the same.
    pub fn coded(code: i32, message: impl Into<String>) -> Self {
        Self { result_code: code, error_code: code, message: message.into() }
    }

    /// A coded unchecked exception: its text carries its own code (N241).
    pub fn unchecked(code: i32, message: &dyn std::fmt::Display) -> Self {
        Self::coded(code, format!("errCode: {code}, errMsg: {message} "))
    }

    /// As a payload of type `kind`.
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
        let text = |failure: &Failure| {
            String::from_utf8(failure.payload("ErrorResponse").body.unwrap().value.to_vec()).unwrap()
        };
        assert_eq!(
            text(&Failure::fixed(codes::UNREGISTERED, "Connection is unregistered.")),
            r#"{"resultCode":500,"errorCode":301,"message":"Connection is unregistered.","success":false}"#
        );
        assert_eq!(Failure::unchecked(400, &"no").message, "errCode: 400, errMsg: no ");
    }
}
