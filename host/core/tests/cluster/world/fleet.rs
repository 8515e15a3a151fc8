//! A service under a check binding, with a pipeline that deploys, drains and stops its processes.

use super::exemptions::Exemption;
use super::{Event, HOLD_ENDED_AT, InjectedBug, World};
use muster_core::checks::check_binding::{BindingScope, BoundCheck};
use muster_core::cluster::NodeId;
use muster_core::model::listed::Health;
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::naming::{Heartbeat, ProbeJob, ServiceSnapshot};
use muster_core::persist::Command;
use muster_core::verdicts::check_state::CheckState;
use muster_core::verdicts::plugin::Outcome;
use muster_core::{ClientId, Instance, Listed, ServiceKey};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

pub(super) const FLEET_IP: &str = "10.0.3.1";
/// The interval at which the processes and the pipeline act.
const STEP: u64 = 500;
const BEAT_INTERVAL: u64 = 5_000;
const NEVER: u64 = u64::MAX;
const RIGHT_CHECK: &str = "HTTP";
const WRONG_CHECK: &str = "WRONG";

pub(super) fn shop() -> ServiceKey {
    ServiceKey::new("prod", "", "shop")
}

/// The accidents that accompany the deployments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accident {
    /// Processes are killed, and others answer at their addresses.
    Kills,
    /// A check that nothing passes is bound and undone.
    WrongCheck,
    /// All processes stop working together.
    Outages,
}

/// Whether a process has entered service, which it does once all nodes have shown it as passing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Admission {
    #[default]
    Pending,
    /// The process is in service, but a record without its pass may still arrive, for this reason.
    AtRisk(Exemption),
    /// All nodes have had the pass of the same live registration, and none has missed a later registration.
    Confirmed,
}

/// The truth about a process. Its index, plus 1, is the weight of its instance.
#[derive(Debug, Default)]
pub(super) struct Process {
    pub(super) port: u16,
    pub(super) uses_grpc: bool,
    pub(super) started: u64,
    /// The time in which it can serve calls.
    pub(super) works: Range<u64>,
    pub(super) has_stopped: bool,
    pub(super) drained: Option<u64>,
    /// The time at which it vanished with its connection. Another program then takes its address.
    pub(super) lost: Option<u64>,
    /// Whether all nodes knew of its failure at that time.
    pub(super) was_failing: bool,
    /// The number of changes of the binding at its start, unless a node that lagged has registered or probed it.
    pub(super) newcomer_under: Option<usize>,
    /// When it replaced the instance of another process.
    pub(super) replaced_another: Option<u64>,
    /// Whether all nodes were ready at its start, and none listed its address.
    pub(super) has_free_address: bool,
    pub(super) admission: Admission,
    /// Its client, and the node and the incarnation that it has registered with.
    session: Option<(ClientId, usize, u64)>,
}

impl Process {
    /// Returns whether the process has entered service, and works at `now`.
    pub(super) fn serves_at(&self, now: u64) -> bool {
        self.admission != Admission::Pending && self.works.contains(&now)
    }

    /// Returns the two exemptions under which the process may lose its pass, and whether each applies.
    pub(super) fn risks_to_pass(&self) -> [(Exemption, bool); 2] {
        [Exemption::RetainedPass, Exemption::MissedRegistration]
            .map(|risk| (risk, self.admission == Admission::AtRisk(risk)))
    }

    /// Returns whether `listed`, the instance of this process, is unhealthy for lack of heartbeats.
    pub(super) fn misses_heartbeats(&self, listed: &Listed) -> bool {
        !self.uses_grpc && !listed.healthy && listed.health() == Health::ReportedDown
    }
}

#[derive(Default)]
pub(super) struct Fleet {
    pub(super) processes: Vec<Process>,
    /// The index of each change of the binding in the log. Every second one is wrong.
    pub(super) bindings: Vec<usize>,
    pub(super) binding_changed_at: u64,
    /// The start of the last probe that passed, by port.
    last_pass: BTreeMap<u16, u64>,
    /// The stamp of the latest registration that a node has sent or received, by client and node.
    pub(super) stamps: BTreeMap<(ClientId, usize), u64>,
    /// The time since which the nodes have differed, by port.
    pub(super) disputes: BTreeMap<u16, u64>,
    /// When all members last had the same state for the service.
    pub(super) states_agreed_at: u64,
    /// The list of [`InjectedBug::KeepsAnOldState`].
    pub(super) old_list: Option<Arc<ServiceSnapshot>>,
}

impl Fleet {
    pub(super) fn process(&self, instance: &Instance) -> &Process {
        &self.processes[instance.weight as usize - 1]
    }

    pub(super) fn has_passed(&self, process: &Process) -> bool {
        self.last_pass.get(&process.port).is_some_and(|at| *at >= process.started)
    }

    pub(super) fn running(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|index| !self.processes[*index].has_stopped).collect()
    }

    fn latest_at(&self, port: u16) -> &Process {
        self.processes.iter().rfind(|process| process.port == port).unwrap()
    }

    pub(super) fn instance(&self, index: usize) -> Instance {
        Instance { weight: index as f64 + 1.0, ..Instance::new(FLEET_IP, self.processes[index].port) }
    }

    fn has_wrong_check(&self) -> bool {
        self.bindings.len().is_multiple_of(2)
    }
}

impl World {
    pub(super) fn add_fleet(&mut self) {
        self.change_binding(0);
        for port in 1..=3 {
            self.launch(port, 0);
        }
        // After the nodes are ready, and before the first fault.
        self.schedule(4_000, Event::Fleet);
    }

    pub(super) fn run_fleet(&mut self) {
        // Once all have reconnected, only the heartbeats are left.
        self.schedule(if self.now < HOLD_ENDED_AT { STEP } else { BEAT_INTERVAL }, Event::Fleet);
        self.inspect_fleet();
        for index in self.fleet.running() {
            if self.fleet.processes[index].drained.is_some_and(|at| self.now > at + 2_000) {
                self.stop_process(index);
            } else {
                self.keep_registered(index);
            }
        }
        let Some(node) = self.node_on_any_side() else { return };
        if self.is_active_period() && self.up_to(3) == 0 {
            self.operate(node);
        } else if !self.is_active_period() && self.fleet.has_wrong_check() {
            self.change_binding(node);
        }
    }

    fn node_on_any_side(&mut self) -> Option<usize> {
        let side = self.up_to(1) as usize;
        self.any_node(side).or_else(|| self.any_node(1 - side))
    }

    /// Returns the list of a node that is ready.
    pub(super) fn fleet_list(&self, node: usize) -> Option<&Arc<ServiceSnapshot>> {
        self.nodes[node]
            .as_ref()
            .filter(|node| node.ready)?
            .published
            .get(&shop())
            .filter(|list| list.exists_here())
    }

    /// Returns whether all nodes are ready, and show a process in this state.
    pub(super) fn all_show(&self, index: usize, state: CheckState) -> bool {
        let own = self.fleet.instance(index);
        (0..self.plan.nodes).all(|node| {
            let listed = self.fleet_list(node).and_then(|list| list.find(FLEET_IP, own.port, "DEFAULT"));
            listed.is_some_and(|one| one.weight == own.weight && one.check_state() == Some(state))
        })
    }

    /// Returns whether the process of an instance is connected to a member that is down in a node's view.
    pub(super) fn seems_holder_down(&self, node: usize, instance: &Instance) -> bool {
        let Some((ClientId::Connection(_), holder, _)) = &self.fleet.process(instance).session else {
            return false;
        };
        *holder != node && self.view(node).is_some_and(|view| !view.is_serving(NodeId(*holder as u64 + 1)))
    }

    /// Returns the number of changes of the binding that a node has applied.
    pub(super) fn bindings_at(&self, node: usize) -> usize {
        self.fleet.bindings.iter().filter(|index| **index < self.durable.applied[&node]).count()
    }

    fn operate(&mut self, node: usize) {
        let running = self.fleet.running();
        if running.len() < 2 {
            return self.scale_out();
        }
        let chosen = running[self.up_to(running.len() as u64 - 1) as usize];
        match (self.up_to(15), self.plan.deployments) {
            (0..=4, _) if running.len() < 6 => self.scale_out(),
            (5..=8, _) => self.drain(node, chosen),
            (9, _) => self.restart_in_place(chosen),
            (10 | 11, Some(Accident::Kills)) => self.break_process(chosen),
            (12.., Some(Accident::Kills)) => self.lose_broken_process(chosen),
            (10, Some(Accident::WrongCheck)) => self.change_binding(node),
            (10, Some(Accident::Outages)) => running.into_iter().for_each(|index| self.break_process(index)),
            _ => {}
        }
    }

    /// Binds the right check, or the wrong one if the right one is bound.
    fn change_binding(&mut self, node: usize) {
        let kind = if self.fleet.has_wrong_check() { RIGHT_CHECK } else { WRONG_CHECK };
        let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
        let check = BoundCheck {
            settings: ClusterSettings { checker, ..ClusterSettings::default() },
            readiness: !self.has_bug(InjectedBug::IgnoresReadiness),
            allow_empty: self.has_bug(InjectedBug::SparesNothing),
            ..BoundCheck::default()
        };
        let scope = Box::new(BindingScope::of_namespace(shop().namespace()));
        let index =
            self.commit(node, &Command::BindCheck { scope, check: Some(Box::new(check)), evict: None });
        if let Some(index) = index {
            self.trace(format_args!("node {node} binds {kind}"));
            self.fleet.bindings.push(index);
            self.fleet.binding_changed_at = self.now;
        }
    }

    /// Starts a process at a new address, or at that of the last one that has deregistered.
    fn scale_out(&mut self) {
        let latest = self.fleet.processes.iter().rev().map(|one| self.fleet.latest_at(one.port));
        let vacated = latest.filter(|one| one.has_stopped && one.lost.is_none()).map(|one| one.port).next();
        let unused = self.fleet.processes.len() as u16 + 1;
        let port = vacated.filter(|_| self.up_to(1) == 0).unwrap_or(unused);
        self.deploy(port);
    }

    /// Starts a release that needs a warm-up, or is broken.
    fn deploy(&mut self, port: u16) {
        let works_from = if self.up_to(3) == 0 { NEVER } else { self.now + self.up_to(8_000) };
        let index = self.launch(port, works_from);
        self.fleet.processes[index].has_free_address = (0..self.plan.nodes).all(|node| {
            self.fleet_list(node).is_some_and(|list| list.find(FLEET_IP, port, "DEFAULT").is_none())
        });
        self.register_process(index);
    }

    fn launch(&mut self, port: u16, works_from: u64) -> usize {
        self.fleet.processes.push(Process {
            port,
            uses_grpc: !port.is_multiple_of(3),
            started: self.now,
            works: works_from..NEVER,
            newcomer_under: Some(self.fleet.bindings.len()),
            ..Process::default()
        });
        self.fleet.processes.len() - 1
    }

    /// Returns the client of a process, and a node that takes its requests.
    fn session_of(&mut self, index: usize) -> Option<(ClientId, usize)> {
        let (client, node, incarnation) = self.fleet.processes[index].session.clone()?;
        if !self.fleet.processes[index].uses_grpc {
            return Some((client, self.node_on_any_side()?));
        }
        self.nodes[node].as_ref().is_some_and(|node| node.started == incarnation).then_some((client, node))
    }

    fn keep_registered(&mut self, index: usize) {
        let Process { port, uses_grpc, .. } = self.fleet.processes[index];
        let must_register = match self.session_of(index) {
            None => self.up_to(2) == 0,
            Some(_) if uses_grpc || !self.now.is_multiple_of(BEAT_INTERVAL) => false,
            Some((_, node)) => {
                let beat = Heartbeat { ip: FLEET_IP.into(), port, instance: None };
                let reply = self.step(node, |naming, now| naming.beat(now, &shop(), beat)).unwrap().unwrap();
                !reply.known || self.has_bug(InjectedBug::WritesEveryHeartbeat)
            }
        };
        if must_register {
            self.register_process(index);
        }
    }

    fn register_process(&mut self, index: usize) {
        let Some(node) = self.node_on_any_side() else { return };
        let instance = self.fleet.instance(index);
        let port = instance.port;
        let mut client = ClientId::address(FLEET_IP, port, true);
        if self.fleet.processes[index].uses_grpc {
            client = ClientId::Connection(format!("{}_{FLEET_IP}_{index}", self.now).into());
            self.step(node, |naming, now| naming.connect(now, &client));
        }
        let listed = self.fleet_list(node).and_then(|list| list.find(FLEET_IP, port, "DEFAULT"));
        let replaces_another = listed.is_some_and(|listed| listed.weight != instance.weight);
        // A node that has missed its last registration must take it for a newcomer. A mere restart must not.
        let is_newcomer = listed.is_none() && self.may_have_missed_writes();
        let bindings = self.bindings_at(node);
        let incarnation = self.incarnation(node);
        let process = &mut self.fleet.processes[index];
        if is_newcomer && process.admission != Admission::Pending {
            process.admission = Admission::AtRisk(Exemption::MissedRegistration);
        }
        process.newcomer_under.take_if(|known| *known != bindings);
        process.replaced_another = process.replaced_another.max(replaces_another.then_some(self.now));
        process.session = Some((client.clone(), node, incarnation));
        self.trace(format_args!("node {node} registers process {index} at port {port}"));
        let forgets = self.has_bug(InjectedBug::ForgetsTheListedInstance);
        self.step(node, |naming, now| {
            if forgets {
                naming.deregister_at(now, &client, &shop(), Some((FLEET_IP, port)));
            }
            naming.register(now, &client, &shop(), instance).unwrap();
        });
    }

    /// Decides a drain as the leader does, if `node` could be the leader.
    fn drain(&mut self, node: usize, index: usize) {
        let own = self.fleet.instance(index);
        let Some(list) = self.fleet_list(node).filter(|_| self.has_applied_all(node)).cloned() else {
            return;
        };
        let Some(drained) = list.instances.iter().find(|one| one.weight == own.weight) else { return };
        let origins = self.origins_at(node);
        let is_leaving = |one: &Listed| one.port == own.port || origins.is_departing(one);
        let is_replaced = if self.has_bug(InjectedBug::CountsPendingReplacements) {
            list.instances.iter().any(|one| one.healthy && one.enabled && !is_leaving(one))
        } else {
            list.replacements(is_leaving).count_for(drained) > 0
        };
        let service = shop();
        let metadata_id = own.metadata_id();
        let disable = if self.has_bug(InjectedBug::DrainsByTheFlag) {
            Command::PatchOverlay { service, metadata_id, enabled: Some(false), weight: None, metadata: None }
        } else {
            Command::Drain { service, metadata_id, at: self.millis(0) }
        };
        if is_replaced && self.commit(node, &disable).is_some() {
            self.fleet.processes[index].drained = Some(self.now);
            self.assert_drain_leaves_working_instance(&list, drained);
        }
    }

    fn break_process(&mut self, index: usize) {
        let works = &mut self.fleet.processes[index].works;
        works.end = works.end.min(self.now);
    }

    /// Ends a process, and returns its session.
    fn end_process(&mut self, index: usize) -> Option<(ClientId, usize)> {
        self.trace(format_args!("process {index} ends"));
        self.break_process(index);
        self.fleet.processes[index].has_stopped = true;
        self.session_of(index)
    }

    fn stop_process(&mut self, index: usize) {
        let Process { port, uses_grpc, .. } = self.fleet.processes[index];
        let Some((client, node)) = self.end_process(index) else { return };
        self.step(node, |naming, now| {
            // Without a framework, an SDK only closes its connection.
            if !uses_grpc || index.is_multiple_of(2) {
                naming.deregister_at(now, &client, &shop(), Some((FLEET_IP, port)));
            }
            if uses_grpc {
                naming.end_connection(now, &client, false);
            }
        });
    }

    /// Ends a process without a word, so that its instance stays listed.
    fn kill_process(&mut self, index: usize) {
        if let Some((client @ ClientId::Connection(_), node)) = self.end_process(index)
            && !self.has_bug(InjectedBug::MissesLostConnections)
        {
            self.step(node, |naming, now| naming.retain_connection(now, &client));
        }
    }

    fn restart_in_place(&mut self, index: usize) {
        self.kill_process(index);
        self.deploy(self.fleet.processes[index].port);
    }

    /// Kills a process that fails or has never passed, and gives its address to a program that passes.
    fn lose_broken_process(&mut self, index: usize) {
        let process = &self.fleet.processes[index];
        let was_failing = process.works.end < self.now && self.all_show(index, CheckState::Failing);
        if process.uses_grpc && (was_failing || process.works.start == NEVER) {
            self.fleet.processes[index].lost = Some(self.now);
            self.fleet.processes[index].was_failing = was_failing;
            self.kill_process(index);
        }
    }

    /// The node that probes an HTTP client's process also holds its record. So a probe with an older binding
    /// has the same effect as a registration under that binding.
    pub(super) fn record_prober(&mut self, node: usize, port: u16) {
        let bindings = self.bindings_at(node);
        let process = self.fleet.processes.iter_mut().rfind(|process| process.port == port).unwrap();
        if !process.uses_grpc {
            process.newcomer_under.take_if(|known| *known > bindings);
        }
    }

    /// Returns the verdict of a probe that starts now.
    pub(super) fn probe_process(&mut self, job: &ProbeJob) -> Outcome {
        let port = job.target.port;
        let process = self.fleet.latest_at(port);
        let has_stranger = process.lost.is_some_and(|at| self.now > at + 1_000);
        let is_stale = self.has_bug(InjectedBug::ReusesVerdicts) && self.fleet.last_pass.contains_key(&port);
        if job.checker.kind == RIGHT_CHECK && (process.works.contains(&self.now) || has_stranger) {
            self.fleet.last_pass.insert(port, self.now);
            return Outcome::Passed;
        }
        if is_stale { Outcome::Passed } else { Outcome::Failed }
    }
}
