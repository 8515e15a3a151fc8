//! Five nodes, of which one has crashed and another reaches only one neighbour.

use crate::scripted::{Lists, Network, orders};
use muster_core::naming::{Effect, Naming};
use muster_core::{ClientId, Instance, Millis};

const NODES: usize = 5;
const CRASHED: usize = 0;
/// The provider moves to this node.
const HOLDER: usize = 1;
/// The only node that `HOLDER` reaches.
const NEIGHBOUR: usize = 2;

/// The length of every list that a node has published.
#[derive(Default)]
struct Lengths(Vec<usize>);

impl Lists for Lengths {
    fn record(&mut self, effect: Effect) {
        if let Effect::Publish(snapshot) = effect {
            self.0.push(snapshot.instances.iter().count());
        }
    }
}

type Five = Network<NODES, Lengths>;

fn run(five: &mut Five, node: usize, work: impl FnOnce(&mut Naming, Millis)) {
    five.step(node, work);
    while five.deliver_next(|_, _| false) {}
}

fn advance(five: &mut Five, seconds: u64) {
    for _ in 0..seconds * 10 {
        five.now = five.now + Millis(100);
        (0..NODES).for_each(|node| run(five, node, Naming::tick));
    }
}

fn register(five: &mut Five, node: usize) {
    let client = ClientId::Connection(format!("{node}_10.0.0.5_{node}").into());
    let instances = vec![Instance::new("10.0.0.5", 80)];
    run(five, node, |naming, now| naming.batch_register(now, &client, &orders(), instances).unwrap());
}

#[test]
fn the_removal_of_an_old_connection_does_not_overtake_the_new_registration() {
    let mut five = Five::joined();
    (0..NODES).for_each(|node| five.set_view(node, |_| true));
    (0..NODES).for_each(|node| run(&mut five, node, Naming::load));
    advance(&mut five, 40);
    register(&mut five, CRASHED);

    for other in 1..NODES {
        five.broken.extend([(CRASHED, other), (other, CRASHED)]);
        if other > NEIGHBOUR {
            five.broken.extend([(HOLDER, other), (other, HOLDER)]);
        }
    }
    register(&mut five, HOLDER);
    // A crash is noticed sooner than a link that drops packets.
    advance(&mut five, 10);
    (1..NODES).for_each(|node| five.set_view(node, |other| other != CRASHED));
    advance(&mut five, 10);

    for node in 1..NODES {
        let Lengths(lengths) = &five.lists[node];
        assert!(!lengths.is_empty() && !lengths.contains(&0), "node {node}: {lengths:?}");
        let publishers = five.nodes[node].view().publishers(&orders());
        let clients: Vec<_> = publishers.iter().map(|publisher| publisher.client.to_string()).collect();
        assert_eq!(clients, ["1_10.0.0.5_1"], "node {node}");
    }
}
