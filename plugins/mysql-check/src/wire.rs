//! MySQL packet framing and a bounds-checked cursor.

use crate::error::MySqlError;
use muster_sdk::health_check::{Connection, DialError};

/// Maximum packet size in bytes. The protocol allows 16 MiB, but a check needs little.
const MAX_PACKET_BYTES: usize = 256 << 10;
/// Read size in bytes, enough for all responses of a typical check.
const READ_CHUNK_BYTES: usize = 1 << 10;

/// A connection with MySQL packet framing.
pub(crate) struct PacketStream<C> {
    connection: C,
    buffer: Vec<u8>,
    /// Number of buffered bytes already consumed.
    consumed: usize,
    /// Sequence id of the next packet.
    sequence: u8,
}

impl<C: Connection> PacketStream<C> {
    pub(crate) const fn new(connection: C) -> Self {
        Self { connection, buffer: Vec::new(), consumed: 0, sequence: 0 }
    }

    /// Returns whether all buffered bytes were consumed.
    pub(crate) const fn is_empty(&self) -> bool {
        self.consumed == self.buffer.len()
    }

    pub(crate) fn into_connection(self) -> C {
        self.connection
    }

    /// Reads the next packet and returns its payload.
    pub(crate) fn receive(&mut self) -> Result<&[u8], MySqlError> {
        let &[low, middle, high, sequence] = self.take(4)? else {
            return Err(MySqlError::Protocol("truncated packet header"));
        };
        let length = usize::from(low) | usize::from(middle) << 8 | usize::from(high) << 16;
        if length > MAX_PACKET_BYTES {
            return Err(MySqlError::Protocol("packet too large"));
        }
        self.sequence = sequence.wrapping_add(1);
        self.take(length)
    }

    /// Reads exactly `length` bytes.
    fn take(&mut self, length: usize) -> Result<&[u8], MySqlError> {
        if self.buffer.len() - self.consumed < length {
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
        }
        while self.buffer.len() - self.consumed < length {
            let mut chunk = [0; READ_CHUNK_BYTES];
            match self.connection.read(&mut chunk)? {
                0 => return Err(DialError::Closed.into()),
                count => self.buffer.extend_from_slice(&chunk[..count]),
            }
        }
        let from = self.consumed;
        self.consumed += length;
        Ok(&self.buffer[from..self.consumed])
    }

    /// Sends a packet in the current exchange.
    pub(crate) fn send(&mut self, payload: &[u8]) -> Result<(), MySqlError> {
        let length = u32::try_from(payload.len()).unwrap_or(u32::MAX).to_le_bytes();
        if payload.len() > MAX_PACKET_BYTES {
            return Err(MySqlError::Protocol("the statement is too long"));
        }
        let mut packet = Vec::with_capacity(payload.len() + 4);
        packet.extend_from_slice(&[length[0], length[1], length[2], self.sequence]);
        packet.extend_from_slice(payload);
        self.sequence = self.sequence.wrapping_add(1);
        Ok(self.connection.write_all(&packet)?)
    }

    /// Sends the first packet of a new exchange.
    pub(crate) fn command(&mut self, payload: &[u8]) -> Result<(), MySqlError> {
        self.sequence = 0;
        self.send(payload)
    }

    /// Upgrades the connection to TLS.
    pub(crate) fn start_tls(&mut self, verify: bool) -> Result<(), MySqlError> {
        if !self.is_empty() {
            return Err(MySqlError::Protocol("unexpected data before the TLS handshake"));
        }
        Ok(self.connection.start_tls(None, verify)?)
    }
}

/// A cursor over a payload. Reads past the end return `None`.
#[derive(Clone, Copy)]
pub(crate) struct PacketCursor<'a>(&'a [u8]);

impl<'a> PacketCursor<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (head, tail) = self.0.split_at_checked(count)?;
        self.0 = tail;
        Some(head)
    }

    pub(crate) fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.take(2).map(|bytes| u16::from_le_bytes([bytes[0], bytes[1]]))
    }

    /// Reads a NUL-terminated string, without the NUL.
    pub(crate) fn until_nul(&mut self) -> Option<&'a [u8]> {
        let length = self.0.iter().position(|&byte| byte == 0)?;
        let head = self.take(length);
        self.0 = &self.0[1..];
        head
    }

    pub(crate) const fn rest(&self) -> &'a [u8] {
        self.0
    }

    /// Reads a length-encoded integer. Returns `None` if it overflows `usize`.
    pub(crate) fn lenenc_int(&mut self) -> Option<usize> {
        let width = match self.byte()? {
            small @ 0..=0xfa => return Some(usize::from(small)),
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            _ => return None,
        };
        let wide = self.take(width)?.iter().rev().fold(0_u64, |sum, &byte| sum << 8 | u64::from(byte));
        usize::try_from(wide).ok()
    }

    /// Reads a length-encoded string, or SQL `NULL`.
    pub(crate) fn lenenc_field(&mut self) -> Option<Option<&'a [u8]>> {
        if self.0.first() == Some(&0xfb) {
            self.byte();
            return Some(None);
        }
        let length = self.lenenc_int()?;
        self.take(length).map(Some)
    }
}

/// Converts text from the server to one printable line of at most `max_chars` characters.
pub(crate) fn sanitize(bytes: &[u8], max_chars: usize) -> String {
    let text = String::from_utf8_lossy(bytes);
    if text.len() <= max_chars && !text.bytes().any(|byte| byte.is_ascii_control()) && text.is_ascii() {
        return text.into_owned();
    }
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(max_chars).collect()
}
