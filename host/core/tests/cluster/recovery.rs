//! The recovery of an instance that one node holds, and that the same node or the other one probes.

use crate::scripted::{Lists, Network, orders};
use muster_core::checks::check_binding::{BindingScope, BoundCheck};
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::naming::{BackgroundWrite, Effect, Naming, ProbeReport};
use muster_core::persist::{Command, MemoryRows};
use muster_core::verdicts::plugin::{Outcome, Verdict};
use muster_core::{ClientId, Instance, Millis};

impl Lists for Vec<Effect> {
    fn record(&mut self, effect: Effect) {
        self.push(effect);
    }
}

/// Two nodes that always have a quorum, as if a third one connected them.
struct CheckedPair {
    network: Network<2, Vec<Effect>>,
    rows: MemoryRows,
    is_healthy: [bool; 2],
    /// That of the last transition.
    reason: String,
}

fn client() -> ClientId {
    ClientId::Connection("1_10.0.0.5_1".into())
}

impl CheckedPair {
    fn with_failed_instance(holder: usize) -> Self {
        let mut network = Network::joined();
        for node in 0..2 {
            network.step(node, Naming::load);
            network.set_view(node, |_| true);
        }
        let mut pair =
            Self { network, rows: MemoryRows::default(), is_healthy: [true; 2], reason: String::new() };
        let checker = CheckerSettings { kind: "HTTP".into(), ..CheckerSettings::default() };
        let settings = ClusterSettings { checker, ..ClusterSettings::default() };
        pair.commit(&Command::BindCheck {
            scope: Box::new(BindingScope::of_namespace(orders().namespace())),
            check: Some(Box::new(BoundCheck { settings, ..BoundCheck::default() })),
            evict: None,
        });
        pair.network.step(holder, |naming, now| {
            naming.connect(now, &client());
            naming.register(now, &client(), &orders(), Instance::new("10.0.0.5", 80)).unwrap();
        });
        pair.run(30, Outcome::Failed);
        assert_eq!(pair.is_healthy, [false; 2]);
        pair
    }

    fn commit(&mut self, command: &Command) {
        for change in self.rows.run(command).1 {
            for node in 0..2 {
                self.network.step(node, |naming, now| naming.apply_committed(now, change.clone()));
            }
        }
    }

    /// Advances the clock, and gives every probe the same outcome.
    fn run(&mut self, seconds: u64, outcome: Outcome) {
        for node in (0..seconds * 10).flat_map(|_| 0..2) {
            self.network.now = self.network.now + Millis(50);
            self.network.step(node, Naming::tick);
            for effect in std::mem::take(&mut self.network.lists[node]) {
                self.execute(node, effect, outcome);
            }
            while self.network.deliver_next(|_, _| false) {}
            for BackgroundWrite { command, transitions } in self.network.take_writes(node) {
                self.reason = transitions.last().map_or(self.reason.clone(), |change| format!("{change:?}"));
                self.commit(&command);
            }
        }
    }

    fn execute(&mut self, node: usize, effect: Effect, outcome: Outcome) {
        match effect {
            Effect::Probe(job) => {
                let verdict = Verdict::from_host(outcome, "scripted", "its message");
                let report = ProbeReport { verdict, duration: Millis(5), state: None, is_shareable: true };
                self.network.step(node, |naming, now| naming.complete_probe(now, job.id, report));
            }
            // Only a failure is confirmed, so that a recovery is the probing node's own.
            Effect::RequestOpinions { job, .. } => {
                self.network
                    .step(node, |naming, now| naming.receive_opinions(now, job.id, &[Outcome::Failed]));
            }
            Effect::Publish(list) => self.is_healthy[node] = list.instances.iter().all(|one| one.healthy),
            _ => {}
        }
    }
}

#[test]
fn a_recovery_has_the_reason_of_its_probe_whichever_node_holds_the_connection() {
    for holder in 0..2 {
        let mut pair = CheckedPair::with_failed_instance(holder);
        pair.reason.clear();
        pair.run(20, Outcome::Passed);
        assert_eq!(pair.is_healthy, [true; 2], "holder {holder}");
        assert!(pair.reason.contains("scripted its message"), "holder {holder}: {}", pair.reason);
    }
}

#[test]
fn a_node_that_has_not_heard_of_a_lost_connection_does_not_revive_its_instance() {
    for holder in 0..2 {
        let mut pair = CheckedPair::with_failed_instance(holder);
        pair.network.broken.extend([(0, 1), (1, 0)]);
        pair.network.step(holder, |naming, now| naming.retain_connection(now, &client()));
        pair.run(20, Outcome::Passed);
        pair.network.broken.clear();
        pair.run(10, Outcome::Passed);
        assert_eq!(pair.is_healthy, [false; 2], "holder {holder}");
    }
}
