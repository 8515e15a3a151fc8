//! The simulated world: nodes, network, clients, check targets and invariants.

mod absence;
mod clients;
mod clocks;
mod databases;
mod evaluations;
mod exemptions;
mod failovers;
mod fleet;
mod fleet_invariants;
mod invariants;
mod network;
mod nodes;
mod providers;
mod replication;
mod sites;
mod subscribers;
mod targets;
mod writers;
mod writes;

pub(crate) use absence::Absence;
pub(crate) use databases::Server;
pub(crate) use evaluations::Evaluations;
pub(crate) use fleet::Accident;
pub(crate) use invariants::Invariant;
pub(crate) use replication::Ids;

use muster_core::cluster::{DistroMessage, MemberList, ReportFailure};
use muster_core::events::{HealthHistory, ServiceTracker};
use muster_core::naming::{ListTimeFloor, Naming, ServiceSnapshot, Subscription, TargetId};
use muster_core::verdicts::plugin::Outcome;
use muster_core::{ClientId, Instance, ServiceKey};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use targets::{RaftModel, SimTarget};

const PROVIDER_IP: &str = "10.0.2.1";
const EPOCH: u64 = 1_700_000_000_000;
/// The time for which faults are injected.
const FAULT_PERIOD: u64 = 120_000;
/// The time for which clients and deployments change things. It outlasts the faults and the recovery from them, so
/// that every rule is also tested on a cluster that has had them.
const ACTIVE_PERIOD: u64 = FAULT_PERIOD + 90_000;
/// By now all nodes run, and none lists last-known instances.
const HOLD_ENDED_AT: u64 = FAULT_PERIOD + 110_000;
/// By now the connections of crashed nodes have expired too.
const SETTLED_AT: u64 = HOLD_ENDED_AT + 200_000;
/// Maximum time for a change to reach the other nodes.
const PROPAGATION_DELAY: u64 = 200;
/// Timeout of a liveness report.
const REPORT_DEADLINE: u64 = 3_000;

/// The faults to inject.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FaultPlan {
    pub(crate) nodes: usize,
    /// Packet loss in percent.
    pub(crate) loss: u64,
    pub(crate) partitions: bool,
    /// One link between two nodes is broken at a time; clients reach all nodes.
    pub(crate) broken_links: bool,
    pub(crate) crashes: bool,
    /// Half of the crashes are graceful shutdowns, and reconnecting clients deregister some instances.
    pub(crate) failovers: bool,
    /// All nodes sometimes crash together.
    pub(crate) blackouts: bool,
    /// There are also providers that reconnect as the real SDKs do.
    pub(crate) sdks: bool,
    /// Maximum clock skew, in milliseconds.
    pub(crate) skew: u64,
    /// Maximum time for which a background write waits for its commit, in milliseconds.
    pub(crate) commit_time: u64,
    /// Every probe fails on the largest minority of the nodes.
    pub(crate) lacks_routes: bool,
    /// A service under a check binding is deployed again and again.
    pub(crate) deployments: Option<Accident>,
    /// Another site has that service too.
    pub(crate) sites: bool,
    /// A deliberate bug that must violate an invariant.
    pub(crate) injected_bug: Option<InjectedBug>,
}

/// Deliberate bugs, which show that each invariant is really checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InjectedBug {
    /// A persistent registration is acknowledged but not stored.
    DropsAWrite,
    /// The first node sends no data after the active period.
    StopsReplicating,
    /// The first node sees no other members.
    IgnoresMembers,
    /// A snapshot is published twice.
    PublishesTwice,
    /// Last-known instances are not restored.
    DropsLastKnown,
    /// A nonexistent member owns a share of the clients.
    CountsUnknownMember,
    /// Health transitions are not stored.
    DropsHealthTransitions,
    /// A plugin fault counts as a failed check.
    CountsPluginFaults,
    /// Second opinions are inconclusive.
    IgnoresOpinions,
    /// Timers are always due.
    BusyLoops,
    /// Clients expire without an inquiry.
    DropsInquiries,
    /// A re-registration is acknowledged, but the previous one stays.
    DropsAnUpdate,
    /// A deregistration affects only the connection that sends it.
    IgnoresTheDeregisteredAddress,
    /// A connection that ends right after its return counts as the end of its provider.
    SettlesAtOnce,
    /// The binding is stored without `--readiness`.
    IgnoresReadiness,
    /// A newcomer is held back even if nothing else is left.
    HidesEveryNewcomer,
    /// A client that reconnects counts as a newcomer.
    ForgetsTheListedInstance,
    /// A failure hides its instance even if none passes.
    SparesNothing,
    /// Only its holder knows that an instance is retained.
    DropsRetention,
    /// A pass counts for later processes at its address.
    ReusesVerdicts,
    /// A lost connection counts as open.
    MissesLostConnections,
    /// Any healthy instance replaces a drained one.
    CountsPendingReplacements,
    /// A drain overrides the flag `enabled`, instead of setting its mark.
    DrainsByTheFlag,
    /// Any healthy instance ends an outage.
    RecoversByHealth,
    /// A heartbeat is replicated like a registration.
    WritesEveryHeartbeat,
    /// A node does not notice that it was frozen.
    MissesItsAbsence,
    /// A failed push is not retried.
    DropsRetries,
    /// The naming state does not learn that a service has a push filter.
    HidesTheFilter,
    /// No node reads the list times of the others.
    KeepsItsOwnListTime,
    /// A node takes the list time of another, but pushes nothing.
    FollowsWithoutPushes,
    /// The declaration of a single primary is lost.
    KeepsNoRecord,
    /// The first primary takes the record whenever it accepts writes.
    PrefersTheFirstServer,
    /// No result of a probe is stored once the first primary has gone.
    DropsPromotions,
    /// Probes report only roles, and none of the facts about the replication.
    IgnoresReplication,
    /// The state of a service is that of an earlier list.
    KeepsAnOldState,
    /// Callers get the copies of another site beside the own instances.
    MixesCopies,
    /// Copies are listed as those of a link are.
    ListsCopiesAsOwn,
}

enum Packet {
    Message(DistroMessage),
    Report { starting: bool, call: u64 },
    Response { starting: bool, call: u64 },
}

enum Event {
    Packet {
        from: usize,
        to: usize,
        packet: Packet,
    },
    /// A report times out unless it got a response.
    Deadline {
        node: usize,
        to: usize,
        call: u64,
        reason: ReportFailure,
    },
    Http(usize),
    Connection(usize),
    Provider(usize),
    Fleet,
    Site,
    Database(databases::DatabaseEvent),
    Subscriber(usize),
    PushTimeout(usize, Arc<Subscription>),
    WrongClock {
        node: usize,
        error: u64,
    },
    ReadListTimes,
    Beat(usize),
    InjectFaults,
    Restart(usize),
    Load(usize),
    Store(u16),
    Write(writes::WriteEvent),
    Replicate {
        node: usize,
        from: usize,
    },
    Probed {
        node: usize,
        incarnation: u64,
        id: TargetId,
        outcome: Outcome,
    },
    Opinions {
        node: usize,
        incarnation: u64,
        id: TargetId,
        outcomes: Vec<Outcome>,
    },
}

struct SimNode {
    naming: Naming,
    members: MemberList,
    published: BTreeMap<ServiceKey, Arc<ServiceSnapshot>>,
    events: (ServiceTracker, HealthHistory),
    /// Whether it has taken the outages of the others.
    has_adopted: bool,
    skew: u64,
    /// The time for which it was frozen, which its clock does not count.
    paused: u64,
    /// The lead of its date over its clock.
    date_lead: u64,
    /// Whether it refuses clients until it has reloaded.
    is_reloading: bool,
    /// Start time, which identifies the incarnation.
    started: u64,
    ready: bool,
    /// Reports in flight.
    calls: BTreeSet<u64>,
}

struct HttpClient {
    id: ClientId,
    side: usize,
    alive: bool,
    services: BTreeSet<usize>,
    /// Time of its last registration.
    since: u64,
    /// The same in each service.
    registered: BTreeMap<usize, u64>,
}

struct GrpcClient {
    port: u16,
    id: ClientId,
    node: usize,
    /// Counts its connections, and is the weight of the instances that it registers.
    incarnation: u64,
    services: BTreeSet<usize>,
    /// Time of its last registration or deregistration in each service.
    written: BTreeMap<usize, u64>,
}

pub(crate) struct World {
    plan: FaultPlan,
    /// Whether every effect is printed, as the variable `TRACE` demands.
    is_traced: bool,
    random: u64,
    now: u64,
    nodes: Vec<Option<SimNode>>,
    /// The lists that each crashed node had on disk.
    last_known: Vec<Vec<(ServiceKey, Vec<Instance>)>>,
    list_time_floors: Vec<ListTimeFloor>,
    /// The partition of each node.
    side: Vec<usize>,
    /// Two nodes that cannot reach each other.
    broken_link: Option<[usize; 2]>,
    fault_times: exemptions::FaultTimes,
    pub(crate) evaluations: Evaluations,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, Event>,
    next_event: u64,
    http: Vec<HttpClient>,
    grpc: Vec<GrpcClient>,
    providers: Vec<providers::Provider>,
    fleet: fleet::Fleet,
    databases: databases::Databases,
    subscribers: subscribers::Subscribers,
    absence: absence::AbsenceState,
    calls: u64,
    /// Number of addresses given to clients.
    deployments: u16,
    crashes: Vec<u64>,
    /// A service that always has a provider.
    stable: ServiceKey,
    durable: RaftModel,
    targets: BTreeMap<String, SimTarget>,
}

fn service(index: usize) -> ServiceKey {
    ServiceKey::new("", "", &format!("s{index}"))
}

/// Returns the service of the persistent instances.
fn db() -> ServiceKey {
    ServiceKey::new("", "", "db")
}

fn address(node: usize) -> String {
    format!("10.1.0.{node}:8848")
}

impl World {
    pub(crate) fn new(seed: u64, plan: FaultPlan) -> Self {
        let mut world = Self {
            plan,
            is_traced: std::env::var_os("TRACE").is_some(),
            random: (seed + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1,
            now: 0,
            nodes: Vec::new(),
            last_known: vec![Vec::new(); plan.nodes],
            list_time_floors: vec![ListTimeFloor::default(); plan.nodes],
            side: vec![0; plan.nodes],
            broken_link: None,
            fault_times: exemptions::FaultTimes::default(),
            evaluations: Evaluations::default(),
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_event: 0,
            http: Vec::new(),
            grpc: Vec::new(),
            providers: Vec::new(),
            fleet: fleet::Fleet::default(),
            databases: databases::Databases::default(),
            subscribers: subscribers::Subscribers::default(),
            absence: absence::AbsenceState::default(),
            calls: 0,
            deployments: 0,
            crashes: Vec::new(),
            stable: service(0),
            durable: RaftModel::default(),
            targets: BTreeMap::new(),
        };
        world.add_targets();
        world.nodes.resize_with(plan.nodes, || None);
        (0..plan.nodes).for_each(|node| world.start(node));
        for index in 0..6 {
            let id = ClientId::address(&format!("10.0.0.{index}"), 80, true);
            world.http.push(HttpClient {
                id,
                side: 0,
                alive: true,
                services: BTreeSet::new(),
                since: 0,
                registered: BTreeMap::new(),
            });
            let at = world.up_to(3_000);
            world.schedule(at, Event::Http(index));
            let beat = world.up_to(5_000);
            world.schedule(beat, Event::Beat(index));
        }
        for index in 0..3_u16 {
            let id = ClientId::Connection("none".into());
            let client = GrpcClient {
                port: 9_000 + index,
                id,
                node: usize::MAX,
                incarnation: 0,
                services: BTreeSet::new(),
                written: BTreeMap::new(),
            };
            world.grpc.push(client);
            let at = 6_000 + world.up_to(1_000);
            world.schedule(at, Event::Connection(usize::from(index)));
        }
        if plan.sdks {
            world.add_providers();
        }
        if plan.deployments.is_some() {
            world.add_fleet();
        }
        if plan.sites {
            world.schedule(4_000, Event::Site);
        }
        world.schedule(7_000, Event::InjectFaults);
        world
    }

    pub(crate) fn run(mut self) -> Evaluations {
        self.add_subscribers();
        self.run_to(FAULT_PERIOD);
        self.heal();
        let healed_at = self.last_network_fault().unwrap_or_default().max(FAULT_PERIOD);
        self.run_to(healed_at + exemptions::RECOVERS_WITHIN);
        self.assert_serving_nodes_converged();
        self.run_to(HOLD_ENDED_AT);
        self.assert_converged();
        self.run_to(SETTLED_AT);
        self.assert_converged();
        self.assert_no_write_lost();
        self.assert_health_matches_targets();
        self.assert_states_match_processes();
        self.evaluations
    }

    fn next_random(&mut self) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        self.random.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 11
    }

    fn up_to(&mut self, max: u64) -> u64 {
        self.next_random() % (max + 1)
    }

    fn schedule(&mut self, delay: u64, event: Event) {
        self.next_event += 1;
        self.events.insert(self.next_event, event);
        self.queue.push(Reverse((self.now + delay, self.next_event)));
    }

    fn is_fault_period(&self) -> bool {
        self.now < FAULT_PERIOD
    }

    fn is_active_period(&self) -> bool {
        self.now < ACTIVE_PERIOD
    }

    fn run_to(&mut self, end: u64) {
        for step in 0.. {
            self.assert_invariant(Invariant::Termination, step < 1_000_000, || {
                format!("at {}: {}", self.now, self.describe_pending_work())
            });
            let next = self.queue.peek().map(|Reverse((at, _))| *at);
            let due = (0..self.nodes.len()).filter_map(|node| Some((self.deadline(node)?, node))).min();
            match (next, due) {
                (Some(at), due) if at <= end && due.is_none_or(|(due, _)| at <= due) => {
                    let Reverse((at, id)) = self.queue.pop().unwrap();
                    self.now = at.max(self.now);
                    let event = self.events.remove(&id).unwrap();
                    self.handle(event);
                }
                (_, Some((due, node))) if due <= end => {
                    self.now = due.max(self.now);
                    self.tick(node);
                }
                _ => break,
            }
        }
        self.now = end;
    }

    fn describe_pending_work(&self) -> String {
        let nodes = self.nodes.iter().flatten();
        let lines = nodes.map(|node| {
            format!(
                "{:?} {:?} {:?}",
                node.naming.next_deadline(),
                node.members.next_deadline(),
                node.naming.distro_counters()
            )
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Packet { from, to, packet } => self.arrive(from, to, packet),
            Event::Deadline { node, to, call, reason } => self.report_timed_out(node, to, call, reason),
            Event::Http(client) => self.http(client),
            Event::Connection(client) => self.connection(client),
            Event::Provider(index) => self.provide(index),
            Event::Fleet => self.run_fleet(),
            Event::Site => self.read_site(),
            Event::Database(event) => self.handle_database_event(event),
            Event::Subscriber(index) => self.run_subscriber(index),
            Event::PushTimeout(node, to) => self.retry_push(node, &to),
            Event::WrongClock { node, error } => self.serve_with_wrong_clock(node, error),
            Event::ReadListTimes => self.read_list_times(),
            Event::Beat(client) => {
                self.assert_stable_service_listed();
                self.assert_connections_listed();
                self.beat(client);
            }
            Event::InjectFaults => self.inject_faults(),
            Event::Restart(node) => self.start(node),
            Event::Load(node) => drop(self.step(node, |naming, now| naming.load(now))),
            Event::Store(port) => self.store(port),
            Event::Write(event) => self.handle_write_event(event),
            Event::Replicate { node, from } => self.replicate(node, from),
            Event::Probed { node, incarnation, id, outcome } if self.incarnation(node) == incarnation => {
                self.probed(node, id, outcome);
            }
            Event::Opinions { node, incarnation, id, outcomes } if self.incarnation(node) == incarnation => {
                self.step(node, |naming, now| naming.receive_opinions(now, id, &outcomes));
            }
            Event::Probed { .. } | Event::Opinions { .. } => {}
        }
    }
}
