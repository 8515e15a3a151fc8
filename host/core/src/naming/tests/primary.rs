//! The recorded primary on one node. The cluster simulation has the failovers.

use super::facts::{PRIMARY, REPLICA, listed, node, pairs, role, select};
use super::roles::{SINGLE_PRIMARY, shown};
use super::*;
use crate::model::listed::Health;
use Outcome::{Failed, FailedNow, Passed};

type Answer = (Outcome, &'static [(&'static str, &'static str)]);

const WRITABLE: Answer = (Passed, PRIMARY);
const STANDBY: Answer = (Failed, REPLICA);
const READER: Answer = (Passed, REPLICA);
const STOPPED: Answer = (FailedNow, &[]);
const FROZEN: Answer = (Failed, &[]);
const NO_ROLE: Answer = (Passed, &[]);
const NOTHING: [u16; 0] = [];

/// Answers the probes of the ports from 1 on, for this long.
fn answer(node: &mut TestNode, millis: u64, answers: &[Answer]) {
    for _ in 0..millis / 100 {
        node.run_to(node.now.0 + 100);
        for (_, job) in std::mem::take(&mut node.probes) {
            let (outcome, facts) = answers[usize::from(job.target.port) - 1];
            let verdict = Verdict { facts: pairs(facts).to_vec(), ..Verdict::from_host(outcome, "test", "") };
            let report = ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: false };
            node.step(|naming, now| naming.complete_probe(now, job.id, report));
        }
    }
}

fn pair() -> TestNode {
    let mut node = node(SINGLE_PRIMARY, &[1, 2]);
    answer(&mut node, 1_000, &[WRITABLE, STANDBY]);
    assert_eq!((shown(&node), recorded(&node)), (vec![1], Some(1)));
    node
}

fn status(node: &TestNode) -> PrimaryStatus {
    node.published[&web()].primary_status().unwrap()
}

fn recorded(node: &TestNode) -> Option<u16> {
    status(node).recorded.map(|server| server.address.rsplit(':').next().unwrap().parse().unwrap())
}

fn health(node: &TestNode, port: u16) -> Health {
    node.published[&web()].find(IP, port, "DEFAULT").unwrap().health()
}

#[test]
fn several_new_writable_servers_are_a_conflict() {
    let mut node = node(SINGLE_PRIMARY, &[1, 2, 3]);
    answer(&mut node, 6_000, &[WRITABLE; 3]);
    assert_eq!((shown(&node), recorded(&node), status(&node).rivals.len()), (vec![], None, 3));
    let causes = node.naming.view().causes(node.now, &web(), 3);
    assert_eq!(causes.len(), 3);
    for (instance, cause) in causes {
        assert_eq!((cause.code.as_deref(), role(&node, instance.port)), (Some("host.second-primary"), None));
    }
}

#[test]
fn a_new_server_gets_no_writers_until_its_role_is_recorded() {
    let mut node = pair();
    answer(&mut node, 6_000, &[STOPPED, STOPPED]);
    node.register_persistent(persistent(3));
    assert_eq!(shown(&node), NOTHING);
    answer(&mut node, 6_000, &[STOPPED, STOPPED, WRITABLE]);
    assert_eq!((shown(&node), recorded(&node), status(&node).rivals.len()), (vec![], Some(1), 1));
}

#[test]
fn a_server_whose_check_reports_no_role_gets_no_writers_beside_those_that_do() {
    let mut node = pair();
    node.register_persistent(persistent(3));
    answer(&mut node, 20_000, &[WRITABLE, STANDBY, NO_ROLE]);
    assert_eq!(shown(&node), [1]);
    answer(&mut node, 20_000, &[STOPPED, STANDBY, NO_ROLE]);
    assert_eq!(shown(&node), NOTHING);
}

#[test]
fn a_replica_that_does_not_respond_is_unhealthy_and_can_still_be_promoted() {
    let mut node = pair();
    answer(&mut node, 2_000, &[WRITABLE, FROZEN]);
    assert_eq!(health(&node, 2), Health::Standby, "it takes `fall` timeouts");
    answer(&mut node, 20_000, &[WRITABLE, FROZEN]);
    assert_eq!(health(&node, 2), Health::Failing);
    answer(&mut node, 10_000, &[STOPPED, WRITABLE]);
    assert_eq!(shown(&node), [2]);
}

#[test]
fn a_declared_primary_gets_no_writers_while_the_check_cannot_log_in() {
    let mut node = node(SINGLE_PRIMARY, &[1, 2]);
    answer(&mut node, 60_000, &[(Outcome::Inconclusive, &[][..]); 2]);
    assert_eq!(shown(&node), NOTHING);
    answer(&mut node, 6_000, &[WRITABLE, STANDBY]);
    assert_eq!(shown(&node), [1]);
}

#[test]
fn a_restarted_node_serves_the_list_once_it_has_probed_the_servers() {
    let mut node = pair();
    node.step(|naming, now| naming.verify_primaries(now));
    assert!(node.published[&web()].is_withheld());
    answer(&mut node, 300, &[WRITABLE, STANDBY]);
    assert_eq!((node.published[&web()].is_withheld(), shown(&node)), (false, vec![1]));
}

#[test]
fn an_implied_record_ends_with_its_check() {
    let mut node = node(&[], &[1, 2]);
    let checker =
        CheckerSettings { kind: "MYSQL".into(), settings: [("replication".into(), "follow".into())].into() };
    let settings = ClusterSettings { checker, ..ClusterSettings::default() };
    node.propose(Command::UpdateCluster {
        service: web(),
        ephemeral: false,
        cluster: "DEFAULT".into(),
        settings,
    });
    answer(&mut node, 10_000, &[(Passed, &[("role", "primary"), ("id", "1")]), STANDBY]);
    assert_eq!((recorded(&node), listed(&node, 1)), (Some(1), pairs(&[("muster.fact.role", "primary")])));
    node.set_check("MYSQL", &[]);
    answer(&mut node, 100, &[WRITABLE, STANDBY]);
    assert!(!node.rows.0.contains_key(&RowKey::Primary(web())));
}

#[test]
fn a_check_for_readers_lists_the_replicas_and_one_primary() {
    let mut node = node(SINGLE_PRIMARY, &[1, 2, 3]);
    answer(&mut node, 1_000, &[WRITABLE, READER, READER]);
    assert_eq!(shown(&node), [1, 2, 3]);
    answer(&mut node, 6_000, &[WRITABLE, WRITABLE, READER]);
    assert_eq!((shown(&node), role(&node, 2)), (vec![1, 3], None));
    answer(&mut node, 6_000, &[READER, WRITABLE, READER]);
    assert_eq!(shown(&node), [1, 2, 3]);
    assert_eq!([1, 2].map(|port| role(&node, port).unwrap()), ["replica", "primary"]);
}

#[test]
fn the_primary_has_its_role_however_often_that_has_changed() {
    let mut node = pair();
    for (port, answers) in [(2, [STANDBY, WRITABLE]), (1, [WRITABLE, STANDBY])].repeat(10) {
        answer(&mut node, 3_000, &answers);
        assert_eq!((shown(&node), role(&node, port).as_deref()), (vec![port], Some("primary")));
    }
}

#[test]
fn a_check_without_roles_lists_every_server_that_passes() {
    let mut node = pair();
    node.set_check("HTTP", &[]);
    assert!(!status(&node).lacks_roles);
    answer(&mut node, 20_000, &[NO_ROLE; 2]);
    assert_eq!((shown(&node), status(&node).lacks_roles), (vec![1, 2], true));
}

#[test]
fn removing_the_check_or_the_declaration_ends_the_record() {
    let mut node = pair();
    node.set_check("NONE", &[]);
    assert!(node.published[&web()].primary_record().unwrap().servers().is_empty());
    assert_eq!(recorded(&node), None);

    let mut node = pair();
    select(&mut node, &[]);
    assert!(!node.rows.0.contains_key(&RowKey::Primary(web())));
}

#[test]
fn turning_checks_off_keeps_the_record() {
    let mut node = pair();
    node.propose(Command::SetSwitch { entry: "check".into(), value: "false".into() });
    answer(&mut node, 10_000, &[WRITABLE, STANDBY]);
    assert_eq!((shown(&node), recorded(&node)), (vec![1], Some(1)));
}

#[test]
fn an_absent_ephemeral_primary_yields_to_a_promotion() {
    for (successors, wait) in [(&[2][..], 3_000), (&[], 62_000)] {
        let mut node = TestNode::new(NamingOptions { restart_hold: Millis(0), ..NamingOptions::default() });
        let metadata = pairs(SINGLE_PRIMARY);
        let mut stored = ServiceMetadata { ephemeral: true, metadata, ..ServiceMetadata::default() };
        stored.clusters.insert("DEFAULT".into(), ClusterSettings::default());
        node.propose(Command::CreateService { service: web(), metadata: stored });
        let client = |port: u16| ClientId::Connection(port.to_string().into());
        let answers = [WRITABLE, if successors.is_empty() { STANDBY } else { WRITABLE }, WRITABLE];
        for port in 1..=3 {
            node.step(|naming, now| naming.register(now, &client(port), &web(), at(port))).unwrap();
            answer(&mut node, 1_000, &[WRITABLE, STANDBY, WRITABLE]);
        }
        answer(&mut node, 6_000, &answers);
        assert_eq!((shown(&node), listed(&node, 3).get("muster.rejected-role")), (vec![1], Some("primary")));

        node.step(|naming, now| naming.deregister(now, &client(1), &web()));
        answer(&mut node, wait - 2_500, &answers);
        assert_eq!(shown(&node), NOTHING);
        answer(&mut node, 2_500, &answers);
        assert_eq!(shown(&node), successors);
    }
}

#[test]
fn an_election_delays_no_verdict() {
    let mut node = node(&[], &[1, 2]);
    answer(&mut node, 10_000, &[NO_ROLE; 2]);
    let failures = |node: &TestNode| {
        node.naming.view().explain(node.now, &web(), IP, 1).unwrap().probe.unwrap().counts.failures()
    };
    while failures(&node) < 2 {
        answer(&mut node, 100, &[FROZEN, NO_ROLE]);
    }
    node.step(|naming, now| naming.set_fitness(now, Fitness { has_quorum: false, ..Fitness::FIT }));
    while failures(&node) == 2 {
        answer(&mut node, 100, &[FROZEN, NO_ROLE]);
    }
    assert_eq!(shown(&node), [1, 2], "a member that is not fresh proposes nothing");
    node.step(|naming, now| naming.set_fitness(now, Fitness::FIT));
    answer(&mut node, 100, &[FROZEN, NO_ROLE]);
    assert_eq!(shown(&node), [2]);
}
