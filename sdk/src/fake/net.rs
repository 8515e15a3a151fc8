//! A scripted network.

use super::connection::{ConnectionRecord, FakeConnection, Script};
use super::datagrams::{DatagramScript, FakeDatagrams};
use crate::health_check::Problem;
use crate::net::{DialError, FetchError, MAX_STATE_BYTES, Net, Request, Response};
use crate::tls::{Certificate, Tls};
use crate::udp::Datagrams;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::Write as _;
use std::rc::Rc;
use std::time::Duration;

/// A [`Net`] that plays scripted connections and HTTP responses, each once and in order.
///
/// Further attempts fail with [`DialError::Denied`] or [`FetchError::Denied`], as when a check exceeds its
/// connection limit.
#[derive(Debug)]
pub struct FakeNet {
    pooled: RefCell<Option<Script>>,
    farewell: RefCell<Option<Vec<u8>>>,
    connects: RefCell<VecDeque<Result<Script, DialError>>>,
    fetches: RefCell<VecDeque<Result<Response, FetchError>>>,
    requests: RefCell<Vec<Request>>,
    /// TLS options of the HTTPS requests.
    wishes: RefCell<Vec<Tls>>,
    records: RefCell<Vec<Rc<RefCell<ConnectionRecord>>>>,
    remaining: Rc<Cell<Duration>>,
    datagrams: RefCell<DatagramScript>,
    certificate: Option<Certificate>,
    /// Whether the latest HTTP request received a response over TLS.
    responded_over_tls: Cell<bool>,
    state: Vec<u8>,
    saved_state: RefCell<Option<Vec<u8>>>,
    listed_ports: Vec<u16>,
    selected_ports: RefCell<Vec<Option<u16>>>,
}

impl Default for FakeNet {
    fn default() -> Self {
        Self {
            pooled: RefCell::default(),
            farewell: RefCell::default(),
            connects: RefCell::default(),
            fetches: RefCell::default(),
            requests: RefCell::default(),
            wishes: RefCell::default(),
            records: RefCell::default(),
            datagrams: RefCell::default(),
            certificate: None,
            responded_over_tls: Cell::new(false),
            state: Vec::new(),
            saved_state: RefCell::default(),
            listed_ports: Vec::new(),
            selected_ports: RefCell::default(),
            remaining: Rc::new(Cell::new(Duration::from_millis(500))),
        }
    }
}

impl FakeNet {
    /// Creates a network with nothing scripted and a deadline of 500 ms.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes [`Net::kept`] return a connection that follows `script`. It counts towards
    /// [`connections`](Self::connections).
    #[must_use]
    pub fn has_kept(self, script: Script) -> Self {
        *self.pooled.borrow_mut() = Some(script);
        self
    }

    /// Queues a successful connection that follows `script`.
    #[must_use]
    pub fn accepts(self, script: Script) -> Self {
        self.connects.borrow_mut().push_back(Ok(script));
        self
    }

    /// Queues a connection attempt that fails with `error`.
    #[must_use]
    pub fn fails(self, error: DialError) -> Self {
        self.connects.borrow_mut().push_back(Err(error));
        self
    }

    /// Queues an HTTP response with `status` and an empty body.
    #[must_use]
    pub fn responds(self, status: u16) -> Self {
        self.exchange(Ok(Response { status, headers: Vec::new(), body: Vec::new(), cut: false }))
    }

    /// Queues the result of an HTTP request.
    #[must_use]
    pub fn exchange(self, result: Result<Response, FetchError>) -> Self {
        self.fetches.borrow_mut().push_back(result);
        self
    }

    /// Sets the certificate that [`Net::peer_certificate`] returns after a response to a request with TLS
    /// options.
    #[must_use]
    pub fn presents(self, certificate: Certificate) -> Self {
        Self { certificate: Some(certificate), ..self }
    }

    /// Queues the result of one [`Datagrams::receive`]. When the queue is empty, receiving times out.
    #[must_use]
    pub fn datagram(self, result: Result<Vec<u8>, DialError>) -> Self {
        self.datagrams.borrow_mut().replies.push_back(Box::new(|_| result));
        self
    }

    /// Queues a datagram that `answer` computes from the latest one sent.
    #[must_use]
    pub fn answers_datagram(self, answer: impl FnOnce(&[u8]) -> Vec<u8> + 'static) -> Self {
        self.datagrams.borrow_mut().replies.push_back(Box::new(|sent| Ok(answer(sent))));
        self
    }

    /// Sets the state that the previous probe saved.
    #[must_use]
    pub fn has_state(self, state: impl Into<Vec<u8>>) -> Self {
        Self { state: state.into(), ..self }
    }

    /// Returns the state that the next probe would get.
    pub fn next_state(&self) -> Vec<u8> {
        self.saved_state.borrow().as_ref().unwrap_or(&self.state).clone()
    }

    /// Lets the check select `port`. All ports share the queues of connections and responses.
    #[must_use]
    pub fn lists_port(mut self, port: u16) -> Self {
        self.listed_ports.push(port);
        self
    }

    /// Returns the ports selected so far.
    pub fn selected_ports(&self) -> Vec<Option<u16>> {
        self.selected_ports.borrow().clone()
    }

    /// Returns the datagrams sent so far.
    pub fn datagrams(&self) -> Vec<Vec<u8>> {
        self.datagrams.borrow().sent.clone()
    }

    /// Sets the time remaining until the call's deadline.
    #[must_use]
    pub fn ends_after(self, time: Duration) -> Self {
        self.remaining.set(time);
        self
    }

    /// Returns the HTTP requests sent so far.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.borrow().clone()
    }

    /// Returns the `farewell` passed to [`Net::keep`], or `None` if the check kept no connection.
    pub fn kept_with(&self) -> Option<Vec<u8>> {
        self.farewell.borrow().clone()
    }

    /// Returns the number of connections, including failed attempts.
    pub fn connections(&self) -> usize {
        self.records.borrow().len()
    }

    /// Returns the bytes written to connection `index`; empty if there is no such connection.
    pub fn written(&self, index: usize) -> Vec<u8> {
        self.records.borrow().get(index).map_or_else(Vec::new, |record| record.borrow().written.clone())
    }

    /// Returns whether connection `index` was upgraded to TLS.
    pub fn encrypted(&self, index: usize) -> bool {
        self.records.borrow().get(index).is_some_and(|record| record.borrow().tls)
    }

    /// Returns the TLS options used: first those of HTTP requests, then those of connections.
    pub fn wishes(&self) -> Vec<Tls> {
        let from_connections = self.records.borrow();
        let from_connections =
            from_connections.iter().filter_map(|record| record.borrow().tls_options.clone());
        self.wishes.borrow().iter().cloned().chain(from_connections).collect()
    }

    /// Returns the number of script steps that dropped connections never reached.
    pub fn unplayed(&self) -> usize {
        self.records.borrow().iter().map(|record| record.borrow().unplayed_steps).sum()
    }
}

impl FakeNet {
    fn add_record(&self) -> Rc<RefCell<ConnectionRecord>> {
        let record = Rc::new(RefCell::new(ConnectionRecord::default()));
        self.records.borrow_mut().push(Rc::clone(&record));
        record
    }
}

impl Net for FakeNet {
    type Connection = FakeConnection;

    fn connect(&self, timeout: Option<Duration>) -> Result<FakeConnection, DialError> {
        let next = self.connects.borrow_mut().pop_front().unwrap_or(Err(DialError::Denied));
        if matches!(next, Err(DialError::TimedOut)) {
            let wait = timeout.unwrap_or(Duration::MAX);
            self.remaining.set(self.remaining.get().saturating_sub(wait));
        }
        let record = self.add_record();
        Ok(FakeConnection::new(next?, record, Rc::clone(&self.remaining)))
    }

    fn kept(&self) -> Option<FakeConnection> {
        let script = self.pooled.borrow_mut().take()?;
        Some(FakeConnection::new(script, self.add_record(), Rc::clone(&self.remaining)))
    }

    fn keep(&self, mut connection: FakeConnection, farewell: &[u8]) {
        connection.write_all(farewell).expect("writes to a fake connection cannot fail");
        *self.farewell.borrow_mut() = Some(farewell.to_vec());
    }

    fn fetch(&self, request: &Request) -> Result<Response, FetchError> {
        self.requests.borrow_mut().push(request.clone());
        self.responded_over_tls.set(false);
        self.fetches.borrow_mut().pop_front().unwrap_or(Err(FetchError::Denied))
    }

    /// Uses the same response queue as `fetch`.
    fn fetch_tls(&self, tls: &Tls, request: &Request) -> Result<Result<Response, FetchError>, Problem> {
        self.wishes.borrow_mut().push(tls.clone());
        let result = self.fetch(request);
        self.responded_over_tls.set(result.is_ok());
        Ok(result)
    }

    /// Uses the same response queue as `fetch`.
    fn fetch_from(&self, _endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        self.fetch(request)
    }

    /// Uses the same response queue as `fetch`.
    fn fetch_from_tls(
        &self,
        _endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        self.fetch_tls(tls, request)
    }

    fn peer_certificate(&self) -> Option<Certificate> {
        self.certificate.clone().filter(|_| self.responded_over_tls.get())
    }

    fn udp(&self) -> Result<Box<dyn Datagrams + '_>, DialError> {
        Ok(Box::new(FakeDatagrams { script: &self.datagrams, remaining: &self.remaining }))
    }

    fn select_port(&self, port: Option<u16>) -> Result<(), DialError> {
        if port.is_some_and(|port| !self.listed_ports.contains(&port)) {
            return Err(DialError::Denied);
        }
        self.selected_ports.borrow_mut().push(port);
        Ok(())
    }

    fn state(&self) -> Vec<u8> {
        self.state.clone()
    }

    fn save_state(&self, state: &[u8]) {
        assert!(state.len() <= MAX_STATE_BYTES, "a state of more than {MAX_STATE_BYTES} bytes");
        *self.saved_state.borrow_mut() = Some(state.to_vec());
    }

    fn remaining(&self) -> Duration {
        self.remaining.get()
    }
}
