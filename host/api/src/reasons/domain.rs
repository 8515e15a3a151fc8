//! The reasons of the errors of `core`.

use super::{ErrorReason, HasReason};
use muster_core::access::approval::ApprovalDenied;
use muster_core::checks::check_timing::InvalidTiming;
use muster_core::cluster::write_failure::ProposeErrorKind;
use muster_core::config::{InvalidConfig, MAX_TAGS, QuotaExceeded};
use muster_core::model::service::SelectorError;
use muster_core::model::validate::{InvalidInstance, InvalidParam};
use muster_core::naming::{DeleteServiceError, RegisterError};

impl HasReason for ProposeErrorKind {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::NoLeader => ErrorReason::NoLeader,
            Self::OutcomeUnknown => ErrorReason::OutcomeUnknown,
            Self::Overloaded => ErrorReason::LeaderOverloaded,
            Self::DiskFull => ErrorReason::DiskFull,
            Self::Other => return None,
        })
    }
}

impl HasReason for InvalidParam {
    fn reason(&self) -> Option<ErrorReason> {
        Some(parameter_reason(self, false))
    }
}

fn parameter_reason(problem: &InvalidParam, relaxable: bool) -> ErrorReason {
    match *problem {
        InvalidParam::TooLong { label, max } => {
            ErrorReason::ParameterTooLong { parameter: label.into(), max, relaxable }
        }
        InvalidParam::Characters { label } => {
            ErrorReason::InvalidCharacters { parameter: label.into(), relaxable }
        }
        InvalidParam::Port => ErrorReason::InvalidPort,
        InvalidParam::NeedsRelaxedNames(ref problem) => parameter_reason(problem, true),
    }
}

impl HasReason for InvalidInstance {
    fn reason(&self) -> Option<ErrorReason> {
        match self {
            Self::ClusterName(_) => Some(ErrorReason::InvalidClusterName),
            Self::Weight => Some(ErrorReason::InvalidWeight),
            Self::Timing => None,
        }
    }
}

impl HasReason for InvalidTiming {
    fn reason(&self) -> Option<ErrorReason> {
        let Self { key, range } = self;
        Some(ErrorReason::MetadataOutOfRange { key: (*key).into(), min: *range.start(), max: *range.end() })
    }
}

impl HasReason for SelectorError {
    fn reason(&self) -> Option<ErrorReason> {
        match self {
            Self::Expression => Some(ErrorReason::InvalidSelector),
            Self::UnknownType => None,
        }
    }
}

impl HasReason for RegisterError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::ServiceIsPersistent(name) => ErrorReason::ServiceIsPersistent { service: name.clone() },
            Self::ServiceIsEphemeral(name) => ErrorReason::ServiceIsEphemeral { service: name.clone() },
            Self::UnknownIdGenerator(_) | Self::TargetDenied(_) | Self::Quota(_) => return None,
        })
    }
}

impl HasReason for DeleteServiceError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::NotFound(name) => ErrorReason::ServiceNotFound { service: name.clone() },
            Self::NotEmpty(name) => ErrorReason::ServiceNotEmpty { service: name.clone() },
        })
    }
}

impl HasReason for InvalidConfig {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match *self {
            Self::Blank(_) => ErrorReason::ContentBlank,
            Self::ContentTooLong(max) => ErrorReason::ContentTooLarge { max },
            Self::Tag(ref tag) => ErrorReason::InvalidTag { tag: tag.clone() },
            Self::TooManyTags => ErrorReason::TooManyTags { max: MAX_TAGS },
            Self::TooLong { field, max } => {
                ErrorReason::ParameterTooLong { parameter: field.into(), max, relaxable: false }
            }
            Self::Address(_) => return None,
        })
    }
}

impl HasReason for QuotaExceeded {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match *self {
            Self::Count { limit, .. } => ErrorReason::CountQuotaExceeded { max: limit },
            Self::Size { limit, bytes, .. } => ErrorReason::SizeQuotaExceeded { bytes, max: limit },
        })
    }
}

impl HasReason for ApprovalDenied {
    fn reason(&self) -> Option<ErrorReason> {
        match self {
            Self::Author(role) => Some(ErrorReason::OwnProposal { role: role.clone() }),
            Self::Role(role) => Some(ErrorReason::NotApprover { role: role.clone() }),
            Self::Permission | Self::NotAuthor => None,
        }
    }
}
