//! Names of Muster's own headers.

/// Marks a response that may be out of date. Its value is the reason.
pub const STALE_HEADER: &str = "muster-stale";

/// Marks a response from which something was left out that a caller with credentials would get.
pub const REDACTED_HEADER: &str = "muster-redacted";

/// The reason of an error, as JSON.
pub const ERROR_REASON_HEADER: &str = "muster-error-reason";

/// Marks a request that publishes earlier contents again, so that the audit log notes a rollback.
pub const ROLLBACK_HEADER: &str = "muster-rollback";
