//! Maps registry errors to HTTP errors.

use super::codes;
use super::error::ApiError;
use crate::catalog::{PatternError, SearchError};
use crate::lists::NotCurrent;
use crate::naming::{NamingError, PublishedServices, WriteError};
use muster_api::reasons::ErrorReason;
use muster_core::ServiceKey;
use muster_core::checks::check_timing::InvalidTiming;
use muster_core::model::service::SelectorError;
use muster_core::model::validate::InvalidInstance;
use muster_core::naming::{DeleteServiceError, QuotaExceeded, RegisterError};

/// Fails if an address in a service is that of another site's copy, which only that site can change.
pub(crate) fn refuse_site_copy(
    published: &PublishedServices,
    service: &ServiceKey,
    ip: &str,
    port: u16,
) -> Result<(), ApiError> {
    let Some(found) = published.get(service).filter(|found| found.snapshot.has_site_instances()) else {
        return Ok(());
    };
    let mut copies = found.snapshot.site_instances();
    let Some(copy) = copies.find(|copy| copy.instance.ip == ip && copy.instance.port == port) else {
        return Ok(());
    };
    let text = format!(
        "{ip}:{port} is a copy from the site {}, which decides its health, flag and weight",
        copy.site.site
    );
    Err(ApiError::bad_request(codes::INSTANCE_ERROR, text))
}

pub(crate) fn invalid_instance(problem: InvalidInstance) -> ApiError {
    let code = match problem {
        InvalidInstance::Timing | InvalidInstance::ClusterName(_) => codes::INSTANCE_ERROR,
        InvalidInstance::Weight => codes::WEIGHT_ERROR,
    };
    ApiError::bad_request(code, problem.to_string()).with_reason(&problem)
}

pub(crate) fn invalid_selector(error: SelectorError) -> ApiError {
    match error {
        SelectorError::UnknownType | SelectorError::Expression => {
            ApiError::bad_request(codes::SELECTOR_ERROR, error.to_string()).with_reason(&error)
        }
    }
}

pub(crate) fn invalid_timing(error: InvalidTiming) -> ApiError {
    ApiError::illegal(error.to_string()).with_reason(&error)
}

/// Returns the reason for an unknown service, whose status and message differ from route to route.
pub(crate) fn service_not_found(service: &ServiceKey) -> ErrorReason {
    ErrorReason::ServiceNotFound { service: service.grouped() }
}

fn registration_error(error: &RegisterError) -> ApiError {
    match error {
        RegisterError::ServiceIsPersistent(_) | RegisterError::ServiceIsEphemeral(_) => {
            ApiError::bad_request(codes::SERVER_ERROR, format!("errCode: 400, errMsg: {error}"))
        }
        RegisterError::UnknownIdGenerator(_) => ApiError::illegal(error.to_string()),
        RegisterError::TargetDenied(error) => ApiError::bad_request(codes::INSTANCE_ERROR, error.to_string()),
        RegisterError::Quota(error) => over_quota(*error),
    }
}

/// Returns the error for a request that would exceed a quota. Not a 429, because retrying does not help.
pub(crate) fn over_quota(error: QuotaExceeded) -> ApiError {
    ApiError::illegal(error.to_string())
}

impl From<PatternError> for ApiError {
    fn from(error: PatternError) -> Self {
        Self::illegal(error.to_string())
    }
}

impl From<SearchError> for ApiError {
    fn from(error: SearchError) -> Self {
        match error {
            SearchError::Pattern(error) => error.into(),
            SearchError::Busy(_) => Self::unavailable(&error),
            SearchError::TimedOut => Self::server_error(&error),
            SearchError::Failed(error) => Self::internal(&error),
        }
    }
}

fn deletion_error(error: &DeleteServiceError) -> ApiError {
    let code = match error {
        DeleteServiceError::NotFound(_) => codes::SERVICE_NOT_EXIST,
        DeleteServiceError::NotEmpty(_) => codes::SERVICE_DELETE_FAILURE,
    };
    ApiError::bad_request(code, error.to_string())
}

impl From<NamingError> for ApiError {
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Overloaded | NamingError::Stopped => Self::unavailable(&error),
        }
    }
}

impl From<NotCurrent> for ApiError {
    fn from(error: NotCurrent) -> Self {
        Self::unavailable(&error)
    }
}

impl From<WriteError> for ApiError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Register(error) => registration_error(&error).with_reason(&error),
            WriteError::Delete(error) => deletion_error(&error).with_reason(&error),
            WriteError::Switch(error) => Self::illegal(error.to_string()),
            WriteError::Exists(ref service) => {
                Self::bad_request(codes::SERVICE_ALREADY_EXIST, error.to_string())
                    .with_reason(&ErrorReason::ServiceExists { service: service.clone() })
            }
            WriteError::Propose(error) if error.is_internal() => Self::internal(&error),
            WriteError::Propose(error) => Self::server_error(&error).with_reason(&error.kind()),
            WriteError::Naming(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n033_the_weight_error_has_its_code() {
        let text = "instance format invalid: The weights range from 0.0 to 10000.0";
        assert_eq!(
            invalid_instance(InvalidInstance::Weight),
            ApiError::bad_request(codes::WEIGHT_ERROR, text).with_reason(&ErrorReason::InvalidWeight)
        );
        assert_eq!(codes::WEIGHT_ERROR.number, 21_001);
    }
}
