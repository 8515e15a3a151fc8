//! Migration of formats 1 and 2 adds checksums, even if it is interrupted.

use super::damage::{content, content_key};
use crate::legacy::checksums::migrate_batch;
use crate::schema::tables::{FORMAT, LOG, ROWS, meta, row_key};
use crate::storage::checksum;
use crate::storage::db::{Db, Txn, TxnError, get_meta, put_meta};
use redb::{Durability, ReadTransaction, ReadableTable};
use std::fs;
use std::path::Path;

/// Returns the verified payloads of all rows and log entries, and how many of them lack a checksum.
fn payloads(txn: &ReadTransaction) -> Result<(Vec<Vec<u8>>, usize), TxnError> {
    let mut stored = Vec::new();
    for entry in txn.open_table(ROWS)?.iter()? {
        let (key, value) = entry?;
        stored.push((key.value().to_vec(), value.value().to_vec()));
    }
    for entry in txn.open_table(LOG)?.iter()? {
        let (index, value) = entry?;
        stored.push((index.value().to_le_bytes().to_vec(), value.value().to_vec()));
    }
    let payloads =
        stored.iter().map(|(key, value)| checksum::verify(key, value, String::new).unwrap().to_vec());
    Ok((payloads.collect(), stored.iter().filter(|(_, value)| !checksum::is_attached(value)).count()))
}

fn assert_migrates(path: &Path, expected: &[Vec<u8>]) {
    let (db, _) = Db::open(path, None).unwrap();
    db.migrate().unwrap();
    db.close().unwrap();
    let (db, _) = Db::open(path, None).unwrap();
    let (found, unchecked) = db.read(payloads).unwrap();
    assert!(found == expected && unchecked == 0, "{}: {unchecked} without a checksum", path.display());
    let format_state = db.read(|txn| Ok((get_meta(txn, meta::FORMAT)?, txn.meta(meta::MIGRATING)?)));
    assert_eq!(format_state.unwrap(), (Some(FORMAT), None));
}

#[test]
fn files_of_released_formats_get_checksums_and_keep_their_values() {
    let directory = tempfile::tempdir().unwrap();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    for file in ["0.1.0/muster.redb", "0.1.0/killed.redb", "2651325/muster.redb", "2651325/killed.redb"] {
        let path = directory.path().join(file.replace('/', "-"));
        fs::copy(fixtures.join(file), &path).unwrap();
        let (before, unchecked) = Db::open(&path, None).unwrap().0.read(payloads).unwrap();
        assert!(unchecked > 0 && unchecked == before.len(), "{file}");
        assert_migrates(&path, &before);
    }
}

#[test]
fn migration_resumes_after_a_kill_at_any_batch() {
    let directory = tempfile::tempdir().unwrap();
    let (path, killed) = (directory.path().join("muster.redb"), directory.path().join("killed.redb"));
    let (db, _) = Db::open(&path, Some(1)).unwrap();
    let written = db.write(Durability::Immediate, |txn| {
        for number in 0..500 {
            let value = format!(r#"{{"Text":"{}"}}"#, content(number));
            txn.open_table(ROWS)?.insert(row_key(&content_key(number)).as_slice(), value.as_bytes())?;
            txn.open_table(LOG)?.insert(u64::from(number), value.as_bytes())?;
        }
        put_meta(txn, meta::FORMAT, &2)
    });
    written.unwrap();
    db.close().unwrap();

    let (db, _) = Db::open(&path, Some(1)).unwrap();
    let (before, _) = db.read(payloads).unwrap();
    let mut kills = 0;
    for is_log in [false, true] {
        let mut after: Option<Vec<u8>> = None;
        loop {
            let batch = db.write(Durability::Immediate, |txn| match is_log {
                false => migrate_batch(txn, ROWS, after.as_deref()),
                true => migrate_batch(txn, LOG, after.as_deref()),
            });
            after = batch.unwrap();
            assert!(db.read(payloads).unwrap().0 == before, "a partly migrated file is readable");
            fs::copy(&path, &killed).unwrap();
            assert_migrates(&killed, &before);
            kills += 1;
            if after.is_none() {
                break;
            }
        }
    }
    assert!(kills >= 6, "{kills}");
}
