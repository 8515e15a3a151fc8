//! Finds `grpc-status` in an HPACK header block (RFC 7541).
//!
//! The field occurs once on a connection and is not in the static table, so it is always a literal. That
//! makes a dynamic table and a general Huffman decoder unnecessary.

const NAME: &[u8] = b"grpc-status";
const HUFFMAN_NAME: &[u8] = &[0x9a, 0xca, 0xc8, 0xb2, 0x12, 0x34, 0xda, 0x8f];

/// A string literal.
#[derive(PartialEq)]
enum Literal<'a> {
    Plain(&'a [u8]),
    Huffman(&'a [u8]),
}

/// Returns the gRPC status code, or `None` if the block has none or is malformed.
pub(crate) fn grpc_status(mut block: &[u8]) -> Option<u8> {
    loop {
        let (prefix_bits, has_value) = match block.first()? {
            0x80.. => (7, false), // an indexed field
            0x40.. => (6, true),  // a literal that is added to the table
            0x20.. => (5, false), // a table size update
            _ => (4, true),       // any other literal
        };
        let name_index = take_integer(&mut block, prefix_bits)?;
        if !has_value {
            continue;
        }
        let name = if name_index == 0 { Some(take_literal(&mut block)?) } else { None };
        let value = take_literal(&mut block)?;
        if matches!(name, Some(Literal::Plain(NAME) | Literal::Huffman(HUFFMAN_NAME))) {
            return match value {
                Literal::Plain(digits) => str::from_utf8(digits).ok()?.parse().ok(),
                Literal::Huffman(code) => huffman_number(code),
            };
        }
    }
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

/// Decodes a number of one or two digits. `0` to `2` have the 5-bit codes 0 to 2, `3` to `9` the 6-bit codes
/// 25 to 31, and the padding is all ones.
fn huffman_number(code: &[u8]) -> Option<u8> {
    let mut bits = match *code {
        [first] => u16::from_be_bytes([first, 0xff]),
        [first, second] => u16::from_be_bytes([first, second]),
        _ => return None,
    };
    let mut number = None;
    while bits != u16::MAX {
        let (digit, length) = match (bits >> 11, bits >> 10) {
            (digit @ 0..=2, _) => (digit, 5),
            (_, code @ 25..=31) => (code - 22, 6),
            _ => return None,
        };
        number = Some(number.unwrap_or(0) * 10 + digit);
        bits = !(!bits << length);
    }
    u8::try_from(number?).ok()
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
    fn damaged_blocks_do_not_panic() {
        let block = [OTHER_FIELDS, b"\x00\x88", HUFFMAN_NAME, b"\x82\x08\xbf"].concat();
        for at in 0..block.len() {
            assert_eq!(grpc_status(&block[..at]), None);
            for byte in 0..=u8::MAX {
                let mut damaged = block.clone();
                damaged[at] = byte;
                grpc_status(&damaged);
            }
        }
        let numbers = (0..=u16::MAX).filter_map(|code| huffman_number(&code.to_be_bytes()));
        assert!(numbers.count() >= 100);
    }
}
