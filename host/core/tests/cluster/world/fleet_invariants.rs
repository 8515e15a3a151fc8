//! Compares what the nodes say about the [fleet](super::fleet) with the truth about its processes.

use super::exemptions::{Exemption, RECOVERS_WITHIN};
use super::fleet::{Admission, FLEET_IP, Process, shop};
use super::invariants::Invariant;
use super::{EPOCH, FAULT_PERIOD, InjectedBug, PROPAGATION_DELAY, SETTLED_AT, World};
use muster_core::Listed;
use muster_core::cluster::DistroMessage;
use muster_core::events::{Event, EventKind, ServiceUpdate};
use muster_core::model::listed::Health;
use muster_core::naming::{Effect, InstanceQuery, Origins, ServiceSnapshot, ServiceState};
use muster_core::persist::Command;
use muster_core::verdicts::check_state::CheckState::{Failing, Passing};
use muster_core::{ClientId, Instance, Millis};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum time for a verdict and its second opinions to be committed.
const VERDICT_IN_FLIGHT: u64 = 3_000;
/// Maximum time to detect a failure, also if the probing member changes meanwhile.
const DETECTED_WITHIN: u64 = 45_000;
/// Two rounds of anti-entropy, which spreads the last writes of a member that has crashed.
const AGREED_WITHIN: u64 = 11_000;
/// By now every startup period has ended, and every overlay without an instance has expired.
const STEADY_AT: u64 = SETTLED_AT - 30_000;

fn is_passing(instance: &Listed) -> bool {
    instance.healthy && instance.check_state() == Some(Passing)
}

/// Returns the revision of the binding that a newcomer's record names. Each change of the fleet's binding has
/// another probe, so this is a number of changes.
fn newcomer_revision(instance: &Instance) -> Option<usize> {
    // Only the replicated form of the record shows it, as `BINDING.REVISION`.
    let record = serde_json::to_value(&instance.check).unwrap();
    let (_, revision) = record["newcomer"]["revision"].as_str()?.split_once('.')?;
    revision.parse().ok()
}

impl World {
    pub(super) fn origins_at(&self, node: usize) -> Origins {
        self.nodes[node].as_ref().unwrap().naming.origins(self.time(node), &shop())
    }

    /// Returns the ports that a consumer calls.
    fn called(&self, list: &ServiceSnapshot) -> BTreeSet<u16> {
        let query = InstanceQuery { healthy_only: true, enabled_only: true, ..InstanceQuery::default() };
        let mut instances = list.select(&query).instances;
        instances.retain(|one| !(self.has_bug(InjectedBug::HidesEveryNewcomer) && one.check.is_newcomer()));
        instances.iter().map(|one| one.port).collect()
    }

    /// Checks every list and every write of a node.
    pub(super) fn inspect_effect(&mut self, node: usize, effect: &Effect) {
        if let Effect::Send { message, .. } = effect {
            self.note_registrations(node, message);
        }
        let is_write = match effect {
            Effect::Publish(list) if list.key == shop() => {
                if self.nodes[node].as_ref().is_some_and(|node| node.ready) {
                    self.assert_no_copy_beside_a_working_instance(node, list);
                    self.assert_calls_and_states(node, list);
                    self.assert_recovery_has_pass(node, list);
                }
                true
            }
            Effect::Send { message, .. } => match &**message {
                DistroMessage::Sync { records, .. } => records.iter().any(|one| one.key.service == shop()),
                other => matches!(other, DistroMessage::Findings { .. }),
            },
            _ => false,
        };
        self.assert_no_write_when_steady(is_write, || format!("node {node} at {}: {effect:?}", self.now));
    }

    #[track_caller]
    fn assert_no_write_when_steady(&self, is_write: bool, detail: impl FnOnce() -> String) {
        if self.now >= STEADY_AT {
            self.assert_invariant(Invariant::SteadyInstanceCausesNoWrites, !is_write, detail);
        }
    }

    /// Notes the registrations in a message that a node sends or receives.
    pub(super) fn note_registrations(&mut self, node: usize, message: &DistroMessage) {
        let records = match message {
            DistroMessage::Sync { records, .. } => records,
            DistroMessage::Page(page) => &page.records,
            _ => return,
        };
        for record in records.iter().filter(|one| one.key.service == shop()) {
            let stamp = self.fleet.stamps.entry((record.key.client.clone(), node)).or_default();
            *stamp = record.version.stamp.max(*stamp);
        }
    }

    pub(super) fn inspect_write(&self, node: usize, command: &Command) {
        let is_verdict = matches!(command, Command::BatchMetadata { service, .. } if *service == shop());
        self.assert_no_write_when_steady(is_verdict, || format!("node {node} at {}: {command:?}", self.now));
    }

    fn assert_calls_and_states(&self, node: usize, list: &ServiceSnapshot) {
        let called = self.called(list);
        for instance in &list.instances {
            let process = self.fleet.process(instance);
            let detail =
                || format!("node {node} calls {called:?} at {}: {process:?} is {instance:?}", self.now);
            let check = |invariant, holds| self.assert_invariant(invariant, holds, detail);
            if is_passing(instance) {
                check(Invariant::PassBelongsToItsRegistration, self.fleet.has_passed(process));
            }
            if process.was_failing {
                check(Invariant::ProbeRevivesNoRetainedInstance, !instance.healthy);
            } else if process.lost.is_some() {
                check(Invariant::ProbeRevivesNoRetainedInstance, !is_passing(instance));
            }
            if !instance.enabled {
                continue;
            }
            if process.serves_at(self.now) {
                let risks = process.risks_to_pass();
                let is_admitted = !list.is_held_back(instance);
                self.assert_unless_exempt(Invariant::RestartHoldsNothingBack, is_admitted, &risks, detail);
                let cases =
                    [risks[0], risks[1], (Exemption::MemberWithoutRoutes, self.may_carry_failure_over())];
                let is_called = called.contains(&instance.port);
                self.assert_unless_exempt(Invariant::WrongCheckHidesNothing, is_called, &cases, detail);
            }
            let is_unheard = process.misses_heartbeats(instance);
            // A process that has stopped sends no heartbeats, and rightly gets no calls.
            if !(is_unheard && process.has_stopped) {
                let cases = [(Exemption::MissedHeartbeats, is_unheard)];
                self.assert_unless_exempt(
                    Invariant::ReadinessEmptiesNoList,
                    !called.is_empty(),
                    &cases,
                    detail,
                );
            }
        }
    }

    /// Returns whether the check has changed so recently that a member without routes may not have been outvoted yet.
    fn may_carry_failure_over(&self) -> bool {
        let changed_at = self.fleet.binding_changed_at;
        let lacked_routes = self.plan.lacks_routes && changed_at < FAULT_PERIOD;
        lacked_routes && self.fleet.bindings.len() > 1 && self.now < changed_at + RECOVERS_WITHIN
    }

    /// Passes a list to the observer of a node. With its first one, it takes the outages of the others.
    fn observe_list(&mut self, node: usize, list: &Arc<ServiceSnapshot>) -> Vec<Event> {
        let now = Millis(EPOCH + self.now);
        let has_adopted = std::mem::replace(&mut self.nodes[node].as_mut().unwrap().has_adopted, true);
        let peers = self.nodes.iter().flatten().filter(|_| !has_adopted);
        let outages: Vec<_> = peers.map(|peer| peer.events.1.share_outages()).collect();
        let (tracker, history) = &mut self.nodes[node].as_mut().unwrap().events;
        let update = ServiceUpdate { snapshot: Some(list.clone()), lost: Vec::new() };
        let mut events = tracker.observe(now, (&list.key, &update), |_| None, history);
        let adopted = history.adopt_outages(now, outages);
        events.extend(adopted.iter().flat_map(|service| tracker.review(now, service, history)));
        events
    }

    /// Returns the state of the service with subscribers and without, after comparing it with the list.
    fn service_states(&self, node: usize, list: &ServiceSnapshot) -> [ServiceState; 2] {
        let states = self.nodes[node].as_ref().unwrap().events.1.states(Millis(EPOCH + self.now), true);
        let judged = self.fleet.old_list.as_deref().unwrap_or(list);
        let states = [true, false].map(|is_subscribed| states.of(judged, is_subscribed));
        let has_only_failures =
            list.instances.iter().filter(|one| one.enabled).all(|one| {
                one.health().is_failure() || one.health() == Health::Starting { has_failed: true }
            });
        let has_pass = list.instances.iter().any(|one| one.enabled && is_passing(one));
        let works = |state: &ServiceState| matches!(state, ServiceState::Working | ServiceState::Degraded);
        let holds = states.iter().all(|state| if works(state) { !has_only_failures } else { !has_pass });
        if has_only_failures || has_pass {
            self.assert_invariant(Invariant::ServiceIsDownUntilOneWorks, holds, || {
                format!("node {node} at {}: {states:?} with {:?}", self.now, list.instances)
            });
        }
        states
    }

    fn assert_recovery_has_pass(&mut self, node: usize, list: &Arc<ServiceSnapshot>) {
        let trusts_health = self.has_bug(InjectedBug::RecoversByHealth);
        let events = self.observe_list(node, list);
        let has_healthy = |list: &ServiceSnapshot| list.instances.iter().any(|one| one.healthy);
        let has_recovered = if trusts_health {
            has_healthy(list) && self.fleet_list(node).is_some_and(|previous| !has_healthy(previous))
        } else {
            events.iter().any(|event| event.kind == EventKind::ServiceUp)
        };
        if !has_recovered {
            return;
        }
        let mut healthy = list.instances.iter().filter(|one| one.healthy && one.enabled);
        let has_pass = healthy.any(|one| self.fleet.has_passed(self.fleet.process(one)));
        self.assert_invariant(Invariant::RecoveryNeedsAPass, has_pass, || {
            format!("node {node} at {}: {:?}", self.now, list.instances)
        });
    }

    /// Checks the rules that involve origins or several nodes, between the steps of the nodes.
    pub(super) fn inspect_fleet(&mut self) {
        (0..self.plan.nodes).for_each(|node| self.assert_newcomers_held_back(node));
        (0..self.plan.nodes).for_each(|node| self.assert_no_drain_is_inherited(node));
        self.assert_members_agree();
        for index in self.fleet.running() {
            let process = &self.fleet.processes[index];
            let is_warm = self.now > process.works.start.saturating_add(VERDICT_IN_FLIGHT);
            if !is_warm || process.admission == Admission::Confirmed || !self.all_show(index, Passing) {
                continue;
            }
            let risk = self.risk_to_pass(index);
            self.fleet.processes[index].admission = risk.map_or(Admission::Confirmed, Admission::AtRisk);
            if risk.is_none() && self.has_bug(InjectedBug::KeepsAnOldState) {
                self.fleet.old_list = self.fleet_list(0).cloned();
            }
        }
    }

    /// Returns why a process that all nodes show as passing may still lose its pass, or `None` if all nodes
    /// have the pass of the same live registration.
    fn risk_to_pass(&self, index: usize) -> Option<Exemption> {
        let instance = self.fleet.instance(index);
        // A connection registers at one node, so only an address can have several registrations.
        let stamp = |node| self.fleet.stamps.get(&(ClientId::address(FLEET_IP, instance.port, true), node));
        if (1..self.plan.nodes).any(|node| stamp(node) != stamp(0)) {
            return Some(Exemption::MissedRegistration);
        }
        let is_retained = (0..self.plan.nodes).any(|node| self.origins_at(node).is_departing(&instance));
        is_retained.then_some(Exemption::RetainedPass)
    }

    fn assert_no_drain_is_inherited(&self, node: usize) {
        let Some(list) = self.fleet_list(node) else { return };
        let cases = [(Exemption::DrainDuringRestart, self.now <= self.last_start() + AGREED_WITHIN)];
        for instance in &list.instances {
            let process = self.fleet.process(instance);
            let must_be_enabled =
                process.has_free_address && process.drained.is_none() && !process.has_stopped;
            if must_be_enabled && self.now > process.started + AGREED_WITHIN {
                self.assert_unless_exempt(
                    Invariant::DrainEndsWithItsAddress,
                    instance.enabled,
                    &cases,
                    || format!("node {node} at {}: {process:?} is {instance:?}", self.now),
                );
            }
        }
    }

    fn assert_newcomers_held_back(&self, node: usize) {
        let Some(list) = self.fleet_list(node) else { return };
        let is_newcomer = |one: &&Listed| !self.fleet.has_passed(self.fleet.process(one));
        let replacements = || list.instances.iter().filter(|one| is_passing(one) && one.enabled);
        if replacements().next().is_none() || !list.instances.iter().any(|one| is_newcomer(&one)) {
            return;
        }
        let origins = self.origins_at(node);
        // The origin is that of the address, which an older, hidden registration may keep listed.
        let are_all_retained =
            replacements().all(|one| origins.is_departing(one) || self.seems_holder_down(node, one));
        let called = self.called(list);
        for instance in list.instances.iter().filter(is_newcomer) {
            let process = self.fleet.process(instance);
            let is_undetected = |since: u64| self.now < since.max(self.last_fault()) + DETECTED_WITHIN;
            let bindings = Some(self.bindings_at(node));
            // Distro may bring a failed probe of a changed binding before Raft brings that binding.
            let has_other_check =
                || process.newcomer_under != bindings || newcomer_revision(instance) > bindings;
            let has_changed_binding = is_undetected(self.fleet.binding_changed_at) && has_other_check();
            self.assert_unless_exempt(
                Invariant::NewcomerIsHeldBack,
                !called.contains(&instance.port),
                &[
                    (Exemption::ReusedAddress, process.replaced_another.is_some_and(is_undetected)),
                    (Exemption::ChangedBinding, has_changed_binding),
                    (Exemption::RetainedReplacement, are_all_retained),
                ],
                || format!("node {node} calls {called:?} at {}: {process:?} is {instance:?}", self.now),
            );
        }
    }

    /// Asserts that no difference about an instance or the service lasts.
    fn assert_members_agree(&mut self) {
        let mut views = BTreeMap::<u16, Vec<_>>::new();
        let mut states = Vec::new();
        let mut saved_states = Vec::new();
        for node in 0..self.plan.nodes {
            let Some(list) = &self.fleet_list(node).cloned() else { continue };
            self.observe_list(node, list);
            let state = self.service_states(node, list);
            if self.has_saved_lists(node) {
                saved_states.push(state);
                continue;
            }
            states.push(state);
            let origins = self.origins_at(node);
            let called = self.called(list);
            for one in &list.instances {
                let view = (one.weight, one.check_state(), origins.of(one).kind, called.contains(&one.port));
                views.entry(one.port).or_default().push(view);
            }
        }
        if states.iter().all(|one| *one == states[0]) {
            self.fleet.states_agreed_at = self.now;
        }
        let agreed_at = self.fleet.states_agreed_at;
        if states.len() > 1 {
            self.assert_unless_exempt(
                Invariant::MembersAgreeOnStates,
                self.now < agreed_at + AGREED_WITHIN,
                &[],
                || format!("the service since {agreed_at}: {states:?}"),
            );
        }
        for saved in &saved_states {
            self.assert_unless_exempt(
                Invariant::MembersAgreeOnStates,
                states.iter().all(|one| one == saved),
                &[(Exemption::SavedLists, true)],
                || format!("the service at {}: {saved:?} beside {states:?}", self.now),
            );
        }
        views.retain(|_, all| all.len() < states.len() || all.iter().any(|view| *view != all[0]));
        self.fleet.disputes.retain(|port, _| views.contains_key(port));
        for (port, all) in views {
            let since = *self.fleet.disputes.entry(port).or_insert(self.now);
            self.assert_unless_exempt(
                Invariant::MembersAgreeOnStates,
                self.now < since + AGREED_WITHIN,
                &[],
                || format!("port {port} since {since}: {all:?}"),
            );
        }
    }

    /// Asserts that the drain of a passing instance has left one that works.
    pub(super) fn assert_drain_leaves_working_instance(&self, list: &ServiceSnapshot, drained: &Listed) {
        if !is_passing(drained) {
            return;
        }
        let processes = list.instances.iter().map(|one| self.fleet.process(one));
        let left = Vec::from_iter(processes.filter(|process| {
            let is_draining = process.drained.is_some() && !process.has_stopped;
            !is_draining && self.fleet.has_passed(process)
        }));
        let may_seem_to_work = |process: &&Process| {
            let is_disconnected = process.has_stopped && process.uses_grpc;
            let delay = if is_disconnected { PROPAGATION_DELAY } else { DETECTED_WITHIN };
            self.now < process.works.end.saturating_add(delay)
        };
        let works = left.iter().any(|process| self.now < process.works.end);
        self.assert_unless_exempt(
            Invariant::DrainLeavesAWorkingInstance,
            works,
            &[(Exemption::UndetectedFailure, !works && left.iter().any(may_seem_to_work))],
            || format!("{} was drained at {} from {:?}", drained.port, self.now, list.instances),
        );
    }

    /// Asserts that no process stays pending, and that each has the state that it deserves.
    pub(super) fn assert_states_match_processes(&self) {
        for index in self.fleet.running() {
            let process = &self.fleet.processes[index];
            let expected = if process.works.contains(&self.now) { Passing } else { Failing };
            // By address: if a crash loses its registration, an HTTP client renews its predecessor's.
            let listed = self.fleet_list(0).and_then(|list| list.find(FLEET_IP, process.port, "DEFAULT"));
            let holds = listed.is_some_and(|one| one.check_state() == Some(expected));
            self.assert_invariant(Invariant::HealthMatchesTarget, holds, || {
                format!("{process:?} is {listed:?}")
            });
        }
    }
}
