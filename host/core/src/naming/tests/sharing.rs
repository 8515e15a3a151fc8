//! Probes and second opinions that the interfaces of a provider share.

use super::bindings::{check, connection, namespace};
use super::*;
use crate::checks::check_binding::{BindingScope, BoundCheck};
use crate::checks::check_timing;
use crate::verdicts::check_state::CheckState::{self, Failing, Passing, Pending};
use Outcome::{Failed, Passed};

const INTERFACES: usize = 40;

fn interface(number: usize) -> ServiceKey {
    ServiceKey::new("", "", &format!("interface-{number}"))
}

fn every_five_seconds() -> BoundCheck {
    let mut check = check("HTTP");
    check.settings.metadata = check_timing::to_metadata([Some(5_000), None, None, None]);
    check
}

/// Returns a node that has two other members to ask.
fn member() -> TestNode {
    let mut node = node();
    node.naming.join(NodeId(1));
    let others = [(NodeId(2), true), (NodeId(3), true)].into();
    node.step(|naming, now| naming.set_view(now, MemberView { others, ..MemberView::default() }));
    node
}

struct Provider {
    node: TestNode,
    client: ClientId,
    is_shareable: bool,
}

impl Provider {
    fn new(mut node: TestNode, readiness: bool) -> Self {
        node.bind(namespace(), Some(BoundCheck { readiness, ..every_five_seconds() }));
        let client = (1..).map(connection).find(|client| node.naming.ring.owns(client)).unwrap();
        Self { node, client, is_shareable: true }
    }

    /// Returns a provider whose interfaces have all passed.
    fn passing(node: TestNode, readiness: bool) -> Self {
        let mut provider = Self::new(node, readiness);
        (0..INTERFACES).for_each(|number| provider.register(&interface(number), at(80)));
        provider.run(10_000, Passed);
        assert_eq!(provider.count(Passing), INTERFACES);
        provider
    }

    fn in_cluster() -> Self {
        Self::passing(member(), false)
    }

    fn register(&mut self, service: &ServiceKey, instance: Instance) {
        self.node.step(|naming, now| naming.register(now, &self.client, service, instance)).unwrap();
    }

    fn next_probe(&mut self) -> ProbeJob {
        let job = (0..1_000).find_map(|_| {
            self.node.run_to(self.node.now.0 + 10);
            self.node.probes.pop()
        });
        job.unwrap().1
    }

    fn answer(&mut self, job: &ProbeJob, outcome: Outcome) {
        let verdict = Verdict::from_host(outcome, "test", "");
        let report =
            ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: self.is_shareable };
        self.node.step(|naming, now| naming.complete_probe(now, job.id, report));
    }

    /// Answers all probes at once, and returns their times.
    fn run(&mut self, millis: u64, outcome: Outcome) -> Vec<Millis> {
        let mut times = Vec::new();
        for _ in 0..millis / 10 {
            self.node.run_to(self.node.now.0 + 10);
            while let Some((time, job)) = self.node.probes.pop() {
                times.push(time);
                self.answer(&job, outcome);
            }
        }
        times
    }

    fn count(&self, state: CheckState) -> usize {
        let instances = self.node.published.values().flat_map(|service| &service.instances);
        instances.filter(|one| one.check_state() == Some(state)).count()
    }

    fn give_opinions(&mut self, outcome: Outcome) -> usize {
        let requests = std::mem::take(&mut self.node.opinion_requests);
        let receive =
            if self.is_shareable { Naming::receive_shared_opinions } else { Naming::receive_opinions };
        for (id, _) in &requests {
            self.node.step(|naming, now| receive(naming, now, *id, &[outcome; 2]));
        }
        requests.len()
    }
}

#[test]
fn one_probe_counts_once_for_each_interface() {
    let mut provider = Provider::passing(node(), false);
    assert_eq!(provider.run(10_000, Failed).len(), 2);
    assert_eq!(provider.count(Failing), 0);
    assert_eq!(provider.run(5_000, Failed).len(), 1);
    assert_eq!(provider.count(Failing), INTERFACES);
    assert_eq!(provider.run(15_000, Passed).len(), 3);
    assert_eq!(provider.count(Passing), INTERFACES);
}

#[test]
fn interfaces_that_register_one_after_another_need_few_probes() {
    for readiness in [false, true] {
        let mut provider = Provider::new(node(), readiness);
        let mut probes = 0;
        for number in 0..INTERFACES {
            provider.register(&interface(number), at(80));
            probes += provider.run(50, Passed).len();
        }
        probes += provider.run(if readiness { 1_000 } else { 7_000 }, Passed).len();
        assert_eq!(provider.count(Passing), INTERFACES);
        assert!(probes <= 4, "{probes}");
        provider.run(10_000, Passed);
        assert_eq!(provider.run(20_000, Passed).len(), 4);
    }
}

#[test]
fn result_skips_later_registrations_and_survives_the_probed_instance() {
    let mut provider = Provider::new(node(), true);
    (0..4).for_each(|number| provider.register(&interface(number), at(80)));
    let job = provider.next_probe();
    assert_eq!(job.target.service, "interface-0");
    for number in [0, 1] {
        provider.node.step(|naming, now| naming.deregister(now, &provider.client, &interface(number)));
    }
    provider.register(&interface(1), at(80));
    provider.register(&interface(2), at(81));
    provider.answer(&job, Passed);
    assert_eq!([Passing, Pending].map(|state| provider.count(state)), [1, 2]);
    assert_eq!(provider.node.naming.view().counters().checks_running, 0);
    provider.run(1_100, Passed);
    assert_eq!(provider.count(Passing), 3);
}

#[test]
fn another_client_namespace_address_check_or_timing_gets_its_own_probe() {
    let mut provider = Provider::passing(node(), false);
    provider.register(&interface(0), at(81));
    provider.register(&interface(1), Instance::new("10.0.0.6", 80));
    let mut other_check = every_five_seconds().settings;
    other_check.checker.settings.insert("path".into(), "/other".into());
    let mut other_timing = every_five_seconds().settings;
    other_timing.metadata = check_timing::to_metadata([Some(5_000), Some(900), None, None]);
    for (service, settings) in [(interface(2), other_check), (interface(3), other_timing)] {
        let cluster = "DEFAULT".into();
        provider.node.propose(Command::UpdateCluster { service, ephemeral: true, cluster, settings });
    }
    provider.node.bind(BindingScope::of_namespace("other"), Some(every_five_seconds()));
    provider.register(&ServiceKey::new("other", "", "web"), at(80));
    provider.client = connection(999);
    provider.register(&web(), at(80));
    provider.run(10_000, Passed);
    assert_eq!(provider.run(5_000, Passed).len(), 7);
}

#[test]
fn unshareable_result_counts_for_one_instance_and_ends_the_sharing() {
    let mut provider = Provider::passing(node(), false);
    provider.is_shareable = false;
    let job = provider.next_probe();
    provider.answer(&job, Outcome::FailedNow);
    assert_eq!(provider.run(20, Passed).len(), INTERFACES - 1);
    assert_eq!(provider.count(Failing), 1);
    let times = provider.run(5_000, Passed);
    assert_eq!(times.len(), INTERFACES);
    assert!(BTreeSet::from_iter(times).len() > INTERFACES / 2, "they are spread again");
    provider.is_shareable = true;
    provider.run(15_000, Passed);
    assert_eq!(provider.run(5_000, Passed).len(), 1);
}

#[test]
fn probes_of_a_newcomer_count_at_most_twice_per_interval_for_the_others() {
    let mut provider = Provider::passing(node(), true);
    provider.register(&web(), at(80));
    assert!(provider.run(4_900, Failed).len() >= 4);
    assert_eq!(provider.count(Failing), 0);
}

#[test]
fn dark_provider_takes_one_slot_and_queued_interfaces_start_together() {
    let probe_limits = ProbeLimits { node: 1, ..ProbeLimits::default() };
    let node = TestNode::new(NamingOptions { probe_limits, ..NamingOptions::default() });
    let mut provider = Provider::passing(node, false);
    let dark = provider.next_probe();
    (100..110).for_each(|number| provider.register(&interface(number), at(81)));
    provider.node.run_to(provider.node.now.0 + 8_000);
    assert_eq!(provider.node.naming.view().counters().checks_overlapped, 1);
    provider.answer(&dark, Failed);
    assert_eq!(provider.run(100, Passed).len(), 1);
    assert_eq!(provider.count(Pending), 0);
    assert_eq!(provider.node.naming.view().counters().checks_waiting, 0);
}

#[test]
fn one_request_for_opinions_fails_or_restores_all_interfaces() {
    let mut provider = Provider::in_cluster();
    for (opinion, state) in [(Passed, Passing), (Failed, Failing), (Passed, Passing)] {
        provider.run(15_000, Failed);
        assert_eq!(provider.give_opinions(opinion), 1);
        assert_eq!(provider.count(state), INTERFACES);
    }
}

#[test]
fn unshareable_opinion_is_requested_for_each_interface() {
    let mut provider = Provider::in_cluster();
    provider.run(15_000, Failed);
    provider.is_shareable = false;
    assert_eq!(provider.give_opinions(Failed), 1);
    assert_eq!(provider.give_opinions(Passed), INTERFACES - 1);
    assert_eq!(provider.count(Failing), 1);
}

#[test]
fn takeover_begins_with_a_shared_probe() {
    let mut provider = Provider::in_cluster();
    provider.client = (1..).map(connection).find(|client| !provider.node.naming.ring.owns(client)).unwrap();
    (0..INTERFACES).for_each(|number| provider.register(&interface(number), at(81)));
    assert_eq!(provider.run(20_000, Passed).len(), 4);
    provider.node.step(|naming, now| naming.set_view(now, MemberView::default()));
    assert_eq!(provider.run(5_000, Passed).len(), 2);
    assert_eq!(provider.count(Passing), 2 * INTERFACES);
}

#[test]
fn opinions_on_an_earlier_registration_pass_no_successor() {
    for (is_replaced, passing) in [(false, 1), (true, 0)] {
        let mut provider = Provider::new(member(), true);
        // Without a connection, a registration at the same address may come from another process.
        let client = |port| ClientId::address(IP, port, true);
        let port = (1..).find(|port| provider.node.naming.ring.owns(&client(*port))).unwrap();
        provider.client = client(port);
        provider.register(&interface(0), at(port));
        let is_asked = (0..3_000).any(|_| {
            provider.run(10, Outcome::Failed);
            !provider.node.opinion_requests.is_empty()
        });
        assert!(is_asked);
        if is_replaced {
            provider.register(&interface(0), at(port));
            provider.next_probe();
        }
        provider.give_opinions(Passed);
        provider.node.run_to(provider.node.now.0 + 200);
        assert_eq!(provider.count(Passing), passing, "replaced: {is_replaced}");
    }
}
