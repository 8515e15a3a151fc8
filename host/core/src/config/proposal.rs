//! Proposals: changes that wait for approval.
//!
//! A proposal is a row of its own, not a version of a configuration, so nothing that serves, lists or copies
//! versions can see it. The row and its texts outlive the decision.
//!
//! Release 0.4.0 has one slot per configuration instead, a [`Proposal`], which loses its text when it ends.
//! Slots are written only while such a member votes. Readers see both forms as a [`ProposedChange`].

use super::{ConfigKey, ConfigOp, ConfigVersion, GrayRule, Md5, PublishMetadata, Seal};
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// Maximum number of edits that are applied atomically.
pub const MAX_CHANGE_EDITS: usize = 256;
/// Maximum size in bytes of a change of several edits, which is one log entry.
pub const MAX_CHANGE_BYTES: u64 = 2 << 20;
/// Maximum number of waiting proposals, and of ended ones that are retained.
pub const MAX_PROPOSALS: usize = 1_000;
/// Maximum size in bytes of the waiting proposals, and of the ended ones that are retained.
pub const MAX_PROPOSAL_BYTES: u64 = 128 << 20;
/// Name of the content row of a slot, and prefix of those of other proposals. No gray version can have it.
pub const PROPOSAL_CONTENT: &str = "proposal";

/// A stored change, without its texts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposedChange {
    /// Random. The edits never change, so nobody approves what they have not seen.
    pub id: Box<str>,
    /// The authenticated account that proposed it.
    pub author: Box<str>,
    /// The author's identifier and other names at an identity provider.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub author_names: Vec<String>,
    /// The author's address.
    pub ip: Box<str>,
    /// Time since the Unix epoch.
    pub at: Millis,
    /// The author's note.
    pub comment: Option<Box<str>>,
    /// At least one, all in one namespace.
    pub edits: Vec<ProposedEdit>,
    /// The versions on which the edits are based. The positions of their texts follow those of the edits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bases: Vec<BaseVersion>,
    /// The size that counts towards [`MAX_PROPOSAL_BYTES`].
    pub bytes: u64,
    /// `None` while it waits.
    pub decision: Option<ProposalDecision>,
    /// Whether it is stored as a [`Proposal`].
    #[serde(skip)]
    pub is_slot: bool,
}

/// An edit of a [`ProposedChange`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposedEdit {
    /// Target configuration.
    pub key: ConfigKey,
    /// The operation. The content of a publish is empty here, and has a row of its own.
    pub op: ConfigOp,
    /// Size of that content in bytes.
    pub size: u64,
    /// The gray names of the versions whose change supersedes the proposal; empty for the formal one.
    pub watched: Vec<String>,
    /// Whether its base is known. If so, a version of it that [`ProposedChange::bases`] lacks did not exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_base: bool,
}

/// A version as it was when a change was proposed, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseVersion {
    /// Its configuration.
    pub key: ConfigKey,
    /// `None` for the formal version.
    pub rule: Option<GrayRule>,
    /// The version as it was stored.
    pub version: ConfigVersion,
}

impl ProposedChange {
    /// Returns the configuration of each edit.
    pub fn keys(&self) -> impl Iterator<Item = &ConfigKey> {
        self.edits.iter().map(|edit| &edit.key)
    }

    /// Returns the position, configuration, stored MD5, stored size and seal of each proposed
    /// content and base.
    pub fn texts(&self) -> impl Iterator<Item = (usize, &ConfigKey, Md5, u64, Option<&Seal>)> {
        let proposed = self.edits.iter().enumerate().filter_map(|(position, edit)| match &edit.op {
            ConfigOp::Publish { md5, metadata, .. } => {
                Some((position, &edit.key, *md5, edit.size, metadata.seal.as_deref()))
            }
            _ => None,
        });
        let bases = (self.edits.len()..).zip(&self.bases);
        proposed.chain(bases.map(|(position, BaseVersion { key, version, .. })| {
            (position, key, version.md5, version.size, version.seal.as_deref())
        }))
    }

    /// Returns whether all that it does is to publish one content for all clients.
    pub fn is_single_publish(&self) -> bool {
        matches!(self.edits[..], [ProposedEdit { op: ConfigOp::Publish { gray: None, .. }, .. }])
    }

    /// Returns whether its author has aborted it.
    pub fn is_withdrawn(&self) -> bool {
        self.decision.as_ref().is_some_and(|decision| {
            decision.outcome == ProposalOutcome::Aborted && decision.user.as_ref() == Some(&self.author)
        })
    }

    /// Converts the slot of `key`.
    pub fn from_slot(key: ConfigKey, slot: Proposal) -> Self {
        let Proposal { id, author, ip, at, comment, md5, size, metadata, decision } = slot;
        let content = String::new();
        let metadata = Box::new(metadata);
        let op = ConfigOp::Publish { content, md5, metadata, gray: None, expected_md5: None };
        let edits = vec![ProposedEdit { key, op, size, watched: vec![String::new()], has_base: false }];
        Self {
            id,
            author,
            author_names: Vec::new(),
            ip,
            at,
            comment,
            edits,
            bases: Vec::new(),
            bytes: size,
            decision,
            is_slot: true,
        }
    }
}

/// The slot of a configuration: its latest proposal in the form of release 0.4.0, without its content.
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
    /// A version that it edits has changed.
    Superseded,
    /// Its author has proposed another change instead. Never in a slot.
    Replaced,
}
