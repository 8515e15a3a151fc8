//! Members that return after the others have forgotten what was removed meanwhile.

use super::exemptions::Exemption;
use super::invariants::Invariant;
use super::{ACTIVE_PERIOD, Evaluations, Event, InjectedBug, Packet, SimNode, World, service};
use muster_core::cluster::DistroMessage;
use muster_core::cluster::fitness::Fitness;
use muster_core::naming::ServiceSnapshot;
use muster_core::{ClientId, Instance, ServiceKey};

const MINUTE: u64 = 60_000;
/// The time for which a node serves its old lists after its return: a restart hold, and the last load.
const RELOADED_WITHIN: u64 = MINUTE + 10_000;
/// The time for a member to hear from one that has run meanwhile, also if a message is lost.
const NOTICED_WITHIN: u64 = 11_000;
/// The host of the instances that end during the absence.
const DOOMED_IP: &str = "10.0.7.1";
/// Number of messages that wait in the socket buffers of frozen nodes.
const BUFFERED_MESSAGES: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    Frozen,
    /// The others do not send their running time.
    FrozenBesideOlderRelease,
    /// Frozen, and its date is corrected only after its return.
    Suspended,
    Partitioned,
    /// Each for less time than tombstones last.
    FrozenThenPartitioned,
    /// No absence, but the date jumps as after one.
    ClockStep,
}

#[derive(Default)]
pub(super) struct AbsenceState {
    kind: Option<Absence>,
    /// The nodes below this index are away.
    away: usize,
    returned_at: Option<u64>,
    frozen: Vec<SimNode>,
    buffered: Vec<Event>,
}

impl AbsenceState {
    pub(super) fn has_frozen_nodes(&self) -> bool {
        !self.frozen.is_empty()
    }

    pub(super) fn is_frozen(&self, node: usize) -> bool {
        node < self.frozen.len()
    }

    /// Returns whether a node may still be reloading.
    pub(super) fn has_just_returned(&self, node: usize, now: u64) -> bool {
        let was_away = node < self.away && self.kind != Some(Absence::ClockStep);
        was_away && self.returned_at.is_some_and(|at| now < at + RELOADED_WITHIN)
    }
}

fn connection(name: &str, node: usize) -> ClientId {
    ClientId::Connection(format!("{name}_10.0.7.1_{node}").into())
}

/// Returns the service whose only provider stays connected to `node`.
fn loyal_service(node: usize) -> ServiceKey {
    service(100 + node)
}

/// Returns the service of the instances that end during the absence.
fn doomed_service() -> ServiceKey {
    service(1)
}

fn has_doomed(list: &ServiceSnapshot) -> bool {
    list.instances.iter().any(|instance| instance.ip == DOOMED_IP)
}

impl World {
    /// Takes one node, several or all away while clients come and go.
    pub(crate) fn run_absence(mut self, kind: Absence) -> Evaluations {
        let nodes = self.plan.nodes;
        let away = if self.up_to(1) == 0 { 1 } else { 1 + self.up_to(nodes as u64 - 1) as usize };
        self.absence = AbsenceState { kind: Some(kind), away, ..AbsenceState::default() };
        let start = 70_000 + self.up_to(20_000);
        self.run_to(start);
        for node in 0..nodes {
            self.add_instance(node, &connection("loyal", node), &loyal_service(node), "10.0.7.2", 80);
            self.add_doomed(node, node as u16);
        }
        self.run_for(4_000);
        let length = 22 * MINUTE + self.up_to(20 * MINUTE);
        match kind {
            Absence::ClockStep => self.advance_dates(length),
            Absence::Partitioned => self.partition_for(length),
            Absence::FrozenThenPartitioned => {
                self.freeze_for(11 * MINUTE);
                self.partition_for(11 * MINUTE);
            }
            _ => self.freeze_for(length),
        }
        self.end_doomed_connections();
        (0..nodes).for_each(|node| self.set_quorum(node, true));
        self.heal();
        self.absence.returned_at = Some(self.now);
        let delay = self.up_to(20_000);
        // Only a member that was frozen beside a member of this release learns so soon that it is behind.
        let must_notice = matches!(kind, Absence::Frozen | Absence::Suspended) && away < nodes;
        if must_notice {
            self.run_for(NOTICED_WITHIN);
        }
        if kind != Absence::ClockStep {
            self.assert_no_old_list_is_served(must_notice);
        }
        self.run_for(delay);
        if kind == Absence::Suspended {
            self.advance_dates(length);
            // The step looks like another absence, so the reload begins again.
            self.absence.returned_at = Some(self.now);
        }
        self.run_to(self.now.max(ACTIVE_PERIOD) + 2 * MINUTE);
        self.assert_converged();
        self.absence = AbsenceState::default();
        for node in 0..nodes {
            self.step(node, |naming, now| naming.disconnect(now, &connection("loyal", node)));
        }
        self.run_for(1_000);
        self.assert_no_write_lost();
        self.evaluations
    }

    /// Asserts that the members which were away list nothing that has ended, unless they refuse clients.
    fn assert_no_old_list_is_served(&self, must_have_noticed: bool) {
        let returned = self.nodes[..self.absence.away].iter().flatten();
        let cases = [(Exemption::LongAbsence, !must_have_noticed)];
        for (index, node) in returned.enumerate() {
            let is_outdated = !node.is_reloading && node.published.values().any(|list| has_doomed(list));
            self.assert_unless_exempt(Invariant::AbsenceRevivesNothing, !is_outdated, &cases, || {
                format!("node {index} serves its old lists at {}", self.now)
            });
        }
    }

    fn run_for(&mut self, time: u64) {
        self.run_to(self.now + time);
    }

    fn add_instance(&mut self, node: usize, client: &ClientId, key: &ServiceKey, ip: &str, port: u16) {
        self.step(node, |naming, now| naming.register(now, client, key, Instance::new(ip, port)).unwrap());
    }

    fn add_doomed(&mut self, node: usize, number: u16) {
        let port = 100 + number;
        let address = ClientId::address(DOOMED_IP, port, true);
        self.add_instance(node, &address, &doomed_service(), DOOMED_IP, port);
        self.add_instance(node, &connection("doomed", node), &doomed_service(), DOOMED_IP, port + 100);
    }

    fn end_doomed_connections(&mut self) {
        for node in 0..self.plan.nodes {
            self.close_connection(node, &connection("doomed", node));
        }
    }

    /// A suspended node has seen no stall, so it does not expect the client to return.
    fn close_connection(&mut self, node: usize, client: &ClientId) {
        let is_moving = self.absence.kind != Some(Absence::Suspended);
        self.step(node, |naming, now| naming.end_connection(now, client, is_moving));
    }

    fn set_quorum(&mut self, node: usize, has_quorum: bool) {
        self.step(node, |naming, now| naming.set_fitness(now, Fitness { has_quorum, ..Fitness::FIT }));
    }

    /// Runs the time in which the two groups of nodes do not hear each other.
    fn run_apart(&mut self, length: u64) {
        let away = self.absence.away;
        for node in 0..self.plan.nodes {
            let group = if node < away { away } else { self.plan.nodes - away };
            self.set_quorum(node, 2 * group > self.plan.nodes);
        }
        self.end_doomed_connections();
        self.run_for(length);
    }

    fn partition_for(&mut self, length: u64) {
        if self.absence.away < self.plan.nodes {
            self.side[..self.absence.away].fill(1);
        }
        self.run_apart(length);
    }

    fn freeze_for(&mut self, length: u64) {
        let away = self.absence.away;
        self.absence.frozen = self.nodes[..away].iter_mut().filter_map(Option::take).collect();
        let mut closed = Vec::new();
        for client in self.grpc.iter_mut().filter(|client| client.node < away) {
            closed.push((std::mem::replace(&mut client.node, usize::MAX), client.id.clone()));
        }
        self.add_doomed(self.plan.nodes - 1, 50);
        self.run_apart(length);
        self.record_faults();
        for (index, node) in std::mem::take(&mut self.absence.frozen).into_iter().enumerate() {
            self.nodes[index] = Some(SimNode { paused: length, ..node });
        }
        if self.absence.kind != Some(Absence::Suspended) {
            self.advance_dates(length);
            std::mem::take(&mut self.absence.buffered).into_iter().for_each(|event| self.handle(event));
        }
        for (node, client) in closed {
            self.close_connection(node, &client);
        }
    }

    fn advance_dates(&mut self, time: u64) {
        if !self.has_bug(InjectedBug::MissesItsAbsence) {
            self.nodes[..self.absence.away].iter_mut().flatten().for_each(|node| node.date_lead += time);
        }
    }

    /// Returns the packet as its receiver gets it, or `None` if it waits for a frozen node.
    pub(super) fn pass_or_buffer(&mut self, from: usize, to: usize, mut packet: Packet) -> Option<Packet> {
        let Packet::Message(message) = &mut packet else { return Some(packet) };
        if let DistroMessage::Verify { running_time, .. }
        | DistroMessage::Versions { running_time, .. }
        | DistroMessage::Want { running_time, .. } = message
            && self.absence.kind == Some(Absence::FrozenBesideOlderRelease)
        {
            *running_time = None;
        }
        if to < self.absence.frozen.len() && self.absence.buffered.len() < BUFFERED_MESSAGES {
            self.absence.buffered.push(Event::Packet { from, to, packet });
            return None;
        }
        Some(packet)
    }

    /// Asserts that a list which `node` is about to publish has neither regained nor lost instances.
    pub(super) fn assert_return_is_harmless(&self, node: usize, list: &ServiceSnapshot) {
        let AbsenceState { kind, away, returned_at: Some(_), .. } = self.absence else { return };
        let Some(sim_node) = &self.nodes[node] else { return };
        let Some(previous) = sim_node.published.get(&list.key) else { return };
        let detail = || format!("{kind:?} of {away}: node {node}, {} at {}", list.key, self.now);
        if list.key == doomed_service() && !has_doomed(previous) {
            let cases = [(Exemption::LongAbsence, node < away)];
            self.assert_unless_exempt(Invariant::AbsenceRevivesNothing, !has_doomed(list), &cases, detail);
        }
        let has_provider = list.key == self.stable || list.key == loyal_service(node);
        if has_provider && !previous.instances.is_empty() {
            self.assert_invariant(Invariant::NoEmptyPush, !list.instances.is_empty(), detail);
        }
    }
}
