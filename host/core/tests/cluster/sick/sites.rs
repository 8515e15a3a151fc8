//! Two sites that read each other, while instances, members or the link between them fail.
//!
//! Both have one service. The ports below [`EAST`] are in the west.

use super::{Cluster, IP, STEP, Sickness, connection, id_of, service_of};
use muster_core::checks::check_binding::{BindingScope, BoundCheck};
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::naming::{InstanceList, Naming, NamingOptions, SiteUpdate};
use muster_core::persist::{Command, RowChange};
use muster_core::sites::{Evacuation, EvacuationScope, Listing, Site, SiteService};
use muster_core::{Instance, Millis, ServiceKey};
use std::ops::Range;

const EAST: u16 = 50;
const POLL_INTERVAL: Millis = Millis::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    Up,
    Cut,
    RefusesKey,
}

/// The task with which one member reads the other site.
#[derive(Default)]
struct Reader {
    site: Site,
    cursor: Option<(u64, u64)>,
    due_at: Millis,
}

impl Reader {
    fn run(&mut self, (own, node): (&mut Cluster, usize), other: &Cluster, link: Link) {
        let now = own.network.now;
        let changed = self.site.review(now);
        self.pass_on(own, node, &changed);
        if !std::mem::take(&mut own.wants_read[node]) && now < self.due_at {
            return;
        }
        self.due_at = now + POLL_INTERVAL;
        match link {
            Link::Up => {
                let listing = self.request(other);
                let changed = self.site.apply(now, listing).unwrap();
                self.pass_on(own, node, &changed);
                own.network.step(node, |naming, _| naming.confirm_site(&"other".into(), now));
            }
            Link::RefusesKey if self.site.note_refusal(now) => {
                own.network.step(node, |naming, _| naming.confirm_site(&"other".into(), now));
            }
            Link::RefusesKey | Link::Cut => {}
        }
    }

    fn request(&mut self, other: &Cluster) -> Listing {
        let member = 1;
        let cursor = other.network.nodes[member].listing_cursor(other.network.now, self.cursor).unwrap();
        self.cursor = Some((cursor.run, cursor.revision));
        let mut listing = Listing::new(cursor.after.is_some(), cursor.is_complete);
        let snapshots = other.lists[member].values().filter(|list| cursor.needs(list)).cloned().collect();
        for (service, entry) in cursor.entries(snapshots) {
            // Neither health nor check records travel.
            let sent =
                |list: &InstanceList| list.iter().map(|one| Instance::new(&one.ip, one.port)).collect();
            let SiteService { working, last_resort, .. } =
                SiteService::new(sent(&entry.working), sent(&entry.last_resort));
            listing.insert_entry(service, SiteService { working, last_resort, ..entry });
        }
        listing
    }

    fn pass_on(&self, own: &mut Cluster, node: usize, changed: &[ServiceKey]) {
        for update in SiteUpdate::of(&"other".into(), &self.site, changed) {
            own.network.step(node, |naming, _| naming.update_site(update));
        }
    }
}

struct Sites {
    west: Cluster,
    east: Cluster,
    /// Those of the west, and those of the east.
    readers: [[Reader; 3]; 2],
    link: Link,
}

fn east(count: u16) -> Vec<u16> {
    (EAST..EAST + count).collect()
}

fn bind(cluster: &mut Cluster, kind: &str, protect_threshold: Option<f32>) {
    let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
    let settings = ClusterSettings { checker, ..ClusterSettings::default() };
    let check = BoundCheck { settings, readiness: true, protect_threshold, ..BoundCheck::default() };
    cluster.administer(Command::BindCheck {
        scope: Box::new(BindingScope::of_namespace(service_of(0).namespace())),
        check: Some(Box::new(check)),
        evict: None,
    });
}

fn fail(cluster: &mut Cluster, ports: Range<u16>) {
    cluster.sick.extend(ports.map(|port| (port, Sickness::Errors)));
}

fn restart(cluster: &mut Cluster, nodes: Range<usize>) {
    let rows = cluster.rows.0.iter();
    let rows: Vec<_> =
        rows.map(|(key, row)| RowChange { key: key.clone(), row: Some(row.clone()) }).collect();
    for node in nodes.clone() {
        let options = NamingOptions { started: cluster.network.now, seed: 7, ..NamingOptions::default() };
        cluster.network.nodes[node] = Naming::new(options);
        cluster.network.nodes[node].join(crate::scripted::id(node));
        cluster.lists[node].clear();
        cluster.network.set_view(node, |_| true);
        cluster.apply(node, &rows);
    }
    nodes.clone().for_each(|node| cluster.network.step(node, Naming::load));
    nodes.for_each(|node| cluster.network.step(node, Naming::finish_restore));
}

impl Sites {
    /// Returns sites with these numbers of working instances, and this protection threshold.
    fn with(in_west: u16, in_east: u16, protect_threshold: Option<f32>) -> Self {
        let [west, east] = [(0..in_west).collect(), east(in_east)].map(|ports| Cluster::with(ports, 50));
        let mut sites = Self { west, east, readers: Default::default(), link: Link::Up };
        bind(&mut sites.west, "HTTP", protect_threshold);
        bind(&mut sites.east, "HTTP", protect_threshold);
        sites.run(10);
        sites
    }

    fn step(&mut self) {
        let Self { west, east, readers, link } = self;
        west.step();
        east.step();
        let [in_west, in_east] = readers;
        for (node, (western, eastern)) in in_west.iter_mut().zip(in_east).enumerate() {
            western.run((west, node), east, *link);
            eastern.run((east, node), west, *link);
        }
    }

    /// Returns the successive lists of a caller at the first member in the west.
    fn run(&mut self, seconds: u64) -> Vec<Vec<u16>> {
        let mut lists = vec![self.west.called(0, 0)];
        for _ in 0..seconds * 1_000 / STEP.0 {
            self.step();
            lists.push(self.west.called(0, 0));
            lists.dedup();
        }
        lists
    }

    /// Returns the list that all callers in the west have after some time.
    fn settled(&mut self) -> Vec<u16> {
        self.run(30);
        let [first, second, third] = [0, 1, 2].map(|node| self.west.called(node, 0));
        assert_eq!([&second, &third], [&first; 2]);
        first
    }
}

#[test]
fn callers_move_within_a_fraction_of_a_second_after_the_last_failure() {
    for delay in [0, 7, 14] {
        let mut sites = Sites::with(2, 2, None);
        sites.readers[0][0].due_at = sites.west.network.now + Millis(STEP.0 * delay);
        fail(&mut sites.west, 0..2);
        while sites.west.lists[0][&service_of(0)].instances.iter().any(|one| one.healthy) {
            sites.step();
        }
        sites.step();
        assert_eq!(sites.west.called(0, 0), east(2));
    }
}

#[test]
fn a_site_that_was_not_read_since_the_failure_gets_no_calls() {
    let mut sites = Sites::with(2, 2, None);
    sites.link = Link::Cut;
    fail(&mut sites.west, 0..2);
    let lists = sites.run(70);
    assert!(lists.concat().iter().all(|port| *port < EAST), "{lists:?}");
    sites.link = Link::Up;
    assert_eq!(sites.run(2), [vec![0, 1], east(2)]);
}

#[test]
fn callers_stay_away_until_the_own_instances_are_above_their_threshold() {
    let mut sites = Sites::with(7, 2, Some(0.3));
    fail(&mut sites.west, 0..7);
    assert_eq!(sites.settled(), east(2));
    for recovered in 0..2 {
        sites.west.sick.remove(&recovered);
        assert_eq!(sites.run(30), [east(2)]);
    }
    // A further failure is part of the same outage, and needs no listing.
    sites.link = Link::Cut;
    fail(&mut sites.west, 1..2);
    assert_eq!(sites.run(30), [east(2)]);
    sites.link = Link::Up;
    sites.west.sick.retain(|port, _| *port > 2);
    assert_eq!(sites.run(30), [east(2), vec![0, 1, 2]]);
}

#[test]
fn threshold_moves_no_caller_to_fewer_copies_or_to_a_site_that_was_not_read() {
    for (copies, link) in [(1, Link::Up), (2, Link::Cut)] {
        let mut sites = Sites::with(7, copies, Some(0.3));
        sites.link = link;
        fail(&mut sites.west, 2..7);
        assert_eq!(sites.settled(), Vec::from_iter(0..7), "{link:?}");
        // The listings from before the survivors failed do not count.
        sites.link = Link::Cut;
        fail(&mut sites.west, 0..2);
        assert_eq!(sites.run(30), [Vec::from_iter(0..7)], "{link:?}");
    }
}

#[test]
fn a_fallback_outlasts_a_refused_key_by_an_hour_and_a_cut_by_a_minute() {
    for (link, seconds) in [(Link::Cut, 60), (Link::RefusesKey, 3_600)] {
        let mut sites = Sites::with(1, 2, None);
        fail(&mut sites.west, 0..1);
        assert_eq!(sites.settled(), east(2));
        sites.link = link;
        assert_eq!(sites.run(seconds - 2), [east(2)], "{link:?}");
        assert_eq!(sites.run(4), [east(2), vec![0]], "{link:?}");
    }
}

#[test]
fn a_refused_key_begins_no_fallback_and_a_cut_after_it_ends_one() {
    let mut sites = Sites::with(1, 2, None);
    sites.link = Link::RefusesKey;
    fail(&mut sites.west, 0..1);
    assert_eq!(sites.run(90), [[0]]);
    sites.link = Link::Up;
    assert_eq!(sites.settled(), east(2));
    sites.link = Link::RefusesKey;
    sites.run(90);
    sites.link = Link::Cut;
    assert_eq!(sites.settled(), east(2));
    assert_eq!(sites.run(32), [east(2), vec![0]]);
}

#[test]
fn a_member_that_restarts_during_a_fallback_takes_the_saved_copies_if_its_key_is_refused() {
    for (link, expected) in [(Link::RefusesKey, east(2)), (Link::Cut, vec![1])] {
        let mut sites = Sites::with(0, 2, None);
        sites.west.start(1, 0, 1);
        assert_eq!(sites.settled(), [1]);
        fail(&mut sites.west, 1..2);
        assert_eq!(sites.settled(), east(2));
        sites.link = link;
        sites.run(90);
        restart(&mut sites.west, 0..1);
        let reader = &mut sites.readers[0][0];
        let saved = std::mem::take(reader).site;
        let changed = reader.site.restore(saved.confirmed_at().unwrap(), saved.listing()).unwrap();
        reader.pass_on(&mut sites.west, 0, &changed);
        sites.west.run(1);
        assert_eq!(sites.settled(), expected, "{link:?}");
    }
}

#[test]
fn instances_that_the_other_site_spares_serve_only_where_nothing_else_is_in_service() {
    for (threshold, failing) in [(None, 4), (Some(0.3), 3)] {
        let mut sites = Sites::with(0, 4, threshold);
        fail(&mut sites.east, EAST..EAST + failing);
        let lists = sites.run(30);
        assert!(!lists.contains(&Vec::new()) && lists.ends_with(&[east(4)]), "{lists:?}");
        sites.west.start(0, 0, 0);
        assert_eq!(sites.settled(), [0]);
        fail(&mut sites.west, 0..1);
        assert_eq!(sites.run(30), [[0]]);
    }
}

#[test]
fn a_site_in_its_restart_hold_withdraws_what_fails_is_disabled_or_has_left() {
    let mut sites = Sites::with(0, 6, None);
    let restarted = &mut sites.east;
    restart(restarted, 0..3);
    restarted.run(1);
    // The last two have yet to return.
    (EAST..EAST + 4).for_each(|port| restarted.start(port, 0, usize::from(port) % 3));
    assert_eq!(sites.run(5), [east(6)]);

    fail(&mut sites.east, EAST..EAST + 1);
    let metadata_id = id_of(EAST + 1);
    sites.east.administer(Command::Drain { service: service_of(0), metadata_id, at: Millis(1) });
    sites.east.stop(EAST + 2);
    sites.east.network.step(1, |naming, now| {
        naming.deregister_at(now, &connection(EAST + 4, 1), &service_of(0), Some((IP, EAST + 4)));
    });
    assert_eq!(sites.settled(), [EAST + 3, EAST + 5]);
    assert!(!sites.east.network.nodes[1].listing_cursor(sites.east.network.now, None).unwrap().is_complete);
}

#[test]
fn a_member_without_a_quorum_falls_back_on_its_own_verdicts() {
    for sickness in [Sickness::Errors, Sickness::Silence] {
        for (link, expected) in [(Link::Up, east(2)), (Link::Cut, vec![0, 1, 2])] {
            let mut sites = Sites::with(3, 2, None);
            sites.west.isolate(Some(0));
            sites.link = link;
            sites.west.sick.extend((0..3).map(|port| (port, sickness)));
            assert_eq!(sites.run(30).last(), Some(&expected), "{sickness:?} {link:?}");
            sites.west.isolate(None);
            assert_eq!(sites.run(20), [expected], "{sickness:?} {link:?}");
        }
    }
}

#[test]
fn an_instance_that_was_broken_before_its_check_keeps_no_callers_but_a_canary_moves_none() {
    for (broken, total, is_moved) in [(1, 3, true), (1, 2, true), (2, 3, false)] {
        let mut sites = Sites::with(0, 2, None);
        bind(&mut sites.west, "NONE", None);
        sites.run(1);
        (0..total).for_each(|port| sites.west.start(port, 0, usize::from(port)));
        fail(&mut sites.west, 0..broken);
        assert_eq!(sites.settled(), Vec::from_iter(0..total));
        bind(&mut sites.west, "TCP", None);
        assert_eq!(sites.settled(), Vec::from_iter(broken..total));
        fail(&mut sites.west, broken..total);
        assert_eq!(sites.settled(), if is_moved { east(2) } else { vec![0, 1, 2] });
        (broken..total).for_each(|port| sites.west.stop(port));
        assert_eq!(sites.settled(), if is_moved { east(2) } else { vec![0, 1] });
    }
}

#[test]
fn changing_the_check_in_an_outage_returns_no_caller_until_an_instance_passes() {
    let mut sites = Sites::with(2, 2, None);
    fail(&mut sites.west, 0..2);
    assert_eq!(sites.settled(), east(2));
    for kind in ["TCP", "GRPC", "REDIS"] {
        bind(&mut sites.west, kind, None);
        assert_eq!(sites.run(30), [east(2)], "{kind}");
    }
    sites.west.sick.clear();
    assert_eq!(sites.settled(), [0, 1]);
    // The outage is forgotten, so a wrong check moves no caller.
    bind(&mut sites.west, "MYSQL", None);
    fail(&mut sites.west, 0..2);
    assert_eq!(sites.settled(), [0, 1]);
}

fn set_evacuated(cluster: &mut Cluster, is_evacuated: bool) {
    let namespace = service_of(0).namespace().to_owned();
    let scope = EvacuationScope { namespace, group: "*".into(), services: vec!["s*".into()] };
    cluster.administer(if is_evacuated {
        Command::Evacuate(Box::new(Evacuation { scope, since: Millis(1), user: None }))
    } else {
        Command::EndEvacuation(Box::new(scope))
    });
}

#[test]
fn an_evacuation_moves_callers_from_old_and_new_instances_until_it_ends() {
    let mut sites = Sites::with(2, 2, None);
    let replacements = |sites: &Sites| {
        let list = &sites.west.lists[0][&service_of(0)];
        list.replacements(|_| true).count_for(list.instances.iter().next().unwrap())
    };
    assert_eq!(replacements(&sites), 0);
    set_evacuated(&mut sites.west, true);
    assert_eq!(sites.run(1), [vec![0, 1], east(2)]);
    assert_eq!(replacements(&sites), 2);
    (0..2).for_each(|port| sites.west.stop(port));
    assert_eq!(sites.run(5), [east(2)]);
    (1..3).for_each(|port| sites.west.start(port, 1, 0));
    assert_eq!(sites.run(30), [east(2)]);
    set_evacuated(&mut sites.west, false);
    assert_eq!(sites.run(1), [east(2), vec![1, 2]]);
}

#[test]
fn an_evacuation_needs_working_copies_of_the_last_ten_seconds() {
    let mut sites = Sites::with(2, 2, None);
    set_evacuated(&mut sites.west, true);
    sites.run(1);
    for link in [Link::Cut, Link::RefusesKey] {
        sites.link = link;
        assert_eq!((sites.run(8), sites.run(3)), (vec![east(2)], vec![east(2), vec![0, 1]]));
        sites.link = Link::Up;
        assert_eq!(sites.run(2), [vec![0, 1], east(2)]);
    }
    fail(&mut sites.east, EAST..EAST + 2);
    assert_eq!(sites.settled(), [0, 1]);
    // The evacuated instances serve a site that has no working one.
    assert_eq!(sites.east.called(0, 0), [0, 1]);
}

#[test]
fn an_evacuation_returns_no_caller_to_failing_instances_while_the_other_site_is_silent() {
    for is_cut_first in [false, true] {
        let mut sites = Sites::with(2, 2, None);
        set_evacuated(&mut sites.west, true);
        if is_cut_first {
            sites.link = Link::Cut;
            assert_eq!(sites.settled(), [0, 1]);
        }
        fail(&mut sites.west, 0..2);
        assert_eq!(sites.settled(), east(2));
        sites.link = Link::Cut;
        assert_eq!(sites.run(120), [east(2)]);
        sites.west.sick.remove(&0);
        assert_eq!(sites.settled(), [0]);
        fail(&mut sites.west, 0..1);
        assert_eq!(sites.settled(), east(2));
        set_evacuated(&mut sites.west, false);
        assert_eq!(sites.run(1), [east(2), vec![0, 1]]);
    }
}

#[test]
fn an_evacuation_moves_no_caller_from_failing_instances_to_failing_copies() {
    let mut sites = Sites::with(2, 2, None);
    set_evacuated(&mut sites.west, true);
    fail(&mut sites.west, 0..2);
    fail(&mut sites.east, EAST..EAST + 2);
    assert_eq!(sites.settled(), [0, 1]);
}

#[test]
fn two_sites_that_evacuate_at_once_keep_their_own_calls() {
    let mut sites = Sites::with(2, 2, None);
    set_evacuated(&mut sites.west, true);
    set_evacuated(&mut sites.east, true);
    assert!(!sites.run(3).contains(&Vec::new()));
    assert_eq!((sites.run(30), sites.east.called(0, 0)), (vec![vec![0, 1]], east(2)));
}
