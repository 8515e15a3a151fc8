//! Files written by older releases can be opened and keep their rows.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::support::{NoFiles, Node, options, register};
use muster_core::persist::Reply;
use muster_raft::backup::BackupReader;
use muster_raft::offline;
use serde_json::Value;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

fn releases() -> Vec<PathBuf> {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let entries = std::fs::read_dir(fixtures).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.is_dir()).collect()
}

/// Returns whether `found` contains all recorded fields; later releases may add more.
fn contains_recorded(found: &Value, recorded: &Value) -> bool {
    match (found, recorded) {
        (Value::Object(found), Value::Object(recorded)) => recorded
            .iter()
            .all(|(name, recorded)| found.get(name).is_some_and(|found| contains_recorded(found, recorded))),
        (Value::Array(found), Value::Array(recorded)) => {
            found.len() == recorded.len()
                && found.iter().zip(recorded).all(|(found, recorded)| contains_recorded(found, recorded))
        }
        (found, recorded) => found == recorded,
    }
}

async fn assert_opens(release: &Path, file: &str) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    std::fs::copy(release.join(file), &path).unwrap();
    assert_rows_preserved(release, file, &path, Some).await;
}

async fn assert_restores(release: &Path, file: &str) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let mut backup = BackupReader::new(BufReader::new(File::open(release.join(file)).unwrap()));
    offline::restore(&mut backup, &path, Some(1), &mut NoFiles).unwrap();
    // A restored cluster generates a new token key.
    let is_token_secret = |row: &Value| row[0]["Access"] == "Tokens";
    let restored = |mut row: Value| {
        if row[0].get("Primary").is_some() {
            // There may have been a failover since the backup.
            row[1] = serde_json::json!({ "Primary": { "primary": null, "is_dormant": true } });
        }
        Some(row).filter(|row| !is_token_secret(row))
    };
    assert_rows_preserved(release, file, &path, restored).await;
}

async fn assert_rows_preserved(
    release: &Path,
    file: &str,
    path: &Path,
    expected: impl Fn(Value) -> Option<Value>,
) {
    let recorded = std::fs::read_to_string(release.join("rows.json")).unwrap();
    let recorded: Vec<Value> = serde_json::from_str(&recorded).unwrap();
    let recorded: Value = recorded.into_iter().filter_map(expected).collect();
    for start in ["first", "second"] {
        let mut node = Node::open(options(path)).await;
        let rows: Vec<_> = node.rows().clone().into_iter().collect();
        // Convert through text: `to_value` would widen 32-bit floats.
        let found: Value = serde_json::from_str(&serde_json::to_string(&rows).unwrap()).unwrap();
        assert!(
            contains_recorded(&found, &recorded),
            "{} {file}, {start} start: {found:#}",
            release.display()
        );
        node.store.snapshot_now().await.unwrap();
        let reply = node.store.propose(register("after-the-snapshot", "2001:db8::1", 5432)).await;
        assert_eq!(reply, Ok(Reply::Done));
        node.shutdown().await;
    }
}

#[tokio::test]
async fn files_of_every_release_keep_their_rows() {
    let releases = releases();
    for required in [
        "0.1.0",
        "0.1.0-appended",
        "2651325",
        "0.1.0-checksums",
        "79605e55",
        "d8879294",
        "d1fc8dab",
        "b27c630f",
        "d3d17eee",
        "3e425ce8",
        "b7e20847",
        "b0af70af",
    ] {
        assert!(releases.iter().any(|release| release.ends_with(required)), "{releases:?}");
    }
    for release in releases {
        assert_opens(&release, "muster.redb").await;
        assert_opens(&release, "killed.redb").await;
        assert_restores(&release, "backup.jsonl").await;
        assert_restores(&release, "export.jsonl").await;
    }
}

#[test]
fn lost_field_is_detected() {
    let recorded = serde_json::json!([{"a": 1, "b": {"c": [1, 2]}}]);
    assert!(contains_recorded(&serde_json::json!([{"a": 1, "b": {"c": [1, 2], "new": 0}}]), &recorded));
    assert!(!contains_recorded(&serde_json::json!([{"a": 1, "b": {}}]), &recorded));
    assert!(!contains_recorded(&serde_json::json!([{"a": 1, "b": {"c": [1]}}]), &recorded));
}
