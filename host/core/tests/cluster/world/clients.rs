//! Simulated clients: HTTP clients that send heartbeats to any node, and gRPC clients connected to one.

use super::exemptions::Exemption;
use super::invariants::Invariant;
use super::{Event, GrpcClient, HttpClient, InjectedBug, PROPAGATION_DELAY, World, service};
use muster_core::naming::{Heartbeat, Subscription};
use muster_core::{ClientId, Instance};

impl World {
    /// Returns a ready node that a client on `side` can reach.
    pub(super) fn any_node(&mut self, side: usize) -> Option<usize> {
        let first = self.up_to(self.plan.nodes as u64 - 1) as usize;
        let all = (0..self.plan.nodes).map(|step| (first + step) % self.plan.nodes);
        let is_reachable = |node: &usize| {
            self.side[*node] == side && self.nodes[*node].as_ref().is_some_and(|node| node.ready)
        };
        let all: Vec<usize> = all.collect();
        all.into_iter().find(is_reachable)
    }

    pub(super) fn http(&mut self, client: usize) {
        let next = 1_500 + self.up_to(9_000);
        if self.is_active_period() {
            self.schedule(next, Event::Http(client));
        } else {
            return;
        }
        if let Some(node) = self.any_node(self.http[client].side) {
            let HttpClient { id, services, .. } = &self.http[client];
            let (id, index) = (id.clone(), if client == 0 { 0 } else { 1 + self.random as usize % 3 });
            let key = service(index);
            // The first client publishes the stable service and never stops.
            if client > 0 && services.contains(&index) {
                self.http[client].services.remove(&index);
                match self.up_to(3) {
                    0 => self.http[client].alive = false, // It stops without deregistering.
                    _ => drop(self.step(node, |naming, now| naming.deregister(now, &id, &key))),
                }
                if !self.http[client].alive {
                    self.http[client].services.clear();
                    self.http[client].alive = true;
                    // A new address, as after a deployment.
                    self.deployments += 1;
                    self.http[client].id = ClientId::address("10.0.9.9", self.deployments, true);
                }
            } else {
                self.register(node, client, index);
            }
        }
    }

    fn register(&mut self, node: usize, client: usize, index: usize) {
        let id = self.http[client].id.clone();
        let (ip, port) = id.ip_and_port();
        let instance = Instance::new(ip, port.parse().unwrap());
        let result = self.step(node, |naming, now| naming.register(now, &id, &service(index), instance));
        result.unwrap().unwrap();
        self.http[client].services.insert(index);
        self.http[client].since = self.now;
        self.http[client].registered.insert(index, self.now);
    }

    pub(super) fn beat(&mut self, client: usize) {
        self.schedule(5_000, Event::Beat(client));
        for index in self.http[client].services.clone() {
            let Some(node) = self.any_node(self.http[client].side) else { continue };
            let id = self.http[client].id.clone();
            let (ip, port) = id.ip_and_port();
            let beat = Heartbeat { ip: ip.to_owned(), port: port.parse().unwrap(), instance: None };
            let reply =
                self.step(node, |naming, now| naming.beat(now, &service(index), beat)).unwrap().unwrap();
            self.assert_beating_instance_known(client, index, reply.known);
            if !reply.known {
                self.register(node, client, index);
            }
        }
    }

    /// An instance with heartbeats is never unknown, once its registration has had time to spread.
    fn assert_beating_instance_known(&self, client: usize, index: usize, is_known: bool) {
        let since = self.http[client].registered[&index];
        let spread_at = since + PROPAGATION_DELAY;
        if self.now < spread_at {
            return;
        }
        // A client that is unknown registers again, which ends the exemption.
        let is_lost = self.crashes.iter().any(|at| *at >= since && (*at < spread_at || self.plan.blackouts));
        self.assert_unless_exempt(
            Invariant::HeartbeatsPreventExpiry,
            is_known,
            &[(Exemption::WriteLostInACrash, is_lost)],
            || format!("client {client} at {}", self.now),
        );
    }

    /// Reconnects and registers again if disconnected; otherwise changes a registration.
    pub(super) fn connection(&mut self, client: usize) {
        let lost = self.grpc[client].node == usize::MAX;
        let wait = if lost { 500 } else { 2_000 + self.up_to(9_000) };
        if lost {
            let side = self.up_to(1) as usize;
            let Some(node) = self.any_node(side).or_else(|| self.any_node(1 - side)) else {
                return self.schedule(wait, Event::Connection(client));
            };
            let grpc_client = &mut self.grpc[client];
            grpc_client.incarnation += 1;
            grpc_client.node = node;
            grpc_client.id = ClientId::Connection(
                format!("{}_10.0.1.{client}_{}", grpc_client.incarnation, grpc_client.port).into(),
            );
            grpc_client.services.insert(0);
            let id = grpc_client.id.clone();
            let subscription = Subscription {
                client: id.clone(),
                login: None,
                service: service(0),
                ip: "10.0.1.1".into(),
                port: 0,
                clusters: "".into(),
                agent: "".into(),
                app: "".into(),
            };
            self.step(node, |naming, now| {
                naming.connect(now, &id);
                naming.subscribe(now, subscription);
            });
            for index in self.grpc[client].services.clone() {
                if self.plan.failovers && index > 0 && self.up_to(1) == 0 {
                    self.deregister_connected(client, index);
                } else {
                    self.register_connected(client, index);
                }
            }
        } else if self.is_active_period() {
            let index = 1 + self.up_to(2) as usize;
            if self.grpc[client].services.contains(&index) {
                self.deregister_connected(client, index);
            } else {
                self.grpc[client].services.insert(index);
                self.register_connected(client, index);
            }
        }
        if self.is_active_period() {
            self.schedule(wait, Event::Connection(client));
        }
    }

    fn deregister_connected(&mut self, client: usize, index: usize) {
        let sends_address = !self.has_bug(InjectedBug::IgnoresTheDeregisteredAddress);
        let grpc_client = &mut self.grpc[client];
        grpc_client.services.remove(&index);
        grpc_client.written.insert(index, self.now);
        let (id, node, address) = (
            grpc_client.id.clone(),
            grpc_client.node,
            sends_address.then_some(("10.0.1.1", grpc_client.port)),
        );
        self.step(node, |naming, now| naming.deregister_at(now, &id, &service(index), address));
    }

    fn register_connected(&mut self, client: usize, index: usize) {
        self.grpc[client].written.insert(index, self.now);
        let GrpcClient { id, node, port, incarnation, .. } = &self.grpc[client];
        if self.has_bug(InjectedBug::DropsAnUpdate) && *incarnation > 1 {
            return;
        }
        let instance = Instance { weight: *incarnation as f64, ..Instance::new("10.0.1.1", *port) };
        let (id, node) = (id.clone(), *node);
        self.step(node, |naming, now| naming.register(now, &id, &service(index), instance)).unwrap().unwrap();
    }
}
