//! Checks that are bound to a scope, and the instances of batches.

use super::*;
use crate::base::scope::{Names, Scope};
use crate::checks::check_binding::{BindingScope, BoundCheck, InstanceKinds};
use crate::checks::named_check::NamedCheck;

pub(super) fn namespace() -> BindingScope {
    BindingScope::of_namespace(web().namespace())
}

pub(super) fn check(kind: &str) -> BoundCheck {
    let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
    BoundCheck {
        settings: ClusterSettings { checker, ..ClusterSettings::default() },
        ..BoundCheck::default()
    }
}

pub(super) fn connection(number: u16) -> ClientId {
    ClientId::Connection(number.to_string().into())
}

/// Returns a node with a binding, and with a service that appeared later.
fn node() -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(check("HTTP")));
    node.publish(1, vec![at(1)]);
    node.publish(2, vec![at(2)]);
    node
}

impl TestNode {
    pub(super) fn bind(&mut self, scope: BindingScope, check: Option<BoundCheck>) {
        self.propose(Command::BindCheck { scope: Box::new(scope), check: check.map(Box::new), evict: None });
    }

    fn replace_check(&mut self, settings: Option<ClusterSettings>) {
        self.propose(Command::ReplaceCheck {
            service: web(),
            ephemeral: true,
            cluster: "DEFAULT".into(),
            settings,
        });
    }

    pub(super) fn publish(&mut self, client: u16, instances: Vec<Instance>) {
        self.step(|naming, now| naming.batch_register(now, &connection(client), &web(), instances)).unwrap();
    }

    fn served(&self) -> Vec<u16> {
        let query = InstanceQuery { healthy_only: true, enabled_only: true, ..InstanceQuery::default() };
        self.published[&web()].select(&query).instances.iter().map(|instance| instance.port).collect()
    }

    /// Runs 40 s in which the probes of the `failing` ports fail. Returns the successive lists that clients
    /// get.
    pub(super) fn run_failing(&mut self, failing: &[u16]) -> Vec<Vec<u16>> {
        self.run_probes(
            40_000,
            |port| if failing.contains(&port) { Outcome::Failed } else { Outcome::Passed },
        )
    }

    pub(super) fn run_probes(&mut self, millis: u64, outcome: impl Fn(u16) -> Outcome) -> Vec<Vec<u16>> {
        let mut lists = vec![self.served()];
        for _ in 0..millis / 100 {
            self.run_to(self.now.0 + 100);
            while let Some(port) = self.probes.last().map(|(_, job)| job.target.port) {
                self.report(outcome(port));
                lists.push(self.served());
            }
        }
        lists.dedup();
        lists
    }

    fn checker_at(&self, port: u16) -> String {
        self.naming.view().explain(self.now, &web(), IP, port).unwrap().checker.unwrap_or_default()
    }
}

#[test]
fn failed_instance_is_hidden_until_it_recovers() {
    let mut node = node();
    assert_eq!(node.run_failing(&[]), [[1, 2]]);
    assert_eq!(node.rows.0.len(), 1, "a healthy service causes no writes");
    assert_eq!(node.run_failing(&[1]), [vec![1, 2], vec![2]]);
    assert!(node.published[&web()].instances[0].metadata.is_empty(), "clients see no stamp");
    assert_eq!(node.run_failing(&[]), [vec![2], vec![1, 2]]);
    assert!(node.naming.registry.overlays[&web()].values().all(|overlay| *overlay == Overlay::default()));
}

#[test]
fn failure_is_omitted_from_all_lists_of_clients_unless_the_threshold_protects_it() {
    let query = InstanceQuery { enabled_only: true, ..InstanceQuery::default() };
    for (allow_empty, protect_threshold, expected) in [(false, 0.0, 1), (true, 0.0, 1), (false, 0.5, 2)] {
        let mut node = node();
        let metadata = ServiceMetadata { ephemeral: true, protect_threshold, ..ServiceMetadata::default() };
        node.propose(Command::CreateService { service: web(), metadata });
        node.bind(namespace(), Some(BoundCheck { allow_empty, ..check("HTTP") }));
        node.run_failing(&[1]);
        let snapshot = &node.published[&web()];
        assert_eq!(snapshot.select(&query).instances.len(), expected);
        assert_eq!(snapshot.trace(&query).exclusions.iter().filter(|step| step.is_none()).count(), expected);
    }
}

#[test]
fn check_that_nobody_passes_hides_nothing_even_beside_a_new_instance() {
    let mut node = node();
    assert_eq!(node.run_failing(&[1, 2]), [[1, 2]]);
    let summary = node.published[&web()].summary(Protection::Nacos, ServiceState::Down);
    assert_eq!((summary.healthy, summary.effective_healthy, summary.spared), (0, 2, Some(2)));
    node.publish(3, vec![at(3)]);
    assert_eq!(node.run_failing(&[1, 2, 3]), [[1, 2, 3]]);
    node.publish(3, vec![Instance { healthy: false, ..at(3) }]);
    assert_eq!(node.served(), [1, 2], "what a client reports still counts");
    node.bind(namespace(), Some(BoundCheck { allow_empty: true, ..check("HTTP") }));
    assert_eq!(node.run_failing(&[1, 2, 3]).pop(), Some(vec![]));
}

#[test]
fn passing_instance_hides_only_failures_of_its_own_protocol() {
    for dubbo in [("dubbo.endpoints", "[]"), ("protocol", "tri")] {
        let mut node = node();
        node.publish(3, vec![with(3, &[dubbo]), with(4, &[dubbo])]);
        assert_eq!(node.run_failing(&[1, 3, 4]), [vec![1, 2, 3, 4], vec![2, 3, 4]]);
        assert_eq!(node.run_failing(&[1, 3]).pop(), Some(vec![2, 4]));
    }
}

#[test]
fn wrong_check_hides_nothing_while_it_is_set_corrected_or_removed() {
    let repairs: [fn(&mut TestNode); 3] = [
        |node| node.bind(namespace(), Some(check("HTTP"))),
        |node| node.bind(namespace(), None),
        |node| node.set_check("TCP", &[]),
    ];
    for repair in repairs {
        let mut node = node();
        node.run_failing(&[]);
        node.bind(namespace(), Some(check("WRONG")));
        assert_eq!(node.run_failing(&[1, 2]), [[1, 2]]);
        node.drops_proposals = true;
        repair(&mut node);
        node.drops_proposals = false;
        assert_eq!(node.run_failing(&[]), [[1, 2]]);
        assert_eq!(node.listed(), [(1, true), (2, true)]);
    }
}

#[test]
fn failed_instance_returns_when_the_last_passing_one_is_lost() {
    let losses: [fn(&mut TestNode); 4] = [
        |node| drop(node.run_failing(&[1, 2])),
        |node| node.publish(2, vec![Instance { enabled: false, ..at(2) }]),
        |node| node.publish(2, vec![Instance { weight: 0.0, ..at(2) }]),
        |node| {
            node.step(|naming, now| naming.deregister(now, &connection(2), &web()));
            node.publish(3, vec![at(2)]);
        },
    ];
    for lose in losses {
        let mut node = node();
        assert_eq!(node.run_failing(&[1]).pop(), Some(vec![2]));
        lose(&mut node);
        assert!(node.served().contains(&1));
    }
}

#[test]
fn own_check_wins_and_then_the_most_specific_binding_or_rule() {
    let mut node = node();
    let set_rule = |node: &mut TestNode, service: &str| {
        let scope = Scope { service: Names::patterns([service]), ..namespace().clusters() };
        let overrides = CheckOverrides { check: Some("named".into()), ..CheckOverrides::default() };
        let named = NamedCheck { settings: check("RULE").settings, ..NamedCheck::default() };
        let rules = CheckRules::new(vec![CheckRule { scope, overrides }])
            .with_checks([("named".into(), named)].into());
        node.step(|naming, now| naming.replace_check_rules(now, rules));
    };
    set_rule(&mut node, "*");
    assert_eq!(node.checker_at(1), "HTTP");
    set_rule(&mut node, "w*");
    assert_eq!(node.checker_at(1), "RULE");
    node.bind(BindingScope { service: "web".into(), ..namespace() }, Some(check("NONE")));
    assert_eq!(node.naming.view().counters().targets, 0);
    node.set_check("OWN", &[]);
    assert_eq!(node.checker_at(1), "OWN");
}

#[test]
fn metadata_selects_the_instances_and_their_ports() {
    let mut node = node();
    let scope = BindingScope { metadata: [("source".into(), "SPRING*".into())].into(), ..namespace() };
    node.bind(scope, Some(BoundCheck { port_key: Some("admin".into()), ..check("SPRING") }));
    node.publish(3, vec![with(3, &[("source", "SPRING_CLOUD"), ("admin", "33")])]);
    node.publish(4, vec![with(4, &[("source", "SPRING_CLOUD")])]);
    assert_eq!([1, 3].map(|port| node.checker_at(port)), ["HTTP", "SPRING"]);
    node.bind(namespace(), None);
    assert_eq!(node.run_failing(&[1, 33]).pop(), Some(vec![1, 2, 4]));
    node.publish(3, vec![at(3)]);
    assert_eq!(node.served(), [1, 2, 3, 4]);
}

#[test]
fn persistent_instances_are_covered_only_on_request() {
    let mut node = TestNode::new(NamingOptions::default());
    node.register_persistent(persistent(1));
    node.bind(namespace(), Some(check("HTTP")));
    assert_eq!(node.checker_at(1), "TCP");
    node.bind(BindingScope { instances: InstanceKinds::All, ..namespace() }, Some(check("HTTP")));
    assert_eq!(node.checker_at(1), "HTTP");
    assert_eq!(node.run_failing(&[1]).pop(), Some(vec![]));
}

#[test]
fn each_instance_of_a_batch_has_its_own_verdicts() {
    let mut node = node();
    node.publish(2, vec![at(2), at(3), at(4)]);
    assert_eq!(node.run_failing(&[3]).pop(), Some(vec![1, 2, 4]));
    let probe = |node: &TestNode| node.naming.view().explain(node.now, &web(), IP, 3).unwrap().probe.unwrap();
    let before = probe(&node);
    node.publish(2, vec![at(3), at(5), at(5)]);
    assert_eq!(probe(&node), before);
    node.bind(namespace(), Some(check("TCP")));
    assert_eq!(node.run_failing(&[5]).pop(), Some(vec![1, 3]));
    node.step(|naming, now| naming.disconnect(now, &connection(2)));
    assert_eq!(node.naming.view().counters().targets, 1);
}

#[test]
fn check_of_an_earlier_release_skips_batches_until_it_changes_and_after_an_undo() {
    let mut node = node();
    node.set_check("HTTP", &[]);
    node.publish(2, vec![at(2), at(3)]);
    node.replace_check(Some(check("HTTP").settings));
    assert_eq!(node.run_failing(&[3]), [[1, 2, 3]]);
    assert!(node.published[&web()].checks.skips_batches());
    node.replace_check(Some(check("TCP").settings));
    assert_eq!(node.run_failing(&[3]).pop(), Some(vec![1, 2]));
    assert!(!node.published[&web()].checks.skips_batches());
    node.replace_check(node.naming.registry.metadata[&web()].previous["DEFAULT"].clone());
    assert_eq!(node.run_failing(&[3]), [[1, 2, 3]]);
}
