//! Instances imported from another registry.

use super::*;

const LIFETIME: ImportLifetime =
    ImportLifetime { ttl: Millis(120_000), grace: Millis(10_000), two_way: false };

fn try_import(node: &mut TestNode, instances: Vec<Instance>) -> Result<ImportSummary, InstanceImportError> {
    node.step(|naming, now| naming.import_instances(now, &web(), instances, None, LIFETIME))
}

fn import(node: &mut TestNode, ports: &[u16]) -> ImportSummary {
    try_import(node, ports.iter().copied().map(at).collect()).unwrap()
}

fn ports(node: &TestNode) -> Vec<u16> {
    let instances = node.published.get(&web()).into_iter().flat_map(|snapshot| &snapshot.instances);
    instances.map(|instance| instance.port).collect()
}

fn connect(node: &mut TestNode, port: u16) -> ClientId {
    let client: ClientId = format!("1_127.0.0.1_{port}").parse().unwrap();
    node.step(|naming, now| naming.register(now, &client, &web(), with(port, &[("at", "here")]))).unwrap();
    client
}

#[test]
fn omitted_import_leaves_after_the_grace_period_and_subscribers_are_notified() {
    let mut node = node();
    assert_eq!(import(&mut node, &[80, 81]), ImportSummary { listed: 2, moved: 0, changed: true });
    node.subscribe("");
    node.run_to(1_000);
    assert!(!import(&mut node, &[80, 81]).changed);
    import(&mut node, &[80]);
    node.run_to(9_000);
    import(&mut node, &[]);
    node.run_to(10_999);
    assert_eq!(ports(&node), [80, 81]);
    node.run_to(11_000);
    assert_eq!(ports(&node), [80]);
    node.run_to(21_000);
    let pushed: Vec<_> = node.pushes.iter().map(|push| push.1.clone()).collect();
    assert_eq!(pushed, [vec![80, 81], vec![80], vec![]], "the restart hold does not apply");
}

#[test]
fn imported_outlast_the_restart_hold_and_expire_after_the_last_refresh() {
    let mut node = node();
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80), at(81)])]));
    import(&mut node, &[80]);
    assert_eq!(ports(&node), [80, 81]);
    node.run_to(100_000);
    assert_eq!(ports(&node), [80]);
    import(&mut node, &[80]);
    node.run_to(219_999);
    assert_eq!((ports(&node), node.naming.view().counters().last_known), (vec![80], 1));
    assert!(node.naming.service_exists(&web()), "a seeded service and its metadata do not expire");
    node.run_to(220_000);
    assert_eq!((ports(&node), node.naming.view().counters().last_known), (vec![], 0));
    node.run_to(400_000);
    assert!(!node.naming.service_exists(&web()));
}

#[test]
fn provider_replaces_its_import_and_does_not_come_back() {
    let mut node = node();
    let early = connect(&mut node, 80);
    import(&mut node, &[80, 81, 82]);
    let late = connect(&mut node, 81);
    let moved = node.published[&web()].instances.iter().map(|instance| instance.metadata.get("at").is_some());
    assert_eq!(moved.collect::<Vec<_>>(), [true, true, false]);
    node.step(|naming, now| naming.disconnect(now, &early));
    node.step(|naming, now| naming.deregister(now, &late, &web()));
    assert_eq!(import(&mut node, &[80, 81, 82]), ImportSummary { listed: 1, moved: 2, changed: false });
    assert_eq!(ports(&node), [82]);
    // A provider may deregister here without having registered here.
    node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 82, true), &web()));
    assert_eq!(import(&mut node, &[80, 81, 82]).listed, 0);
    assert!(ports(&node).is_empty());
}

#[test]
fn provider_that_returns_to_the_source_is_listed_again() {
    let mut node = node();
    import(&mut node, &[80, 81]);
    for port in [80, 81] {
        let client = connect(&mut node, port);
        node.step(|naming, now| naming.disconnect(now, &client));
    }
    import(&mut node, &[81]);
    for (at, expected) in [(100_000, vec![80]), (200_000, vec![80]), (300_000, vec![80, 81])] {
        node.run_to(at);
        import(&mut node, &[80, 81]);
        assert_eq!(ports(&node), expected);
    }
}

#[test]
fn persistent_service_is_not_imported() {
    let mut node = node();
    node.register_persistent(at(80));
    assert_eq!(try_import(&mut node, vec![at(81)]), Err(InstanceImportError::Persistent));
    assert_eq!(import(&mut node, &[]), ImportSummary::default());
    assert_eq!(ports(&node), [80]);
}

#[test]
fn memory_is_bounded() {
    let mut node = node();
    let large = with(0, &[("a", &"x".repeat(1 << 20))]);
    let many = |count: u16| (0..count).map(|port| Instance { port, ..large.clone() }).collect();
    import(&mut node, &[8080]);
    assert_eq!(try_import(&mut node, many(256)), Err(InstanceImportError::Full));
    assert_eq!(ports(&node), [8080]);
}

fn import_two_way(node: &mut TestNode, ports: &[u16]) {
    let (instances, lifetime) =
        (ports.iter().copied().map(at).collect(), ImportLifetime { two_way: true, ..LIFETIME });
    node.step(|naming, now| naming.import_instances(now, &web(), instances, None, lifetime)).unwrap();
}

/// Returns the ports of the registered and of the departed instances.
fn registrations(node: &mut TestNode) -> [Vec<u16>; 2] {
    let service = node.step(|naming, now| naming.view().registrations(now, None)).unwrap().services.remove(0);
    [service.instances, service.departed].map(|all| all.iter().map(|instance| instance.port).collect())
}

#[test]
fn two_way_keeps_a_lost_provider_until_the_source_lists_it_and_drops_a_deregistered_one() {
    let mut node = node();
    import_two_way(&mut node, &[80, 81, 82, 83]);
    let [moving, crashing, stopping] = [80, 81, 82].map(|port| connect(&mut node, port));
    import_two_way(&mut node, &[83]);
    assert_eq!(registrations(&mut node).map(|all| all.len()), [3, 0]);
    node.step(|naming, now| naming.disconnect(now, &moving));
    node.step(|naming, now| naming.disconnect(now, &crashing));
    node.step(|naming, now| naming.deregister(now, &stopping, &web()));
    assert_eq!(ports(&node), [80, 81, 83]);
    assert_eq!(registrations(&mut node), [vec![], vec![80, 81]]);
    node.run_to(4_000);
    import_two_way(&mut node, &[80, 83]);
    assert_eq!(registrations(&mut node), [vec![], vec![81]]);
    node.run_to(10_000);
    assert_eq!(ports(&node), [80, 83]);
}

#[test]
fn two_way_hides_a_leftover_but_not_a_provider_that_has_returned() {
    let mut node = node();
    import_two_way(&mut node, &[80, 81]);
    let clients = [80, 81].map(|port| connect(&mut node, port));
    import_two_way(&mut node, &[81]);
    import_two_way(&mut node, &[80, 81]);
    assert_eq!(ports(&node), [80, 81], "each is listed once");
    for client in clients {
        node.step(|naming, now| naming.deregister_at(now, &client, &web(), Some((IP, 80))));
    }
    assert_eq!(ports(&node), [80]);
    node.run_to(25_000);
    import_two_way(&mut node, &[80, 81]);
    assert_eq!(ports(&node), [80, 81], "the source would have dropped a leftover by now");
}

#[test]
fn registrations_since_a_revision_have_only_changed_services() {
    let mut node = node();
    connect(&mut node, 80);
    let first = node.step(|naming, now| naming.view().registrations(now, None)).unwrap();
    let since = |node: &mut TestNode, run| {
        let changes =
            node.step(|naming, now| naming.view().registrations(now, Some((run, first.revision)))).unwrap();
        (changes.is_delta, changes.services.len())
    };
    assert_eq!((since(&mut node, first.run), since(&mut node, first.run + 1)), ((true, 0), (false, 1)));
    connect(&mut node, 81);
    assert_eq!(since(&mut node, first.run), (true, 1));
}

fn register(node: &mut TestNode, instance: Instance) -> Instance {
    let client: ClientId = "1_127.0.0.1_1".parse().unwrap();
    node.step(|naming, now| naming.register(now, &client, &web(), instance)).unwrap();
    Instance::clone(&node.published[&web()].instances[0])
}

fn drained() -> Instance {
    Instance { weight: 0.0, enabled: false, ..with(80, &[("lane", "gray"), ("version", "1")]) }
}

#[test]
fn values_that_only_the_import_has_become_overrides_even_if_the_first_proposal_fails() {
    let mut node = node();
    // The first tick starts the periodic sweep.
    node.step(Naming::tick);
    try_import(&mut node, vec![drained()]).unwrap();
    node.drops_proposals = true;
    assert_eq!(register(&mut node, with(80, &[("version", "1")])), drained());
    node.drops_proposals = false;
    node.run_to(20_000);
    assert!(node.naming.inherited.is_empty(), "they are committed");
    let redeployed = register(&mut node, with(80, &[("version", "2")]));
    assert_eq!(
        redeployed,
        Instance { metadata: with(80, &[("lane", "gray"), ("version", "2")]).metadata, ..drained() }
    );
}

#[test]
fn own_values_of_a_client_do_not_become_overrides() {
    let (same, redeployed) = (with(80, &[("version", "1")]), with(80, &[("version", "2")]));
    let cases: [(&[&[Instance]], Instance); 5] = [
        // It warms up, or has a new weight.
        (&[std::slice::from_ref(&same)], Instance { enabled: false, weight: 0.1, ..same.clone() }),
        (&[&[Instance { weight: 3.0, ..same.clone() }]], Instance { weight: 8.0, ..same.clone() }),
        (&[&[drained()]], drained()),
        (&[&[drained()]], redeployed),
        // It drains itself, shuts down, and starts here.
        (&[std::slice::from_ref(&same), &[drained()], &[]], same.clone()),
    ];
    for (refreshes, registered) in cases {
        let mut node = node();
        for instances in refreshes {
            try_import(&mut node, instances.to_vec()).unwrap();
        }
        assert_eq!(register(&mut node, registered.clone()), registered);
        assert_eq!(register(&mut node, at(80)), at(80));
    }
}

#[test]
fn operators_values_outlast_a_restart_for_as_long_as_in_nacos() {
    let started = |at| with(80, &[("timestamp", at)]);
    let drained = |at| Instance { weight: 0.0, ..started(at) };
    // When the weight became 0 at the source, and when the provider registers here. It leaves at 400 s.
    for (drained_at, registered_at, expected) in
        [(0, 469_000, drained("2")), (0, 470_000, started("2")), (200_000, 420_000, started("2"))]
    {
        let mut node = node();
        for at in [0, 100_000, 200_000, 300_000] {
            node.run_to(at);
            try_import(&mut node, vec![if at < drained_at { started("1") } else { drained("1") }]).unwrap();
        }
        node.run_to(400_000);
        import(&mut node, &[]);
        node.run_to(410_000);
        assert_eq!((import(&mut node, &[]), ports(&node)), (ImportSummary::default(), vec![]));
        node.run_to(registered_at);
        assert_eq!(register(&mut node, started("2")), expected);
    }
}
