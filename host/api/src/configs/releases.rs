//! Conditional changes, the promotion of a beta version, and proposals that wait for approval.

use super::{ConfigTypeName, PublishConfig};
use crate::common::ConfigParams;

types! {
    /// The conditions and the comment of a change. A condition that fails has the status 409 and the code 60001.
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
        /// The history record with the content that all clients had when the beta version began, if that has changed.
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

    /// Propose a content for all clients. No client gets it before it is approved.
    ///
    /// It needs a login, and replaces a waiting proposal of the same author.
    pub struct ProposeConfig(pub WriteConfig);

    pub struct ProposedRelease {
        pub id: String,
    }

    /// List the proposals that wait for approval, oldest first.
    pub struct ListReleases {
        /// Default: all.
        pub namespace_id: Option<String>,
    }

    /// Get the latest proposal for a configuration.
    pub struct GetRelease(pub ConfigParams);

    pub struct ReleaseDetail {
        pub release: ConfigRelease,
        /// The proposed content, while it waits.
        pub content: Option<String>,
        /// The content that it would replace.
        pub formal_content: Option<String>,
    }

    /// Approve a proposal, which publishes it.
    ///
    /// The caller needs the role that the approval rule names or, without a rule, write permission.
    pub struct ApproveRelease {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub id: String,
        /// Required of an administrator who approves their own proposal.
        pub reason: Option<String>,
    }

    /// Reject or withdraw a proposal.
    ///
    /// The caller must be its author, or be allowed to approve it.
    pub struct AbortRelease {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub id: String,
        pub reason: Option<String>,
    }

    /// A proposal, and what the caller may do with it.
    pub struct ConfigRelease {
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        pub id: String,
        pub state: ReleaseState,
        pub author: String,
        pub proposed: u64,
        pub comment: Option<String>,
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
        /// The node has encrypted the proposed content, or the one that it would replace.
        #[serde(default)]
        pub secret: bool,
    }

    /// The approval rule of a configuration, and what it leaves to the caller.
    pub struct ConfigApproval {
        /// The role whose users approve.
        pub approvers: String,
        /// The caller may publish without approval.
        pub may_publish: bool,
        /// The caller may delete the configuration and stop its beta versions.
        pub may_delete: bool,
    }
}

codes! {
    /// `unknown` means that the history does not reach back to the start of the beta version.
    pub enum FormalSinceBeta { Unchanged, Changed, Unknown }

    /// `superseded` means that the version for all clients was published or deleted meanwhile.
    pub enum ReleaseState { Waiting, Approved, Aborted, Superseded, #[serde(other)] #[schemars(skip)] Unknown }
}
