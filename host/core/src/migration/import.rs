//! Results of importing items from another server.

use crate::model::validate::InvalidParam;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Status of an item relative to the stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ImportStatus {
    /// It does not exist yet.
    New,
    /// It replaces or deletes what an earlier import wrote.
    Changed,
    /// It is already stored.
    Unchanged,
    /// It differs from data that were written here, or that are newer.
    Conflicting,
    /// It is invalid, or exceeds a limit or quota.
    Refused,
    /// It would have no effect.
    Skipped,
}

/// The result for one item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImportResult {
    /// Status before the request.
    pub status: ImportStatus,
    /// Identifies the reason.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// The validation error of a refused item.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Whether the setting `compat.relaxed-names` would remove the refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relaxable: bool,
}

impl ImportStatus {
    /// Returns whether an item with this status is written.
    pub const fn is_written(self, overwrite: bool) -> bool {
        matches!((self, overwrite), (Self::New | Self::Changed, _) | (Self::Conflicting, true))
    }

    /// Returns a result with a reason code.
    pub fn because(self, code: &str) -> ImportResult {
        ImportResult { status: self, code: code.to_owned(), message: String::new(), relaxable: false }
    }
}

impl ImportResult {
    /// Returns the result for an item that failed validation.
    pub fn refused(code: &str, error: impl std::fmt::Display) -> Self {
        Self { message: error.to_string(), ..ImportStatus::Refused.because(code) }
    }

    /// Returns the result for an item with an invalid name or value.
    pub fn invalid(code: &str, error: InvalidParam) -> Self {
        Self { relaxable: matches!(error, InvalidParam::NeedsRelaxedNames(_)), ..Self::refused(code, error) }
    }
}

impl From<ImportStatus> for ImportResult {
    fn from(status: ImportStatus) -> Self {
        status.because("")
    }
}
