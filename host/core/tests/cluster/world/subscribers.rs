//! Simulated subscribers. Like the Go SDK, they drop a list whose time is not later than that of their own.
//!
//! They query, miss pushes, get a filter and move between nodes whose clocks differ. Whatever they read or
//! were sent, they must hold the current list soon after it has stopped changing.

use super::exemptions::{Exemption, RECOVERS_WITHIN};
use super::fleet::shop;
use super::invariants::Invariant;
use super::{Event, InjectedBug, World, db, service};
use muster_core::base::scope::Scope;
use muster_core::naming::{
    CLOCK_TOLERANCE, Effect, InstanceQuery, ListTimes, PUSH_DELAY, PUSH_RETRY_DELAY, ServiceSnapshot,
    Subscription,
};
use muster_core::{ClientId, Millis, ServiceKey};

/// No provider has this address, so the ID of a subscriber's connection is never that of a provider's.
const SUBSCRIBER_IP: &str = "10.0.4.1";
/// The longest time in which a node learns that a push has failed.
const ACK_TIMEOUT: u64 = 5_000;

/// The address, weight and health of each host, and whether the protection threshold is reached.
type List = (Vec<(String, f64, bool)>, bool);

#[derive(Default)]
pub(super) struct Subscribers {
    /// Their own random numbers, so that they leave the faults of a seed as they are.
    random: u64,
    all: Vec<Subscriber>,
    is_filtered: bool,
}

struct Subscriber {
    service: ServiceKey,
    client: ClientId,
    /// The node, and its incarnation.
    connected_to: Option<(usize, u64)>,
    times: ListTimes,
    held: (Millis, List),
    /// Its list in the latest snapshot of its node.
    current: List,
    /// The time from which it must hold that list.
    due: u64,
    /// The time until which its node may give lists an earlier time than that of the list that it holds.
    clock_lag_until: u64,
    /// Whether it has brought another list, with a later time, from a member that differed after a fault.
    is_ahead: bool,
}

impl Subscribers {
    fn roll(&mut self, sides: u64) -> u64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) % sides
    }

    /// The filter's choice also depends on the failing instances, which only it sees.
    fn list_of(&self, snapshot: Option<&ServiceSnapshot>) -> List {
        let Some(snapshot) = snapshot else { return List::default() };
        let query = InstanceQuery { enabled_only: true, ..InstanceQuery::default() };
        let found = snapshot.select(&query);
        let skipped = if self.is_filtered { snapshot.filter_input(&query).instances.len() % 2 } else { 0 };
        let hosts = found.instances.iter().skip(skipped);
        let hosts = hosts.map(|one| (one.address(), one.weight, one.is_shown_healthy(found.protected)));
        (hosts.collect(), found.protected)
    }
}

impl Subscriber {
    fn receive(&mut self, time: Millis, list: List) {
        if time > self.held.0 {
            self.held = (time, list);
        }
    }

    fn allow_until(&mut self, time: u64) {
        self.due = self.due.max(time + 1);
    }

    fn allow_clock_lag_until(&mut self, time: u64) {
        self.clock_lag_until = self.clock_lag_until.max(time);
    }
}

impl World {
    pub(super) fn add_subscribers(&mut self) {
        self.subscribers.random = self.random;
        let services = [service(0), service(1), db(), shop(), shop()];
        for (index, service) in services.into_iter().enumerate() {
            self.subscribers.all.push(Subscriber {
                service,
                client: ClientId::Connection("none".into()),
                connected_to: None,
                times: ListTimes::default(),
                held: Default::default(),
                current: List::default(),
                due: 0,
                clock_lag_until: 0,
                is_ahead: false,
            });
            self.schedule(7_000, Event::Subscriber(index));
        }
    }

    pub(super) fn allow_clock_lag_until(&mut self, time: u64) {
        self.subscribers.all.iter_mut().for_each(|subscriber| subscriber.allow_clock_lag_until(time));
    }

    fn node_of(&self, index: usize) -> Option<usize> {
        let (node, incarnation) = self.subscribers.all[index].connected_to?;
        (self.nodes[node].is_some() && self.incarnation(node) == incarnation).then_some(node)
    }

    pub(super) fn run_subscriber(&mut self, index: usize) {
        let action = if self.is_active_period() { self.subscribers.roll(100) } else { u64::MAX };
        match self.node_of(index) {
            Some(node) => {
                self.assert_holds_current_list(index, node);
                match action {
                    0 => self.toggle_filter(),
                    1..4 => self.move_subscriber(index),
                    4..10 => self.query(index, node),
                    _ => {}
                }
            }
            None => self.move_subscriber(index),
        }
        let wait = self.subscribers.roll(if self.is_active_period() { 3_000 } else { 30_000 });
        self.schedule(wait, Event::Subscriber(index));
    }

    fn assert_holds_current_list(&self, index: usize, node: usize) {
        let Subscriber { service, held, current, due, clock_lag_until, is_ahead, .. } =
            &self.subscribers.all[index];
        if self.now < *due {
            return;
        }
        let naming = &self.nodes[node].as_ref().unwrap().naming;
        let is_held_back = current.0.is_empty() && naming.is_in_restart_hold(self.time(node) - Millis(1));
        let holds = held.1 == *current;
        let may_drop_lists = *is_ahead || self.now <= *clock_lag_until;
        let cases = [(Exemption::RestartHold, is_held_back), (Exemption::SlowerClock, may_drop_lists)];
        self.assert_unless_exempt(Invariant::SubscriberHoldsCurrentList, holds, &cases, || {
            let lead = held.0.since(self.list_time(node)).0;
            let age = if lead > CLOCK_TOLERANCE.0 {
                format!(", {lead} ms ahead of the node")
            } else {
                String::new()
            };
            format!(
                "at {} node {node} lists {current:?} for {service}, but its subscriber {held:?}{age}",
                self.now
            )
        });
    }

    /// Moves every subscriber to `node`, where the subscriber then queries its list.
    pub(super) fn gather_subscribers_at(&mut self, node: usize) {
        for index in 0..self.subscribers.all.len() {
            self.move_subscriber_to(index, node);
            self.query(index, node);
        }
    }

    fn move_subscriber(&mut self, index: usize) {
        let node = self.subscribers.roll(self.plan.nodes as u64) as usize;
        self.move_subscriber_to(index, node);
    }

    /// As in the Java SDK, the response to a repeated subscription is ignored.
    fn move_subscriber_to(&mut self, index: usize, node: usize) {
        if !self.nodes[node].as_ref().is_some_and(|node| node.ready) {
            return;
        }
        let previous = self.subscribers.all[index].client.clone();
        if let Some(node) = self.node_of(index) {
            self.step(node, |naming, now| naming.disconnect(now, &previous));
        }
        let client = ClientId::Connection(format!("{}_{SUBSCRIBER_IP}_{index}", self.now).into());
        let connected_to = Some((node, self.incarnation(node)));
        let subscriber = &mut self.subscribers.all[index];
        (subscriber.client, subscriber.connected_to) = (client.clone(), connected_to);
        subscriber.times = ListTimes::default();
        subscriber.allow_until(self.now + PUSH_DELAY.0);
        subscriber.allow_clock_lag_until(self.now + (CLOCK_TOLERANCE + PUSH_DELAY).0);
        let subscription = Subscription {
            client: client.clone(),
            login: None,
            service: subscriber.service.clone(),
            ip: SUBSCRIBER_IP.into(),
            port: 0,
            clusters: "".into(),
            agent: "".into(),
            app: "".into(),
        };
        self.update_current_list(index, node);
        let has_had_fault = self.last_network_fault().is_some() || !self.crashes.is_empty();
        let may_differ = has_had_fault && self.now < self.last_fault() + RECOVERS_WITHIN;
        let push_time = self.list_time(node);
        let Subscriber { held, current, is_ahead, .. } = &mut self.subscribers.all[index];
        *is_ahead = may_differ && held.0 >= push_time && held.1 != *current;
        let scopes = self.filter_scopes();
        self.step(node, |naming, now| {
            naming.set_filtered_services(scopes);
            naming.connect(now, &client);
            naming.subscribe(now, subscription);
        });
    }

    fn filter_scopes(&self) -> Vec<Scope> {
        let is_known = self.subscribers.is_filtered && !self.has_bug(InjectedBug::HidesTheFilter);
        Vec::from_iter(is_known.then(Scope::default))
    }

    fn toggle_filter(&mut self) {
        self.subscribers.is_filtered ^= true;
        for index in 0..self.subscribers.all.len() {
            self.node_of(index).into_iter().for_each(|node| self.update_current_list(index, node));
        }
        for node in 0..self.plan.nodes {
            let scopes = self.filter_scopes();
            self.step(node, |naming, now| {
                naming.set_filtered_services(scopes);
                naming.repush(now, |_| true);
            });
        }
    }

    fn query(&mut self, index: usize, node: usize) {
        let now = self.list_time(node);
        let subscriber = &mut self.subscribers.all[index];
        let time = subscriber.times.for_response(now, &subscriber.service);
        subscriber.receive(time, subscriber.current.clone());
    }

    fn update_current_list(&mut self, index: usize, node: usize) {
        let published = &self.nodes[node].as_ref().unwrap().published;
        let list =
            self.subscribers.list_of(published.get(&self.subscribers.all[index].service).map(AsRef::as_ref));
        let subscriber = &mut self.subscribers.all[index];
        if list != subscriber.current {
            subscriber.current = list;
            subscriber.is_ahead = false;
            subscriber.allow_until(self.now + PUSH_DELAY.0);
        }
    }

    /// Lets the subscribers of a node query a snapshot that it has just published.
    pub(super) fn expose_to_subscribers(&mut self, node: usize, service: &ServiceKey) {
        for index in 0..self.subscribers.all.len() {
            if self.subscribers.all[index].service == *service && self.node_of(index) == Some(node) {
                self.update_current_list(index, node);
                if self.subscribers.roll(3) == 0 {
                    self.query(index, node);
                }
            }
        }
    }

    pub(super) fn deliver_push(&mut self, node: usize, effect: &Effect) {
        let Effect::Push { snapshot, to, .. } = effect else { return };
        let now = self.list_time(node);
        for to in to {
            let Some(index) = self.subscribers.all.iter().position(|one| one.client == to.client) else {
                continue;
            };
            let is_lost = self.is_fault_period() && self.subscribers.roll(5) == 0;
            let timeout = self.subscribers.roll(ACK_TIMEOUT);
            let list = self.subscribers.list_of(Some(snapshot));
            let subscriber = &mut self.subscribers.all[index];
            if is_lost {
                subscriber.allow_until(self.now + timeout + PUSH_RETRY_DELAY.0);
                self.schedule(timeout, Event::PushTimeout(node, to.clone()));
            } else {
                let time = subscriber.times.for_push(now, &subscriber.service);
                subscriber.receive(time, list);
            }
        }
    }

    pub(super) fn retry_push(&mut self, node: usize, to: &Subscription) {
        if !self.has_bug(InjectedBug::DropsRetries) {
            self.step(node, |naming, now| naming.push_failed(now, &to.client, &to.service));
        }
    }
}
