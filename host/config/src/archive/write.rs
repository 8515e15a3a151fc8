//! Writes archives.

use super::metadata::{render, render_legacy};
use super::names::entry_name;
use super::{ArchiveItem, LEGACY_METADATA, METADATA};
use std::io::{self, Write};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

/// Format of the metadata entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataFormat {
    /// `.metadata.yml`
    Current,
    /// `.meta.yml`, as Nacos 1.x reads it
    Legacy,
}

/// Discards all writes after a failure. The zip library finishes an archive on drop, and a truncated one must
/// not look complete.
struct FusedWriter<W> {
    out: W,
    failed: std::rc::Rc<std::cell::Cell<bool>>,
}

impl<W: Write> Write for FusedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.failed.get() {
            return Ok(bytes.len());
        }
        self.out.write(bytes).inspect_err(|_| self.failed.set(true))
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.failed.get() { Ok(()) } else { self.out.flush() }
    }
}

/// Streams the items from `next` into an archive without retaining their contents. Blocks when `out` does.
///
/// # Errors
/// Returns the errors of `next` and `out`. The partial output is not a valid archive.
pub fn write(
    out: impl Write,
    format: MetadataFormat,
    mut next: impl FnMut() -> io::Result<Option<ArchiveItem>>,
) -> io::Result<()> {
    let failed = std::rc::Rc::default();
    let mut archive = ZipWriter::new_stream(FusedWriter { out, failed: std::rc::Rc::clone(&failed) });
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    let mut entry = |name: &str, text: &str| -> io::Result<()> {
        archive.start_file(name, options)?;
        archive.write_all(text.as_bytes())
    };
    let mut write_entries = || {
        let mut items = Vec::new();
        while let Some(mut item) = next()? {
            entry(&entry_name(&item.group, &item.data_id), &std::mem::take(&mut item.content))?;
            items.push(item);
        }
        match format {
            MetadataFormat::Current => entry(METADATA, &render(&items)),
            MetadataFormat::Legacy if render_legacy(&items).is_empty() => Ok(()),
            MetadataFormat::Legacy => entry(LEGACY_METADATA, &render_legacy(&items)),
        }
    };
    let result = write_entries();
    if result.is_err() {
        failed.set(true);
        return result;
    }
    archive.finish()?.into_inner().out.flush()
}
