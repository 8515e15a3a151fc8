//! A connection to a scripted peer.

use crate::health_check::Problem;
use crate::net::{Connection, DialError};
use crate::tls::{Certificate, Tls};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::rc::Rc;
use std::time::Duration;

/// The steps that the peer of a [`FakeConnection`] performs, in order.
#[derive(Default)]
pub struct Script {
    steps: VecDeque<ScriptStep>,
}

enum ScriptStep {
    Send(Vec<u8>),
    Expect(Vec<u8>),
    Respond(Responder),
    Tls(Result<(AlpnChoice, Option<Certificate>), String>),
    Wait(Duration),
    Fail(DialError),
    Close,
}

/// The ALPN protocol that the peer selects.
enum AlpnChoice {
    /// The client's first preference.
    First,
    /// None: the peer does not support ALPN.
    Never,
}

/// Computes a response from the bytes written since the last read.
type Responder = Box<dyn FnOnce(&[u8]) -> Vec<u8>>;

impl Script {
    /// Creates an empty script. After its last step, the peer closes the connection.
    pub fn new() -> Self {
        Self::default()
    }

    fn push_step(mut self, step: ScriptStep) -> Self {
        self.steps.push_back(step);
        self
    }

    /// Sends `bytes` to the plugin.
    #[must_use]
    pub fn send(self, bytes: impl Into<Vec<u8>>) -> Self {
        self.push_step(ScriptStep::Send(bytes.into()))
    }

    /// Expects the plugin to have written `bytes` next. Otherwise its read fails with [`DialError::Other`].
    #[must_use]
    pub fn expect(self, bytes: impl Into<Vec<u8>>) -> Self {
        self.push_step(ScriptStep::Expect(bytes.into()))
    }

    /// Calls `answer` with the bytes written since the last read, and sends the result to the plugin.
    #[must_use]
    pub fn answer(self, answer: impl FnOnce(&[u8]) -> Vec<u8> + 'static) -> Self {
        self.push_step(ScriptStep::Respond(Box::new(answer)))
    }

    /// Expects a TLS handshake and accepts it, selecting the first ALPN protocol offered.
    #[must_use]
    pub fn tls(self) -> Self {
        self.push_step(ScriptStep::Tls(Ok((AlpnChoice::First, None))))
    }

    /// Like [`tls`](Self::tls), and presents `certificate`.
    #[must_use]
    pub fn tls_with(self, certificate: Certificate) -> Self {
        self.push_step(ScriptStep::Tls(Ok((AlpnChoice::First, Some(certificate)))))
    }

    /// Expects a TLS handshake and accepts it without selecting an ALPN protocol.
    #[must_use]
    pub fn tls_without_protocol(self) -> Self {
        self.push_step(ScriptStep::Tls(Ok((AlpnChoice::Never, None))))
    }

    /// Expects a TLS handshake and fails it with `reason`.
    #[must_use]
    pub fn tls_fails(self, reason: &str) -> Self {
        self.push_step(ScriptStep::Tls(Err(reason.to_owned())))
    }

    /// Advances the fake clock by `time`. If that reaches the call's deadline, the read times out.
    #[must_use]
    pub fn wait(self, time: Duration) -> Self {
        self.push_step(ScriptStep::Wait(time))
    }

    /// Fails the next read with `error`.
    #[must_use]
    pub fn fail(self, error: DialError) -> Self {
        self.push_step(ScriptStep::Fail(error))
    }

    /// Closes the connection, so that reads return end of stream.
    #[must_use]
    pub fn close(self) -> Self {
        self.push_step(ScriptStep::Close)
    }
}

impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Script").field("steps", &self.steps.len()).finish()
    }
}

/// Observations that outlive the connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionRecord {
    pub(super) written: Vec<u8>,
    pub(super) tls: bool,
    /// The options passed to `secure`.
    pub(super) tls_options: Option<Tls>,
    /// Number of script steps left when the connection was dropped.
    pub(super) unplayed_steps: usize,
}

/// The plugin's end of a scripted connection.
pub struct FakeConnection {
    steps: VecDeque<ScriptStep>,
    /// Written bytes that no script step has consumed yet.
    unmatched: Vec<u8>,
    pub(super) record: Rc<RefCell<ConnectionRecord>>,
    remaining: Rc<Cell<Duration>>,
    certificate: Option<Certificate>,
}

impl FakeConnection {
    pub(super) fn new(
        script: Script,
        record: Rc<RefCell<ConnectionRecord>>,
        remaining: Rc<Cell<Duration>>,
    ) -> Self {
        Self { steps: script.steps, unmatched: Vec::new(), record, remaining, certificate: None }
    }

    /// Runs script steps up to the first one that sends data, starts TLS or closes.
    fn advance(&mut self) -> Result<(), DialError> {
        loop {
            match self.steps.pop_front() {
                Some(ScriptStep::Expect(bytes)) if self.unmatched.starts_with(&bytes) => {
                    self.unmatched.drain(..bytes.len());
                }
                Some(ScriptStep::Expect(bytes)) => {
                    return Err(script_mismatch(format!(
                        "expected {bytes:02x?}, got {:02x?}",
                        self.unmatched
                    )));
                }
                Some(ScriptStep::Respond(responder)) => {
                    let bytes = responder(&std::mem::take(&mut self.unmatched));
                    self.steps.push_front(ScriptStep::Send(bytes));
                }
                Some(ScriptStep::Wait(time)) => self.elapse(time)?,
                Some(ScriptStep::Fail(error)) => return Err(error),
                Some(ScriptStep::Send(bytes)) if bytes.is_empty() => {}
                Some(step) => {
                    self.steps.push_front(step);
                    return Ok(());
                }
                None => return Ok(()),
            }
        }
    }

    fn elapse(&self, time: Duration) -> Result<(), DialError> {
        let remaining = self.remaining.get().saturating_sub(time);
        self.remaining.set(remaining);
        if remaining.is_zero() { Err(DialError::TimedOut) } else { Ok(()) }
    }
}

fn script_mismatch(message: String) -> DialError {
    DialError::Other(format!("script mismatch: {message}"))
}

impl Read for FakeConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.advance()?;
        match self.steps.front_mut() {
            Some(ScriptStep::Send(bytes)) => {
                let length = bytes.len().min(buffer.len());
                for (slot, byte) in buffer.iter_mut().zip(bytes.drain(..length)) {
                    *slot = byte;
                }
                if bytes.is_empty() {
                    self.steps.pop_front();
                }
                Ok(length)
            }
            Some(ScriptStep::Tls(_)) => {
                Err(script_mismatch("expected a TLS handshake, got a read".to_owned()).into())
            }
            _ => Ok(0),
        }
    }
}

impl Write for FakeConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.record.borrow_mut().written.extend_from_slice(bytes);
        self.unmatched.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FakeConnection {
    fn accept_handshake(&mut self) -> Result<AlpnChoice, DialError> {
        self.advance()?;
        match self.steps.pop_front() {
            Some(ScriptStep::Tls(Ok((alpn, certificate)))) => {
                self.certificate = certificate;
                self.record.borrow_mut().tls = true;
                Ok(alpn)
            }
            Some(ScriptStep::Tls(Err(reason))) => Err(DialError::Tls(reason)),
            _ => Err(script_mismatch("unexpected TLS handshake".to_owned())),
        }
    }
}

impl Connection for FakeConnection {
    fn start_tls(&mut self, _server_name: Option<&str>, _verify: bool) -> Result<(), DialError> {
        self.accept_handshake().map(drop)
    }

    fn secure(&mut self, tls: &Tls) -> Result<Result<Option<String>, DialError>, Problem> {
        self.record.borrow_mut().tls_options = Some(tls.clone());
        Ok(self.accept_handshake().map(|alpn| match alpn {
            AlpnChoice::First => tls.first_protocol(),
            AlpnChoice::Never => None,
        }))
    }

    fn peer_certificate(&self) -> Option<Certificate> {
        self.certificate.clone()
    }
}

impl Drop for FakeConnection {
    fn drop(&mut self) {
        // No read follows the last write, so match it against the script here.
        while let Some(ScriptStep::Expect(bytes)) = self.steps.front()
            && self.unmatched.starts_with(bytes)
        {
            self.unmatched.drain(..bytes.len());
            self.steps.pop_front();
        }
        if matches!(self.steps.front(), Some(ScriptStep::Close)) {
            self.steps.pop_front();
        }
        self.record.borrow_mut().unplayed_steps = self.steps.len();
    }
}

impl fmt::Debug for FakeConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeConnection").field("steps", &self.steps.len()).finish()
    }
}
