//! Simulated nodes, which execute the effects of the naming state.

use super::invariants::Invariant;
use super::{EPOCH, Event, InjectedBug, Packet, REPORT_DEADLINE, SimNode, World, address};
use muster_core::cluster::{MemberList, MemberView, NodeId};
use muster_core::naming::{Effect, Naming, NamingOptions};
use muster_core::{Instance, Millis};
use std::collections::{BTreeMap, BTreeSet};

const UNKNOWN_MEMBER: NodeId = NodeId(99);

impl World {
    /// Returns a node's clock, or the world's while the node is down.
    pub(super) fn time(&self, node: usize) -> Millis {
        self.nodes[node].as_ref().map_or(self.millis(0), |node| self.millis(node.skew) - Millis(node.paused))
    }

    pub(super) fn start(&mut self, node: usize) {
        let skew = self.up_to(self.plan.skew);
        let seed = self.next_random();
        let started = self.millis(skew);
        let mut naming = Naming::new(NamingOptions { seed, started, ..NamingOptions::default() });
        naming.join(NodeId(node as u64 + 1));
        let mut members = MemberList::new(NodeId(node as u64 + 1), &address(node));
        let all: Vec<String> = (0..self.plan.nodes).map(address).collect();
        members.set_addresses(&all);
        let fresh = SimNode {
            naming,
            members,
            published: BTreeMap::new(),
            events: Default::default(),
            has_adopted: false,
            skew,
            paused: 0,
            date_lead: 0,
            is_reloading: false,
            started: self.now,
            ready: false,
            calls: BTreeSet::new(),
        };
        self.nodes[node] = Some(fresh);
        if self.has_databases() {
            self.review_fitness(node);
        }
        self.replay_log(node);
        // Like a real node: contact every member once, then load.
        for to in (0..self.plan.nodes).filter(|to| *to != node) {
            self.report(node, to);
        }
        self.schedule(REPORT_DEADLINE + 100, Event::Load(node));
        self.catch_up();
    }

    pub(super) fn announce_shutdown(&mut self, node: usize) {
        if self.step(node, |naming, _| naming.begin_shutdown()).is_none() {
            return;
        }
        for other in (0..self.plan.nodes).filter(|other| *other != node) {
            self.step(other, |naming, now| naming.handle_member_shutdown(now, NodeId(node as u64 + 1)));
        }
    }

    pub(super) fn crash(&mut self, node: usize, max_downtime: u64) {
        let Some(previous) = self.nodes[node].take() else { return };
        let lists = previous.published.into_iter().map(|(key, snapshot)| {
            let ephemeral = snapshot.instances.iter().filter(|instance| instance.ephemeral);
            (key, ephemeral.map(|instance| Instance::clone(instance)).collect())
        });
        if previous.ready {
            self.last_known[node] = lists.filter(|(_, list): &(_, Vec<Instance>)| !list.is_empty()).collect();
        }
        self.trace(format_args!("node {node} crashes"));
        self.crashes.push(self.now);
        let downtime = 500 + self.up_to(max_downtime);
        self.schedule(downtime, Event::Restart(node));
        let lost: Vec<usize> = (0..self.grpc.len()).filter(|at| self.grpc[*at].node == node).collect();
        for client in lost {
            self.grpc[client].node = usize::MAX;
            let reconnect_delay = 500 + self.up_to(3_000);
            self.schedule(reconnect_delay, Event::Connection(client));
        }
        // The others get "connection refused" at once.
        for other in (0..self.plan.nodes).filter(|other| *other != node) {
            self.report(other, node);
        }
    }

    pub(super) fn step<T>(&mut self, node: usize, work: impl FnOnce(&mut Naming, Millis) -> T) -> Option<T> {
        let now = self.time(node);
        let sim_node = self.nodes[node].as_mut()?;
        sim_node.naming.set_wall_time(now, now + Millis(sim_node.date_lead));
        let result = work(&mut sim_node.naming, now);
        let mut effects = sim_node.naming.take_effects(now);
        // A real node goes on with its start after the step.
        effects.sort_by_key(|effect| matches!(effect, Effect::Loaded));
        for effect in effects {
            self.execute(node, effect);
        }
        self.assert_providers_listed(node);
        self.observe_writers_of(node);
        Some(result)
    }

    pub(super) fn trace(&self, line: std::fmt::Arguments<'_>) {
        if self.is_traced {
            #[expect(clippy::print_stdout, reason = "the output of a test")]
            {
                println!("at {}: {line}", self.now);
            }
        }
    }

    fn execute(&mut self, node: usize, effect: Effect) {
        self.trace(format_args!("node {node}: {effect:?}"));
        self.assert_stable_service_kept(node, &effect);
        if self.plan.deployments.is_some() {
            self.inspect_effect(node, &effect);
        }
        self.execute_check_effect(node, &effect);
        self.deliver_push(node, &effect);
        if let Effect::Publish(snapshot) = &effect {
            self.assert_return_is_harmless(node, snapshot);
        }
        if matches!(effect, Effect::Loaded) && !self.has_bug(InjectedBug::DropsLastKnown) {
            let last_known = std::mem::take(&mut self.last_known[node]);
            self.step(node, |naming, now| naming.restore_last_known(now, last_known));
            self.step(node, Naming::finish_restore);
        }
        let (now, twice) = (self.now, self.has_bug(InjectedBug::PublishesTwice));
        let Some(sim_node) = &mut self.nodes[node] else { return };
        match effect {
            Effect::Publish(snapshot) => {
                if let Some(previous) = sim_node.published.insert(snapshot.key.clone(), snapshot.clone()) {
                    let increases = previous.revision < snapshot.revision && !twice;
                    self.assert_invariant(Invariant::RevisionsIncrease, increases, || {
                        format!("{} {} came after {}", snapshot.key, snapshot.revision, previous.revision)
                    });
                }
                self.assert_steady_targets_healthy(&snapshot.instances);
                self.assert_beating_instances_healthy(node, &snapshot);
                self.expose_to_subscribers(node, &snapshot.key);
            }
            Effect::Unpublish(key) => {
                sim_node.published.remove(&key);
                self.expose_to_subscribers(node, &key);
            }
            Effect::Send { to: UNKNOWN_MEMBER, .. } => {}
            Effect::Send { to, message } => {
                self.transmit(node, to.0 as usize - 1, Packet::Message(*message));
            }
            Effect::Loaded => {
                sim_node.ready = true;
                self.fault_times.start = now;
                let skew = sim_node.skew;
                sim_node.members.start_reports(Millis(EPOCH + now + skew));
                for to in (0..self.plan.nodes).filter(|to| *to != node) {
                    self.report(node, to);
                }
            }
            Effect::Reloading(is_reloading) => sim_node.is_reloading = is_reloading,
            Effect::Push { .. }
            | Effect::Probe(_)
            | Effect::RequestOpinions { .. }
            | Effect::WritesDue(_)
            | Effect::Switches(_)
            | Effect::Plugin(..)
            | Effect::Lost(..)
            | Effect::CheckRules(_)
            | Effect::Evacuations(_)
            | Effect::HostDrains(_)
            | Effect::ReadSites
            | Effect::Labels(_) => {}
        }
    }

    /// Returns a node's view of the members, or `None` while it is down.
    pub(super) fn view(&self, node: usize) -> Option<MemberView> {
        let mut view = self.nodes[node].as_ref()?.members.view();
        if self.has_bug(InjectedBug::CountsUnknownMember) {
            view.others.insert(UNKNOWN_MEMBER, true);
        }
        Some(view)
    }

    pub(super) fn update_view(&mut self, node: usize) {
        let Some(mut view) = self.view(node) else { return };
        if self.has_bug(InjectedBug::IgnoresMembers) && node == 0 {
            view = MemberView::default();
        }
        self.step(node, |naming, now| naming.set_view(now, view));
    }

    /// Returns a node's next deadline, in the world's time.
    pub(super) fn deadline(&self, node: usize) -> Option<u64> {
        if self.has_bug(InjectedBug::BusyLoops) {
            return Some(self.now);
        }
        let sim_node = self.nodes[node].as_ref()?;
        let due =
            sim_node.naming.next_deadline().into_iter().chain(sim_node.members.next_deadline()).min()?;
        Some(due.0.saturating_sub(EPOCH + sim_node.skew - sim_node.paused))
    }

    pub(super) fn tick(&mut self, node: usize) {
        let now = self.time(node);
        let Some(sim_node) = &mut self.nodes[node] else { return };
        let due = sim_node.members.tick(now);
        for to in (0..self.plan.nodes).filter(|to| due.contains(&address(*to))) {
            self.report(node, to);
        }
        self.step(node, |naming, now| naming.tick(now));
    }
}
