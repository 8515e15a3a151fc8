//! Database servers with roles in a service that has one primary, and the members' fitness.
//!
//! The other clients are silent here. Probes see the true state of a server, and the writes that follow from
//! them are lost, delayed and reordered while `has_faulty_writes` is set.

use super::replication::{Ids, Replication};
use super::writers::Writers;
use super::{Event, InjectedBug, World};
use muster_core::cluster::fitness::{Defect, Fitness};
use muster_core::model::service::{CheckerSettings, ClusterSettings, Selector};
use muster_core::naming::{Naming, ProbeJob, ProbeReport, TargetId};
use muster_core::persist::Command;
use muster_core::primary::PrimaryOp;
use muster_core::verdicts::plugin::{Outcome, Verdict};
use muster_core::{Instance, Millis, ServiceKey};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const DATABASE_IP: &str = "10.3.0.1";
/// The interval at which a real member reviews its fitness.
const FITNESS_INTERVAL: u64 = 100;
/// The default timeout of a probe.
const PROBE_TIMEOUT: u64 = 500;
/// Maximum time from a proposal to its commit.
pub(super) const MAX_WRITE_DELAY: u64 = 3_000;

/// The true state of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    Writable,
    ReadOnly,
    /// It refuses connections.
    Stopped,
    /// It accepts connections, and does not respond.
    Frozen,
    /// It rejects the password of the check, which gives no verdict.
    Locked,
}

pub(super) enum DatabaseEvent {
    Probed { node: usize, incarnation: u64, id: TargetId, verdict: Verdict },
    Commit { node: usize, command: Command },
    ReviewFitness,
}

#[derive(Default)]
pub(super) struct Databases {
    /// By port.
    pub(super) servers: BTreeMap<u16, Server>,
    /// Whether the check passes replicas, so that writers select by the published role.
    pub(super) passes_replicas: bool,
    pub(super) has_faulty_writes: bool,
    /// Members, each with the port of a server that it cannot reach.
    lost_routes: Vec<(usize, u16)>,
    /// Whether every proposal to create the record is lost.
    loses_first_record: bool,
    /// The time by which changes of health are committed later than other writes.
    health_delay: u64,
    /// That of each running member, and its incarnation.
    fitness: BTreeMap<usize, (u64, Fitness)>,
    pub(super) writers: Writers,
    pub(super) replication: Replication,
    /// Whether the check lets only `read_only` decide the role.
    pub(super) has_two_masters: bool,
}

pub(super) fn orders_db() -> ServiceKey {
    ServiceKey::new("", "", "orders-db")
}

fn server_at(port: u16) -> Instance {
    Instance { ephemeral: false, ..Instance::new(DATABASE_IP, port) }
}

impl World {
    /// Creates the service with a writable server at port 1 and replicas at ports 2 and 3, as the manual does.
    pub(crate) fn start_databases(&mut self, has_single_primary: bool, passes_replicas: bool) {
        self.create_database_service(has_single_primary, passes_replicas);
        self.add_first_servers();
    }

    /// Like [`Self::start_databases`], with a check that follows the replication, and so implies the record.
    pub(crate) fn start_replication(&mut self, ids: Ids, passes_replicas: bool) {
        self.prepare_replication(ids, passes_replicas);
        [2, 3].into_iter().for_each(|port| self.repoint(port, 1));
        // An implied record restricts nothing at first, so only a pass of the primary holds back the others.
        self.add_server(1, Server::Writable);
        self.wait(10_000);
        self.add_first_servers();
    }

    /// Creates that service without servers.
    pub(crate) fn prepare_replication(&mut self, ids: Ids, passes_replicas: bool) {
        self.databases.replication.ids = ids;
        self.create_database_service(false, passes_replicas);
    }

    fn create_database_service(&mut self, has_single_primary: bool, passes_replicas: bool) {
        let is_between_members =
            |event: &Event| matches!(event, Event::Packet { .. } | Event::Deadline { .. } | Event::Load(_));
        self.events.retain(|_, event| is_between_members(event));
        self.queue.retain(|Reverse((_, id))| self.events.contains_key(id));
        self.databases.passes_replicas = passes_replicas;
        self.schedule(0, Event::Database(DatabaseEvent::ReviewFitness));
        self.wait(5_000);
        self.declare_single_primary(has_single_primary && !self.has_bug(InjectedBug::KeepsNoRecord));
        let follows = self.databases.replication.ids != Ids::None;
        let settings = follows.then(|| ("replication".to_owned(), "follow".to_owned())).into_iter().collect();
        let checker = CheckerSettings { kind: "MYSQL".into(), settings };
        let settings = ClusterSettings { checker, ..ClusterSettings::default() }.with_hide_failing(true);
        let settings = if follows { settings.with_default_options() } else { settings };
        let cluster = "DEFAULT".into();
        self.administer(&Command::UpdateCluster {
            service: orders_db(),
            ephemeral: false,
            cluster,
            settings,
        });
    }

    fn add_first_servers(&mut self) {
        for (port, state) in [(1, Server::Writable), (2, Server::ReadOnly), (3, Server::ReadOnly)] {
            self.add_server(port, state);
            self.wait(1_000);
        }
        self.wait(10_000);
    }

    pub(super) fn has_databases(&self) -> bool {
        !self.databases.servers.is_empty() || self.databases.replication.ids != Ids::None
    }

    pub(crate) fn declare_single_primary(&mut self, has_single_primary: bool) {
        let metadata = has_single_primary.then_some(("muster.single-primary", "true")).into_iter().collect();
        self.administer(&Command::UpdateService {
            service: orders_db(),
            ephemeral: false,
            protect_threshold: 0.0,
            metadata,
            selector: Selector::None,
        });
    }

    pub(crate) fn add_server(&mut self, port: u16, state: Server) {
        self.set_server(port, state);
        let prepare =
            |naming: &mut Naming, now| naming.prepare_persistent(now, &orders_db(), server_at(port));
        let instance = (0..self.plan.nodes).find_map(|node| self.step(node, prepare)?.ok());
        let instance = instance.unwrap_or_else(|| server_at(port));
        self.administer(&Command::RegisterInstance { service: orders_db(), instance });
    }

    pub(crate) fn deregister_server(&mut self, port: u16) {
        let address = server_at(port).address();
        self.administer(&Command::DeregisterInstance { service: orders_db(), address });
    }

    pub(crate) fn enable_server(&mut self, port: u16, is_enabled: bool) {
        self.administer(&Command::PatchOverlay {
            service: orders_db(),
            metadata_id: server_at(port).metadata_id(),
            enabled: Some(is_enabled),
            weight: None,
            metadata: None,
        });
    }

    /// Lets an operator choose the primary.
    pub(crate) fn choose_server(&mut self, port: u16) {
        self.databases.writers.chosen.insert(port);
        self.record_server(port);
    }

    fn record_server(&mut self, port: u16) {
        let op = PrimaryOp::Choose(server_at(port).metadata_id());
        self.administer(&Command::FollowPrimary { service: orders_db(), op, at: self.millis(0) });
    }

    pub(crate) fn expect_two_masters(&mut self) {
        self.databases.has_two_masters = true;
    }

    pub(crate) fn disturb_writes(&mut self) {
        self.databases.has_faulty_writes = true;
        self.databases.replication.faults_until = u64::MAX;
    }

    pub(crate) fn lose_first_record(&mut self, is_lost: bool) {
        self.databases.loses_first_record = is_lost;
    }

    pub(crate) fn delay_health_writes(&mut self, millis: u64) {
        self.databases.health_delay = millis;
    }

    pub(crate) fn set_server(&mut self, port: u16, state: Server) {
        self.trace(format_args!("server {port} is {state:?}"));
        self.observe_writers();
        self.databases.servers.insert(port, state);
        self.databases.replication.data(port);
        self.observe_writers();
    }

    /// Commits an operator's write through any member that has a quorum.
    fn administer(&mut self, command: &Command) {
        let _ = (0..self.plan.nodes)
            .any(|node| self.nodes[node].is_some() && self.commit(node, command).is_some());
    }

    pub(crate) fn wait(&mut self, millis: u64) {
        self.run_to(self.now + millis);
    }

    /// Returns the member that probes a server, in the view of the first that runs.
    pub(crate) fn prober_of(&self, port: u16) -> usize {
        let member = self
            .nodes
            .iter()
            .flatten()
            .find_map(|node| node.naming.view().responsible_member(DATABASE_IP, port));
        member.map_or(0, |id| id.0 as usize - 1)
    }

    /// Stops a member until [`Self::start_member`].
    pub(crate) fn kill_member(&mut self, node: usize) {
        self.crash(node, 0);
        self.databases.replication.faults_until = u64::MAX;
        self.events.retain(|_, event| !matches!(event, Event::Restart(restarted) if *restarted == node));
        self.queue.retain(|Reverse((_, id))| self.events.contains_key(id));
    }

    pub(crate) fn start_member(&mut self, node: usize) {
        if self.nodes[node].is_none() {
            self.start(node);
        }
    }

    /// Cuts a member off from the others, but not from the servers.
    pub(crate) fn isolate_member(&mut self, node: usize) {
        self.side[node] = 1;
    }

    /// Repairs the network, and starts all members.
    pub(crate) fn end_faults(&mut self) {
        self.databases.has_faulty_writes = false;
        self.databases.replication.faults_until = self.now;
        self.heal();
        (0..self.plan.nodes).for_each(|node| self.start_member(node));
    }

    pub(super) fn verdict_of(&self, port: u16, state: Server) -> Verdict {
        let (outcome, role) = match state {
            Server::Writable => (Outcome::Passed, Some("primary")),
            Server::ReadOnly if self.databases.passes_replicas => (Outcome::Passed, Some("replica")),
            Server::ReadOnly => (Outcome::Failed, Some("replica")),
            Server::Stopped => (Outcome::FailedNow, None),
            Server::Frozen => (Outcome::Failed, None),
            Server::Locked => (Outcome::Inconclusive, None),
        };
        let mut facts = Vec::from_iter(role.map(|role| ("role", role.to_owned())));
        if role.is_some() {
            facts.extend(self.replication_facts(port, state == Server::Writable));
        }
        let facts = facts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Verdict { facts, ..Verdict::from_host(outcome, "simulated", "") }
    }

    /// Lets the probes of one member time out at one server.
    pub(crate) fn lose_route(&mut self, node: usize, port: u16) {
        self.databases.lost_routes.push((node, port));
    }

    pub(super) fn probe_database(&mut self, node: usize, job: &ProbeJob) {
        let port = job.target.port;
        let is_unreachable = self.databases.lost_routes.contains(&(node, port));
        let state = if is_unreachable { Server::Frozen } else { self.databases.servers[&port] };
        let delay = if state == Server::Frozen { PROBE_TIMEOUT } else { 1 + self.up_to(40) };
        let incarnation = self.incarnation(node);
        let event =
            DatabaseEvent::Probed { node, incarnation, id: job.id, verdict: self.verdict_of(port, state) };
        self.schedule(delay, Event::Database(event));
    }

    pub(super) fn propose_for_database(&mut self, node: usize, command: &Command) {
        let is_first_record =
            matches!(command, Command::FollowPrimary { op: PrimaryOp::Reconcile { .. }, .. });
        if is_first_record && self.databases.loses_first_record {
            return;
        }
        let luck = if self.databases.has_faulty_writes { self.up_to(9) } else { u64::MAX };
        let delay = match luck {
            0 => return,
            1 => self.up_to(MAX_WRITE_DELAY),
            _ if matches!(command, Command::SetHealth { .. }) => 5 + self.databases.health_delay,
            _ => 5,
        };
        self.schedule(delay, Event::Database(DatabaseEvent::Commit { node, command: command.clone() }));
    }

    pub(super) fn handle_database_event(&mut self, event: DatabaseEvent) {
        match event {
            DatabaseEvent::Probed { node, incarnation, id, verdict }
                if self.incarnation(node) == incarnation =>
            {
                let report = ProbeReport { verdict, duration: Millis(5), state: None, is_shareable: false };
                self.step(node, |naming, now| naming.complete_probe(now, id, report));
            }
            DatabaseEvent::Probed { .. } => {}
            DatabaseEvent::Commit { node, command } => {
                let has_first_primary = self.databases.servers.get(&1) == Some(&Server::Writable);
                if has_first_primary || !self.has_bug(InjectedBug::DropsPromotions) {
                    self.commit(node, &command);
                }
            }
            DatabaseEvent::ReviewFitness => {
                (0..self.plan.nodes).for_each(|node| self.review_fitness(node));
                if self.has_bug(InjectedBug::PrefersTheFirstServer) {
                    self.record_server(1);
                }
                self.observe_writers();
                self.replicate_data();
                self.schedule(FITNESS_INTERVAL, Event::Database(DatabaseEvent::ReviewFitness));
            }
        }
    }

    /// Gives a member its fitness. As in a real one, the quorum returns before the missed entries do.
    pub(super) fn review_fitness(&mut self, node: usize) {
        if self.nodes[node].is_none() {
            return;
        }
        let reached =
            (0..self.plan.nodes).filter(|other| self.nodes[*other].is_some() && !self.is_cut(node, *other));
        let has_quorum = reached.count() * 2 > self.plan.nodes;
        let previous = self.fitness_of(node);
        let has_caught_up = previous
            .is_some_and(|previous| previous.has_caught_up || (has_quorum && self.has_applied_all(node)));
        let defect = (!has_caught_up).then_some(Defect::Starting);
        let is_disconnected = has_caught_up && !has_quorum;
        let fitness = Fitness { defect, is_withdrawn: false, has_quorum, has_caught_up, is_disconnected };
        if previous != Some(fitness) {
            self.databases.fitness.insert(node, (self.incarnation(node), fitness));
            self.step(node, |naming, now| naming.set_fitness(now, fitness));
        }
        if has_quorum && !self.has_applied_all(node) {
            let delay = self.up_to(1_000);
            self.schedule(delay, Event::Replicate { node, from: node });
        }
    }

    pub(super) fn fitness_of(&self, node: usize) -> Option<Fitness> {
        let (incarnation, fitness) = self.databases.fitness.get(&node)?;
        (self.nodes[node].is_some() && *incarnation == self.incarnation(node)).then_some(*fitness)
    }
}
