//! Restoring a backup taken during writes.

use super::cluster::{Member, MemoryNetwork, write};
use crate::RaftRole;
use crate::backup::{BackupReader, BackupWriter, FileChunk};
use crate::offline::{self, RestoreError, RestoreObserver};
use muster_core::persist::MemoryRows;
use std::io;
use std::path::Path;

/// Restore observer for backups without files.
pub(super) struct NoFiles;

impl RestoreObserver for NoFiles {
    fn file(&mut self, chunk: &FileChunk) -> io::Result<()> {
        Err(io::Error::other(chunk.name.clone()))
    }

    fn rows(&mut self, _: u64) {}

    fn complete(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn restore(bytes: &[u8], path: &Path, node: Option<u64>) -> Result<offline::RestoreSummary, RestoreError> {
    offline::restore(&mut BackupReader::new(bytes), path, node, &mut NoFiles)
}

async fn backup(member: &Member) -> Vec<u8> {
    let view = member.store.backup_view(1_700_000_000_000).await.unwrap();
    let mut bytes = Vec::new();
    let mut writer = BackupWriter::new(&mut bytes, view.header()).unwrap();
    view.write(&mut writer).unwrap();
    writer.finish().unwrap();
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_node_leads_and_replicates_all_rows() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    let second = Member::start(&network, directory.path(), 2).await;
    first.store.add_member(2, "10.0.0.2:7848").await.unwrap();
    write(&first.store, &mut model, "before").await;
    // A follower's backup has every acknowledged write.
    let bytes = backup(&second).await;
    let saved = model.clone();
    write(&first.store, &mut model, "after").await;

    let file = directory.path().join("5.redb");
    let restored = restore(&bytes, &file, Some(5)).unwrap();
    let header = restored.header.unwrap();
    assert_eq!((restored.node, restored.rows, header.node), (5, saved.0.len() as u64, 2));
    assert_eq!(header.group, first.store.group().map(|group| group.to_string()));
    assert_ne!(Some(restored.group), first.store.group());
    let examination = offline::examine(&file).unwrap();
    assert!(examination.findings.is_empty(), "{:?}", examination.findings);
    assert!(matches!(restore(&bytes, &file, None), Err(RestoreError::Exists { .. })));

    let mut restored_model = saved;
    for name in ["of one", "of one again"] {
        let mut fifth = Member::start(&network, directory.path(), 5).await;
        fifth.assert_rows(&restored_model);
        assert_eq!(
            (fifth.store.status().role, fifth.store.group()),
            (RaftRole::Leader, Some(restored.group))
        );
        write(&fifth.store, &mut restored_model, name).await;
        fifth.stop(&network).await;
    }
    let fifth = Member::start(&network, directory.path(), 5).await;
    let mut sixth = Member::start(&network, directory.path(), 6).await;
    fifth.store.add_member(6, "10.0.0.6:7848").await.unwrap();
    write(&sixth.store, &mut restored_model, "of two").await;
    sixth.wait_for_rows(&restored_model).await;
    assert_eq!(sixth.store.group(), Some(restored.group));
    // The old group does not know the new node.
    assert_eq!(first.store.status().members.len(), 2);
    for member in [first, second, fifth, sixth] {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_restore_leaves_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    write(&first.store, &mut model, "some").await;
    let bytes = backup(&first).await;
    first.stop(&network).await;

    let target = directory.path().join("new.redb");
    let before = std::fs::read_dir(directory.path()).unwrap().count();
    let error = restore(&bytes[..bytes.len() / 2], &target, None).unwrap_err();
    assert!(matches!(error, RestoreError::Read(_)), "{error}");
    // Two exports concatenated.
    let rows =
        bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.starts_with(br#"{"kind":"instance"#));
    let rows: Vec<u8> = rows.flatten().copied().collect();
    let error = restore(&[&rows[..], &rows[..]].concat(), &target, None).unwrap_err();
    assert!(matches!(error, RestoreError::DuplicateRow { line: 21 }), "{error}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), before);
    assert_eq!(restore(&rows, &target, None).unwrap().rows, 20);
}
