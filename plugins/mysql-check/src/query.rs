//! Command phase: statements and result sets.

use crate::error::MySqlError;
use crate::wire::{PacketCursor, PacketStream, sanitize};
use muster_sdk::health_check::Connection;

/// Maximum number of rows to keep; the rest are read and discarded.
const MAX_ROWS: usize = 16;
/// Maximum number of fields per row, which is MySQL's own limit.
const MAX_FIELDS: usize = 4096;
/// Maximum bytes of a result to read. By then the statement is known to succeed.
const MAX_RESULT_BYTES: usize = 256 << 10;

/// The first rows of a result; empty if the statement returns no result set.
pub(crate) type Rows = Vec<Vec<Option<Vec<u8>>>>;

/// The start of a result set.
#[derive(Default)]
pub(crate) struct Table {
    /// Names of the columns.
    pub(crate) columns: Vec<String>,
    pub(crate) rows: Rows,
}

const COM_QUIT: u8 = 0x01;
const COM_QUERY: u8 = 0x03;
/// A complete `COM_QUIT` packet.
pub(crate) const QUIT_PACKET: &[u8] = &[1, 0, 0, 0, COM_QUIT];

/// Status flags for an open transaction and for pending results. Source: "SERVER_STATUS_flags_enum" in
/// MySQL's internals documentation.
const UNFINISHED_FLAGS: u16 = 0x0001 | 0x0008;

/// An authenticated connection.
pub(crate) struct Session<C> {
    wire: PacketStream<C>,
    /// The last statement left no open transaction or pending result.
    is_finished: bool,
}

impl<C: Connection> Session<C> {
    pub(crate) const fn from_wire(wire: PacketStream<C>) -> Self {
        Self { wire, is_finished: false }
    }

    /// Wraps a connection that is already authenticated.
    pub(crate) const fn new(connection: C) -> Self {
        Self::from_wire(PacketStream::new(connection))
    }

    /// Returns whether the next check can reuse the connection.
    pub(crate) fn is_reusable(&self) -> bool {
        self.is_finished && self.wire.is_empty()
    }

    pub(crate) fn into_connection(self) -> C {
        self.wire.into_connection()
    }

    /// Runs a statement that changes nothing. Returns `None` if the server refuses it, which leaves the
    /// connection as it was.
    pub(crate) fn query_if_allowed(&mut self, statement: &str) -> Result<Option<Table>, MySqlError> {
        self.try_query(statement).map(Result::ok)
    }

    /// Like [`Self::query_if_allowed`], but returns the error code of a refusal.
    pub(crate) fn try_query(&mut self, statement: &str) -> Result<Result<Table, u16>, MySqlError> {
        let was_finished = self.is_finished;
        match self.query(statement) {
            Err(MySqlError::Server { code, .. }) => {
                self.is_finished = was_finished;
                Ok(Err(code))
            }
            result => result.map(Ok),
        }
    }

    /// Runs a statement.
    pub(crate) fn query(&mut self, statement: &str) -> Result<Table, MySqlError> {
        self.is_finished = false;
        self.wire.command(&[&[COM_QUERY], statement.as_bytes()].concat())?;
        let head = self.wire.receive()?;
        match head.first() {
            Some(0x00) => {
                self.is_finished = is_finished(ok_status(head));
                Ok(Table::default())
            }
            Some(0xff) => Err(parse_error(head)),
            Some(0xfb) => Err(MySqlError::Protocol("the server requested a local file")),
            _ => {
                let columns = PacketCursor::new(head)
                    .lenenc_int()
                    .ok_or(MySqlError::Protocol("missing column count"))?;
                Ok(Table { columns: self.read_columns(columns)?, rows: self.read_rows()? })
            }
        }
    }

    /// Reads the column definitions and their EOF packet, and returns the names.
    fn read_columns(&mut self, count: usize) -> Result<Vec<String>, MySqlError> {
        if count > MAX_FIELDS {
            return Err(MySqlError::Protocol("too many columns"));
        }
        let mut names = Vec::new();
        for _ in 0..count {
            names.push(column_name(self.wire.receive()?).unwrap_or_default());
        }
        if is_eof(self.wire.receive()?) {
            Ok(names)
        } else {
            Err(MySqlError::Protocol("missing EOF packet after the columns"))
        }
    }

    fn read_rows(&mut self) -> Result<Rows, MySqlError> {
        let mut rows = Rows::new();
        let mut received = 0;
        while received < MAX_RESULT_BYTES {
            let packet = self.wire.receive()?;
            if is_eof(packet) {
                self.is_finished =
                    is_finished(packet.get(3..5).and_then(|status| PacketCursor::new(status).u16()));
                break;
            }
            if packet.first() == Some(&0xff) {
                return Err(parse_error(packet));
            }
            received += packet.len();
            if rows.len() < MAX_ROWS {
                rows.push(parse_row(packet).ok_or(MySqlError::Protocol("truncated row"))?);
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
fn ok_status(packet: &[u8]) -> Option<u16> {
    let mut cursor = PacketCursor::new(packet.get(1..)?);
    cursor.lenenc_int()?; // affected rows
    cursor.lenenc_int()?; // last insert id
    cursor.u16()
}

fn is_finished(status: Option<u16>) -> bool {
    status.is_some_and(|flags| flags & UNFINISHED_FLAGS == 0)
}

/// Source: "Protocol::ColumnDefinition41" in MySQL's internals documentation.
fn column_name(packet: &[u8]) -> Option<String> {
    let mut cursor = PacketCursor::new(packet);
    for _ in ["catalog", "schema", "table", "original table"] {
        cursor.lenenc_field()?;
    }
    Some(sanitize(cursor.lenenc_field()??, 64))
}

fn parse_row(packet: &[u8]) -> Option<Vec<Option<Vec<u8>>>> {
    let mut cursor = PacketCursor::new(packet);
    let mut fields = Vec::new();
    while !cursor.rest().is_empty() && fields.len() < MAX_FIELDS {
        fields.push(cursor.lenenc_field()?.map(<[u8]>::to_vec));
    }
    Some(fields)
}

/// Returns whether this is an EOF packet. A row that starts with 0xfe is longer.
fn is_eof(packet: &[u8]) -> bool {
    packet.first() == Some(&0xfe) && packet.len() < 9
}

/// Parses an ERR packet. It has no SQL state before the login.
pub(crate) fn parse_error(packet: &[u8]) -> MySqlError {
    let mut cursor = PacketCursor::new(packet);
    let code = cursor.take(1).and_then(|_| cursor.u16());
    let Some(code) = code else { return MySqlError::Protocol("error packet without a code") };
    if cursor.rest().first() == Some(&b'#') {
        cursor.take(6);
    }
    MySqlError::Server { code, message: sanitize(cursor.rest(), 160) }
}
