//! Falling back to the copies of other sites, and what a site serves to the others.

use super::bindings::{check, connection, namespace};
use super::*;
use crate::checks::check_binding::BoundCheck;
use crate::sites::{Evacuation, EvacuationScope, Listing, SILENT_AFTER, Site};
use crate::verdicts::facts::KEY_SINGLE_PRIMARY;

const EAST: [u16; 2] = [101, 102];
const CLIENT: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Nacos };

fn in_cluster(port: u16, cluster: &str) -> Instance {
    Instance { cluster: cluster.into(), ..at(port) }
}

impl TestNode {
    fn copy(&mut self, name: &str, instances: Vec<Instance>, is_silent: bool) {
        let mut listing = Listing::new(false, true);
        listing.insert(web(), instances);
        let mut site = Site::default();
        site.apply(Millis(0), listing).unwrap();
        site.review(if is_silent { SILENT_AFTER } else { Millis(0) });
        for update in SiteUpdate::of(&name.into(), &site, &[web()]) {
            self.step(|naming, _| naming.update_site(update));
        }
        // As if the site were read at every moment.
        self.step(|naming, _| naming.confirm_site(&name.into(), Millis(u64::MAX)));
    }

    fn called(&self, clusters: &str) -> Vec<u16> {
        let found = self.published.get(&web()).map(|list| list.select(&InstanceQuery { clusters, ..CLIENT }));
        found.iter().flat_map(|found| &found.instances).map(|one| one.port).collect()
    }

    fn serving(&self) -> Vec<u16> {
        self.published[&web()].serving().working.iter().map(|one| one.port).collect()
    }

    fn stop(&mut self, port: u16) {
        self.step(|naming, now| naming.deregister(now, &connection(port), &web()));
    }

    fn set_metadata(&mut self, protect_threshold: f32, metadata: Metadata) {
        let selector = Default::default();
        self.propose(Command::UpdateService {
            service: web(),
            ephemeral: true,
            protect_threshold,
            metadata,
            selector,
        });
    }
}

/// Returns a node with copies from `east`, and the instances 1 and 2, which pass `bound`.
fn node_with(bound: Option<BoundCheck>) -> TestNode {
    let mut node = node();
    node.copy("east", EAST.map(at).into(), false);
    bound.into_iter().for_each(|bound| node.bind(namespace(), Some(bound)));
    (1..=2).for_each(|port| node.publish(port, vec![at(port)]));
    node.run_failing(&[]);
    node
}

#[test]
fn callers_fall_back_when_the_last_instance_fails_and_return_when_one_recovers() {
    for allow_empty in [false, true] {
        let mut node = node_with(Some(BoundCheck { allow_empty, ..check("HTTP") }));
        assert_eq!(node.run_failing(&[1]), [vec![1, 2], vec![2]]);
        assert_eq!(node.run_failing(&[1, 2]), [vec![2], EAST.into()]);
        assert_eq!((node.listed(), node.serving()), (vec![(1, false), (2, false)], vec![]));
        assert_eq!(node.published[&web()].fallback_sites(), ["east"]);
        assert_eq!(node.run_failing(&[2]), [EAST.into(), vec![1]]);
    }
}

#[test]
fn own_check_that_hides_nothing_moves_callers_too() {
    let mut node = node_with(None);
    node.set_check("HTTP", &[]);
    node.run_failing(&[]);
    assert_eq!(node.run_failing(&[1, 2]).last().unwrap(), &EAST);
}

#[test]
fn stopped_service_falls_back_also_after_its_cleanup_until_the_copies_go() {
    let mut node = node_with(None);
    node.publish(1, vec![Instance { enabled: false, ..at(1) }]);
    node.stop(2);
    assert_eq!(node.called(""), EAST);
    node.stop(1);
    for _ in 0..300 {
        node.run_to(node.now.0 + 1_000);
        assert_eq!(node.called(""), EAST);
    }
    assert!(!node.published[&web()].exists_here() && !node.naming.service_exists(&web()));
    node.copy("east", Vec::new(), false);
    assert!(node.published.is_empty());
}

#[test]
fn newcomer_takes_the_calls_at_its_first_pass_and_that_is_pushed() {
    for readiness in [false, true] {
        let mut node = node();
        node.bind(namespace(), Some(BoundCheck { readiness, ..check("HTTP") }));
        node.copy("east", EAST.map(at).into(), false);
        node.publish(1, vec![at(1)]);
        node.subscribe("");
        node.run_to(1_500);
        assert_eq!(node.called(""), EAST);
        node.pushes.clear();
        assert_eq!(node.run_probes(10_000, |_| Outcome::Passed), [EAST.into(), vec![1]]);
        assert_eq!(node.pushes.len(), 1);
    }
    let mut unchecked = node();
    unchecked.copy("east", EAST.map(at).into(), false);
    unchecked.publish(1, vec![at(1)]);
    assert_eq!(unchecked.called(""), [1]);
}

#[test]
fn change_of_copies_is_pushed_only_during_a_fallback() {
    let mut node = node_with(None);
    node.subscribe("");
    let pushes_after = |node: &mut TestNode, port| {
        node.run_to(node.now.0 + 2_000);
        node.pushes.clear();
        node.copy("east", vec![at(port)], false);
        node.run_to(node.now.0 + 2_000);
        node.pushes.len()
    };
    assert_eq!(pushes_after(&mut node, 103), 0);
    (1..=2).for_each(|port| node.stop(port));
    assert_eq!(pushes_after(&mut node, 104), 1);
}

#[test]
fn wrong_or_unchecked_check_moves_no_caller() {
    for first in [None, Some(check("HTTP"))] {
        let mut node = node_with(first.clone());
        node.bind(namespace(), Some(check("TCP")));
        assert_eq!(node.run_failing(&[1, 2]), [[1, 2]]);
        node.bind(namespace(), first);
        assert_eq!(node.run_failing(&[]), [[1, 2]]);
        assert_eq!(node.run_probes(90_000, |_| Outcome::Inconclusive), [[1, 2]]);
    }
}

#[test]
fn retained_instance_keeps_its_callers() {
    let mut node = node_with(Some(check("HTTP")));
    (1..=2).for_each(|port| node.step(|naming, now| naming.retain_connection(now, &connection(port))));
    node.run_to(node.now.0 + 2_000);
    assert_eq!((node.called(""), node.serving()), (vec![1, 2], vec![1, 2]));
}

#[test]
fn silent_site_replaces_nothing_and_serves_only_where_nothing_is_in_service() {
    let mut node = node_with(Some(check("HTTP")));
    node.copy("east", EAST.map(at).into(), true);
    assert_eq!(node.run_failing(&[1, 2]).last().unwrap(), &[1, 2]);
    (1..=2).for_each(|port| node.stop(port));
    assert_eq!(node.called(""), EAST);
    node.copy("west", vec![at(201)], false);
    assert_eq!(node.called(""), [201]);
    node.copy("east", EAST.map(at).into(), false);
    assert_eq!(node.called(""), [101, 102, 201]);
}

#[test]
fn query_falls_back_within_its_service_clusters_and_an_own_address_hides_a_copy() {
    let mut node = node();
    node.copy("east", vec![in_cluster(101, "a"), in_cluster(102, "b"), in_cluster(2, "b")], false);
    node.publish(1, vec![in_cluster(1, "a")]);
    node.publish(2, vec![Instance { enabled: false, ..in_cluster(2, "c") }]);
    let lists = ["", "a", "b", "c", "a,b"].map(|clusters| node.called(clusters));
    assert_eq!(lists, [vec![1], vec![1], vec![102], vec![], vec![1]]);
    let input = node.published[&web()].filter_input(&InstanceQuery { clusters: "b", ..CLIENT });
    assert_eq!(input.instances.iter().map(|one| one.port).collect::<Vec<_>>(), [102]);
}

#[test]
fn service_cluster_that_fails_later_needs_a_later_listing() {
    let mut node = node();
    node.copy("east", vec![in_cluster(101, "a"), in_cluster(102, "b")], false);
    node.copy("south", vec![in_cluster(201, "a")], false);
    let read =
        |node: &mut TestNode, site: &str| node.step(|naming, now| naming.confirm_site(&site.into(), now));
    ["east", "south"].into_iter().for_each(|site| read(&mut node, site));
    node.bind(namespace(), Some(check("HTTP")));
    node.publish(1, vec![in_cluster(1, "a")]);
    node.publish(2, vec![in_cluster(2, "b")]);
    node.run_failing(&[]);
    node.run_failing(&[1]);
    read(&mut node, "east");
    node.run_failing(&[1, 2]);
    let lists = |node: &TestNode| ["a", "b", "a,b", ""].map(|clusters| node.called(clusters));
    assert_eq!(lists(&node), [vec![101], vec![2], vec![1, 2], vec![1, 2]]);
    read(&mut node, "south");
    assert_eq!(lists(&node), [vec![101, 201], vec![2], vec![201], vec![201]]);
}

#[test]
fn evacuation_names_what_has_nowhere_to_go_or_fewer_instances_there() {
    use crate::naming::ServicePart::{Cluster, Whole};
    let mut node = node();
    for (port, cluster) in [(1, "a"), (2, "a"), (3, "b")] {
        node.publish(port, vec![in_cluster(port, cluster)]);
    }
    for (there, expected) in [
        ("", vec![(Whole, 3, 0)]),
        ("aa", vec![(Whole, 3, 2), (Cluster("b"), 1, 0)]),
        ("abb", vec![(Cluster("a"), 2, 1)]),
        ("aab", vec![]),
    ] {
        let copies = (101..).zip(there.chars()).map(|(port, cluster)| in_cluster(port, &cluster.to_string()));
        node.copy("east", copies.collect(), false);
        let outlook =
            node.published[&web()].evacuation_outlook(crate::naming::CallDirection::Away, None).unwrap();
        let found = outlook.shortfalls.iter().map(|one| (one.part, one.instances, one.copies));
        assert_eq!(Vec::from_iter(found), expected, "{there}");
    }
}

#[test]
fn restart_holds_back_the_empty_list_of_a_cluster_without_copies() {
    for (clusters, pushes) in [("", 1), ("other", 0)] {
        let mut node = node();
        node.copy("east", EAST.map(at).into(), true);
        node.subscribe(clusters);
        node.run_to(5_000);
        assert_eq!(node.pushes.len(), pushes, "{clusters}");
    }
}

#[test]
fn persistent_service_and_one_with_roles_neither_serve_nor_get_copies() {
    let mut with_primary = node_with(None);
    with_primary.set_metadata(0.0, [(KEY_SINGLE_PRIMARY, "true")].into_iter().collect());
    assert_eq!(with_primary.serving(), [0; 0]);
    (1..=2).for_each(|port| with_primary.stop(port));
    assert_eq!(with_primary.called(""), [0; 0]);

    let mut node = node();
    node.copy("east", EAST.map(at).into(), false);
    node.register_persistent(persistent(1));
    assert!(node.serving().is_empty() && !node.published[&web()].has_site_instances());
}

#[test]
fn site_serves_only_its_own_working_instances_above_the_threshold() {
    let mut node = node_with(Some(BoundCheck { readiness: true, ..check("HTTP") }));
    node.publish(3, vec![at(3)]);
    node.publish(4, vec![Instance { weight: 0.0, ..at(4) }]);
    node.run_failing(&[1, 3]);
    assert_eq!(node.serving(), [2]);
    node.set_metadata(0.5, Metadata::new());
    assert_eq!((node.serving(), node.called("")), (vec![2], vec![2, 4]));
    node.set_metadata(0.7, Metadata::new());
    assert_eq!((node.serving(), node.called("")), (vec![], EAST.into()));
    let last_resort = node.published[&web()].serving().last_resort;
    assert_eq!(Vec::from_iter(last_resort.iter().map(|one| one.port)), [1, 2]);
}

#[test]
fn copies_from_nacos_keep_callers_and_are_not_served() {
    let mut node = node();
    node.copy("east", EAST.map(at).into(), false);
    let lifetime = ImportLifetime { ttl: Millis(120_000), grace: Millis(7_000), two_way: true };
    for seeds in [vec![at(1), at(2)], vec![at(1)]] {
        node.step(|naming, now| naming.import_instances(now, &web(), seeds, None, lifetime)).unwrap();
        assert_eq!((node.called(""), node.serving()), (vec![1, 2], vec![]));
    }
    let registered = node.naming.view().registrations(node.now, None).unwrap().services;
    assert!(registered.iter().all(|service| service.instances.is_empty()));
}

#[test]
fn delta_is_offered_only_if_it_can_name_every_change() {
    let mut node = node();
    node.publish(1, vec![at(1)]);
    let cursor = |node: &TestNode, known| node.naming.listing_cursor(node.now, known).unwrap();
    let ListingCursor { run, revision, .. } = cursor(&node, None);
    node.stop(1);
    assert_eq!(cursor(&node, Some((run, revision))).after, Some(revision));
    assert_eq!(cursor(&node, Some((run + 1, revision))).after, None);
    let emptied = cursor(&node, None).revision;
    node.step(|naming, _| naming.delete_service(&web())).unwrap();
    assert_eq!([revision, emptied].map(|at| cursor(&node, Some((run, at))).after), [None, Some(emptied)]);
}

#[test]
fn copies_replace_a_drained_instance_only_during_an_evacuation() {
    let mut node = node_with(Some(check("HTTP")));
    let replacements = |node: &TestNode| {
        let list = &node.published[&web()];
        list.replacements(|_| true).count_for(list.instances.iter().next().unwrap())
    };
    assert_eq!(replacements(&node), 0);
    let scope = EvacuationScope { namespace: "*".into(), group: "*".into(), services: vec!["*".into()] };
    node.propose(Command::Evacuate(Box::new(Evacuation { scope, since: Millis(1), user: None })));
    assert_eq!(replacements(&node), EAST.len());
}
