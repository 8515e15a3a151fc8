//! The invariants of the simulation, and where each is specified.

use super::exemptions::{Exemption, RECOVERS_WITHIN};
use super::fleet::{FLEET_IP, shop};
use super::{InjectedBug, PROPAGATION_DELAY, PROVIDER_IP, World, db, service};
use muster_core::cluster::owner;
use muster_core::naming::{CLIENT_EXPIRY, Effect, ServiceSnapshot};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum wait for a target's next probe: the longest interval (5 s) and twice its jitter.
const CHECKED_WITHIN: u64 = 15_000;
/// Time for the inquiries about a retained instance (3 s) and for its removal to propagate.
const RETAINED_REMOVED_WITHIN: u64 = 4_000 + PROPAGATION_DELAY;
/// The time before a timeout at which the last inquiry is sent. A later registration may cross the timeout of the
/// previous one.
const LAST_INQUIRY: u64 = 1_500 + PROPAGATION_DELAY;

/// Declares the enum together with the list of its variants, so that no test misses one.
macro_rules! invariants {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Invariant {
            $($(#[$doc])* $name,)*
        }

        impl Invariant {
            pub(crate) const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

invariants! {
    NoAcknowledgedWriteLost,
    Convergence,
    OneOwner,
    RevisionsIncrease,
    NoEmptyPush,
    ResponsibilityComplete,
    HeartbeatsPreventExpiry,
    HealthMatchesTarget,
    PluginFaultsKeepHealth,
    FailingMinorityIsOverruled,
    Termination,
    BeatingInstanceStaysHealthy,
    NewestRegistrationIsListed,
    DeregistrationTakesEffect,
    NewcomerIsHeldBack,
    ReadinessEmptiesNoList,
    RestartHoldsNothingBack,
    WrongCheckHidesNothing,
    MembersAgreeOnStates,
    ServiceIsDownUntilOneWorks,
    PassBelongsToItsRegistration,
    ProbeRevivesNoRetainedInstance,
    DrainLeavesAWorkingInstance,
    DrainEndsWithItsAddress,
    RecoveryNeedsAPass,
    SteadyInstanceCausesNoWrites,
    AbsenceRevivesNothing,
    SubscriberHoldsCurrentList,
    OnePrimary,
    FormerPrimaryStaysOut,
    WritersFollowAPromotion,
    WritersGetThePromotedData,
    ReadersGetThePrimarysData,
    NoCopyBesideAWorkingInstance,
    SitesChangeNoState,
}

impl Invariant {
    /// Returns the only cases in which it need not hold. [`Exemption`] has the reason and the end of each.
    pub(crate) const fn exemptions(self) -> &'static [Exemption] {
        use Exemption::*;
        match self {
            // The scenarios compare the nodes only once the network exemptions have ended.
            Self::Convergence => &[LostMessages, BrokenLink, SavedLists],
            Self::NoEmptyPush => &[LostMessages],
            Self::HeartbeatsPreventExpiry => &[LostMessages, BrokenLink, WriteLostInACrash],
            Self::BeatingInstanceStaysHealthy => &[LostMessages, LateRegistration],
            Self::NewestRegistrationIsListed => &[LostMessages, BrokenLink, WriteLostInACrash],
            Self::DeregistrationTakesEffect => {
                &[LostMessages, BrokenLink, WriteLostInACrash, SavedLists, LongAbsence]
            }
            Self::NewcomerIsHeldBack => &[ReusedAddress, ChangedBinding, RetainedReplacement],
            Self::ReadinessEmptiesNoList => &[MissedHeartbeats],
            Self::RestartHoldsNothingBack => &[RetainedPass, MissedRegistration],
            Self::WrongCheckHidesNothing => {
                &[LostMessages, BrokenLink, MemberWithoutRoutes, RetainedPass, MissedRegistration]
            }
            Self::NoCopyBesideAWorkingInstance => &[MissedHeartbeats, RetainedPass, MissedRegistration],
            Self::MembersAgreeOnStates => &[LostMessages, BrokenLink, SavedLists],
            Self::DrainLeavesAWorkingInstance => &[LostMessages, BrokenLink, UndetectedFailure],
            Self::DrainEndsWithItsAddress => &[LostMessages, BrokenLink, DrainDuringRestart],
            Self::AbsenceRevivesNothing => &[LongAbsence],
            Self::OnePrimary => &[InheritedPrimaries],
            Self::FormerPrimaryStaysOut
            | Self::WritersGetThePromotedData
            | Self::ReadersGetThePrimarysData => &[MissedFailover],
            Self::SubscriberHoldsCurrentList => &[RestartHold, SlowerClock],
            _ => &[],
        }
    }

    const fn source(self) -> &'static str {
        match self {
            Self::NoAcknowledgedWriteLost => "concepts.md: durable writes; N334, N345",
            Self::Convergence => "README: all nodes are equal after a partition; N329, N330, N336, N344",
            Self::NoCopyBesideAWorkingInstance | Self::SitesChangeNoState => "reference/sites.md",
            Self::OneOwner => "N300, N323",
            Self::RevisionsIncrease => "naming::ServiceSnapshot::revision",
            Self::NoEmptyPush => "concepts.md: restarts",
            Self::ResponsibilityComplete => "N300: there is always one that is responsible",
            Self::HeartbeatsPreventExpiry => "N096, N327: a beat may go to any node",
            Self::HealthMatchesTarget => "N284, N285, N301",
            Self::PluginFaultsKeepHealth => "concepts.md: plugin faults",
            Self::FailingMinorityIsOverruled => "health.second-opinions",
            Self::Termination => "README: nothing grows without bound",
            Self::BeatingInstanceStaysHealthy => "reference/members.md: one broken link",
            Self::NewestRegistrationIsListed | Self::DeregistrationTakesEffect => {
                "reference/instances.md: failover"
            }
            Self::NewcomerIsHeldBack | Self::ReadinessEmptiesNoList | Self::DrainLeavesAWorkingInstance => {
                "host/README.md: who gets calls"
            }
            Self::RestartHoldsNothingBack
            | Self::WrongCheckHidesNothing
            | Self::MembersAgreeOnStates
            | Self::PassBelongsToItsRegistration
            | Self::ProbeRevivesNoRetainedInstance
            | Self::SteadyInstanceCausesNoWrites => "host/README.md: check states",
            Self::AbsenceRevivesNothing => "reference/members.md: after a long absence",
            Self::ServiceIsDownUntilOneWorks => "reference/instances.md: service states",
            Self::SubscriberHoldsCurrentList => "reference/pushes.md",
            Self::OnePrimary
            | Self::FormerPrimaryStaysOut
            | Self::WritersFollowAPromotion
            | Self::WritersGetThePromotedData
            | Self::ReadersGetThePrimarysData => "reference/databases.md: the recorded primary",
            Self::DrainEndsWithItsAddress => "reference/instances.md: drains",
            Self::RecoveryNeedsAPass => "reference/events.md: service.up",
        }
    }
}

impl World {
    /// Counts a judgement, and panics with the invariant's name and source unless the invariant holds.
    ///
    /// No exemption applies here. Call this only for a case that the invariant is about, because any other
    /// case would inflate the count.
    #[track_caller]
    pub(super) fn assert_invariant(
        &self,
        invariant: Invariant,
        holds: bool,
        detail: impl FnOnce() -> String,
    ) {
        self.evaluations.record_judged(invariant);
        assert!(holds, "{invariant:?} is broken ({}): {}", invariant.source(), detail());
    }

    fn listed(&self, node: usize) -> BTreeMap<String, Vec<(String, bool)>> {
        let sim_node = self.nodes[node].as_ref().expect("all nodes run at the end");
        let lists = sim_node.published.iter().map(|(key, snapshot)| {
            let hosts = snapshot.instances.iter().map(|i| (i.address(), i.healthy)).collect();
            (key.to_string(), hosts)
        });
        lists.filter(|(_, hosts): &(String, Vec<(String, bool)>)| !hosts.is_empty()).collect()
    }

    /// Returns a difference between the lists or the numbers of publications of these nodes.
    fn difference(&self, nodes: &[usize]) -> Option<String> {
        let live = |node: usize| self.nodes[node].as_ref()?.naming.distro_counters().map(|found| found.live);
        let mut states = nodes.iter().map(|node| (node, (live(*node), self.listed(*node))));
        let first = states.next()?;
        let other = states.find(|other| other.1 != first.1)?;
        Some(format!("at {}: {first:?}, but {other:?}", self.now))
    }

    /// Like [`Self::difference`], after a write that is in flight has had time to arrive.
    fn lasting_difference(&mut self, nodes: &[usize]) -> Option<String> {
        let until = self.now + PROPAGATION_DELAY;
        while self.now < until && self.difference(nodes).is_some() {
            self.run_to(self.now + 5);
        }
        self.difference(nodes)
    }

    /// Asserts that all nodes list the same instances and hold the same number of publications.
    pub(super) fn assert_converged(&mut self) {
        let difference = self.lasting_difference(&Vec::from_iter(0..self.plan.nodes));
        self.assert_invariant(Invariant::Convergence, difference.is_none(), || difference.unwrap());
    }

    /// Like [`Self::assert_converged`], while nodes may still be down or in their restart hold.
    pub(super) fn assert_serving_nodes_converged(&mut self) {
        let is_ready = |node: &usize| self.nodes[*node].as_ref().is_some_and(|node| node.ready);
        let ready = Vec::from_iter((0..self.plan.nodes).filter(is_ready));
        let settled = Vec::from_iter(ready.iter().copied().filter(|node| !self.has_saved_lists(*node)));
        if settled.len() < ready.len() {
            let difference = self.difference(&ready);
            let cases = [(Exemption::SavedLists, true)];
            self.assert_unless_exempt(Invariant::Convergence, difference.is_none(), &cases, || {
                difference.unwrap()
            });
        }
        let difference = self.lasting_difference(&settled);
        if settled.len() > 1 {
            self.assert_unless_exempt(Invariant::Convergence, difference.is_none(), &[], || {
                difference.unwrap()
            });
        }
    }

    /// Asserts that the first node lists exactly what the clients registered.
    pub(super) fn assert_no_write_lost(&self) {
        let mut expected: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let http = self.http.iter().map(|client| {
            let (ip, port) = client.id.ip_and_port();
            (format!("{ip}:{port}"), &client.services)
        });
        let connected =
            self.grpc.iter().map(|client| (format!("10.0.1.1:{}", client.port), &client.services));
        for (address, services) in http.chain(connected) {
            for index in services {
                expected.entry(service(*index).to_string()).or_default().insert(address.clone());
            }
        }
        for provider in &self.providers {
            expected.insert(provider.service.to_string(), [format!("{PROVIDER_IP}:80")].into());
        }
        let ports = self.fleet.running().into_iter().map(|index| self.fleet.processes[index].port);
        expected.insert(shop().to_string(), ports.map(|port| format!("{FLEET_IP}:{port}")).collect());
        let stored = self.durable.acknowledged.iter().cloned();
        expected.entry(db().to_string()).or_default().extend(stored);
        expected.retain(|_, hosts| !hosts.is_empty());
        let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (key, hosts) in self.listed(0) {
            found.insert(key, hosts.into_iter().map(|(host, _)| host).collect());
        }
        self.assert_invariant(Invariant::NoAcknowledgedWriteLost, found == expected, || {
            format!("listed {found:?}, acknowledged {expected:?}")
        });
    }

    /// Asserts that every target is probed and listed with its actual health.
    pub(super) fn assert_health_matches_targets(&self) {
        let stored: BTreeMap<String, bool> =
            self.listed(0).remove(&db().to_string()).unwrap_or_default().into_iter().collect();
        for (address, target) in &self.targets {
            let Some(healthy) = stored.get(address) else { continue };
            let last = target.checked.iter().map(|(at, ..)| *at).max().unwrap_or_default();
            let recent = self.now < last + CHECKED_WITHIN;
            self.assert_invariant(Invariant::ResponsibilityComplete, recent, || {
                format!("{address} was last checked at {last}, now it is {}", self.now)
            });
            self.assert_invariant(Invariant::HealthMatchesTarget, *healthy == target.up, || {
                format!("{address} is listed as healthy={healthy}, it is up={}", target.up)
            });
        }
    }

    /// Asserts that no other node with the same membership view has probed the target under that view.
    pub(super) fn assert_one_owner(&mut self, node: usize, address: &str) {
        let Some(ring) = self.ring(node) else { return };
        let Some(target) = self.targets.get(address) else { return };
        let others = target.checked.iter().enumerate();
        for (other, (_, theirs)) in others.filter(|(other, _)| *other != node) {
            if self.ring(other).as_ref() != Some(&ring) {
                continue;
            }
            self.assert_invariant(Invariant::OneOwner, *theirs != ring, || {
                let owner = owner::owner(&ring, address);
                format!("at {} {address} of {owner:?} is checked by {node} and {other}", self.now)
            });
        }
    }

    /// Asserts that every ready node lists the service that always has a provider.
    pub(super) fn assert_stable_service_listed(&self) {
        let first = &self.http[0];
        if !first.services.contains(&0) || self.now < first.since + PROPAGATION_DELAY {
            return;
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let Some(node) = node.as_ref().filter(|node| node.ready) else { continue };
            let listed = node.published.get(&self.stable).is_some_and(|list| !list.instances.is_empty());
            self.assert_unless_exempt(Invariant::NoEmptyPush, listed, &[], || {
                format!("node {index} lists nothing at {}", self.now)
            });
        }
    }

    /// Asserts that a node neither shows nor pushes that service as empty.
    pub(super) fn assert_stable_service_kept(&self, node: usize, effect: &Effect) {
        let list = match effect {
            Effect::Publish(list) if self.nodes[node].as_ref().is_some_and(|node| node.ready) => list,
            Effect::Push { snapshot, .. } => snapshot,
            _ => return,
        };
        if list.key != self.stable {
            return;
        }
        self.assert_unless_exempt(Invariant::NoEmptyPush, !list.instances.is_empty(), &[], || {
            format!("node {node} at {}: {effect:?}", self.now)
        });
    }

    /// Asserts that an instance with acknowledged heartbeats is healthy.
    pub(super) fn assert_beating_instances_healthy(&self, node: usize, list: &ServiceSnapshot) {
        for client in &self.http {
            let (ip, port) = client.id.ip_and_port();
            let beats = client.services.iter().any(|index| service(*index) == list.key);
            let Some(listed) = list.find(ip, port.parse().unwrap(), "DEFAULT").filter(|_| beats) else {
                continue;
            };
            self.assert_unless_exempt(
                Invariant::BeatingInstanceStaysHealthy,
                listed.healthy,
                &[(Exemption::LateRegistration, self.now <= client.since + LAST_INQUIRY)],
                || format!("node {node} lists {} of {} as unhealthy at {}", client.id, list.key, self.now),
            );
        }
    }

    /// Asserts that every ready node lists each client's latest registration, and nothing that it
    /// deregistered.
    pub(super) fn assert_connections_listed(&self) {
        let serving = self.nodes.iter().enumerate().filter_map(|(index, node)| Some((index, node.as_ref()?)));
        for (index, node) in serving.filter(|(_, node)| node.ready) {
            for client in &self.grpc {
                let has_lost_its_node = client.node == usize::MAX;
                for (number, at) in &client.written {
                    let list = node.published.get(&service(*number));
                    let weight = list
                        .and_then(|list| list.find("10.0.1.1", client.port, "DEFAULT"))
                        .map(|instance| instance.weight as u64);
                    let detail = || {
                        format!(
                            "node {index} lists weight {weight:?} for {} in s{number} at {}, written at {at}",
                            client.id, self.now
                        )
                    };
                    let is_registered = client.services.contains(number);
                    if is_registered && self.now >= at + PROPAGATION_DELAY {
                        let holds = weight == Some(client.incarnation);
                        let cases = [(Exemption::WriteLostInACrash, has_lost_its_node)];
                        self.assert_unless_exempt(
                            Invariant::NewestRegistrationIsListed,
                            holds,
                            &cases,
                            detail,
                        );
                    } else if !is_registered && self.now >= at + RETAINED_REMOVED_WITHIN {
                        let may_be_lost = has_lost_its_node || self.may_have_lost_removal(*at);
                        self.assert_unless_exempt(
                            Invariant::DeregistrationTakesEffect,
                            weight.is_none(),
                            &[
                                (Exemption::WriteLostInACrash, may_be_lost),
                                (Exemption::SavedLists, self.has_saved_lists(index)),
                                (Exemption::LongAbsence, self.absence.has_just_returned(index, self.now)),
                            ],
                            detail,
                        );
                    }
                }
            }
        }
    }

    /// Returns whether a node crashed before a deregistration had spread, and the instance has yet to expire.
    fn may_have_lost_removal(&self, written: u64) -> bool {
        let spread_at = written.max(self.last_lost_message().unwrap_or_default()) + RETAINED_REMOVED_WITHIN;
        let mut crashes = self.crashes.iter().filter(|at| (written..spread_at).contains(at));
        crashes.any(|at| self.now < at + CLIENT_EXPIRY.0 + RECOVERS_WITHIN)
    }

    pub(super) fn has_bug(&self, bug: InjectedBug) -> bool {
        self.plan.injected_bug == Some(bug)
    }
}
