//! Snapshot files next to the data file.

use crate::schema::records::SnapshotRecord;
use crate::space::free_space::parent_dir;
use crate::storage::db_error::{TxnError, io_error};
use crate::storage::file::sync_parent;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

const BUFFER_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct SnapshotFiles {
    data_path: PathBuf,
    /// Highest generation allocated. One snapshot may be built while another is received.
    last_generation: AtomicU64,
}

impl SnapshotFiles {
    pub(crate) fn beside(path: &Path) -> Self {
        Self { data_path: path.to_owned(), last_generation: AtomicU64::new(0) }
    }

    fn path(&self, generation: u64) -> PathBuf {
        self.data_path.with_extension(format!("snapshot-{generation}"))
    }

    fn incoming_path(&self) -> PathBuf {
        self.data_path.with_extension("snapshot-incoming")
    }

    fn next_generation(&self, current: u64) -> u64 {
        self.last_generation.fetch_max(current, Ordering::Relaxed);
        self.last_generation.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Creates the snapshot after generation `current`, lets `write` fill it, and syncs it.
    pub(crate) fn create(
        &self,
        current: u64,
        write: impl FnOnce(&mut Checksummed<&File>) -> Result<(), TxnError>,
    ) -> Result<(u64, SnapshotDigest, File), TxnError> {
        let generation = self.next_generation(current);
        let path = self.path(generation);
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(&path)
            .map_err(io_error)?;
        let mut out = Checksummed::new(&file);
        let written = write(&mut out);
        let digest = out.digest();
        let synced = written.and_then(|()| {
            file.sync_all().and_then(|()| sync_parent(&path)).and_then(|()| file.rewind()).map_err(io_error)
        });
        if synced.is_err() {
            // Free its space, but report the first error.
            let _ = fs::remove_file(path);
        }
        synced.map(|()| (generation, digest, file))
    }

    /// Makes `received` the durable snapshot after generation `current`, and returns its generation.
    pub(crate) fn adopt(&self, current: u64, mut received: &File) -> Result<u64, TxnError> {
        let incoming = self.incoming_path();
        let opened = received.metadata().map_err(io_error)?;
        if !fs::metadata(&incoming)
            .is_ok_and(|at_path| (at_path.dev(), at_path.ino()) == (opened.dev(), opened.ino()))
        {
            // A later transfer has replaced the incoming file, so copy from the open handle.
            received.rewind().map_err(io_error)?;
            return Ok(self
                .create(current, |out| io::copy(&mut received, out).map(drop).map_err(io_error))?
                .0);
        }
        let generation = self.next_generation(current);
        let path = self.path(generation);
        received
            .sync_all()
            .and_then(|()| fs::rename(incoming, &path))
            .and_then(|()| sync_parent(&path))
            .map_err(io_error)?;
        Ok(generation)
    }

    /// Opens the snapshot of `record`. Returns `None` if it is missing or corrupt.
    pub(crate) fn open(&self, record: &SnapshotRecord) -> Result<Option<File>, TxnError> {
        let mut file = match File::open(self.path(record.generation)) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error(error)),
        };
        let found = digest_of(&mut file).map_err(io_error)?;
        if (found.bytes, Some(found.checksum)) == (record.bytes, record.checksum) {
            return Ok(Some(file));
        }
        tracing::error!(file = %self.path(record.generation).display(), "a snapshot is damaged; ignoring it");
        Ok(None)
    }

    /// Creates the file for an incoming snapshot.
    pub(crate) fn receive(&self) -> io::Result<File> {
        self.discard_incoming();
        File::options().read(true).write(true).create_new(true).open(self.incoming_path())
    }

    /// Frees the space of a transfer that was not installed.
    pub(crate) fn discard_incoming(&self) {
        // There usually is none.
        let _ = fs::remove_file(self.incoming_path());
    }

    /// Returns the generation and path of every snapshot.
    pub(crate) fn list(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut files = Vec::new();
        let Some(stem) = self.data_path.file_stem().and_then(|stem| stem.to_str()) else { return Ok(files) };
        for entry in fs::read_dir(parent_dir(&self.data_path))? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let number = name.strip_prefix(stem).and_then(|rest| rest.strip_prefix(".snapshot-"));
            if let Some(generation) = number.and_then(|number| number.parse().ok()) {
                files.push((generation, path));
            }
        }
        Ok(files)
    }

    pub(crate) fn remove_older(&self, generation: u64) -> io::Result<()> {
        let mut older = self.list()?.into_iter().filter(|(number, _)| *number < generation);
        older.try_for_each(|(_, path)| fs::remove_file(path))
    }
}

/// Length and CRC-32 of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotDigest {
    pub(crate) bytes: u64,
    pub(crate) checksum: u32,
}

/// A reader or writer that computes the digest of the bytes that pass through it.
pub(crate) struct Checksummed<T> {
    inner: T,
    bytes: u64,
    sum: crc32fast::Hasher,
}

impl<T> Checksummed<T> {
    pub(crate) fn new(inner: T) -> Self {
        Self { inner, bytes: 0, sum: crc32fast::Hasher::new() }
    }

    pub(crate) fn digest(self) -> SnapshotDigest {
        SnapshotDigest { bytes: self.bytes, checksum: self.sum.finalize() }
    }

    fn update(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.sum.update(bytes);
    }
}

impl<R: Read> Read for Checksummed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer).inspect(|read| self.update(&buffer[..*read]))
    }
}

impl<W: Write> Write for Checksummed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write(bytes).inspect(|written| self.update(&bytes[..*written]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Reads all of `file` and rewinds it.
fn digest_of(file: &mut File) -> io::Result<SnapshotDigest> {
    let mut sink = Checksummed::new(io::sink());
    io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, &*file), &mut sink)?;
    file.rewind()?;
    Ok(sink.digest())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_older_snapshots_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let kept = [
            "muster.redb",
            "muster.snapshot-7",
            "muster.snapshot-8",
            "muster.snapshot-mine",
            "other.snapshot-1",
        ];
        for name in kept.iter().chain(&["muster.snapshot-6", "muster.snapshot-3"]) {
            std::fs::write(path(name), "x").unwrap();
        }
        SnapshotFiles::beside(&path("muster.redb")).remove_older(7).unwrap();
        let mut remaining: Vec<_> = directory
            .path()
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        remaining.sort();
        assert_eq!(remaining, kept);
    }
}
