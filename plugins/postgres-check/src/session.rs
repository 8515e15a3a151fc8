//! Logs in and runs a query. `postgres-protocol` encodes the messages and computes the password proofs.

use crate::error::Error;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use muster_sdk::health_check::*;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{DataRowBody, ErrorResponseBody, Header, Message};
use postgres_protocol::message::frontend;
use std::io;

/// The `Terminate` message. Without it, the server logs a lost connection.
pub(crate) const TERMINATE: &[u8] = b"X\0\0\0\x04";

/// Limits of what the server may send, so that it cannot exhaust the plugin's memory or traffic.
const MAX_MESSAGE_BYTES: i32 = 16 << 10;
const MAX_SESSION_BYTES: usize = 64 << 10;

const MALFORMED: Error = Error::Protocol("the response is not the PostgreSQL protocol");

/// The columns of a row, with `None` for `NULL`.
type Row = Vec<Option<Vec<u8>>>;

/// The login parameters. Does not implement `Debug` because it holds the password.
pub(crate) struct Login<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    pub(crate) database: &'a str,
    pub(crate) tls: Option<Tls>,
}

/// A connection to a server.
pub(crate) struct Session<C> {
    connection: C,
    buffer: BytesMut,
    received_bytes: usize,
    is_in_transaction: bool,
}

impl<C: Connection> Session<C> {
    /// Wraps a connection that is ready for a query.
    pub(crate) fn new(connection: C) -> Self {
        Self { connection, buffer: BytesMut::new(), received_bytes: 0, is_in_transaction: false }
    }

    /// Returns whether the last query left a transaction open, which would hold its locks between checks.
    pub(crate) const fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    pub(crate) fn into_connection(self) -> C {
        self.connection
    }

    /// Connects and logs in.
    pub(crate) fn open(net: &impl Net<Connection = C>, login: &Login<'_>) -> Result<Self, Error> {
        let mut session = Self::new(net.connect(None)?);
        if let Some(tls) = &login.tls {
            session.start_tls(tls)?;
        }
        let parameters = [("user", login.user), ("database", login.database), ("application_name", "muster")];
        session.send(|out| frontend::startup_message(parameters, out))?;
        session.authenticate(login)?;
        session.wait_until_ready()?;
        Ok(session)
    }

    /// Skips the messages that follow a login or a failed query.
    fn wait_until_ready(&mut self) -> Result<(), Error> {
        while !matches!(self.receive()?, Message::ReadyForQuery(_)) {}
        Ok(())
    }

    /// Runs a query and returns its first row as text, which is empty for `NULL`.
    pub(crate) fn query_row(&mut self, sql: &str) -> Result<Vec<String>, Error> {
        let columns = self.first_row(sql)?.into_iter().flatten();
        Ok(columns.map(|column| String::from_utf8_lossy(&column.unwrap_or_default()).into_owned()).collect())
    }

    /// Like [`Self::query_row`], but returns `None` if the server lacks or denies something that
    /// the query uses.
    pub(crate) fn query_row_if_allowed(&mut self, sql: &str) -> Result<Option<Vec<String>>, Error> {
        match self.query_row(sql) {
            Err(error) if error.is_query_refused() => self.wait_until_ready().map(|()| None),
            result => result.map(Some),
        }
    }

    /// Runs a query and returns its first row, if it has one.
    pub(crate) fn first_row(&mut self, sql: &str) -> Result<Option<Row>, Error> {
        self.send(|out| frontend::query(sql, out))?;
        let mut row = None;
        loop {
            match self.receive()? {
                Message::DataRow(body) if row.is_none() => row = Some(columns(&body).map_err(|_| MALFORMED)?),
                Message::ReadyForQuery(body) => {
                    self.is_in_transaction = body.status() != b'I';
                    return Ok(row);
                }
                _ => {}
            }
        }
    }

    fn start_tls(&mut self, tls: &Tls) -> Result<(), Error> {
        self.send(|out| {
            frontend::ssl_request(out);
            Ok(())
        })?;
        let mut answer = [0];
        self.connection.read_exact(&mut answer).map_err(DialError::from)?;
        match &answer {
            b"S" => Ok(self.connection.secure(tls).map_err(Error::Settings)?.map(drop)?),
            b"N" => Err(Error::Login { code: "postgres.no-tls", message: "the server does not offer TLS" }),
            _ => Err(MALFORMED),
        }
    }

    fn authenticate(&mut self, login: &Login<'_>) -> Result<(), Error> {
        let password = login.password.as_bytes();
        match self.receive()? {
            Message::AuthenticationOk => return Ok(()),
            Message::AuthenticationSasl(_) => self.scram(password)?,
            Message::AuthenticationMd5Password(body) => {
                let hash = md5_hash(login.user.as_bytes(), password, body.salt());
                self.send(|out| frontend::password_message(hash.as_bytes(), out))?;
            }
            Message::AuthenticationCleartextPassword if login.tls.is_some() => {
                self.send(|out| frontend::password_message(password, out))?;
            }
            Message::AuthenticationCleartextPassword => {
                let message = "the server asks for the password in plain text; set tls = true";
                return Err(Error::Login { code: "postgres.tls-needed", message });
            }
            Message::AuthenticationGss | Message::AuthenticationSspi => {
                let message = "the server requires GSSAPI or SSPI; allow scram-sha-256 in pg_hba.conf";
                return Err(Error::Login { code: "postgres.unknown-auth", message });
            }
            _ => return Err(MALFORMED),
        }
        if matches!(self.receive()?, Message::AuthenticationOk) { Ok(()) } else { Err(MALFORMED) }
    }

    fn scram(&mut self, password: &[u8]) -> Result<(), Error> {
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        self.send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))?;
        let Message::AuthenticationSaslContinue(challenge) = self.receive()? else { return Err(MALFORMED) };
        scram.update(challenge.data()).map_err(|_| Error::Protocol("the SCRAM challenge is not valid"))?;
        self.send(|out| frontend::sasl_response(scram.message(), out))?;
        let Message::AuthenticationSaslFinal(proof) = self.receive()? else { return Err(MALFORMED) };
        scram.finish(proof.data()).map_err(|_| Error::Protocol("the server's SCRAM proof is wrong"))
    }

    fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), Error> {
        let mut message = BytesMut::new();
        // Only a zero byte in a text cannot be encoded, and `validate` has checked the other settings.
        encode(&mut message)
            .map_err(|_| Error::Settings(Problem::new("password", "must not contain a zero byte")))?;
        Ok(self.connection.write_all(&message).map_err(DialError::from)?)
    }

    /// Returns the next message. Skips notices, and turns an error message into an error.
    fn receive(&mut self) -> Result<Message, Error> {
        loop {
            // `Message::parse` would allocate whatever length the server claims.
            let header = Header::parse(&self.buffer).map_err(|_| MALFORMED)?;
            if header.is_some_and(|header| header.len() > MAX_MESSAGE_BYTES) {
                return Err(MALFORMED);
            }
            match Message::parse(&mut self.buffer).map_err(|_| MALFORMED)? {
                Some(Message::ErrorResponse(body)) => return Err(server_error(&body).unwrap_or(MALFORMED)),
                Some(Message::NoticeResponse(_)) => {}
                Some(message) => return Ok(message),
                None => self.fill_buffer()?,
            }
        }
    }

    fn fill_buffer(&mut self) -> Result<(), Error> {
        let mut chunk = [0; 1024];
        let length = self.connection.read(&mut chunk).map_err(DialError::from)?;
        self.buffer.extend_from_slice(&chunk[..length]);
        self.received_bytes += length;
        match length {
            0 => Err(DialError::Closed.into()),
            _ if self.received_bytes > MAX_SESSION_BYTES => Err(Error::Protocol("the response is too long")),
            _ => Ok(()),
        }
    }
}

fn columns(row: &DataRowBody) -> io::Result<Row> {
    let bytes = |range: std::ops::Range<usize>| row.buffer().get(range).unwrap_or_default().to_vec();
    row.ranges().map(|range| Ok(range.map(bytes))).collect()
}

fn server_error(body: &ErrorResponseBody) -> Option<Error> {
    let field = |kind| {
        let field = body.fields().find(|field| Ok(field.type_() == kind)).ok()??;
        Some(String::from_utf8_lossy(field.value_bytes()).into_owned())
    };
    Some(Error::Server { sqlstate: field(b'C')?, message: field(b'M')? })
}
