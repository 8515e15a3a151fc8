//! A read-only file with in-memory copy-on-write pages.

use super::{PAGE, page_spans};
use crate::error::OpenError;
use parking_lot::{Mutex, MutexGuard};
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Bound::Unbounded;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// 1 GiB. Repair and log replay change far fewer pages.
const MAX_CHANGED_PAGES: usize = (1 << 30) / PAGE;

/// Holds a shared lock, so that no node can open the file.
#[derive(Debug)]
pub(crate) struct OverlayFile {
    file: File,
    /// redb locks byte ranges, which a lock of the whole file would not see.
    _lock: FileBackend,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    len: u64,
    /// Visible length of the underlying file. Truncated data never reappears.
    base_len: u64,
    /// Modified pages by page number.
    changed: BTreeMap<u64, Box<[u8]>>,
}

impl OverlayFile {
    /// Returns `None` if the file is empty.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, OpenError> {
        let io_error = |source| OpenError::Io { path: path.to_owned(), source };
        let file = File::open(path).map_err(io_error)?;
        let lock = FileBackend::new(file.try_clone().map_err(io_error)?);
        if !lock.try_lock_shared_range(Unbounded, Unbounded).map_err(|error| io_error(error.into()))? {
            return Err(OpenError::InUse { path: path.to_owned() });
        }
        let len = file.metadata().map_err(io_error)?.len();
        let state = Mutex::new(State { len, base_len: len, changed: BTreeMap::new() });
        Ok((len > 0).then_some(Self { file, _lock: lock, state }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Reads the underlying file, with zeros past its end.
    fn read_base(&self, base_len: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let available = usize::try_from(base_len.saturating_sub(offset)).unwrap_or(usize::MAX).min(out.len());
        let (available, beyond) = out.split_at_mut(available);
        self.file.read_exact_at(available, offset)?;
        beyond.fill(0);
        Ok(())
    }
}

impl StorageBackend for OverlayFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let state = self.state();
        if offset.checked_add(out.len() as u64).is_none_or(|end| end > state.len) {
            return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
        }
        self.read_base(state.base_len, offset, out)?;
        for (page, page_offset, at, length) in page_spans(offset, out.len()) {
            if let Some(changed) = state.changed.get(&page) {
                out[at..at + length].copy_from_slice(&changed[page_offset..page_offset + length]);
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut state = self.state();
        state.base_len = state.base_len.min(len);
        state.changed.split_off(&len.div_ceil(PAGE as u64));
        if let Some(last) = state.changed.get_mut(&(len / PAGE as u64)) {
            let retained = usize::try_from(len % PAGE as u64).unwrap_or(0);
            last[retained..].fill(0);
        }
        state.len = len;
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut state = self.state();
        for (page, page_offset, at, length) in page_spans(offset, data.len()) {
            if !state.changed.contains_key(&page) {
                if state.changed.len() >= MAX_CHANGED_PAGES {
                    let reason = "too many changed pages to hold in memory";
                    return Err(io::Error::new(ErrorKind::OutOfMemory, reason).into());
                }
                let mut bytes = vec![0; PAGE].into_boxed_slice();
                self.read_base(state.base_len, page * PAGE as u64, &mut bytes)?;
                state.changed.insert(page, bytes);
            }
            if let Some(changed) = state.changed.get_mut(&page) {
                changed[page_offset..page_offset + length].copy_from_slice(&data[at..at + length]);
            }
        }
        state.len = state.len.max(offset + data.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Debug)]
    enum Step {
        Write(u16, Vec<u8>),
        SetLen(u16),
        Read(u16, u16),
    }

    fn step() -> impl Strategy<Value = Step> {
        let bytes = proptest::collection::vec(any::<u8>(), 0..9_000);
        prop_oneof![
            (0..20_000u16, bytes).prop_map(|(at, bytes)| Step::Write(at, bytes)),
            (0..25_000u16).prop_map(Step::SetLen),
            (0..25_000u16, 0..9_000u16).prop_map(|(at, len)| Step::Read(at, len)),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn overlay_matches_model_and_leaves_file_unchanged(
            before in proptest::collection::vec(any::<u8>(), 1..20_000),
            steps in proptest::collection::vec(step(), 0..20),
        ) {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("file");
            std::fs::write(&path, &before).unwrap();
            let overlay = OverlayFile::open(&path).unwrap().unwrap();
            let mut model = before.clone();
            for step in steps {
                match step {
                    Step::Write(at, bytes) => {
                        let at = usize::from(at).min(model.len());
                        let end = at + bytes.len();
                        model.resize(model.len().max(end), 0);
                        model[at..end].copy_from_slice(&bytes);
                        overlay.write(at as u64, &bytes).unwrap();
                    }
                    Step::SetLen(len) => {
                        model.resize(usize::from(len), 0);
                        overlay.set_len(u64::from(len)).unwrap();
                    }
                    Step::Read(at, len) => {
                        let mut out = vec![0; usize::from(len)];
                        let read = overlay.read(u64::from(at), &mut out);
                        match model.get(usize::from(at)..usize::from(at) + usize::from(len)) {
                            Some(expected) => prop_assert_eq!(&out[..], expected),
                            None => prop_assert!(read.is_err()),
                        }
                    }
                }
                prop_assert_eq!(overlay.len().unwrap(), model.len() as u64);
            }
            let mut all = vec![0; model.len()];
            overlay.read(0, &mut all).unwrap();
            prop_assert_eq!(all, model);
            prop_assert_eq!(std::fs::read(&path).unwrap(), before);
        }
    }
}
