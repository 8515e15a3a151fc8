//! Conditions and comments of a change.

use super::{Config, ConfigKey, Md5};
use serde::{Deserialize, Serialize};

/// The conditions and the comment of an edit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EditTerms {
    /// The change is rejected unless all of these hold.
    pub expected: Vec<ExpectedVersion>,
    /// The reason for the change.
    pub comment: Option<Box<str>>,
    /// If set, the content of a publish is stored in the slot of its configuration instead.
    pub proposal: Option<Box<NewProposal>>,
    /// Whether a publish stores the current content under another key.
    /// It keeps the metadata, the author, the date and a waiting proposal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_reencryption: bool,
    /// The stored MD5 of the secret that a publish replaces, if both have the same plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub same_as: Option<Md5>,
    /// The user who approved the edit. Set only while a proposal is applied.
    #[serde(skip)]
    pub approver: Option<Box<str>>,
    /// Whether that user is its author, in spite of a rule.
    #[serde(skip)]
    pub is_emergency: bool,
}

impl EditTerms {
    /// Returns whether the change is an ordinary one.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether `config` meets all conditions.
    pub fn hold_for(&self, config: Option<&Config>) -> bool {
        self.expected.iter().all(|expected| expected.holds_for(config))
    }
}

/// The state in which the author of a change saw a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedVersion {
    /// Name of the gray version; empty for the formal one.
    pub name: Box<str>,
    /// MD5 of its content, or `None` if it must not exist.
    pub md5: Option<Md5>,
    /// Expression of its rule; `None` accepts any.
    pub rule: Option<Box<str>>,
}

impl ExpectedVersion {
    /// Returns whether `config` meets the condition.
    pub fn holds_for(&self, config: Option<&Config>) -> bool {
        if self.name.is_empty() {
            return config.and_then(|config| config.formal.as_ref()).map(|formal| formal.md5) == self.md5;
        }
        let gray = config.and_then(|config| config.gray.get(&self.name));
        gray.map(|gray| gray.version.md5) == self.md5
            && self.rule.as_deref().is_none_or(|rule| gray.is_some_and(|gray| gray.rule.expression() == rule))
    }
}

/// The values that the proposing node chooses for a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewProposal {
    /// Its id.
    pub id: Box<str>,
    /// Another configuration, whose decided proposal is removed to keep their number bounded.
    pub evict: Option<ConfigKey>,
}
