//! Which registration is listed when several clients of a standalone node publish one instance.

use super::*;

fn register(node: &mut TestNode, client: &ClientId, version: &str) {
    node.step(|naming, now| naming.register(now, client, &web(), with(80, &[("v", version)]))).unwrap();
}

fn listed(node: &TestNode) -> Vec<&str> {
    node.published[&web()].instances.iter().filter_map(|instance| instance.metadata.get("v")).collect()
}

#[test]
fn newest_registration_is_listed_and_pushed_for_any_client_types() {
    let connection = |id: &str| ClientId::Connection(id.into());
    let clients = [ClientId::address(IP, 80, true), connection("1_x_1"), connection("2_x_2")];
    for (first, second) in [(0, 1), (1, 0), (1, 2), (2, 1)].map(|(a, b)| (&clients[a], &clients[b])) {
        let mut node = node();
        node.subscribe("");
        // The last one repeats the first unchanged.
        for (client, version) in [(first, "a"), (second, "b"), (first, "a")] {
            node.pushes.clear();
            register(&mut node, client, version);
            assert_eq!(listed(&node), [version], "{first}, then {second}");
            let explanation = node.naming.view().explain(node.now, &web(), IP, 80).unwrap();
            assert_eq!(explanation.instance.metadata.get("v"), Some(version));
            node.run_to(node.now.0 + 1_000);
            assert_eq!(node.pushes.len(), 1);
        }
        node.step(|naming, now| naming.deregister(now, first, &web()));
        assert_eq!(listed(&node), ["b"], "the other client is still there");
    }
}

#[test]
fn heartbeats_and_timeouts_do_not_change_which_registration_is_newest() {
    let mut node = node();
    register(&mut node, &ClientId::address(IP, 80, true), "old");
    register(&mut node, &ClientId::Connection("1_x_1".into()), "new");
    node.run_to(20_000);
    assert_eq!(node.listed(), [(80, true)]);
    assert!(node.beat(80, None).known);
    assert_eq!(listed(&node), ["new"]);
}
