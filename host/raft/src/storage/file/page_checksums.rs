//! In-memory checksums of the pages of an open data file.
//!
//! redb verifies its checksums only when the file is opened, and trusts what it reads afterwards. Checksums
//! of values do not cover the B-tree around them: a damaged key or child pointer makes a row look missing or
//! outdated, or makes redb panic. So the CRC-32 of each page is kept from when it is written, or first read
//! by redb's integrity check, and every later read is compared with it. This takes 1 MiB of memory per GiB of
//! data file.

use super::{PAGE, page_spans};
use parking_lot::{Mutex, MutexGuard};
use std::num::NonZeroU32;

/// Progress is logged each time this many pages (256 MiB) have been read for the first time.
const LOG_EVERY_PAGES: usize = (256 << 20) / PAGE;

/// The checksums of one file.
#[derive(Debug, Default)]
pub(super) struct PageChecksums(Mutex<Pages>);

#[derive(Debug, Default)]
struct Pages {
    /// By page number; `None` until the whole page has been read or written.
    sums: Vec<Option<NonZeroU32>>,
    first_reads: usize,
}

impl PageChecksums {
    /// Records that `data` was written at `offset`.
    pub(super) fn record_write(&self, offset: u64, data: &[u8]) {
        for (page, sum) in checksums(offset, data) {
            *self.pages().slot(page) = sum;
        }
    }

    /// Checks `data`, which was read at `offset`. The error is the offset of the first page that has changed.
    pub(super) fn verify(&self, offset: u64, data: &[u8]) -> Result<(), u64> {
        for (page, sum) in checksums(offset, data) {
            let Some(sum) = sum else { continue };
            let mut pages = self.pages();
            match *pages.slot(page) {
                Some(known) if known == sum => {}
                Some(_) => return Err(page * PAGE as u64),
                None => {
                    *pages.slot(page) = Some(sum);
                    pages.first_reads += 1;
                    if pages.first_reads.is_multiple_of(LOG_EVERY_PAGES) {
                        tracing::info!(read_bytes = pages.first_reads * PAGE, "verifying the data file");
                    }
                }
            }
        }
        Ok(())
    }

    /// Forgets the pages beyond the file's new length.
    pub(super) fn truncate(&self, len: u64) {
        self.pages().sums.truncate(index(len / PAGE as u64));
    }

    fn pages(&self) -> MutexGuard<'_, Pages> {
        self.0.lock()
    }
}

impl Pages {
    fn slot(&mut self, page: u64) -> &mut Option<NonZeroU32> {
        let page = index(page);
        if self.sums.len() <= page {
            self.sums.resize(page + 1, None);
        }
        &mut self.sums[page]
    }
}

fn index(page: u64) -> usize {
    usize::try_from(page).unwrap_or(usize::MAX)
}

/// Yields each page that `data` touches, with its checksum if `data` covers all of it. redb accesses only its
/// header in part.
fn checksums(offset: u64, data: &[u8]) -> impl Iterator<Item = (u64, Option<NonZeroU32>)> {
    page_spans(offset, data.len()).map(move |(page, _, at, length)| {
        let sum = || NonZeroU32::new(crc32fast::hash(&data[at..at + length])).unwrap_or(NonZeroU32::MIN);
        (page, (length == PAGE).then(sum))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_changed_since_its_write_or_first_read_is_detected() {
        let (sums, page) = (PageChecksums::default(), PAGE as u64);
        let mut data = vec![7; 2 * PAGE];
        sums.record_write(page, &data);
        assert_eq!((sums.verify(page, &data), sums.verify(8 * page, &data)), (Ok(()), Ok(())));
        data[PAGE + 1] ^= 1;
        assert_eq!((sums.verify(page, &data), sums.verify(8 * page, &data)), (Err(2 * page), Err(9 * page)));
        sums.record_write(page, &data);
        sums.truncate(9 * page);
        assert_eq!((sums.verify(page, &data), sums.verify(8 * page, &data)), (Ok(()), Ok(())));
    }
}
