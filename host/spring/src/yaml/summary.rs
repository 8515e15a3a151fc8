//! A summary of a parsed node: enough to detect duplicate keys and invalid merges.

use crate::scalar::{boolean, is_null};

/// Longer keys are not compared, because aliases could make that take quadratic time.
const MAX_COMPARED_KEY_BYTES: usize = 1024;

/// Two scalars that are equal here are equal keys in Java.
/// The reverse does not always hold, as for `1` and `0x1`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Summary<'a> {
    Null,
    Bool(bool),
    /// The key `<<`.
    Merge,
    String(&'a str),
    /// A scalar that is compared as it is written: it may be a number, or it has escapes.
    Raw(&'a str),
    /// A collection, or a scalar with a tag.
    Other,
}

impl<'a> Summary<'a> {
    /// Resolves a scalar without quotes by the rules of YAML 1.1.
    pub(super) fn plain(text: &'a str) -> Self {
        match text {
            _ if is_null(text) => Self::Null,
            "<<" => Self::Merge,
            _ if text.starts_with(|c| matches!(c, '0'..='9' | '+' | '-' | '.')) => Self::Raw(text),
            _ => boolean(text).map_or(Self::String(text), Self::Bool),
        }
    }

    /// Resolves a scalar that includes its quotes.
    pub(super) fn quoted(text: &'a str) -> Self {
        match text.get(1..text.len().saturating_sub(1)) {
            Some(inner) if !inner.contains(['\\', '\'']) => Self::String(inner),
            _ => Self::Raw(text),
        }
    }

    /// Returns whether this key must be unique in its mapping.
    pub(super) fn is_unique_key(self) -> bool {
        match self {
            Self::Null | Self::Bool(_) => true,
            Self::String(text) | Self::Raw(text) => text.len() <= MAX_COMPARED_KEY_BYTES,
            Self::Merge | Self::Other => false,
        }
    }
}
