//! Maps registry errors to gRPC responses.

use crate::catalog::SearchError;
use crate::lists::NotCurrent;
use crate::naming::{NamingError, WriteError};
use muster_base::incident::incident;
use muster_core::naming::{QuotaExceeded, RegisterError};
use muster_core::validate;
use muster_protocols::grpc::{Failure, Refusal, codes};

impl From<NamingError> for Refusal {
    fn from(error: NamingError) -> Self {
        Self::Error(match error {
            NamingError::Overloaded => Failure::coded(codes::OVER_THRESHOLD, error.to_string()),
            NamingError::Stopped => Failure::coded(codes::FAIL, error.to_string()),
        })
    }
}

impl From<NotCurrent> for Refusal {
    fn from(error: NotCurrent) -> Self {
        Self::Error(Failure::coded(codes::FAIL, error.to_string()))
    }
}

impl From<SearchError> for Refusal {
    fn from(error: SearchError) -> Self {
        Self::Error(match error {
            SearchError::Pattern(_) => Failure::coded(codes::INVALID, error.to_string()),
            SearchError::Busy(_) | SearchError::TimedOut => {
                Failure::coded(codes::OVER_THRESHOLD, error.to_string())
            }
            SearchError::Failed(error) => Failure::coded(codes::FAIL, incident(&error)),
        })
    }
}

impl From<WriteError> for Refusal {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Register(error) => not_registered(&error),
            WriteError::Naming(error) => error.into(),
            WriteError::Propose(error) if error.is_internal() => {
                Self::Error(Failure::coded(codes::FAIL, incident(&error)))
            }
            WriteError::Propose(_)
            | WriteError::Delete(_)
            | WriteError::Switch(_)
            | WriteError::Exists(_) => Self::Error(Failure::coded(codes::FAIL, error.to_string())),
        }
    }
}

pub(super) fn not_registered(error: &RegisterError) -> Refusal {
    Refusal::Error(match error {
        RegisterError::ServiceIsPersistent(_) | RegisterError::ServiceIsEphemeral(_) => {
            Failure::unchecked(codes::INVALID, error)
        }
        RegisterError::UnknownIdGenerator(_) => Failure::coded(codes::FAIL, error.to_string()),
        RegisterError::OffLimits(_) | RegisterError::Quota(_) => {
            Failure::coded(codes::INVALID, error.to_string())
        }
    })
}

/// A request that would exceed a limit.
pub(super) fn over_quota(error: QuotaExceeded) -> Refusal {
    not_registered(&error.into())
}

pub(super) fn unfit(problem: validate::InstanceProblem) -> Refusal {
    Refusal::Error(Failure::coded(codes::INVALID, problem.to_string()))
}
