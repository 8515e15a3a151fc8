//! API errors, and their rendering for each API version.

use super::codes::{self, Code};
use crate::access::Denied;
use http::StatusCode;
use muster_base::incident::incident;
use muster_core::validate::ParamProblem;
use std::borrow::Cow;
use std::fmt;

/// The format in which an API renders errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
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
    pub(super) kind: Kind,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Kind {
    /// A missing parameter: its name, its Java type, whether Nacos leaves the check to its framework, and a
    /// hint if it may be in an unparsed body.
    Missing { name: &'static str, kind: &'static str, framework: bool, elsewhere: String },
    /// A message and the envelope's code.
    Coded { code: Code, text: Cow<'static, str> },
    /// A parameter validation error, sent as plain text in every format.
    Bare(String),
    /// A server error. The text becomes the envelope's message.
    Fault(String),
    /// Access is denied.
    Denied(Denied),
}

impl ApiError {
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
        let kind = Kind::Missing { name, kind, framework, elsewhere: String::new() };
        Self { status: StatusCode::BAD_REQUEST, kind }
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
        Self::illegal(format!(
            "Param '{name}' is not UTF-8 text: send it in UTF-8."
        ))
    }

    /// A non-ASCII parameter whose declared `charset` is not UTF-8 (400).
    pub fn other_charset(name: &str, charset: &str) -> Self {
        Self::illegal(format!(
            "Param '{name}' has non-ASCII characters, but its declared charset is '{charset}': send \
             and declare UTF-8."
        ))
    }

    /// More than `max` parameters (400).
    pub fn too_many_params(most: usize) -> Self {
        Self::illegal(format!("the request has more than {most} parameters"))
    }

    /// If a parameter is missing, adds a hint that a body of type `kind` is not searched for parameters.
    #[must_use]
    pub fn beside_body_of(mut self, kind: &str) -> Self {
        if let Kind::Missing { elsewhere, .. } = &mut self.kind {
            *elsewhere = format!(
                " (the body is '{kind}', which is not searched for parameters: send \
                 'application/x-www-form-urlencoded')"
            );
        }
        self
    }

    /// An error with a specific status and code.
    pub fn coded(status: StatusCode, code: Code, text: impl Into<Cow<'static, str>>) -> Self {
        Self { status, kind: Kind::Coded { code, text: text.into() } }
    }

    /// A bad request (400) with a specific code.
    pub fn refused(code: Code, text: impl Into<Cow<'static, str>>) -> Self {
        Self::coded(StatusCode::BAD_REQUEST, code, text)
    }

    /// A missing resource (404).
    pub fn not_found(code: Code, text: impl Into<Cow<'static, str>>) -> Self {
        Self::coded(StatusCode::NOT_FOUND, code, text)
    }

    /// A server error (500) whose text the client may see.
    pub fn fault(error: &impl fmt::Display) -> Self {
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, kind: Kind::Fault(error.to_string()) }
    }

    /// A server error (500) whose cause is logged. The client gets an incident id.
    pub fn internal(error: &impl fmt::Display) -> Self {
        Self::fault(&incident(error))
    }

    /// The node is overloaded, stopping or without a quorum (503).
    pub fn unavailable(error: &impl fmt::Display) -> Self {
        Self { status: StatusCode::SERVICE_UNAVAILABLE, kind: Kind::Fault(error.to_string()) }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns whether the node, rather than the request, caused the error.
    pub fn is_fault(&self) -> bool {
        matches!(self.kind, Kind::Fault(_))
    }

    /// Returns the message as v1 words it.
    pub fn text(&self) -> Cow<'_, str> {
        match &self.kind {
            Kind::Missing { name, framework: false, elsewhere, .. } => {
                format!("Param '{name}' is required.{elsewhere}").into()
            }
            Kind::Missing { name, framework: true, elsewhere, .. } => {
                format!("Parameter '{name}' is missing{elsewhere}").into()
            }
            Kind::Coded { text, .. } => text.as_ref().into(),
            Kind::Bare(text) | Kind::Fault(text) => text.as_str().into(),
            Kind::Denied(denied) => denied.to_string().into(),
        }
    }

    /// Returns the reason if access was denied.
    pub fn denied(&self) -> Option<Denied> {
        match self.kind {
            Kind::Denied(denied) => Some(denied),
            _ => None,
        }
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        let status = match denied {
            Denied::Slowed(_) | Denied::TooOften(_) => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::FORBIDDEN,
        };
        Self { status, kind: Kind::Denied(denied) }
    }
}

impl From<ParamProblem> for ApiError {
    fn from(problem: ParamProblem) -> Self {
        Self { status: StatusCode::BAD_REQUEST, kind: Kind::Bare(problem.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    async fn body(error: &ApiError, dialect: Dialect) -> String {
        let bytes = error.render(dialect).into_body().collect().await.unwrap();
        String::from_utf8(bytes.to_bytes().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn n051_n052_n170_a_missing_parameter_is_named_in_each_dialect() {
        let error = ApiError::missing("ip");
        assert_eq!(error.status(), StatusCode::BAD_REQUEST);
        assert_eq!(body(&error, Dialect::Text).await, "Param 'ip' is required.");
        assert_eq!(
            body(&error, Dialect::Envelope).await,
            r#"{"code":10000,"message":"parameter missing","data":"Required parameter 'ip' type String is not present"}"#
        );
        assert_eq!(
            body(&ApiError::missing_in_framework("entry"), Dialect::Text).await,
            "Parameter 'entry' is missing"
        );
    }

    #[tokio::test]
    async fn a_missing_parameter_may_be_in_a_body_that_is_not_read() {
        let error = ApiError::missing("ip").beside_body_of("application/json");
        let text = body(&error, Dialect::Text).await;
        assert!(text.starts_with("Param 'ip' is required. (the body is 'application/json'"), "{text}");
        assert!(body(&error, Dialect::Envelope).await.contains("is not present (the body is"));
        let other = ApiError::illegal("no");
        assert_eq!(other.clone().beside_body_of("application/json"), other);
    }

    #[tokio::test]
    async fn broken_limits_are_bare_text_in_every_dialect() {
        let error = ApiError::from(ParamProblem::Port);
        let text = "Param 'port' is illegal, the value should be between 0 and 65535.";
        assert_eq!(body(&error, Dialect::Text).await, text);
        assert_eq!(body(&error, Dialect::Envelope).await, text);
    }

    #[tokio::test]
    async fn a_fault_puts_its_text_into_the_message() {
        let error = ApiError::fault(&"no leader");
        assert_eq!(
            body(&error, Dialect::Envelope).await,
            r#"{"code":30000,"message":"no leader","data":null}"#
        );
        assert!(error.is_fault() && !ApiError::missing("x").is_fault());
    }
}
