//! Flap damping, as readers see it.

use super::*;
use crate::base::scope::{Names, Scope};
use crate::checks::health::{CheckOverrides, CheckRule, CheckRules};

/// Returns a node that damps only `service`, with a half-life of a minute.
fn damped(service: &str) -> TestNode {
    let scope = Scope { service: Names::patterns([service]), ..Scope::default() };
    let overrides = CheckOverrides {
        flap_half_life: Some(Millis::from_secs(60)),
        rise: Some(1),
        ..CheckOverrides::default()
    };
    let rules = CheckRules::new(vec![CheckRule { scope, overrides }]);
    TestNode::new(NamingOptions { rules, ..NamingOptions::default() })
}

fn is_healthy_after(node: &mut TestNode, outcome: Outcome) -> bool {
    run_until_probe(node);
    node.report(outcome);
    node.listed()[0].1
}

fn flap(node: &mut TestNode, times: usize) -> Vec<bool> {
    let flap = |_| {
        assert!(!is_healthy_after(node, Outcome::FailedNow));
        (0..3).map(|_| is_healthy_after(node, Outcome::Passed)).last().unwrap_or_default()
    };
    (0..times).map(flap).collect()
}

#[test]
fn flapping_instance_is_suppressed_until_it_is_stable() {
    let mut node = damped("web");
    node.register_persistent(persistent(80));
    assert_eq!(flap(&mut node, 3), [true, true, false]);
    assert_eq!((node.naming.view().counters().damped, node.naming.view().counters().damped_total), (1, 1));
    let explained = node.naming.view().explain(node.now, &web(), IP, 80).unwrap();
    let damping = explained.profile.damping();
    let source = explained.origins.iter().find(|origin| origin.field == "flapHalfLife").unwrap();
    assert_eq!(source.source, "settings: service=web");
    let state = explained.probe.unwrap();
    let remaining = state.damping.suppressed_for(node.now, &damping).unwrap();
    let history: Vec<_> = state.history.newest_first().map(|streak| streak.outcome).take(2).collect();
    assert_eq!(history, [Outcome::Passed, Outcome::FailedNow]);
    let release_at = node.now + remaining;
    while !is_healthy_after(&mut node, Outcome::Passed) {
        assert!(node.now <= release_at + Millis::from_secs(5), "suppressed for longer than reported");
    }
    assert!(node.now >= release_at, "released too early");
    assert_eq!((node.naming.view().counters().damped, node.naming.view().counters().damped_total), (0, 1));
}

#[test]
fn damping_is_disabled_by_default() {
    let mut node = damped("another");
    node.register_persistent(persistent(80));
    for _ in 0..10 {
        assert!(!is_healthy_after(&mut node, Outcome::FailedNow));
        assert_eq!([(); 3].map(|()| is_healthy_after(&mut node, Outcome::Passed)), [false, false, true]);
    }
}

#[test]
fn removed_instance_no_longer_counts_as_suppressed() {
    let mut node = damped("web");
    node.register_persistent(persistent(80));
    flap(&mut node, 3);
    node.propose(Command::DeregisterInstance { service: web(), address: at(80).address() });
    assert_eq!(node.naming.view().counters().damped, 0);
    node.register_persistent(persistent(80));
    assert_eq!(flap(&mut node, 2), [true, true], "a new registration starts anew");
}

#[test]
fn unconfirmed_failures_add_no_penalty() {
    let mut node = node_with_second_opinions_and(CheckOverrides {
        flap_half_life: Some(Millis::from_secs(60)),
        ..CheckOverrides::default()
    });
    let port = node.listed()[0].0;
    for _ in 0..10 {
        fail_twice(&mut node);
        let (id, _) = node.opinion_requests.pop().unwrap();
        node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Passed, Outcome::Passed]));
        assert!(node.listed()[0].1);
    }
    let explained = node.naming.view().explain(node.now, &web(), IP, port).unwrap();
    let state = explained.probe.unwrap();
    assert!(state.damping.penalty(node.now, &explained.profile.damping()) < 0.01);
    assert_eq!((state.unconfirmed_failures, node.naming.view().counters().damped), (10, 0));

    fail_twice(&mut node);
    let (id, _) = node.opinion_requests.pop().unwrap();
    node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Failed, Outcome::Failed]));
    assert!(!node.listed()[0].1);
    let state = node.naming.view().explain(node.now, &web(), IP, port).unwrap().probe.unwrap();
    assert!(
        state.damping.penalty(node.now, &explained.profile.damping()) > 0.5,
        "a confirmed failure adds a penalty"
    );
}
