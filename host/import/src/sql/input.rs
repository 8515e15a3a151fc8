//! Opens a dump as UTF-8, whether it is compressed or saved as UTF-16.

use crate::error::Error;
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

/// An open dump.
pub(super) struct Input<'a> {
    /// Yields UTF-8.
    pub(super) text: Box<dyn Read + 'a>,
    pub(super) is_utf16: bool,
}

/// Opens `path`. `progress` receives the number of bytes read from the file.
pub(super) fn open<'a>(path: &Path, progress: &'a mut dyn FnMut(u64)) -> Result<Input<'a>, Error> {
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
    let from_bytes: fn([u8; 2]) -> u16 = match head[..] {
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => u16::from_be_bytes,
        _ => return Ok(Input { text: Box::new(Cursor::new(head).chain(rest)), is_utf16: false }),
    };
    let input = Cursor::new(head).chain(rest);
    let text =
        Utf16 { input, from_bytes, undecoded: Vec::new(), decoded: Cursor::default(), is_invalid: false };
    Ok(Input { text: Box::new(text), is_utf16: true })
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

/// Converts UTF-16 to UTF-8. Fails only after the valid text has been read, so that the line is known.
struct Utf16<R> {
    input: R,
    from_bytes: fn([u8; 2]) -> u16,
    undecoded: Vec<u8>,
    decoded: Cursor<Vec<u8>>,
    is_invalid: bool,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.decoded.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            if self.is_invalid {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid UTF-16"));
            }
            if self.input.by_ref().take(1 << 16).read_to_end(&mut self.undecoded)? == 0 {
                if self.undecoded.is_empty() {
                    return Ok(0);
                }
                self.is_invalid = true;
                continue;
            }
            let pairs = self.undecoded.as_chunks().0;
            let mut units: Vec<u16> = pairs.iter().map(|pair| (self.from_bytes)(*pair)).collect();
            // The second half of a surrogate pair may be in the next chunk.
            units.pop_if(|unit| (0xd800..0xdc00).contains(unit));
            self.undecoded.drain(..units.len() * 2);
            let mut text = String::with_capacity(units.len());
            for character in char::decode_utf16(units) {
                let Ok(character) = character else {
                    self.is_invalid = true;
                    break;
                };
                text.push(character);
            }
            self.decoded = Cursor::new(text.into_bytes());
        }
    }
}
