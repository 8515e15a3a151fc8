//! Finds `:status` and `grpc-status` in an HPACK header block (RFC 7541).
//!
//! Each occurs once on a connection and is a number, so it is a literal or in the static table. That makes a
//! dynamic table and a general Huffman decoder unnecessary.

const NAME: &[u8] = b"grpc-status";
const HUFFMAN_NAME: &[u8] = &[0x9a, 0xca, 0xc8, 0xb2, 0x12, 0x34, 0xda, 0x8f];
const STATUS_NAME: &[u8] = b":status";
const HUFFMAN_STATUS_NAME: &[u8] = &[0xb8, 0x84, 0x8d, 0x36, 0xa3];
/// The entries of the static table for `:status`, and the index of the first.
const STATIC_STATUSES: [u16; 7] = [200, 204, 206, 304, 400, 404, 500];
const FIRST_STATUS_INDEX: usize = 8;

/// A string literal.
#[derive(PartialEq)]
enum Literal<'a> {
    Plain(&'a [u8]),
    Huffman(&'a [u8]),
}

impl Literal<'_> {
    fn number(&self) -> Option<u16> {
        match self {
            Self::Plain(digits) => str::from_utf8(digits).ok()?.parse().ok(),
            Self::Huffman(code) => huffman_number(code),
        }
    }
}

/// A header field. The table entry `index` has the parts that are not literals.
struct Field<'a> {
    index: usize,
    name: Option<Literal<'a>>,
    value: Option<Literal<'a>>,
}

/// Returns the HTTP status, which is the first field of a response.
pub(crate) fn http_status(mut block: &[u8]) -> Option<u16> {
    let field = take_field(&mut block)?;
    if matches!(field.name, Some(Literal::Plain(STATUS_NAME) | Literal::Huffman(HUFFMAN_STATUS_NAME))) {
        return field.value?.number();
    }
    let listed = *STATIC_STATUSES.get(field.index.checked_sub(FIRST_STATUS_INDEX)?)?;
    field.value.map_or(Some(listed), |value| value.number())
}

/// Returns the gRPC status code, or `None` if the block has none or is malformed.
pub(crate) fn grpc_status(mut block: &[u8]) -> Option<u8> {
    loop {
        let field = take_field(&mut block)?;
        if matches!(field.name, Some(Literal::Plain(NAME) | Literal::Huffman(HUFFMAN_NAME))) {
            return field.value?.number()?.try_into().ok();
        }
    }
}

fn take_field<'a>(block: &mut &'a [u8]) -> Option<Field<'a>> {
    // Skips table size updates.
    while matches!(block.first()?, 0x20..0x40) {
        take_integer(block, 5)?;
    }
    let index = match block.first()? {
        0x80.. => return Some(Field { index: take_integer(block, 7)?, name: None, value: None }),
        0x40.. => take_integer(block, 6)?, // a literal that is added to the table
        _ => take_integer(block, 4)?,      // any other literal
    };
    let name = if index == 0 { Some(take_literal(block)?) } else { None };
    Some(Field { index, name, value: Some(take_literal(block)?) })
}

fn take_integer(block: &mut &[u8], prefix_bits: u8) -> Option<usize> {
    let mask = (1 << prefix_bits) - 1;
    let mut number = usize::from(*block.split_off_first()?) & mask;
    if number < mask {
        return Some(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn take_literal<'a>(block: &mut &'a [u8]) -> Option<Literal<'a>> {
    let is_huffman = *block.first()? >= 0x80;
    let length = take_integer(block, 7)?;
    let bytes = block.split_off(..length)?;
    Some(if is_huffman { Literal::Huffman(bytes) } else { Literal::Plain(bytes) })
}

/// Decodes a number of up to three bytes. `0` to `2` have the 5-bit codes 0 to 2, `3` to `9` the 6-bit codes
/// 25 to 31, and the padding is all ones.
fn huffman_number(code: &[u8]) -> Option<u16> {
    let mut padded = [0xff; 4];
    padded[..3].get_mut(..code.len())?.copy_from_slice(code);
    let mut bits = u32::from_be_bytes(padded);
    let mut number = None;
    while bits != u32::MAX {
        let (digit, length) = match (bits >> 27, bits >> 26) {
            (digit @ 0..=2, _) => (digit, 5),
            (_, code @ 25..=31) => (code - 22, 6),
            _ => return None,
        };
        number = Some(number.unwrap_or(0) * 10 + digit);
        bits = !(!bits << length);
    }
    u16::try_from(number?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `:status: 200`, a table size update, a field with an indexed name, and one with a literal name.
    const OTHER_FIELDS: &[u8] = b"\x88\x3f\xe1\x1f\x5f\x04text\x00\x01a\x01b";

    #[test]
    fn status_is_found_in_every_encoding() {
        for (value, expected) in
            [(&b"\x015"[..], 5), (b"\x0212", 12), (b"\x81\x6f", 5), (b"\x82\x08\xbf", 12)]
        {
            for name in [[b"\x40\x0b", NAME].concat(), [b"\x10\x88", HUFFMAN_NAME].concat()] {
                assert_eq!(grpc_status(&[OTHER_FIELDS, &name, value].concat()), Some(expected));
            }
        }
        assert_eq!(grpc_status(OTHER_FIELDS), None);
    }

    #[test]
    fn http_status_is_found_in_every_encoding() {
        for (block, expected) in [
            (OTHER_FIELDS, Some(200)),
            (b"\x20\x8d", Some(404)),
            (b"\x48\x03502", Some(502)),
            (b"\x4e\x82\x6c\x02", Some(502)),
            (b"\x48\x83\x64\x0e\xff", Some(307)),
            (b"\x00\x07:status\x03200", Some(200)),
            (b"\x00\x85\xb8\x84\x8d\x36\xa3\x03200", Some(200)),
            (b"\x00\x01a\x011", None),
        ] {
            assert_eq!(http_status(block), expected, "{block:?}");
        }
    }

    #[test]
    fn damaged_blocks_do_not_panic() {
        let block = [OTHER_FIELDS, b"\x00\x88", HUFFMAN_NAME, b"\x82\x08\xbf"].concat();
        for at in 0..block.len() {
            assert_eq!(grpc_status(&block[..at]), None);
            for byte in 0..=u8::MAX {
                let mut damaged = block.clone();
                damaged[at] = byte;
                grpc_status(&damaged);
                http_status(&damaged);
            }
        }
        let numbers = (0..=u16::MAX).filter_map(|code| huffman_number(&code.to_be_bytes()));
        assert!(numbers.count() >= 100);
    }
}
