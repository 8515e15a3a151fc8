//! Reasons of errors, for programs.
//!
//! The body of an error has Nacos's message, and a code that many errors share. The reason identifies the
//! cause, so that a client can act on it or word it. Released codes and arguments never change.

mod domain;
mod header;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An error that may have a reason.
pub trait HasReason {
    /// Returns `None` if only the message describes the error.
    fn reason(&self) -> Option<ErrorReason>;
}

impl HasReason for ErrorReason {
    fn reason(&self) -> Option<ErrorReason> {
        Some(self.clone())
    }
}

impl<T: HasReason> HasReason for Option<T> {
    fn reason(&self) -> Option<ErrorReason> {
        self.as_ref()?.reason()
    }
}

/// Why a request failed. Later releases add reasons.
// Proxies may log headers, so an argument is a name or a number, and never quotes a content, the value of a
// setting, or a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum ErrorReason {
    /// No majority of the members can be reached. Nothing was written.
    NoLeader,
    /// The cluster did not confirm the request in time. A write may still take effect.
    OutcomeUnknown,
    /// Too many requests are waiting for the leader. Nothing was written.
    LeaderOverloaded,
    /// A disk has too little space. Nothing was written.
    DiskFull,

    /// A required parameter is missing or blank.
    ParameterMissing { parameter: String },
    /// A parameter has more than `max` characters. If `relaxable`, `compat.relaxed-names` would allow it.
    ParameterTooLong { parameter: String, max: usize, relaxable: bool },
    /// A parameter has a forbidden character. If `relaxable`, `compat.relaxed-names` would allow it.
    InvalidCharacters { parameter: String, relaxable: bool },

    /// The credentials are missing or wrong.
    Unauthenticated,
    /// The token is revoked, malformed or from another cluster.
    InvalidToken,
    /// The token has expired.
    Expired,
    /// The caller lacks a permission.
    Forbidden,
    /// There were too many wrong passwords. Try again after `seconds`.
    Throttled { seconds: u64 },
    /// The address has exceeded its rate limit.
    RateLimited,
    /// The request is remote or clients must log in, and the cluster has no administrator yet.
    NoAdministrator,
    /// A web page of another origin sent a change.
    ForeignOrigin,
    /// A change has the session cookie, but not the header `X-Muster-Console`.
    MissingHeader,
    /// The member cannot verify credentials, because its data is out of date.
    Unverifiable,
    /// The identity provider cannot be reached.
    ProviderUnavailable,
    /// None of the account's groups has a role. `provider` is `oidc` or `ldap`.
    NoRole { provider: String },
    /// The bootstrap token is missing or wrong.
    BootstrapTokenRequired,
    /// The new password is blank.
    PasswordBlank,
    /// The new password has more than `max` bytes.
    PasswordTooLong { max: usize },
    /// The new password is a well-known default, or equals the user name.
    PasswordWellKnown,
    /// The name of a user, role or API key has more than `max` characters, or a forbidden one.
    InvalidAccountName { max: usize },
    /// The user already exists.
    UserExists { user: String },
    /// The user does not exist.
    UserNotFound { user: String },
    /// The role does not exist.
    RoleNotFound { role: String },
    /// The user or group already has the role.
    RoleAssigned { user: String, role: String },
    /// An API key with this name already exists.
    ApiKeyExists { name: String },
    /// The API key does not exist.
    ApiKeyNotFound { name: String },

    /// The namespace already exists.
    NamespaceExists { namespace: String },
    /// The ID of a new namespace is too long, or has a forbidden character.
    InvalidNamespaceId { namespace: String },

    /// The service already exists.
    ServiceExists { service: String },
    /// The service does not exist.
    ServiceNotFound { service: String },
    /// The service cannot be deleted while it has instances.
    ServiceNotEmpty { service: String },
    /// The service takes no persistent instances.
    ServiceIsEphemeral { service: String },
    /// The service takes no ephemeral instances.
    ServiceIsPersistent { service: String },
    /// The settings of the service have changed since the caller read them.
    ServiceChanged,
    /// The port is not from 0 to 65535.
    InvalidPort,
    /// The weight is not from 0 to 10000.
    InvalidWeight,
    /// The name of an instance's service cluster has characters other than ASCII letters, digits and `-`.
    InvalidClusterName,
    /// The expression of a selector is malformed.
    InvalidSelector,
    /// A metadata value is not a whole number from `min` to `max`.
    MetadataOutOfRange { key: String, min: u32, max: u32 },
    /// A metadata value is neither `true` nor `false`.
    MetadataNotBoolean { key: String },
    /// The settings of a health check are invalid. The message lists the problems.
    InvalidCheckSettings { check: String },
    /// Only an administrator may set the settings with these keys, which are separated by commas.
    PrivilegedCheckSettings { check: String, keys: String },
    /// A drain may have disabled only some instances. Repeat it.
    DrainUnfinished { cause: Option<Box<ErrorReason>> },
    /// Some members did not confirm the copied instances. The others have them.
    MembersNotSeeded,

    /// Some members may still use the plugin version with this digest. Withdraw it again.
    RollbackUnfinished { digest: String },

    /// One edit of a change is refused, so none was made.
    EditRefused { config: String, cause: Box<ErrorReason> },
    /// A change of several configurations has more than this many edits or bytes.
    ChangeTooLarge { edits: usize, bytes: u64 },
    /// The configuration has changed since the caller read it.
    ConfigChanged,
    /// The configuration changes faster than it can be read.
    ConfigBusy,
    /// The content is only white space.
    ContentBlank,
    /// The content has more than `max` bytes.
    ContentTooLarge { max: usize },
    /// The content has a syntax error, which the message describes.
    InvalidSyntax { format: String, line: usize, column: usize },
    /// A validator refuses the content. The message lists the findings.
    ValidationFailed,
    /// The tag of a beta release has a forbidden character.
    InvalidTag { tag: String },
    /// The configuration would have more than `max` tags.
    TooManyTags { max: usize },
    /// The configuration would have more than `max` beta releases.
    TooManyBetas { max: usize },
    /// The configuration has no beta release for addresses.
    BetaNotFound,
    /// The quota of `max` configurations is reached.
    CountQuotaExceeded { max: u64 },
    /// The content has `bytes` bytes, and the quota allows `max`.
    SizeQuotaExceeded { bytes: u64, max: u64 },
    /// An import or a clone failed at `config`, after it had published a part of the configurations.
    ImportStopped { config: String, published: usize, total: usize, cause: Option<Box<ErrorReason>> },

    /// A secret has more than `max` bytes.
    SecretTooLarge { max: usize },
    /// The member has no key to encrypt secrets with.
    NoEncryptionKey,
    /// The member lacks the key that the content is encrypted with.
    EncryptionKeyMissing { fingerprint: String },
    /// Other members, which are separated by commas, lack the key.
    EncryptionKeyNotShared { fingerprint: String, members: String },

    /// The change needs approval by the role.
    ApprovalRequired { role: String },
    /// Some configurations of an import or a clone need approval. The message lists them.
    ImportNeedsApproval,
    /// The caller is the author of the proposal. Another user with the role must approve it.
    OwnProposal { role: String },
    /// Only users with the role decide on the proposal.
    NotApprover { role: String },
    /// The proposal is no longer waiting.
    ProposalEnded,
    /// Another user's proposal for the configuration must end first.
    ProposalExists,
    /// A revert would undo later changes of these configurations.
    RevertConflict { configs: String },
    /// The proposal has not kept the earlier version: it is too old, or replaced more than `max` bytes.
    RevertBaseUnknown { config: String, max: u64 },
    /// The proposal has changed nothing.
    NothingToRevert,

    /// A reason of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}
