//! Exchanges one DNS message over UDP or TCP. Source: RFC 1035, section 4.2.

use muster_sdk::health_check::*;
use simple_dns::{PacketFlag, header_buffer};

/// A datagram can be lost, so the query is sent up to this often within the check's timeout.
const ATTEMPTS: u32 = 3;

/// Queries over UDP, and again over TCP if the response is truncated.
pub(crate) fn over_udp(net: &impl Net, query: &[u8]) -> Result<Vec<u8>, DialError> {
    let mut socket = net.udp()?;
    // One share of the time remains for TCP.
    let timeout = net.remaining() / (ATTEMPTS + 1);
    for attempt in 1..=ATTEMPTS {
        socket.send(query)?;
        match socket.receive((attempt < ATTEMPTS).then_some(timeout)) {
            Ok(response) if !is_response_to(query, &response) && attempt < ATTEMPTS => {}
            Ok(response) if header_buffer::has_flags(&response, PacketFlag::TRUNCATION).unwrap_or(false) => {
                return over_tcp(net, query);
            }
            Err(DialError::TimedOut) => {}
            result => return result,
        }
    }
    Err(DialError::TimedOut)
}

/// Queries over TCP, where each message is preceded by its length.
pub(crate) fn over_tcp(net: &impl Net, query: &[u8]) -> Result<Vec<u8>, DialError> {
    let mut connection = net.connect(None)?;
    let [.., high, low] = query.len().to_be_bytes();
    connection.write_all(&[&[high, low], query].concat())?;
    let mut length = [0; 2];
    connection.read_exact(&mut length)?;
    let mut response = vec![0; u16::from_be_bytes(length).into()];
    connection.read_exact(&mut response)?;
    Ok(response)
}

/// Returns whether `message` is a response with the ID of `query`.
pub(crate) fn is_response_to(query: &[u8], message: &[u8]) -> bool {
    message.get(..2) == query.get(..2)
        && header_buffer::has_flags(message, PacketFlag::RESPONSE).unwrap_or(false)
}
