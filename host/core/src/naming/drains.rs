//! Ends the drain of an ephemeral instance when its address leaves the list.
//!
//! Every member that sees the address leave proposes the end, so no single crash loses it. The absence of an
//! address proves nothing by itself, because its registration may still be on its way. An end names its
//! drain, so a late one spares the drain of the next process.

use super::{Naming, ServiceSnapshot};
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What this member knows of a drained address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DrainPhase {
    /// It has no ephemeral instance here, or has lost it on another member's guess.
    Unlisted,
    Listed,
    /// Its connection to this member has closed, which is certain even without a quorum.
    Closed,
    /// It has left, and the end of the drain is not committed yet.
    Ending,
}

#[derive(Debug)]
struct Drain {
    at: Millis,
    phase: DrainPhase,
}

/// The committed drains of each service, by `ip:port:cluster`.
#[derive(Debug, Default)]
pub(super) struct Drains(ServiceMap<BTreeMap<String, Drain>>);

impl Drains {
    /// Follows the mark of a committed overlay.
    pub(super) fn follow_mark(&mut self, service: &ServiceKey, id: &str, mark: Option<Millis>) {
        if let Some(at) = mark {
            let all = self.0.entry(service.clone()).or_default();
            if all.get(id).is_none_or(|known| known.at != at) {
                all.insert(id.to_owned(), Drain { at, phase: DrainPhase::Unlisted });
            }
        } else if let Some(all) = self.0.get_mut(service) {
            all.remove(id);
            if all.is_empty() {
                self.0.remove(service);
            }
        }
    }

    pub(super) fn is_ending(&self, service: &ServiceKey, id: &str) -> bool {
        self.0.get(service).and_then(|all| all.get(id)).is_some_and(|drain| drain.phase == DrainPhase::Ending)
    }

    /// Notes how a publication of `instances` has ended. The next list decides, since another may have them.
    pub(super) fn note_removal(
        &mut self,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
        phase: DrainPhase,
    ) {
        let Some(all) = self.0.get_mut(service) else { return };
        for instance in instances {
            if let Some(drain) = all.get_mut(&instance.metadata_id())
                && drain.phase != DrainPhase::Ending
            {
                drain.phase = phase;
            }
        }
    }
}

fn lists_ephemeral(list: &ServiceSnapshot, id: &str) -> bool {
    let find = || {
        let (address, cluster) = id.rsplit_once(':')?;
        let (ip, port) = address.rsplit_once(':')?;
        list.find(ip, port.parse().ok()?, cluster)
    };
    list.ephemeral && find().is_some()
}

impl Naming {
    /// Returns the mark of an instance's drain.
    pub fn drain_of(&self, service: &ServiceKey, metadata_id: &str) -> Option<Millis> {
        self.registry.overlays.get(service)?.get(metadata_id)?.drain
    }

    /// Has the drain of an instance ended, if it has one.
    pub fn end_drain(&mut self, service: &ServiceKey, metadata_id: &str) {
        if let Some(drain) = self.drains.0.get_mut(service).and_then(|all| all.get_mut(metadata_id)) {
            drain.phase = DrainPhase::Ending;
            self.clean_up.add(service, metadata_id);
        }
    }

    /// Ends the drains of the addresses that are no longer in a service's new `list`.
    pub(super) fn review_drains(&mut self, service: &ServiceKey, list: Option<&ServiceSnapshot>) {
        // A member that is not fresh may expire instances that the others still have.
        let is_reliable = self.fitness.is_fresh() && self.is_loaded();
        for (id, drain) in self.drains.0.get_mut(service).into_iter().flatten() {
            drain.phase = match drain.phase {
                DrainPhase::Ending => continue,
                _ if list.is_some_and(|list| lists_ephemeral(list, id)) => DrainPhase::Listed,
                DrainPhase::Closed => DrainPhase::Ending,
                DrainPhase::Listed if is_reliable => DrainPhase::Ending,
                DrainPhase::Listed | DrainPhase::Unlisted => DrainPhase::Unlisted,
            };
            if drain.phase == DrainPhase::Ending {
                tracing::info!(%service, instance = id, "drain ended: the instance has left the list");
                self.clean_up.add(service, id);
            }
        }
    }
}
