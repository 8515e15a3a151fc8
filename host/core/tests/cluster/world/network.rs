//! The simulated network and its faults.

use super::{Event, InjectedBug, Packet, REPORT_DEADLINE, World, address};
use muster_core::cluster::{DistroMessage, NodeId, ReportFailure};

impl World {
    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.side[from] != self.side[to] || [Some([from, to]), Some([to, from])].contains(&self.broken_link)
    }

    pub(super) fn transmit(&mut self, from: usize, to: usize, mut packet: Packet) {
        if let Packet::Message(DistroMessage::Sync { records, .. }) = &mut packet
            && self.has_bug(InjectedBug::DropsRetention)
        {
            records.iter_mut().for_each(|record| record.retained_for = None);
        }
        if self.is_suppressed(from, &packet) {
            return;
        }
        if self.is_fault_period() && self.up_to(99) < self.plan.loss {
            self.fault_times.lost_message = self.fault_times.lost_message.max(Some(self.now));
            return;
        }
        let is_duplicated = self.is_fault_period() && self.plan.loss > 0 && self.up_to(99) < 10;
        if is_duplicated && let Packet::Message(message) = &packet {
            let delay = self.delay();
            self.schedule(delay, Event::Packet { from, to, packet: Packet::Message(message.clone()) });
        }
        let delay = self.delay();
        self.schedule(delay, Event::Packet { from, to, packet });
    }

    fn delay(&mut self) -> u64 {
        let late = self.is_fault_period() && self.plan.loss > 0 && self.up_to(99) < 3;
        let delay = 1 + if late { self.up_to(20_000) } else { self.up_to(30) };
        self.fault_times.lost_message = self.fault_times.lost_message.max(late.then_some(self.now + delay));
        delay
    }

    pub(super) fn report(&mut self, node: usize, to: usize) {
        self.calls += 1;
        let call = self.calls;
        let Some(sim_node) = &mut self.nodes[node] else { return };
        sim_node.calls.insert(call);
        let starting = !sim_node.ready;
        let refused = self.nodes[to].is_none() && !self.is_cut(node, to);
        let (delay, reason) =
            if refused { (1, ReportFailure::Refused) } else { (REPORT_DEADLINE, ReportFailure::Other) };
        self.schedule(delay, Event::Deadline { node, to, call, reason });
        self.transmit(node, to, Packet::Report { starting, call });
    }

    pub(super) fn arrive(&mut self, from: usize, to: usize, packet: Packet) {
        if self.is_cut(from, to) {
            return;
        }
        let Some(packet) = self.pass_or_buffer(from, to, packet) else { return };
        let id = NodeId(from as u64 + 1);
        let Some(sim_node) = &mut self.nodes[to] else { return };
        match packet {
            Packet::Message(message) => {
                self.note_registrations(to, &message);
                self.step(to, |naming, now| naming.receive(now, id, message));
            }
            Packet::Report { starting, call } => {
                let response = Packet::Response { starting: !sim_node.ready, call };
                sim_node.members.record_success(&address(from), id, starting);
                self.update_view(to);
                self.transmit(to, from, response);
            }
            Packet::Response { starting, call } => {
                if sim_node.calls.remove(&call) {
                    sim_node.members.record_success(&address(from), id, starting);
                    self.update_view(to);
                }
            }
        }
    }

    pub(super) fn inject_faults(&mut self) {
        if !self.is_fault_period() {
            return;
        }
        self.record_faults();
        if self.plan.partitions {
            let heal = self.up_to(2) == 0;
            for node in 0..self.plan.nodes {
                self.side[node] = if heal { 0 } else { self.up_to(1) as usize };
            }
            for client in 0..self.http.len() {
                self.http[client].side = if heal { 0 } else { self.up_to(1) as usize };
            }
        }
        // A link stays broken for several rounds on average, so that its ends go from SUSPICIOUS to DOWN.
        if self.plan.broken_links && (self.broken_link.is_none() || self.up_to(2) == 0) {
            let nodes = self.plan.nodes as u64;
            let ends = [self.up_to(nodes - 1) as usize, self.up_to(nodes - 1) as usize];
            self.broken_link = (ends[0] != ends[1]).then_some(ends);
        }
        let running = self.nodes.iter().filter(|node| node.as_ref().is_some_and(|node| node.ready)).count();
        if self.plan.crashes && running > 2 && self.up_to(1) == 0 {
            let node = self.up_to(self.plan.nodes as u64 - 1) as usize;
            if self.plan.failovers && self.up_to(1) == 0 {
                self.announce_shutdown(node);
            }
            self.crash(node, if self.plan.failovers { 60_000 } else { 25_000 });
        }
        let all_serve = running == self.plan.nodes;
        // Only after the first client has registered.
        if self.plan.blackouts && all_serve && self.http[0].services.contains(&0) {
            (0..self.plan.nodes).for_each(|node| self.crash(node, 2_000));
        }
        self.trace(format_args!("sides {:?}, broken link {:?}", self.side, self.broken_link));
        self.toggle_targets();
        self.catch_up();
        let next = 5_000 + self.up_to(20_000);
        self.schedule(next, Event::InjectFaults);
    }

    pub(super) fn heal(&mut self) {
        self.record_faults();
        self.side.fill(0);
        self.broken_link = None;
        self.http.iter_mut().for_each(|client| client.side = 0);
        self.catch_up();
    }

    fn is_suppressed(&self, from: usize, packet: &Packet) -> bool {
        let Packet::Message(message) = packet else { return false };
        let withholds_data =
            self.has_bug(InjectedBug::StopsReplicating) && from == 0 && !self.is_active_period();
        match message {
            DistroMessage::Sync { .. } | DistroMessage::Versions { .. } | DistroMessage::Page { .. } => {
                withholds_data
            }
            DistroMessage::Renew { inquiry: Some(_), .. } => self.has_bug(InjectedBug::DropsInquiries),
            _ => false,
        }
    }

    pub(super) fn report_timed_out(&mut self, node: usize, to: usize, call: u64, reason: ReportFailure) {
        if let Some(sim_node) = &mut self.nodes[node]
            && sim_node.calls.remove(&call)
        {
            sim_node.members.record_failure(&address(to), reason);
            self.update_view(node);
        }
    }
}
