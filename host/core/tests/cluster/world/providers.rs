//! Providers that reconnect as the real SDKs do. Each is the only one of its service, so a gap is an empty list.

use super::invariants::Invariant;
use super::{Event, InjectedBug, PROPAGATION_DELAY, PROVIDER_IP, World};
use muster_core::{ClientId, Instance, ServiceKey};

/// Interval at which a provider acts.
const STEP: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sdk {
    /// Redoes its registration on a timer of 3 s, and may abandon its first connection after that.
    Java,
    /// Redoes it once, as soon as it has connected.
    Go,
    /// Redoes it on a timer of 30 s.
    Python,
}

impl Sdk {
    const fn redo_interval(self) -> u64 {
        match self {
            Self::Java => 3_000,
            Self::Go => STEP,
            Self::Python => 30_000,
        }
    }
}

struct Connection {
    id: ClientId,
    node: usize,
    incarnation: u64,
    is_registered: bool,
    /// Whether the SDK replaces it right after it has registered.
    is_abandoned: bool,
}

pub(super) struct Provider {
    pub(super) service: ServiceKey,
    sdk: Sdk,
    connection: Option<Connection>,
    /// Time of its first registration.
    since: Option<u64>,
}

impl World {
    pub(super) fn add_providers(&mut self) {
        for (index, sdk) in [Sdk::Java, Sdk::Java, Sdk::Go, Sdk::Python].into_iter().enumerate() {
            let service = ServiceKey::new("", "", &format!("{sdk:?}-{index}"));
            self.providers.push(Provider { service, sdk, connection: None, since: None });
            // After the nodes are ready, and before the first fault.
            self.schedule(5_000, Event::Provider(index));
        }
    }

    pub(super) fn provide(&mut self, index: usize) {
        self.schedule(STEP, Event::Provider(index));
        let Provider { sdk, since, .. } = self.providers[index];
        let is_open = |world: &Self, one: &Connection| {
            world.nodes[one.node].as_ref().is_some_and(|node| node.started == one.incarnation)
        };
        let connection = match self.providers[index].connection.take().filter(|one| is_open(self, one)) {
            Some(one) if one.is_abandoned && one.is_registered => {
                self.abandon(&one);
                self.open_connection(index, false)
            }
            None => {
                let is_abandoned = sdk == Sdk::Java && since.is_some() && self.up_to(1) == 0;
                self.open_connection(index, is_abandoned)
            }
            open => open,
        };
        let Some(mut connection) = connection else { return };
        let is_due = since.is_none() || self.now.is_multiple_of(sdk.redo_interval());
        if is_due && !connection.is_registered {
            let service = self.providers[index].service.clone();
            let instance = Instance::new(PROVIDER_IP, 80);
            let result = self.step(connection.node, |naming, now| {
                naming.register(now, &connection.id, &service, instance)
            });
            result.unwrap().unwrap();
            connection.is_registered = true;
            self.providers[index].since.get_or_insert(self.now);
        }
        self.providers[index].connection = Some(connection);
    }

    fn open_connection(&mut self, index: usize, is_abandoned: bool) -> Option<Connection> {
        let node = self.any_node(0)?;
        let id = ClientId::Connection(format!("{}_{PROVIDER_IP}_{index}", self.now).into());
        self.step(node, |naming, now| naming.connect(now, &id));
        let incarnation = self.nodes[node].as_ref()?.started;
        Some(Connection { id, node, incarnation, is_registered: false, is_abandoned })
    }

    fn abandon(&mut self, Connection { id, node, .. }: &Connection) {
        if self.has_bug(InjectedBug::SettlesAtOnce) {
            self.step(*node, |naming, now| naming.disconnect(now, id));
        } else {
            self.step(*node, |naming, now| naming.end_connection(now, id, false));
        }
    }

    /// Asserts that a ready node lists every provider.
    pub(super) fn assert_providers_listed(&self, index: usize) {
        let Some(node) = self.nodes[index].as_ref().filter(|node| node.ready) else { return };
        for Provider { service, since, .. } in &self.providers {
            if since.is_none_or(|since| self.now <= since + PROPAGATION_DELAY) {
                continue;
            }
            let is_listed = node.published.get(service).is_some_and(|list| !list.instances.is_empty());
            self.assert_invariant(Invariant::NoEmptyPush, is_listed, || {
                format!("node {index} lists nothing for {service} at {}", self.now)
            });
        }
    }
}
