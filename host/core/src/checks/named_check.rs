//! The checks that the settings define by name, and the check that is selected for an instance.
//!
//! A [`NamedCheck`] is a table such as `[health.checks.web]` in the node's settings, which a
//! `[[health.rule]]` applies to services. It is one of the sources in [`CheckSource`], beside a service
//! cluster's own check and the *bindings*, which are stored rules for a scope of services.
//!
//! A [`SelectedCheck`] has the same form whatever its source. Its methods say which port is probed, whether
//! new instances are held back, and whether failing instances are hidden.
//!
//! To change which source wins, see `CheckRules::candidates` in `health.rs`. For the intervals and thresholds
//! of the selected check, see `check_profile.rs`.

use crate::base::ids::ServiceKey;
use crate::checks::check_binding::{BoundCheck, CheckBinding};
use crate::model::instance::Instance;
use crate::model::service::ClusterSettings;
use crate::verdicts::facts::FactSelection;
use crate::verdicts::plugin::Target;
use crate::verdicts::readiness::Readiness;
use serde::Serialize;
use std::sync::Arc;

/// A check that the settings define under `[health.checks]`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NamedCheck {
    /// The checker and its port.
    pub settings: ClusterSettings,
    /// Which of the reported facts are published in the instance's metadata, or exported as metrics.
    pub facts: FactSelection,
}

/// Where the check of an instance comes from. The variants are in order of precedence, except that a more
/// specific rule wins over a binding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum CheckSource {
    /// The service cluster has its own check, which was set through the API.
    Api {
        /// The named check that would apply otherwise.
        #[serde(skip_serializing_if = "Option::is_none")]
        overrides: Option<String>,
    },
    /// A binding covers the instance, and no rule with a named check is more specific.
    Binding {
        /// Scope of the binding.
        scope: String,
    },
    /// A rule of the settings selects a named check.
    Named {
        /// Name of the check.
        name: String,
        /// Scope of the rule.
        rule: String,
    },
    /// Nothing sets a check. Persistent instances then get `TCP`, and ephemeral instances get no check.
    #[default]
    Default,
}

/// The check that applies to an instance, or that is a candidate for the instances of a service cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SelectedCheck {
    /// The checker and its port.
    pub settings: ClusterSettings,
    /// Where the check comes from.
    pub source: CheckSource,
    /// The facts that the named check and the service's metadata select.
    pub facts: FactSelection,
    /// Whether the check probes instances that were registered in a batch, as Dubbo's are.
    pub probes_batches: bool,
    /// The binding that the check comes from, if that is its source.
    pub binding: Option<Arc<CheckBinding>>,
    /// Whether the cluster keeps a record of the service's primary.
    pub has_primary_record: bool,
}

impl SelectedCheck {
    /// Returns whether this candidate can apply to `instance`, which is in its service cluster. Only a
    /// binding can reject an instance, for its kind or its metadata.
    pub(crate) fn selects(&self, instance: &Instance) -> bool {
        self.binding.as_ref().is_none_or(|binding| binding.selects(instance))
    }

    /// Returns the binding's check with its options, or `None` if the check comes from no binding.
    pub fn bound(&self) -> Option<&BoundCheck> {
        self.binding.as_ref()?.stored.check.as_ref()
    }

    /// Returns whether the check holds back new instances until their first pass, and with which timing.
    pub fn readiness(&self) -> Readiness {
        self.bound().map_or_else(|| self.settings.readiness(), BoundCheck::effective_readiness)
    }

    /// Returns whether the check leaves failing instances out of the lists, instead of marking them as
    /// unhealthy.
    ///
    /// If the option is not set, only a binding that covers ephemeral instances hides them.
    pub fn hides_failing(&self) -> bool {
        let binds_ephemeral =
            self.binding.as_ref().is_some_and(|one| one.stored.scope.instances.includes(true));
        self.settings.hide_failing().unwrap_or(binds_ephemeral)
    }

    /// Returns the port at which `instance` is probed.
    ///
    /// That is the port in its metadata if the binding names a key, or else the check's fixed port, or else
    /// the instance's own port. As in Nacos, `MYSQL` ignores the fixed port.
    pub fn port_of(&self, instance: &Instance) -> u16 {
        let fixed = self.settings.port().filter(|_| self.settings.checker.kind != "MYSQL"); // N297
        self.binding.as_ref().and_then(|binding| binding.port_of(instance)).or(fixed).unwrap_or(instance.port)
    }

    /// Returns the target that a plugin gets for a probe of `instance`: where to connect, and which instance
    /// that is.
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

    /// Returns whether the check probes ephemeral instances. The default check does not, and neither does
    /// `NONE`.
    pub fn covers_ephemeral(&self) -> bool {
        self.source != CheckSource::Default && !self.settings.checker.is_none()
    }
}
