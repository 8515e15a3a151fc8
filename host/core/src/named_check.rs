//! Health checks that the settings define, and which check applies to a service cluster.

use crate::facts::FactSelection;
use crate::service::ClusterSettings;
use serde::Serialize;

/// A check of `[health.checks]`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NamedCheck {
    /// The checker and its port.
    pub settings: ClusterSettings,
    /// The facts that it publishes and exports.
    pub facts: FactSelection,
}

/// Where the check of a service cluster comes from, in order of precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum CheckSource {
    /// It was set through the API.
    Api {
        /// The named check that would apply otherwise.
        #[serde(skip_serializing_if = "Option::is_none")]
        overrides: Option<String>,
    },
    /// A rule binds a named check.
    Named {
        /// Name of the check.
        name: String,
        /// Scope of the rule.
        rule: String,
    },
    /// `TCP` for persistent instances, and none for ephemeral ones.
    #[default]
    Default,
}

/// The effective check of a service cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SelectedCheck {
    /// The checker and its port.
    pub settings: ClusterSettings,
    /// Its origin.
    pub source: CheckSource,
    /// The facts that the named check and the service's metadata select.
    pub facts: FactSelection,
}

impl SelectedCheck {
    /// Returns whether ephemeral instances are checked.
    pub fn covers_ephemeral(&self) -> bool {
        self.source != CheckSource::Default && !self.settings.checker.is_none()
    }
}
