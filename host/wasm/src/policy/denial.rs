//! What a guest asked for in vain, and the line that would allow it.

use crate::policy::operator_limits::{Limit, Narrowed};
use std::fmt;

/// What a guest asked for in vain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// the table of the file
    pub(crate) section: String,
    /// which file
    pub(crate) file: &'static str,
    /// what would have allowed it, to be pasted there
    pub(crate) line: String,
    /// it was too much of this; else it was not granted
    limit: Option<Limit>,
}

impl Refusal {
    pub(crate) fn of_manifest(limit: Option<Limit>, line: String) -> Self {
        let section = if limit.is_some() { "limits" } else { "grants" };
        Self { section: section.to_owned(), file: "the manifest", line, limit }
    }

    /// In the caller's own words, which name the place, too.
    pub(crate) const fn of_caller(line: String) -> Self {
        Self { section: String::new(), file: "", line, limit: None }
    }

    pub(crate) fn of_settings(plugin: &str, line: String) -> Self {
        let bare = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let key = if plugin.chars().all(bare) { plugin.to_owned() } else { format!("{plugin:?}") };
        Self { section: format!("plugins.grants.{key}"), file: "the node's settings", line, limit: None }
    }

    /// A limit that is lower than the manifest asks for is raised in the settings.
    pub(crate) fn of_whose_limit_it_is(self, plugin: &str, narrowed: Narrowed) -> Self {
        match self.limit {
            Some(limit) if narrowed.has(limit) => {
                Self { limit: self.limit, ..Self::of_settings(plugin, self.line) }
            }
            _ => self,
        }
    }

    /// Whether something was not granted.
    pub(crate) const fn is_grant(&self) -> bool {
        self.limit.is_none()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.section.is_empty() {
            return f.write_str(&self.line);
        }
        write!(f, "add to [{}] in {}: {}", self.section, self.file, self.line)
    }
}
