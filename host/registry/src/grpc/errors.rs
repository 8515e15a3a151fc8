//! Maps registry errors to gRPC responses.

use crate::catalog::SearchError;
use crate::lists::NotCurrent;
use crate::naming::{NamingError, WriteError};
use muster_core::model::validate;
use muster_core::naming::{QuotaExceeded, RegisterError};
use muster_protocols::grpc::{GrpcFailure, HandlerError, codes};
use muster_protocols::incident::incident;

impl From<NamingError> for HandlerError {
    fn from(error: NamingError) -> Self {
        Self::Generic(match error {
            NamingError::Overloaded => GrpcFailure::coded(codes::OVER_THRESHOLD, error.to_string()),
            NamingError::Stopped => GrpcFailure::coded(codes::FAIL, error.to_string()),
        })
    }
}

impl From<NotCurrent> for HandlerError {
    fn from(error: NotCurrent) -> Self {
        Self::Generic(GrpcFailure::coded(codes::FAIL, error.to_string()))
    }
}

impl From<SearchError> for HandlerError {
    fn from(error: SearchError) -> Self {
        Self::Generic(match error {
            SearchError::Pattern(_) => GrpcFailure::coded(codes::INVALID, error.to_string()),
            SearchError::Busy(_) | SearchError::TimedOut => {
                GrpcFailure::coded(codes::OVER_THRESHOLD, error.to_string())
            }
            SearchError::Failed(error) => GrpcFailure::coded(codes::FAIL, incident(&error)),
        })
    }
}

impl From<WriteError> for HandlerError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Register(error) => registration_error(&error),
            WriteError::Naming(error) => error.into(),
            WriteError::Propose(error) if error.is_internal() => {
                Self::Generic(GrpcFailure::coded(codes::FAIL, incident(&error)))
            }
            WriteError::Propose(_)
            | WriteError::Delete(_)
            | WriteError::Switch(_)
            | WriteError::Exists(_) => Self::Generic(GrpcFailure::coded(codes::FAIL, error.to_string())),
        }
    }
}

pub(super) fn registration_error(error: &RegisterError) -> HandlerError {
    HandlerError::Generic(match error {
        RegisterError::ServiceIsPersistent(_) | RegisterError::ServiceIsEphemeral(_) => {
            GrpcFailure::unchecked(codes::INVALID, error)
        }
        RegisterError::UnknownIdGenerator(_) => GrpcFailure::coded(codes::FAIL, error.to_string()),
        RegisterError::TargetDenied(_) | RegisterError::Quota(_) => {
            GrpcFailure::coded(codes::INVALID, error.to_string())
        }
    })
}

/// Returns the error for a request that would exceed a quota.
pub(super) fn over_quota(error: QuotaExceeded) -> HandlerError {
    registration_error(&error.into())
}

pub(super) fn invalid_instance(problem: validate::InvalidInstance) -> HandlerError {
    HandlerError::Generic(GrpcFailure::coded(codes::INVALID, problem.to_string()))
}
