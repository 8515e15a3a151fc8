//! Durable writes through a follower, which forwards each to the leader.

use muster_tests::node::binary;
use muster_tests::observe::wait_for_leader;
use muster_tests::process::run;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Node, eventually, grpc};
use serde_json::json;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;

const WRITES: usize = 1_000;

fn follower(cluster: &Cluster) -> &Node {
    cluster.node((wait_for_leader(cluster, 3) + 1) % 3)
}

fn count_configs(node: &Node) -> serde_json::Value {
    node.get("/nacos/v1/cs/configs?search=accurate&dataId=&group=G&pageNo=1&pageSize=1").value()["totalCount"]
        .clone()
}

#[test]
fn the_id_of_a_write_through_a_follower_is_in_the_log_of_the_leader() {
    let cluster = Cluster::start_with(3, |config| {
        config.set("log", "access", "true").env("MUSTER_LOG", "warn,muster_raft::store=debug")
    });
    let follower = follower(&cluster);
    let reply = follower.post("/nacos/v1/cs/configs?dataId=a&group=G&content=a");
    let id = reply.has(200, "true").header("x-request-id").expect("an id");
    let is_logged = |node: &Node, text: &str| {
        let parts = [id, "route=\"POST /v1/cs/configs\"", "client=\"127.0.0.1\"", text];
        node.log().lines().any(|line| parts.iter().all(|part| line.contains(part)))
    };
    // Leadership may move at any time, so the leader is recognised by its log.
    let is_leader =
        |node: &Node| is_logged(node, "forwarded request") && is_logged(node, "proposal committed");
    eventually(Duration::from_secs(30), || {
        let is_traced = is_logged(follower, "status=200") && cluster.all().any(is_leader);
        ensure(is_traced, || cluster.all().map(Node::log).collect())
    });
}

#[test]
fn a_thousand_concurrent_writes_through_a_follower_all_succeed() {
    let cluster = Cluster::start_direct(3);
    let follower = follower(&cluster);
    // Streams instead of connections, to stay within the default limit of open files.
    let clients: Vec<Grpc> = (0..20).map(|_| Grpc::connect(follower.grpc()).set_up(grpc::SETUP)).collect();
    clients.iter().for_each(Grpc::wait_registered);
    // Every write also proposes the history's format until one has succeeded, which would double the work.
    follower.post("/nacos/v1/cs/configs?dataId=first&group=other&content=a").has(200, "true");
    let start = Barrier::new(WRITES);
    std::thread::scope(|scope| {
        for (index, client) in clients.iter().cycle().take(WRITES).enumerate() {
            let start = &start;
            scope.spawn(move || {
                let body =
                    json!({"dataId": format!("item-{index}"), "group": "G", "tenant": "", "content": "a"});
                start.wait();
                client.call("ConfigPublishRequest", &body.to_string()).ok("ConfigPublishResponse");
            });
        }
    });
    assert_eq!(count_configs(follower), WRITES);
}

#[test]
fn import_through_a_follower_succeeds() {
    let cluster = Cluster::start_direct(3);
    let follower = follower(&cluster);
    let row = |id| {
        format!(
            "INSERT INTO config_info (id, data_id, group_id, tenant_id, content, gmt_create, gmt_modified) \
             VALUES ({id}, 'item-{id}', 'G', '', 'a', '2020-01-01 00:00:00', '2020-01-01 00:00:00');\n"
        )
    };
    let dump = follower.directory().join("dump.sql");
    std::fs::write(&dump, (1..=WRITES).map(row).collect::<String>()).expect("the dump is written");

    let mut import = Command::new(binary());
    import.arg("import").arg(dump).args(["--apply", "--server", &format!("http://{}/nacos", follower.addr)]);
    run(import.env("TZ", "UTC"), Duration::from_secs(120));
    assert_eq!(count_configs(follower), WRITES);
}

#[test]
fn no_forwarded_write_fails_while_the_leader_shuts_down() {
    let mut cluster = Cluster::start_direct(3);
    for round in 0..6 {
        let leader = wait_for_leader(&cluster, 3);
        let followers = [1, 2].map(|offset| cluster.node((leader + offset) % 3).http());
        let (written, is_stopped) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
        let start_writer = |index: usize| {
            let (http, written, is_stopped) = (followers[index % 2], written.clone(), is_stopped.clone());
            std::thread::spawn(move || {
                while !is_stopped.load(Ordering::Relaxed) {
                    let id = written.fetch_add(1, Ordering::Relaxed);
                    http.post(format!("/nacos/v1/cs/configs?dataId={round}-{id}&group=G&content=a"))
                        .has(200, "true");
                }
            })
        };
        let writers: Vec<_> = (0..32).map(start_writer).collect();
        eventually(Duration::from_secs(30), || {
            ensure(written.load(Ordering::Relaxed) > 100, || "the writers make no progress".to_owned())
        });
        cluster.stop(leader);
        is_stopped.store(true, Ordering::Relaxed);
        for writer in writers {
            writer.join().expect("every write succeeds");
        }
        cluster.revive(leader);
    }
}
