//! A semaphore for second opinions, which check types and services share like the node's own probes.

use muster_core::ServiceKey;
use muster_core::naming::{BusySlots, CheckTypeId, SlotQueue};
use parking_lot::Mutex;
use tokio::sync::oneshot;

pub(crate) struct BusyGate(Mutex<GateState>);

struct GateState {
    slots: BusySlots,
    /// A cancelled waiter stays until its service's next turn, which comes when a probe ends.
    waiters: SlotQueue<(CheckTypeId, ServiceKey, oneshot::Sender<()>)>,
}

/// A slot, or a place in the queue for one. Dropping it gives either up.
pub(crate) struct BusyPermit<'a> {
    gate: &'a BusyGate,
    check_type: CheckTypeId,
    service: ServiceKey,
    grant: oneshot::Receiver<()>,
    is_granted: bool,
}

impl BusyGate {
    pub(crate) fn new(limit: usize) -> Self {
        Self(Mutex::new(GateState { slots: BusySlots::new(limit), waiters: SlotQueue::default() }))
    }

    /// Waits until a probe of this type in `service` has a slot. Cancel safe.
    pub(crate) async fn acquire(&self, check_type: CheckTypeId, service: ServiceKey) -> BusyPermit<'_> {
        let mut permit = self.enqueue(check_type, service);
        permit.is_granted = (&mut permit.grant).await.is_ok();
        permit
    }

    fn enqueue(&self, check_type: CheckTypeId, service: ServiceKey) -> BusyPermit<'_> {
        let (sender, grant) = oneshot::channel();
        let mut state = self.0.lock();
        state.waiters.push(check_type, &service, (check_type, service.clone(), sender));
        state.grant_slots();
        BusyPermit { gate: self, check_type, service, grant, is_granted: false }
    }
}

impl GateState {
    fn grant_slots(&mut self) {
        while let Some((check_type, service, waiter)) = self.waiters.pop(&self.slots) {
            if waiter.send(()).is_ok() {
                self.slots.occupy(check_type, &service);
            }
        }
    }
}

impl Drop for BusyPermit<'_> {
    fn drop(&mut self) {
        let mut state = self.gate.0.lock();
        self.grant.close();
        // A waiter may be cancelled after its slot was granted, and before it has noticed.
        if self.is_granted || self.grant.try_recv().is_ok() {
            state.slots.release(self.check_type, &self.service);
            state.grant_slots();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_slow_service_leaves_slots_to_others_and_cancelled_waiters_lose_none() {
        let gate = BusyGate::new(4);
        let key = |name| ServiceKey::new("", "", name);
        let tcp = CheckTypeId::of("TCP");
        let take_all =
            |name| std::iter::from_fn(|| gate.acquire(tcp, key(name)).now_or_never()).collect::<Vec<_>>();
        let slow = take_all("slow");
        let unnoticed = [gate.enqueue(tcp, key("slow")), gate.enqueue(tcp, key("slow"))];
        assert_eq!(slow.len(), 2);
        assert_eq!(take_all("quick").len(), 1);

        drop(slow);
        assert!(take_all("slow").is_empty(), "the waiters have the slots");
        drop(unnoticed);
        assert_eq!(take_all("slow").len(), 2);
    }
}
