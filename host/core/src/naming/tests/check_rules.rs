//! Replacing the check rules of a running node.

use super::*;
use crate::checks::check_timing::{INTERVAL, TIMEOUT};
use crate::checks::named_check::{NamedCheck, SelectedCheck};
use crate::model::service::{ClusterSettings, KEY_HIDE_FAILING};
use crate::model::switches::Switches;

/// Binds a check of this type to every service.
fn bound(kind: &str, overrides: CheckOverrides) -> CheckRules {
    let mut check = NamedCheck::default();
    check.settings.checker.kind = kind.into();
    let overrides = CheckOverrides { check: Some("named".into()), ..overrides };
    CheckRules::new(vec![CheckRule { overrides, ..CheckRule::default() }])
        .with_checks([("named".to_owned(), check)].into())
}

fn replace(node: &mut TestNode, rules: CheckRules) {
    node.step(|naming, now| naming.replace_check_rules(now, rules));
}

/// Runs for longer than the first delay of a check, and returns the types of the probes that are running.
fn probed_types(node: &mut TestNode) -> Vec<String> {
    node.run_to(node.now.0 + 7_500);
    node.probes.iter().map(|(_, job)| job.checker.kind.clone()).collect()
}

#[test]
fn verdict_of_a_replaced_check_is_discarded() {
    let mut node = node();
    node.register_persistent(persistent(1));
    assert_eq!(probed_types(&mut node), ["TCP"]);
    replace(&mut node, bound("REDIS", CheckOverrides::default()));
    node.report(Outcome::FailedNow);
    assert_eq!(node.listed(), [(1, true)]);
    assert_eq!(probed_types(&mut node), ["REDIS"]);
    node.report(Outcome::FailedNow);
    assert_eq!(node.listed(), [(1, false)]);
}

#[test]
fn new_threshold_applies_to_the_running_probe() {
    let mut node = node();
    node.register_persistent(persistent(1));
    assert_eq!(probed_types(&mut node), ["TCP"]);
    replace(&mut node, bound("TCP", CheckOverrides { fall: Some(1), ..CheckOverrides::default() }));
    node.report(Outcome::Failed);
    assert_eq!(node.listed(), [(1, false)]);
}

#[test]
fn disabled_or_slow_check_resumes_with_the_new_rules() {
    let hour = Some(Millis::from_secs(3_600));
    let slow = CheckOverrides { min_interval: hour, max_interval: hour, ..CheckOverrides::default() };
    for rules in [bound("NONE", CheckOverrides::default()), bound("TCP", slow)] {
        let mut node = TestNode::new(NamingOptions { rules, ..NamingOptions::default() });
        node.register_persistent(persistent(1));
        probed_types(&mut node).iter().for_each(|_| node.report(Outcome::Passed));
        assert_eq!(probed_types(&mut node), [""; 0]);
        replace(&mut node, CheckRules::default());
        assert_eq!(probed_types(&mut node), ["TCP"]);
    }
}

#[test]
fn ephemeral_instance_gains_and_loses_its_check() {
    let mut node = node();
    node.register(at(1));
    replace(&mut node, bound("TCP", CheckOverrides::default()));
    assert_eq!(probed_types(&mut node), ["TCP"]);
    node.report(Outcome::FailedNow);
    assert_eq!(node.listed(), [(1, false)]);
    node.beat(1, None);
    replace(&mut node, CheckRules::default());
    assert_eq!(probed_types(&mut node), [""; 0]);
    assert_eq!(node.listed(), [(1, true)]);
}

#[test]
fn metadata_of_a_service_cluster_sets_interval_and_threshold_without_waiting_for_the_old_interval() {
    let save = |node: &mut TestNode, pairs: [(&str, &str); 2]| {
        let settings =
            ClusterSettings { metadata: pairs.into_iter().collect(), ..ClusterSettings::default() };
        node.propose(Command::UpdateCluster {
            service: web(),
            ephemeral: false,
            cluster: "DEFAULT".into(),
            settings,
        });
    };
    let mut node = node();
    save(&mut node, [("muster.check.interval-ms", "3600000"), ("muster.check.fall", "0")]);
    node.register_persistent(persistent(1));
    assert_eq!(probed_types(&mut node), ["TCP"]);
    node.report(Outcome::Failed);
    assert_eq!(node.listed(), [(1, true)], "a stored value outside its range is ignored");
    assert!(probed_types(&mut node).is_empty());
    save(&mut node, [("muster.check.interval-ms", "1000"), ("muster.check.fall", "1")]);
    assert_eq!(probed_types(&mut node), ["TCP"]);
    node.report(Outcome::Failed);
    assert_eq!(node.listed(), [(1, false)]);
}

#[test]
fn many_services_follow_new_rules_in_several_steps() {
    let (mut node, client) = (node(), ClientId::Connection("1_10.0.0.5_999".into()));
    for index in 0..MAX_STEP_ITEMS {
        let service = ServiceKey::new("", "", &index.to_string());
        node.step(|naming, now| naming.register(now, &client, &service, at(80))).unwrap();
    }
    replace(&mut node, bound("TCP", CheckOverrides::default()));
    assert!((1..MAX_STEP_ITEMS).contains(&node.naming.view().counters().targets));
    node.run_to(0);
    assert_eq!(node.naming.view().counters().targets, MAX_STEP_ITEMS);
}

#[test]
fn registration_revives_a_persistent_instance_only_without_a_check() {
    let mut node = node();
    node.register_persistent(persistent(1));
    run_until_probe(&mut node);
    node.report(Outcome::FailedNow);
    node.register_persistent(Instance { weight: 2.0, ..persistent(1) });
    node.set_check("NONE", &[]);
    node.run_to(60_000);
    assert_eq!(node.listed(), [(1, false)]);
    assert_eq!(node.naming.view().explain(node.now, &web(), IP, 1).unwrap().probe, None);
    node.register_persistent(persistent(1));
    assert_eq!(node.listed(), [(1, true)]);
}

#[test]
fn probe_or_second_opinion_that_outlives_its_check_changes_nothing() {
    let mut node = node_with_second_opinions();
    fail_twice(&mut node);
    let (id, _) = node.opinion_requests.pop().unwrap();
    run_until_probe(&mut node);
    node.set_check("NONE", &[]);
    node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Failed; 2]));
    node.report(Outcome::FailedNow);
    assert!(node.listed()[0].1 && node.opinion_requests.is_empty());
    assert_eq!(node.naming.view().counters().checks_running, 0);
}

#[test]
fn a_check_that_hides_failing_instances_waits_longer_by_default() {
    let timeout_of = |overrides: CheckOverrides, metadata: &[(&str, &str)], has_primary_record| {
        let rules = CheckRules::new(vec![CheckRule { overrides, ..CheckRule::default() }]);
        let settings = ClusterSettings { metadata: metadata.iter().copied().collect(), ..Default::default() };
        let check = SelectedCheck { settings, has_primary_record, ..SelectedCheck::default() };
        rules.profile(&Switches::default(), &web(), "DEFAULT", &check).0.timeout.0
    };
    let hides = (KEY_HIDE_FAILING, "true");
    let none = CheckOverrides::default;
    assert_eq!(timeout_of(none(), &[hides], false), 3_000);
    assert_eq!(timeout_of(none(), &[], false), 500, "a check from Nacos's API");
    assert_eq!(timeout_of(none(), &[hides], true), 500, "a service with a recorded primary");
    assert_eq!(timeout_of(none(), &[hides, (INTERVAL.0, "1000")], false), 1_000);
    assert_eq!(timeout_of(none(), &[hides, (INTERVAL.0, "10000")], false), 3_000);
    assert_eq!(timeout_of(none(), &[hides, (TIMEOUT.0, "200")], false), 200);
    for (max_interval, expected) in [(2_000, 2_000), (100, 500)] {
        let rule = CheckOverrides { max_interval: Some(Millis(max_interval)), ..none() };
        assert_eq!(timeout_of(rule, &[hides], false), expected);
    }
    assert_eq!(timeout_of(CheckOverrides { timeout: Some(Millis(500)), ..none() }, &[hides], false), 500);
}
