//! The scheduling of probes and second opinions when many targets stop responding at once.

use super::*;
use crate::base::scope::{Names, Scope};

const INTERVAL: u64 = 5_000;
const TIMEOUT: u64 = 2_000;
/// The time that a target takes to respond, and after which a probe is known to wait.
const STEP: u64 = 10;

enum Event {
    Idle,
    Verdict(Outcome),
    Opinion,
}

/// A node and its targets, which are identified by their ports.
struct Site {
    node: TestNode,
    ports: Vec<u16>,
    /// Targets that let probes time out.
    dark: BTreeSet<u16>,
    /// Targets that pass just before the timeout here, and are dark for the other members.
    slow: BTreeSet<u16>,
    /// Whether the probes of dark targets stay busy, as those that wait in a scarce plugin instance do.
    dark_probes_stay_busy: bool,
    events: BTreeMap<u64, Vec<(TargetId, Event)>>,
    /// The targets of all requests for second opinions.
    asked: Vec<TargetId>,
    /// By service name.
    max_lateness: BTreeMap<String, u64>,
    /// The times at which the probes of each target have started.
    starts: BTreeMap<u16, Vec<u64>>,
}

impl Site {
    /// The service `adaptive` has intervals from 100 ms.
    fn new(probe_limits: ProbeLimits) -> Self {
        let fixed = CheckOverrides {
            rise: Some(1),
            fall: Some(1),
            min_interval: Some(Millis(INTERVAL)),
            max_interval: Some(Millis(INTERVAL)),
            timeout: Some(Millis(TIMEOUT)),
            ..CheckOverrides::default()
        };
        let adaptive = CheckRule {
            scope: Scope { service: Names::patterns(["adaptive"]), ..Scope::default() },
            overrides: CheckOverrides { min_interval: Some(Millis(100)), ..CheckOverrides::default() },
        };
        let rules = CheckRules::new(vec![CheckRule { overrides: fixed, ..CheckRule::default() }, adaptive]);
        Self {
            node: TestNode::new(NamingOptions { rules, probe_limits, ..NamingOptions::default() }),
            ports: Vec::new(),
            dark: BTreeSet::new(),
            slow: BTreeSet::new(),
            dark_probes_stay_busy: false,
            events: BTreeMap::new(),
            asked: Vec::new(),
            max_lateness: BTreeMap::new(),
            starts: BTreeMap::new(),
        }
    }

    /// Returns the first of three members.
    fn member(limits: ProbeLimits) -> Self {
        let mut site = Self::new(limits);
        site.node.naming.join(NodeId(1));
        site.suspect(&[]);
        site
    }

    fn suspect(&mut self, members: &[u64]) {
        let others = [(NodeId(2), true), (NodeId(3), true)].into();
        let suspected = members.iter().copied().map(NodeId).collect();
        self.node.step(|naming, now| naming.set_view(now, MemberView { others, suspected }));
    }

    /// Registers instances that this node checks, each on a host of its own.
    fn add(&mut self, service: &str, count: usize) -> Vec<u16> {
        let host = |port: u16| format!("10.0.{}.{}", port / 256, port % 256);
        let is_owned = |port: &u16| self.node.naming.owns(&ClientId::address(&host(*port), *port, false));
        let first = self.ports.last().map_or(1, |last| last + 1);
        let ports: Vec<u16> = (first..).filter(is_owned).take(count).collect();
        for port in &ports {
            let instance = Instance { ip: host(*port).into(), ..persistent(*port) };
            self.node
                .commit(&Command::RegisterInstance { service: ServiceKey::new("", "", service), instance });
        }
        self.ports.extend(&ports);
        ports
    }

    fn run_for(&mut self, duration: u64) {
        for _ in 0..duration / STEP {
            let time = self.node.now.0 + STEP;
            self.node.run_to(time);
            for (id, event) in self.events.remove(&time).unwrap_or_default() {
                self.node.step(|naming, now| match event {
                    Event::Idle => naming.mark_probe_idle(now, id),
                    Event::Opinion => naming.receive_opinions(now, id, &[Outcome::Failed]),
                    Event::Verdict(outcome) => {
                        let verdict = Verdict::from_host(outcome, "test", "");
                        naming.complete_probe(
                            now,
                            id,
                            ProbeReport { verdict, duration: Millis(STEP), state: None, is_shareable: false },
                        );
                    }
                });
            }
            let mut after =
                |delay: u64, id, event| self.events.entry(time + delay).or_default().push((id, event));
            for (_, job) in self.node.probes.drain(..) {
                self.starts.entry(job.target.port).or_default().push(time);
                let lateness = self.max_lateness.entry(job.target.service.clone()).or_default();
                *lateness = job.lateness.0.max(*lateness);
                if self.dark.contains(&job.target.port) {
                    if !self.dark_probes_stay_busy {
                        after(STEP, job.id, Event::Idle);
                    }
                    after(TIMEOUT, job.id, Event::Verdict(Outcome::Failed));
                } else if self.slow.contains(&job.target.port) {
                    after(STEP, job.id, Event::Idle);
                    after(TIMEOUT - STEP, job.id, Event::Verdict(Outcome::Passed));
                } else {
                    after(STEP, job.id, Event::Idle);
                    after(STEP, job.id, Event::Verdict(Outcome::Passed));
                }
            }
            for (id, _) in self.node.opinion_requests.drain(..) {
                self.asked.push(id);
                after(TIMEOUT, id, Event::Opinion);
            }
        }
    }

    fn unhealthy(&self) -> BTreeSet<u16> {
        let instances = self.node.published.values().flat_map(|snapshot| snapshot.instances.iter());
        instances.filter(|instance| !instance.healthy).map(|instance| instance.port).collect()
    }

    fn is_late(&self) -> bool {
        self.node.naming.view().counters().checks_late_by.is_some()
    }
}

#[test]
fn thousands_of_silent_targets_are_noticed_within_their_settings() {
    let mut site = Site::member(ProbeLimits { busy: 64, ..ProbeLimits::default() });
    (0..40).for_each(|service| drop(site.add(&service.to_string(), 100)));
    site.run_for(10_000);
    assert_eq!(site.asked, []);
    site.dark = site.ports.iter().copied().step_by(2).collect();
    site.run_for(INTERVAL + TIMEOUT + TIMEOUT / 4 + 200);
    assert_eq!(site.unhealthy(), site.dark);
    site.dark.clear();
    site.run_for(INTERVAL + 100);
    assert_eq!(site.unhealthy(), site.dark);
    assert!(!site.is_late());
}

#[test]
fn early_opinions_fail_no_target_that_passes_here() {
    let mut site = Site::member(ProbeLimits::default());
    site.slow = site.add("slow", 1).into_iter().collect();
    site.run_for(60_000);
    assert_eq!(site.unhealthy(), BTreeSet::new());
    assert!((4..=6).contains(&site.asked.len()), "{} requests", site.asked.len());
}

#[test]
fn a_backlog_spares_other_services_and_is_reported() {
    let mut site = Site::member(ProbeLimits { node: 32, ..ProbeLimits::default() });
    let large = site.add("large", 400);
    let small = site.add("small", 2)[0];
    site.run_for(10_000);
    site.dark.extend(large);
    site.run_for(20_000);
    assert!(site.is_late());

    // The probe and the request may each wait for one that is running.
    site.dark.insert(small);
    site.run_for(INTERVAL + 4 * TIMEOUT);
    assert!(site.unhealthy().contains(&small) && site.unhealthy().len() < 300);
    site.dark.remove(&small);
    site.run_for(INTERVAL + 2 * TIMEOUT);
    assert!(!site.unhealthy().contains(&small));

    site.run_for(20_000);
    assert_eq!(site.unhealthy(), site.dark);
    assert_eq!(site.asked[..401].iter().collect::<BTreeSet<_>>().len(), 401, "none is asked twice");
    site.max_lateness.clear();
    site.run_for(20_000);
    assert!(site.max_lateness["small"] <= STEP, "unhealthy targets leave sockets to the others");

    site.dark.clear();
    site.run_for(25_000);
    assert!(site.unhealthy().is_empty() && !site.is_late());
}

#[test]
fn services_whose_probes_stay_busy_leave_slots_to_the_others() {
    let mut site = Site::new(ProbeLimits { busy: 16, ..ProbeLimits::default() });
    let hanging = ["a", "b", "c"].map(|service| site.add(service, 100)).concat();
    site.add("working", 200);
    site.run_for(10_000);
    site.dark_probes_stay_busy = true;
    site.dark.extend(hanging);
    site.run_for(30_000);
    let lateness = &site.max_lateness;
    assert!(lateness["working"] <= 200 && lateness["a"] > 10_000, "{lateness:?}");
}

#[test]
fn a_check_type_whose_probes_stay_busy_leaves_slots_to_the_others() {
    let mut site = Site::new(ProbeLimits { busy: 16, ..ProbeLimits::default() });
    let mut looping = Vec::new();
    for name in (0..30).map(|index| format!("looping-{index}")) {
        looping.extend(site.add(&name, 10));
        let checker = CheckerSettings { kind: "own".into(), ..CheckerSettings::default() };
        site.node.commit(&Command::UpdateCluster {
            service: ServiceKey::new("", "", &name),
            ephemeral: false,
            cluster: "DEFAULT".into(),
            settings: ClusterSettings { checker, ..ClusterSettings::default() },
        });
    }
    site.add("working", 200);
    site.run_for(10_000);
    site.dark_probes_stay_busy = true;
    site.dark.extend(looping);
    site.run_for(60_000);
    let lateness = &site.max_lateness;
    assert!(lateness["working"] <= 200 && lateness["looping-0"] > 10_000, "{lateness:?}");
}

#[test]
fn adaptive_intervals_stretch_first() {
    // At most 400 probes a second, where the intervals ask for 5,100.
    let mut site = Site::new(ProbeLimits { busy: 4, ..ProbeLimits::default() });
    site.add("adaptive", 500);
    site.add("fixed", 500);
    site.run_for(30_000);
    site.max_lateness.clear();
    site.run_for(10_000);
    let lateness = &site.max_lateness;
    assert!(lateness["fixed"] <= 100 && lateness["adaptive"] > 1_000, "{lateness:?}");
    assert!(!site.is_late(), "they stay below their maximum");
}

#[test]
fn a_majority_takes_over_the_checks_of_a_suspected_member() {
    let mut site = Site::member(ProbeLimits::default());
    (1..=90).for_each(|port| site.node.register_persistent(persistent(port)));
    let mut probed_here = |suspected: &[u64]| {
        site.suspect(suspected);
        site.node.naming.probed_targets("TCP").ids.len()
    };
    let own = probed_here(&[]);
    assert!(probed_here(&[2]) > own);
    assert_eq!(probed_here(&[2, 3]), own);
}

#[test]
fn probes_start_in_batches_and_keep_their_interval() {
    let mut site = Site::new(ProbeLimits::default());
    site.add("orders", 1_000);
    site.run_for(4 * INTERVAL);
    site.starts.clear();
    site.run_for(2 * INTERVAL);
    let times: BTreeSet<_> = site.starts.values().flatten().collect();
    assert!(times.len() <= 100, "{} batches", times.len());
    for port in &site.ports {
        let starts = &site.starts[port];
        assert_eq!(*starts, [starts[0], starts[0] + INTERVAL]);
    }
}

#[test]
fn a_queued_probe_does_not_start_after_its_check_is_turned_off() {
    let mut site = Site::new(ProbeLimits { node: 1, ..ProbeLimits::default() });
    site.dark = site.add("orders", 10).into_iter().collect();
    site.run_for(2 * INTERVAL);
    assert!(site.node.naming.view().counters().checks_waiting > 0);
    site.node.propose(Command::SetSwitch { entry: "check".into(), value: "false".into() });
    site.starts.clear();
    site.run_for(4 * INTERVAL);
    assert_eq!(site.starts, BTreeMap::new());

    site.node.propose(Command::SetSwitch { entry: "check".into(), value: "true".into() });
    site.dark.clear();
    site.run_for(2 * INTERVAL);
    assert_eq!(site.starts.len(), 10);
}
