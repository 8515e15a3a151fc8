//! The effects of this member's [`Fitness`] on the registry.
//!
//! - A member that has withdrawn owns no checks and no heartbeats.
//! - A member pushes no list that it would refuse to a query.
//! - A member that misses durable writes proposes no verdicts: it may be the one that cannot
//!   reach the targets.
//! - A member without connections to a majority probes all instances, for its own lists.
//! - A member without a quorum takes the silence of the others for no evidence about their clients.
//!   It keeps those for [`isolation_grace`](super::NamingOptions::isolation_grace), and expires only its own.
//!   The clients that it has asked to reconnect count as those of the others.

use super::Naming;
use crate::base::time::Millis;
use crate::cluster::fitness::Fitness;

/// Default time for which a member without a quorum keeps the instances of the others.
pub const ISOLATION_GRACE: Millis = Millis::from_secs(15 * 60);
/// Time by which the member view shows that a silent member is down.
const VIEW_DELAY: Millis = Millis::from_secs(30);

impl Naming {
    /// Records a change of this member's fitness.
    pub fn set_fitness(&mut self, now: Millis, fitness: Fitness) {
        self.record_isolation(now);
        let previous = std::mem::replace(&mut self.fitness, fitness);
        if previous.is_disconnected {
            self.retention.disconnected_at = Some(now);
        }
        self.no_quorum_since = (!fitness.has_quorum).then(|| self.no_quorum_since.unwrap_or(now));
        let was_disconnected = self.checks.freshness().is_disconnected();
        let freshness = self.checks.freshness().after(now, fitness);
        self.checks.set_freshness(now, freshness);
        self.checks.set_starting(now, !fitness.has_caught_up);
        self.adjust_hold(now);
        if previous.is_withdrawn != fitness.is_withdrawn || freshness.is_disconnected() != was_disconnected {
            self.update_ring(now);
        }
        if [true, false].into_iter().any(|kind| fitness.serves_list(kind) && !previous.serves_list(kind)) {
            self.repush(now, |_| true);
        }
    }

    /// Withholds the lists of services with a recorded primary until their servers are probed. Call it once
    /// the stored rows are applied. A member that has yet to catch up does so when it has.
    pub fn verify_primaries(&mut self, now: Millis) {
        if self.fitness.has_caught_up {
            self.checks.set_starting(now, true);
            self.checks.set_starting(now, false);
        }
    }

    /// Returns whether the clients of other members must not expire, because this one may be cut off from
    /// them, or has yet to take them over.
    pub(super) fn keeps_clients_of_others(&self, now: Millis) -> bool {
        self.is_reassigning()
            || self.no_quorum_since.map(|since| now.since(since)).is_some_and(|elapsed| {
                let may_miss_a_member = self.has_absent_peer() || (self.has_peers() && elapsed < VIEW_DELAY);
                may_miss_a_member && elapsed < self.options.isolation_grace
            })
    }
}
