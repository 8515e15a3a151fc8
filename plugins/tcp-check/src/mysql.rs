//! Finishes the handshake of a MySQL or MariaDB server.
//!
//! These servers block a host after `max_connect_errors` unfinished handshakes, and with it every program
//! there. A refused login does not count, so the check offers an unknown user without a password.
//! Source: "Connection Phase" in MySQL's internals documentation.

use muster_sdk::health_check::*;
use std::io;

/// Only here does the check wait for a greeting, which most other servers never send.
pub(crate) const PORT: u16 = 3306;

/// The first byte of a greeting.
const PROTOCOL_VERSION: u8 = 10;
/// The first bytes of the packets that end a login.
const ACCEPTED: u8 = 0x00;
const REFUSED: u8 = 0xff;

/// Greetings and the packets of a login are far shorter.
const MAX_PACKET_BYTES: usize = 1024;
/// Maximum number of server packets after the greeting.
const MAX_ROUNDS: usize = 4;

/// `CLIENT_LONG_PASSWORD`, `CLIENT_PROTOCOL_41`, `CLIENT_SECURE_CONNECTION` and `CLIENT_PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x0008_8201;
/// `utf8mb4_general_ci`
const CHARACTER_SET: u8 = 45;
/// The user, the empty password and the method.
const CREDENTIALS: &[u8] = b"muster-tcp-check\0\0mysql_native_password\0";
const COM_QUIT: u8 = 0x01;

/// Answers a greeting until the server decides on the login. Sends nothing to any other server.
pub(crate) fn finish_handshake(connection: &mut impl Connection) -> io::Result<()> {
    if receive(connection)? != (0, PROTOCOL_VERSION) {
        return Ok(());
    }
    let login = [&CAPABILITIES.to_le_bytes()[..], &[0; 4], &[CHARACTER_SET], &[0; 23], CREDENTIALS].concat();
    send(connection, 1, &login)?;
    for _ in 0..MAX_ROUNDS {
        match receive(connection)? {
            (_, REFUSED) => break,
            // The server has an anonymous account.
            (_, ACCEPTED) => return send(connection, 0, &[COM_QUIT]),
            // It asks for the password by another method.
            (sequence, _) => send(connection, sequence.wrapping_add(1), &[])?,
        }
    }
    Ok(())
}

/// Reads a packet, and returns its sequence number and its first byte.
fn receive(connection: &mut impl Connection) -> io::Result<(u8, u8)> {
    let mut header = [0; 4];
    connection.read_exact(&mut header)?;
    let [low, high, 0, sequence] = header else { return Err(io::ErrorKind::InvalidData.into()) };
    let length = usize::from(u16::from_le_bytes([low, high]));
    if !(1..=MAX_PACKET_BYTES).contains(&length) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut payload = [0; MAX_PACKET_BYTES];
    connection.read_exact(&mut payload[..length])?;
    Ok((sequence, payload[0]))
}

fn send(connection: &mut impl Connection, sequence: u8, payload: &[u8]) -> io::Result<()> {
    let [low, middle, high, ..] = payload.len().to_le_bytes();
    connection.write_all(&[&[low, middle, high, sequence], payload].concat())
}
