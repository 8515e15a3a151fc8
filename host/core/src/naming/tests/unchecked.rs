//! Checks that give no verdicts.

use super::*;

/// Runs for `seconds`. The probes of port 1 are inconclusive with `code`, and the others pass.
fn run(node: &mut TestNode, seconds: u64, code: &str) {
    for _ in 0..seconds * 2 {
        node.run_to(node.now.0 + 500);
        for (_, job) in std::mem::take(&mut node.probes) {
            let outcome = if job.target.port == 1 { Outcome::Inconclusive } else { Outcome::Passed };
            let verdict = Verdict::from_host(outcome, code, "why");
            let report = ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: false };
            node.step(|naming, now| naming.complete_probe(now, job.id, report));
        }
    }
}

fn reported(node: &TestNode) -> Vec<String> {
    let items = node.naming.view().counters().unchecked_instances.items;
    items.into_iter().map(|item| format!("{} {}", item.target.unwrap(), item.code)).collect()
}

fn is_checked(node: &mut TestNode) -> bool {
    node.naming.view().unchecked_report(&[web()].into()).checked.contains(&web())
}

#[test]
fn one_instance_without_verdicts_is_reported_within_a_minute_at_any_interval() {
    for interval in ["1000", "25000", "3600000"] {
        let mut node = node();
        node.set_check("MYSQL", &[("muster.check.interval-ms", interval)]);
        (1..=2).for_each(|port| node.register_persistent(persistent(port)));
        run(&mut node, 10, "mysql.login");
        assert!(reported(&node).is_empty());
        run(&mut node, 30, "plugin.quarantined");
        assert_eq!(reported(&node), ["10.0.0.5:1 mysql.login"], "{interval}");
        assert_eq!(node.naming.view().counters().unchecked, [(web(), 1)]);
        assert_eq!(
            node.naming.view().unchecked_report(&[].into()).new[0].message,
            "MYSQL on 10.0.0.5:1: why"
        );
        assert_eq!(node.listed(), [(1, true), (2, true)]);
    }
}

#[test]
fn probes_that_never_end_or_never_start_are_reported() {
    let probe_limits = ProbeLimits { node: 1, host: 1, ..ProbeLimits::default() };
    let mut node = TestNode::new(NamingOptions { probe_limits, ..NamingOptions::default() });
    (2..=3).for_each(|port| node.register_persistent(persistent(port)));
    node.run_to(45_000);
    assert_eq!(reported(&node), ["10.0.0.5:2 host.delayed", "10.0.0.5:3 host.delayed"]);
    run(&mut node, 60, "");
    assert!(reported(&node).is_empty());
}

#[test]
fn report_ends_with_a_verdict_the_check_or_the_instance() {
    let endings: [fn(&mut TestNode); 3] = [
        |node| {
            run_until_probe(node);
            node.report(Outcome::Failed);
        },
        |node| node.set_check("NONE", &[]),
        |node| node.propose(Command::DeregisterInstance { service: web(), address: at(1).address() }),
    ];
    for end in endings {
        let mut node = node();
        node.register_persistent(persistent(1));
        run(&mut node, 20, "plugin.missing");
        node.set_check("HTTP", &[]);
        assert!(!is_checked(&mut node), "the new check has no verdict yet");
        run(&mut node, 20, "target.denied");
        assert_eq!(reported(&node), ["10.0.0.5:1 target.denied"]);
        end(&mut node);
        assert!(reported(&node).is_empty() && is_checked(&mut node));
    }
}
