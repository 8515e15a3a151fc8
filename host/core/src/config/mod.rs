//! Configurations: what is kept of them, which version a reader sees, and what a publication does to the rows.
//!
//! A configuration has a formal version and up to [`MOST_GRAY`] gray ones, each for some readers. Its text is a row of its own,
//! so that whoever lists, compares or listens never reads texts. Source: Nacos `ConfigInfo`, `ConfigOperationService`.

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

/// Gray versions of one configuration. Source: Nacos `nacos.config.gray.version.max.count`.
pub const MOST_GRAY: usize = 10;
/// Maximum size of new content, in bytes of UTF-8. Source: Nacos `PropertyUtil`, `maxContent`.
pub const LONGEST_TEXT: usize = 10 << 20;
/// Tags of one configuration, and the longest. Source: Nacos `ParamUtils`.
pub const MOST_TAGS: usize = 5;
/// See [`MOST_TAGS`].
pub const LONGEST_TAG: usize = 64;
/// Longest tag of a gray version. Source: Nacos `ParamUtils`.
pub const LONGEST_GRAY_TAG: usize = 16;
