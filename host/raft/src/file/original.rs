//! A data file that is written to, and beside it the file as it was before.
//!
//! What the file held when it was opened can be read on while redb writes: whatever is overwritten is copied first, to a file
//! without a name. So all checksums can be checked without anybody waiting for it (see `check`).

use super::overlay::Source;
use super::{PAGE, nameless, pieces};
use crate::room::Room;
use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Pages that are copied between two looks at the room on the disk: copies are not to take what the data need.
const LOOK_EVERY: u64 = 256;

static FSYNCS: AtomicU64 = AtomicU64::new(0);

/// How often this process has synced a data file to its disk.
pub fn fsyncs() -> u64 {
    FSYNCS.load(Ordering::Relaxed)
}

/// The file that redb writes to.
#[derive(Debug)]
pub(crate) struct DataFile {
    file: FileBackend,
    original: Arc<Original>,
}

impl DataFile {
    /// Opens the file at `path`, or creates it. What it holds now is kept until [`Original::release`].
    pub(crate) fn open(path: &Path) -> Result<(Self, Arc<Original>), DatabaseError> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let original = Arc::new(Original {
            file: File::open(path)?,
            len: file.metadata()?.len(),
            copies: path.with_extension("overwritten"),
            is_kept: AtomicBool::new(true),
            kept: Mutex::default(),
        });
        Ok((Self { file: FileBackend::new(file)?, original: original.clone() }, original))
    }
}

/// The file as it was when it was opened.
#[derive(Debug)]
pub(crate) struct Original {
    file: File,
    len: u64,
    /// where the file for copies is made
    copies: PathBuf,
    /// whether somebody reads it yet
    is_kept: AtomicBool,
    kept: Mutex<Kept>,
}

/// Pages as they were before they were overwritten.
#[derive(Debug, Default)]
struct Kept {
    copies: Option<File>,
    /// where the copy of a page is, in pages
    places: HashMap<u64, u64>,
    /// why there is no original any more
    lost: Option<String>,
}

impl Original {
    /// Its length, in bytes.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Nobody needs it any more.
    pub(crate) fn release(&self) {
        self.lose("nobody needs it any more");
    }

    /// Why it cannot be read to its end, if so.
    pub(crate) fn lost(&self) -> Option<String> {
        self.kept().lost.clone()
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lose(&self, why: &str) {
        self.is_kept.store(false, Ordering::Release);
        let mut kept = self.kept();
        *kept = Kept { lost: kept.lost.take().or_else(|| Some(why.to_owned())), ..Kept::default() };
    }

    /// `len` bytes from `offset` on are about to change. That never fails: an original is worth less than a write.
    fn keep(&self, offset: u64, len: usize) {
        if self.is_kept.load(Ordering::Acquire)
            && let Err(error) = self.copy(offset, len)
        {
            self.lose(&format!("what was overwritten could not be kept: {error}"));
        }
    }

    fn copy(&self, offset: u64, len: usize) -> io::Result<()> {
        let mut kept = self.kept();
        for (page, ..) in pieces(offset, len) {
            let start = page * PAGE as u64;
            if start >= self.len || kept.lost.is_some() || kept.places.contains_key(&page) {
                continue;
            }
            let mut bytes = [0; PAGE];
            let there = usize::try_from(self.len - start).unwrap_or(PAGE).min(PAGE);
            self.file.read_exact_at(&mut bytes[..there], start)?;
            let place = kept.places.len() as u64;
            if place.is_multiple_of(LOOK_EVERY) && Room::of(&self.copies)?.is_short() {
                return Err(io::Error::new(ErrorKind::StorageFull, "the disk is nearly full"));
            }
            if kept.copies.is_none() {
                kept.copies = Some(nameless(&self.copies)?);
            }
            if let Some(copies) = &kept.copies {
                copies.write_all_at(&bytes, place * PAGE as u64)?;
            }
            kept.places.insert(page, place);
        }
        Ok(())
    }
}

impl Source for Arc<Original> {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        // Held throughout: nothing is overwritten between the look for a copy and the look into the file.
        let kept = self.kept();
        if let Some(why) = &kept.lost {
            return Err(io::Error::other(why.clone()));
        }
        for (page, within, at, length) in pieces(offset, out.len()) {
            let out = &mut out[at..at + length];
            match (kept.places.get(&page), &kept.copies) {
                (Some(place), Some(copies)) => {
                    copies.read_exact_at(out, place * PAGE as u64 + within as u64)?;
                }
                _ => self.file.read_exact_at(out, page * PAGE as u64 + within as u64)?,
            }
        }
        Ok(())
    }
}

type Taken = Result<bool, BackendError>;

impl StorageBackend for DataFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if len < self.original.len {
            self.original.lose("the file became smaller");
        }
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        FSYNCS.fetch_add(1, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.original.keep(offset, data.len());
        self.file.write(offset, data)
    }

    fn close(&self) -> io::Result<()> {
        self.original.release();
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Taken {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Taken {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Taken {
        self.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::fs;

    fn open(path: &Path) -> (DataFile, Arc<Original>) {
        DataFile::open(path).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn the_original_stays_whatever_is_written(
            before in proptest::collection::vec(any::<u8>(), 1..20_000),
            writes in proptest::collection::vec((0..25_000u16, proptest::collection::vec(any::<u8>(), 1..9_000)), 0..10),
            (from, len) in (0..20_000usize, 0..9_000usize),
        ) {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("file");
            fs::write(&path, &before).unwrap();
            let (file, original) = open(&path);
            let mut model = before.clone();
            for (at, bytes) in writes {
                let at = usize::from(at);
                model.resize(model.len().max(at + bytes.len()), 0);
                model[at..at + bytes.len()].copy_from_slice(&bytes);
                file.write(at as u64, &bytes).unwrap();
                let from = from.min(before.len());
                let mut out = vec![0; len.min(before.len() - from)];
                original.read(from as u64, &mut out).unwrap();
                prop_assert_eq!(&out[..], &before[from..from + out.len()]);
            }
            prop_assert_eq!(fs::read(&path).unwrap(), model);
            prop_assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn an_original_that_is_lost_is_no_other_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, [7; 10_000]).unwrap();
        let (file, original) = open(&path);
        file.set_len(5_000).unwrap();
        assert!(original.read(0, &mut [0; 10]).unwrap_err().to_string().contains("became smaller"));
        let (file, original) = open(&path);
        original.release();
        file.write(0, &[1; 10]).unwrap();
        assert!(original.read(0, &mut [0; 10]).is_err() && original.lost().is_some());
    }
}
