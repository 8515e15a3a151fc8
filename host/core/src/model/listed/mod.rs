//! Listed instances.
//!
//! A registration does not say whether an instance works: its overlay, this member's mask and the recorded
//! primary have a say too. `Status::derive` decides from all four, and `render` writes the result into the
//! values that leave the node. Rules read the [`Status`], never those values.
//!
//! The status is an instance's health, its role and the age of its facts. The values that leave the node are
//! `healthy` and the metadata keys `muster.*`. A snapshot holds [`Listed`] instances, and
//! `naming/lists/calls.rs` decides which of them get calls.

mod fact_mask;
mod health;
mod inputs;
mod own_health;
mod primary;
mod render;
mod status;
#[cfg(test)]
mod tests;

pub(crate) use fact_mask::{FactMask, FactMasks};
pub use health::Health;
pub use inputs::FactAge;
pub(crate) use own_health::OwnHealth;
pub(crate) use primary::PrimaryRules;
pub(crate) use status::Corrections;
pub use status::Status;

use crate::model::instance::{Instance, Overlay};
use crate::model::published_facts::PublishedFacts;
use crate::verdicts::check_state::CheckState;
use crate::verdicts::facts;
use crate::verdicts::roles::Role;
use inputs::{Committed, Ruling};
use std::ops::Deref;
use std::sync::Arc;

/// An instance in the list of a service.
///
/// It dereferences to the instance as clients, filters, other sites and saved lists get it. That shares the
/// allocation of the registration unless they differ.
#[derive(Clone, Debug)]
pub struct Listed {
    rendered: Arc<Instance>,
    status: Status,
}

impl Listed {
    /// Lists a registered instance.
    pub(crate) fn new(
        registered: &Arc<Instance>,
        overlay: Option<&Overlay>,
        corrections: Corrections<'_>,
    ) -> Self {
        let committed = Committed::from_overlay(registered, overlay);
        let status = Status::derive(registered, &committed, corrections);
        let is_unchanged =
            overlay.is_none() && corrections.is_empty() && !facts::has_reserved(&registered.metadata);
        let rendered = if is_unchanged {
            registered.clone()
        } else {
            Arc::new(render::render(registered, overlay, &committed, status))
        };
        Self { rendered, status }
    }

    /// Lists an instance that a node has rendered before, for a saved list or for another site.
    pub fn from_rendered(rendered: Arc<Instance>) -> Self {
        let status = Status::derive(&rendered, &Committed::from_rendered(&rendered), Corrections::NONE);
        Self { rendered, status }
    }

    /// Lists it again, if it was listed with `overlay` and without corrections.
    /// Returns `None` if nothing changes.
    pub(crate) fn corrected(
        &self,
        overlay: Option<&Overlay>,
        own_health: Option<&OwnHealth>,
        corrections: Corrections<'_>,
    ) -> Option<Self> {
        // Applying an overlay twice changes nothing, so only the health has to be restored.
        let mut registered = Instance { healthy: self.status.is_reported_healthy, ..Instance::clone(self) };
        let judged = own_health.map(|health| {
            let mut overlay = overlay.cloned().unwrap_or_default();
            health.apply(&mut registered, &mut overlay);
            overlay
        });
        let corrected = Self::new(&Arc::new(registered), judged.as_ref().or(overlay), corrections);
        Some(corrected).filter(|corrected| corrected != self)
    }

    /// Returns a copy with the same status, which clients get with another health.
    pub fn shown_as(&self, healthy: bool) -> Self {
        Self { rendered: Arc::new(Instance { healthy, ..Instance::clone(self) }), status: self.status }
    }

    /// Returns the instance as clients get it.
    pub const fn rendered(&self) -> &Arc<Instance> {
        &self.rendered
    }

    /// Returns what the node has concluded about it.
    pub const fn status(&self) -> Status {
        self.status
    }

    /// Returns its actual health.
    pub const fn health(&self) -> Health {
        self.status.health
    }

    /// Returns the state of its check, or `None` if nothing probes it.
    ///
    /// Unlike [`Health`], it is independent of what the client reports.
    pub const fn check_state(&self) -> Option<CheckState> {
        self.status.check
    }

    /// Returns its published role.
    pub fn role(&self) -> Option<Role> {
        self.status.role?.known()
    }

    /// Returns its published role in the words of its check, such as `secondary`.
    pub fn role_name(&self) -> Option<&str> {
        PublishedFacts::new(&self.metadata).role_name()
    }

    /// Returns whether its check reports roles, even if its own is not known.
    pub(crate) fn has_role_facts(&self) -> bool {
        self.check.has_role || self.status.role.is_some() || self.status.rejected_role.is_some()
    }

    /// Returns whether it is unhealthy because of its role, which the protection threshold never overrides.
    pub fn has_rejected_role(&self) -> bool {
        !self.healthy && self.status.rejected_role.is_some()
    }

    /// Returns its health as clients see it, given whether their list has reached the protection threshold.
    pub fn is_shown_healthy(&self, is_protected: bool) -> bool {
        self.healthy || (is_protected && !self.has_rejected_role())
    }

    /// Returns whether clients get it as a primary, even if its check has stopped giving verdicts.
    pub(crate) fn is_primary(&self) -> bool {
        self.enabled && self.healthy && self.role() == Some(Role::Primary)
    }

    /// Returns whether it is a primary that clients may use, and that its check confirms.
    pub(crate) fn is_confirmed_primary(&self) -> bool {
        self.is_primary() && self.status.facts != FactAge::Stale
    }

    /// Returns whether the record of its service's primary has no role for it.
    pub(crate) fn is_role_unrecorded(&self) -> bool {
        self.status.ruling == Some(Ruling::HeldBack)
    }

    /// Returns whether its service has one primary, and it may be a replica.
    pub(crate) fn awaits_role(&self) -> bool {
        self.is_role_unrecorded() || self.check.awaits_first_role()
    }

    /// Returns whether it must pass its check before it gets calls beside an instance that has passed.
    pub(crate) fn awaits_admission(&self) -> bool {
        self.check.awaits_readiness() || (self.healthy && self.awaits_role())
    }
}

impl Deref for Listed {
    type Target = Instance;

    fn deref(&self) -> &Instance {
        &self.rendered
    }
}

impl PartialEq for Listed {
    fn eq(&self, other: &Self) -> bool {
        self.status == other.status
            && (Arc::ptr_eq(&self.rendered, &other.rendered) || self.rendered == other.rendered)
    }
}

/// See [`Listed::from_rendered`].
impl From<Instance> for Listed {
    fn from(rendered: Instance) -> Self {
        Self::from_rendered(Arc::new(rendered))
    }
}
