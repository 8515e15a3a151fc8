//! Sends commands and reads their replies. `redis-protocol` encodes and decodes RESP2.

use muster_sdk::health_check::*;
use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::encode::encode;
use redis_protocol::resp2::types::{OwnedFrame, Resp2Frame};

/// Limit of one reply, so that a server cannot exhaust the plugin's memory or traffic.
const MAX_REPLY_BYTES: usize = 64 << 10;

/// The reason why a pipeline has no result.
pub(crate) enum Error {
    /// The connection broke.
    Dial(DialError),
    /// The server replied with an error.
    Server(String),
    /// The server violated the protocol.
    Protocol,
}

/// Sends the commands in one write. Returns the text of the last reply, or the first error.
pub(crate) fn pipeline(connection: &mut impl Connection, commands: &[&[&str]]) -> Result<String, Error> {
    let mut request = Vec::new();
    for command in commands {
        let frame =
            OwnedFrame::Array(command.iter().map(|&word| OwnedFrame::BulkString(word.into())).collect());
        let start = request.len();
        request.resize(start + frame.encode_len(false), 0);
        encode(&mut request[start..], &frame, false).map_err(|_| Error::Protocol)?;
    }
    connection.write_all(&request).map_err(|error| Error::Dial(error.into()))?;
    let mut buffer = Vec::new();
    commands.iter().try_fold(String::new(), |_, _| read_reply(connection, &mut buffer))
}

fn read_reply(connection: &mut impl Connection, buffer: &mut Vec<u8>) -> Result<String, Error> {
    loop {
        // Only texts are expected. Nested arrays could overflow the decoder's stack.
        if buffer.len() > MAX_REPLY_BYTES || buffer.first().is_some_and(|kind| !b"+-$".contains(kind)) {
            return Err(Error::Protocol);
        }
        if let Some((frame, length)) = decode(buffer).map_err(|_| Error::Protocol)? {
            buffer.drain(..length);
            return match frame {
                OwnedFrame::SimpleString(text) | OwnedFrame::BulkString(text) => {
                    Ok(String::from_utf8_lossy(&text).into_owned())
                }
                OwnedFrame::Error(text) => Err(Error::Server(text)),
                _ => Err(Error::Protocol),
            };
        }
        let mut chunk = [0; 1024];
        match connection.read(&mut chunk).map_err(|error| Error::Dial(error.into()))? {
            0 => return Err(Error::Dial(DialError::Closed)),
            length => buffer.extend_from_slice(&chunk[..length]),
        }
    }
}
