//! Measures the registry and the health history with a counting allocator, which is why this is a program of its own.

use muster_core::cluster::{
    DistroMessage, MemberView, NodeId, PublicationKey, PublicationRecord, PublicationState, Version,
};
use muster_core::events::{HealthHistory, Reason, ServiceTracker, ServiceUpdate};
use muster_core::model::instance::Cause;
use muster_core::naming::{Effect, Naming, ServiceSnapshot};
use muster_core::{ClientId, Instance, Millis, ServiceKey};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Arc;

thread_local! {
    /// Per thread, because the tests run side by side.
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

struct Counting;

#[allow(unsafe_code, reason = "an allocator cannot be implemented without it")]
// SAFETY: every call is forwarded to the system allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get().wrapping_add(layout.size().next_multiple_of(16)));
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.set(ALLOCATED.get().wrapping_sub(layout.size().next_multiple_of(16)));
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Registers 100,000 instances, lets all fail a check with the longest reason, and replaces each instance and
/// service by a new one. Returns the bytes that the history then holds, with an outage for every service.
fn history_bytes(per_service: u16) -> usize {
    let before = ALLOCATED.get();
    let (mut tracker, mut history) = (ServiceTracker::default(), HealthHistory::default());
    let message = "x".repeat(190);
    for (generation, state) in
        [(0, Some(true)), (0, Some(false)), (1, Some(true)), (0, None), (1, Some(false))]
    {
        for number in 0..100_000 / u32::from(per_service) {
            let key = ServiceKey::new("prod", "", &format!("service-{generation}-{number}"));
            let instances = |healthy| {
                (0..per_service).map(move |port| {
                    muster_core::Listed::from(Instance { healthy, ..Instance::new("127.100.100.100", port) })
                })
            };
            let snapshot = |healthy| ServiceSnapshot {
                instances: instances(healthy).collect(),
                ..ServiceSnapshot::empty(key.clone(), 1)
            };
            let lost = instances(false)
                .filter(|_| state.is_none())
                .map(|lost| (lost.rendered().clone(), Cause::Connection))
                .collect();
            let update = ServiceUpdate { snapshot: state.map(snapshot).map(Arc::new), lost };
            let reason = |_: &Instance| Some(Reason::new("http.body", &message));
            tracker.observe(Millis(1), (&key, &update), reason, &mut history);
        }
    }
    tracker.take_overdue(Millis::from_secs(1), &mut history);
    drop(tracker);
    ALLOCATED.get().wrapping_sub(before)
}

#[test]
fn history_of_100_000_instances_takes_at_most_60_mb() {
    for per_service in [1, 100] {
        let bytes = history_bytes(per_service);
        println!("{per_service} instances per service: {bytes} bytes");
        assert!((4_000_000..60_000_000).contains(&bytes), "{per_service} per service: {bytes} bytes");
    }
}

#[test]
fn service_of_one_instance_takes_at_most_700_bytes_of_the_naming_state() {
    const SERVICES: u16 = 25_000;
    let mut naming = Naming::default();
    let before = ALLOCATED.get();
    for port in 0..SERVICES {
        let (now, service) = (Millis(port.into()), ServiceKey::new("", "", &format!("orders-{port}")));
        let metadata = [("preserved.register.source", "SPRING_CLOUD")].into_iter().collect();
        let instance = Instance { metadata, ..Instance::new("127.0.0.1", port) };
        naming.register(now, &ClientId::address("127.0.0.1", port, true), &service, instance).unwrap();
        naming.take_effects(now);
    }
    let bytes = ALLOCATED.get().wrapping_sub(before) / usize::from(SERVICES);
    println!("{bytes} bytes per service");
    assert!((300..=700).contains(&bytes), "{bytes} bytes per service");
}

/// A member whose peer is played by the test.
struct Survivor {
    naming: Naming,
    now: Millis,
}

impl Survivor {
    const CLIENTS: u16 = 200;
    const SERVICES_PER_CLIENT: u16 = 50;
    const PEER: NodeId = NodeId(2);

    fn new() -> Self {
        let mut member = Self { naming: Naming::default(), now: Millis(1) };
        member.naming.join(NodeId(1));
        member.naming.load(member.now);
        member.see_peer(true);
        member
    }

    fn see_peer(&mut self, is_serving: bool) {
        let view = MemberView { others: [(Self::PEER, is_serving)].into(), ..MemberView::default() };
        self.naming.set_view(self.now, view);
    }

    /// Returns the registrations of all clients over their `attempt`th connections. Ten provide the same services.
    fn registrations(attempt: u8) -> impl Iterator<Item = (PublicationKey, Instance)> {
        (0..Self::CLIENTS).flat_map(move |port| {
            let client = ClientId::Connection(format!("{attempt}_127.0.0.1_{port}").into());
            (0..Self::SERVICES_PER_CLIENT).map(move |number| {
                let service = ServiceKey::new("", "", &format!("orders-{}-{number}", port / 10));
                (PublicationKey::new(&client, &service), Instance::new("127.0.0.1", port))
            })
        })
    }

    fn receive_all(&mut self) {
        for (key, instance) in Self::registrations(1) {
            let version = Version::new(1, Self::PEER);
            let state = PublicationState::Live(vec![Arc::new(instance)]);
            let records = vec![PublicationRecord {
                key,
                version,
                state,
                disconnected: false,
                deregistered: false,
                retained_for: None,
            }];
            self.naming.receive(self.now, Self::PEER, DistroMessage::Sync { seq: 1, records });
        }
    }

    fn register_all(&mut self) {
        for (key, instance) in Self::registrations(2) {
            assert_eq!(self.naming.register(self.now, &key.client, &key.service, instance), Ok(()));
        }
    }

    fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now = self.now + Millis::from_secs(1);
            self.naming.tick(self.now);
            for effect in self.naming.take_effects(self.now) {
                if let Effect::Send { message, .. } = effect
                    && let DistroMessage::Sync { seq, .. } = *message
                {
                    self.naming.receive(self.now, Self::PEER, DistroMessage::Ack { seq });
                }
            }
        }
    }
}

#[test]
fn memory_after_a_failover_returns_to_that_of_a_fresh_member() {
    let bytes_per_instance = |fails_over: bool| {
        let before = ALLOCATED.get();
        let mut member = Survivor::new();
        if fails_over {
            member.receive_all();
            member.see_peer(false);
        }
        member.register_all();
        // With the tombstones of the former connections, and after those have expired.
        [120, 1_200].map(|seconds| {
            member.advance(seconds);
            let instances = usize::from(Survivor::CLIENTS * Survivor::SERVICES_PER_CLIENT);
            assert_eq!(member.naming.view().counters().instances, instances);
            ALLOCATED.get().wrapping_sub(before) / instances
        })
    };
    let [_, fresh] = bytes_per_instance(false);
    let [soon, finally] = bytes_per_instance(true);
    println!("bytes per instance: {fresh} when fresh, {soon} after a failover, {finally} finally");
    assert!(soon <= fresh + 210, "{soon} bytes per instance with tombstones, {fresh} when fresh");
    assert!(finally <= fresh + fresh / 10, "{finally} bytes per instance, {fresh} when fresh");
}
