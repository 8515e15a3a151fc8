//! API errors, and their rendering for each API version.

use super::codes::{self, ResultCode};
use crate::access::AccessDenied;
use crate::incident::incident;
use http::StatusCode;
use muster_api::common::RequiredPermission;
use muster_api::reasons::{ErrorReason, HasReason};
use muster_core::access::{Action, ResourceRef};
use muster_core::model::validate::InvalidParam;
use std::borrow::Cow;
use std::fmt;

/// The format in which an API renders errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorFormat {
    /// v1: plain text.
    Text,
    /// v1 core and console: `{"code":200,"message":…,"data":…}`
    Rest,
    /// v2 and v3: `{"code":0,"message":…,"data":…}`
    Envelope,
}

/// An error response. Contains only what the client may see.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiError {
    pub(super) status: StatusCode,
    pub(super) kind: ApiErrorKind,
    pub(super) reason: Option<Box<ErrorReason>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum ApiErrorKind {
    /// A missing parameter: its name, its Java type, whether Nacos leaves the check to its framework, and a
    /// hint if it may be in an unparsed body.
    Missing { name: &'static str, kind: &'static str, framework: bool, hint: String },
    /// A message and the envelope's code.
    Coded { code: ResultCode, text: Cow<'static, str> },
    /// A parameter validation error, sent as plain text in every format.
    Plain(String),
    /// A server error. The text becomes the envelope's message.
    Server(String),
    /// Access is denied.
    Denied(AccessDenied, Option<Box<RequiredPermission>>),
}

/// Maximum length of a message, which may quote a parameter.
const MAX_MESSAGE_BYTES: usize = 16 << 10;

fn truncated(text: Cow<'static, str>) -> Cow<'static, str> {
    if text.len() <= MAX_MESSAGE_BYTES {
        return text;
    }
    format!("{}…", &text[..text.floor_char_boundary(MAX_MESSAGE_BYTES)]).into()
}

impl ApiError {
    const fn new(status: StatusCode, kind: ApiErrorKind) -> Self {
        Self { status, kind, reason: None }
    }

    /// Gives the error the reason of `cause`, which the response has in a header.
    #[must_use]
    pub fn with_reason(self, cause: &impl HasReason) -> Self {
        Self { reason: cause.reason().map(Box::new), ..self }
    }

    /// A required parameter is missing or blank.
    pub fn missing(name: &'static str) -> Self {
        Self::missing_kind(name, "String", false)
    }

    /// As [`ApiError::missing`], worded by Nacos's web framework on v1.
    pub fn missing_in_framework(name: &'static str) -> Self {
        Self::missing_kind(name, "String", true)
    }

    /// As [`ApiError::missing`], for a parameter of another Java type.
    pub fn missing_kind(name: &'static str, kind: &'static str, framework: bool) -> Self {
        let kind = ApiErrorKind::Missing { name, kind, framework, hint: String::new() };
        Self::new(StatusCode::BAD_REQUEST, kind)
            .with_reason(&ErrorReason::ParameterMissing { parameter: name.into() })
    }

    /// An invalid argument (400).
    pub fn illegal(text: impl Into<Cow<'static, str>>) -> Self {
        Self::coded(StatusCode::BAD_REQUEST, codes::PARAMETER_VALIDATE_ERROR, text)
    }

    /// An invalid number (400), worded as in Java.
    pub fn not_a_number(text: &str) -> Self {
        Self::illegal(format!("For input string: \"{text}\""))
    }

    /// A parameter that is not UTF-8 (400). Other charsets are never guessed.
    pub fn not_utf8(name: &str) -> Self {
        Self::illegal(format!("Param '{name}' is not UTF-8 text: send it in UTF-8."))
    }

    /// A non-ASCII parameter whose declared `charset` is not UTF-8 (400).
    pub fn other_charset(name: &str, charset: &str) -> Self {
        Self::illegal(format!(
            "Param '{name}' has non-ASCII characters, but its declared charset is '{charset}': send \
             and declare UTF-8."
        ))
    }

    /// More than `max` parameters (400).
    pub fn too_many_params(max: usize) -> Self {
        Self::illegal(format!("the request has more than {max} parameters"))
    }

    /// If a parameter is missing, adds a hint that a body of type `kind` is not searched for parameters.
    #[must_use]
    pub fn with_body_hint(mut self, kind: &str) -> Self {
        if let ApiErrorKind::Missing { hint, .. } = &mut self.kind {
            *hint = format!(
                " (the body is '{kind}', which is not searched for parameters: send \
                 'application/x-www-form-urlencoded')"
            );
        }
        self
    }

    /// An error with a specific status and code.
    pub fn coded(status: StatusCode, code: ResultCode, text: impl Into<Cow<'static, str>>) -> Self {
        Self::new(status, ApiErrorKind::Coded { code, text: truncated(text.into()) })
    }

    /// A bad request (400) with a specific code.
    pub fn bad_request(code: ResultCode, text: impl Into<Cow<'static, str>>) -> Self {
        Self::coded(StatusCode::BAD_REQUEST, code, text)
    }

    /// A missing resource (404).
    pub fn not_found(code: ResultCode, text: impl Into<Cow<'static, str>>) -> Self {
        Self::coded(StatusCode::NOT_FOUND, code, text)
    }

    /// A server error (500) whose text the client may see.
    pub fn server_error(error: &impl fmt::Display) -> Self {
        let kind = ApiErrorKind::Server(truncated(error.to_string().into()).into());
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, kind)
    }

    /// A server error (500) whose cause is logged. The client gets an incident id.
    pub fn internal(error: &impl fmt::Display) -> Self {
        Self::server_error(&incident(error))
    }

    /// This node cannot serve the request, but another member may (503): it is overloaded, stopping or
    /// without a quorum.
    ///
    /// Load balancers repeat such a request and count it against the member.
    /// For a failure that all members share, use [`ApiError::server_error`].
    pub fn unavailable(error: &impl fmt::Display) -> Self {
        let kind = ApiErrorKind::Server(truncated(error.to_string().into()).into());
        Self::new(StatusCode::SERVICE_UNAVAILABLE, kind)
    }

    /// The caller may not perform `action` on `resource` (403).
    pub fn forbidden(action: Action, resource: &ResourceRef<'_>) -> Self {
        let permission =
            RequiredPermission { action: action.as_str().into(), resource: resource.to_string() };
        let kind = ApiErrorKind::Denied(AccessDenied::Forbidden, Some(Box::new(permission)));
        Self::new(StatusCode::FORBIDDEN, kind).with_reason(&ErrorReason::Forbidden)
    }

    /// Returns the permission that the caller lacks, if that is the cause.
    pub(super) fn required_permission(&self) -> Option<&RequiredPermission> {
        match &self.kind {
            ApiErrorKind::Denied(_, permission) => permission.as_deref(),
            _ => None,
        }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns the code in the response's envelope, if the error has one of its own.
    pub fn code(&self) -> Option<ResultCode> {
        match self.kind {
            ApiErrorKind::Coded { code, .. } => Some(code),
            _ => None,
        }
    }

    /// Returns whether the node, rather than the request, caused the error.
    pub fn is_server_error(&self) -> bool {
        matches!(self.kind, ApiErrorKind::Server(_))
    }

    /// Returns the message as v1 words it.
    pub fn text(&self) -> Cow<'_, str> {
        match &self.kind {
            ApiErrorKind::Missing { name, framework: false, hint, .. } => {
                format!("Param '{name}' is required.{hint}").into()
            }
            ApiErrorKind::Missing { name, framework: true, hint, .. } => {
                format!("Parameter '{name}' is missing{hint}").into()
            }
            ApiErrorKind::Coded { text, .. } => text.as_ref().into(),
            ApiErrorKind::Plain(text) | ApiErrorKind::Server(text) => text.as_str().into(),
            ApiErrorKind::Denied(denied, _) => denied.to_string().into(),
        }
    }

    /// Returns the reason if access was denied.
    pub fn denied(&self) -> Option<AccessDenied> {
        match self.kind {
            ApiErrorKind::Denied(denied, _) => Some(denied),
            _ => None,
        }
    }
}

impl HasReason for ApiError {
    fn reason(&self) -> Option<ErrorReason> {
        self.reason.as_deref().cloned()
    }
}

impl From<AccessDenied> for ApiError {
    fn from(denied: AccessDenied) -> Self {
        let status = match denied {
            AccessDenied::LoginThrottled(_) | AccessDenied::RateLimited(_) => StatusCode::TOO_MANY_REQUESTS,
            AccessDenied::Unverifiable => return Self::unavailable(&denied).with_reason(&denied),
            AccessDenied::ProviderUnavailable => return Self::server_error(&denied).with_reason(&denied),
            _ => StatusCode::FORBIDDEN,
        };
        Self::new(status, ApiErrorKind::Denied(denied, None)).with_reason(&denied)
    }
}

impl From<InvalidParam> for ApiError {
    fn from(problem: InvalidParam) -> Self {
        Self::new(StatusCode::BAD_REQUEST, ApiErrorKind::Plain(problem.to_string())).with_reason(&problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    async fn body(error: &ApiError, format: ErrorFormat) -> String {
        let bytes = error.render(format).into_body().collect().await.unwrap();
        String::from_utf8(bytes.to_bytes().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn n051_n052_n170_missing_parameter_is_named_in_each_format() {
        let error = ApiError::missing("ip");
        assert_eq!(error.status(), StatusCode::BAD_REQUEST);
        assert_eq!(body(&error, ErrorFormat::Text).await, "Param 'ip' is required.");
        assert_eq!(
            body(&error, ErrorFormat::Envelope).await,
            r#"{"code":10000,"message":"parameter missing","data":"Required parameter 'ip' type String is not present"}"#
        );
        assert_eq!(
            body(&ApiError::missing_in_framework("entry"), ErrorFormat::Text).await,
            "Parameter 'entry' is missing"
        );
    }

    #[tokio::test]
    async fn missing_parameter_hints_at_an_unparsed_body() {
        let error = ApiError::missing("ip").with_body_hint("application/json");
        let text = body(&error, ErrorFormat::Text).await;
        assert!(text.starts_with("Param 'ip' is required. (the body is 'application/json'"), "{text}");
        assert!(body(&error, ErrorFormat::Envelope).await.contains("is not present (the body is"));
        let other = ApiError::illegal("no");
        assert_eq!(other.clone().with_body_hint("application/json"), other);
    }

    #[tokio::test]
    async fn validation_errors_are_plain_text_in_every_format() {
        let error = ApiError::from(InvalidParam::Port);
        let text = "Param 'port' is illegal, the value should be between 0 and 65535.";
        assert_eq!(body(&error, ErrorFormat::Text).await, text);
        assert_eq!(body(&error, ErrorFormat::Envelope).await, text);
    }

    #[tokio::test]
    async fn server_error_text_is_the_envelope_message() {
        let error = ApiError::server_error(&"no leader");
        assert_eq!(
            body(&error, ErrorFormat::Envelope).await,
            r#"{"code":30000,"message":"no leader","data":null}"#
        );
        assert!(error.is_server_error() && !ApiError::missing("x").is_server_error());
    }
}
