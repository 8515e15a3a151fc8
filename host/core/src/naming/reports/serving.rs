//! The instances that other sites may call.

use crate::listed::Listed;
use crate::naming::ServiceSnapshot;
use crate::naming::lists::calls::Evidence;

impl ServiceSnapshot {
    /// Returns the own ephemeral instances that work. A service at or below its protection threshold has
    /// none, so that its last survivors do not get the calls of a second region.
    pub fn serving(&self) -> Vec<Listed> {
        if !self.ephemeral || self.has_roles() {
            return Vec::new();
        }
        let works = |one: &&Listed| one.is_in_service() && Evidence::of(one) >= Evidence::Assumed;
        let admitted = || self.instances.iter().filter(|one| one.enabled && !one.awaits_admission());
        #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
        let share = || admitted().filter(|one| one.healthy).count() as f32 / admitted().count() as f32;
        if self.protect_threshold().is_some_and(|threshold| threshold > 0.0 && share() <= threshold) {
            return Vec::new();
        }
        self.instances.iter().filter(works).filter(|one| !self.checks.is_linked(one)).cloned().collect()
    }
}
