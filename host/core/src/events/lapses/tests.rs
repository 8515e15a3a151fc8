//! The cases of a service's state that take hours.

use super::*;
use ServiceState::{Down, Idle, Starting, Unknown};

const MINUTE: u64 = 60_000;

fn key(number: usize) -> ServiceKey {
    ServiceKey::new("prod", "", &number.to_string())
}

fn emptied(has_lost: bool) -> Sighting {
    Sighting {
        counts: HealthCounts::default(),
        had_instances: true,
        has_lost,
        may_be_empty_by: None,
        is_ephemeral: Some(true),
        is_current: true,
    }
}

/// Returns the states of the empty service 0 with subscribers and without, unless it has no lapse.
fn states_at(lapses: &mut Lapses, minutes: u64) -> Option<[ServiceState; 2]> {
    let now = Millis(minutes * MINUTE);
    lapses.expire(now);
    let states = lapses.states(now, true);
    let service = states.removed(&key(0))?;
    Some([true, false].map(|is_subscribed| states.of(&service, is_subscribed)))
}

#[test]
fn empty_service_is_down_for_an_hour_and_remembered_for_a_day() {
    for (has_lost, first) in [(true, [Down, Down]), (false, [Down, Idle])] {
        let mut lapses = Lapses::default();
        lapses.follow(Millis(0), &key(0), emptied(has_lost));
        let seen = [59, 60, 1_439, 1_440].map(|minutes| states_at(&mut lapses, minutes));
        assert_eq!(seen, [Some(first), Some([Idle; 2]), Some([Idle; 2]), None]);
    }
}

#[test]
fn start_after_a_long_stop_has_a_new_grace() {
    let counts = HealthCounts { starting: 1, ..HealthCounts::default() };
    for (stopped_minutes, expected) in [(1, [Down, Down]), (10, [Down, Starting]), (600, [Starting; 2])] {
        let mut lapses = Lapses::default();
        lapses.follow(Millis(0), &key(0), emptied(false));
        let now = Millis(stopped_minutes * MINUTE);
        lapses.follow(now, &key(0), Sighting { counts, had_instances: false, ..emptied(false) });
        let lapse = lapses.open.get(&key(0));
        let states = |now| [true, false].map(|has| ServiceState::of(now, counts, lapse, has, false, true));
        assert_eq!((states(now), states(now + STARTUP_PERIOD)), (expected, [Down; 2]));
    }
}

#[test]
fn retirement_excuses_only_a_stop_before_its_limit() {
    let mut lapses = Lapses::default();
    let retired = Sighting { may_be_empty_by: Some(Millis(MINUTE)), ..emptied(true) };
    lapses.follow(Millis(0), &key(0), emptied(true));
    lapses.follow(Millis(MINUTE), &key(0), Sighting { had_instances: false, ..retired });
    // The clean-up removes the metadata.
    lapses.follow(Millis(MINUTE), &key(0), Sighting { had_instances: false, ..emptied(false) });
    assert_eq!(states_at(&mut lapses, 1), None);
    let counts = HealthCounts { working: 1, ..HealthCounts::default() };
    lapses.follow(Millis(2 * MINUTE), &key(0), Sighting { counts, ..retired });
    lapses.follow(Millis(3 * MINUTE), &key(0), retired);
    assert_eq!(states_at(&mut lapses, 3), Some([Down; 2]));
}

#[test]
fn service_that_may_be_empty_is_down_if_it_restarts_in_a_loop() {
    let stopped = Sighting { may_be_empty_by: Some(Millis(u64::MAX)), ..emptied(false) };
    let counts = HealthCounts { starting: 1, ..HealthCounts::default() };
    let mut lapses = Lapses::default();
    let seen = [0, 1, 2, 5].map(|minutes| {
        let now = Millis(minutes * MINUTE);
        lapses.expire(now);
        lapses.follow(now, &key(0), Sighting { counts, had_instances: false, ..stopped });
        let state = lapses.state(now, &key(0), counts, true, true);
        lapses.follow(now, &key(0), stopped);
        assert_eq!(lapses.state(now, &key(0), stopped.counts, true, true), Idle);
        state
    });
    assert_eq!(seen, [Starting, Starting, Down, Starting]);
}

#[test]
fn deleted_namespace_has_no_lapse_while_its_processes_stop() {
    let mut lapses = Lapses::default();
    lapses.follow(Millis(0), &key(0), emptied(true));
    let mut peer = Lapses::default();
    peer.delete_namespace(Millis(0), "prod");
    lapses.adopt(peer.share());
    let failing = HealthCounts { failing: 1, ..HealthCounts::default() };
    assert_eq!(lapses.state(Millis(0), &key(0), failing, true, true), Idle);
    for (minutes, expected) in [(9, None), (10, Some([Down; 2]))] {
        assert_eq!(states_at(&mut lapses, minutes), None);
        lapses.follow(Millis(minutes * MINUTE), &key(0), emptied(true));
        assert_eq!(states_at(&mut lapses, minutes), expected);
    }
}

#[test]
fn member_that_is_behind_opens_no_lapse_and_takes_those_of_others() {
    let [mut peer, mut own] = [Lapses::default(), Lapses::default()];
    peer.follow(Millis(0), &key(0), emptied(true));
    own.follow(Millis(0), &key(0), Sighting { is_current: false, ..emptied(true) });
    assert_eq!(states_at(&mut own, 1), None);
    assert_eq!(own.adopt(peer.share()), [key(0)]);
    assert_eq!(states_at(&mut own, 1), Some([Down; 2]));
    assert_eq!(own.states(Millis(0), false).of(&ServiceSnapshot::empty(key(0), 0), true), Unknown);
}

#[test]
fn oldest_empty_services_are_forgotten_first() {
    let mut lapses = Lapses::default();
    for number in 0..=MAX_EMPTY_SERVICES {
        lapses.follow(Millis(number as u64), &key(number), emptied(true));
    }
    assert_eq!((states_at(&mut lapses, 1), lapses.open.len()), (None, MAX_EMPTY_SERVICES));
    let shared = lapses.share().open;
    assert_eq!((shared.len(), &shared[0].0), (MAX_SHARED, &key(MAX_EMPTY_SERVICES)));
}
