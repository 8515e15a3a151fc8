//! The retry of a failed push, in virtual time.

use muster_core::naming::{Effect, Naming, NamingOptions, Subscription};
use muster_core::{ClientId, Instance, Millis, ServiceKey};

/// Advances to `now`, and returns the clients that are pushed to.
fn receivers(naming: &mut Naming, now: u64) -> Vec<ClientId> {
    naming.tick(Millis(now));
    let pushes = naming.take_effects(Millis(now)).into_iter().filter_map(|effect| match effect {
        Effect::Push { to, .. } => Some(to),
        _ => None,
    });
    pushes.flatten().map(|subscription| subscription.client.clone()).collect()
}

#[test]
fn n262_n263_failed_push_is_retried_after_a_second_for_its_client_only() {
    let (mut naming, service) = (Naming::new(NamingOptions::default()), ServiceKey::new("", "", "web"));
    let [provider, failing, other] = ["1", "2", "3"].map(|id| ClientId::Connection(id.into()));
    naming.register(Millis(0), &provider, &service, Instance::new("127.0.0.1", 80)).unwrap();
    for client in [&failing, &other] {
        let subscription = Subscription {
            client: client.clone(),
            login: None,
            service: service.clone(),
            ip: "127.0.0.1".into(),
            port: 0,
            clusters: "".into(),
            agent: "".into(),
            app: "".into(),
        };
        naming.subscribe(Millis(0), subscription);
    }
    assert_eq!(receivers(&mut naming, 2_000).len(), 2);
    assert_eq!(receivers(&mut naming, 5_000), []);

    naming.push_failed(Millis(5_000), &failing, &service);
    assert_eq!(receivers(&mut naming, 5_999), []);
    assert_eq!(receivers(&mut naming, 6_000), [failing]);
}
