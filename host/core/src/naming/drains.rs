//! Ends the drain of an ephemeral instance when its address leaves the list.
//!
//! Every member that sees the address leave proposes the end, so no single crash loses it. The absence of an
//! address proves nothing by itself, because its registration may still be on its way. An end names its
//! drain, so a late one spares the drain of the next process.

use super::{Effect, Naming, ServiceSnapshot};
use crate::ids::{ServiceKey, ServiceMap};
use crate::instance::Instance;
use crate::persist::Command;
use crate::time::Millis;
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

impl Drain {
    fn end(&mut self, service: &ServiceKey, id: &str) -> Effect {
        self.phase = DrainPhase::Ending;
        let command = Command::EndDrain { service: service.clone(), metadata_id: id.to_owned(), at: self.at };
        Effect::Propose { command, transitions: Vec::new() }
    }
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

    /// Proposes the end of an instance's drain, if it has one, until that is committed.
    pub fn end_drain(&mut self, service: &ServiceKey, metadata_id: &str) {
        let drain = self.drains.0.get_mut(service).and_then(|all| all.get_mut(metadata_id));
        self.effects.extend(drain.map(|drain| drain.end(service, metadata_id)));
    }

    /// Ends the drains of the addresses that are no longer in a service's new `list`.
    pub(super) fn review_drains(&mut self, service: &ServiceKey, list: Option<&ServiceSnapshot>) {
        // A member that is cut off expires instances that the others still have.
        let is_reliable = self.fitness.is_fresh() && self.is_loaded();
        for (id, drain) in self.drains.0.get_mut(service).into_iter().flatten() {
            match drain.phase {
                DrainPhase::Ending => {}
                _ if list.is_some_and(|list| lists_ephemeral(list, id)) => drain.phase = DrainPhase::Listed,
                DrainPhase::Closed => self.effects.push(drain.end(service, id)),
                DrainPhase::Listed if is_reliable => self.effects.push(drain.end(service, id)),
                DrainPhase::Listed | DrainPhase::Unlisted => drain.phase = DrainPhase::Unlisted,
            }
        }
    }

    /// Repeats the ends that are still not committed, since the leader may have lost a proposal.
    pub(super) fn retry_ending_drains(&mut self) {
        for (service, all) in self.drains.0.iter_mut().filter(|_| self.fitness.is_fresh()) {
            let ending = all.iter_mut().filter(|(_, drain)| drain.phase == DrainPhase::Ending);
            self.effects.extend(ending.map(|(id, drain)| drain.end(service, id)));
        }
    }
}
