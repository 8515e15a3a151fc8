//! Measures the registry and the health history with a counting allocator, which is why this is a program of its own.

use muster_core::events::{HealthHistory, Reason, ServiceTracker, ServiceUpdate};
use muster_core::instance::Cause;
use muster_core::naming::{Naming, ServiceSnapshot};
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
/// service by a new one. Returns the bytes that the history then holds.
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
                (0..per_service)
                    .map(move |port| Arc::new(Instance { healthy, ..Instance::new("127.100.100.100", port) }))
            };
            let snapshot = |healthy| ServiceSnapshot {
                instances: instances(healthy).collect(),
                ..ServiceSnapshot::empty(key.clone(), 1)
            };
            let lost =
                instances(false).filter(|_| state.is_none()).map(|lost| (lost, Cause::Connection)).collect();
            let update = ServiceUpdate { snapshot: state.map(snapshot).map(Arc::new), lost };
            let reason = |_: &Instance| Some(Reason::new("http.body", &message));
            tracker.observe(Millis(1), (&key, &update), reason, &mut history);
        }
    }
    drop(tracker);
    ALLOCATED.get().wrapping_sub(before)
}

#[test]
fn history_of_100_000_instances_takes_at_most_32_mb() {
    for per_service in [1, 100] {
        let bytes = history_bytes(per_service);
        println!("{per_service} instances per service: {bytes} bytes");
        assert!((4_000_000..32_000_000).contains(&bytes), "{per_service} per service: {bytes} bytes");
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
