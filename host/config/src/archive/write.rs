//! Writes archives.

use super::metadata::{written, written_old};
use super::names::entry_name;
use super::{Item, METADATA, OLD_METADATA};
use std::io::{self, Write};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

/// Format of the metadata entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// `.metadata.yml`
    New,
    /// `.meta.yml`, as Nacos 1.x reads it
    Old,
}

/// Discards all writes after a failure. The zip library finishes an archive on drop, and a truncated one must
/// not look complete.
struct Guarded<W> {
    out: W,
    broken: std::rc::Rc<std::cell::Cell<bool>>,
}

impl<W: Write> Write for Guarded<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.broken.get() {
            return Ok(bytes.len());
        }
        self.out.write(bytes).inspect_err(|_| self.broken.set(true))
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.broken.get() { Ok(()) } else { self.out.flush() }
    }
}

/// Streams the items from `next` into an archive without retaining their contents. Blocks when `out` does.
///
/// # Errors
/// Returns the errors of `next` and `out`. The partial output is not a valid archive.
pub fn write(
    out: impl Write,
    style: Style,
    mut next: impl FnMut() -> io::Result<Option<Item>>,
) -> io::Result<()> {
    let broken = std::rc::Rc::default();
    let mut archive = ZipWriter::new_stream(Guarded { out, broken: std::rc::Rc::clone(&broken) });
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    let mut entry = |name: &str, text: &str| -> io::Result<()> {
        archive.start_file(name, options)?;
        archive.write_all(text.as_bytes())
    };
    let mut all = || {
        let mut items = Vec::new();
        while let Some(mut item) = next()? {
            entry(&entry_name(&item.group, &item.data_id), &std::mem::take(&mut item.text))?;
            items.push(item);
        }
        match style {
            Style::New => entry(METADATA, &written(&items)),
            Style::Old if written_old(&items).is_empty() => Ok(()),
            Style::Old => entry(OLD_METADATA, &written_old(&items)),
        }
    };
    let written = all();
    if written.is_err() {
        broken.set(true);
        return written;
    }
    archive.finish()?.into_inner().out.flush()
}
