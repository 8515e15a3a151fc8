//! Proposals: contents that wait for approval.
//!
//! A proposal is a row of its own, not a version of its configuration, so nothing that serves, lists or copies
//! versions can see it. The row outlives the decision, which its author and the events read from it.

use super::{ConfigKey, Md5, PublishMetadata};
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Maximum number of waiting proposals, and of decided ones that are retained.
pub const MAX_PROPOSALS: usize = 1_000;
/// Name of the content row of a waiting proposal. No gray version can have it.
pub const PROPOSAL_CONTENT: &str = "proposal";

/// The latest proposal for a configuration, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Random. New content gets a new id, so nobody approves a content that they have not seen.
    pub id: Box<str>,
    /// The authenticated account that proposed it.
    pub author: Box<str>,
    /// The author's address.
    pub ip: Box<str>,
    /// Time since the Unix epoch.
    pub at: Millis,
    /// The author's note.
    pub comment: Option<Box<str>>,
    /// MD5 of the content.
    pub md5: Md5,
    /// Content size in bytes.
    pub size: u64,
    /// Metadata to publish with the content.
    pub metadata: PublishMetadata,
    /// `None` while it waits.
    pub decision: Option<ProposalDecision>,
}

/// The end of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalDecision {
    /// The result.
    pub outcome: ProposalOutcome,
    /// The user who caused it, if known.
    pub user: Option<Box<str>>,
    /// Time since the Unix epoch.
    pub at: Millis,
    /// That user's reason.
    pub reason: Option<Box<str>>,
}

/// The result of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProposalOutcome {
    /// It was published.
    Approved,
    /// It was published by its author, an administrator, in spite of a rule.
    EmergencyApproved,
    /// It was rejected or withdrawn.
    Aborted,
    /// The formal version was published or deleted meanwhile.
    Superseded,
}

/// The values that the proposing node chooses for a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewProposal {
    /// Its id.
    pub id: Box<str>,
    /// Another configuration, whose decided proposal is removed to keep their number bounded.
    pub evict: Option<ConfigKey>,
}
