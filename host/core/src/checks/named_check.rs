//! Health checks that the settings define, and which check applies to a service cluster.

use crate::base::ids::ServiceKey;
use crate::checks::check_binding::{BoundCheck, CheckBinding};
use crate::model::instance::Instance;
use crate::model::service::ClusterSettings;
use crate::verdicts::facts::FactSelection;
use crate::verdicts::plugin::Target;
use crate::verdicts::readiness::Readiness;
use serde::Serialize;
use std::sync::Arc;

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
    /// A binding covers the instance, and no rule is more specific.
    Binding {
        /// Scope of the binding.
        scope: String,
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
    /// Whether it probes instances that are registered in a batch.
    pub probes_batches: bool,
    /// The binding that it comes from.
    pub binding: Option<Arc<CheckBinding>>,
    /// Whether the cluster keeps a record of its service's primary.
    pub has_primary_record: bool,
}

impl SelectedCheck {
    /// Returns whether it can apply to this instance of its service cluster.
    pub(crate) fn selects(&self, instance: &Instance) -> bool {
        self.binding.as_ref().is_none_or(|binding| binding.selects(instance))
    }

    /// Returns the options of its binding, if it has one.
    pub fn bound(&self) -> Option<&BoundCheck> {
        self.binding.as_ref()?.stored.check.as_ref()
    }

    /// Returns how it treats newcomers.
    pub fn readiness(&self) -> Readiness {
        self.bound().map_or_else(|| self.settings.readiness(), BoundCheck::effective_readiness)
    }

    /// Returns whether it leaves failing instances out of the lists. A binding without the option does that
    /// to ephemeral instances.
    pub fn hides_failing(&self) -> bool {
        let binds_ephemeral =
            self.binding.as_ref().is_some_and(|one| one.stored.scope.instances.includes(true));
        self.settings.hide_failing().unwrap_or(binds_ephemeral)
    }

    /// Returns the port at which it probes `instance`.
    pub fn port_of(&self, instance: &Instance) -> u16 {
        let fixed = self.settings.port().filter(|_| self.settings.checker.kind != "MYSQL"); // N297
        self.binding.as_ref().and_then(|binding| binding.port_of(instance)).or(fixed).unwrap_or(instance.port)
    }

    /// Returns what a probe of `instance` connects to.
    pub fn target(&self, service: &ServiceKey, instance: &Instance) -> Target {
        Target {
            address: instance.ip.to_string(),
            port: self.port_of(instance),
            namespace: service.namespace().to_owned(),
            group: service.group().to_owned(),
            service: service.name().to_owned(),
            cluster: instance.cluster.to_string(),
            metadata: instance.metadata.to_vec(),
        }
    }

    /// Returns whether ephemeral instances are checked.
    pub fn covers_ephemeral(&self) -> bool {
        self.source != CheckSource::Default && !self.settings.checker.is_none()
    }
}
