//! `muster raft`: querying a running node and operating on the data of a stopped one.

use muster_tests::cli::muster;
use muster_tests::node::binary;
use muster_tests::observe::{
    SHORT_TIMEOUT, assert_withdrawn, ports, wait_all_list_ports, wait_all_up, wait_for_fitness,
    wait_for_leader,
};
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, name, never};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);

/// Runs `muster raft` and returns the exit code and combined output.
fn raft(arguments: &[&str]) -> (Option<i32>, String) {
    muster(&[&["raft"], arguments].concat())
}

fn raft_offline(data: &Path, command: &str, extra_args: &[&str]) -> (Option<i32>, String) {
    let mut arguments = vec![command, "--data-dir", data.to_str().expect("a path")];
    arguments.extend(extra_args);
    raft(&arguments)
}

/// Returns the Raft status of a running node.
fn status(node: &Node) -> Value {
    let (code, output) =
        raft(&["status", "-o", "json", "--server", &format!("http://127.0.0.1:{}", node.port())]);
    assert_eq!(code, Some(0), "{output}");
    serde_json::from_str(&output).expect("JSON")
}

fn register(node: &Node, service: &str, port: u64) {
    let instance = format!("serviceName={service}&ip=127.0.0.9&port={port}&ephemeral=false");
    node.post(format!("/nacos/v1/ns/instance?{instance}&weight=0.{port}&metadata=v%3D{service}-{port}")).ok();
}

#[test]
fn cluster_recovers_from_permanent_quorum_loss() {
    let mut cluster = Cluster::start_first_of(4);
    wait_for_leader(&cluster, 1);
    cluster.grow(3);
    cluster.wait_all_ready();
    wait_all_up(&cluster);
    let leader_index = wait_for_leader(&cluster, 3);
    let service = name("db");
    register(cluster.node(leader_index), &service, 1);
    register(cluster.node((leader_index + 1) % 3), &service, 2);
    wait_all_list_ports(&cluster, &service, &[1, 2], SHORT_TIMEOUT);
    let before = status(cluster.node(2));
    assert_eq!((before["members"].as_array().map(Vec::len), &before["quarantined"]), (Some(3), &json!(0)));
    let leaders = before["members"].as_array().into_iter().flatten();
    assert_eq!(leaders.filter(|member| member["id"] == before["leader"]["id"]).count(), 1);

    cluster.kill(0);
    cluster.kill(1);
    let (data, pid) = (cluster.node(2).data(), cluster.node(2).id());
    for command in ["recover", "doctor", "export"] {
        let (code, output) =
            raft_offline(&data, command, if command == "recover" { &["--yes"] } else { &[] });
        assert_eq!(code, Some(2), "{command}: {output}");
        assert!(
            output.contains("a node is running on this data directory") && output.contains(&pid.to_string()),
            "{output}"
        );
    }
    cluster.kill(2);
    let (code, output) = raft_offline(&data, "doctor", &[]);
    assert!(code == Some(0) && output.contains("no problems found"), "{output}");
    let (code, output) = raft_offline(&data, "recover", &[]);
    assert!(
        code == Some(2) && output.contains("--yes") && output.contains("nothing was changed"),
        "{output}"
    );
    let (code, output) = raft_offline(&data, "recover", &["--yes"]);
    assert!(code == Some(0) && output.contains("the only member of the new group"), "{output}");
    assert!(data.join("muster.redb.before-recover-1").is_file());
    let (code, output) = raft_offline(&data, "recover", &["--yes"]);
    assert!(code == Some(1) && output.contains("needs no recovery"), "{output}");

    cluster.revive(2);
    assert_eq!(ports(cluster.node(2), &service), [1, 2]);
    register(cluster.node(2), &service, 3);
    let alone = status(cluster.node(2));
    assert_eq!((&alone["role"], alone["members"].as_array().map(Vec::len)), (&json!("leader"), Some(1)));
    assert!(alone["group"].is_string() && alone["group"] != before["group"], "{alone}");

    // A new node can join; former members with their old data cannot, nor revive their group.
    cluster.grow(4);
    cluster.wait_all_ready();
    wait_for_leader(&cluster, 2);
    register(cluster.node(3), &service, 4);
    wait_all_list_ports(&cluster, &service, &[1, 2, 3, 4], SHORT_TIMEOUT);
    for former in [0, 1] {
        cluster.revive(former);
        wait_for_fitness(cluster.node(former), "refused");
    }
    never(Duration::from_secs(3), || {
        let leaders = [0, 1].map(|former| status(cluster.node(former))["role"] == "leader");
        ensure(leaders == [false; 2], || format!("{leaders:?}"))
    });
    [0, 1].into_iter().for_each(|former| assert_withdrawn(cluster.node(former)));
    register(cluster.node(3), &service, 5);
    assert_eq!(status(cluster.node(0))["group"], before["group"]);
    assert_eq!(status(cluster.node(2))["members"].as_array().map(Vec::len), Some(2));
}

#[test]
fn doctor_finds_a_flipped_byte_and_changes_nothing() {
    let mut node = Node::start();
    let service = name("db");
    for port in 1..=9 {
        register(&node, &service, port);
    }
    node.kill();
    let file = node.data().join("muster.redb");
    let before_stop = std::fs::read(&file).expect("the data");
    let (code, output) = raft_offline(&node.data(), "doctor", &[]);
    assert!(code == Some(0) && output.contains("no problems found"), "{output}");
    let (code, output) =
        raft(&["doctor", "--config", node.directory().join("muster.toml").to_str().expect("a path")]);
    assert_eq!(code, Some(0), "{output}");

    node.start_again();
    assert_eq!(ports(&node, &service).len(), 9);
    node.stop();
    let stopped = std::fs::read(&file).expect("the data");
    assert!(before_stop != stopped, "a clean shutdown changes the file");
    // The value may be in the rows or the log, and only the newest copy of a page is live: flip a bit in
    // every occurrence.
    let text = format!("{service}-7").into_bytes();
    let offsets: Vec<usize> =
        (0..stopped.len() - text.len()).filter(|offset| stopped[*offset..].starts_with(&text)).collect();
    assert!(!offsets.is_empty());
    let mut bytes = stopped.clone();
    for offset in offsets {
        bytes[offset] ^= 1;
    }
    std::fs::write(&file, &bytes).expect("written");
    let (code, output) = raft_offline(&node.data(), "doctor", &[]);
    assert!(code == Some(1) && output.contains("damaged") && output.contains("1 finding"), "{output}");
    let (code, output) = raft_offline(&node.data(), "doctor", &["-o", "json"]);
    let seen: Value = serde_json::from_str(&output).expect("JSON");
    assert_eq!((code, &seen["findings"][0]["kind"]), (Some(1), &json!("damage")));
    assert!(std::fs::read(&file).expect("the data") == bytes, "it was written to");
    std::fs::write(&file, &stopped).expect("written");
    assert_eq!(raft_offline(&node.data(), "doctor", &[]).0, Some(0));
}

#[test]
fn export_matches_the_api() {
    let mut node = Node::start();
    let services = [name("db"), name("cache")];
    let mut listed = Vec::new();
    for service in &services {
        for port in 1..=5 {
            register(&node, service, port);
        }
        node.post(format!("/nacos/v1/ns/service?serviceName={service}-meta&protectThreshold=0.5")).ok();
        let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}")).value();
        for host in list["hosts"].as_array().expect("hosts") {
            listed.push(json!([service, host["ip"], host["port"], host["weight"], host["metadata"]]));
        }
    }
    node.put("/nacos/v1/ns/operator/switches?entry=distroThreshold&value=0.6&debug=false").ok();
    node.kill();
    let out = node.directory().join("rows.jsonl");
    let out_path = out.to_str().expect("a path");
    let (code, output) = raft_offline(&node.data(), "export", &["--out", out_path]);
    assert!(code == Some(0) && output.contains("rows, with log entries up to"), "{output}");
    let text = std::fs::read_to_string(&out).expect("written");
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let rows_of = |kind: &str| lines.iter().filter(|line| line["kind"] == kind).collect::<Vec<_>>();
    let mut exported: Vec<Value> = rows_of("instance")
        .iter()
        .map(|line| {
            let value = &line["value"];
            assert_eq!(line["id"], format!("{}:{}", value["ip"].as_str().expect("text"), value["port"]));
            json!([line["service"], value["ip"], value["port"], value["weight"], value["metadata"]])
        })
        .collect();
    for rows in [&mut exported, &mut listed] {
        rows.sort_by_key(Value::to_string);
    }
    assert_eq!((exported.len(), exported), (10, listed));
    let mut named: Vec<&str> =
        rows_of("service").iter().filter_map(|line| line["service"].as_str()).collect();
    named.sort_unstable();
    let mut expected: Vec<String> = services.iter().map(|service| format!("{service}-meta")).collect();
    expected.sort_unstable();
    assert_eq!(named, expected);
    assert_eq!(rows_of("switches")[0]["value"]["distroThreshold"], json!(0.6));
    let (code, output) = raft_offline(&node.data(), "export", &["--out", out_path]);
    assert!(code == Some(2) && output.contains("exists"), "it is not overwritten: {output}");
    let (code, output) = raft_offline(&node.data(), "export", &[]);
    assert!(code == Some(0) && output.starts_with(&text), "the same on standard output");
}

#[test]
fn status_prints_a_table_and_reports_unreachable_nodes() {
    let node = Node::with(Config::new().text("http", "context-path", "/elsewhere"));
    let address = format!("http://127.0.0.1:{}/elsewhere", node.port());
    let (code, output) = raft(&["status", "--server", &address]);
    assert_eq!(code, Some(0), "{output}");
    for line in ["node        1, leader", "quarantine  0 commands", "voter, leader, this node"] {
        assert!(output.contains(line), "{line}: {output}");
    }
    assert!(node.metric("muster_raft_quarantined").abs() < f64::EPSILON);
    let (code, output) = raft(&["status", "--server", &format!("http://127.0.0.1:{}", node.port())]);
    assert!(code == Some(1) && output.contains("404"), "{output}");
    let closed = muster_tests::ports::free_port();
    let (code, output) = raft(&["status", "--server", &format!("http://127.0.0.1:{closed}")]);
    assert!(code == Some(1) && output.contains("refused"), "{output}");
}

#[test]
fn directory_without_data_is_rejected_and_stays_empty() {
    let dir = TempDir::with_prefix("muster-none-").expect("a temporary directory");
    for command in ["doctor", "export", "recover"] {
        let (code, output) = raft_offline(dir.path(), command, &[]);
        assert!(code == Some(2) && output.contains("not a node's data directory"), "{command}: {output}");
    }
    assert_eq!(std::fs::read_dir(dir.path()).expect("readable").count(), 0);
    let mut neither = Process::start(Command::new(binary()).args(["raft", "doctor"]), None);
    assert_eq!(neither.wait(DEADLINE).code(), Some(2));
}
