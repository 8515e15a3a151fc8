//! Sharing, limits and deleted namespaces. The outcomes are tested in `events::outage_tests`.

use super::*;
use ServiceState::{Down, Idle, Unknown};

const MINUTE: u64 = 60_000;

fn key(number: usize) -> ServiceKey {
    ServiceKey::new("prod", "", &number.to_string())
}

fn emptied(has_lost: bool) -> Sighting {
    Sighting {
        counts: HealthCounts::default(),
        had_instances: true,
        has_lost,
        silence: Millis(0),
        retirement: None,
        is_newly_retired: false,
        is_ephemeral: Some(true),
        is_current: true,
    }
}

/// Returns the states of the empty service 0 with subscribers and without, unless it has no outage.
fn states_at(outages: &mut ServiceOutages, minutes: u64) -> Option<[ServiceState; 2]> {
    let now = Millis(minutes * MINUTE);
    outages.expire(now);
    let states = outages.states(now, true);
    let service = states.removed(&key(0))?;
    Some([true, false].map(|is_subscribed| states.of(&service, is_subscribed)))
}

#[test]
fn outcome_is_shared_in_the_fields_of_0_8_0() {
    let retirement = Some(Retirement { deadline: None, declared_at: None });
    let mut outages = ServiceOutages::default();
    (0..3).for_each(|number| _ = outages.follow(Millis(5), &key(number), emptied(number != 0)));
    outages.follow(Millis(6), &key(2), Sighting { retirement, is_newly_retired: true, ..emptied(false) });
    for (number, lost_at, is_excused) in [(0, None, false), (1, Some(5), false), (2, None, true)] {
        let outage = outages.open[&key(number)];
        let old = serde_json::json!({
            "since": 5, "grace_end": 5, "lost_at": lost_at, "emptied_at": 5,
            "is_ephemeral": true, "is_excused": is_excused, "is_reported": false,
        });
        let sent = serde_json::json!(outage);
        assert!(old.as_object().unwrap().iter().all(|(field, value)| sent[field] == *value), "{sent}");
        assert_eq!(
            [old, sent].map(|json| serde_json::from_value::<ServiceOutage>(json).unwrap()),
            [outage; 2]
        );
    }
}

#[test]
fn deleted_namespace_has_no_outage_while_its_processes_stop() {
    let mut outages = ServiceOutages::default();
    outages.follow(Millis(0), &key(0), emptied(true));
    let mut peer = ServiceOutages::default();
    peer.delete_namespace(Millis(0), "prod");
    outages.adopt(peer.share());
    let failing = HealthCounts { failing: 1, ..HealthCounts::default() };
    assert_eq!(outages.state(Millis(0), &key(0), failing, true, true), Idle);
    for (minutes, expected) in [(9, None), (10, Some([Down; 2]))] {
        assert_eq!(states_at(&mut outages, minutes), None);
        outages.follow(Millis(minutes * MINUTE), &key(0), emptied(true));
        assert_eq!(states_at(&mut outages, minutes), expected);
    }
}

#[test]
fn member_that_is_behind_opens_no_outage_and_takes_those_of_others() {
    let [mut peer, mut own] = [ServiceOutages::default(), ServiceOutages::default()];
    peer.follow(Millis(0), &key(0), emptied(true));
    own.follow(Millis(0), &key(0), Sighting { is_current: false, ..emptied(true) });
    assert_eq!(states_at(&mut own, 1), None);
    assert_eq!(own.adopt(peer.share()), [key(0)]);
    assert_eq!(states_at(&mut own, 1), Some([Down; 2]));
    assert_eq!(own.states(Millis(0), false).of(&ServiceSnapshot::empty(key(0), 0), true), Unknown);
}

#[test]
fn oldest_empty_services_are_forgotten_first() {
    let mut outages = ServiceOutages::default();
    for number in 0..=MAX_EMPTY_SERVICES {
        outages.follow(Millis(number as u64), &key(number), emptied(true));
    }
    assert_eq!((states_at(&mut outages, 1), outages.open.len()), (None, MAX_EMPTY_SERVICES));
    let shared = outages.share().open;
    assert_eq!((shared.len(), &shared[0].0), (MAX_SHARED, &key(MAX_EMPTY_SERVICES)));
}
