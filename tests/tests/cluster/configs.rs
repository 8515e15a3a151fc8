//! Replication and durability of configurations.

use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Node, Request, encode, eventually};
use std::process::Command;
use std::thread;
use std::time::Duration;

const V1: &str = "/nacos/v1/cs/configs";
const SHORT_TIMEOUT: Duration = Duration::from_secs(30);

fn publish(node: &Node, id: &str, text: &str) -> u16 {
    let body = format!("dataId={id}&group=G&content={}", encode(text));
    node.http().send(&Request::new("POST", V1).form(body).long_poll()).status
}

fn get(node: &Node, id: &str) -> String {
    node.get(format!("{V1}?dataId={id}&group=G")).body
}

#[track_caller]
fn wait_all_serve(cluster: &Cluster, id: &str, text: &str) {
    for index in cluster.running() {
        eventually(SHORT_TIMEOUT, || {
            let content = get(cluster.node(index), id);
            let start = || content.chars().take(50).collect::<String>();
            ensure(content == text, || format!("node {index} has {:?} as {id}", start()))
        });
    }
}

#[test]
fn all_members_trim_the_history_of_the_largest_namespace() {
    let cluster = Cluster::start_with(3, |config| config.text("config", "history-size", "1MiB"));
    assert_eq!([publish(cluster.node(0), "small", "1"), publish(cluster.node(0), "small", "2")], [200; 2]);
    for round in 0..12 {
        let form = format!("dataId=large&group=G&tenant=busy&content={round}{}", "x".repeat(150_000));
        cluster.node(round % 3).send(&Request::new("POST", V1).form(form).long_poll()).is(200, "true");
    }
    eventually(SHORT_TIMEOUT, || {
        let counts = cluster.all().map(|node| {
            ["dataId=small", "dataId=large&tenant=busy"].map(|name| {
                node.get(format!("/nacos/v1/cs/history?search=accurate&group=G&{name}")).json()["totalCount"].as_u64()
            })
        });
        let counts: Vec<_> = counts.collect();
        let is_trimmed = matches!(counts[0], [Some(2), Some(5..=8)]);
        ensure(is_trimmed && counts.iter().all(|count| *count == counts[0]), || format!("{counts:?}"))
    });
}

#[test]
fn c073_c109_c110_c111_configurations_are_replicated_and_survive_restarts() {
    let mut cluster = Cluster::start_direct(3);
    assert_eq!(publish(cluster.node(0), "app", "one"), 200);
    wait_all_serve(&cluster, "app", "one");

    // A listener at one node is notified of a publication at another. Its poll would outlast the request.
    let line = format!("app\u{2}G\u{2}{}\u{1}", "f97c5d29941bfb1b2fdab0874906ab82");
    let poll =
        Request::new("POST", format!("{V1}/listener")).header("Long-Pulling-Timeout", "120000").long_poll();
    let (http, poll) = (cluster.node(1).http(), poll.form(format!("Listening-Configs={}", encode(&line))));
    let waiting = thread::spawn(move || http.send(&poll));
    let listeners = || cluster.node(1).get(format!("{V1}/listener?dataId=app&group=G")).body;
    eventually(SHORT_TIMEOUT, || ensure(listeners().contains("f97c5d29"), listeners));
    let mut explain = Command::new(binary());
    let another = format!("http://127.0.0.1:{}/nacos", cluster.node(0).port());
    let output = run(explain.args(["explain", "listener", "127.0.0.1", "--server", &another]), SHORT_TIMEOUT);
    let row = output.lines().find(|line| line.starts_with("public")).unwrap_or_default();
    assert!(row.split_whitespace().eq(["public", "G", "app", "formal", "formal", "-"]), "{output}");
    assert_eq!(publish(cluster.node(2), "app", "two"), 200);
    waiting.join().expect("a response").is(200, "app%02G%01\n");

    // A restarted node catches up before it is ready.
    cluster.kill(2);
    let large = "x".repeat(10 << 20);
    eventually(SHORT_TIMEOUT, || {
        ensure(publish(cluster.node(0), "large", &large) == 200, || "not published".into())
    });
    assert_eq!(publish(cluster.node(0), "app", "three"), 200);
    cluster.revive(2);
    cluster.wait_all_ready();
    assert_eq!(get(cluster.node(2), "app"), "three");
    assert!(get(cluster.node(2), "large") == large);

    // Without a quorum, writes are not acknowledged (but may commit later), and reads continue.
    cluster.kill(1);
    cluster.kill(2);
    assert_ne!(publish(cluster.node(0), "unsure", "x"), 200);
    assert_eq!(get(cluster.node(0), "app"), "three");

    cluster.kill(0);
    cluster.revive_all();
    wait_all_serve(&cluster, "app", "three");
    wait_all_serve(&cluster, "large", &large);
    let history = cluster.node(1).get("/nacos/v3/admin/cs/history/list?dataId=app&groupName=G").data();
    assert_eq!(history["totalCount"], 3, "{history}");
}
