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
    /// The node's trouble that broke a step. A later answer, timeout or failure to connect is the target's,
    /// and clears it.
    pub(crate) trouble: Option<OwnTrouble>,
    /// Whether the server has responded to the latest request.
    pub(crate) is_answered: bool,
    /// Whether the guest read its target's details, or read or saved a state.
    pub(crate) is_specific: bool,
    /// When the client certificate expires, in Unix time.
    pub(crate) certificate_expiry: Option<Millis>,
}

impl ProbeNotes {
    /// Notes that it is the server's turn.
    pub(crate) const fn note_request(&mut self) {
        self.is_answered = false;
    }

    /// Notes that the target has responded, so that it is judged by its response.
    pub(crate) fn note_answer(&mut self) {
        self.is_answered = true;
        self.trouble = None;
    }

    /// Notes the result of a read, which is empty if the connection has ended.
    pub(crate) fn note_read(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            self.note_hangup();
        } else {
            self.note_answer();
        }
    }

    /// Notes what a step has shown about the client certificate.
    pub(crate) fn note_identity(&mut self, identity: &ClientIdentity) {
        self.certificate_expiry = identity.not_after();
        if let Some(trouble) = identity.trouble() {
            self.trouble = Some(trouble);
        }
    }

    /// Notes that the server has ended an exchange, as it does with a client that is too slow.
    pub(crate) fn note_hangup(&mut self) {
        self.note_hangup_after(call_clock::delay());
    }

    fn note_hangup_after(&mut self, delay: Duration) {
        if delay >= SERVER_PATIENCE && !self.is_answered {
            let reason = format!("the node is short of CPU, and kept the server waiting for {delay:.1?}");
            self.trouble = Some(OwnTrouble::Shortage(reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_excuses_only_a_request_without_an_answer() {
        let mut notes = ProbeNotes { trouble: Some(OwnTrouble::out_of_sockets()), ..ProbeNotes::default() };
        notes.note_read(b"-LOADING");
        notes.note_hangup_after(SERVER_PATIENCE);
        assert_eq!(notes.trouble, None);
        notes.note_request();
        notes.note_hangup_after(SERVER_PATIENCE);
        assert!(notes.trouble.is_some());
    }
}
