//! Sends commands and reads their replies. `redis-protocol` encodes and decodes RESP2.

use crate::error::Error;
use muster_sdk::health_check::*;
use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::encode::encode;
use redis_protocol::resp2::types::{OwnedFrame, Resp2Frame};

/// Limit of one reply, so that a server cannot exhaust the plugin's memory or traffic.
const MAX_REPLY_BYTES: usize = 64 << 10;

/// The text of a reply, or of an error reply.
pub(crate) type Reply = Result<String, String>;

/// A connection to a server.
pub(crate) struct Client<C> {
    connection: C,
    buffer: Vec<u8>,
}

impl<C: Connection> Client<C> {
    pub(crate) const fn new(connection: C) -> Self {
        Self { connection, buffer: Vec::new() }
    }

    pub(crate) fn into_connection(self) -> C {
        self.connection
    }

    /// Sends the commands in one write.
    pub(crate) fn send(&mut self, commands: &[&[&str]]) -> Result<(), Error> {
        let mut request = Vec::new();
        for command in commands {
            let frame =
                OwnedFrame::Array(command.iter().map(|&word| OwnedFrame::BulkString(word.into())).collect());
            let start = request.len();
            request.resize(start + frame.encode_len(false), 0);
            encode(&mut request[start..], &frame, false).map_err(|_| Error::Protocol)?;
        }
        self.connection.write_all(&request).map_err(|error| Error::Dial(error.into()))
    }

    /// Sends one command and returns its reply.
    pub(crate) fn call(&mut self, command: &[&str]) -> Result<Reply, Error> {
        self.send(&[command])?;
        self.receive()
    }

    /// Returns the value of a configuration parameter, unless the server refuses to tell.
    pub(crate) fn config(&mut self, name: &str) -> Result<Option<String>, Error> {
        const PAIR: &[u8] = b"*2\r\n";
        const EMPTY: &[u8] = b"*0\r\n";
        self.send(&[&["CONFIG", "GET", name]])?;
        while self.buffer.len() < PAIR.len() {
            self.fill_buffer()?;
        }
        let texts = match &self.buffer[..PAIR.len()] {
            PAIR => 2,
            EMPTY => 0,
            _ => return self.receive().map(|_| None),
        };
        self.buffer.drain(..PAIR.len());
        (0..texts).try_fold(None, |_, _| self.receive().map(Result::ok))
    }

    /// Returns the next reply.
    pub(crate) fn receive(&mut self) -> Result<Reply, Error> {
        loop {
            // Only texts are expected. Nested arrays could overflow the decoder's stack.
            if self.buffer.first().is_some_and(|kind| !b"+-$".contains(kind)) {
                return Err(Error::Protocol);
            }
            if let Some((frame, length)) = decode(&self.buffer).map_err(|_| Error::Protocol)? {
                self.buffer.drain(..length);
                return match frame {
                    OwnedFrame::SimpleString(text) | OwnedFrame::BulkString(text) => {
                        Ok(Ok(String::from_utf8_lossy(&text).into_owned()))
                    }
                    OwnedFrame::Error(text) => Ok(Err(text)),
                    _ => Err(Error::Protocol),
                };
            }
            self.fill_buffer()?;
        }
    }

    fn fill_buffer(&mut self) -> Result<(), Error> {
        if self.buffer.len() > MAX_REPLY_BYTES {
            return Err(Error::Protocol);
        }
        let mut chunk = [0; 4096];
        match self.connection.read(&mut chunk).map_err(|error| Error::Dial(error.into()))? {
            0 => return Err(Error::Dial(DialError::Closed)),
            length => self.buffer.extend_from_slice(&chunk[..length]),
        }
        Ok(())
    }
}
