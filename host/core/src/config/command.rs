//! Operations on configurations and namespaces.

use super::{
    ConfigKey, EditTerms, GrayRule, HistoryRecord, HistoryRetention, Md5, Namespace, PublishMetadata,
};
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// An operation on a configuration, with its context.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigEdit {
    /// Target configuration.
    pub key: ConfigKey,
    /// The operation.
    #[serde(rename = "act")]
    pub op: ConfigOp,
    /// Time since the Unix epoch.
    pub at: Millis,
    /// User name, if provided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<Box<str>>,
    /// Source address.
    pub ip: Box<str>,
    /// History retention limits.
    #[serde(rename = "keep")]
    pub retention: HistoryRetention,
    /// Conditions and comment.
    #[serde(default, skip_serializing_if = "EditTerms::is_empty")]
    pub terms: EditTerms,
}

/// An operation on a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigOp {
    /// Publishes a formal or gray version.
    Publish {
        /// New content.
        #[serde(rename = "text")]
        content: String,
        /// MD5 of the content.
        md5: Md5,
        /// Metadata of the content.
        #[serde(rename = "given")]
        metadata: Box<PublishMetadata>,
        /// Gray rule, or `None` for the formal version.
        #[serde(skip_serializing_if = "Option::is_none")]
        gray: Option<GrayRule>,
        /// Compare-and-set: MD5 that the current version must have. Ignored if there is none (C033, C034).
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(rename = "only_if")]
        expected_md5: Option<String>,
    },
    /// Publishes content that was staged in pieces.
    #[serde(rename = "Gather")]
    PublishPieces {
        /// The staged content.
        pieces: StagedPieces,
        /// MD5 of the content.
        md5: Md5,
        /// Metadata of the content.
        #[serde(rename = "given")]
        metadata: Box<PublishMetadata>,
        /// Gray rule, or `None` for the formal version.
        gray: Option<GrayRule>,
        /// MD5 for compare-and-set.
        #[serde(rename = "only_if")]
        expected_md5: Option<String>,
    },
    /// Publishes content that was uploaded in chunks.
    #[serde(rename = "Commit")]
    CommitUpload {
        /// Id of the upload.
        upload: u64,
        /// MD5 of the content.
        md5: Md5,
        /// Metadata of the content.
        #[serde(rename = "given")]
        metadata: Box<PublishMetadata>,
        /// Gray rule, or `None` for the formal version.
        gray: Option<GrayRule>,
        /// MD5 for compare-and-set.
        #[serde(rename = "only_if")]
        expected_md5: Option<String>,
    },
    /// [`ConfigOp::Remove`] for a full disk: it writes no history record, and deletes the configuration's
    /// history. A long history takes several commands; all but the last get
    /// [`Reply::NotEmpty`](crate::persist::Reply) and leave the version in place.
    Purge {
        /// The name of the gray version.
        gray: Option<String>,
    },
    /// Changes the description and the tags of the formal version, without a history record.
    Annotate {
        /// The new description; `None` keeps it.
        description: Option<Box<str>>,
        /// The new tags; `None` keeps them.
        tags: Option<Vec<Box<str>>>,
    },
    /// Makes a gray version the formal one, and removes it.
    Promote {
        /// The name of the gray version.
        gray: String,
    },
    /// Publishes the proposal in the slot.
    Approve {
        /// Its id.
        id: Box<str>,
        /// Whether its author approves it in spite of a rule.
        emergency: bool,
    },
    /// Discards the proposal in the slot.
    Abort {
        /// Its id.
        id: Box<str>,
    },
    /// Removes the formal version or a gray version.
    Remove {
        /// The name of the gray version.
        gray: Option<String>,
    },
}

impl ConfigOp {
    /// Returns the gray name of the version that it acts on, which is empty for the formal one.
    pub fn version(&self) -> String {
        match self {
            Self::Publish { gray, .. }
            | Self::PublishPieces { gray, .. }
            | Self::CommitUpload { gray, .. } => gray.as_ref().map(GrayRule::name).unwrap_or_default(),
            Self::Remove { gray } | Self::Purge { gray } => gray.clone().unwrap_or_default(),
            Self::Promote { gray } => gray.clone(),
            Self::Annotate { .. } | Self::Approve { .. } | Self::Abort { .. } => String::new(),
        }
    }

    /// Returns the gray names of all versions that it changes.
    pub fn versions(&self) -> impl Iterator<Item = String> + use<> {
        [self.version()].into_iter().chain(matches!(self, Self::Promote { .. }).then(String::new))
    }

    /// Returns whether it publishes a content that the node has encrypted.
    pub const fn is_sealed(&self) -> bool {
        match self {
            Self::Publish { metadata, .. }
            | Self::PublishPieces { metadata, .. }
            | Self::CommitUpload { metadata, .. } => metadata.seal.is_some(),
            _ => false,
        }
    }

    /// Returns the gray name of the version that a compare-and-set publishes, and the MD5 that it expects.
    pub fn cas_mut(&mut self) -> Option<(String, &mut String)> {
        match self {
            Self::Publish { gray, expected_md5, .. }
            | Self::PublishPieces { gray, expected_md5, .. }
            | Self::CommitUpload { gray, expected_md5, .. } => {
                Some((gray.as_ref().map(GrayRule::name).unwrap_or_default(), expected_md5.as_mut()?))
            }
            _ => None,
        }
    }
}

/// A write on behalf of another server, with that server's authors and times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigImport {
    /// Publishes or removes a version. A new version gets no history record, since the source has its own.
    Edit {
        /// The operation.
        edit: ConfigEdit,
        /// Creation time of a new configuration, since the Unix epoch.
        created: Millis,
        /// Whether it may replace a version that was not imported.
        overwrite: bool,
    },
    /// Appends a history record.
    History {
        /// The configuration, which need not exist.
        key: ConfigKey,
        /// The record.
        record: HistoryRecord,
        /// Its content.
        content: String,
    },
}

/// An operation on a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceOp {
    /// Creates it; rejected if the id exists.
    Create(Namespace),
    /// Updates it; does nothing if it is missing.
    Update(Namespace),
    /// Deletes it, but keeps its services and configurations.
    Delete,
}

/// Reference to content that was staged in pieces before publishing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedPieces {
    /// Staging slot. A later upload to the same slot overwrites it.
    #[serde(rename = "place")]
    pub slot: String,
    /// Distinguishes this upload from earlier ones in the slot.
    pub nonce: u64,
    /// Number of pieces.
    pub count: u32,
}
