//! UDP datagrams for health checks.

use crate::bindings::prober::muster::plugin::dial::DialError;
use std::time::Duration;

/// A UDP socket connected to the target, closed on drop.
pub trait Datagrams {
    /// Sends one datagram.
    ///
    /// # Errors
    /// Fails if the datagram cannot be sent. Success does not mean that it arrived.
    fn send(&mut self, datagram: &[u8]) -> Result<(), DialError>;

    /// Waits for one datagram. Without a `timeout`, waits until the call's deadline.
    ///
    /// # Errors
    /// Returns [`DialError::Refused`] if the target has reported that its port is closed, or
    /// [`DialError::TimedOut`], after which the socket remains usable.
    fn receive(&mut self, timeout: Option<Duration>) -> Result<Vec<u8>, DialError>;
}
