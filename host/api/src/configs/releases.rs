//! Conditional changes, the promotion of a beta version, and proposals that wait for approval.

use super::{ConfigTypeName, PublishConfig};
use crate::common::ConfigParams;

types! {
    /// The conditions and the comment of a change.
    /// A condition that fails has the status 409 and the code 60001.
    #[derive(Default)]
    pub struct ConfigTerms {
        /// The MD5 that the version must have, or `none` if it must not exist.
        pub expected_md5: Option<String>,
        /// The expression that the rule of the beta version must have.
        pub expected_rule: Option<String>,
        /// The MD5 that the version for all clients must have, or `none`.
        pub expected_formal_md5: Option<String>,
        /// Stored in the history. One line of at most 500 characters.
        pub comment: Option<String>,
    }

    /// Publish a configuration or a beta version, with conditions and a comment.
    pub struct WriteConfig {
        #[serde(flatten)]
        pub publish: PublishConfig,
        #[serde(flatten)]
        pub terms: ConfigTerms,
    }

    /// Delete a configuration or stop a beta version, with conditions and a comment.
    pub struct RemoveConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The name of the beta version. Default: the version for all clients.
        pub gray_name: Option<String>,
        #[serde(flatten)]
        pub terms: ConfigTerms,
    }

    /// Tell whether the version for all clients has changed since a beta version began.
    pub struct GetPromotion {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The name of the beta version.
        pub gray_name: String,
    }

    pub struct ConfigPromotion {
        pub formal: FormalSinceBeta,
        /// The history record with the content that all clients had when the beta version began, if
        /// that has changed.
        pub base_record: Option<String>,
    }

    /// Publish the content of a beta version for all clients, and stop the beta version, in one write.
    ///
    /// `expectedMd5` and `expectedFormalMd5` are required.
    pub struct PromoteConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The name of the beta version.
        pub gray_name: String,
        #[serde(flatten)]
        pub terms: ConfigTerms,
    }

    /// Propose a content. No client gets it before it is approved.
    ///
    /// It needs a login, and replaces a waiting proposal of the same author that edits only this version.
    pub struct ProposeConfig(pub WriteConfig);

    pub struct ProposedRelease {
        pub id: String,
    }

    /// List the proposals that wait for approval, oldest first.
    ///
    /// A proposal is listed if the caller may read all of its configurations.
    #[derive(Default)]
    pub struct ListReleases {
        /// Default: all.
        pub namespace_id: Option<String>,
        /// Only those with an edit in this group.
        pub group_name: Option<String>,
        /// Only those with an edit of this data id.
        pub data_id: Option<String>,
        /// List the ended proposals instead, the last to end first.
        #[serde(default, skip_serializing_if = "crate::common::is_default")]
        pub ended: bool,
    }

    /// Selects a proposal by its id, by one of its configurations, or by both.
    #[derive(Default)]
    pub struct ProposalParams {
        /// Required for a decision.
        /// Default: the newest waiting proposal for the configuration, or else the last to end.
        pub id: Option<String>,
        /// Default: `public`.
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        pub data_id: Option<String>,
        /// With `dataId`: means all edits of the proposal. Without it, the response has no `review`, and only
        /// a proposal that does nothing but publish that configuration for all clients can be approved.
        #[serde(default)]
        pub whole: bool,
    }

    /// Get a proposal with its contents, and check it again if it waits.
    pub struct GetRelease {
        #[serde(flatten)]
        pub proposal: ProposalParams,
        /// Return what validators say about secrets, which may quote them.
        #[serde(default)]
        pub reveal: bool,
    }

    pub struct ReleaseDetail {
        pub release: ConfigRelease,
        /// The proposed content of the named configuration.
        pub content: Option<String>,
        /// The content that it would replace, while it waits.
        pub formal_content: Option<String>,
        /// All edits. `before` is the current state. An ended proposal has no findings, and its
        /// difference is from `base` to `after`.
        #[serde(default)]
        pub review: Option<super::ChangeReview>,
    }

    /// Get the change that undoes an approved proposal, without making it.
    ///
    /// Submit it like any other change.
    /// Responds with 409 if one of its versions has changed since the approval.
    pub struct GetRevert {
        #[serde(flatten)]
        pub proposal: ProposalParams,
    }

    pub struct RevertPlan {
        pub namespace_id: String,
        /// A comment for the change, which names the proposal.
        pub comment: String,
        pub edits: Vec<RevertEdit>,
    }

    pub struct RevertEdit {
        /// With the conditions that protect later changes.
        pub edit: super::ChangeEdit,
        /// The content that the affected clients get now.
        pub before: Option<String>,
    }

    /// Approve a proposal, which applies all of its edits atomically.
    ///
    /// The caller needs the role of each approval rule that covers an edit or, without any, write permission.
    pub struct ApproveRelease {
        #[serde(flatten)]
        pub proposal: ProposalParams,
        /// Required of an administrator who approves their own proposal.
        pub reason: Option<String>,
    }

    /// Reject or withdraw a proposal.
    ///
    /// The caller must be its author, or be allowed to approve it.
    pub struct AbortRelease {
        #[serde(flatten)]
        pub proposal: ProposalParams,
        pub reason: Option<String>,
    }

    /// A proposal, and what the caller may do with it.
    ///
    /// The fields that describe a configuration are those of the edit that the request names, or else
    /// of the first.
    pub struct ConfigRelease {
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        pub id: String,
        pub state: ReleaseState,
        /// The outcome, in more detail than `state`.
        #[serde(default)]
        pub outcome: Option<ReleaseOutcome>,
        #[serde(default)]
        pub edits: Vec<ReleaseEdit>,
        pub author: String,
        /// The author's user or API key no longer exists.
        /// Unknown, and `false`, for the users of an identity provider.
        #[serde(default)]
        pub author_removed: bool,
        /// An administrator has since ended the author's logins at an identity provider, and no new
        /// one is known.
        #[serde(default)]
        pub author_logged_out: bool,
        /// The caller is the author.
        #[serde(default)]
        pub own: bool,
        pub proposed: u64,
        pub comment: Option<String>,
        /// Empty if the edit has no content.
        pub md5: String,
        pub size: u64,
        /// `null` keeps the current value, as for `appName` and `tags`.
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
        pub app_name: Option<Box<str>>,
        pub description: Option<Box<str>>,
        pub tags: Option<Vec<Box<str>>>,
        pub decided_by: Option<String>,
        pub decided: Option<u64>,
        pub reason: Option<String>,
        /// An administrator approved their own proposal.
        pub emergency: bool,
        pub may_approve: bool,
        /// The caller may approve it only with a reason.
        pub needs_reason: bool,
        pub may_abort: bool,
        /// The node has encrypted a proposed content, or one that it would replace.
        #[serde(default)]
        pub secret: bool,
    }

    pub struct ReleaseEdit {
        #[serde(flatten)]
        pub target: super::EditTarget,
        /// Of the content that `publish` proposes.
        pub md5: Option<String>,
    }

    /// The approval rule of a configuration, and what it leaves to the caller.
    pub struct ConfigApproval {
        /// The role whose users approve.
        pub approvers: String,
        /// The caller may publish without approval.
        pub may_publish: bool,
        /// The caller may delete the configuration without approval. Any writer may stop a beta version.
        pub may_delete: bool,
    }
}

codes! {
    /// `unknown` means that the history does not reach back to the start of the beta version.
    pub enum FormalSinceBeta { Unchanged, Changed, Unknown }

    /// `aborted` means rejected or withdrawn, and `superseded` includes replaced.
    pub enum ReleaseState {
        Waiting,
        Approved,
        Aborted,
        Superseded,
        #[serde(other)] #[schemars(skip)] Unknown,
    }

    /// The author has `withdrawn` or `replaced` it.
    /// `superseded` means that a version which it edits has changed.
    pub enum ReleaseOutcome {
        Approved, Rejected, Withdrawn, Replaced, Superseded, #[serde(other)] #[schemars(skip)] Unknown,
    }
}
