//! Snapshots: consistent copies of the rows, in separate files.
//!
//! A snapshot is streamed from a read view, so writes continue and memory use is constant. The data file
//! records which one is current; others are crash leftovers and are deleted with the next one. A missing
//! snapshot is rebuilt from the rows.
//!
//! Layout, also on the wire: `MUSTROW1`, the number of rows (u64), then each row's key and JSON, each
//! prefixed by its length (u32). Numbers are little-endian.
//!
//! The snapshot id ends with the file's CRC-32, which the receiver verifies. Older releases treat the id as
//! opaque, and their own ids have no checksum.

use crate::schema::records::{AppliedRecord, SnapshotRecord};
use crate::schema::tables::{META, ROWS, SNAPSHOT, meta};
use crate::storage::db::{Db, DbError, ReadView, Txn, TxnError, get_applied, get_meta, put_meta};
use crate::storage::db_error::io_error;
use crate::storage::rows::payload;
use crate::storage::snapshot_files::{SnapshotDigest, SnapshotFiles};
use redb::{Durability, ReadTransaction, ReadableTable, ReadableTableMetadata, WriteTransaction};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"MUSTROW1";
/// Precedes the checksum in the id of a snapshot.
const CHECKSUM_PREFIX: &str = "-crc32:";
/// Bytes that are read or written at a time.
const BUFFER_BYTES: usize = 256 << 10;

/// Writes all rows of `txn`, verifying each.
pub(crate) fn write(txn: &ReadTransaction, out: &mut impl Write) -> Result<(), TxnError> {
    let rows = txn.open_table(ROWS)?;
    let mut out = BufWriter::with_capacity(BUFFER_BYTES, out);
    out.write_all(MAGIC).map_err(io_error)?;
    out.write_all(&rows.len()?.to_le_bytes()).map_err(io_error)?;
    for row in rows.iter()? {
        let (key, value) = row?;
        for part in [key.value(), payload(key.value(), value.value())?] {
            let length = u32::try_from(part.len()).map_err(|error| TxnError::undecodable("a row", error))?;
            out.write_all(&length.to_le_bytes()).and_then(|()| out.write_all(part)).map_err(io_error)?;
        }
    }
    out.flush().map_err(io_error)
}

/// A row as stored: key and value.
pub(crate) type StoredRow = (Vec<u8>, Vec<u8>);

/// Streams the rows of a snapshot.
pub(crate) struct SnapshotReader<R> {
    input: BufReader<R>,
    /// Rows remaining.
    rows: u64,
}

impl<R: Read> SnapshotReader<R> {
    pub(crate) fn new(input: R) -> Result<Self, TxnError> {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
        let magic = read_array(&mut input)?;
        let rows = read_array(&mut input)?;
        if magic != *MAGIC {
            return Err(incomplete("wrong magic number"));
        }
        Ok(Self { input, rows: u64::from_le_bytes(rows) })
    }

    /// Returns the next row. Trailing data is an error.
    pub(crate) fn next(&mut self) -> Result<Option<StoredRow>, TxnError> {
        if self.rows == 0 {
            let trailing = self.input.by_ref().bytes().next().transpose().map_err(io_error)?;
            return trailing.map_or(Ok(None), |_| Err(incomplete("trailing data after the last row")));
        }
        self.rows -= 1;
        Ok(Some((self.part()?, self.part()?)))
    }

    /// Allocates as data is read, without trusting the announced length.
    fn part(&mut self) -> Result<Vec<u8>, TxnError> {
        let length = u32::from_le_bytes(read_array(&mut self.input)?);
        let mut part = Vec::new();
        self.input.by_ref().take(length.into()).read_to_end(&mut part).map_err(io_error)?;
        if part.len() as u64 == u64::from(length) { Ok(part) } else { Err(incomplete("truncated")) }
    }
}

fn read_array<const N: usize>(input: &mut impl Read) -> Result<[u8; N], TxnError> {
    let mut bytes = [0; N];
    match input.read_exact(&mut bytes) {
        Ok(()) => Ok(bytes),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(incomplete("truncated")),
        Err(error) => Err(io_error(error)),
    }
}

fn incomplete(reason: &str) -> TxnError {
    TxnError::undecodable("a snapshot", format!("not a complete snapshot of format 1: {reason}"))
}

/// Copies the rows of `view` and makes that the current snapshot, unless a newer one was installed in the
/// meantime.
pub(crate) fn build(db: &Arc<Db>, view: &ReadView) -> Result<(SnapshotRecord, File), DbError> {
    let covers = view.read(get_applied)?;
    let previous_generation = db.read(last_generation)?;
    let (generation, SnapshotDigest { bytes, checksum }, file) =
        view.read(|txn| db.snapshot_files().create(previous_generation, |out| write(txn, out)))?;
    let last = covers.last.map_or_else(|| "empty".to_owned(), |last| format!("{}-{}", last.term, last.index));
    let id = format!("{last}-{generation}{CHECKSUM_PREFIX}{checksum:08x}");
    let record = SnapshotRecord { generation, bytes, checksum: Some(checksum), id, covers };
    let is_newest = db.write(Durability::Immediate, |txn| {
        let current = recorded(txn)?;
        let index = |covers: &AppliedRecord| covers.last.map(|last| last.index);
        let newest = current.is_none_or(|current| index(&current.covers) <= index(&record.covers));
        if newest {
            make_current(txn, &record)?;
        }
        Ok(newest)
    })?;
    if is_newest {
        remove_superseded(db, &record);
    }
    Ok((record, file))
}

/// Makes a received snapshot current, under the sender's id. Fails if the checksum in the id differs from
/// `digest`.
pub(crate) fn adopt(
    txn: &WriteTransaction,
    files: &SnapshotFiles,
    (id, covers): (String, AppliedRecord),
    received: &File,
    SnapshotDigest { bytes, checksum }: SnapshotDigest,
) -> Result<SnapshotRecord, TxnError> {
    if id.rsplit_once(CHECKSUM_PREFIX).is_some_and(|(_, sent)| sent != format!("{checksum:08x}")) {
        return Err(io_error(io::Error::other("the received snapshot does not match its checksum")));
    }
    let generation = files.adopt(last_generation(txn)?, received)?;
    let record = SnapshotRecord { generation, bytes, checksum: Some(checksum), id, covers };
    make_current(txn, &record)?;
    Ok(record)
}

/// Drops the current snapshot; the next start builds one.
pub(crate) fn invalidate(txn: &WriteTransaction) -> Result<(), TxnError> {
    txn.open_table(SNAPSHOT)?.retain(|_, _| false)?;
    let mut records = txn.open_table(META)?;
    records.remove(meta::SNAPSHOT)?;
    records.remove(meta::SNAPSHOT_FILE)?;
    Ok(())
}

/// Removes older snapshot files. Failure is harmless.
pub(crate) fn remove_superseded(db: &Db, record: &SnapshotRecord) {
    if let Err(error) = db.snapshot_files().remove_older(record.generation) {
        tracing::debug!(%error, "an old snapshot could not be removed");
    }
}

/// Returns the current snapshot, if its file is intact.
pub(crate) fn current(db: &Db) -> Result<Option<(SnapshotRecord, File)>, DbError> {
    let mut found = db.read(recorded)?;
    while let Some(record) = found {
        if let Some(file) = db.read(|_| db.snapshot_files().open(&record))? {
            return Ok(Some((record, file)));
        }
        // It may have been replaced in between.
        found = db.read(recorded)?.filter(|latest| latest.generation != record.generation);
    }
    Ok(None)
}

/// Returns the current record, or `None` if release 0.1.0 has since stored a snapshot in the data file.
fn recorded(txn: &impl Txn) -> Result<Option<SnapshotRecord>, TxnError> {
    if txn.meta(meta::SNAPSHOT)?.is_some() { Ok(None) } else { get_meta(txn, meta::SNAPSHOT_FILE) }
}

fn last_generation(txn: &impl Txn) -> Result<u64, TxnError> {
    Ok(get_meta::<SnapshotRecord>(txn, meta::SNAPSHOT_FILE)?.map_or(0, |record| record.generation))
}

fn make_current(txn: &WriteTransaction, record: &SnapshotRecord) -> Result<(), TxnError> {
    txn.open_table(SNAPSHOT)?.retain(|_, _| false)?;
    txn.open_table(META)?.remove(meta::SNAPSHOT)?;
    put_meta(txn, meta::SNAPSHOT_FILE, record)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows_in(bytes: &[u8]) -> Result<Vec<StoredRow>, TxnError> {
        let mut reader = SnapshotReader::new(bytes)?;
        let mut rows = Vec::new();
        while let Some(row) = reader.next()? {
            rows.push(row);
        }
        Ok(rows)
    }

    #[test]
    fn truncated_snapshot_is_rejected() {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(1u64.to_le_bytes());
        bytes.extend([2, 0, 0, 0, b'k', b'1', 1, 0, 0, 0, b'v']);
        assert_eq!(rows_in(&bytes).unwrap(), vec![(b"k1".to_vec(), b"v".to_vec())]);
        for end in 0..bytes.len() {
            assert!(rows_in(&bytes[..end]).is_err(), "{end}");
        }
        bytes.push(0);
        assert!(rows_in(&bytes).is_err());
    }

    #[test]
    fn bogus_length_does_not_allocate() {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(u64::MAX.to_le_bytes());
        bytes.extend(u32::MAX.to_le_bytes());
        assert!(rows_in(&bytes).is_err());
    }
}
