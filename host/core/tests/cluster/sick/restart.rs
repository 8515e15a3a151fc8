//! All members restart, and some providers do not return.

use super::{Cluster, service_of};
use muster_core::naming::{Naming, NamingOptions};
use muster_core::persist::RowChange;
use muster_core::{Instance, Millis};

impl Cluster {
    /// Restarts all members at once. Each restores the instances of the first service that it `has_saved`.
    fn restart_all(&mut self, has_saved: impl Fn(usize, u16) -> bool) {
        let change = |(key, row)| RowChange { key, row: Some(row) };
        let rows: Vec<_> = self.rows.0.clone().into_iter().map(change).collect();
        self.network.wire.clear();
        self.idle.clear();
        for node in 0..3 {
            let options = NamingOptions { started: self.network.now, ..NamingOptions::default() };
            self.network.nodes[node] = Naming::new(options);
            self.network.nodes[node].join(crate::scripted::id(node));
            self.network.lists[node].clear();
            self.apply(node, &rows);
        }
        (0..3).for_each(|node| self.network.set_view(node, |_| true));
        (0..3).for_each(|node| self.network.step(node, Naming::load));
        self.step();
        for node in 0..3 {
            let list = &self.lists[node][&service_of(0)].instances;
            let saved = list.iter().filter(|one| has_saved(node, one.port)).map(|one| Instance::clone(one));
            let lists = [(service_of(0), saved.collect())];
            self.network.step(node, |naming, now| {
                naming.set_last_known_time(now);
                naming.restore_last_known(now, lists);
                naming.finish_restore(now);
            });
        }
        self.step();
    }
}

#[test]
fn a_dead_saved_instance_is_hidden_as_soon_as_a_registered_one() {
    let mut control = Cluster::with(0..4, 50);
    let limit = control.time_to_hide(0, &[0, 1, 2]) + Millis::from_secs(7).0;
    // Only one member has saved the last instance.
    for (port, nodes) in [(0, &[0, 1, 2][..]), (3, &[1])] {
        let mut cluster = Cluster::with(0..4, 50);
        cluster.restart_all(|node, port| port < 3 || node == 1);
        assert_eq!(cluster.called(1, 0), [0, 1, 2, 3]);
        let time = cluster.time_to_hide(port, nodes);
        assert!(time <= limit, "{time} ms");
        assert_eq!(cluster.called(1, 0).len(), 3);
    }
}

#[test]
fn a_failed_saved_instance_gets_calls_only_after_it_has_registered_and_passed() {
    let mut cluster = Cluster::with(0..3, 50);
    cluster.restart_all(|_, _| true);
    cluster.time_to_hide(0, &[0, 1, 2]);
    cluster.sick.clear();
    cluster.run(20);
    assert_eq!(cluster.called(0, 0), [1, 2]);
    (0..3).for_each(|port| cluster.start(port, 1, 0));
    cluster.run(20);
    assert_eq!(cluster.called(0, 0), [0, 1, 2]);
    assert!(cluster.network.nodes.iter().all(|node| node.view().counters().targets == 3));
}
