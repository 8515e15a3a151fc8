//! Errors of gRPC handlers.

use super::messages::{Failure, codes};
use crate::access::Denied;
use muster_core::validate;

/// A handler's failure, and the response type that carries it.
pub enum Refusal {
    /// Sent as the request's own response type.
    Own(Failure),
    /// Sent as `ErrorResponse`.
    Error(Failure),
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self::Error(failure)
    }
}

impl From<Denied> for Refusal {
    /// SDKs log in again after [`codes::NO_RIGHT`].
    fn from(denied: Denied) -> Self {
        let code = match denied {
            Denied::Slowed(_) | Denied::TooOften(_) => codes::OVER_THRESHOLD,
            _ => codes::NO_RIGHT,
        };
        Self::Own(Failure::fixed(code, denied.to_string()))
    }
}

impl From<validate::ParamProblem> for Refusal {
    /// N050
    fn from(problem: validate::ParamProblem) -> Self {
        Self::Own(Failure {
            result_code: codes::FAIL,
            error_code: codes::INVALID,
            message: format!("Param check invalid:{problem}"),
        })
    }
}

impl From<serde_json::Error> for Refusal {
    fn from(error: serde_json::Error) -> Self {
        Self::Error(Failure::fixed(codes::BAD_GATEWAY, error.to_string()))
    }
}
