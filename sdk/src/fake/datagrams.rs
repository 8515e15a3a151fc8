//! A UDP socket with a scripted peer.

use crate::net::DialError;
use crate::udp::Datagrams;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

/// Computes the result of a receive from the latest datagram sent.
pub(super) type DatagramReply = Box<dyn FnOnce(&[u8]) -> Result<Vec<u8>, DialError>>;

/// The datagrams of all sockets of a network.
#[derive(Default)]
pub(super) struct DatagramScript {
    pub(super) replies: VecDeque<DatagramReply>,
    pub(super) sent: Vec<Vec<u8>>,
}

impl fmt::Debug for DatagramScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatagramScript").field("replies", &self.replies.len()).finish_non_exhaustive()
    }
}

pub(super) struct FakeDatagrams<'a> {
    pub(super) script: &'a RefCell<DatagramScript>,
    pub(super) remaining: &'a Cell<Duration>,
}

impl Datagrams for FakeDatagrams<'_> {
    fn send(&mut self, datagram: &[u8]) -> Result<(), DialError> {
        self.script.borrow_mut().sent.push(datagram.to_vec());
        Ok(())
    }

    fn receive(&mut self, timeout: Option<Duration>) -> Result<Vec<u8>, DialError> {
        let mut script = self.script.borrow_mut();
        let result = match script.replies.pop_front() {
            Some(reply) => reply(script.sent.last().map_or(&[], Vec::as_slice)),
            None => Err(DialError::TimedOut),
        };
        if result == Err(DialError::TimedOut) {
            self.remaining.set(self.remaining.get().saturating_sub(timeout.unwrap_or(Duration::MAX)));
        }
        result
    }
}
