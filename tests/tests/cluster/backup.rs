//! Backing up running nodes, and restoring nodes and clusters.

use muster_tests::node::binary;
use muster_tests::observe::{ELECTION_TIMEOUT, SHORT_TIMEOUT, ports, wait_all_up};
use muster_tests::process::run;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Http, Node, Request, eventually, name};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);
const WRITERS: u16 = 4;

fn muster(arguments: &[&str]) -> Output {
    Command::new(binary()).args(arguments).output().expect("muster starts")
}

/// Returns the exit code and the combined stdout and stderr.
fn code_and_output(output: &Output) -> (Option<i32>, String) {
    let both = [&output.stdout[..], &output.stderr[..]].concat();
    (output.status.code(), String::from_utf8_lossy(&both).into_owned())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path")
}

fn back_up(node: &Node, file: &Path) -> String {
    let server = format!("http://127.0.0.1:{}", node.port());
    let (code, output) = code_and_output(&muster(&["backup", "--server", &server, "--out", text(file)]));
    assert_eq!(code, Some(0), "{output}");
    output
}

fn restore(file: &Path, data: &Path) -> String {
    let (code, output) = code_and_output(&muster(&["restore", text(file), "--data-dir", text(data)]));
    assert_eq!(code, Some(0), "{output}");
    output
}

fn register(http: &Http, service: &str, port: u16) -> bool {
    let target =
        format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false");
    http.try_send(&Request::new("POST", target)).is_ok_and(|reply| reply.status == 200)
}

/// Returns the group id and member ids that `node` reports.
fn group(node: &Node) -> (String, BTreeSet<u64>) {
    let status = node.get("/nacos/v3/admin/core/ops/raft").data();
    let members = status["members"].as_array().cloned().unwrap_or_default();
    let ids = members.iter().filter_map(|member| member["id"].as_u64()).collect();
    (status["group"].as_str().unwrap_or_default().to_owned(), ids)
}

#[test]
fn restored_cluster_has_all_writes_acknowledged_before_the_backup() {
    let dir = TempDir::with_prefix("muster-backup-").expect("a temporary directory");
    let file = dir.path().join("backup");
    let old = Cluster::start(3);
    let service = name("backup");
    let (acknowledged, stopped) = (Mutex::new(BTreeSet::new()), AtomicBool::new(false));
    let acknowledged_ports = || acknowledged.lock().expect("no writer panicked").clone();
    let wait_for_writes = |from: usize| {
        eventually(DEADLINE, || {
            let count = acknowledged_ports().len();
            ensure(count >= from, || format!("{count} writes, not {from}"))
        });
    };
    let mut before = BTreeSet::new();
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (http, service) = (old.node(usize::from(writer) % 3).http(), &service);
            let (acknowledged, stopped) = (&acknowledged, &stopped);
            scope.spawn(move || {
                for port in (10_000 + writer * 10_000..).take(10_000) {
                    if stopped.load(Ordering::Relaxed) {
                        break;
                    }
                    if register(&http, service, port) {
                        acknowledged.lock().expect("no writer panicked").insert(u64::from(port));
                    }
                }
            });
        }
        // Back up each member, to cover the leader and the followers.
        for (node, min_writes) in [(0, 50), (1, 100), (2, 150)] {
            wait_for_writes(min_writes);
            before = acknowledged_ports();
            let output = back_up(old.node(node), &file);
            assert!(output.contains("rows, ") && output.contains("with all log entries up to"), "{output}");
            let text = std::fs::read_to_string(&file).expect("written");
            let rows: Vec<Value> =
                text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
            let saved: BTreeSet<u64> = rows.iter().filter_map(|row| row["value"]["port"].as_u64()).collect();
            let missing: Vec<&u64> = before.difference(&saved).collect();
            assert!(missing.is_empty(), "node {node}: {missing:?}");
        }
        // Writes continue during and after the backups.
        wait_for_writes(acknowledged_ports().len() + 50);
        stopped.store(true, Ordering::Relaxed);
    });
    let mode = std::fs::metadata(&file).expect("there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    // Restore while the old cluster is still running.
    let new = Cluster::start_with_data(3, |data| {
        let output = restore(&file, data);
        assert!(output.contains("is the only member of the new group"), "{output}");
    });
    wait_all_up(&new);
    eventually(ELECTION_TIMEOUT, || {
        let seen: Vec<BTreeSet<u64>> =
            new.all().map(|node| ports(node, &service).into_iter().collect()).collect();
        ensure(seen.iter().all(|ports| before.is_subset(ports)), || {
            format!("{:?} of {}", seen.iter().map(BTreeSet::len).collect::<Vec<_>>(), before.len())
        })
    });
    eventually(ELECTION_TIMEOUT, || {
        let seen: Vec<_> = new.all().map(group).collect();
        ensure(seen.iter().all(|reported| *reported == seen[0] && reported.1.len() == 3), || {
            format!("{seen:?}")
        })
    });
    let ((old_group, old_members), (new_group, new_members)) = (group(old.node(0)), group(new.node(0)));
    assert_ne!(old_group, new_group);
    assert!(old_members.is_disjoint(&new_members), "{old_members:?} {new_members:?}");
    // Both clusters continue independently.
    assert!(register(&new.node(2).http(), &service, 9) && register(&old.node(2).http(), &service, 8));
    eventually(SHORT_TIMEOUT, || {
        let (old, new) = (ports(old.node(0), &service), ports(new.node(0), &service));
        let independent = old.contains(&8) && !old.contains(&9) && new.contains(&9) && !new.contains(&8);
        ensure(independent, || format!("{old:?} {new:?}"))
    });
}

/// Returns the output of `muster raft export` for a stopped node.
fn export(data: &Path) -> String {
    let output = muster(&["raft", "export", "--data-dir", text(data)]);
    assert_eq!(output.status.code(), Some(0), "{:?}", code_and_output(&output));
    let dir = TempDir::new().expect("a temporary directory");
    let file = dir.path().join("export");
    assert_eq!(
        muster(&["raft", "export", "--data-dir", text(data), "--out", text(&file)]).status.code(),
        Some(0)
    );
    let permissions = std::fs::metadata(&file).expect("the export exists").permissions();
    assert_eq!(std::os::unix::fs::PermissionsExt::mode(&permissions) & 0o777, 0o600);
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn single_node_is_restored_from_a_backup_and_from_an_export() {
    let dir = TempDir::with_prefix("muster-backup-").expect("a temporary directory");
    let path = |name: &str| dir.path().join(name);
    let mut node = Node::start();
    let service = name("alone");
    // A health check would change rows between the backup and the export.
    node.put("/nacos/v1/ns/operator/switches?entry=check&value=false&debug=false").ok();
    for port in 1..=20 {
        assert!(register(&node.http(), &service, port));
    }
    node.put("/nacos/v1/ns/operator/switches?entry=distroThreshold&value=0.6&debug=false").ok();
    let server = format!("http://127.0.0.1:{}", node.port());
    let drained = "/nacos/v1/ns/instance?serviceName=drained&ip=127.0.0.1&port=80";
    node.post(drained).ok();
    assert!(
        muster(&["instance", "disable", "drained", "127.0.0.1:80", "--server", &server]).status.success()
    );
    // Back up to a pipe, with the address from the environment.
    let piped =
        Command::new(binary()).arg("backup").env("MUSTER_SERVER", server).output().expect("muster starts");
    assert_eq!(piped.status.code(), Some(0), "{:?}", code_and_output(&piped));
    node.stop();
    let exported = export(&node.data());
    std::fs::write(path("export"), &exported).expect("written");

    let mut restore = Command::new(binary());
    restore.args(["restore", "-", "--data-dir", text(&path("piped"))]);
    let mut restoring = restore.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("muster starts");
    restoring.stdin.take().expect("piped").write_all(&piped.stdout).expect("it reads");
    assert!(restoring.wait().expect("it ends").success());
    assert_eq!(export(&path("piped")), exported);

    let mut restored = Node::with_data(Config::new(), |data| {
        let output = self::restore(&path("export"), data);
        assert!(output.contains("no end mark"), "{output}");
        assert!(
            output.contains("instance enable --cluster DEFAULT -n public drained 127.0.0.1:80"),
            "{output}"
        );
        assert_eq!(export(data), exported, "the export round-trips");
    });
    assert_eq!(ports(&restored, &service), (1..=20).collect::<Vec<u64>>());
    assert!(register(&restored.http(), &service, 21));
    restored.stop();
    restored.start_again();
    assert_eq!(ports(&restored, &service), (1..=21).collect::<Vec<u64>>());
    let (code, output) = code_and_output(&muster(&["raft", "doctor", "--data-dir", text(&path("piped"))]));
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn restore_rejects_invalid_backups_and_non_empty_directories() {
    let dir = TempDir::with_prefix("muster-backup-").expect("a temporary directory");
    let path = |name: &str| dir.path().join(name);
    let node = Node::start();
    for port in 1..=5 {
        assert!(register(&node.http(), "refused", port));
    }
    back_up(&node, &path("whole"));
    let complete = std::fs::read_to_string(path("whole")).expect("written");
    let restore_into = |content: &str, data: &Path| {
        std::fs::write(path("backup"), content).expect("written");
        code_and_output(&muster(&["restore", text(&path("backup")), "--data-dir", text(data)]))
    };
    let truncated: String = complete.lines().take(4).map(|line| format!("{line}\n")).collect();
    let newer = complete.replacen("\"format\":1", "\"format\":2", 1);
    for (content, reason) in [
        (truncated.as_str(), "it ends with line 4, and its end mark is missing"),
        (&complete.replacen("127.0.0.1", "127.0.0.2", 1), "line "),
        (
            &complete.replacen("\"weight\":1.0", "\"weight\":3.0", 1),
            "is damaged: checksum mismatch in lines 1 to ",
        ),
        (&newer, "has format 2, but this release supports up to 1"),
        ("", "is empty"),
    ] {
        let (code, output) = restore_into(content, &path("new"));
        assert!(code == Some(1) && output.contains(reason), "{reason}: {output}");
        let remaining: Vec<PathBuf> =
            std::fs::read_dir(path("new")).expect("there").map(|entry| entry.expect("read").path()).collect();
        assert_eq!(remaining, [path("new").join("muster.lock")], "{reason}");
    }
    let (code, output) = restore_into(&complete, &node.data());
    assert!(code == Some(2) && output.contains("a node is running on this data directory"), "{output}");
    assert_eq!(restore_into(&complete, &path("new")).0, Some(0));
    let (code, output) = restore_into(&complete, &path("new"));
    assert!(
        code == Some(2) && output.contains("contains muster.redb") && output.contains("empty directory"),
        "{output}"
    );
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
}

#[test]
fn restore_in_place_keeps_the_instance_lists() {
    let mut node = Node::start();
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=7").ok();
    let file = node.directory().join("backup");
    back_up(&node, &file);
    node.stop();
    let old = node.copy_data();
    node.delete_data();
    std::fs::create_dir(node.data()).expect("created");
    let [from, to] = [old.path(), &node.data()].map(|directory| directory.join("remembered.jsonl"));
    std::fs::copy(from, to).expect("copied");
    assert!(restore(&file, &node.data()).contains("remembered.jsonl are kept"));
    node.start_again();
    assert_eq!(ports(&node, "web"), [7]);
}

#[test]
fn failed_backup_keeps_the_existing_file() {
    let dir = TempDir::with_prefix("muster-backup-").expect("a temporary directory");
    let file = dir.path().join("backup");
    std::fs::write(&file, "the one of yesterday").expect("written");
    let closed = format!("http://127.0.0.1:{}", muster_tests::ports::free_port());
    let (code, output) = code_and_output(&muster(&["backup", "--server", &closed, "--out", text(&file)]));
    assert!(code == Some(1) && output.contains("refused"), "{output}");
    assert_eq!(std::fs::read_to_string(&file).expect("there"), "the one of yesterday");
    assert_eq!(std::fs::read_dir(dir.path()).expect("there").count(), 1);
}

/// Runs a command with the directory read-only. Root ignores permissions, so it gets a read-only bind mount.
fn read_only(dir: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let is_root = run(Command::new("id").arg("-u"), DEADLINE).trim() == "0";
    if is_root {
        let script = "mount --bind \"$0\" \"$0\" && mount -o remount,ro,bind \"$0\" && exec \"$@\"";
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", script, text(dir)]).arg(binary()).args(arguments);
        return code_and_output(&command.output().expect("unshare starts"));
    }
    let set = |mode: &str| run(Command::new("chmod").args(["-R", mode, text(dir)]), DEADLINE);
    set("a-w");
    let result = code_and_output(&muster(arguments));
    set("u+w");
    result
}

#[test]
fn read_only_data_can_be_inspected() {
    let mut node = Node::start();
    assert!(register(&node.http(), "read-only", 1));
    node.kill();
    let data = node.data();
    for _ in 0..2 {
        let (code, output) = read_only(&data, &["raft", "doctor", "--data-dir", text(&data)]);
        assert!(code == Some(0) && output.contains("no problems found"), "{output}");
        let (code, output) = read_only(&data, &["raft", "export", "--data-dir", text(&data)]);
        assert!(code == Some(0) && output.contains("\"kind\":\"instance\""), "{output}");
        // Second round: a copy without the lock file.
        std::fs::remove_file(data.join("muster.lock")).unwrap_or_default();
    }
}

#[test]
fn empty_data_file_is_treated_as_new() {
    let node = Node::with_data(Config::new(), |data| {
        std::fs::create_dir(data).expect("made");
        std::fs::write(data.join("muster.redb"), "").expect("written");
        let (code, output) = code_and_output(&muster(&["raft", "doctor", "--data-dir", text(data)]));
        assert!(code == Some(0) && output.contains("new: the file is empty"), "{output}");
        assert_eq!(export(data), "");
    });
    assert!(register(&node.http(), "new", 1));
}
