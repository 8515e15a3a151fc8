//! Writing an archive.

use super::metadata::{written, written_old};
use super::names::entry_name;
use super::{Item, METADATA, OLD_METADATA};
use std::io::{self, Write};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

/// Which metadata are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// `.metadata.yml`
    New,
    /// `.meta.yml`, as 1.x reads it
    Old,
}

/// Passes on what is written until something went wrong, and nothing after it: the library ends an archive when it is dropped, and
/// one that lacks something must not look whole.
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

/// Writes what `next` gives, one after the other; the texts are not kept. Blocks for as long as `out` does.
///
/// # Errors
/// Those of `next` and `out`. What was written until then is no archive.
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
