//! Errors of reading and changing configurations.

use crate::syntax::ContentSyntaxError;
use muster_api::configs::{ConfigFinding, RefusalCause};
use muster_core::access::approval::{ApprovalDenied, ApprovalRequired};
use muster_core::config::{
    ConfigKey, ConfigType, InvalidConfig, MAX_CHANGE_BYTES, MAX_CHANGE_EDITS, MAX_PROPOSAL_BYTES,
    MAX_PROPOSALS, QuotaExceeded,
};
use muster_core::migration::ReadOnly;
use muster_core::model::validate::InvalidParam;
use muster_raft::{GetError, ProposeError};

/// Maximum number of findings in an error message or a header.
const MAX_SUMMARISED_FINDINGS: usize = 5;

/// Formats the first findings on one line.
pub(crate) fn summarise_findings(findings: &[ConfigFinding]) -> String {
    let mut parts: Vec<_> = findings.iter().take(MAX_SUMMARISED_FINDINGS).map(ToString::to_string).collect();
    let more = findings.len() - parts.len();
    parts.extend((more > 0).then(|| format!("and {more} more, which `muster config check` lists")));
    parts.join("; ")
}

/// Omits the keys in a secret: errors are logged, and in a malformed content a password may be taken
/// for a key.
fn summarise_refusal(findings: &[ConfigFinding]) -> String {
    let mut findings = findings.to_vec();
    findings.iter_mut().filter(|finding| finding.is_hidden).for_each(|finding| finding.path.clear());
    summarise_findings(&findings)
}

/// Error from publishing or another write.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// One of several edits is refused.
    #[error("{0}: {1}")]
    InEdit(ConfigKey, Box<Self>),
    /// A change has two edits of one version.
    #[error("it is listed twice")]
    ListedTwice,
    /// A change is too large to be atomic.
    #[error(
        "a change of several configurations can have at most {MAX_CHANGE_EDITS} edits and {} MiB: split it",
        MAX_CHANGE_BYTES >> 20
    )]
    ChangeTooLarge,
    /// The version to edit does not exist.
    #[error("config data not exist")]
    NotFound,
    /// The settings do not allow the name.
    #[error(transparent)]
    Name(#[from] InvalidParam),
    /// The configuration failed validation.
    #[error(transparent)]
    Invalid(#[from] InvalidConfig),
    /// The content has a syntax error, and the settings reject such content.
    #[error("the content is not valid {}: {syntax_error}", kind.as_str())]
    Syntax {
        /// The expected type.
        kind: ConfigType,
        /// The syntax error.
        syntax_error: ContentSyntaxError,
    },
    /// The content has a syntax error and the current one has none, and the publisher asked to keep it then.
    #[error(
        "the content is not valid {}: {syntax_error}. It would replace a valid one, so nothing was changed: \
         correct it, or pass --force (keepValid=false)",
        kind.as_str()
    )]
    BreaksSyntax {
        /// The expected type.
        kind: ConfigType,
        /// The syntax error.
        syntax_error: ContentSyntaxError,
    },
    /// A validator refuses the content.
    #[error("validation failed: {}", summarise_refusal(.0))]
    Validation(Vec<ConfigFinding>),
    /// The blocking task that checks or hashes the content failed.
    #[error("failed to check the content's syntax")]
    TaskFailed,
    /// The current MD5 differs from the expected one.
    #[error("Cas publish fail, server md5 may have changed.")]
    Conflict,
    /// A version is not as the author saw it.
    #[error("the configuration has changed since you read it, so nothing was changed: read it again")]
    VersionConflict,
    /// An approval rule refuses a direct change.
    #[error(transparent)]
    ApprovalRequired(#[from] ApprovalRequired),
    /// The caller may not decide on the proposal.
    #[error(transparent)]
    ApprovalDenied(#[from] ApprovalDenied),
    /// An administrator approves their own proposal without a reason.
    #[error("approving your own proposal is for emergencies: give a reason, which the audit log records")]
    ReasonRequired,
    /// The caller sees no proposal with the id that edits the configuration.
    #[error(
        "you can see no proposal with this id for this configuration: check its namespace, group and id with \
         `muster config proposal list -A`"
    )]
    ProposalUnknown,
    /// The proposal has ended.
    #[error("no proposal with this id is waiting: it has ended")]
    ProposalOutdated,
    /// Another author's proposal is waiting, and a voter allows only one.
    #[error(
        "another user's proposal for this configuration is waiting: until every member is upgraded, it must \
         end first"
    )]
    ProposalExists,
    /// The maximum number of proposals are waiting.
    #[error(
        "at most {MAX_PROPOSALS} proposals with {} MiB can wait, and half of that from one account: approve \
         or reject some first",
        MAX_PROPOSAL_BYTES >> 20
    )]
    TooManyProposals,
    /// The content is a secret, and cannot be encrypted.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The stored content could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The configuration has the maximum number of gray versions.
    #[error("gray config version is over max count :{}", muster_core::config::MAX_GRAY_VERSIONS)]
    TooManyGrayVersions,
    /// Nacos is the writable side of a migration.
    #[error(transparent)]
    ReadOnly(#[from] ReadOnly),
    /// A quota would be exceeded.
    #[error(transparent)]
    Quota(#[from] QuotaExceeded),
    /// A chunk of the content was lost during upload.
    #[error("the content upload was incomplete: publish it again")]
    IncompleteUpload,
    /// The change could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Why a secret cannot be encrypted. It is never stored in plain text instead.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// This node has no key.
    #[error("this member has no key to encrypt secrets with: set config.encryption.keys, and send SIGHUP")]
    NoKey,
    /// Other members lack the key.
    #[error(
        "the key {fingerprint} is missing on {}: give all members the same config.encryption.keys, and \
         send SIGHUP",
        members.join(", ")
    )]
    KeyNotShared {
        /// This node's first key.
        fingerprint: Box<str>,
        /// The members without it.
        members: Vec<String>,
    },
    /// Other members would go on encrypting with another key.
    #[error(
        "the key {fingerprint} is not the first on {}: give all members config.encryption.keys in the same \
         order, and send SIGHUP",
        members.join(", ")
    )]
    KeyNotFirst {
        /// This node's first key.
        fingerprint: Box<str>,
        /// The members that list another key first.
        members: Vec<String>,
    },
    /// A member did not report its keys.
    #[error("cannot tell whether {member} has the key ({reason}): start or remove that member first")]
    KeysUnknown {
        /// Its address.
        member: String,
        /// The cause.
        reason: String,
    },
    /// A proposal is older than the rule that selects its configuration.
    #[error(
        "the proposal was stored in plain text, before this became a secret: run \
         `muster config encrypt` first"
    )]
    PlainProposal,
    /// The content exceeds the limit for secrets.
    #[error("a secret can have at most 1 MiB: move the passwords into a configuration of their own")]
    TooLarge,
}

/// Error from reading a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The storage failed.
    #[error(transparent)]
    Get(#[from] GetError),
    /// The configuration changes faster than it can be read.
    #[error("requested file is being modified, please try later.")]
    Busy,
    /// The configuration was not found, but this node may have missed its publication.
    #[error(
        "the durable data of this node is not up to date, so the configuration may exist: try another member"
    )]
    NotCaughtUp,
    /// The content is encrypted with a key that this node does not have.
    #[error(
        "{config} is encrypted with the key {fingerprint}, which this member does not have: add it to \
         config.encryption.keys, and send SIGHUP"
    )]
    KeyMissing {
        /// The configuration.
        config: ConfigKey,
        /// The key.
        fingerprint: Box<str>,
    },
    /// The content was not encrypted for this configuration, or was altered.
    #[error(
        "{config} cannot be decrypted with the key {fingerprint}, because its stored content was altered or \
         renamed: publish it again"
    )]
    NotAuthentic {
        /// The configuration.
        config: ConfigKey,
        /// The key.
        fingerprint: Box<str>,
    },
}

impl From<&PublishError> for RefusalCause {
    fn from(error: &PublishError) -> Self {
        match error {
            PublishError::Syntax { .. } | PublishError::BreaksSyntax { .. } => Self::Syntax,
            PublishError::Validation(_) => Self::Findings,
            _ => Self::Other,
        }
    }
}
