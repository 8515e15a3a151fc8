//! The host's own observations during a probe, which qualify the guest's verdict.

use crate::call_clock;
use crate::net::tls::identity::ClientIdentity;
use crate::own_trouble::OwnTrouble;
use muster_core::Millis;
use std::time::Duration;

/// Delay after which a server may have given up on its client. Source: MySQL's least `connect_timeout`.
const SERVER_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct ProbeNotes {
    /// The node's trouble that broke a step. A later timeout or failure to connect is the target's, and
    /// clears it.
    pub(crate) trouble: Option<OwnTrouble>,
    /// Whether the guest read its target's details, or read or saved a state.
    pub(crate) is_specific: bool,
    /// When the client certificate expires, in Unix time.
    pub(crate) certificate_expiry: Option<Millis>,
}

impl ProbeNotes {
    /// Notes what a step has shown about the client certificate.
    pub(crate) fn note_identity(&mut self, identity: &ClientIdentity) {
        self.certificate_expiry = identity.not_after();
        if let Some(trouble) = identity.trouble() {
            self.trouble = Some(trouble);
        }
    }

    /// Notes that the server has ended an exchange, as it does with a client that is too slow.
    pub(crate) fn note_hangup(&mut self) {
        let delay = call_clock::delay();
        if delay >= SERVER_PATIENCE {
            let reason = format!("the node is short of CPU, and kept the server waiting for {delay:.1?}");
            self.trouble = Some(OwnTrouble::Shortage(reason));
        }
    }
}
