//! The reasons of the errors of configurations.

use crate::{PublishError, ReadError, SecretError};
use muster_api::reasons::{ErrorReason, HasReason};
use muster_core::config::{MAX_CHANGE_BYTES, MAX_CHANGE_EDITS, MAX_GRAY_VERSIONS, MAX_SECRET_BYTES};

impl HasReason for PublishError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::InEdit(key, error) => {
                ErrorReason::EditRefused { config: key.to_string(), cause: Box::new(error.reason()?) }
            }
            Self::ChangeTooLarge => {
                ErrorReason::ChangeTooLarge { edits: MAX_CHANGE_EDITS, bytes: MAX_CHANGE_BYTES }
            }
            Self::Syntax { kind, syntax_error } | Self::BreaksSyntax { kind, syntax_error } => {
                ErrorReason::InvalidSyntax {
                    format: kind.as_str().into(),
                    line: syntax_error.line,
                    column: syntax_error.column,
                }
            }
            Self::Validation(_) => ErrorReason::ValidationFailed,
            Self::Conflict | Self::VersionConflict => ErrorReason::ConfigChanged,
            Self::ApprovalRequired(error) => ErrorReason::ApprovalRequired { role: error.approvers().into() },
            Self::ProposalOutdated => ErrorReason::ProposalEnded,
            Self::ProposalExists => ErrorReason::ProposalExists,
            Self::TooManyGrayVersions => ErrorReason::TooManyBetas { max: MAX_GRAY_VERSIONS },
            Self::Name(error) => error.reason()?,
            Self::Invalid(error) => error.reason()?,
            Self::ApprovalDenied(error) => error.reason()?,
            Self::Secret(error) => error.reason()?,
            Self::Read(error) => error.reason()?,
            Self::Quota(error) => error.reason()?,
            Self::Propose(error) => error.kind().reason()?,
            Self::ListedTwice
            | Self::NotFound
            | Self::TaskFailed
            | Self::ReasonRequired
            | Self::ProposalUnknown
            | Self::TooManyProposals
            | Self::ReadOnly(_)
            | Self::IncompleteUpload => return None,
        })
    }
}

impl HasReason for SecretError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::NoKey => ErrorReason::NoEncryptionKey,
            Self::KeyNotShared { fingerprint, members } => ErrorReason::EncryptionKeyNotShared {
                fingerprint: fingerprint.to_string(),
                members: members.join(", "),
            },
            Self::TooLarge => ErrorReason::SecretTooLarge { max: MAX_SECRET_BYTES },
            Self::KeyNotFirst { .. } | Self::KeysUnknown { .. } | Self::PlainProposal => return None,
        })
    }
}

impl HasReason for ReadError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::Busy => ErrorReason::ConfigBusy,
            Self::KeyMissing { fingerprint, .. } => {
                ErrorReason::EncryptionKeyMissing { fingerprint: fingerprint.to_string() }
            }
            Self::Get(_) | Self::NotCaughtUp | Self::NotAuthentic { .. } => return None,
        })
    }
}
