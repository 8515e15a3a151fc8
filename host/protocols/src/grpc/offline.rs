//! The gRPC front end without sockets, for fuzz targets and tests. Messages are passed as bytes.

use super::GrpcServer;
use super::connection::{Connection, ConnectionSource};
use super::payload::Payload;
use super::requests;
use super::stream::encode_outgoing;
use crate::by_address::ConnectionTicket;
use prost::{DecodeError, Message};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Waker;

/// A connection without a transport.
pub struct OfflineConnection {
    server: Arc<GrpcServer>,
    connection: Arc<Connection>,
    ticket: ConnectionTicket,
}

impl std::fmt::Debug for OfflineConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OfflineConnection").finish_non_exhaustive()
    }
}

impl Drop for OfflineConnection {
    fn drop(&mut self) {
        self.server.connections.remove(&self.connection, self.ticket);
    }
}

impl OfflineConnection {
    /// Opens a connection from `remote`. Returns `None` if a limit is reached.
    pub fn new(server: Arc<GrpcServer>, remote: SocketAddr) -> Option<Self> {
        let connection = Arc::new(Connection::new(server.clock.now(), remote, ConnectionSource::Sdk));
        server.connections.add(&connection, &server.options).map(|ticket| Self { server, connection, ticket })
    }

    /// Handles a unary request and returns the response.
    ///
    /// # Errors
    /// Fails if `message` is not a valid payload, which the transport would reject.
    pub async fn unary(&self, message: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let request = <Payload as Message>::decode(message)?;
        let (response, _) = requests::handle_unary(&self.server, &self.connection, &request).await;
        // Strip the message prefix.
        Ok(response.into_chunks().flatten().skip(5).collect())
    }

    /// Handles a message from the client's stream.
    ///
    /// # Errors
    /// See [`OfflineConnection::unary`].
    pub async fn stream(&self, message: &[u8]) -> Result<(), DecodeError> {
        let payload = <Payload as Message>::decode(message)?;
        self.server.handle_message(&self.connection, &payload).await;
        Ok(())
    }

    /// Returns the next pending message for the stream.
    pub fn next_outgoing(&self) -> Option<Vec<u8>> {
        let next = self.connection.next(|| self.server.clock.now(), Waker::noop())??;
        // Strip the message prefix.
        Some(encode_outgoing(&self.connection, next).into_chunks().flatten().skip(5).collect())
    }

    /// Returns whether the node has closed the connection.
    pub fn is_closed(&self) -> bool {
        self.connection.close.is_cancelled()
    }
}

/// Decodes a payload and encodes it again.
///
/// # Errors
/// Fails if `message` is not a valid payload.
pub fn reencode(message: &[u8]) -> Result<Vec<u8>, DecodeError> {
    Ok(<Payload as Message>::decode(message)?.encode_to_vec())
}

/// Returns whether two messages hold the same payload, ignoring header order.
///
/// # Errors
/// Fails if either is not a valid payload.
pub fn same_payload(left: &[u8], right: &[u8]) -> Result<bool, DecodeError> {
    Ok(<Payload as Message>::decode(left)? == <Payload as Message>::decode(right)?)
}
