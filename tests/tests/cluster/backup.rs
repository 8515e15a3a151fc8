//! Backing up running nodes, and restoring nodes and clusters.

use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::seen::{ELECTION, SOON, all_up, ports};
use muster_tests::wait::hold;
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
fn said(output: &Output) -> (Option<i32>, String) {
    let both = [&output.stdout[..], &output.stderr[..]].concat();
    (output.status.code(), String::from_utf8_lossy(&both).into_owned())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path")
}

fn back_up(node: &Node, file: &Path) -> String {
    let server = format!("http://127.0.0.1:{}", node.port());
    let (code, said) = said(&muster(&["backup", "--server", &server, "--out", text(file)]));
    assert_eq!(code, Some(0), "{said}");
    said
}

fn restore(file: &Path, data: &Path) -> String {
    let (code, said) = said(&muster(&["restore", text(file), "--data-dir", text(data)]));
    assert_eq!(code, Some(0), "{said}");
    said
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
fn a_new_cluster_has_all_that_was_acknowledged_before_the_backup_began() {
    let folder = TempDir::with_prefix("muster-backup-").expect("a temporary folder");
    let file = folder.path().join("backup");
    let old = Cluster::start(3);
    let service = name("backup");
    let (acknowledged, over) = (Mutex::new(BTreeSet::new()), AtomicBool::new(false));
    let known = || acknowledged.lock().expect("no writer panicked").clone();
    let grown = |from: usize| {
        eventually(DEADLINE, || {
            let now = known().len();
            hold(now >= from, || format!("{now} writes, not {from}"))
        });
    };
    let mut before = BTreeSet::new();
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (http, service) = (old.node(usize::from(writer) % 3).http(), &service);
            let (acknowledged, over) = (&acknowledged, &over);
            scope.spawn(move || {
                for port in (10_000 + writer * 10_000..).take(10_000) {
                    if over.load(Ordering::Relaxed) {
                        break;
                    }
                    if register(&http, service, port) {
                        acknowledged.lock().expect("no writer panicked").insert(u64::from(port));
                    }
                }
            });
        }
        // Back up each member, to cover the leader and the followers.
        for (node, least) in [(0, 50), (1, 100), (2, 150)] {
            grown(least);
            before = known();
            let said = back_up(old.node(node), &file);
            assert!(said.contains("rows, ") && said.contains("with all log entries up to"), "{said}");
            let text = std::fs::read_to_string(&file).expect("written");
            let rows: Vec<Value> =
                text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
            let saved: BTreeSet<u64> = rows.iter().filter_map(|row| row["value"]["port"].as_u64()).collect();
            let missing: Vec<&u64> = before.difference(&saved).collect();
            assert!(missing.is_empty(), "node {node}: {missing:?}");
        }
        // Writes continue during and after the backups.
        grown(known().len() + 50);
        over.store(true, Ordering::Relaxed);
    });
    let mode = std::fs::metadata(&file).expect("there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    // Restore while the old cluster is still running.
    let new = Cluster::start_over(3, |data| {
        let said = restore(&file, data);
        assert!(said.contains("is the only member of the new group"), "{said}");
    });
    all_up(&new);
    eventually(ELECTION, || {
        let seen: Vec<BTreeSet<u64>> =
            new.all().map(|node| ports(node, &service).into_iter().collect()).collect();
        hold(seen.iter().all(|ports| before.is_subset(ports)), || {
            format!("{:?} of {}", seen.iter().map(BTreeSet::len).collect::<Vec<_>>(), before.len())
        })
    });
    eventually(ELECTION, || {
        let seen: Vec<_> = new.all().map(group).collect();
        hold(seen.iter().all(|one| *one == seen[0] && one.1.len() == 3), || format!("{seen:?}"))
    });
    let ((old_group, old_members), (new_group, new_members)) = (group(old.node(0)), group(new.node(0)));
    assert_ne!(old_group, new_group);
    assert!(old_members.is_disjoint(&new_members), "{old_members:?} {new_members:?}");
    // Both clusters continue independently.
    assert!(register(&new.node(2).http(), &service, 9) && register(&old.node(2).http(), &service, 8));
    eventually(SOON, || {
        let (old, new) = (ports(old.node(0), &service), ports(new.node(0), &service));
        let apart = old.contains(&8) && !old.contains(&9) && new.contains(&9) && !new.contains(&8);
        hold(apart, || format!("{old:?} {new:?}"))
    });
}

/// Returns the output of `muster raft export` for a stopped node.
fn export(data: &Path) -> String {
    let output = muster(&["raft", "export", "--data-dir", text(data)]);
    assert_eq!(output.status.code(), Some(0), "{:?}", said(&output));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn a_node_alone_comes_back_from_a_backup_and_from_an_export() {
    let folder = TempDir::with_prefix("muster-backup-").expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    let mut node = Node::start();
    let service = name("alone");
    // A health check would change rows between the backup and the export.
    node.put("/nacos/v1/ns/operator/switches?entry=check&value=false&debug=false").ok();
    for port in 1..=20 {
        assert!(register(&node.http(), &service, port));
    }
    node.put("/nacos/v1/ns/operator/switches?entry=distroThreshold&value=0.6&debug=false").ok();
    // Back up to a pipe, with the address from the environment.
    let server = format!("http://127.0.0.1:{}", node.port());
    let piped =
        Command::new(binary()).arg("backup").env("MUSTER_SERVER", server).output().expect("muster starts");
    assert_eq!(piped.status.code(), Some(0), "{:?}", said(&piped));
    node.stop();
    let exported = export(&node.data());
    std::fs::write(path("export"), &exported).expect("written");

    let mut restore = Command::new(binary());
    restore.args(["restore", "-", "--data-dir", text(&path("piped"))]);
    let mut restoring = restore.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("muster starts");
    restoring.stdin.take().expect("piped").write_all(&piped.stdout).expect("it reads");
    assert!(restoring.wait().expect("it ends").success());
    assert_eq!(export(&path("piped")), exported);

    let mut again = Node::over(Config::new(), |data| {
        let said = self::restore(&path("export"), data);
        assert!(said.contains("no end mark"), "{said}");
        assert_eq!(export(data), exported, "there and back");
    });
    assert_eq!(ports(&again, &service), (1..=20).collect::<Vec<u64>>());
    assert!(register(&again.http(), &service, 21));
    again.stop();
    again.start_again();
    assert_eq!(ports(&again, &service), (1..=21).collect::<Vec<u64>>());
    let (code, said) = said(&muster(&["raft", "doctor", "--data-dir", text(&path("piped"))]));
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn what_is_no_whole_backup_and_a_folder_with_data_are_refused() {
    let folder = TempDir::with_prefix("muster-backup-").expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    let node = Node::start();
    for port in 1..=5 {
        assert!(register(&node.http(), "refused", port));
    }
    back_up(&node, &path("whole"));
    let whole = std::fs::read_to_string(path("whole")).expect("written");
    let into = |content: &str, data: &Path| {
        std::fs::write(path("backup"), content).expect("written");
        said(&muster(&["restore", text(&path("backup")), "--data-dir", text(data)]))
    };
    let cut: String = whole.lines().take(4).map(|line| format!("{line}\n")).collect();
    let newer = whole.replacen("\"format\":1", "\"format\":2", 1);
    for (content, why) in [
        (cut.as_str(), "it ends with line 4, and its end mark is missing"),
        (&whole.replacen("127.0.0.1", "127.0.0.2", 1), "line "),
        (&whole.replacen("\"weight\":1.0", "\"weight\":3.0", 1), "is damaged: checksum mismatch in lines 1 to "),
        (&newer, "has format 2, but this release supports up to 1"),
        ("", "is empty"),
    ] {
        let (code, said) = into(content, &path("new"));
        assert!(code == Some(1) && said.contains(why), "{why}: {said}");
        let left: Vec<PathBuf> =
            std::fs::read_dir(path("new")).expect("there").map(|entry| entry.expect("read").path()).collect();
        assert_eq!(left, [path("new").join("muster.lock")], "{why}");
    }
    let (code, said) = into(&whole, &node.data());
    assert!(code == Some(2) && said.contains("a node is running on this data directory"), "{said}");
    assert_eq!(into(&whole, &path("new")).0, Some(0));
    let (code, said) = into(&whole, &path("new"));
    assert!(
        code == Some(2) && said.contains("contains muster.redb") && said.contains("empty directory"),
        "{said}"
    );
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
}

#[test]
fn a_backup_that_is_not_finished_replaces_nothing() {
    let folder = TempDir::with_prefix("muster-backup-").expect("a temporary folder");
    let file = folder.path().join("backup");
    std::fs::write(&file, "the one of yesterday").expect("written");
    let closed = format!("http://127.0.0.1:{}", muster_tests::ports::free_port());
    let (code, said) = said(&muster(&["backup", "--server", &closed, "--out", text(&file)]));
    assert!(code == Some(1) && said.contains("refused"), "{said}");
    assert_eq!(std::fs::read_to_string(&file).expect("there"), "the one of yesterday");
    assert_eq!(std::fs::read_dir(folder.path()).expect("there").count(), 1);
}

/// Runs a command with the directory read-only. Root ignores permissions, so it gets a read-only bind mount.
fn read_only(folder: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let is_root = run(Command::new("id").arg("-u"), DEADLINE).trim() == "0";
    if is_root {
        let script = "mount --bind \"$0\" \"$0\" && mount -o remount,ro,bind \"$0\" && exec \"$@\"";
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", script, text(folder)]).arg(binary()).args(arguments);
        return said(&command.output().expect("unshare starts"));
    }
    let set = |mode: &str| run(Command::new("chmod").args(["-R", mode, text(folder)]), DEADLINE);
    set("a-w");
    let seen = said(&muster(arguments));
    set("u+w");
    seen
}

#[test]
fn data_that_cannot_be_written_to_can_be_looked_at() {
    let mut node = Node::start();
    assert!(register(&node.http(), "read-only", 1));
    node.kill();
    let data = node.data();
    for _ in 0..2 {
        let (code, said) = read_only(&data, &["raft", "doctor", "--data-dir", text(&data)]);
        assert!(code == Some(0) && said.contains("no problems found"), "{said}");
        let (code, said) = read_only(&data, &["raft", "export", "--data-dir", text(&data)]);
        assert!(code == Some(0) && said.contains("\"kind\":\"instance\""), "{said}");
        // Second round: a copy without the lock file.
        std::fs::remove_file(data.join("muster.lock")).unwrap_or_default();
    }
}

#[test]
fn an_empty_data_file_is_new_to_the_doctor_and_to_a_node() {
    let node = Node::over(Config::new(), |data| {
        std::fs::create_dir(data).expect("made");
        std::fs::write(data.join("muster.redb"), "").expect("written");
        let (code, said) = said(&muster(&["raft", "doctor", "--data-dir", text(data)]));
        assert!(code == Some(0) && said.contains("new: the file is empty"), "{said}");
        assert_eq!(export(data), "");
    });
    assert!(register(&node.http(), "new", 1));
}
