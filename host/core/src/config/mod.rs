//! Configurations: stored records, version selection and write operations.
//!
//! A configuration has a formal version and up to [`MAX_GRAY_VERSIONS`] gray versions for selected clients.
//! Content is stored in separate rows, so listing, comparing and listening never read it. Source: Nacos
//! `ConfigInfo`, `ConfigOperationService`.

mod client_version;
mod command;
mod gray;
mod history_budget;
mod key;
mod limits;
mod proposal;
mod proposal_base;
mod quota;
mod record;
mod search;
mod secret;
mod syntax;
mod terms;
mod validator;
mod visible;

pub use crate::base::wildcard::WildcardPattern;
pub use client_version::{ClientVersion, ClientVersionStatus};
pub use command::{ConfigEdit, ConfigImport, ConfigOp, NamespaceOp, StagedPieces};
pub use gray::{BETA, ConfigReader, GrayRule};
pub use history_budget::{HistoryTrim, HistoryUsage, TrimPlan};
pub use key::{ConfigKey, GROUP_KEY_SEPARATOR, canonical_namespace};
pub use limits::{InvalidConfig, check, check_metadata, check_rule};
pub use proposal::{
    BaseVersion, MAX_CHANGE_BYTES, MAX_CHANGE_EDITS, MAX_PROPOSAL_BYTES, MAX_PROPOSALS, PROPOSAL_CONTENT,
    Proposal, ProposalDecision, ProposalOutcome, ProposedChange, ProposedEdit,
};
pub use proposal_base::MAX_BASE_BYTES;
pub use quota::{Quota, QuotaExceeded, QuotaScope, Quotas};
pub use record::{
    AppendedHistory, Config, ConfigAnnotations, ConfigCounters, ConfigType, ConfigVersion, GrayVersion,
    HistoryLocator, HistoryOp, HistoryRecord, HistoryRetention, Md5, Namespace, PublishMetadata, Seal,
    parse_tags, split_list,
};
pub use search::ConfigSearch;
pub use secret::{CIPHER_PREFIX, MAX_SECRET_BYTES};
pub use syntax::{SyntaxCheck, SyntaxRule, SyntaxRules};
pub use terms::{EditTerms, ExpectedVersion, NewProposal};
pub use validator::{RulesName, ValidatorBinding, ValidatorFinding, ValidatorInput, ValidatorMode};
pub use visible::VisibleVersion;

/// Maximum number of gray versions per configuration. Source: Nacos `nacos.config.gray.version.max.count`.
pub const MAX_GRAY_VERSIONS: usize = 10;
/// Maximum size of new content, in bytes of UTF-8. Source: Nacos `PropertyUtil`, `maxContent`.
pub const MAX_CONTENT_LEN: usize = 10 << 20;
/// Maximum number of tags per configuration. Source: Nacos `ParamUtils`.
pub const MAX_TAGS: usize = 5;
/// Maximum length of a tag. Source: Nacos `ParamUtils`.
pub const MAX_TAG_LEN: usize = 64;
/// Maximum length of a gray version's tag. Source: Nacos `ParamUtils`.
pub const MAX_GRAY_TAG_LEN: usize = 16;
