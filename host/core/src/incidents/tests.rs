//! Nights that are generated from a seed, and recorded by the real histories.

use super::*;
use crate::access::ResourceRef;
use crate::access::audit::{AuditEntry, health_transition};
use crate::checks::check_binding::BindingScope;
use crate::cluster::owner::mix;
use crate::events::{HealthHistory, LOSS_LIFETIME, Reason, ServiceTracker, ServiceUpdate};
use crate::model::instance::Cause;
use crate::naming::ServiceSnapshot;
use crate::verdicts::check_state::{Coverage, Newcomer};
use crate::verdicts::facts::KEY_REJECTED_ROLE;
use crate::{Instance, Metadata, Millis, ServiceKey};
use std::collections::BTreeMap;
use std::sync::Arc;

const SEEDS: u64 = 25;
const SERVICES: usize = 60;
const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];
const HOSTS_PER_ZONE: u64 = 8;

/// Instances are identified by their port.
enum Step {
    Put(Instance),
    Fail(u16),
    Lose(u16),
    Deregister(u16),
}

#[derive(Default)]
struct Night {
    random: u64,
    now: Millis,
    last_port: u16,
    services: Vec<BTreeMap<u16, Instance>>,
    plan: BTreeMap<Millis, Vec<(usize, Step)>>,
    tracker: ServiceTracker,
    history: HealthHistory,
}

fn key(service: usize) -> ServiceKey {
    ServiceKey::new(if service < 50 { "prod" } else { "sales" }, "", &format!("service-{service}"))
}

fn version(name: &str) -> Metadata {
    [("version", name), ("framework", "spring")].into_iter().collect()
}

fn nights() -> impl Iterator<Item = Night> {
    (0..SEEDS).inspect(|seed| println!("seed {seed}")).map(Night::new)
}

impl Night {
    /// Service 0 has 12 instances, and the others 3 to 6, spread over the zones.
    fn new(seed: u64) -> Self {
        let mut night = Self { random: seed << 32, now: Millis::from_secs(1_000_000), ..Self::default() };
        for service in 0..SERVICES {
            let size = if service == 0 { 12 } else { 3 + night.below(4) as usize };
            let instances = (0..size).map(|index| night.instance(ZONES[(service + index) % 3], "1"));
            let instances = instances.map(|instance| (instance.port, instance)).collect();
            night.services.push(instances);
        }
        night.restart();
        night.run(900);
        night
    }

    fn empty() -> Self {
        let services = vec![BTreeMap::new(); SERVICES];
        let mut night = Self { services, now: Millis::from_secs(1_000_000), ..Self::default() };
        night.restart();
        night
    }

    /// Adds an instance of each of the `services` on each of the `hosts`, and returns services and ports.
    fn add(&mut self, services: &[usize], hosts: &[&str], zone: &str, release: &str) -> Vec<(usize, u16)> {
        let mut added = Vec::new();
        for &service in services {
            for &host in hosts {
                let new = Instance { ip: host.into(), ..self.instance(zone, release) };
                added.push((service, new.port));
                self.apply(service, Step::Put(new));
            }
        }
        added
    }

    fn apply_all(&mut self, instances: &[(usize, u16)], step: fn(u16) -> Step) {
        for &(service, port) in instances {
            self.apply(service, step(port));
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.random += 1;
        mix(self.random) % limit
    }

    fn instance(&mut self, zone: &str, release: &str) -> Instance {
        self.last_port += 1;
        let host = format!("{zone}-{}", self.below(HOSTS_PER_ZONE));
        Instance { cluster: zone.into(), metadata: version(release), ..Instance::new(&host, self.last_port) }
    }

    fn snapshot(&self, service: usize) -> Arc<ServiceSnapshot> {
        let mut instances: Vec<crate::Listed> =
            self.services[service].values().cloned().map(Into::into).collect();
        instances.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
        Arc::new(ServiceSnapshot { instances: instances.into(), ..ServiceSnapshot::empty(key(service), 1) })
    }

    fn instances(&self, service: usize) -> Vec<Instance> {
        self.services[service].values().cloned().collect()
    }

    fn restart(&mut self) {
        self.tracker = ServiceTracker::default();
        self.history = HealthHistory::default();
        self.history.observe_members(self.now, &BTreeMap::new());
        for service in 0..SERVICES {
            self.tracker.start(self.now, self.snapshot(service), &mut self.history);
        }
    }

    fn after(&mut self, seconds: u64, service: usize, step: Step) {
        self.plan.entry(self.now + Millis::from_secs(seconds)).or_default().push((service, step));
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            for (service, step) in self.plan.remove(&self.now).unwrap_or_default() {
                self.apply(service, step);
            }
            self.now = self.now + Millis::from_secs(1);
            self.history.expire(self.now);
        }
    }

    fn apply(&mut self, service: usize, step: Step) {
        let instances = &mut self.services[service];
        let mut lost = Vec::new();
        match step {
            Step::Put(instance) => drop(instances.insert(instance.port, instance)),
            Step::Fail(port) => instances.get_mut(&port).unwrap().healthy = false,
            Step::Lose(port) => lost.push((Arc::new(instances.remove(&port).unwrap()), Cause::Connection)),
            Step::Deregister(port) => drop(instances.remove(&port)),
        }
        let update = ServiceUpdate { snapshot: Some(self.snapshot(service)), lost };
        let reason = |_: &Instance| Some(Reason::new("tcp.timed-out", "no response"));
        self.tracker.observe(self.now, (&key(service), &update), reason, &mut self.history);
    }

    /// Stops the selected instances within 40 s, and returns their number. Every other service is checked.
    fn stop(&mut self, is_hit: impl Fn(usize, &Instance) -> bool) -> usize {
        let mut count = 0;
        for service in 0..SERVICES {
            for Instance { port, .. } in
                self.instances(service).into_iter().filter(|one| is_hit(service, one))
            {
                let delay = self.below(40);
                self.after(
                    delay,
                    service,
                    if service % 2 == 0 { Step::Fail(port) } else { Step::Lose(port) },
                );
                count += 1;
            }
        }
        count
    }

    fn stop_half_a_zone(&mut self) -> usize {
        self.stop(|_, instance| ("zone-b-0".."zone-b-4").contains(&instance.ip.as_str()))
    }

    /// Adds four instances to service 0, each of which soon fails.
    fn release_bad_version(&mut self, pace: u64) {
        for (index, zone) in (0..).zip(["zone-a", "zone-c", "zone-a", "zone-c"]) {
            let new = self.instance(zone, "2");
            self.after(index * pace + 5, 0, Step::Fail(new.port));
            self.after(index * pace, 0, Step::Put(new));
        }
    }

    /// Replaces the instances of a service one by one, in one of the ways in which platforms do.
    fn deploy(&mut self, mut at: u64, service: usize) {
        let [surges, deregisters, drains, warms_up, keeps_address] = [(); 5].map(|()| self.below(2) == 0);
        for old in self.instances(service) {
            let mut new = self.instance(&old.cluster, "2");
            if keeps_address && !surges {
                new = Instance { metadata: new.metadata, ..old.clone() };
            }
            let pause = 30 + self.below(60);
            let (arrival, exit) = if surges { (at, at + pause) } else { (at + pause, at) };
            if drains {
                self.after(exit, service, Step::Put(Instance { enabled: false, ..old.clone() }));
            }
            self.after(
                exit + 5,
                service,
                if deregisters { Step::Deregister(old.port) } else { Step::Lose(old.port) },
            );
            if warms_up {
                let check = new.check.with(|check| {
                    check.newcomer = Some(Newcomer {
                        revision: "a".into(),
                        readiness: false,
                        has_failed: false,
                        reason: None,
                    });
                    check.local.coverage = Some(Coverage {
                        hides_failures: true,
                        revision: "a".into(),
                        readiness: crate::verdicts::readiness::Readiness::Off,
                        single_primary: false,
                        protect_threshold: 0.0,
                    });
                });
                self.after(arrival, service, Step::Put(Instance { check, ..new.clone() }));
                self.after(arrival + 3, service, Step::Fail(new.port));
            }
            self.after(arrival + 20, service, Step::Put(new));
            at += pause + 25;
        }
    }

    fn situation(&self) -> Situation {
        let snapshots = (0..SERVICES).map(|service| self.snapshot(service));
        let mut situation = Situation::observe(self.now, snapshots, || &self.history);
        situation.decide_states(&self.history.states(self.now, true), |_| false);
        situation
    }

    fn incidents(&self) -> Vec<Incident> {
        incidents(&self.situation())
    }

    fn headlines(&self) -> Vec<String> {
        let headline = |Incident { instances, common, .. }| {
            let metadata = common.metadata.iter().map(|(key, value)| format!("{key}={value}"));
            let words = [instances.to_string()].into_iter().chain(common.hosts).chain(common.cluster);
            words.chain(metadata).collect::<Vec<_>>().join(" ")
        };
        self.incidents().into_iter().map(headline).collect()
    }
}

fn incidents(situation: &Situation) -> Vec<Incident> {
    group(situation, |_| true).incidents.into_iter().map(|(incident, _)| incident).collect()
}

fn half_a_zone(count: usize) -> String {
    format!("{count} zone-b-0 zone-b-1 zone-b-2 zone-b-3 zone-b")
}

#[test]
fn half_a_zone_is_one_incident_whose_losses_end_after_an_hour() {
    for mut night in nights() {
        let count = night.stop_half_a_zone();
        let start = *night.plan.keys().next().unwrap();
        night.run(45);
        assert_eq!(night.headlines(), [half_a_zone(count)]);
        let incident = night.incidents().remove(0);
        assert_eq!((incident.since, incident.since_exact, incident.at_least), (start, true, false));
        let causes: BTreeMap<_, _> =
            incident.causes.iter().map(|one| (&*one.message, one.instances)).collect();
        assert_eq!(causes, [("no response", count - incident.lost), ("", incident.lost)].into());
        night.run(LOSS_LIFETIME.0 / 1_000 + 10);
        assert_eq!(night.situation().outages().count(), count - incident.lost);
    }
}

#[test]
fn host_is_named() {
    for mut night in nights() {
        let count = night.stop(|_, instance| instance.ip == "zone-c-5");
        night.run(45);
        let found: Vec<_> =
            night.incidents().into_iter().map(|one| (one.instances, one.common.hosts)).collect();
        assert_eq!(found, [(count, vec!["zone-c-5".to_owned()])]);
    }
}

#[test]
fn bad_version_is_named_at_any_pace() {
    for mut night in nights() {
        let pace = night.below(200);
        night.release_bad_version(pace);
        night.run(pace * 3 + 130);
        assert_eq!(night.headlines(), ["4 version=2"]);
    }
}

#[test]
fn two_faults_at_once_are_two_incidents() {
    for mut night in nights() {
        let count = night.stop_half_a_zone();
        night.release_bad_version(5);
        night.run(45);
        assert_eq!(night.headlines(), [half_a_zone(count), "4 version=2".into()]);
    }
}

#[test]
fn shared_configuration_claims_no_trait_and_follows_its_publish() {
    for mut night in nights() {
        let start = night.now;
        let salt = night.below(1 << 32);
        let share = 6 + night.below(5);
        let count = night.stop(|service, one| service < 30 && mix(salt + u64::from(one.port)) % 10 < share);
        night.run(160);
        assert_eq!(night.headlines(), [count.to_string()]);

        let change = |seconds: i64, kind, namespace: &str, name: &str| PrecedingChange {
            at: start.shifted(seconds * 1_000),
            kind,
            namespace_id: namespace.into(),
            group_name: "G".into(),
            name: name.into(),
            host: None,
            author: None,
        };
        let changes = vec![
            change(-5, ChangeKind::ConfigPublished, "prod", "shared-db.yaml"),
            change(-90, ChangeKind::BindingChanged, "", "namespace=prod service=service-* match:a=b"),
            change(-9, ChangeKind::ConfigPublished, "prod", "shared-db.yaml"),
            change(-700, ChangeKind::ConfigPublished, "prod", "old.yaml"),
            change(100, ChangeKind::ConfigPublished, "prod", "later.yaml"),
            change(-1, ChangeKind::ConfigPublished, "sales", "private.yaml"),
            change(-1, ChangeKind::BindingChanged, "", "namespace=sales"),
            change(-1, ChangeKind::PluginChanged, "", "HTTP"),
        ];
        let expected = ChangeSearch { changes: changes[..2].to_vec(), count: 2, complete: true };
        let covering = BindingScope {
            service: "service-*".into(),
            metadata: [("a".into(), "b".into())].into(),
            ..BindingScope::of_namespace("prod")
        };
        let mut history = ChangeHistory {
            changes,
            gaps: vec![(Millis(0), start.shifted(-800_000))],
            ..ChangeHistory::new([&covering, &BindingScope::of_namespace("sales")])
        };
        let (incident, services) = group(&night.situation(), |_| true).incidents.remove(0);
        let may_read = |object: &ResourceRef<'_>| object.namespace == "prod";
        assert_eq!(history.before(incident.since..=incident.last_failure, &services, may_read), expected);
        history.gaps.push((start, start));
        assert!(!history.before(incident.since..=incident.last_failure, &services, may_read).complete);
    }
}

#[test]
fn night_of_deployments_is_quiet() {
    for mut night in nights() {
        for service in 1..SERVICES {
            let start = night.below(1_800);
            night.deploy(start, service);
        }
        // Service 0 is scaled down.
        (1..9).for_each(|port| night.after(100, 0, Step::Deregister(port)));
        while !night.plan.is_empty() {
            night.run(20);
            let situation = night.situation();
            assert_eq!(incidents(&situation), []);
            assert!(situation.services.values().all(|service| service.flapping.is_empty()));
        }
        assert_eq!(night.situation().outages().count(), 0);
    }
}

#[test]
fn single_loss_outlasts_other_restarts_and_ends_with_its_replacement() {
    let mut night = Night::new(0);
    let start = night.now;
    night.apply(0, Step::Lose(1));
    night.run(100);
    assert_eq!(night.incidents(), []);
    for exit in [Step::Lose(2), Step::Deregister(3)] {
        night.apply(0, exit);
        let new = night.instance("zone-a", "2");
        night.after(10, 0, Step::Put(new));
        night.run(20);
        assert_eq!(night.headlines(), ["1"]);
        assert_eq!(night.incidents()[0].since, start);
    }
    let new = night.instance("zone-a", "2");
    night.apply(0, Step::Put(new));
    assert_eq!(night.incidents(), []);
}

#[test]
fn other_tenants_do_not_affect_what_a_reader_sees() {
    for mut night in nights() {
        night.stop(|service, instance| service % 3 != 0 && instance.cluster == "zone-b");
        night.run(45);
        let mut situation = night.situation();
        let seen = group(&situation, |key| key.namespace() == "sales").incidents;
        situation.services.retain(|key, _| key.namespace() == "sales");
        assert!(!seen.is_empty());
        assert_eq!(seen, group(&situation, |_| true).incidents);
    }
}

#[test]
fn restarted_member_learns_the_past_from_another_or_from_the_health_log() {
    let mut night = Night::new(0);
    night.stop_half_a_zone();
    night.run(300);
    let other = night.situation();
    night.restart();
    night.run(130);
    let alone = night.incidents().remove(0);
    assert_eq!((alone.lost, alone.since_exact, alone.at_least), (0, false, true));

    let mut merged = night.situation();
    merged.merge(other.recall(night.now));
    merged.decide_states(&night.history.states(night.now, true), |_| false);
    assert_eq!(incidents(&merged), incidents(&other));

    let mut log = LoggedFailures::default();
    let failures = || other.outages().filter(|outage| !outage.is_lost);
    for one in failures() {
        let address = format!("{}:{}", one.address.ip, one.address.port);
        let changes = vec![health_transition(&one.service, &address, false, "tcp.timed-out")];
        log.add_older(&AuditEntry {
            at: one.since,
            actor: Default::default(),
            note: "".into(),
            changes,
            omitted: 0,
        });
    }
    let mut dated = night.situation();
    dated.services.values_mut().flat_map(|one| &mut one.outages).for_each(|one| one.cause = Cause::Check);
    dated.date_failures(&log);
    let incident = incidents(&dated).remove(0);
    assert_eq!(Some(incident.since), failures().map(|outage| outage.since).min());
    assert!(incident.since_exact && incident.at_least);
}

#[test]
fn flapping_is_a_lasting_concern_and_an_incident_only_if_it_stays_down() {
    let mut night = Night::new(0);
    let healthy = night.instances(0).remove(0);
    let failures =
        |night: &Night| night.situation().services[&key(0)].concerns().pop().map(|one| one.failures);
    for round in 1..=7 {
        night.apply(0, Step::Fail(1));
        night.run(14);
        assert_eq!(night.incidents().is_empty(), round >= 3);
        night.apply(0, Step::Put(healthy.clone()));
        night.run(26);
        assert_eq!(failures(&night), (round >= 3).then_some(round));
    }
    night.apply(0, Step::Fail(1));
    night.run(120);
    assert_eq!(night.headlines(), ["1"]);
    night.run(600);
    assert_eq!(failures(&night), None);
}

#[test]
fn losses_beyond_the_limit_are_a_lower_bound() {
    let mut night = Night::new(0);
    night.services[0] = (0..30_000).map(|port| (port, Instance::new("host", port))).collect();
    night.restart();
    night.run(1);
    let lost = std::mem::take(&mut night.services[0]).into_values();
    let update =
        ServiceUpdate { snapshot: None, lost: lost.map(|one| (one.into(), Cause::Connection)).collect() };
    night.tracker.observe(night.now, (&key(0), &update), |_| None, &mut night.history);
    let incident = night.incidents().remove(0);
    assert!(incident.at_least && (20_000..30_000).contains(&incident.lost), "{incident:?}");
}

#[test]
fn flapping_service_without_a_working_instance_is_an_incident() {
    let mut night = Night::empty();
    night.add(&[0], &["a1"], "zone-a", "1");
    let healthy = night.instances(0).remove(0);
    for _ in 0..4 {
        night.apply(0, Step::Put(healthy.clone()));
        night.run(12);
        night.apply(0, Step::Fail(healthy.port));
        night.run(12);
        assert_eq!(night.headlines(), ["1"]);
    }
    assert_eq!(night.situation().services[&key(0)].flapping.len(), 1);
}

#[test]
fn earlier_stray_failure_does_not_hide_a_publish() {
    let mut night = Night::empty();
    let stray = night.add(&[0], &["a1"], "zone-a", "1");
    let others = night.add(&[1], &["a2", "a3", "a4"], "zone-a", "1");
    night.run(60);
    night.apply_all(&stray, Step::Fail);
    night.run(36);
    let at = night.now;
    night.run(5);
    night.apply_all(&others, Step::Fail);
    let publish = PrecedingChange {
        at,
        kind: ChangeKind::ConfigPublished,
        namespace_id: "prod".into(),
        group_name: "G".into(),
        name: "shared-db.yaml".into(),
        host: None,
        author: None,
    };
    let history = ChangeHistory { changes: vec![publish], gaps: vec![(at, at)], ..ChangeHistory::default() };
    let (incident, services) = group(&night.situation(), |_| true).incidents.remove(0);
    let found = history.before(incident.since..=incident.last_failure, &services, |_| true);
    assert_eq!((incident.instances, found.count, found.complete), (4, 1, false));
}

#[test]
fn changes_of_other_namespaces_and_services_are_not_listed() {
    let change = |seconds, kind, namespace: &str, name: &str| PrecedingChange {
        at: Millis::from_secs(seconds),
        kind,
        namespace_id: namespace.into(),
        group_name: "G".into(),
        name: name.into(),
        host: None,
        author: None,
    };
    let changes = vec![
        change(1_010, ChangeKind::ConfigPublished, "prod", "db.yaml"),
        change(995, ChangeKind::CheckChanged, "prod", "orders"),
        change(990, ChangeKind::ConfigPublished, "prod", "db.yaml"),
        change(999, ChangeKind::ConfigPublished, "sales", "db.yaml"),
        change(999, ChangeKind::CheckChanged, "prod", "carts"),
    ];
    let expected = ChangeSearch { changes: changes[..3].to_vec(), count: 3, complete: true };
    let history = ChangeHistory { changes, ..ChangeHistory::default() };
    let failures = Millis::from_secs(1_000)..=Millis::from_secs(1_020);
    let services = [ServiceKey::new("prod", "G", "orders")].into();
    assert_eq!(history.before(failures, &services, |_| true), expected);
}

#[test]
fn zone_or_shared_hosts_that_die_after_a_scale_up_are_an_incident_until_replaced() {
    for (services, zone, headline) in [
        (vec![0, 1, 2, 3], "zone-b", "12 a1 a2 a3 zone-a"),
        (vec![0, 1, 2, 3], "zone-a", "12 a1 a2 a3"),
        (vec![0], "zone-b", "3 zone-a"),
    ] {
        let mut night = Night::empty();
        let old = night.add(&services, &["a1", "a2", "a3"], "zone-a", "1");
        night.run(60);
        night.add(&services, &["b1", "b2", "b3"], zone, "1");
        night.run(20);
        night.apply_all(&old, Step::Lose);
        night.run(130);
        assert_eq!(night.headlines(), [headline]);
        night.add(&services, &["c1", "c2", "c3"], zone, "1");
        assert_eq!(night.incidents(), []);
    }
}

#[test]
fn replaced_losses_count_only_if_their_service_dies_with_them() {
    for (pause, headline) in [(1, "6"), (200, "3")] {
        let mut night = Night::empty();
        night.add(&[1], &["c1", "c2"], "zone-a", "1");
        let old = night.add(&[0], &["a1", "a2", "a3"], "zone-a", "1");
        night.run(60);
        let new = night.add(&[0], &["a4", "a5", "a6"], "zone-a", "1");
        night.run(15);
        night.apply_all(&old, Step::Lose);
        night.run(pause);
        assert_eq!(night.incidents(), []);
        night.apply_all(&new, Step::Lose);
        assert_eq!(night.headlines(), [headline]);
    }
}

#[test]
fn own_address_joins_dead_hosts_only_in_their_zone() {
    let mut night = Night::empty();
    night.add(&[0, 1, 2, 3, 4], &["a1", "a2", "a3"], "zone-a", "1");
    let mut zone = night.add(&[0, 1, 2, 3, 4], &["b1", "b2", "b3"], "zone-b", "1");
    zone.extend(night.add(&[0], &["b4"], "zone-b", "1"));
    night.add(&[5], &["p1", "p2", "p3", "p4", "p5"], "DEFAULT", "1");
    let bad = night.add(&[5], &["p6", "p7", "p8"], "DEFAULT", "2");
    night.run(60);
    night.apply_all(&zone, Step::Lose);
    night.apply_all(&bad, Step::Fail);
    assert_eq!(night.headlines(), ["16 b1 b2 b3 b4 zone-b", "3 version=2"]);
}

#[test]
fn stray_failures_do_not_hide_a_small_zone() {
    for hosts in [["s1", "s2"], ["a1", "a2"]] {
        let mut night = Night::empty();
        night.add(&[0, 1], &["a1", "a2", "a3"], "zone-a", "1");
        let zone = night.add(&[0, 1], &["b1", "b2", "b3"], "zone-b", "1");
        let strays = night.add(&[2], &hosts, "DEFAULT", "1");
        night.run(60);
        night.apply_all(&zone, Step::Lose);
        // With its second failure, the small service is down, and so comes first.
        let zone = "6 b1 b2 b3 zone-b";
        for ((service, port), expected) in strays.into_iter().zip([[zone, "1"], ["2", zone]]) {
            night.apply(service, Step::Fail(port));
            assert_eq!(night.headlines(), expected);
        }
    }
}

#[test]
fn dead_primary_is_an_incident_without_its_replicas() {
    for exit in [Step::Fail(1), Step::Lose(1)] {
        let mut night = Night::empty();
        night.add(&[0], &["a1", "a2", "a3"], "zone-a", "1");
        for replica in night.instances(0).into_iter().skip(1) {
            let metadata = std::iter::once((KEY_REJECTED_ROLE, "replica")).collect();
            night.apply(0, Step::Put(Instance { healthy: false, metadata, ..replica }));
        }
        night.run(200);
        assert_eq!(night.incidents(), []);
        night.apply(0, exit);
        assert_eq!(night.headlines(), ["1"]);
        assert_eq!(night.incidents()[0].since, night.now);
    }
}

#[test]
fn dead_primary_stays_an_incident_after_a_failover() {
    let mut night = Night::empty();
    night.add(&[0], &["a1", "a2", "a3"], "zone-a", "1");
    night.run(60);
    for (instance, role) in night.instances(0).into_iter().zip(["unknown", "replica"]) {
        let metadata = std::iter::once((KEY_REJECTED_ROLE, role)).collect();
        night.apply(0, Step::Put(Instance { healthy: false, metadata, ..instance }));
    }
    night.run(130);
    assert_eq!(night.incidents().iter().map(|incident| incident.instances).collect::<Vec<_>>(), [1]);
}

#[test]
fn late_failure_does_not_end_the_incident_of_its_zone() {
    let mut night = Night::empty();
    let old = night.add(&[0, 1, 2, 3], &["a1", "a2", "a3"], "zone-a", "1");
    night.run(60);
    night.add(&[0, 1, 2, 3], &["b1", "b2", "b3"], "zone-b", "1");
    night.run(20);
    night.apply_all(&old[1..], Step::Lose);
    night.run(65);
    night.apply_all(&old[..1], Step::Lose);
    night.run(130);
    assert_eq!(night.incidents().iter().map(|incident| incident.instances).sum::<usize>(), 12);
}

#[test]
fn earlier_losses_are_unknown_for_an_hour_after_a_start() {
    let mut night = Night::empty();
    let start = night.now;
    night.run(3_599);
    assert_eq!(night.situation().losses_known_since(), Some(start));
    night.run(1);
    assert_eq!(night.situation().losses_known_since(), None);
}
