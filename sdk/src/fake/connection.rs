//! A connection to a scripted peer.

use crate::health_check::Problem;
use crate::net::{Connection, DialError};
use crate::tls::Tls;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::rc::Rc;
use std::time::Duration;

/// The steps that the peer of a [`FakeConnection`] performs, in order.
#[derive(Default)]
pub struct Script {
    steps: VecDeque<Step>,
}

enum Step {
    Send(Vec<u8>),
    Expect(Vec<u8>),
    Answer(Answer),
    Tls(Result<Agrees, String>),
    Wait(Duration),
    Fail(DialError),
    Close,
}

/// The ALPN protocol that the peer selects.
enum Agrees {
    /// The client's first preference.
    First,
    /// None: the peer does not support ALPN.
    Never,
}

/// Computes a response from the bytes written since the last read.
type Answer = Box<dyn FnOnce(&[u8]) -> Vec<u8>>;

impl Script {
    /// Creates an empty script. After its last step, the peer closes the connection.
    pub fn new() -> Self {
        Self::default()
    }

    fn then(mut self, step: Step) -> Self {
        self.steps.push_back(step);
        self
    }

    /// Sends `bytes` to the plugin.
    #[must_use]
    pub fn send(self, bytes: impl Into<Vec<u8>>) -> Self {
        self.then(Step::Send(bytes.into()))
    }

    /// Expects the plugin to have written `bytes` next. Otherwise its read fails with [`DialError::Other`].
    #[must_use]
    pub fn expect(self, bytes: impl Into<Vec<u8>>) -> Self {
        self.then(Step::Expect(bytes.into()))
    }

    /// Calls `answer` with the bytes written since the last read, and sends the result to the plugin.
    #[must_use]
    pub fn answer(self, answer: impl FnOnce(&[u8]) -> Vec<u8> + 'static) -> Self {
        self.then(Step::Answer(Box::new(answer)))
    }

    /// Expects a TLS handshake and accepts it, selecting the first ALPN protocol offered.
    #[must_use]
    pub fn tls(self) -> Self {
        self.then(Step::Tls(Ok(Agrees::First)))
    }

    /// Expects a TLS handshake and accepts it without selecting an ALPN protocol.
    #[must_use]
    pub fn tls_without_protocol(self) -> Self {
        self.then(Step::Tls(Ok(Agrees::Never)))
    }

    /// Expects a TLS handshake and fails it with `reason`.
    #[must_use]
    pub fn tls_fails(self, reason: &str) -> Self {
        self.then(Step::Tls(Err(reason.to_owned())))
    }

    /// Advances the fake clock by `time`. If that reaches the call's deadline, the read times out.
    #[must_use]
    pub fn wait(self, time: Duration) -> Self {
        self.then(Step::Wait(time))
    }

    /// Fails the next read with `error`.
    #[must_use]
    pub fn fail(self, error: DialError) -> Self {
        self.then(Step::Fail(error))
    }

    /// Closes the connection, so that reads return end of stream.
    #[must_use]
    pub fn close(self) -> Self {
        self.then(Step::Close)
    }
}

impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Script").field("steps", &self.steps.len()).finish()
    }
}

/// Observations that outlive the connection.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) written: Vec<u8>,
    pub(super) tls: bool,
    /// The options passed to `secure`.
    pub(super) wishes: Option<Tls>,
    /// Number of script steps left when the connection was dropped.
    pub(super) left: usize,
}

/// The plugin's end of a scripted connection.
pub struct FakeConnection {
    steps: VecDeque<Step>,
    /// Written bytes that no script step has consumed yet.
    unseen: Vec<u8>,
    pub(super) seen: Rc<RefCell<Seen>>,
    remaining: Rc<Cell<Duration>>,
}

impl FakeConnection {
    pub(super) fn new(script: Script, seen: Rc<RefCell<Seen>>, remaining: Rc<Cell<Duration>>) -> Self {
        Self { steps: script.steps, unseen: Vec::new(), seen, remaining }
    }

    /// Runs script steps up to the first one that sends data, starts TLS or closes.
    fn settle(&mut self) -> Result<(), DialError> {
        loop {
            match self.steps.pop_front() {
                Some(Step::Expect(bytes)) if self.unseen.starts_with(&bytes) => {
                    self.unseen.drain(..bytes.len());
                }
                Some(Step::Expect(bytes)) => {
                    return Err(off_script(format!("expected {bytes:02x?}, got {:02x?}", self.unseen)));
                }
                Some(Step::Answer(answer)) => {
                    let bytes = answer(&std::mem::take(&mut self.unseen));
                    self.steps.push_front(Step::Send(bytes));
                }
                Some(Step::Wait(time)) => self.pass(time)?,
                Some(Step::Fail(error)) => return Err(error),
                Some(Step::Send(bytes)) if bytes.is_empty() => {}
                Some(step) => {
                    self.steps.push_front(step);
                    return Ok(());
                }
                None => return Ok(()),
            }
        }
    }

    fn pass(&self, time: Duration) -> Result<(), DialError> {
        let left = self.remaining.get().saturating_sub(time);
        self.remaining.set(left);
        if left.is_zero() { Err(DialError::TimedOut) } else { Ok(()) }
    }
}

fn off_script(message: String) -> DialError {
    DialError::Other(format!("script mismatch: {message}"))
}

impl Read for FakeConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.settle()?;
        match self.steps.front_mut() {
            Some(Step::Send(bytes)) => {
                let length = bytes.len().min(buffer.len());
                for (place, byte) in buffer.iter_mut().zip(bytes.drain(..length)) {
                    *place = byte;
                }
                if bytes.is_empty() {
                    self.steps.pop_front();
                }
                Ok(length)
            }
            Some(Step::Tls(_)) => Err(off_script("expected a TLS handshake, got a read".to_owned()).into()),
            _ => Ok(0),
        }
    }
}

impl Write for FakeConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.seen.borrow_mut().written.extend_from_slice(bytes);
        self.unseen.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FakeConnection {
    fn encrypt(&mut self) -> Result<Agrees, DialError> {
        self.settle()?;
        match self.steps.pop_front() {
            Some(Step::Tls(Ok(agrees))) => {
                self.seen.borrow_mut().tls = true;
                Ok(agrees)
            }
            Some(Step::Tls(Err(reason))) => Err(DialError::Tls(reason)),
            _ => Err(off_script("unexpected TLS handshake".to_owned())),
        }
    }
}

impl Connection for FakeConnection {
    fn start_tls(&mut self, _server_name: Option<&str>, _verify: bool) -> Result<(), DialError> {
        self.encrypt().map(drop)
    }

    fn secure(&mut self, tls: &Tls) -> Result<Result<Option<String>, DialError>, Problem> {
        self.seen.borrow_mut().wishes = Some(tls.clone());
        Ok(self.encrypt().map(|agrees| match agrees {
            Agrees::First => tls.first_protocol(),
            Agrees::Never => None,
        }))
    }
}

impl Drop for FakeConnection {
    fn drop(&mut self) {
        // No read follows the last write, so match it against the script here.
        while let Some(Step::Expect(bytes)) = self.steps.front()
            && self.unseen.starts_with(bytes)
        {
            self.unseen.drain(..bytes.len());
            self.steps.pop_front();
        }
        if matches!(self.steps.front(), Some(Step::Close)) {
            self.steps.pop_front();
        }
        self.seen.borrow_mut().left = self.steps.len();
    }
}

impl fmt::Debug for FakeConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeConnection").field("steps", &self.steps.len()).finish()
    }
}
