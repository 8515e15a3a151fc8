//! Rotating the key of encrypted configurations, and members whose keys differ.

use muster_tests::cli::muster_at;
use muster_tests::encryption::{is_stored, reload_keys, with_keys};
use muster_tests::grpc::SETUP;
use muster_tests::observe::{assert_withdrawn, wait_all_up, wait_for_fitness, wait_for_leader};
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Grpc, Node, eventually};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const SECRETS: usize = 20;

fn target(number: usize) -> String {
    format!("/nacos/v1/cs/configs?group=G&dataId=cipher-{number}")
}

/// Repeats a command that an election or a slow member may fail, until it has this result.
#[track_caller]
fn wait_for_output(node: &Node, line: &str, code: i32, text: &str) {
    eventually(DEADLINE, || {
        let (found, output) = muster_at(node, &line.split(' ').collect::<Vec<_>>());
        ensure(found == Some(code) && output.contains(text), || format!("{line}: {found:?} {output}"))
    });
}

#[track_caller]
fn publish(cluster: &Cluster, number: usize, content: &str) {
    eventually(DEADLINE, || {
        let reply = cluster.node(number % 3).post(format!("{}&content={content}", target(number)));
        ensure(reply.status == 200, || reply.body)
    });
    for node in cluster.all() {
        eventually(DEADLINE, || {
            ensure(node.get(target(number)).body == content, || node.get(target(number)).body)
        });
    }
}

#[test]
fn a_rotation_under_load_fails_no_read_and_notifies_no_listener() {
    let mut cluster = Cluster::start_with(3, |config| with_keys(config, &[1]));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    (0..SECRETS).for_each(|number| publish(&cluster, number, &format!("Plain-Text-{number}")));
    let contexts: Vec<_> = (0..SECRETS)
        .map(|number| {
            let md5 = cluster.node(0).get(target(number)).header("content-md5").map(str::to_owned);
            json!({"group": "G", "dataId": format!("cipher-{number}"), "md5": md5, "tenant": ""})
        })
        .collect();
    let listeners: Vec<_> = cluster.all().map(|node| Grpc::connect(node.grpc()).set_up(SETUP)).collect();
    for listener in &listeners {
        let request = json!({"listen": true, "configListenContexts": contexts}).to_string();
        assert_eq!(listener.call("ConfigBatchListenRequest", &request).json["changedConfigs"], json!([]));
    }
    let (members, running): (Vec<_>, _) = (cluster.all().map(Node::http).collect(), Arc::new(()));
    let is_running = Arc::downgrade(&running);
    let reader = std::thread::spawn(move || {
        for turn in (0..).take_while(|_| is_running.strong_count() > 0) {
            members[turn % 3].get(target(turn % SECRETS)).is(200, &format!("Plain-Text-{}", turn % SECRETS));
            pause(Duration::from_millis(2));
        }
    });

    // Until all have the new key, the old one encrypts.
    reload_keys(cluster.node_mut(0), &[2, 1]);
    wait_for_output(cluster.node(0), "config encrypt", 1, "is missing on");
    publish(&cluster, 0, "Plain-Text-0");
    reload_keys(cluster.node_mut(1), &[2, 1]);
    // A member that lists the old key first would go on using it.
    reload_keys(cluster.node_mut(2), &[1, 2]);
    wait_for_output(cluster.node(1), "config encrypt", 1, "is not the first on");
    wait_for_output(cluster.node(1), "config encryption", 1, "encrypts on");
    wait_for_output(cluster.node(1), "status", 0, "differ in the first of config.encryption.keys");
    reload_keys(cluster.node_mut(2), &[2, 1]);
    wait_for_output(cluster.node(1), "config encrypt", 0, "Encrypted");
    for node in cluster.all() {
        // The report waits until the member has applied all writes.
        wait_for_output(node, "config encryption", 0, "encrypts");
    }
    (0..3).for_each(|index| reload_keys(cluster.node_mut(index), &[2]));
    drop(running);
    reader.join().expect("every read succeeded");

    publish(&cluster, 0, "Plain-Text-changed");
    for listener in &listeners {
        listener.wait_for(DEADLINE, |message| message.json["dataId"] == "cipher-0");
        let notified = listener.received_of("ConfigChangeNotifyRequest");
        assert!(notified.iter().all(|message| message.json["dataId"] == "cipher-0"), "{notified:?}");
    }
    assert!(cluster.all().all(|node| !is_stored(&node.data(), "Plain-Text")));

    // A member with another key withdraws from its first moment.
    cluster.stop(2);
    cluster.revive_with(2, |config| with_keys(config, &[3]));
    assert_withdrawn(cluster.node(2));
    wait_for_fitness(cluster.node(2), "missing-key");
    cluster.node(2).get(target(1)).has(503, "it lacks an encryption key");
    wait_for_output(cluster.node(0), "status", 1, "cannot decrypt the secrets");
    wait_for_output(cluster.node(0), "config encryption", 1, "missing on");
    // A key that all have lost takes no member out of service.
    for index in 0..2 {
        cluster.stop(index);
        cluster.revive_with(index, |config| with_keys(config, &[3]));
    }
    cluster.all().for_each(|node| wait_for_fitness(node, "fit"));
    (0..2).for_each(|index| reload_keys(cluster.node_mut(index), &[2]));
    cluster.kill(2);
    eventually(DEADLINE, || {
        let reply = cluster.node(0).post(format!("{}&content=written", target(1)));
        ensure(reply.status == 200, || reply.body)
    });
}
