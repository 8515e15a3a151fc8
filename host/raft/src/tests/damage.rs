//! A file that is not what was written.

use crate::db::put_meta;
use crate::{OpenError, RaftOptions, Store};
use muster_core::persist::Command;
use muster_core::{Instance, ServiceKey};
use redb::Durability;
use std::path::Path;
use tokio::sync::mpsc;

/// A store over the file at `path`, whose channel is read by nobody.
async fn open(path: &Path) -> Result<Store, OpenError> {
    let options = RaftOptions { path: path.to_owned(), ..RaftOptions::default() };
    Ok(Store::open(options, mpsc::channel(1_000).0).await?.0)
}

fn register(number: u8) -> Command {
    let instance = Instance { ephemeral: false, ..Instance::new(&format!("127.0.0.{number}"), 1) };
    Command::RegisterInstance { service: ServiceKey::new("", "", "orders"), instance }
}

/// Changes a letter wherever `text` is in the file: some places are of pages that nothing uses any more.
fn damage(path: &Path, text: &[u8]) {
    let mut bytes = std::fs::read(path).unwrap();
    let mut from = 0;
    while let Some(at) = bytes[from..].windows(text.len()).position(|window| window == text) {
        bytes[from + at] = b'X';
        from += at + 1;
    }
    assert!(from > 0);
    std::fs::write(path, bytes).unwrap();
}

/// A file with one instance, larger than the page cache.
async fn written(path: &Path) {
    let store = open(path).await.unwrap();
    store.propose(register(1)).await.unwrap();
    let db = store.db_for_tests();
    db.write(Durability::None, |txn| put_meta(txn, "filling", &"x".repeat(9 << 20))).unwrap();
    store.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_file_is_refused_by_every_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("muster.redb");
    written(&path).await;
    damage(&path, b"127.0.0.1:1");
    for _ in 0..2 {
        let refused = open(&path).await.unwrap_err();
        assert!(matches!(refused, OpenError::Corrupt { .. }), "{refused}");
    }
}
