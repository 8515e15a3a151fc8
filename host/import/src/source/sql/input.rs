//! Opens a dump as UTF-8, whether it is compressed or saved as UTF-16 with a byte order mark.

use crate::source::error::Error;
use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

/// Signatures of files that are mistaken for dumps, and what to do about them.
const OTHER_FORMATS: [(&[u8], &str); 6] = [
    (b"PK\x03\x04", "a zip archive; unpack the dump, or use `muster config import` for an export of Nacos"),
    (b"PGDMP", "in pg_dump's custom format; convert it with `pg_restore -f dump.sql`"),
    (b"\xfd7zXZ", "compressed with xz; unpack it first"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd; unpack it first"),
    (b"BZh", "compressed with bzip2; unpack it first"),
    (b"\xff\xfe\0\0", "encoded as UTF-32; save it as UTF-8"),
];

/// Opens `path`. `progress` receives the number of bytes read from the file.
pub(super) fn open<'a>(path: &Path, progress: &'a mut dyn FnMut(u64)) -> Result<Box<dyn Read + 'a>, Error> {
    let failed = |error: io::Error| Error::File(format!("cannot read {}: {error}", path.display()));
    let file = Counted { file: File::open(path).map_err(failed)?, total: 0, progress };
    let (mut head, mut rest) = split_head(Box::new(file)).map_err(failed)?;
    if head.starts_with(b"\x1f\x8b") {
        let unpacked = MultiGzDecoder::new(Cursor::new(head).chain(rest));
        (head, rest) = split_head(Box::new(unpacked)).map_err(failed)?;
    }
    if let Some((_, advice)) = OTHER_FORMATS.iter().find(|(signature, _)| head.starts_with(signature)) {
        return Err(Error::File(format!("{} is {advice}", path.display())));
    }
    // UTF-8 is passed through, so that a malformed value is reported with its line instead of being replaced.
    Ok(Box::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).build(Cursor::new(head).chain(rest))))
}

fn split_head<'a>(mut input: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut head = Vec::new();
    input.by_ref().take(8).read_to_end(&mut head)?;
    Ok((head, input))
}

struct Counted<'a> {
    file: File,
    total: u64,
    progress: &'a mut dyn FnMut(u64),
}

impl Read for Counted<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.total += count as u64;
        (self.progress)(self.total);
        Ok(count)
    }
}
