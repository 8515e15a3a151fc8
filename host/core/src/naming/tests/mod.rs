//! Tests of the naming state in virtual time.

use super::*;
use crate::checks::health::{CheckOverrides, CheckRule, CheckRules};
use crate::cluster::fitness::{Defect, Fitness};
use crate::cluster::{MemberView, NodeId};
use crate::model::instance::{
    Instance, KEY_BEAT_TIMEOUT, KEY_DELETE_TIMEOUT, KEY_ID_GENERATOR, Metadata, Overlay,
};
use crate::model::service::{CheckerSettings, ClusterSettings, ServiceMetadata};
use crate::persist::{Command, MemoryRows, MetadataEdit, Row, RowChange};
use crate::verdicts::plugin::{Outcome, Verdict};
use arcstr::ArcStr;

mod bindings;
mod calls;
mod check_rules;
mod denied_targets;
mod ephemeral_checks;
mod facts;
mod fitness;
mod flapping;
mod imported;
mod last_known;
mod outage;
mod parked;
mod precedence;
mod primary;
mod queries;
mod quotas;
mod readiness;
mod retention;
mod roles;
mod saved_state;
mod sharing;
mod sites;
mod unchecked;
mod warnings;

/// A naming state with its rows and recorded effects.
struct TestNode {
    naming: Naming,
    rows: MemoryRows,
    /// Loses the writes that the naming state proposes, as without a quorum.
    drops_proposals: bool,
    role: GroupRole,
    now: Millis,
    pushes: Vec<(Millis, Vec<u16>, usize)>,
    probes: Vec<(Millis, ProbeJob)>,
    opinion_requests: Vec<(TargetId, Vec<NodeId>)>,
    /// The state in the latest of those requests.
    opinion_state: Vec<u8>,
    published: BTreeMap<ServiceKey, Arc<ServiceSnapshot>>,
}

impl TestNode {
    fn new(options: NamingOptions) -> Self {
        Self {
            naming: Naming::new(options),
            rows: MemoryRows::default(),
            drops_proposals: false,
            role: GroupRole { is_leader: true },
            now: Millis(0),
            pushes: vec![],
            probes: vec![],
            opinion_requests: vec![],
            opinion_state: vec![],
            published: BTreeMap::new(),
        }
    }

    /// Runs one step and executes its effects. Proposals commit at once.
    fn step<T>(&mut self, step: impl FnOnce(&mut Naming, Millis) -> T) -> T {
        let result = step(&mut self.naming, self.now);
        loop {
            let effects = self.naming.take_effects(self.now);
            if effects.is_empty() && !self.write() {
                return result;
            }
            effects.into_iter().for_each(|effect| self.execute(effect));
        }
    }

    /// Takes a batch of each kind, and returns whether anything was committed.
    fn write(&mut self) -> bool {
        let mut has_written = false;
        for kind in WriteKind::ALL {
            let writes = self.naming.take_writes(self.now, kind, self.role);
            if !self.drops_proposals {
                has_written |= !writes.is_empty();
                writes.iter().for_each(|write| self.commit(&write.command));
            }
            if !writes.is_empty() {
                self.naming.finish_writes(self.now, kind, true);
            }
        }
        has_written
    }

    fn execute(&mut self, effect: Effect) {
        match effect {
            Effect::Publish(snapshot) => {
                self.published.insert(snapshot.key.clone(), snapshot);
            }
            Effect::Unpublish(key) => {
                self.published.remove(&key);
            }
            Effect::Push { snapshot, to, .. } => {
                let ports = snapshot.instances.iter().map(|i| i.port).collect();
                self.pushes.push((self.now, ports, to.len()));
            }
            Effect::Probe(job) => self.probes.push((self.now, *job)),
            Effect::RequestOpinions { job, members } => {
                self.opinion_requests.push((job.id, members));
                self.opinion_state = job.state;
            }
            Effect::WritesDue(_)
            | Effect::Reloading(_)
            | Effect::Switches(_)
            | Effect::Plugin(..)
            | Effect::Lost(..)
            | Effect::CheckRules(_)
            | Effect::Evacuations(_)
            | Effect::HostDrains(_)
            | Effect::ReadSites
            | Effect::Labels(_)
            | Effect::Send { .. }
            | Effect::Loaded => {}
        }
    }

    fn commit(&mut self, command: &Command) {
        for change in self.rows.run(command).1 {
            self.naming.apply_committed(self.now, change);
        }
    }

    fn propose(&mut self, command: Command) {
        self.commit(&command);
        self.step(|_, _| ());
    }

    /// Advances the clock to `end`, stopping at every deadline.
    fn run_to(&mut self, end: u64) {
        while let Some(due) = self.naming.next_deadline().filter(|due| due.0 <= end) {
            self.now = due.max(self.now);
            self.step(Naming::tick);
        }
        self.now = Millis(end);
        self.step(Naming::tick);
    }

    fn register(&mut self, instance: Instance) {
        let client = ClientId::address(&instance.ip, instance.port, true);
        self.step(|naming, now| naming.register(now, &client, &web(), instance)).unwrap();
    }

    fn register_persistent(&mut self, instance: Instance) {
        let instance = self.step(|naming, now| naming.prepare_persistent(now, &web(), instance)).unwrap();
        self.propose(Command::RegisterInstance { service: web(), instance });
    }

    /// Sets the checker of the service cluster `DEFAULT`.
    fn set_check(&mut self, kind: &str, metadata: &[(&str, &str)]) {
        let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
        let settings = ClusterSettings {
            checker,
            metadata: metadata.iter().copied().collect(),
            ..ClusterSettings::default()
        };
        let ephemeral = self.published.get(&web()).is_some_and(|service| service.ephemeral);
        self.propose(Command::UpdateCluster {
            service: web(),
            ephemeral,
            cluster: "DEFAULT".into(),
            settings,
        });
    }

    fn beat(&mut self, port: u16, full: Option<Instance>) -> HeartbeatReply {
        self.step(|naming, now| naming.beat(now, &web(), Heartbeat { ip: IP.into(), port, instance: full }))
            .unwrap()
    }

    fn subscribe(&mut self, clusters: &str) {
        let subscription = Subscription {
            client: ClientId::address("10.9.9.9", 5000, true),
            login: None,
            service: web(),
            ip: "10.9.9.9".into(),
            port: 5000,
            clusters: clusters.into(),
            agent: "Nacos-Java-Client:v1.4.3".into(),
            app: "".into(),
        };
        self.step(|naming, now| naming.subscribe(now, subscription));
    }

    fn listed(&self) -> Vec<(u16, bool)> {
        let snapshot = self.published.get(&web());
        snapshot.map(|s| s.instances.iter().map(|i| (i.port, i.healthy)).collect()).unwrap_or_default()
    }

    fn report(&mut self, outcome: Outcome) {
        let (_, job) = self.probes.pop().expect("a check was started");
        let verdict = Verdict::from_host(outcome, "test", "");
        self.step(|naming, now| {
            naming.complete_probe(
                now,
                job.id,
                ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: false },
            )
        });
    }
}

const IP: &str = "10.0.0.5";

fn web() -> ServiceKey {
    ServiceKey::new("", "", "web")
}

fn at(port: u16) -> Instance {
    Instance::new(IP, port)
}

fn with(port: u16, pairs: &[(&str, &str)]) -> Instance {
    let metadata: Metadata = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    Instance { metadata, ..at(port) }
}

fn node() -> TestNode {
    TestNode::new(NamingOptions::default())
}

fn persistent(port: u16) -> Instance {
    Instance { ephemeral: false, ..at(port) }
}

#[test]
fn n061_second_registration_replaces_the_first() {
    let mut node = node();
    node.register(at(80));
    node.register(Instance { weight: 2.0, ..at(80) });
    assert_eq!(node.published[&web()].instances.len(), 1);
    assert_eq!(node.published[&web()].instances[0].weight, 2.0);
}

#[test]
fn n062_another_cluster_moves_the_instance() {
    let mut node = node();
    node.register(at(80));
    node.register(Instance { cluster: "B".into(), ..at(80) });
    assert_eq!(node.published[&web()].clusters(), BTreeMap::from([("B", 1)]));
}

#[test]
fn a_renewal_that_changes_nothing_publishes_nothing() {
    let mut node = node();
    node.register(at(80));
    let revision = node.published[&web()].revision;
    node.register(at(80));
    assert_eq!(node.published[&web()].revision, revision);
}

#[test]
fn n096_n097_silent_instance_is_unhealthy_after_15_s_and_removed_after_30_s() {
    let mut node = node();
    node.register(at(80));
    node.run_to(15_000);
    assert_eq!(node.listed(), [(80, true)]);
    node.run_to(15_011);
    assert_eq!(node.listed(), [(80, false)]);
    node.run_to(30_000);
    assert_eq!(node.listed(), [(80, false)]);
    node.run_to(30_011);
    assert_eq!(node.listed(), []);
}

#[test]
fn n100_heartbeat_restores_health_and_triggers_a_push() {
    let mut node = node();
    node.register(at(80));
    node.subscribe("");
    node.run_to(16_000);
    assert_eq!(node.listed(), [(80, false)]);
    node.pushes.clear();
    assert!(node.beat(80, None).known);
    assert_eq!(node.listed(), [(80, true)]);
    node.run_to(16_500);
    assert_eq!(node.pushes, [(Millis(16_000), vec![80], 1)]);
}

#[test]
fn heartbeats_keep_an_instance_alive() {
    let mut node = node();
    node.register(at(80));
    for beat in 1..100 {
        node.run_to(beat * 5_000);
        assert!(node.beat(80, None).known);
        assert_eq!(node.listed(), [(80, true)]);
    }
}

#[test]
fn n098_timing_keys_change_the_times_of_one_instance() {
    let mut node = node();
    node.register(with(80, &[(KEY_BEAT_TIMEOUT, "1000"), (KEY_DELETE_TIMEOUT, "2000")]));
    node.register(at(81));
    node.run_to(1_011);
    assert_eq!(node.listed(), [(80, false), (81, true)]);
    node.run_to(2_011);
    assert_eq!(node.listed(), [(81, true)]);
}

#[test]
fn n099_timing_keys_of_the_overlay_take_precedence() {
    let mut node = node();
    node.register(with(80, &[(KEY_BEAT_TIMEOUT, "20000")]));
    let metadata = Metadata::from([(KEY_BEAT_TIMEOUT.into(), "1000".into())]);
    let overlay = Some(Overlay { metadata, ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.run_to(1_011);
    assert_eq!(node.listed(), [(80, false)]);
}

#[test]
fn n101_instances_stay_when_expiry_is_off() {
    let mut node = TestNode::new(NamingOptions { expire_instance: false, ..NamingOptions::default() });
    node.register(at(80));
    node.run_to(100_000);
    assert_eq!(node.listed(), [(80, false)]);
    node.beat(80, None);
    node.run_to(110_000);
    assert_eq!(node.listed(), [(80, true)]);
    node.run_to(120_000);
    assert_eq!(node.listed(), [(80, false)]);
}

#[test]
fn n102_instances_do_not_expire_while_checks_are_disabled() {
    let mut node = node();
    let switches = Switches { health_check_enabled: false, ..Switches::default() };
    node.step(|naming, now| naming.override_switches(now, switches));
    node.register(at(80));
    node.run_to(60_000);
    assert_eq!(node.listed(), [(80, true)]);
    node.step(|naming, now| naming.override_switches(now, Switches::default()));
    node.run_to(66_000);
    assert_eq!(node.listed(), []);
}

#[test]
fn n089_n090_an_unknown_instance_is_registered_by_a_full_beat_only() {
    let mut node = node();
    assert_eq!(node.beat(80, None), HeartbeatReply { known: false, interval: Millis(5_000) });
    assert_eq!(node.listed(), []);
    assert!(node.beat(80, Some(at(80))).known);
    assert_eq!(node.listed(), [(80, true)]);
}

#[test]
fn n093_n094_heartbeat_interval_comes_from_the_instance_or_the_switch() {
    let mut node = node();
    node.register(with(80, &[(crate::model::instance::KEY_BEAT_INTERVAL, "700")]));
    node.register(at(81));
    assert_eq!(node.beat(80, None).interval, Millis(700));
    let switches = Switches { client_beat_interval: 9_000, ..Switches::default() };
    node.step(|naming, now| naming.override_switches(now, switches));
    assert_eq!(node.beat(81, None).interval, Millis(9_000));
}

#[test]
fn n104_a_beat_changes_neither_weight_nor_metadata() {
    let mut node = node();
    node.register(Instance { weight: 3.0, ..at(80) });
    node.beat(80, Some(Instance { weight: 9.0, ..with(80, &[("a", "b")]) }));
    let listed = &node.published[&web()].instances[0];
    assert_eq!((listed.weight, listed.metadata.iter().count()), (3.0, 0));
}

#[test]
fn n065_n066_a_service_holds_one_kind_of_instance() {
    let mut node = node();
    node.register(at(80));
    let error = node.naming.prepare_persistent(Millis(0), &web(), persistent(81)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "Current service DEFAULT_GROUP@@web is ephemeral service, can't register persistent instance."
    );
    let db = ServiceKey::new("", "", "db");
    node.propose(Command::CreateService { service: db.clone(), metadata: ServiceMetadata::default() });
    let error = node.naming.register(Millis(0), &ClientId::address(IP, 80, true), &db, at(80)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "Current service DEFAULT_GROUP@@db is persistent service, can't register ephemeral instance."
    );
}

#[test]
fn n010_snowflake_id_is_generated_once() {
    let mut node = node();
    node.register(with(80, &[(KEY_ID_GENERATOR, "snowflake")]));
    let id = node.published[&web()].instances[0].instance_id(&web());
    let (digits, rest) = id.split_once('#').unwrap();
    assert!(digits.bytes().all(|b| b.is_ascii_digit()) && rest == "DEFAULT#DEFAULT_GROUP@@web", "{id}");
    node.register(with(80, &[(KEY_ID_GENERATOR, "snowflake")]));
    assert_eq!(node.published[&web()].instances[0].instance_id(&web()), id);
    let bad = with(81, &[(KEY_ID_GENERATOR, "uuid")]);
    let error = node.naming.register(Millis(0), &ClientId::address(IP, 81, true), &web(), bad).unwrap_err();
    assert_eq!(error, RegisterError::UnknownIdGenerator("uuid".into()));
}

#[test]
fn n259_n260_first_change_is_pushed_at_once_and_later_ones_are_batched() {
    let mut node = node();
    node.register(at(80));
    node.subscribe("");
    node.run_to(1_000);
    node.pushes.clear();
    node.register(at(81));
    node.run_to(1_200);
    node.register(at(82));
    node.register(at(83));
    node.run_to(3_000);
    let (first, second) = (vec![80, 81], vec![80, 81, 82, 83]);
    assert_eq!(node.pushes, [(Millis(1_000), first, 1), (Millis(1_500), second, 1)]);
}

#[test]
fn equal_metadata_is_shared_between_instances() {
    let mut node = node();
    for port in 80..83 {
        node.register(with(port, &[("version", if port == 82 { "2" } else { "1" })]));
    }
    let listed = &node.published[&web()].instances;
    let pointer_at = |at: usize| listed[at].metadata.get("version").unwrap().as_ptr();
    assert_eq!(pointer_at(0), pointer_at(1));
    assert!(ArcStr::ptr_eq(&listed[0].cluster, &listed[2].cluster));
    assert_eq!(listed[2].metadata.get("version"), Some("2"));
}

#[test]
fn n261_a_steady_stream_of_changes_cannot_postpone_pushes() {
    let mut node = node();
    node.register(at(80));
    node.subscribe("");
    for change in 0..50 {
        node.run_to(1_000 + change * 100);
        node.register(Instance { weight: f64::from(u32::try_from(change).unwrap()), ..at(80) });
    }
    assert!(node.pushes.len() >= 8, "{:?}", node.pushes);
}

#[test]
fn first_subscription_triggers_a_push_to_that_subscriber() {
    let mut node = node();
    node.register(at(80));
    node.run_to(5_000);
    node.subscribe("");
    node.subscribe("");
    node.run_to(6_000);
    assert_eq!(node.pushes, [(Millis(5_500), vec![80], 1)]);
}

#[test]
fn empty_list_is_not_pushed_before_the_first_registration() {
    let mut node = node();
    node.propose(Command::CreateService { service: web(), metadata: ServiceMetadata::default() });
    node.subscribe("");
    node.run_to(2_000);
    assert_eq!(node.pushes, []);
    assert_eq!(node.naming.view().counters().held_empty_pushes, 1);
    node.register_persistent(persistent(80));
    node.propose(Command::DeregisterInstance { service: web(), address: at(80).address() });
    node.run_to(4_000);
    let expected = [(Millis(2_000), vec![80], 1), (Millis(2_500), vec![], 1)];
    assert_eq!(node.pushes, expected, "a list that became empty is pushed");
}

#[test]
fn held_empty_list_is_pushed_once_after_the_hold() {
    let mut node = node();
    node.subscribe("");
    node.run_to(59_900);
    assert_eq!(node.pushes, []);
    assert_eq!(node.naming.view().counters().held_services, 1);
    // An HTTP subscriber would have expired by now, so it subscribes again, like a polling client.
    node.subscribe("");
    node.run_to(61_000);
    assert_eq!(node.pushes.iter().map(|push| push.1.len()).collect::<Vec<_>>(), [0]);
    assert_eq!(
        (node.naming.view().counters().held_services, node.naming.view().counters().held_empty_pushes),
        (0, 1)
    );
}

#[test]
fn a_provider_that_comes_back_during_the_hold_is_pushed_at_once() {
    let mut node = node();
    node.subscribe("");
    node.run_to(5_000);
    node.register(at(80));
    node.run_to(6_000);
    assert_eq!(node.pushes, [(Millis(5_000), vec![80], 1)]);
    assert_eq!(node.naming.view().counters().held_services, 0);
}

#[test]
fn n202_nothing_is_pushed_while_pushes_are_off() {
    let mut node = node();
    node.register(at(80));
    node.step(|naming, now| {
        naming.override_switches(now, Switches { push_enabled: false, ..Switches::default() })
    });
    node.subscribe("");
    node.run_to(2_000);
    assert_eq!(node.pushes, []);
}

#[test]
fn n201_n106_subscriber_expires_after_30_s_idle() {
    let mut node = node();
    node.subscribe("");
    node.run_to(20_000);
    node.subscribe("");
    node.run_to(49_000);
    assert_eq!(node.naming.view().counters().subscriptions, 1);
    node.run_to(50_020);
    assert_eq!((node.naming.view().counters().subscriptions, node.naming.view().counters().clients), (0, 0));
}

#[test]
fn returning_client_does_not_leak_timers() {
    let mut node = node();
    node.register(at(81));
    let mut timers = Vec::new();
    for round in 0..20 {
        node.register(at(80));
        timers.push(node.naming.wheel.len());
        for beat in 0..7 {
            node.run_to(round * 35_000 + (beat + 1) * 5_000);
            assert!(node.beat(81, None).known);
        }
        assert_eq!((node.listed().len(), node.naming.view().counters().clients), (1, 1));
    }
    // Timers from the last 180 s are still pending.
    assert!(timers.iter().all(|timers| *timers <= 10), "{timers:?}");
}

#[test]
fn n107_client_and_publications_expire_after_180_s_idle() {
    let mut node = node();
    node.register(with(80, &[(KEY_DELETE_TIMEOUT, "1000000")]));
    node.run_to(179_000);
    assert_eq!(node.listed(), [(80, false)]);
    node.run_to(180_020);
    assert_eq!(node.listed(), []);
    assert_eq!(node.naming.view().counters().clients, 0);
}

#[test]
fn n068_n069_an_overlay_survives_registration_and_the_loss_of_its_client() {
    let mut node = node();
    node.register(at(80));
    let overlay = Some(Overlay { weight: Some(5.0), enabled: Some(false), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.step(|naming, now| naming.disconnect(now, &ClientId::address(IP, 80, true)));
    node.run_to(30_000);
    node.register(at(80));
    let listed = node.published[&web()].instances[0].clone();
    assert_eq!((listed.weight, listed.enabled), (5.0, false));
}

#[test]
fn overrides_end_when_the_last_client_of_their_instance_deregisters() {
    type Ending = fn(&mut Naming, Millis, [&ClientId; 2]);
    let endings: [(Ending, bool); 4] = [
        (|naming, now, [first, _]| naming.deregister(now, first, &web()), true),
        (|naming, now, [first, _]| naming.register(now, first, &web(), at(81)).unwrap(), true),
        (
            |naming, now, [first, second]| {
                naming.retain_connection(now, first);
                naming.deregister_at(now, second, &web(), Some((IP, 80)));
            },
            true,
        ),
        (
            |naming, now, [first, second]| {
                naming.register(now, second, &web(), at(80)).unwrap();
                naming.deregister(now, first, &web());
            },
            false,
        ),
    ];
    for (index, (ending, is_enabled)) in endings.into_iter().enumerate() {
        let (mut node, clients) = (node(), ["1_x_1", "2_x_2"].map(|id| ClientId::Connection(id.into())));
        node.step(|naming, now| {
            naming.batch_register(now, &clients[0], &web(), vec![at(80), at(81)]).unwrap()
        });
        let overlay = Some(Overlay { enabled: Some(false), ..Overlay::default() });
        node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
        node.step(|naming, now| ending(naming, now, clients.each_ref()));
        node.register(at(80));
        assert_eq!(node.published[&web()].instances[0].enabled, is_enabled, "ending {index}");
    }
}

#[test]
fn only_the_leader_removes_expired_rows() {
    let mut node = node();
    node.register(at(80));
    let overlay = Some(Overlay { weight: Some(5.0), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.step(|naming, now| naming.disconnect(now, &ClientId::address(IP, 80, true)));
    for is_leader in [false, true] {
        assert_eq!(node.rows.0.len(), 1);
        node.role = GroupRole { is_leader };
        node.run_to(node.now.0 + 130_000);
    }
    assert_eq!(node.rows.0.len(), 0);
}

#[test]
fn n086_n087_overlay_expires_60_s_after_its_instance() {
    let mut node = node();
    node.register(at(80));
    let overlay = Some(Overlay { weight: Some(5.0), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.step(|naming, now| naming.disconnect(now, &ClientId::address(IP, 80, true)));
    node.run_to(59_000);
    assert_eq!(node.rows.0.len(), 1);
    node.run_to(66_000);
    assert_eq!(node.rows.0.len(), 0);
}

#[test]
fn n087_overlay_is_kept_when_its_instance_returns_and_is_pushed_at_once() {
    let (mut node, client) = (node(), ClientId::Connection("1_x_1".into()));
    let overlay = Some(Overlay { enabled: Some(false), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.subscribe("");
    node.run_to(5_000);
    // A real node also runs due timers while it handles a request.
    node.step(|naming, now| {
        naming.register(now, &client, &web(), at(80)).unwrap();
        naming.tick(now);
    });
    node.run_to(200_000);
    assert!(!node.published[&web()].instances[0].enabled);
}

#[test]
fn n147_n148_empty_service_expires_after_60_s_and_metadata_60_s_later() {
    let mut node = node();
    node.propose(Command::CreateService { service: web(), metadata: ServiceMetadata::default() });
    node.run_to(59_000);
    assert!(node.published.contains_key(&web()));
    node.run_to(121_000);
    assert!(!node.published.contains_key(&web()));
    assert_eq!(node.rows.0.len(), 1, "metadata stays for another minute");
    node.run_to(190_000);
    assert_eq!(node.rows.0.len(), 0);
}

#[test]
fn empty_service_that_is_marked_to_be_kept_does_not_expire() {
    let mut node = node();
    let metadata = [(crate::model::service::KEY_KEEP, "true")].into_iter().collect();
    node.propose(Command::CreateService {
        service: web(),
        metadata: ServiceMetadata { metadata, ..ServiceMetadata::default() },
    });
    node.run_to(600_000);
    assert!(node.published.contains_key(&web()));
    assert_eq!(node.rows.0.len(), 1);
}

#[test]
fn metadata_of_a_service_that_comes_back_in_time_stays() {
    let mut node = node();
    node.propose(Command::CreateService {
        service: web(),
        metadata: ServiceMetadata { ephemeral: true, protect_threshold: 0.7, ..ServiceMetadata::default() },
    });
    node.run_to(125_000);
    node.register(with(80, &[(KEY_DELETE_TIMEOUT, "150000")]));
    node.run_to(250_000);
    assert_eq!(node.published[&web()].metadata.as_ref().map(|m| m.protect_threshold), Some(0.7));
}

#[test]
fn n126_identical_hosts_of_two_clients_appear_once() {
    let mut node = node();
    node.register(at(80));
    let connection = ClientId::Connection("1_10.0.0.9_1".into());
    node.step(|naming, now| naming.register(now, &connection, &web(), at(80))).unwrap();
    assert_eq!(node.listed(), [(80, true)]);
    node.step(|naming, now| naming.disconnect(now, &connection));
    assert_eq!(node.listed(), [(80, true)]);
}

#[test]
fn n103_instance_of_a_connection_needs_no_heartbeats_and_ends_with_it() {
    let mut node = node();
    let connection = ClientId::Connection("1_10.0.0.9_1".into());
    node.step(|naming, now| naming.register(now, &connection, &web(), at(80))).unwrap();
    node.run_to(600_000);
    assert_eq!(node.listed(), [(80, true)]);
    node.step(|naming, now| naming.disconnect(now, &connection));
    assert_eq!(node.listed(), []);
}

#[test]
fn n287_the_first_check_comes_after_2_to_7_s() {
    let mut first_probe_times = vec![];
    for seed in 0..200 {
        let mut node = TestNode::new(NamingOptions { seed, ..NamingOptions::default() });
        node.register_persistent(persistent(80));
        node.run_to(8_000);
        first_probe_times.push(node.probes[0].0.0);
    }
    assert!(first_probe_times.iter().all(|first| (2_000..=7_010).contains(first)), "{first_probe_times:?}");
    let early = first_probe_times.iter().filter(|first| **first < 4_500).count();
    assert!(early > 120, "biased to the low end: {early} of 200 in the first half");
}

fn run_until_probe(node: &mut TestNode) -> u64 {
    let start = node.now.0;
    for step in 1..100_000 {
        node.run_to(start + step * 10);
        if !node.probes.is_empty() {
            return node.now.0 - start;
        }
    }
    panic!("no check");
}

#[test]
fn n283_n285_n301_refused_target_fails_at_once_and_recovers_after_three_passes() {
    let mut node = node();
    node.register_persistent(persistent(80));
    run_until_probe(&mut node);
    node.report(Outcome::FailedNow);
    assert_eq!(node.listed(), [(80, false)]);
    for passes in 1..=3 {
        run_until_probe(&mut node);
        node.report(Outcome::Passed);
        assert_eq!(node.listed(), [(80, passes == 3)]);
    }
    let Some(Row::Instance(row)) = node.rows.0.values().next() else { unreachable!() };
    assert!(row.healthy, "the transition was stored");
}

#[test]
fn inconclusive_checks_never_change_health() {
    let mut node = node();
    node.register_persistent(persistent(80));
    for _ in 0..20 {
        run_until_probe(&mut node);
        node.report(Outcome::Inconclusive);
    }
    assert_eq!(node.listed(), [(80, true)]);
    let explained = node.naming.view().explain(node.now, &web(), IP, 80).unwrap();
    assert_eq!(explained.probe.unwrap().inconclusive, 20);
}

/// Returns a member of three that checks one instance and asks both others for a second opinion.
fn node_with_second_opinions() -> TestNode {
    node_with_second_opinions_and(CheckOverrides::default())
}

fn node_with_second_opinions_and(overrides: CheckOverrides) -> TestNode {
    let overrides = CheckOverrides { fall: Some(2), ..overrides };
    let rules = CheckRules::new(vec![CheckRule { overrides, ..CheckRule::default() }]);
    let mut node = TestNode::new(NamingOptions { rules, ..NamingOptions::default() });
    node.naming.join(NodeId(1));
    let others = [NodeId(2), NodeId(3)].map(|id| (id, true)).into();
    node.step(|naming, now| naming.set_view(now, MemberView { suspected: Default::default(), others }));
    let is_owned = |port: &u16| node.naming.owns(&ClientId::address(IP, *port, false));
    let port = (80..).find(is_owned).unwrap();
    node.register_persistent(persistent(port));
    node
}

fn fail_twice(node: &mut TestNode) {
    for _ in 0..2 {
        run_until_probe(node);
        node.report(Outcome::Failed);
    }
}

#[test]
fn second_opinions_can_overrule_a_failure() {
    let mut node = node_with_second_opinions();
    fail_twice(&mut node);
    assert!(node.listed()[0].1, "not confirmed yet");
    let (id, members) = node.opinion_requests.pop().unwrap();
    assert_eq!(members.iter().copied().collect::<BTreeSet<_>>(), [NodeId(2), NodeId(3)].into());
    fail_twice(&mut node);
    assert!(node.opinion_requests.is_empty(), "only one request is pending at a time");
    node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Passed, Outcome::Inconclusive]));
    assert!(node.listed()[0].1);
    let port = node.listed()[0].0;
    assert_eq!(
        node.naming.view().explain(node.now, &web(), IP, port).unwrap().probe.unwrap().unconfirmed_failures,
        1
    );

    fail_twice(&mut node);
    let (id, _) = node.opinion_requests.pop().unwrap();
    node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Passed, Outcome::Failed]));
    assert!(!node.listed()[0].1, "two of three see it fail");
    node.step(|naming, now| naming.receive_opinions(now, id, &[Outcome::Failed]));
    (0..3).for_each(|_| {
        run_until_probe(&mut node);
        node.report(Outcome::Passed);
    });
    assert!(node.listed()[0].1, "recovery needs no confirmation");
}

#[test]
fn lost_opinion_request_is_retried_and_node_without_serving_peers_decides_alone() {
    let mut node = node_with_second_opinions();
    fail_twice(&mut node);
    let (lost, _) = node.opinion_requests.pop().unwrap();
    node.run_to(node.now.0 + 11_000);
    node.probes.truncate(1);
    node.report(Outcome::Failed);
    fail_twice(&mut node);
    assert_eq!(node.opinion_requests.len(), 1);
    assert_eq!(node.opinion_requests[0].0, lost);

    let mut isolated = node_with_second_opinions();
    let others = [NodeId(2), NodeId(3)].map(|id| (id, false)).into();
    isolated.step(|naming, now| naming.set_view(now, MemberView { suspected: Default::default(), others }));
    fail_twice(&mut isolated);
    assert!(isolated.opinion_requests.is_empty());
    assert!(!isolated.listed()[0].1);
}

#[test]
fn n299_n298_switched_off_checks_and_none_checkers_start_nothing() {
    let mut node = node();
    node.register_persistent(persistent(80));
    node.step(|naming, now| {
        naming.override_switches(now, Switches { health_check_enabled: false, ..Switches::default() })
    });
    node.run_to(30_000);
    assert_eq!(node.probes.len(), 0);
    node.step(|naming, now| naming.override_switches(now, Switches::default()));
    let checker = CheckerSettings { kind: "NONE".into(), settings: BTreeMap::new() };
    let settings = ClusterSettings { checker, ..ClusterSettings::default() };
    let cluster = "DEFAULT".to_owned();
    node.propose(Command::UpdateCluster { service: web(), ephemeral: false, cluster, settings });
    assert!(node.naming.health_is_manual(&web(), "DEFAULT"));
    node.run_to(60_000);
    assert_eq!(node.probes.len(), 0);
}

#[test]
fn n150_n297_checks_use_the_cluster_port_but_mysql_uses_the_instance_port() {
    for (kind, port) in [("TCP", 9000), ("MYSQL", 80)] {
        let mut node = node();
        node.register_persistent(persistent(80));
        let checker = CheckerSettings { kind: kind.into(), settings: BTreeMap::new() };
        let settings = ClusterSettings {
            check_port: 9000,
            use_instance_port: false,
            checker,
            ..ClusterSettings::default()
        };
        let cluster = "DEFAULT".to_owned();
        node.propose(Command::UpdateCluster { service: web(), ephemeral: false, cluster, settings });
        run_until_probe(&mut node);
        assert_eq!(node.probes[0].1.target.port, port, "{kind}");
    }
}

#[test]
fn a_target_is_never_checked_twice_at_a_time() {
    let mut node = node();
    node.register_persistent(persistent(80));
    node.run_to(60_000);
    assert_eq!(node.probes.len(), 1);
    let overlapped = node.naming.view().counters().checks_overlapped;
    assert!(overlapped > 5, "{overlapped}");
    node.report(Outcome::Passed);
    node.run_to(70_000);
    assert_eq!(node.probes.len(), 1);
}

#[test]
fn overload_delays_checks_without_failing_them() {
    let limits = ProbeLimits { node: 2, host: 32, ..ProbeLimits::default() };
    let mut node = TestNode::new(NamingOptions { probe_limits: limits, ..NamingOptions::default() });
    (0..20).for_each(|port| node.register_persistent(persistent(port)));
    node.run_to(20_000);
    assert_eq!(node.probes.len(), 2);
    assert_eq!(node.naming.view().counters().checks_waiting, 18);
    for _ in 0..18 {
        node.report(Outcome::Passed);
    }
    let counters = node.naming.view().counters();
    assert_eq!((counters.checks_waiting, counters.checks_running), (0, 2));
    assert!(node.probes.last().is_some_and(|(_, job)| job.lateness > Millis(1_000)), "{:?}", node.probes);
    assert!(node.listed().iter().all(|(_, healthy)| *healthy));
}

#[test]
fn one_host_cannot_take_all_checks() {
    let limits = ProbeLimits { node: 100, host: 3, ..ProbeLimits::default() };
    let mut node = TestNode::new(NamingOptions { probe_limits: limits, ..NamingOptions::default() });
    (0..10).for_each(|port| node.register_persistent(persistent(port)));
    node.register_persistent(Instance { ip: "10.0.0.6".into(), ..persistent(80) });
    node.run_to(10_000);
    let hosts: Vec<&str> = node.probes.iter().map(|(_, job)| job.target.address.as_str()).collect();
    assert_eq!(hosts.iter().filter(|host| **host == IP).count(), 3);
    assert!(hosts.contains(&"10.0.0.6"));
}

#[test]
fn probe_result_for_a_removed_instance_is_ignored() {
    let mut node = node();
    node.register_persistent(persistent(80));
    run_until_probe(&mut node);
    node.propose(Command::DeregisterInstance { service: web(), address: at(80).address() });
    node.register_persistent(persistent(81));
    node.report(Outcome::FailedNow);
    assert_eq!(node.listed(), [(81, true)]);
    assert_eq!(node.naming.view().counters().checks_running, 0);
}

#[test]
fn n064_deleting_the_ephemeral_client_leaves_a_persistent_instance() {
    let mut node = node();
    node.register_persistent(persistent(80));
    node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 80, true), &web()));
    assert_eq!(node.listed(), [(80, true)]);
}

#[test]
fn n130_n131_only_an_empty_known_service_can_be_deleted() {
    let mut node = node();
    let error = node.naming.delete_service(&web()).unwrap_err();
    assert_eq!(error.to_string(), "service DEFAULT_GROUP@@web not found!");
    node.register(at(80));
    let error = node.naming.delete_service(&web()).unwrap_err();
    let text = "Service DEFAULT_GROUP@@web is not empty, can't be delete. Please unregister instance first";
    assert_eq!(error.to_string(), text);
    node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 80, true), &web()));
    node.step(|naming, _| naming.delete_service(&web())).unwrap();
    assert!(!node.published.contains_key(&web()));
}

#[test]
fn state_rebuilt_from_rows_equals_the_original() {
    let mut node = node();
    node.register_persistent(persistent(80));
    node.register_persistent(Instance { weight: 2.0, ..persistent(81) });
    let overlay = Some(Overlay { enabled: Some(false), ..Overlay::default() });
    node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
    node.propose(Command::UpdateService {
        service: web(),
        ephemeral: false,
        protect_threshold: 0.3,
        metadata: Metadata::new(),
        selector: crate::model::service::Selector::None,
    });
    let mut rebuilt = TestNode::new(NamingOptions::default());
    for (key, row) in node.rows.0.clone() {
        rebuilt.step(|naming, now| naming.apply_committed(now, RowChange { key, row: Some(row) }));
    }
    let (old, new) = (&node.published[&web()], &rebuilt.published[&web()]);
    assert_eq!(
        (&old.instances, &old.metadata, old.ephemeral),
        (&new.instances, &new.metadata, new.ephemeral)
    );
}

#[test]
fn many_empty_services_are_removed_in_several_steps_and_leave_nothing() {
    let (mut node, client) = (node(), ClientId::address(IP, 80, true));
    node.step(|naming, now| {
        for index in 0..3 * MAX_STEP_ITEMS {
            naming.register(now, &client, &ServiceKey::new("", "", &index.to_string()), at(80)).unwrap();
        }
        naming.disconnect(now, &client);
    });
    node.run_to(50_000);
    node.now = Millis(200_000);
    node.step(Naming::tick);
    assert_eq!(node.published.len(), 2 * MAX_STEP_ITEMS);
    node.run_to(200_000);
    assert_eq!(node.naming.view().counters(), NamingCounters::default());
    assert_eq!((node.published.len(), node.naming.registry.services.capacity()), (0, 0));
}
