//! Limits on what clients accumulate.

use super::*;

const CLIENT_ADDRESS: Option<&str> = Some("127.0.0.8");

fn limited(quotas: Quotas) -> TestNode {
    TestNode::new(NamingOptions { quotas, ..NamingOptions::default() })
}

fn service(number: u16) -> ServiceKey {
    ServiceKey::new("", "", &format!("s{number}"))
}

fn connection(id: &str) -> ClientId {
    ClientId::Connection(id.into())
}

/// Registers a batch of `count`; the error is the name of the setting.
fn register(
    node: &mut TestNode,
    from: Option<&str>,
    client: &ClientId,
    number: u16,
    count: u16,
) -> Result<(), String> {
    let instances = (0..count).map(|port| Instance::new(IP, port)).collect();
    node.step(|naming, now| naming.register_from(now, from, client, &service(number), instances))
        .map_err(setting)
}

fn subscribe(node: &mut TestNode, client: &ClientId, number: u16, clusters: &str) -> Result<(), String> {
    let subscription = Subscription {
        client: client.clone(),
        login: None,
        service: service(number),
        ip: IP.into(),
        port: 0,
        clusters: clusters.into(),
        agent: ArcStr::new(),
        app: ArcStr::new(),
    };
    node.step(|naming, now| naming.subscribe_from(now, CLIENT_ADDRESS, subscription)).map_err(setting)
}

fn setting(error: impl ToString) -> String {
    error.to_string().rsplit("naming.").next().unwrap().to_owned()
}

#[test]
fn instances_count_against_their_connection_and_address_until_they_are_removed() {
    let mut node =
        limited(Quotas { instances_per_connection: 3, instances_per_address: 4, ..Quotas::default() });
    let (first, second, http) = (connection("1"), connection("2"), ClientId::address(IP, 0, true));
    register(&mut node, CLIENT_ADDRESS, &first, 1, 2).unwrap();
    assert_eq!(
        register(&mut node, CLIENT_ADDRESS, &first, 2, 2).unwrap_err(),
        "max-instances-per-connection"
    );
    assert!(!node.published.contains_key(&service(2)));
    register(&mut node, CLIENT_ADDRESS, &first, 1, 3).unwrap();
    register(&mut node, CLIENT_ADDRESS, &http, 3, 1).unwrap();
    assert_eq!(register(&mut node, CLIENT_ADDRESS, &second, 2, 1).unwrap_err(), "max-instances-per-address");
    register(&mut node, Some("127.0.0.9"), &connection("3"), 2, 3).unwrap();

    register(&mut node, CLIENT_ADDRESS, &first, 1, 3).expect("a renewal adds nothing");
    register(&mut node, CLIENT_ADDRESS, &first, 1, 2).unwrap();
    register(&mut node, CLIENT_ADDRESS, &second, 2, 1).unwrap();
    node.step(|naming, now| naming.disconnect(now, &first));
    register(&mut node, CLIENT_ADDRESS, &second, 2, 3).unwrap();
}

#[test]
fn a_full_heartbeat_counts_as_a_registration() {
    let mut node = limited(Quotas { instances_per_address: 1, ..Quotas::default() });
    let mut beat = |port| {
        let beat = Heartbeat { ip: IP.into(), port, instance: Some(Instance::new(IP, port)) };
        node.step(|naming, now| naming.beat_from(now, CLIENT_ADDRESS, &service(1), beat)).is_ok()
    };
    assert_eq!([beat(1), beat(2), beat(1)], [true, false, true]);
}

#[test]
fn subscriptions_count_against_their_connection_and_address() {
    let quotas =
        Quotas { subscriptions_per_connection: 2, subscriptions_per_address: 3, ..Quotas::default() };
    let (mut node, client) = (limited(quotas), connection("1"));
    subscribe(&mut node, &client, 1, "").unwrap();
    subscribe(&mut node, &client, 2, "").unwrap();
    assert_eq!(subscribe(&mut node, &client, 3, "").unwrap_err(), "max-subscriptions-per-connection");
    subscribe(&mut node, &client, 2, "other").expect("it replaces one");
    subscribe(&mut node, &ClientId::address(IP, 1, true), 1, "").unwrap();
    let udp = ClientId::address(IP, 2, true);
    assert_eq!(subscribe(&mut node, &udp, 1, "").unwrap_err(), "max-subscriptions-per-address");
    node.naming.unsubscribe(&client, &service(2));
    subscribe(&mut node, &udp, 1, "").unwrap();
}

#[test]
fn committed_rows_are_counted_but_never_rejected() {
    let quotas =
        Quotas { services_per_namespace: 2, persistent_instances_per_namespace: 1, ..Quotas::default() };
    let mut node = limited(quotas);
    let instance = |port| Instance { ephemeral: false, ..Instance::new(IP, port) };
    for number in 1..=3 {
        let key = RowKey::Instance(service(number), instance(1).address());
        node.step(|naming, now| {
            naming.apply_committed(now, RowChange { key, row: Some(Row::Instance(instance(1))) })
        });
    }
    assert_eq!(node.published.len(), 3);
    let mut prepare = |key: ServiceKey, port| node.naming.prepare_persistent(Millis(0), &key, instance(port));
    prepare(service(1), 1).expect("it replaces one");
    assert_eq!(setting(prepare(service(1), 2).unwrap_err()), "max-persistent-instances-per-namespace");
    assert_eq!(setting(prepare(service(4), 1).unwrap_err()), "max-services-per-namespace");
    prepare(ServiceKey::new("other", "", "s"), 1).unwrap();
    assert_eq!(
        register(&mut node, CLIENT_ADDRESS, &connection("1"), 4, 1).unwrap_err(),
        "max-services-per-namespace"
    );
}

#[test]
fn usage_is_removed_with_its_clients_and_services() {
    let (mut node, client) = (limited(Quotas::default()), connection("1"));
    register(&mut node, CLIENT_ADDRESS, &client, 1, 2).unwrap();
    register(&mut node, CLIENT_ADDRESS, &ClientId::address(IP, 0, true), 2, 1).unwrap();
    subscribe(&mut node, &client, 1, "").unwrap();
    node.step(|naming, now| naming.disconnect(now, &client));
    for second in 1..300 {
        node.now = Millis::from_secs(second);
        node.step(|naming, now| naming.tick(now));
    }
    assert!(node.naming.registry.usage.is_empty(), "{:?}", node.naming.registry.usage);
}
