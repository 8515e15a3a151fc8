//! Errors of gRPC handlers.

use super::messages::{GrpcFailure, codes};
use crate::access::AccessDenied;
use muster_core::model::validate;

/// A handler's failure, and the response type that carries it.
pub enum HandlerError {
    /// Sent as the request's own response type.
    Typed(GrpcFailure),
    /// Sent as `ErrorResponse`.
    Generic(GrpcFailure),
}

impl From<GrpcFailure> for HandlerError {
    fn from(failure: GrpcFailure) -> Self {
        Self::Generic(failure)
    }
}

impl From<AccessDenied> for HandlerError {
    /// SDKs log in again after [`codes::ACCESS_DENIED`] (A017).
    fn from(denied: AccessDenied) -> Self {
        let code = match denied {
            AccessDenied::LoginThrottled(_) | AccessDenied::RateLimited(_) => codes::OVER_THRESHOLD,
            AccessDenied::Unverifiable | AccessDenied::ProviderUnavailable => codes::FAIL,
            _ => codes::ACCESS_DENIED,
        };
        Self::Typed(GrpcFailure::with_error_code(code, denied.to_string()))
    }
}

impl From<validate::InvalidParam> for HandlerError {
    /// Uses Nacos's format for failed parameter checks (N050).
    fn from(problem: validate::InvalidParam) -> Self {
        Self::Typed(GrpcFailure {
            result_code: codes::FAIL,
            error_code: codes::INVALID,
            message: format!("Param check invalid:{problem}"),
        })
    }
}

impl From<serde_json::Error> for HandlerError {
    fn from(error: serde_json::Error) -> Self {
        Self::Generic(GrpcFailure::with_error_code(codes::BAD_GATEWAY, error.to_string()))
    }
}
