//! A change of configurations as a value, which every route builds.
//!
//! Every write of a configuration is a [`Change`], which is a list of edits. A proposal is a stored change.
//! `admission.rs` decides whether a change may be made.

use muster_core::access::Principal;
use muster_core::config::{Config, ConfigKey, ConfigOp, ExpectedVersion, GrayRule, Md5, PublishMetadata};

/// The author of a change.
#[derive(Clone, Debug, Default)]
pub struct Author {
    /// The user name, if known.
    pub user: Option<Box<str>>,
    /// The client's address.
    pub ip: Box<str>,
    /// The authenticated caller. Approval rules use it, because a client can claim any `user`.
    pub principal: Principal,
}

impl Author {
    /// Longer names are truncated. Source: Nacos `config_info.src_user`.
    const MAX_USER_CHARS: usize = 128;

    /// Creates an author, truncating a long user name.
    pub fn new(user: Option<&str>, ip: &str) -> Self {
        Self {
            user: user.map(|user| user.chars().take(Self::MAX_USER_CHARS).collect()),
            ip: ip.into(),
            principal: Principal::default(),
        }
    }

    /// Creates the author of a request: the authenticated user, or else the `claimed` name.
    pub fn of(principal: &Principal, claimed: Option<&str>, ip: &str) -> Self {
        Self { principal: principal.clone(), ..Self::new(principal.name().or(claimed), ip) }
    }
}

/// A request to publish content.
#[derive(Clone, Debug)]
pub struct Publication {
    /// The configuration.
    pub key: ConfigKey,
    /// The new content.
    pub content: String,
    /// The type, application and other metadata.
    pub metadata: PublishMetadata,
    /// The rule that selects clients; `None` for the formal version.
    pub gray: Option<GrayRule>,
    /// If set, publish only if the current content has this MD5.
    pub cas_md5: Option<String>,
}

/// An operation on one version of a configuration, as its author sent it.
#[derive(Clone, Debug)]
pub(crate) struct Edit {
    pub(crate) key: ConfigKey,
    /// `Publish`, `Promote`, `Remove` or `Annotate`.
    /// A content is plain text, and gets its MD5 when it is committed.
    pub(crate) op: ConfigOp,
    /// The versions as the author saw them.
    pub(crate) expected: Vec<ExpectedVersion>,
}

impl Edit {
    /// Creates an edit without conditions.
    pub(crate) const fn new(key: ConfigKey, op: ConfigOp) -> Self {
        Self { key, op, expected: Vec::new() }
    }

    /// Returns the size of its content in bytes, if it has one.
    pub(crate) fn content_len(&self) -> Option<usize> {
        match &self.op {
            ConfigOp::Publish { content, .. } => Some(content.len()),
            _ => None,
        }
    }

    /// Returns the size of its content and of the other fields that can be long.
    fn bytes(&self) -> usize {
        let ConfigOp::Publish { content, metadata, gray, .. } = &self.op else { return 0 };
        let rule = gray.as_ref().map_or(0, |rule| rule.expression().len());
        content.len() + rule + metadata.encrypted_key.len() + metadata.schema.as_deref().map_or(0, str::len)
    }
}

impl From<Publication> for Edit {
    fn from(Publication { key, content, metadata, gray, cas_md5 }: Publication) -> Self {
        let md5 = Md5([0; 16]);
        let metadata = Box::new(metadata);
        Self::new(key, ConfigOp::Publish { content, md5, metadata, gray, expected_md5: cas_md5 })
    }
}

/// Returns the gray name of the version that the clients which `op` affects get now.
pub(crate) fn replaced_version(config: Option<&Config>, op: &ConfigOp) -> String {
    let name = op.version();
    let exists = config.is_some_and(|config| config.gray.contains_key(name.as_str()));
    match op {
        ConfigOp::Publish { .. } if !exists => String::new(),
        ConfigOp::Promote { .. } => String::new(),
        _ => name,
    }
}

/// A list of edits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Change {
    pub(crate) edits: Vec<Edit>,
    /// The reason for it.
    pub(crate) comment: Option<Box<str>>,
    /// The ids of the proposals that end if it is proposed.
    pub(crate) replaces: Vec<Box<str>>,
    /// Whether it is refused if it replaces a content that parses by one that does not.
    pub(crate) keeps_valid: bool,
    /// Whether its only edit, a deletion, also removes the history.
    pub(crate) purges: bool,
}

impl Change {
    /// Returns what it counts towards the limits of changes and proposals.
    pub(crate) fn bytes(&self) -> u64 {
        self.edits.iter().map(|edit| edit.bytes() as u64).sum()
    }
}

impl From<Edit> for Change {
    fn from(edit: Edit) -> Self {
        Self { edits: vec![edit], ..Self::default() }
    }
}
