//! Data file and snapshot helpers, and the recovery of snapshots.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::support::{Node, model, one_of_each, options};
use muster_raft::offline::examine;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Creates a data file with rows of every kind and a snapshot.
pub(crate) async fn populated_file() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let node = Node::open(options(&path)).await;
    for command in one_of_each() {
        node.store.propose(command).await.unwrap();
    }
    node.store.snapshot_now().await.unwrap();
    node.shutdown().await;
    (directory, path)
}

/// Returns the path of the only snapshot of the data file at `path`.
pub(crate) fn snapshot_of(path: &Path) -> PathBuf {
    let files = path.parent().unwrap().read_dir().unwrap().map(|entry| entry.unwrap().path());
    let found: Vec<_> = files.filter(|file| file.to_string_lossy().contains("/muster.snapshot-")).collect();
    assert_eq!(found.len(), 1, "{found:?}");
    found[0].clone()
}

#[tokio::test]
async fn damaged_or_missing_snapshot_is_rebuilt() {
    let (_directory, path) = populated_file().await;
    let faults: [fn(&Path); 3] = [
        |file| std::fs::remove_file(file).unwrap(),
        |file| std::fs::write(file, "MUSTROW1").unwrap(),
        |file| {
            let mut bytes = std::fs::read(file).unwrap();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(file, bytes).unwrap();
        },
    ];
    for fault in faults {
        fault(&snapshot_of(&path));
        assert!(examine(&path).unwrap().findings.is_empty());
        let mut node = Node::open(options(&path)).await;
        assert_eq!(*node.rows(), model(&one_of_each()).0);
        node.store.snapshot_now().await.unwrap();
        node.shutdown().await;
        assert!(std::fs::read(snapshot_of(&path)).unwrap().starts_with(b"MUSTROW1"));
    }
}

/// Yields 60 copies of a file, each with a different byte damaged: its offset, the path and the contents.
pub(crate) fn damaged_copies(path: &Path) -> impl Iterator<Item = (usize, PathBuf, Vec<u8>)> {
    let original = std::fs::read(path).unwrap();
    let used: Vec<usize> = (0..original.len()).filter(|at| original[*at] != 0).collect();
    let copy = path.with_extension("damaged");
    (0..60).map(move |step| {
        let at = used[step * used.len() / 60];
        let mut bytes = original.clone();
        bytes[at] ^= 0x40;
        std::fs::write(&copy, &bytes).unwrap();
        (at, copy.clone(), bytes)
    })
}
