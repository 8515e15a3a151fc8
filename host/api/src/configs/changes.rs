//! Changes: lists of edits that are checked, proposed and applied together.

use super::{BetaRule, ConfigFinding, ConfigSyntaxError, ConfigTypeName, RefusalCause, SkippedValidator};
use crate::common::Verbatim;
use crate::reasons::ErrorReason;

types! {
    /// Apply a change atomically, or propose it.
    ///
    /// Needs read and write permission for each configuration.
    /// A change of several edits has at most 256, with 2 MiB in all.
    pub struct SubmitChange(pub ChangeRequest);

    /// Tell what would happen to a change, without making it.
    ///
    /// Read permission is enough. A change that would be refused has the status 200 and a `refusal`.
    pub struct CheckChange(pub ChangeRequest);

    #[derive(Default)]
    #[serde(deny_unknown_fields)]
    pub struct ChangeRequest {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// At most one for each version. All conditions refer to the state before the change.
        pub edits: Vec<ChangeEdit>,
        /// Stored in the history, and shown to approvers. One line of at most 500 characters.
        pub comment: Option<String>,
        /// Store the change as a proposal. Needs a login.
        #[serde(default)]
        pub propose: bool,
        /// The ids of your own proposals that end if this one is stored. Those that have ended are ignored.
        #[serde(default)]
        pub replaces: Vec<String>,
        /// Return what validators say about secrets, which may quote them. Only in a check.
        #[serde(default)]
        pub reveal: bool,
    }

    /// One edit. A field that its action does not have is refused.
    #[derive(Default)]
    #[serde(deny_unknown_fields)]
    pub struct ChangeEdit {
        pub action: EditAction,
        pub group_name: String,
        pub data_id: String,
        /// `publish`: required.
        pub content: Option<Verbatim>,
        /// `publish`: makes it a beta version for these clients.
        pub rule: Option<BetaRule>,
        /// `promote` and `stop`: the name of the beta version.
        pub version: Option<String>,
        /// `publish`. Default: by the extension of `dataId`, or else unchanged.
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
        /// `publish`. Default: unchanged.
        pub app_name: Option<String>,
        /// `publish` and `details`. Default: unchanged. Empty removes it.
        pub description: Option<String>,
        /// `publish` and `details`. Default: unchanged.
        pub tags: Option<Vec<String>>,
        /// `publish`: the data key of a content that the publisher has encrypted.
        pub encrypted_data_key: Option<String>,
        /// `publish`: have the node encrypt it whatever its name is, as for the copy of a secret.
        #[serde(default)]
        pub secret: bool,
        /// The MD5 that the version must have, or `none` if it must not exist.
        /// For `promote`, that is the beta version.
        pub expected_md5: Option<String>,
        /// The expression that the rule of the beta version must have.
        pub expected_rule: Option<String>,
        /// The MD5 that the version for all clients must have, or `none`.
        pub expected_formal_md5: Option<String>,
    }

    pub struct SubmittedChange {
        /// The id of the proposal, if it was proposed.
        pub proposal: Option<String>,
        pub review: ChangeReview,
    }

    /// The result of checking a change.
    pub struct ChangeReview {
        /// The error with which the change would be refused; for a waiting proposal, the one that an
        /// approver would get.
        pub refusal: Option<ChangeRefusal>,
        /// In the order of the change.
        pub edits: Vec<EditReview>,
    }

    pub struct ChangeRefusal {
        pub status: u16,
        /// `null` for a missing permission and an invalid name.
        pub code: Option<u32>,
        pub message: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reason: Option<ErrorReason>,
    }

    /// The action of an edit, and the version that it applies to.
    pub struct EditTarget {
        pub action: EditAction,
        pub group_name: String,
        pub data_id: String,
        /// The name of the beta version; empty for the version for all clients.
        pub version: String,
    }

    pub struct EditReview {
        #[serde(flatten)]
        pub target: EditTarget,
        /// The version that the affected clients get now.
        /// For a new beta version and a promotion, that is the version for all clients.
        pub before: Option<ReviewedVersion>,
        /// `null` for `delete` and `stop`.
        pub after: Option<ReviewedVersion>,
        /// Only for a proposal. `null` if it is unknown: the proposal is from before all members ran release
        /// 0.6.0, or its bases exceed 4 MiB.
        #[serde(default)]
        pub base: Option<EditBase>,
        pub may_write: bool,
        /// The role that must approve, if the caller may not make this edit directly.
        /// For a proposal, that of any rule.
        pub approvers: Option<String>,
        /// Why the edit is refused even with permission and approval.
        pub refusal: Option<String>,
        /// Accompanies `refusal`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refusal_cause: Option<RefusalCause>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refusal_reason: Option<ErrorReason>,
        pub syntax_error: Option<ConfigSyntaxError>,
        /// The content has a syntax error and `before` has none, and the settings do not exempt it.
        /// Only in a check.
        #[serde(default)]
        pub breaks_syntax: bool,
        pub findings: Vec<ConfigFinding>,
        /// The validators that apply to the configuration but did not run.
        pub skipped: Vec<SkippedValidator>,
        /// The node encrypts this configuration. Contents are returned as plain text all the same.
        pub secret: bool,
        /// A validator reads its rules, such as a schema, from this configuration.
        pub has_rules: bool,
        /// The beta versions whose clients do not get this edit of the version for all clients.
        pub remaining_betas: Vec<String>,
    }

    /// The state on which an edit of a proposal is based.
    pub struct EditBase {
        /// The value of `before` when the edit was proposed; `null` if there was no such version.
        pub version: Option<ReviewedVersion>,
        /// `before` has another content, type or rule now, so proposing `after` again would undo a change.
        pub changed: bool,
    }

    pub struct ReviewedVersion {
        /// Only for a proposal. `null` if it is lost or cannot be decrypted, for `details`, and for stored
        /// versions beyond 16 MiB in one response.
        pub content: Option<String>,
        /// Only for a stored version.
        pub md5: Option<String>,
        pub rule: Option<BetaRule>,
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        pub app_name: Box<str>,
        pub description: Option<Box<str>>,
        pub tags: Vec<Box<str>>,
    }
}

codes! {
    /// `promote` publishes a beta version for all clients and stops it.
    /// `details` changes the description and the tags.
    #[derive(Default)]
    pub enum EditAction { #[default] Publish, Promote, Stop, Delete, Details }
}

impl EditReview {
    /// Returns the cause and the text of the refusal.
    pub fn refused(&self) -> Option<(RefusalCause, &str)> {
        Some((self.refusal_cause.unwrap_or(RefusalCause::Other), self.refusal.as_deref()?))
    }
}
