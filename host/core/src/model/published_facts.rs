//! Reads the facts of an instance. No rule reads their reserved metadata keys by itself.

use crate::base::metadata::Metadata;
use crate::verdicts::facts::{FACT_PREFIX, KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE};
use crate::verdicts::roles::Role;

/// The facts of an instance as they are stored and rendered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PublishedFacts<'a>(&'a Metadata);

impl<'a> PublishedFacts<'a> {
    /// Reads the facts of an overlay, or those in the metadata of a listed instance.
    pub(crate) const fn new(metadata: &'a Metadata) -> Self {
        Self(metadata)
    }

    /// Returns the values that the check has reported, by metadata key.
    pub(crate) fn values(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.iter().filter(|(key, _)| key.starts_with(FACT_PREFIX))
    }

    /// Returns the role in the words of the check.
    pub(crate) fn role_name(self) -> Option<&'a str> {
        self.0.get(KEY_ROLE)
    }

    pub(crate) fn role(self) -> Option<Role> {
        Role::parse(self.role_name()?)
    }

    /// Returns the role in which the instance has failed, in the words of the check, or `unknown`.
    pub(crate) fn rejected_role_name(self) -> Option<&'a str> {
        self.0.get(KEY_REJECTED_ROLE)
    }

    pub(crate) fn rejected_role(self) -> Option<Role> {
        Role::parse(self.rejected_role_name()?)
    }

    pub(crate) fn is_stale(self) -> bool {
        self.0.get(KEY_STALE).is_some()
    }
}
