//! The queue between a login and the task that records it.

use muster_core::access::KnownLogin;
use std::net::IpAddr;
use tokio::sync::{Mutex, mpsc};

/// Maximum number of records that wait to be written. A further person is recorded at a later login.
const MAX_UNWRITTEN: usize = 1_024;

/// The records that wait to be written, each with the address of its login.
pub(crate) struct UnwrittenLogins {
    pub(crate) sender: mpsc::Sender<(KnownLogin, IpAddr)>,
    pub(crate) receiver: Mutex<mpsc::Receiver<(KnownLogin, IpAddr)>>,
}

impl UnwrittenLogins {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(MAX_UNWRITTEN);
        Self { sender, receiver: receiver.into() }
    }
}
