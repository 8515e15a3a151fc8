//! Errors of a node of 0.6.0, which sends no reasons.

use muster_api::import::MEMBERS_NOT_SEEDED;
use muster_api::reasons::ErrorReason;

/// Infers the one reason on which a decision depends. Other errors are shown in the node's words.
pub(super) fn infer_reason(message: &str) -> Option<ErrorReason> {
    message.starts_with(MEMBERS_NOT_SEEDED).then_some(ErrorReason::MembersNotSeeded)
}
