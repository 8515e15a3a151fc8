//! Instances seeded from another registry are served by every member.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::observe::{SHORT_TIMEOUT, ports, wait_all_list_ports, wait_all_up, wait_for_leader};
use muster_tests::{Cluster, Grpc, Node, Reply, Request};
use serde_json::{Value, json};

const PATH: &str = "/nacos/v3/admin/muster/seeds";

fn orders(ports: &[u16]) -> Value {
    let instances: Vec<_> = ports.iter().map(|port| json!({"ip": "127.0.0.1", "port": port})).collect();
    json!({"serviceName": "orders", "instances": instances})
}

fn put(node: &Node, body: &Value) -> Reply {
    node.send(&Request::new("PUT", PATH).json(body))
}

#[test]
fn every_member_serves_seeds_until_their_providers_move() {
    // During the restart hold, a member may also list what it knew before its restart.
    let mut cluster = Cluster::start_with(3, |config| config.text("naming", "restart-hold", "0s"));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let seed = |ports: &[u16]| {
        put(cluster.node(0), &json!({"services": [orders(ports)], "graceMillis": 0, "source": "old"})).data()
    };
    assert_eq!(seed(&[1, 2, 3, 4]), json!({"members": 3, "listed": 4, "moved": 0, "skipped": []}));
    assert!(cluster.all().all(|node| ports(node, "orders") == [1, 2, 3, 4]), "listed once acknowledged");
    let consumer = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
    let subscribe = r#"{"groupName":"DEFAULT_GROUP","serviceName":"orders","subscribe":true}"#;
    assert_eq!(consumer.call("SubscribeServiceRequest", subscribe).hosts().len(), 4);

    // The first provider moves and leaves, and the second one only deregisters. The source still lists both.
    let instance = |port: u16| format!("/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port={port}");
    cluster.node(2).post(instance(1) + "&healthy=true&metadata=at%3Dmuster").ok();
    consumer.wait_for(SHORT_TIMEOUT, |push| push.text.contains("muster") && push.hosts().len() == 4);
    cluster.node(2).delete(instance(1)).ok();
    cluster.node(2).delete(instance(2)).ok();
    wait_all_list_ports(&cluster, "orders", &[3, 4], SHORT_TIMEOUT);
    assert_eq!(seed(&[1, 2, 3, 4])["moved"], 2);
    assert!(cluster.all().all(|node| ports(node, "orders") == [3, 4]));

    cluster.kill(2);
    cluster.revive(2);
    cluster.wait_all_ready();
    assert_eq!(ports(cluster.node(2), "orders"), [3, 4], "a member loads the seeds before it serves");
    wait_all_up(&cluster);
    for (route, instance) in [
        ("explain?serviceName=orders&ip=127.0.0.1&port=3", ""),
        ("service-state?serviceName=orders&overrides=true", "/instances/0"),
        ("services/detail?serviceName=orders", "/instances/0"),
        ("address?ip=127.0.0.1", "/instances/0/instance"),
    ] {
        let data = cluster.node(1).get(format!("/nacos/v3/admin/muster/{route}")).data();
        let origin = &data.pointer(instance).unwrap()["origin"];
        assert_eq!([&origin["kind"], &origin["source"]], ["copied", "old"], "{route}");
    }

    put(cluster.node(0), &json!({"services": [orders(&[4])], "graceMillis": 0})).data();
    consumer.wait_push(SHORT_TIMEOUT, "orders", &["127.0.0.1:4=true"]);
    wait_all_list_ports(&cluster, "orders", &[4], SHORT_TIMEOUT);
    assert!(consumer.received_of("NotifySubscriberRequest").iter().all(|push| !push.hosts().is_empty()));
    put(cluster.node(0), &json!({"services": [orders(&[4])], "ttlMillis": 1})).data();
    wait_all_list_ports(&cluster, "orders", &[], SHORT_TIMEOUT);

    cluster.kill(2);
    let reply = put(cluster.node(0), &json!({"services": [orders(&[5])]}));
    reply.has(500, "not every member was seeded");
    assert_eq!(reply.header("muster-error-reason"), Some(r#"{"code":"members-not-seeded"}"#));
}

#[test]
fn only_administrators_seed_and_nothing_is_dropped_silently() {
    let node = Node::start();
    node.post("/nacos/v1/ns/instance?serviceName=database&ip=127.0.0.1&port=1&ephemeral=false").ok();
    let instances = json!([{"ip": "127.0.0.1", "port": 1, "weight": -1}, {"ip": "127.0.0.1", "port": 2}]);
    let services =
        ["orders", "database", " "].map(|name| json!({"serviceName": name, "instances": instances}));
    let result = put(&node, &json!({"services": services})).data();
    let skipped = result["skipped"].as_array().unwrap().iter();
    let skipped: Vec<_> =
        skipped.map(|one| json!([one["serviceName"], one["address"], one["code"]])).collect();
    let expected = json!([
        ["orders", "127.0.0.1:1", "invalid"],
        ["database", "127.0.0.1:1", "invalid"],
        ["", null, "invalid"],
        ["database", null, "persistent"],
    ]);
    assert_eq!(json!(skipped), expected);
    assert_eq!((ports(&node, "orders"), ports(&node, "database")), (vec![2], vec![1]));
    for (body, cause) in [
        (json!({"services": [], "ttl": 1}), "unknown field"),
        (json!({"services": [], "source": "a\nb"}), "source must"),
        (json!({"services": [], "ttlMillis": 600_001}), "ttlMillis"),
        (json!({"services": [orders(&[1]), orders(&[2])]}), "occurs twice"),
        (json!({"services": [orders(&[1; 20_001])]}), "at most"),
    ] {
        put(&node, &body).has(400, cause);
    }

    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let writer = admin.create_user("writer", &[("*:*:*", "rw"), ("backups/*", "rw")]);
    let empty = || Request::new("PUT", PATH).json(&json!({"services": []}));
    let status = |user: &UserSession<'_>| {
        node.send(&empty().header("Authorization", &format!("Bearer {}", user.token))).status
    };
    assert_eq!((node.send(&empty()).status, status(&writer), status(&admin)), (403, 403, 200));
}
