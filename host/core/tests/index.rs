//! Property tests: after any sequence of operations, snapshots match the publications, the client index is
//! consistent, and a state rebuilt from the stored rows equals the original.

use muster_core::model::service::{Selector, ServiceMetadata};
use muster_core::naming::{
    Effect, GroupRole, Heartbeat, Naming, NamingOptions, ServiceSnapshot, Subscription, WriteKind,
};
use muster_core::persist::{Command, HealthTransition, MemoryRows, RowChange, Rows};
use muster_core::{ClientId, Instance, Metadata, Millis, Overlay, ServiceKey};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Debug)]
enum Op {
    Register { service: u8, port: u16, weight: u8, by_connection: bool },
    Deregister { service: u8, port: u16 },
    Beat { service: u8, port: u16, full: bool },
    Disconnect { port: u16 },
    Subscribe { service: u8, port: u16 },
    Unsubscribe { service: u8, port: u16 },
    Persist { service: u8, port: u16, weight: u8 },
    Unpersist { service: u8, port: u16 },
    SetHealth { service: u8, port: u16, healthy: bool },
    SetOverlay { service: u8, port: u16, enabled: bool, present: bool },
    UpdateService { service: u8, threshold: u8 },
    DeleteService { service: u8 },
    Wait { millis: u32 },
}

fn op() -> impl Strategy<Value = Op> {
    let s = 0u8..3;
    let p = 1u16..5;
    prop_oneof![
        4 => (s.clone(), p.clone(), 0u8..3, any::<bool>())
            .prop_map(|(service, port, weight, by_connection)| Op::Register { service, port, weight, by_connection }),
        2 => (s.clone(), p.clone()).prop_map(|(service, port)| Op::Deregister { service, port }),
        3 => (s.clone(), p.clone(), any::<bool>())
            .prop_map(|(service, port, full)| Op::Beat { service, port, full }),
        1 => p.clone().prop_map(|port| Op::Disconnect { port }),
        2 => (s.clone(), p.clone()).prop_map(|(service, port)| Op::Subscribe { service, port }),
        1 => (s.clone(), p.clone()).prop_map(|(service, port)| Op::Unsubscribe { service, port }),
        3 => (s.clone(), p.clone(), 0u8..3)
            .prop_map(|(service, port, weight)| Op::Persist { service, port, weight }),
        2 => (s.clone(), p.clone()).prop_map(|(service, port)| Op::Unpersist { service, port }),
        2 => (s.clone(), p.clone(), any::<bool>())
            .prop_map(|(service, port, healthy)| Op::SetHealth { service, port, healthy }),
        2 => (s.clone(), p, any::<bool>(), any::<bool>())
            .prop_map(|(service, port, enabled, present)| Op::SetOverlay { service, port, enabled, present }),
        1 => (s.clone(), 0u8..10).prop_map(|(service, threshold)| Op::UpdateService { service, threshold }),
        1 => s.prop_map(|service| Op::DeleteService { service }),
        3 => (1u32..70_000).prop_map(|millis| Op::Wait { millis }),
    ]
}

/// A service's metadata and persistent instances.
type DurableView = (Option<Arc<ServiceMetadata>>, Vec<Arc<Instance>>);

#[derive(Default)]
struct TestNode {
    naming: Naming,
    rows: MemoryRows,
    now: Millis,
    published: BTreeMap<ServiceKey, Arc<ServiceSnapshot>>,
}

const IP: &str = "10.0.0.5";

fn key(service: u8) -> ServiceKey {
    ServiceKey::new("", "", ["a", "b", "c"][usize::from(service)])
}

fn instance(port: u16, weight: u8, ephemeral: bool) -> Instance {
    Instance { weight: f64::from(weight), ephemeral, ..Instance::new(IP, port) }
}

fn address(port: u16) -> ClientId {
    ClientId::address(IP, port, true)
}

impl TestNode {
    fn write(&mut self, kind: WriteKind) {
        loop {
            let writes = self.naming.take_writes(self.now, kind, GroupRole { is_leader: true });
            if writes.is_empty() {
                return;
            }
            writes.iter().for_each(|write| self.commit(&write.command));
            self.naming.finish_writes(self.now, kind, true);
        }
    }

    fn settle(&mut self) {
        loop {
            let effects = self.naming.take_effects(self.now);
            if effects.is_empty() {
                return;
            }
            for effect in effects {
                match effect {
                    Effect::Publish(snapshot) => drop(self.published.insert(snapshot.key.clone(), snapshot)),
                    Effect::Unpublish(key) => drop(self.published.remove(&key)),
                    Effect::WritesDue(kind) => self.write(kind),
                    Effect::Push { .. }
                    | Effect::Probe(_)
                    | Effect::RequestOpinions { .. }
                    | Effect::Switches(_)
                    | Effect::Plugin(..)
                    | Effect::Lost(..)
                    | Effect::CheckRules(_)
                    | Effect::Evacuations(_)
                    | Effect::HostDrains(_)
                    | Effect::ReadSites
                    | Effect::Labels(_)
                    | Effect::Send { .. }
                    | Effect::Reloading(_)
                    | Effect::Loaded => {}
                }
            }
        }
    }

    fn commit(&mut self, command: &Command) {
        for change in self.rows.run(command).1 {
            self.naming.apply_committed(self.now, change);
        }
    }

    fn wait(&mut self, millis: u32) {
        let end = self.now + Millis(u64::from(millis));
        while let Some(due) = self.naming.next_deadline().filter(|due| *due <= end) {
            self.now = due.max(self.now);
            self.naming.tick(self.now);
            self.settle();
        }
        self.now = end;
    }

    fn run(&mut self, op: Op) {
        let now = self.now;
        match op {
            Op::Register { service, port, weight, by_connection } => {
                let id = if by_connection {
                    ClientId::Connection(format!("1_x_{port}").into())
                } else {
                    address(port)
                };
                // The state must be consistent after a rejection too.
                let _ = self.naming.register(now, &id, &key(service), instance(port, weight, true));
            }
            Op::Deregister { service, port } => self.naming.deregister(now, &address(port), &key(service)),
            Op::Beat { service, port, full } => {
                let full = full.then(|| instance(port, 1, true));
                let _ =
                    self.naming.beat(now, &key(service), Heartbeat { ip: IP.into(), port, instance: full });
            }
            Op::Disconnect { port } => {
                self.naming.disconnect(now, &ClientId::Connection(format!("1_x_{port}").into()));
            }
            Op::Subscribe { service, port } => self.naming.subscribe(
                now,
                Subscription {
                    client: address(port),
                    login: None,
                    service: key(service),
                    ip: IP.into(),
                    port,
                    clusters: "".into(),
                    agent: "".into(),
                    app: "".into(),
                },
            ),
            Op::Unsubscribe { service, port } => self.naming.unsubscribe(&address(port), &key(service)),
            Op::Persist { service, port, weight } => {
                let new = instance(port, weight, false);
                if let Ok(instance) = self.naming.prepare_persistent(now, &key(service), new) {
                    self.commit(&Command::RegisterInstance { service: key(service), instance });
                }
            }
            Op::Unpersist { service, port } => {
                let address = format!("{IP}:{port}");
                self.commit(&Command::DeregisterInstance { service: key(service), address });
            }
            Op::SetHealth { service, port, healthy } => {
                let transition = HealthTransition {
                    service: key(service),
                    address: format!("{IP}:{port}"),
                    healthy,
                    failed: Default::default(),
                };
                self.commit(&Command::SetHealth { transitions: vec![transition] });
            }
            Op::SetOverlay { service, port, enabled, present } => {
                let overlay = present.then(|| Overlay { enabled: Some(enabled), ..Overlay::default() });
                let metadata_id = instance(port, 1, true).metadata_id();
                self.commit(&Command::SetOverlay { service: key(service), metadata_id, overlay });
            }
            Op::UpdateService { service, threshold } => self.commit(&Command::UpdateService {
                service: key(service),
                ephemeral: false,
                protect_threshold: f32::from(threshold) / 10.0,
                metadata: Metadata::new(),
                selector: Selector::None,
            }),
            Op::DeleteService { service } => {
                if self.naming.delete_service(&key(service)).is_ok() {
                    self.commit(&Command::DeleteService { service: key(service) });
                }
            }
            Op::Wait { millis } => self.wait(millis),
        }
        self.settle();
    }

    /// Compares the listed addresses with the published ones.
    fn check(&self) {
        for service in 0..3 {
            let key = key(service);
            let seen: Vec<u16> = self
                .published
                .get(&key)
                .map(|s| s.instances.iter().map(|i| i.port).collect())
                .unwrap_or_default();
            let publishers = self.naming.view().publishers(&key);
            let published: BTreeSet<u16> = publishers.iter().map(|view| view.instance.port).collect();
            assert_eq!(seen, published.into_iter().collect::<Vec<_>>(), "{key}");
            let shown = self.published.get(&key).into_iter().flat_map(|snapshot| &snapshot.instances);
            let has_overlays = self.rows.overlays_of(&key).is_ok_and(|all| !all.is_empty());
            for shown in shown.filter(|_| !has_overlays) {
                let is_current = publishers.iter().any(|view| view.instance == *shown.rendered());
                assert!(is_current, "{key}: no client publishes {shown:?}: {publishers:?}");
            }
            assert_eq!(self.published.contains_key(&key), self.naming.service_exists(&key), "{key}");
            for view in publishers {
                let indexed = self.naming.view().published_by(&view.client).expect("a publisher is a client");
                assert!(indexed.contains(&view), "{view:?}");
            }
            for subscription in self.naming.view().subscribers(&key) {
                let indexed =
                    self.naming.view().subscribed_by(&subscription.client).expect("a subscriber is a client");
                assert!(indexed.contains(&subscription));
            }
        }
        let counters = self.naming.view().counters();
        assert_eq!(counters.services, self.published.len());
        assert_eq!(
            counters.targets,
            self.persistent_instances(),
            "every persistent instance has exactly one check"
        );
    }

    fn persistent_instances(&self) -> usize {
        let each = (0..3).flat_map(|service| self.naming.view().publishers(&key(service)));
        each.filter(|view| !view.client.is_ephemeral()).count()
    }

    /// Returns the persistent data as readers see it.
    fn durable_view(&self) -> BTreeMap<ServiceKey, DurableView> {
        let view = |snapshot: &Arc<ServiceSnapshot>| {
            let persistent =
                snapshot.instances.iter().filter(|i| !i.ephemeral).map(|i| i.rendered().clone()).collect();
            (snapshot.key.clone(), (snapshot.metadata.clone(), persistent))
        };
        let all = self.published.values().map(view);
        all.filter(|(_, (metadata, persistent))| metadata.is_some() || !Vec::is_empty(persistent)).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn snapshots_match_publications_after_every_step(ops in proptest::collection::vec(op(), 1..60)) {
        let mut node = TestNode { naming: Naming::new(NamingOptions::default()), ..TestNode::default() };
        for op in ops {
            node.run(op);
            node.check();
        }
    }

    #[test]
    fn n346_n347_n348_restart_restores_the_stored_state(ops in proptest::collection::vec(op(), 1..60)) {
        let mut node = TestNode::default();
        for op in ops {
            node.run(op);
        }
        let mut restarted = TestNode { now: node.now, rows: node.rows.clone(), ..TestNode::default() };
        for (key, row) in node.rows.0.clone() {
            restarted.naming.apply_committed(restarted.now, RowChange { key, row: Some(row) });
        }
        restarted.settle();
        // Metadata that has not expired yet recreates a service that was removed.
        let (old, mut new) = (node.durable_view(), restarted.durable_view());
        new.retain(|key, (_, persistent)| !persistent.is_empty() || old.contains_key(key));
        prop_assert_eq!(old, new);
        restarted.check();
    }
}
