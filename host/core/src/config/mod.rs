//! Configurations: stored records, version selection and write operations.
//!
//! A configuration has a formal version and up to [`MAX_GRAY_VERSIONS`] gray versions for selected clients.
//! Content is stored in separate rows, so listing, comparing and listening never read it. Source: Nacos
//! `ConfigInfo`, `ConfigOperationService`.

mod act;
mod gray;
mod history_budget;
mod holding;
mod key;
mod limits;
mod quota;
mod record;
mod search;
mod syntax;
mod visible;

pub use act::{Act, Edit, NamespaceAct, Pieces};
pub use gray::{BETA, GrayRule, Reader};
pub use history_budget::{HistoryTrim, HistoryUsage, TrimPlan};
pub use holding::{Held, Holding};
pub use key::{ConfigKey, GROUP_KEY_SEPARATOR, canonical_namespace};
pub use limits::{Unfit, check, check_notes, check_rule};
pub use quota::{Over, Quota, Quotas, Scope};
pub use record::{
    Appended, Config, Counters, Given, Gray, Keep, Kind, Md5, Namespace, Notes, Operation, Past, PastPlace,
    Version, listed, parse_tags,
};
pub use search::{Pattern, Search};
pub use syntax::{SyntaxCheck, SyntaxRule, SyntaxRules};
pub use visible::Visible;

/// Maximum number of gray versions per configuration. Source: Nacos `nacos.config.gray.version.max.count`.
pub const MOST_GRAY: usize = 10;
/// Maximum size of new content, in bytes of UTF-8. Source: Nacos `PropertyUtil`, `maxContent`.
pub const LONGEST_TEXT: usize = 10 << 20;
/// Maximum number of tags per configuration. Source: Nacos `ParamUtils`.
pub const MOST_TAGS: usize = 5;
/// Maximum length of a tag. Source: Nacos `ParamUtils`.
pub const LONGEST_TAG: usize = 64;
/// Maximum length of a gray version's tag. Source: Nacos `ParamUtils`.
pub const LONGEST_GRAY_TAG: usize = 16;
