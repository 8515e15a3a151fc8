//! The rules for a single primary that apply until all members are upgraded.

use super::facts::{PRIMARY, REPLICA, check, listed, role, select};
use super::roles::{SINGLE_PRIMARY, primaries, shown, with_first_verdicts};
use super::*;
use Outcome::{Failed, FailedNow, Inconclusive, Passed};

/// Returns a node with servers at the ports 1 and 2, which may not record a primary.
fn upgrading() -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    node.naming.set_awaits_upgrade(true);
    select(&mut node, SINGLE_PRIMARY);
    [1, 2].into_iter().for_each(|port| node.register_persistent(persistent(port)));
    node
}

#[test]
fn writers_get_no_new_server_until_its_role_is_known() {
    let mut node = with_first_verdicts(upgrading());
    node.register_persistent(persistent(3));
    assert_eq!(shown(&node), [1]);
    for (outcome, facts) in [(Inconclusive, &[][..]), (Failed, REPLICA)] {
        check(&mut node, 3, outcome, facts);
        assert_eq!(shown(&node), [1]);
    }
    node.register_persistent(persistent(4));
    check(&mut node, 4, Passed, PRIMARY);
    assert_eq!(shown(&node), [1], "an empty server is a primary until it is made a replica");

    node.register_persistent(persistent(5));
    check(&mut node, 1, FailedNow, &[]);
    assert_eq!(shown(&node), [0_u16; 0]);
    check(&mut node, 3, Passed, PRIMARY);
    assert_eq!(shown(&node), [3]);
}

#[test]
fn replica_that_turns_primary_waits_until_the_other_has_gone() {
    let after_turn = || {
        let mut node = with_first_verdicts(upgrading());
        for _ in 0..5 {
            check(&mut node, 2, Passed, PRIMARY);
            assert_eq!((shown(&node), role(&node, 2), primaries(&node)), (vec![1], None, vec![1, 2]));
        }
        node
    };
    for (outcome, facts, probes) in [(Failed, REPLICA, 1), (FailedNow, &[], 1), (Failed, &[], 3)] {
        let mut node = after_turn();
        (0..probes).for_each(|_| check(&mut node, 1, outcome, facts));
        assert_eq!((shown(&node), primaries(&node)), (vec![], vec![]));
        check(&mut node, 2, Passed, PRIMARY);
        assert_eq!((shown(&node), primaries(&node)), (vec![2], vec![2]));
    }
    for (outcome, facts) in [(Failed, REPLICA), (FailedNow, &[])] {
        let mut node = after_turn();
        check(&mut node, 2, outcome, facts);
        assert_eq!((shown(&node), primaries(&node)), (vec![1], vec![1]));
    }
}

#[test]
fn healthy_replica_that_turns_primary_gets_the_role_only_after_the_other() {
    for (probes, healthy, counted) in [(2, vec![1, 2], vec![1]), (3, vec![1], vec![1, 2])] {
        let mut node = upgrading();
        check(&mut node, 1, Passed, PRIMARY);
        check(&mut node, 2, Passed, REPLICA);
        (0..probes).for_each(|_| check(&mut node, 2, Passed, PRIMARY));
        assert_eq!((shown(&node), primaries(&node)), (healthy, counted));
        check(&mut node, 1, Passed, REPLICA);
        check(&mut node, 2, Passed, PRIMARY);
        assert_eq!((shown(&node), primaries(&node)), (vec![1, 2], vec![2]));
    }
}

#[test]
fn primary_without_verdicts_yields_to_its_successor() {
    let mut node = with_first_verdicts(upgrading());
    (0..3).for_each(|_| check(&mut node, 1, Inconclusive, &[]));
    check(&mut node, 2, Passed, PRIMARY);
    for (outcome, facts) in [(Inconclusive, &[][..]), (Passed, PRIMARY)] {
        for _ in 0..4 {
            check(&mut node, 1, outcome, facts);
            assert_eq!((shown(&node), role(&node, 1), primaries(&node)), (vec![2], None, vec![2, 1]));
        }
    }
}

#[test]
fn disabled_primary_does_not_return_beside_its_successor() {
    let mut node = with_first_verdicts(upgrading());
    node.register_persistent(Instance { enabled: false, ..persistent(1) });
    check(&mut node, 2, Passed, PRIMARY);
    check(&mut node, 1, Passed, PRIMARY);
    node.register_persistent(persistent(1));
    for _ in 0..4 {
        assert_eq!((shown(&node), role(&node, 1)), (vec![2], None));
        check(&mut node, 1, Passed, PRIMARY);
    }
}

#[test]
fn returning_primary_stays_unhealthy_while_another_is_healthy() {
    let after_return = || {
        let mut node = with_first_verdicts(upgrading());
        check(&mut node, 1, FailedNow, &[]);
        check(&mut node, 2, Passed, PRIMARY);
        for _ in 0..5 {
            check(&mut node, 1, Passed, PRIMARY);
            assert_eq!((shown(&node), role(&node, 1)), (vec![2], None));
        }
        node
    };
    let mut node = after_return();
    check(&mut node, 1, Passed, REPLICA);
    assert_eq!(shown(&node), [1, 2], "it was demoted");

    let mut node = after_return();
    (0..3).for_each(|_| check(&mut node, 2, Inconclusive, &[]));
    assert_eq!(listed(&node, 2).get("muster.facts.stale"), Some("true"));
    (0..3).for_each(|_| check(&mut node, 1, Passed, PRIMARY));
    assert_eq!(shown(&node), [2], "the check of its successor gives no verdicts");
    assert_eq!(primaries(&node), [2, 1]);

    let mut node = after_return();
    check(&mut node, 2, FailedNow, &[]);
    (0..3).for_each(|_| check(&mut node, 1, Passed, PRIMARY));
    assert_eq!(shown(&node), [1], "its successor has died");
}
