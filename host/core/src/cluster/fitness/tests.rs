use super::*;

/// Observes once a second for two minutes. Returns each state with the second in which it began.
fn history(seen: impl Fn(u64) -> Observation) -> String {
    let mut tracker = FitnessTracker::default();
    let mut describe = |second| {
        let fitness = tracker.observe(Millis::from_secs(second), &seen(second));
        let service = match (fitness.is_withdrawn, fitness.is_ready()) {
            (true, _) => " withdrawn",
            (false, false) => " unready",
            (false, true) => "",
        };
        (second, format!("{}{service}", fitness.as_str()))
    };
    let mut states: Vec<_> = (0..120).map(&mut describe).collect();
    states.dedup_by(|later, earlier| later.1 == earlier.1);
    states.iter().map(|(second, state)| format!("{second}: {state}")).collect::<Vec<_>>().join(", ")
}

/// A member of three that hears the others.
fn at(applied: u64, committed: u64) -> Observation {
    Observation {
        data: DataState::CaughtUp,
        has_quorum: true,
        reaches_majority: true,
        is_reloading: false,
        is_sole_voter: false,
        is_founder: false,
        yielded_to: None,
        applied,
        committed,
        heard_fit_peer: true,
        served_by_peer: 0,
        lacks_key: false,
        is_clustered: true,
        members: 3,
        rejected_by: Vec::new(),
    }
}

fn alone(data: DataState) -> Observation {
    Observation { data, has_quorum: false, heard_fit_peer: false, ..at(5, 5) }
}

#[test]
fn idle_and_busy_members_stay_fit() {
    assert_eq!(history(|_| at(5, 5)), "0: fit");
    assert_eq!(history(|second| at(second.saturating_sub(14) * 1_000, second * 1_000)), "0: fit");
}

#[test]
fn member_is_stale_whatever_its_progress_until_it_has_caught_up() {
    let burst = |second: u64| at(second.min(70), if second < 10 { second } else { 70 });
    assert_eq!(history(burst), "0: fit, 25: stale withdrawn, 70: fit");
    // From second 30 on it applies twice as fast as the others, until it is 2 s behind them.
    let steady = |second: u64| at((second.saturating_sub(30) * 2).min(second.saturating_sub(2)), second);
    assert_eq!(history(steady), "0: fit, 16: stale withdrawn, 55: fit");
}

#[test]
fn member_without_a_leader_is_stale_if_another_has_one() {
    let seen = |second| Observation { has_quorum: !(10..60).contains(&second), ..at(5, 5) };
    assert_eq!(history(seen), "0: fit, 10: isolated, 25: stale withdrawn, 60: fit");
}

#[test]
fn unfit_member_serves_on_while_no_other_is_fit() {
    let hearing = |second: u64, seen| Observation { heard_fit_peer: !(30..60).contains(&second), ..seen };
    assert_eq!(
        history(|second| hearing(second, at(5, 6))),
        "0: fit, 15: stale withdrawn, 35: stale, 63: stale withdrawn"
    );
    assert_eq!(
        history(|second| hearing(second, Observation { lacks_key: true, ..at(5, 5) })),
        "0: missing-key withdrawn, 35: missing-key, 60: missing-key withdrawn"
    );
    assert_eq!(
        history(|second| hearing(second, alone(DataState::Damaged))),
        "0: damaged withdrawn, 35: damaged unready, 60: damaged withdrawn"
    );
}

#[test]
fn stale_member_stays_withdrawn_beside_an_isolated_one_with_newer_data() {
    let seen = |served_by_peer| {
        move |second| match second {
            0..30 => at(5, 7),
            _ => Observation { committed: 7, served_by_peer, ..alone(DataState::CaughtUp) },
        }
    };
    assert_eq!(history(seen(6)), "0: fit, 15: stale withdrawn");
    assert_eq!(history(seen(5)), "0: fit, 15: stale withdrawn, 35: stale");
}

#[test]
fn election_does_not_bring_a_withdrawn_member_back() {
    let seen = |second| Observation { heard_fit_peer: !(20..23).contains(&second), ..at(5, 6) };
    assert_eq!(history(seen), "0: fit, 15: stale withdrawn");
}

#[test]
fn member_that_catches_up_after_a_partition_never_withdraws() {
    let seen = |second| match second {
        0 | 60..=61 => at(5, 6),
        1..60 => Observation { committed: 6, ..alone(DataState::CaughtUp) },
        _ => at(900, 900),
    };
    assert_eq!(history(seen), "0: fit, 1: isolated, 15: stale, 62: fit");
}

#[test]
fn restarted_member_is_isolated_if_its_peers_are_silent_and_withdraws_if_one_is_fit() {
    assert_eq!(history(|_| alone(DataState::Loaded)), "0: starting unready, 15: isolated");
    let catching_up = |_| Observation { data: DataState::Loaded, ..at(5, 5) };
    assert_eq!(history(catching_up), "0: starting unready, 3: starting withdrawn");
}

#[test]
fn member_with_nothing_to_serve_withdraws_even_if_it_hears_no_other() {
    assert_eq!(history(|_| alone(DataState::Missing)), "0: starting withdrawn");
    assert_eq!(history(|_| alone(DataState::Refused)), "0: refused withdrawn");
    assert_eq!(history(|_| alone(DataState::Removed)), "0: removed withdrawn");
    let unlisted = |is_clustered| Observation { is_clustered, members: 1, ..alone(DataState::Missing) };
    assert_eq!(history(|_| unlisted(true)), "0: starting withdrawn");
    assert_eq!(history(|_| unlisted(false)), "0: starting unready");
}

/// Returns which members withdraw, given the secret of each (`None` if it is down) and whether it has had a
/// quorum.
fn withdrawals(members: &[(Option<u32>, bool)]) -> Vec<bool> {
    let observation = |(secret, was_current): (Option<u32>, bool)| {
        let has_quorum = members.iter().filter(|other| other.0 == secret).count() * 2 > members.len();
        let data = if was_current || has_quorum { DataState::CaughtUp } else { DataState::Loaded };
        Observation { has_quorum, members: members.len(), ..alone(data) }
    };
    let fitness = |seen: &Observation| FitnessTracker::default().observe(Millis(0), seen);
    let running = || members.iter().filter(|member| member.0.is_some());
    let withdraws = |own: &(Option<u32>, bool)| {
        let others = running().filter(|other| other.0 != own.0);
        let rejected_by = others.map(|other| fitness(&observation(*other)).quorum_history()).collect();
        fitness(&Observation { rejected_by, ..observation(*own) }).is_withdrawn
    };
    running().map(withdraws).collect()
}

#[test]
fn of_members_that_reject_each_other_the_outsider_withdraws() {
    let (running, restarted, down) =
        (|secret| (Some(secret), true), |secret| (Some(secret), false), (None, true));
    assert_eq!(withdrawals(&[running(1), running(1), restarted(2)]), [false, false, true]);
    assert_eq!(withdrawals(&[running(1), down, restarted(2)]), [false, true]);
    assert_eq!(withdrawals(&[running(1), restarted(2), restarted(2)]), [true, false, false]);
    assert_eq!(withdrawals(&[running(1), restarted(2), restarted(3)]), [false, true, true]);
}

#[test]
fn former_standalone_node_yields_to_any_serving_member_and_a_restored_one_to_a_fit_majority() {
    let seen = |is_founder, second| Observation {
        has_quorum: true,
        is_sole_voter: true,
        is_founder,
        rejected_by: match second {
            0..10 => vec![QuorumHistory::Proven],
            10..20 => vec![QuorumHistory::Fit],
            20..30 => vec![QuorumHistory::Fit; 2],
            // The others elect a leader.
            30..40 => vec![QuorumHistory::Proven; 2],
            _ => vec![QuorumHistory::Unproven; 2],
        },
        ..alone(DataState::CaughtUp)
    };
    assert_eq!(history(|second| seen(true, second)), "0: refused withdrawn");
    assert_eq!(history(|second| seen(false, second)), "0: fit, 20: refused withdrawn, 40: fit");
}

#[test]
fn sole_voter_is_withdrawn_for_as_long_as_it_has_yielded() {
    let seen = |second| Observation {
        is_sole_voter: true,
        is_founder: true,
        yielded_to: (second < 10).then(|| "10.0.0.2:8848".into()),
        ..at(5, 5)
    };
    assert_eq!(history(seen), "0: refused withdrawn, 10: fit");
}

#[test]
fn old_member_stays_withdrawn_when_the_restored_cluster_loses_its_quorum() {
    let seen = |second| Observation {
        rejected_by: if second < 10 { vec![QuorumHistory::Fit; 2] } else { vec![QuorumHistory::Proven] },
        ..alone(DataState::CaughtUp)
    };
    assert_eq!(history(seen), "0: refused withdrawn");
}

#[test]
fn rejections_never_leave_a_cluster_without_a_serving_member() {
    for size in 2..=5 {
        for case in 0..8_u32.pow(size) {
            let member = |index| case >> (3 * index) & 7;
            let members: Vec<_> =
                (0..size).map(member).map(|bits| ((bits / 2).checked_sub(1), bits % 2 == 1)).collect();
            let withdrawn = withdrawals(&members);
            assert!(withdrawn.is_empty() || withdrawn.contains(&false), "{members:?}");
        }
    }
}
