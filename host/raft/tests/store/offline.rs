//! Tests for offline examination, export and recovery.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test")]

use crate::files::{damaged_copies, populated_file, snapshot_of};
use crate::support::{NoFiles, Node, model, one_of_each, options, register, service};
use muster_core::model::host_drain::HostDrain;
use muster_core::persist::{Command, Row};
use muster_core::{Millis, Overlay};
use muster_raft::backup::BackupReader;
use muster_raft::offline::{
    DataFileProblemKind, Examination, RecoverError, examine, export, recover, restore,
};
use muster_raft::{OpenError, RaftOptions};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use serde_json::Value;
use std::path::Path;

const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
const ROWS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("rows");

fn modify_file(path: &Path, work: impl FnOnce(&redb::WriteTransaction)) {
    let database = Database::open(path).unwrap();
    let txn = database.begin_write().unwrap();
    work(&txn);
    txn.commit().unwrap();
}

fn last_entry(path: &Path) -> u64 {
    let database = Database::open(path).unwrap();
    database.begin_read().unwrap().open_table(LOG).unwrap().last().unwrap().unwrap().0.value()
}

#[track_caller]
fn assert_finding(path: &Path, kind: DataFileProblemKind, words: &[&str]) {
    let Examination { findings, .. } = examine(path).unwrap();
    let found = findings
        .iter()
        .any(|finding| finding.kind == kind && words.iter().all(|word| finding.description.contains(word)));
    assert!(found, "no {words:?} in {findings:?}");
}

#[tokio::test]
async fn intact_file_has_no_findings_and_is_not_modified() {
    let (_directory, path) = populated_file().await;
    let before = std::fs::read(&path).unwrap();
    let Examination { facts, findings, quarantine } = examine(&path).unwrap();
    assert!(findings.is_empty() && quarantine.is_empty(), "{findings:?}");
    assert_eq!((facts.node, facts.rows), (1, model(&one_of_each()).0.len() as u64));
    assert!(
        facts.applied.is_some() && facts.applied == facts.last_log && facts.applied == facts.snapshot,
        "{facts:?}"
    );
    assert_eq!((facts.members.len(), facts.members[0].voter, facts.changing), (1, true, false));
    assert!(facts.group.is_some() && facts.term.is_some() && facts.last_log_term == facts.term);
    export(&path, &mut Vec::new()).unwrap();
    assert!(std::fs::read(&path).unwrap() == before, "the file was modified");
}

#[tokio::test]
async fn killed_node_has_no_findings_and_its_log_is_exported() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let node = Node::open(options(&path)).await;
    for port in 1..=50 {
        node.store.propose(register("a", "10.0.0.1", port)).await.unwrap();
    }
    let killed = directory.path().join("killed.redb");
    std::fs::copy(&path, &killed).unwrap();
    let error = examine(&path).unwrap_err();
    assert!(matches!(error, OpenError::InUse { .. }), "{error:?}");
    node.shutdown().await;
    let examination = examine(&killed).unwrap();
    assert!(examination.findings.is_empty(), "{:?}", examination.findings);
    assert!(
        examination.facts.applied < examination.facts.last_log,
        "this test needs rows that lag: {:?}",
        examination.facts
    );
    let mut lines = Vec::new();
    let exported = export(&killed, &mut lines).unwrap();
    assert_eq!((exported.rows, exported.unconfirmed), (50, 0));
    assert_eq!(lines.iter().filter(|byte| **byte == b'\n').count(), 50);
}

#[tokio::test]
async fn export_has_one_line_per_row() {
    let (_directory, path) = populated_file().await;
    let mut lines = Vec::new();
    let exported = export(&path, &mut lines).unwrap();
    let text = String::from_utf8(lines).unwrap();
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(exported.rows, lines.len() as u64);
    let fields = |line: &Value| line.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ");
    let of_kind = |kind: &str| lines.iter().filter(|line| line["kind"] == kind).collect::<Vec<_>>();
    assert_eq!(of_kind("switches").iter().map(|line| fields(line)).collect::<Vec<_>>(), ["kind value"]);
    assert_eq!(fields(of_kind("service")[0]), "group kind namespace service value");
    assert_eq!(fields(of_kind("instance")[0]), "group id kind namespace service value");
    let ids: Vec<&Value> = of_kind("instance").iter().map(|line| &line["id"]).collect();
    assert_eq!(ids, ["10.0.0.1:3306", "10.0.0.2:3306", "127.0.0.9:1", "127.0.0.9:3306"]);
    assert_eq!(of_kind("instance")[1]["value"]["weight"].to_string(), (0.1 + 0.2).to_string());
    let overlays: Vec<&Value> = of_kind("overlay").iter().map(|line| &line["id"]).collect();
    assert_eq!(overlays, ["10.0.0.1:3306:DEFAULT", "10.0.0.2:3306:EAST", "127.0.0.9:9:DEFAULT"]);
    assert_eq!(fields(of_kind("config")[0]), "dataId group kind namespace value");
    assert_eq!(fields(of_kind("config-text")[0]), "dataId group id kind namespace value");
    assert_eq!(fields(of_kind("past-text")[0]), "id kind value");
    let kinds = ["config", "config-text", "past", "past-text", "past-place", "config-counters", "namespace"];
    assert_eq!(kinds.map(|kind| of_kind(kind).len()), [1, 4, 5, 10, 5, 1, 1]);
    assert_eq!(["proposed-change", "waiting-changes"].map(|kind| of_kind(kind).len()), [2, 1]);
    assert_eq!(["migration-item", "import-mark", "check-binding"].map(|kind| of_kind(kind).len()), [1, 1, 1]);
    assert_eq!(of_kind("past-appended").len(), 5);
    let kinds = [
        "access-policy",
        "user",
        "role",
        "key",
        "audit",
        "audit-ends",
        "turn",
        "turn-ends",
        "labels",
        "group-quota",
        "migration",
        "migration-base",
        "proposal",
        "primary",
        "evacuation",
        "host-drain",
    ];
    assert_eq!(kinds.map(|kind| of_kind(kind).len()), [1, 1, 3, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
    assert_eq!(lines.len(), 1 + of_kind("service").len() + 4 + 3 + 37 + 19);
    // The token signing key.
    assert!(!text.contains("drawn"));
}

#[tokio::test]
async fn restore_drops_only_the_drains_of_ephemeral_instances() {
    let directory = tempfile::tempdir().unwrap();
    let [path, restored] = ["old.redb", "new.redb"].map(|name| directory.path().join(name));
    let id = || "127.0.0.1:80:DEFAULT".to_owned();
    let weighted = Overlay { weight: Some(2.0), ..Overlay::default() };
    let node = Node::open(options(&path)).await;
    let overlay = Some(weighted.clone());
    let mut commands = vec![
        register("persistent", "127.0.0.1", 80),
        Command::SetOverlay { service: service("weighted"), metadata_id: id(), overlay },
    ];
    let drain = |name| Command::Drain { service: service(name), metadata_id: id(), at: Millis(1) };
    commands.extend(["ephemeral", "persistent", "weighted"].map(drain));
    let host = HostDrain { host: "db-1".into(), namespace: "*".into(), since: Millis(1), user: None };
    commands.push(Command::DrainHost(Box::new(host.clone())));
    for command in commands {
        node.store.propose(command).await.unwrap();
    }
    node.shutdown().await;
    let mut lines = Vec::new();
    export(&path, &mut lines).unwrap();

    let summary = restore(&mut BackupReader::new(&lines[..]), &restored, Some(1), &mut NoFiles).unwrap();
    assert_eq!((summary.disabled, summary.host_drains), (vec![(service("persistent"), id())], vec![host]));
    let mut node = Node::open(options(&restored)).await;
    let overlays = node.rows().values().filter(|row| matches!(row, Row::Overlay(_)));
    let drained = Overlay { drain: Some(Millis(1)), ..Overlay::default() };
    assert_eq!(Vec::from_iter(overlays.cloned()), [drained, weighted].map(Row::Overlay));
    node.shutdown().await;
}

#[tokio::test]
async fn damaged_byte_is_reported_or_harmless() {
    let (_directory, path) = populated_file().await;
    let mut found = 0;
    for (at, damaged, bytes) in damaged_copies(&path) {
        let result = examine(&damaged);
        assert!(std::fs::read(&damaged).unwrap() == bytes, "byte {at}: the file was modified");
        let mut rows = Vec::new();
        match result {
            Ok(examination) if examination.findings.is_empty() => {
                export(&damaged, &mut rows).unwrap();
                assert_eq!(
                    // The token signing key is not exported.
                    rows.iter().filter(|byte| **byte == b'\n').count() as u64 + 1,
                    examination.facts.rows,
                    "byte {at}"
                );
            }
            Ok(_) | Err(OpenError::Corrupt { .. }) => found += 1,
            Err(error) => panic!("byte {at}: {error:?}"),
        }
    }
    assert!(found > 20, "{found} of 60");
}

#[tokio::test]
async fn inconsistent_file_is_reported() {
    let (directory, original) = populated_file().await;
    let copy = |name: &str| {
        let path = directory.path().join(name);
        std::fs::copy(&original, &path).unwrap();
        path
    };
    let last = last_entry(&copy("look"));

    let gap = copy("gap");
    modify_file(&gap, |txn| drop(txn.open_table(LOG).unwrap().remove(last - 2).unwrap()));
    assert_finding(
        &gap,
        DataFileProblemKind::Damage,
        &[&format!("entry {} where entry {} was expected", last - 1, last - 2)],
    );
    assert!(matches!(recover(&gap), Err(RecoverError::Damaged { .. })));

    let entry = copy("entry");
    modify_file(&entry, |txn| {
        drop(txn.open_table(LOG).unwrap().insert(last - 1, &br#"{"id":1}"#[..]).unwrap())
    });
    assert_finding(
        &entry,
        DataFileProblemKind::Damage,
        &[&format!("log entry {}", last - 1), "cannot be decoded"],
    );

    let truncated = copy("short");
    modify_file(&truncated, |txn| {
        txn.open_table(LOG).unwrap().retain_in(last - 1.., |_, _| false).unwrap();
        drop(txn.open_table(META).unwrap().remove("copy").unwrap());
    });
    assert_finding(&truncated, DataFileProblemKind::Damage, &["no snapshot covers the rest"]);

    let row = copy("row");
    modify_file(&row, |txn| {
        let mut rows = txn.open_table(ROWS).unwrap();
        let key = rows.last().unwrap().unwrap().0.value().to_vec();
        drop(rows.insert(key.as_slice(), &b"{\"Sidecar\":{}}"[..]).unwrap());
    });
    std::fs::copy(snapshot_of(&original), directory.path().join("row.snapshot-1")).unwrap();
    assert_finding(&row, DataFileProblemKind::Damage, &["row HostDrain", "Sidecar"]);
    assert_finding(
        &row,
        DataFileProblemKind::Damage,
        &["the snapshot and the rows contain the same entries"],
    );
}

#[tokio::test]
async fn quarantined_and_undecodable_commands_are_reported() {
    let (_directory, path) = populated_file().await;
    let last = last_entry(&path);
    modify_file(&path, |txn| {
        let entry = format!(
            r#"{{"id":{{"term":1,"node":1,"index":{}}},"payload":{{"batch":{{"commands":[{{"Rename":{{}}}}]}}}}}}"#,
            last + 1
        );
        drop(txn.open_table(LOG).unwrap().insert(last + 1, entry.as_bytes()).unwrap());
    });
    let command_label = format!("command 0 of log entry {}", last + 1);
    assert_finding(&path, DataFileProblemKind::Quarantine, &["does not know", &command_label, "Rename"]);
    let node = Node::open(options(&path)).await;
    assert_eq!(node.store.quarantined(), 1);
    node.shutdown().await;
    for _ in 0..2 {
        assert_finding(
            &path,
            DataFileProblemKind::Quarantine,
            &["is in quarantine", &command_label, "Rename"],
        );
        let examination = examine(&path).unwrap();
        assert_eq!(
            (examination.findings.len(), examination.quarantine.len()),
            (1, 1),
            "{:?}",
            examination.findings
        );
        Node::open(options(&path)).await.shutdown().await;
    }
    assert_eq!(examine(&path).unwrap().quarantine[0].command, r#"{"Rename":{}}"#);
}

#[tokio::test]
async fn foreign_files_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::write(path("text"), "listen = \"127.0.0.1:8848\"\n".repeat(1_000)).unwrap();
    std::fs::write(path("empty"), "").unwrap();
    let database = Database::create(path("other")).unwrap();
    let txn = database.begin_write().unwrap();
    txn.open_table(LOG).unwrap();
    txn.commit().unwrap();
    drop(database);
    for name in ["text", "other"] {
        let error = examine(&path(name)).unwrap_err();
        assert!(matches!(error, OpenError::Corrupt { .. }), "{name}: {error:?}");
    }
    assert!(matches!(examine(&path("missing")), Err(OpenError::Io { .. })));
}

#[tokio::test]
async fn recover_rejects_sole_voter_and_empty_node() {
    let (directory, path) = populated_file().await;
    let error = recover(&path).unwrap_err();
    assert!(matches!(error, RecoverError::SingleVoter { .. }), "{error:?}");
    let path = directory.path().join("new.redb");
    Node::open(RaftOptions { bootstrap: false, ..options(&path) }).await.shutdown().await;
    let error = recover(&path).unwrap_err();
    assert!(matches!(error, RecoverError::Uninitialized { .. }), "{error:?}");
    let names = std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name());
    let copies = names.filter(|name| name.to_string_lossy().contains("before-recover"));
    assert_eq!(copies.count(), 0);
}
