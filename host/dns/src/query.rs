//! Reads a query.
//!
//! simple-dns writes the responses, but its parser does not suit a server: it rejects record types that it
//! does not know, and takes the DNSSEC flag for a part of the EDNS version.

const HEADER_LENGTH: usize = 12;
const MAX_NAME_LENGTH: usize = 255;
const MAX_LABEL_LENGTH: usize = 63;
const OPT: u16 = 41;

pub(crate) struct Header {
    pub(crate) id: u16,
    pub(crate) opcode: u16,
    pub(crate) recursion_desired: bool,
}

pub(crate) struct Query<'a> {
    pub(crate) labels: Vec<&'a [u8]>,
    pub(crate) record_type: u16,
    pub(crate) class: u16,
    pub(crate) edns: Option<Edns>,
}

#[derive(Clone, Copy)]
pub(crate) struct Edns {
    pub(crate) version: u8,
    pub(crate) udp_size: u16,
    /// Whether it has flags or options, such as for DNSSEC or cookies.
    pub(crate) has_extensions: bool,
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(bytes)
    }

    fn u16(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(self.bytes(2)?.try_into().ok()?))
    }

    /// Reads an uncompressed name. A query's name has nothing before it to point to.
    fn name(&mut self) -> Option<Vec<&'a [u8]>> {
        let mut labels = Vec::new();
        let mut total = 1;
        loop {
            let length = usize::from(self.bytes(1)?[0]);
            if length == 0 {
                return Some(labels);
            }
            total += length + 1;
            if length > MAX_LABEL_LENGTH || total > MAX_NAME_LENGTH {
                return None;
            }
            labels.push(self.bytes(length)?);
        }
    }
}

/// Returns `None` for a message that must get no response: a fragment, or itself a response.
pub(crate) fn header(message: &[u8]) -> Option<Header> {
    let mut reader = Reader(message.get(..HEADER_LENGTH)?);
    let id = reader.u16()?;
    let flags = reader.u16()?;
    (flags >> 15 == 0).then_some(Header { id, opcode: flags >> 11, recursion_desired: flags & 0x100 != 0 })
}

/// Returns `None` unless the message has one question and at most an OPT record.
pub(crate) fn parse(message: &[u8]) -> Option<Query<'_>> {
    let mut reader = Reader(message.get(4..)?);
    let [1, 0, 0, additional @ (0 | 1)] = [reader.u16()?, reader.u16()?, reader.u16()?, reader.u16()?] else {
        return None;
    };
    let mut query =
        Query { labels: reader.name()?, record_type: reader.u16()?, class: reader.u16()?, edns: None };
    if additional == 1 {
        if !reader.name()?.is_empty() || reader.u16()? != OPT {
            return None;
        }
        let udp_size = reader.u16()?;
        let version = reader.bytes(2)?[1];
        let flags = reader.u16()?;
        let options = reader.u16()?;
        query.edns = Some(Edns { version, udp_size, has_extensions: flags != 0 || options != 0 });
        reader.bytes(options.into())?;
    }
    Some(query)
}
