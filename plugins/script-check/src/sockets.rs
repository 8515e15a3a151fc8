//! TCP, TLS and UDP dialogues with the target.

use crate::limits::MAX_RESPONSE_BYTES;
use crate::secrets::{find, reveal};
use crate::text::{self, lossy};
use crate::{PROBE, ScriptResult, verdicts};
use muster_sdk::health_check::{
    Certificate, Connection, Datagrams, DialError, Duration, HostNet, Net, Read, Write,
};
use rhai::{Blob, Dynamic, Engine};
use std::cell::RefCell;
use std::rc::Rc;

struct Stream {
    connection: <HostNet as Net>::Connection,
    /// Received, and not yet returned.
    buffer: Vec<u8>,
}

type Tcp = Rc<RefCell<Stream>>;
type Udp = Rc<RefCell<Box<dyn Datagrams>>>;

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_fn("use_port", || network(|| HostNet.select_port(None)))
        .register_fn("use_port", use_port)
        .register_fn("certificate_days", || days_left(HostNet.peer_certificate()))
        .register_fn("certificate_days", |tcp: Tcp| days_left(tcp.borrow().connection.peer_certificate()))
        .register_type_with_name::<Tcp>("connection")
        .register_fn("connect", || connect(PROBE.with_borrow(|probe| probe.tls.is_some())))
        .register_fn("connect_plain", || connect(false))
        .register_fn("start_tls", |tcp: Tcp| tcp.borrow_mut().start_tls())
        .register_fn("send", |tcp: Tcp, data: Dynamic| {
            let bytes = reveal(&text::bytes(data)?);
            network(|| Ok(tcp.borrow_mut().connection.write_all(&bytes)?))
        })
        .register_fn("read_until", |tcp: Tcp, end: &str| tcp.borrow_mut().read_until(end))
        .register_fn("read_line", |tcp: Tcp| {
            tcp.borrow_mut().read_until("\n").map(|line| line.trim_end_matches('\r').to_owned())
        })
        .register_fn("read_all", |tcp: Tcp| tcp.borrow_mut().read_all())
        .register_fn("read_bytes", |tcp: Tcp, count: i64| tcp.borrow_mut().read_bytes(count))
        .register_type_with_name::<Udp>("socket")
        .register_fn("udp", || network(|| HostNet.udp()).map(|socket| Udp::new(RefCell::new(socket))))
        .register_fn("send", |udp: Udp, data: Dynamic| {
            let bytes = reveal(&text::bytes(data)?);
            network(|| udp.borrow_mut().send(&bytes))
        })
        .register_fn("receive", |udp: Udp| network(|| udp.borrow_mut().receive(None)))
        .register_fn("receive", |udp: Udp, millis: i64| {
            let timeout = Duration::from_millis(millis.max(0).unsigned_abs());
            network(|| udp.borrow_mut().receive(Some(timeout)))
        });
}

fn network<T>(call: impl FnOnce() -> Result<T, DialError>) -> ScriptResult<T> {
    call().map_err(|error| verdicts::throw(error.verdict("script")))
}

/// Selects the port of later connections and requests. It may be a text, as metadata is.
fn use_port(port: Dynamic) -> ScriptResult<()> {
    let number =
        port.to_string().trim().parse().map_err(|_| format!("use_port needs a port, found {port:?}"))?;
    network(|| HostNet.select_port(Some(number)))
}

fn days_left(certificate: Option<Certificate>) -> ScriptResult<i64> {
    match certificate {
        None => Err("certificate_days needs the setting tls, and a request or handshake before it".into()),
        // The host leaves the dates at zero then.
        Some(certificate) if certificate.not_after_ms == 0.0 => {
            Err("the certificate cannot be parsed".into())
        }
        Some(certificate) => Ok(certificate.days_left.into()),
    }
}

fn connect(uses_tls: bool) -> ScriptResult<Tcp> {
    let mut stream = Stream { connection: network(|| HostNet.connect(None))?, buffer: Vec::new() };
    if uses_tls {
        stream.start_tls()?;
    }
    Ok(Rc::new(RefCell::new(stream)))
}

impl Stream {
    fn start_tls(&mut self) -> ScriptResult<()> {
        let tls = PROBE.with_borrow(|probe| probe.tls.clone()).ok_or("start_tls needs the setting tls")?;
        // What arrived in plain text must not pass for a part of the encrypted dialogue.
        self.buffer.clear();
        let result = self.connection.secure(&tls).map_err(verdicts::bad_setting)?;
        network(|| result.map(drop))
    }

    /// Receives more. Returns `false` at the end of the stream.
    fn fill(&mut self) -> ScriptResult<bool> {
        if self.buffer.len() > MAX_RESPONSE_BYTES {
            // The limit is not the target's fault.
            return Err("the response is larger than 1 MiB".into());
        }
        let mut chunk = [0; 8 << 10];
        let length = network(|| Ok(self.connection.read(&mut chunk)?))?;
        self.buffer.extend_from_slice(&chunk[..length]);
        Ok(length > 0)
    }

    /// Receives until `length_of` finds the length of a message in the buffer, and returns the message.
    fn read(&mut self, mut length_of: impl FnMut(&[u8]) -> Option<usize>) -> ScriptResult<Blob> {
        loop {
            if let Some(length) = length_of(&self.buffer) {
                return Ok(self.buffer.drain(..length).collect());
            }
            if !self.fill()? {
                return network(|| Err(DialError::Closed));
            }
        }
    }

    fn read_until(&mut self, end: &str) -> ScriptResult<String> {
        if end.is_empty() {
            return Err("read_until needs a text to wait for".into());
        }
        let mut searched = 0;
        let bytes = self.read(|buffer| {
            let start = std::mem::replace(&mut searched, buffer.len().saturating_sub(end.len()));
            Some(start + find(&buffer[start..], end.as_bytes())? + end.len())
        })?;
        Ok(lossy(&bytes[..bytes.len() - end.len()]))
    }

    /// The count usually comes from the target, which has failed if it is absurd.
    fn read_bytes(&mut self, count: i64) -> ScriptResult<Blob> {
        match usize::try_from(count) {
            Ok(count @ ..=MAX_RESPONSE_BYTES) => self.read(|buffer| (buffer.len() >= count).then_some(count)),
            _ => Err(verdicts::bad_response(format!("cannot read {count} bytes; the limit is 1 MiB"))),
        }
    }

    fn read_all(&mut self) -> ScriptResult<String> {
        while self.fill()? {}
        Ok(lossy(&std::mem::take(&mut self.buffer)))
    }
}
