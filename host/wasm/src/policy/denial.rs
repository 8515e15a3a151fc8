//! Denied accesses, with the line that would allow them.

use crate::policy::operator_limits::{CallLimit, CappedLimits};
use std::fmt;

const MANIFEST: &str = "the manifest";

/// An access that was denied to a guest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AccessDenial {
    /// TOML table to edit.
    pub(crate) section: String,
    /// File to edit.
    pub(crate) file: &'static str,
    /// Line to add.
    pub(crate) line: String,
    /// The exceeded limit, or `None` if a grant is missing.
    limit: Option<CallLimit>,
    /// Whether the caller supplied the line, and reports it itself.
    pub(crate) is_from_caller: bool,
}

impl AccessDenial {
    pub(crate) fn in_manifest(limit: Option<CallLimit>, line: String) -> Self {
        let section = if limit.is_some() { "limits" } else { "grants" };
        Self { section: section.to_owned(), file: MANIFEST, line, limit, is_from_caller: false }
    }

    /// Creates a denial from the caller's own hint, which includes the location.
    pub(crate) const fn from_caller(line: String) -> Self {
        Self { section: String::new(), file: "", line, limit: None, is_from_caller: true }
    }

    /// Creates a denial that has an explanation instead of a line to add.
    pub(crate) const fn forbidden(reason: String) -> Self {
        Self { section: String::new(), file: "", line: reason, limit: None, is_from_caller: false }
    }

    pub(crate) fn in_settings(plugin: &str, line: String) -> Self {
        let is_bare_key_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let key =
            if plugin.chars().all(is_bare_key_char) { plugin.to_owned() } else { format!("{plugin:?}") };
        Self {
            section: format!("plugins.grants.{key}"),
            file: "the node's settings",
            line,
            limit: None,
            is_from_caller: false,
        }
    }

    /// Points to the settings if the operator has capped the limit below the manifest's.
    pub(crate) fn attribute_limit(self, plugin: &str, capped: CappedLimits) -> Self {
        match self.limit {
            Some(limit) if capped.contains(limit) => {
                Self { limit: self.limit, ..Self::in_settings(plugin, self.line) }
            }
            _ => self,
        }
    }

    /// States an exceeded limit instead of advising an edit of the manifest.
    pub(crate) fn with_fixed_limits(self, (connections, traffic): (u32, u64)) -> Self {
        let limit = match self.limit.filter(|_| self.file == MANIFEST) {
            Some(CallLimit::Connections) => format!("{connections} connections or requests"),
            Some(CallLimit::Traffic) => format!("{} KiB of traffic", traffic >> 10),
            None => return self,
        };
        Self { limit: self.limit, ..Self::forbidden(format!("one call is limited to {limit}")) }
    }

    /// Returns whether a grant is missing, as opposed to a limit being exceeded.
    pub(crate) const fn is_missing_grant(&self) -> bool {
        self.limit.is_none()
    }
}

impl fmt::Display for AccessDenial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.section.is_empty() {
            return f.write_str(&self.line);
        }
        write!(f, "add to [{}] in {}: {}", self.section, self.file, self.line)
    }
}
