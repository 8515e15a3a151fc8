//! Command phase: statements and result sets.

use crate::trouble::Trouble;
use crate::wire::{Cursor, Wire, line};
use muster_sdk::health_check::Connection;

/// Maximum number of rows to keep; the rest are read and discarded.
const MAX_ROWS: usize = 16;
/// Maximum number of fields to keep per row.
const MAX_FIELDS: usize = 4;
/// Maximum bytes of a result to read. By then the statement is known to succeed.
const MAX_ANSWER: usize = 256 << 10;

/// The first rows of a result; empty if the statement returns no result set.
pub(crate) type Rows = Vec<Vec<Option<Vec<u8>>>>;

const COM_QUIT: u8 = 0x01;
const COM_QUERY: u8 = 0x03;
/// A complete `COM_QUIT` packet.
pub(crate) const GOODBYE: &[u8] = &[1, 0, 0, 0, COM_QUIT];

/// Status flags for an open transaction and for pending results. Source: "SERVER_STATUS_flags_enum" in
/// MySQL's internals documentation.
const UNFINISHED: u16 = 0x0001 | 0x0008;

/// An authenticated connection.
pub(crate) struct Session<C> {
    wire: Wire<C>,
    /// The last statement left no open transaction or pending result.
    is_finished: bool,
}

impl<C: Connection> Session<C> {
    pub(crate) const fn over(wire: Wire<C>) -> Self {
        Self { wire, is_finished: false }
    }

    /// Wraps a connection that is already authenticated.
    pub(crate) const fn new(connection: C) -> Self {
        Self::over(Wire::new(connection))
    }

    /// Returns whether the next check can reuse the connection.
    pub(crate) fn is_clean(&self) -> bool {
        self.is_finished && self.wire.is_empty()
    }

    pub(crate) fn into_connection(self) -> C {
        self.wire.into_connection()
    }

    /// Runs a statement.
    pub(crate) fn query(&mut self, statement: &str) -> Result<Rows, Trouble> {
        self.is_finished = false;
        self.wire.command(&[&[COM_QUERY], statement.as_bytes()].concat())?;
        let head = self.wire.receive()?;
        match head.first() {
            Some(0x00) => {
                self.is_finished = is_finished(status_of_ok(head));
                Ok(Rows::new())
            }
            Some(0xff) => Err(error_of(head)),
            Some(0xfb) => Err(Trouble::Protocol("the server requested a local file")),
            _ => {
                let columns = Cursor::new(head).number().ok_or(Trouble::Protocol("missing column count"))?;
                self.columns(columns)?;
                self.rows()
            }
        }
    }

    /// Skips the column definitions and their EOF packet.
    fn columns(&mut self, count: usize) -> Result<(), Trouble> {
        if count > 4096 {
            return Err(Trouble::Protocol("too many columns")); // MySQL's own limit
        }
        for _ in 0..count {
            self.wire.receive()?;
        }
        if is_end(self.wire.receive()?) { Ok(()) } else { Err(Trouble::Protocol("missing EOF packet after the columns")) }
    }

    fn rows(&mut self) -> Result<Rows, Trouble> {
        let mut rows = Rows::new();
        let mut heard = 0;
        while heard < MAX_ANSWER {
            let packet = self.wire.receive()?;
            if is_end(packet) {
                self.is_finished = is_finished(packet.get(3..5).and_then(|status| Cursor::new(status).u16()));
                break;
            }
            if packet.first() == Some(&0xff) {
                return Err(error_of(packet));
            }
            heard += packet.len();
            if rows.len() < MAX_ROWS {
                rows.push(row(packet).ok_or(Trouble::Protocol("truncated row"))?);
            }
        }
        Ok(rows)
    }

    /// Sends `COM_QUIT`, so that the server does not count the connection as aborted. There is no response.
    pub(crate) fn quit(&mut self) {
        let _ = self.wire.command(&[COM_QUIT]); // best effort: the check is over
    }
}

/// Returns the status flags of an OK packet.
fn status_of_ok(packet: &[u8]) -> Option<u16> {
    let mut cursor = Cursor::new(packet.get(1..)?);
    cursor.number()?; // affected rows
    cursor.number()?; // last insert id
    cursor.u16()
}

fn is_finished(status: Option<u16>) -> bool {
    status.is_some_and(|flags| flags & UNFINISHED == 0)
}

fn row(packet: &[u8]) -> Option<Vec<Option<Vec<u8>>>> {
    let mut cursor = Cursor::new(packet);
    let mut fields = Vec::new();
    while !cursor.rest().is_empty() && fields.len() < MAX_FIELDS {
        fields.push(cursor.field()?.map(<[u8]>::to_vec));
    }
    Some(fields)
}

/// Returns whether this is an EOF packet. A row that starts with 0xfe is longer.
fn is_end(packet: &[u8]) -> bool {
    packet.first() == Some(&0xfe) && packet.len() < 9
}

/// Parses an ERR packet. It has no SQL state before the login.
pub(crate) fn error_of(packet: &[u8]) -> Trouble {
    let mut cursor = Cursor::new(packet);
    let code = cursor.take(1).and_then(|_| cursor.u16());
    let Some(code) = code else { return Trouble::Protocol("error packet without a code") };
    if cursor.rest().first() == Some(&b'#') {
        cursor.take(6);
    }
    Trouble::Server { code, message: line(cursor.rest(), 160) }
}
