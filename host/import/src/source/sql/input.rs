//! Opens a dump as UTF-8, whether it is compressed or saved as UTF-16.

use crate::source::error::Error;
use encoding_rs::{Decoder, DecoderResult, UTF_16BE, UTF_16LE};
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

const UTF16_CHUNK_BYTES: usize = 1 << 16;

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
    let encoding = match head[..] {
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => UTF_16LE,
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => UTF_16BE,
        _ => return Ok(Input { text: Box::new(Cursor::new(head).chain(rest)), is_utf16: false }),
    };
    let input = Cursor::new(head).chain(rest);
    let decoder = Some(encoding.new_decoder_without_bom_handling());
    let text = Utf16 { input, decoder, decoded: Cursor::default(), is_invalid: false };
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
    /// `None` after the end of the input.
    decoder: Option<Decoder>,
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
            let Some(decoder) = &mut self.decoder else { return Ok(0) };
            let mut chunk = Vec::new();
            let is_last = self.input.by_ref().take(UTF16_CHUNK_BYTES as u64).read_to_end(&mut chunk)? == 0;
            // Two bytes become at most three, so the output is never full.
            let mut text = String::with_capacity(2 * UTF16_CHUNK_BYTES);
            let (result, _) = decoder.decode_to_string_without_replacement(&chunk, &mut text, is_last);
            self.is_invalid = result != DecoderResult::InputEmpty;
            self.decoder.take_if(|_| is_last);
            self.decoded = Cursor::new(text.into_bytes());
        }
    }
}
