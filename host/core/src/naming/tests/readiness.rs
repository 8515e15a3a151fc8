//! Check states during deployments: newcomers, replacements, drains and events.

use super::bindings::{check, connection, namespace};
use super::*;
use crate::Listed;
use crate::checks::check_binding::{BindingScope, BoundCheck, InstanceKinds};
use crate::events::{EventKind, HealthHistory, ServiceTracker, ServiceUpdate};
use crate::verdicts::check_state::CheckState::{self, Failing, Passing, Pending};
use crate::verdicts::check_state::{CheckUpdate, Finding};

const CLIENT: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Nacos };

fn readiness(kind: &str) -> BoundCheck {
    BoundCheck { readiness: true, ..check(kind) }
}

/// Returns a node on which the instances 1 and 2 pass `check`.
fn node(check: BoundCheck) -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(check));
    node.publish(1, vec![at(1)]);
    node.publish(2, vec![at(2)]);
    node.run_failing(&[]);
    node
}

impl TestNode {
    fn instance(&self, port: u16) -> &Listed {
        self.published[&web()].instances.iter().find(|one| one.port == port).unwrap()
    }

    fn state(&self, port: u16) -> CheckState {
        self.instance(port).check_state().unwrap()
    }

    fn ports(&self, query: &InstanceQuery<'_>) -> Vec<u16> {
        self.published[&web()].select(query).instances.iter().map(|one| one.port).collect()
    }

    fn may_drain(&self, ports: &[u16]) -> bool {
        let origins = self.naming.origins(self.now, &web());
        let is_leaving = |one: &Listed| ports.contains(&one.port) || origins.is_departing(one);
        let replacements = self.published[&web()].replacements(is_leaving);
        ports.iter().all(|port| replacements.count_for(self.instance(*port)) > 0)
    }

    fn run_past_startup(&mut self, failing: &[u16]) -> Vec<Vec<u16>> {
        self.run_probes(
            150_000,
            |port| if failing.contains(&port) { Outcome::Failed } else { Outcome::Passed },
        )
    }
}

/// Lists `copies` as the instances of another registry.
fn copy(node: &mut TestNode, copies: &[Instance]) {
    let lifetime = ImportLifetime { ttl: Millis(120_000), grace: Millis(7_000), two_way: true };
    node.step(|naming, now| naming.import_instances(now, &web(), copies.to_vec(), None, lifetime)).unwrap();
}

#[test]
fn healthy_copy_holds_back_a_newcomer_until_it_has_a_remaining_time() {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(readiness("HTTP")));
    copy(&mut node, &[at(8)]);
    node.publish(1, vec![at(1)]);
    assert_eq!(node.run_failing(&[1]), [[8]]);
    node.run_failing(&[1]);
    assert_eq!(node.ports(&CLIENT), [1, 8], "the source is silent");
    for (copies, is_held_back) in [
        (vec![at(8)], true),
        (vec![], false),
        (vec![Instance { healthy: false, ..at(8) }], false),
        (vec![Instance { enabled: false, ..at(8) }], false),
        (vec![with(8, &[("protocol", "dubbo")])], false),
        (vec![at(8)], true),
    ] {
        copy(&mut node, &copies);
        assert_eq!(!node.ports(&CLIENT).contains(&1), is_held_back, "{copies:?}");
    }
    node.run_probes(1_100, |_| Outcome::Passed);
    assert_eq!(node.ports(&CLIENT), [1, 8]);
}

#[test]
fn copies_replace_as_many_instances_that_have_passed_their_check() {
    let mut node = node(readiness("HTTP"));
    node.run_failing(&[1, 2]);
    copy(&mut node, &[at(8)]);
    assert_eq!(node.ports(&CLIENT), [1, 2, 8]);
    copy(&mut node, &[at(8), at(9)]);
    assert_eq!(node.ports(&CLIENT), [8, 9]);
    copy(&mut node, &[at(8)]);
    assert_eq!(node.ports(&CLIENT), [1, 2, 8, 9], "one is about to be removed");

    node.bind(namespace(), Some(readiness("TCP")));
    node.run_failing(&[1, 2]);
    copy(&mut node, &[at(8), at(9)]);
    assert_eq!(node.ports(&CLIENT), [1, 2, 8, 9], "the new check may be wrong");
}

#[test]
fn another_registry_gets_no_instance_that_is_held_back_or_hidden() {
    let registered = |node: &mut TestNode| {
        let service =
            node.step(|naming, now| naming.view().registrations(now, None)).unwrap().services.remove(0);
        let mut all = Vec::from_iter(service.instances.iter().map(|one| (one.port, one.healthy)));
        all.sort_unstable();
        all
    };
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    node.run_failing(&[2, 3]);
    assert_eq!(registered(&mut node), [(1, true)]);
    node.run_failing(&[1, 2, 3]);
    assert_eq!(registered(&mut node), [(1, true), (2, true)], "both are spared");
    node.run_failing(&[]);
    assert_eq!(registered(&mut node), [(1, true), (2, true), (3, true)]);
}

#[test]
fn newcomer_is_probed_every_second_and_listed_at_its_first_pass() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    assert_eq!(node.run_failing(&[3]), [[1, 2]]);
    let explanation = node.naming.view().explain(node.now, &web(), IP, 3).unwrap();
    assert!((39..=41).contains(&explanation.probe.unwrap().runs));
    assert_eq!(
        (explanation.profile.max_interval, explanation.profile.timeout),
        (Millis(5_000), Millis(3_000))
    );
    assert_eq!((node.state(3), node.rows.0.len()), (Pending, 1));
    assert_eq!(node.run_probes(1_100, |_| Outcome::Passed), [vec![1, 2], vec![1, 2, 3]]);
    assert_eq!(node.state(3), Passing);
}

#[test]
fn broken_release_fails_after_the_startup_and_never_triggers_the_threshold() {
    let mut node = node(BoundCheck { protect_threshold: Some(0.5), ..readiness("HTTP") });
    node.publish(3, vec![at(3), at(4), at(5)]);
    assert!(node.may_drain(&[1]) && !node.may_drain(&[1, 2]));
    node.run_past_startup(&[3, 4, 5]);
    assert_eq!((node.state(3), node.ports(&CLIENT)), (Failing, vec![1, 2]));
    assert!(node.may_drain(&[3, 4, 5]) && !node.may_drain(&[1, 2]));
    node.run_failing(&[1, 3, 4, 5]);
    assert_eq!(node.ports(&CLIENT), [1, 2], "the threshold brings back only what has been in service");
    node.run_probes(5_100, |_| Outcome::Passed);
    assert_eq!(node.state(3), Passing, "one pass admits it");
}

#[test]
fn contradicting_probe_is_repeated_after_a_second_unless_the_binding_sets_the_interval() {
    let mut slow = readiness("HTTP");
    slow.settings.metadata = crate::checks::check_timing::to_metadata([Some(5_000), None, None, None]);
    for (check, is_quick) in [(readiness("HTTP"), true), (slow, false)] {
        let mut node = node(check);
        node.run_probes(8_000, |port| if port == 1 { Outcome::Failed } else { Outcome::Passed });
        assert_eq!(node.state(1) == Failing, is_quick);
        node.run_failing(&[1]);
        node.run_probes(8_000, |_| Outcome::Passed);
        assert_eq!(node.state(1) == Passing, is_quick);
    }
}

#[test]
fn refresh_probes_a_passing_instance_at_most_once_a_second() {
    let mut node = node(readiness("HTTP"));
    let explain = |node: &TestNode| node.naming.view().explain(node.now, &web(), IP, 1).unwrap();
    let before = explain(&node).probe.unwrap().runs;
    for _ in 0..100 {
        let explanation = explain(&node);
        node.step(|naming, now| naming.refresh_verdict(now, &explanation));
        node.run_probes(100, |_| Outcome::Passed);
    }
    assert!((9..=11).contains(&(explain(&node).probe.unwrap().runs - before)));
}

#[test]
fn shared_failure_prefers_the_instances_that_have_passed() {
    let mut node = node(readiness("HTTP"));
    node.run_failing(&[1, 2]);
    node.publish(3, vec![at(3)]);
    assert_eq!(node.run_failing(&[1, 2, 3]), [[1, 2]]);
}

#[test]
fn threshold_of_a_binding_protects_a_query_for_healthy_instances() {
    let mut node = node(BoundCheck { protect_threshold: Some(0.5), ..readiness("HTTP") });
    node.run_failing(&[1]);
    assert_eq!(node.ports(&InstanceQuery { healthy_only: true, ..CLIENT }), [1, 2]);
}

#[test]
fn lost_end_of_a_drain_is_repeated_until_the_overrides_change() {
    let disable = |weight| Command::PatchOverlay {
        service: web(),
        metadata_id: at(1).metadata_id(),
        enabled: Some(false),
        weight,
        metadata: None,
    };
    // A later override stays, also one that equals the ended one.
    for (is_lost, later, is_enabled) in
        [(true, None, true), (true, Some(disable(Some(2.0))), false), (false, Some(disable(None)), false)]
    {
        let mut node = node(readiness("HTTP"));
        node.propose(disable(None));
        node.drops_proposals = is_lost;
        node.step(|naming, now| naming.deregister(now, &connection(1), &web()));
        node.publish(3, vec![at(1)]);
        later.into_iter().for_each(|command| node.propose(command));
        node.drops_proposals = false;
        node.run_failing(&[]);
        assert_eq!(node.instance(1).enabled, is_enabled);
    }
}

#[test]
fn drain_ends_however_long_writes_have_failed() {
    let mut node = node(readiness("HTTP"));
    let metadata_id = at(1).metadata_id();
    let overlay = Some(Overlay { enabled: Some(false), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id, overlay });
    node.drops_proposals = true;
    node.step(|naming, now| naming.deregister(now, &connection(1), &web()));
    node.publish(3, vec![at(1)]);
    node.run_to(node.now.0 + 120_000);
    assert!(!node.instance(1).enabled);

    node.drops_proposals = false;
    node.run_to(node.now.0 + 10_000);
    assert!(node.instance(1).enabled);
}

fn first_check() -> BoundCheck {
    BoundCheck { settings: check("HTTP").settings.with_default_options(), ..check("HTTP") }
}

#[test]
fn first_check_holds_back_newcomers_and_keeps_its_timing() {
    let [mut plain, mut node] = [check("HTTP"), first_check()].map(node);
    plain.publish(3, vec![at(3)]);
    node.publish(3, vec![at(3)]);
    assert_eq!(plain.run_failing(&[3]), [vec![1, 2, 3], vec![1, 2]]);
    assert_eq!(node.run_failing(&[3]), [[1, 2]]);
    let [plain, first] =
        [&plain, &node].map(|node| node.naming.view().explain(node.now, &web(), IP, 3).unwrap());
    assert_eq!((first.profile, node.state(3)), (plain.profile, Failing));
    assert!(first.probe.unwrap().runs <= plain.probe.unwrap().runs + 8);
    assert_eq!(node.run_failing(&[]), [vec![1, 2], vec![1, 2, 3]]);
}

#[test]
fn first_check_hides_persistent_instances_unless_told_otherwise() {
    let scope = BindingScope { instances: InstanceKinds::Persistent, ..namespace() };
    let shown = first_check().with_options(None, Some(false), None);
    for (check, expected) in [(first_check(), &[1][..]), (shown, &[1, 2])] {
        let mut node = TestNode::new(NamingOptions::default());
        (1..=2).for_each(|port| node.register_persistent(at(port)));
        node.bind(scope.clone(), Some(check));
        node.run_failing(&[2]);
        assert_eq!(node.ports(&CLIENT), expected);
    }
}

#[test]
fn one_failed_probe_ends_an_inherited_pass() {
    for (check, is_hidden) in [(first_check(), true), (readiness("HTTP"), true), (check("HTTP"), false)] {
        let mut node = node(check);
        node.step(|naming, now| naming.retain_connection(now, &connection(1)));
        node.publish(3, vec![at(1)]);
        node.run_probes(100, |port| if port == 1 { Outcome::Failed } else { Outcome::Passed });
        assert_eq!(node.ports(&CLIENT) == [2], is_hidden);
    }
}

#[test]
fn series_of_unchanged_registrations_counts_as_heartbeats() {
    let mut node = node(readiness("HTTP"));
    let register = |node: &mut TestNode, instance: Instance| {
        node.register(instance);
        let state = node.state(3);
        node.run_probes(2_000, |_| Outcome::Passed);
        state
    };
    assert_eq!([(); 5].map(|()| register(&mut node, at(3))), [Pending, Pending, Passing, Passing, Passing]);
    // Each of these may be a new process.
    let beat = Heartbeat { ip: IP.into(), port: 3, instance: None };
    node.step(|naming, now| naming.beat(now, &web(), beat)).unwrap();
    assert_eq!(register(&mut node, at(3)), Pending);
    node.run_probes(14_000, |_| Outcome::Passed);
    assert_eq!(register(&mut node, at(3)), Pending);
    assert_eq!(register(&mut node, with(3, &[("version", "2")])), Pending);
}

#[test]
fn cold_start_is_down_after_two_minutes_despite_restarts() {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(readiness("HTTP")));
    let mut tracker = ServiceTracker::default();
    let mut history = HealthHistory::default();
    let mut observe = |node: &TestNode| {
        let list = &node.published[&web()];
        let update = ServiceUpdate { snapshot: Some(list.clone()), lost: Vec::new() };
        let mut events = tracker.observe(node.now, (&web(), &update), |_| None, &mut history);
        events.retain(|event| matches!(event.kind, EventKind::ServiceDown | EventKind::ServiceUp));
        (history.states(node.now, true).of(list, true), events.len())
    };
    let mut seen = Vec::new();
    for port in 1..=4 {
        node.publish(port, vec![at(port)]);
        seen.push(observe(&node));
        node.run_failing(&[port]);
        node.step(|naming, now| naming.deregister(now, &connection(port), &web()));
        observe(&node);
    }
    let starting = (ServiceState::Starting, 0);
    assert_eq!(seen, [starting, starting, starting, (ServiceState::Down, 1)]);
    node.publish(5, vec![at(5)]);
    node.run_failing(&[]);
    assert_eq!(observe(&node), (ServiceState::Working, 1));
}

#[test]
fn readiness_never_empties_a_list() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![Instance { cluster: "B".into(), ..at(3) }]);
    node.publish(4, vec![with(4, &[("protocol", "dubbo")])]);
    assert_eq!(node.ports(&CLIENT), [1, 2, 4]);
    assert_eq!(node.ports(&InstanceQuery { clusters: "B", ..CLIENT }), [3]);
    node.publish(1, vec![Instance { weight: 0.0, ..at(1) }]);
    node.step(|naming, now| naming.retain_connection(now, &connection(2)));
    assert_eq!(node.ports(&CLIENT), [1, 2, 3, 4]);
}

#[test]
fn failing_newcomer_stays_held_back_through_changed_checks_and_lost_connections() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    for kind in ["TCP", "GRPC", "HTTP"] {
        node.bind(namespace(), Some(readiness(kind)));
        assert_eq!(node.run_failing(&[3]), [[1, 2]]);
    }
    for port in [1, 2] {
        node.step(|naming, now| naming.retain_connection(now, &connection(port)));
    }
    assert_eq!(node.run_failing(&[3]), [[1, 2]]);
}

#[test]
fn failure_that_a_lagging_member_found_under_a_replaced_check_lists_no_newcomer() {
    let mut node = node(readiness("HTTP"));
    node.bind(namespace(), Some(readiness("TCP")));
    node.publish(3, vec![at(3)]);
    let revision = node.instance(3).check.revision().unwrap().into();
    node.bind(namespace(), Some(readiness("HTTP")));
    node.run_failing(&[3]);
    assert_eq!(node.ports(&CLIENT), [1, 2]);
    let update = CheckUpdate {
        service: web(),
        client: connection(3),
        position: 0,
        metadata_id: node.instance(3).metadata_id(),
        registration: node.instance(3).check.registration,
        finding: Finding::NotReady { revision },
        reason: None,
    };
    node.step(|naming, now| naming.apply_update(now, &update));
    assert_eq!(node.ports(&CLIENT), [1, 2]);
}

#[test]
fn provider_whose_saved_instance_was_failing_returns_as_no_newcomer() {
    let mut first = node(readiness("HTTP"));
    first.run_failing(&[1]);
    assert_eq!(first.state(1), Failing);
    let saved = [1, 2].map(|port| Instance::clone(first.instance(port))).to_vec();

    let mut restarted = TestNode::new(NamingOptions::default());
    restarted.bind(namespace(), Some(readiness("HTTP")));
    restarted.step(|naming, now| naming.restore_last_known(now, [(web(), saved)]));
    restarted.publish(11, vec![at(1)]);
    assert!(!restarted.instance(1).check.is_newcomer());
}

#[test]
fn outage_lets_no_drain_hand_the_service_to_a_newcomer() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    for kind in ["HTTP", "TCP", "GRPC"] {
        node.bind(namespace(), Some(readiness(kind)));
        node.run_failing(&[1, 2, 3]);
        assert!(node.may_drain(&[1]) && !node.may_drain(&[1, 2]));
    }
}

#[test]
fn service_that_has_never_passed_can_be_drained_down_to_one_instance() {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(readiness("WRONG")));
    node.publish(1, vec![at(1)]);
    node.run_past_startup(&[1]);
    node.publish(2, vec![at(2)]);
    assert!(node.may_drain(&[1]) && !node.may_drain(&[1, 2]));
}

#[test]
fn saved_instance_is_held_back_once_a_new_member_has_the_binding() {
    let mut first = node(readiness("HTTP"));
    first.publish(3, vec![at(3)]);
    assert_eq!(first.run_failing(&[3]), [[1, 2]]);
    let saved = [1, 2, 3].map(|port| Instance::clone(first.instance(port))).to_vec();

    let mut new = TestNode::new(NamingOptions::default());
    new.step(|naming, now| naming.restore_last_known(now, [(web(), saved)]));
    new.bind(namespace(), Some(readiness("HTTP")));
    assert_eq!(new.ports(&CLIENT), [1, 2]);
    new.bind(namespace(), None);
    assert_eq!(new.ports(&CLIENT), [1, 2, 3]);
}

#[test]
fn new_binding_and_new_flag_hold_nothing_back() {
    for before in [check("NONE"), check("HTTP")] {
        let mut node = node(before);
        node.publish(3, vec![at(3)]);
        node.bind(namespace(), Some(readiness("HTTP")));
        let lists =
            node.run_probes(20_000, |port| if port == 3 { Outcome::Inconclusive } else { Outcome::Passed });
        assert_eq!(lists, [[1, 2, 3]]);
    }
}

#[test]
fn replacement_changes_no_list_but_needs_a_fresh_pass() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    node.run_failing(&[]);
    node.run_failing(&[3]);
    for port in [1, 2] {
        node.step(|naming, now| naming.retain_connection(now, &connection(port)));
        node.publish(10 + port, vec![at(port)]);
    }
    assert_eq!((node.state(2), node.may_drain(&[1])), (Pending, false));
    assert_eq!(node.run_failing(&[3]), [[1, 2]]);
    assert_eq!((node.state(2), node.may_drain(&[1])), (Passing, true));
}

#[test]
fn probe_of_an_earlier_registration_is_no_pass_and_states_cause_no_push() {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(namespace(), Some(check("HTTP")));
    node.register(at(1));
    node.subscribe("");
    node.run_to(7_100);
    node.pushes.clear();
    node.register(at(1));
    node.report(Outcome::Passed);
    assert_eq!(node.state(1), Pending);
    node.run_probes(6_000, |_| Outcome::Passed);
    assert_eq!((node.state(1), node.pushes.len()), (Passing, 0));
}

#[test]
fn newcomer_without_any_verdict_is_listed_but_replaces_nothing() {
    let unchecked = |port| if port >= 3 { Outcome::Inconclusive } else { Outcome::Passed };
    let mut node = node(readiness("HTTP"));
    node.publish(4, vec![at(4)]);
    node.run_failing(&[4]);
    node.publish(3, vec![at(3)]);
    assert_eq!(node.run_probes(29_000, unchecked), [[1, 2]]);
    assert_eq!(node.run_probes(9_000, unchecked), [vec![1, 2], vec![1, 2, 3]]);
    assert_eq!((node.state(3), node.may_drain(&[1, 2])), (Pending, false));
    let summary = node.published[&web()].summary(Protection::Nacos, ServiceState::Working);
    assert_eq!((summary.pending, summary.held_back, summary.unverified), (Some(2), Some(1), Some(1)));
}

#[test]
fn lack_of_verdicts_lists_no_instance_that_is_known_to_fail() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    node.run_failing(&[2, 3]);
    let outcome = |port| if port == 1 { Outcome::Inconclusive } else { Outcome::Failed };
    assert_eq!(node.run_probes(180_000, outcome), [[1]]);
    assert_eq!(node.run_probes(90_000, |_| Outcome::Inconclusive), [[1]]);
}

#[test]
fn lack_of_verdicts_adds_no_second_primary() {
    let mut node = TestNode::new(NamingOptions::default());
    node.bind(BindingScope { instances: InstanceKinds::All, ..namespace() }, Some(readiness("MYSQL")));
    node.register_persistent(persistent(1));
    node.run_to(100);
    let (_, job) = node.probes.pop().unwrap();
    let facts = [("role".into(), "primary".into())].into();
    let verdict = Verdict { facts, ..Verdict::from_host(Outcome::Passed, "", "") };
    let report = ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: false };
    node.step(|naming, now| naming.complete_probe(now, job.id, report));
    assert_eq!(node.state(1), Passing);
    node.register_persistent(persistent(2));
    assert_eq!(node.run_probes(90_000, |_| Outcome::Inconclusive), [[1]]);
}

#[test]
fn deployment_under_a_wrong_check_and_its_undo_keep_the_load_spread() {
    let mut node = node(readiness("HTTP"));
    node.bind(namespace(), Some(readiness("WRONG")));
    assert_eq!(node.run_failing(&[1, 2]), [[1, 2]]);
    node.publish(3, vec![at(3)]);
    assert_eq!(node.run_past_startup(&[1, 2, 3]), [[1, 2, 3]]);
    node.publish(4, vec![at(4)]);
    assert!(node.may_drain(&[1, 3]));
    node.bind(namespace(), Some(readiness("HTTP")));
    assert_eq!(node.run_failing(&[]), [[1, 2, 3, 4]]);
}

#[test]
fn known_failure_stays_hidden_when_it_returns_or_its_binding_changes() {
    let mut node = node(check("HTTP"));
    node.run_failing(&[1]);
    node.step(|naming, now| naming.disconnect(now, &connection(1)));
    node.run_failing(&[]);
    node.publish(11, vec![at(1)]);
    for kind in ["HTTP", "TCP", "GRPC"] {
        node.bind(namespace(), Some(check(kind)));
        assert_eq!(node.run_failing(&[1]), [[2]]);
    }
}

#[test]
fn pass_of_another_binding_hides_only_newcomers() {
    let mut node = node(check("HTTP"));
    node.publish(3, vec![with(3, &[("version", "2")])]);
    node.run_failing(&[]);
    let scope = BindingScope { metadata: [("version".into(), "2".into())].into(), ..namespace() };
    node.bind(scope, Some(check("NEW")));
    node.publish(4, vec![with(4, &[("version", "2")])]);
    assert_eq!(node.run_failing(&[3, 4]).pop(), Some(vec![1, 2, 3]));
    assert!(!node.may_drain(&[1, 2]));
}

#[test]
fn probe_revives_no_retained_instance() {
    let mut node = node(check("HTTP"));
    node.run_failing(&[1]);
    node.step(|naming, now| naming.retain_connection(now, &connection(1)));
    assert_eq!((node.run_failing(&[]), node.state(1)), (vec![vec![2]], Failing));
    node.publish(11, vec![at(1)]);
    assert_eq!(node.run_failing(&[]).pop(), Some(vec![1, 2]));
}

#[test]
fn own_check_omits_and_spares_persistent_instances_on_request() {
    let mut node = TestNode::new(NamingOptions::default());
    node.register_persistent(persistent(1));
    node.register_persistent(persistent(2));
    node.run_failing(&[1]);
    assert_eq!(node.ports(&CLIENT), [1, 2]);
    node.set_check("TCP", &[(crate::model::service::KEY_HIDE_FAILING, "true")]);
    node.run_failing(&[1]);
    assert_eq!(node.ports(&CLIENT), [2]);
    assert_eq!(node.run_failing(&[1, 2]), [vec![2], vec![1, 2]]);
    node.set_check("TCP", &[]);
    assert_eq!(node.run_failing(&[1, 2]).pop(), Some(vec![]));
}

#[test]
fn filter_sees_failing_instances_but_no_held_back_ones() {
    let mut node = node(readiness("HTTP"));
    node.publish(3, vec![at(3)]);
    node.run_failing(&[1, 3]);
    let input = node.published[&web()].filter_input(&CLIENT);
    assert!(input.instances.iter().map(|one| (one.port, one.healthy)).eq([(1, false), (2, true)]));
    let translated = [&[0, 1][..], &[], &[0]].map(|selected| input.to_result_indices(selected));
    assert_eq!(translated, [Some(vec![0]), Some(vec![]), None]);
}

#[test]
fn checked_service_recovers_only_through_a_pass() {
    for check in [check("HTTP"), readiness("HTTP")] {
        let mut node = node(check);
        let mut tracker = ServiceTracker::default();
        let mut history = HealthHistory::default();
        tracker.start(node.now, node.published[&web()].clone(), &mut history);
        let mut service_events = |node: &TestNode| -> Vec<_> {
            let update = ServiceUpdate { snapshot: Some(node.published[&web()].clone()), lost: Vec::new() };
            let events = tracker.observe(node.now, (&web(), &update), |_| None, &mut history);
            let kinds = events.into_iter().map(|event| event.kind);
            let kinds: Vec<_> =
                kinds.filter(|kind| matches!(kind, EventKind::ServiceDown | EventKind::ServiceUp)).collect();
            let state = history.states(node.now, true).of(&node.published[&web()], false);
            assert_eq!(state == ServiceState::Down, kinds != [EventKind::ServiceUp]);
            kinds
        };
        node.run_failing(&[1, 2]);
        assert_eq!(service_events(&node), [EventKind::ServiceDown]);
        node.publish(3, vec![at(3)]);
        assert_eq!(service_events(&node), []);
        node.run_past_startup(&[1, 2, 3]);
        node.publish(4, vec![at(4)]);
        assert_eq!(service_events(&node), []);
        node.run_failing(&[1, 2, 3]);
        assert_eq!(service_events(&node), [EventKind::ServiceUp]);
    }
}
