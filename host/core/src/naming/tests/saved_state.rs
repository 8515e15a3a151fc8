//! The state that passes from one probe to the next.

use super::*;

/// Completes the next probe, and returns the state that it started from.
fn probe(node: &mut TestNode, outcome: Outcome, state: Option<&str>) -> String {
    if node.probes.is_empty() {
        run_until_probe(node);
    }
    let (_, job) = node.probes.pop().unwrap();
    let verdict = Verdict::from_host(outcome, "test", "");
    let report =
        ProbeReport { verdict, duration: Millis(1), state: state.map(Into::into), is_shareable: false };
    node.step(|naming, now| naming.complete_probe(now, job.id, report));
    String::from_utf8(job.state).unwrap()
}

#[test]
fn state_is_bounded_and_lasts_until_the_check_changes() {
    let mut node = node();
    node.register_persistent(persistent(1));
    assert_eq!(probe(&mut node, Outcome::Passed, Some("1")), "");
    assert_eq!(probe(&mut node, Outcome::Inconclusive, None), "1");
    assert_eq!(probe(&mut node, Outcome::Passed, Some(&"x".repeat(MAX_SAVED_STATE_BYTES + 1))), "1");
    node.set_check("TCP", &[("muster.check.fall", "5")]);
    assert_eq!(probe(&mut node, Outcome::Passed, Some("2")), "1");
    run_until_probe(&mut node);
    node.set_check("HTTP", &[]);
    assert_eq!(probe(&mut node, Outcome::Passed, Some("3")), "2");
    assert_eq!(probe(&mut node, Outcome::Passed, None), "");
}

#[test]
fn first_probe_with_a_state_neither_fails_nor_revives() {
    for (healthy, outcome) in [(true, Outcome::FailedNow), (false, Outcome::Passed)] {
        let mut node = node();
        node.set_check("SCRIPT", &[("muster.check.rise", "1")]);
        node.register_persistent(Instance { healthy, ..persistent(1) });
        probe(&mut node, Outcome::Inconclusive, Some(""));
        probe(&mut node, outcome, Some("1"));
        assert_eq!(node.listed(), [(1, healthy)]);
        probe(&mut node, outcome, Some("1"));
        assert_eq!(node.listed(), [(1, !healthy)]);
    }
}

#[test]
fn second_opinions_start_from_the_state_of_the_failing_probe() {
    let mut node = node_with_second_opinions();
    probe(&mut node, Outcome::Passed, Some("before"));
    probe(&mut node, Outcome::FailedNow, Some("after"));
    assert_eq!(node.opinion_state, b"before");
}

#[test]
fn state_is_dropped_while_another_member_probes() {
    let mut node = node_with_second_opinions();
    probe(&mut node, Outcome::Passed, Some("old"));
    node.step(|naming, now| naming.set_fitness(now, Fitness { is_withdrawn: true, ..Fitness::FIT }));
    node.run_to(60_000);
    node.step(|naming, now| naming.set_fitness(now, Fitness::FIT));
    assert_eq!(probe(&mut node, Outcome::Passed, None), "");
}
