//! What can be done to configurations and namespaces.

use super::{ConfigKey, Given, GrayRule, Keep, Md5, Namespace};
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Something that is done to a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// which one
    pub key: ConfigKey,
    /// what
    pub act: Act,
    /// when, since the Unix epoch
    pub at: Millis,
    /// by whom, as far as that was said
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<Box<str>>,
    /// from which address
    pub ip: Box<str>,
    /// how much of the past is kept
    pub keep: Keep,
}

/// What is done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Act {
    /// a new text, for everybody or for some
    Publish {
        /// the text
        text: String,
        /// of the text
        md5: Md5,
        /// what is said of it
        given: Box<Given>,
        /// whom it is for; none for everybody
        #[serde(skip_serializing_if = "Option::is_none")]
        gray: Option<GrayRule>,
        /// only if this is the MD5 of the version that is there; where there is none, it does not matter (C-033, C-034)
        #[serde(skip_serializing_if = "Option::is_none")]
        only_if: Option<String>,
    },
    /// the same with a text that was sent ahead
    Gather {
        /// the text
        pieces: Pieces,
        /// of the text
        md5: Md5,
        /// what is said of it
        given: Box<Given>,
        /// whom it is for; none for everybody
        gray: Option<GrayRule>,
        /// as above
        only_if: Option<String>,
    },
    /// the same with content that was uploaded in chunks
    Commit {
        /// id of the upload
        upload: u64,
        /// of the content
        md5: Md5,
        /// what is said of it
        given: Box<Given>,
        /// whom it is for; none for everybody
        gray: Option<GrayRule>,
        /// as above
        only_if: Option<String>,
    },
    /// [`Act::Remove`] for a full disk: it writes no history record, and removes those of the configuration. A long history takes
    /// several commands; all but the last get [`Reply::NotEmpty`](crate::persist::Reply) and leave the version in place.
    Purge {
        /// the name of the gray version
        gray: Option<String>,
    },
    /// Changes the description and the tags of the formal version, without a history record.
    Annotate {
        /// The new description; `None` keeps it.
        description: Option<Box<str>>,
        /// The new tags; `None` keeps them.
        tags: Option<Vec<Box<str>>>,
    },
    /// no text any more, for everybody or for those of a gray version
    Remove {
        /// the name of the gray version
        gray: Option<String>,
    },
}

/// Something that is done to a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceAct {
    /// refused when there is one of this id
    Create(Namespace),
    /// nothing happens when there is none
    Update(Namespace),
    /// what uses it stays
    Delete,
}

/// A text that was sent ahead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pieces {
    /// where it waits: whoever sends another text there replaces it
    pub place: String,
    /// tells it from what was in that place before
    pub nonce: u64,
    /// how many
    pub count: u32,
}
