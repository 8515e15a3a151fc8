//! The `dial` interface: connections to the target of the current check. The guest supplies no address, so
//! none needs validating.
//!
//! Recorded and replayed calls get no pooled connection, so traces never contain `kept` or `keep`.

use crate::bindings::since_v0_1_4::dial::{DialError, Host, HostConnection, SecureError};
use crate::bindings::since_v0_1_4::types::Problem;
use crate::net::connection::connect_tcp;
use crate::net::connection::{Connection, Stream};
use crate::net::tls::{Plan, Wishes};
use crate::sandbox::connection_pool::{FAREWELL, Kept};
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::{Move, Reply};
use crate::trace::Turn;
use crate::trace::json::Bytes;
use muster_core::plugin::{SettingProblem, Settings};
use rustix::io::Errno;
use serde_json::json;
use std::{
    io,
    sync::{Arc, Once},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::Instant,
};
use wasmtime::component::Resource;

/// Maximum number of bytes returned by one read.
const MAX_READ: u64 = 64 << 10;

type Answer<T> = wasmtime::Result<Result<T, DialError>>;

impl Host for GuestState {
    async fn connect(&mut self, timeout_ms: Option<u32>) -> Answer<Resource<Connection>> {
        let began = Instant::now();
        let turn = self
            .call
            .turn::<Result<u32, DialError>>("dial.connect", |_| json!({"timeout-ms": timeout_ms}))?;
        let (answer, number) = match turn {
            Turn::Played(Ok(number)) => (Ok(Connection::taped()), Some(number)),
            Turn::Played(Err(error)) => (Err(error), None),
            Turn::Live(pending) => {
                let answer = match self.call.opening.reply(|made| matches!(made, Move::Connect(_)))? {
                    Some(Reply::Connected(answer)) => {
                        answer.and_then(|()| self.call.opening.connection().ok_or(DialError::Closed))
                    }
                    _ => connect(&mut self.call, timeout_ms).await,
                };
                self.call.opening.hear(|| Move::Connect(timeout_ms), answer.is_ok());
                let open = || self.call.tape.as_ref().map(crate::trace::Tape::open);
                let number = if answer.is_ok() { open() } else { None };
                let said = || answer.as_ref().map(|_| number.unwrap_or_default()).map_err(Clone::clone);
                self.call.done(&pending, began, said);
                (answer, number)
            }
        };
        self.call.note("dial.connect", began, || outcome(answer.as_ref().map(|_| "connected".to_owned())));
        match answer {
            Ok(connection) => {
                let connection = self.table.push(connection)?;
                if let (Some(tape), Some(number)) = (&self.call.tape, number) {
                    tape.bind(connection.rep(), number);
                }
                self.call.open += 1;
                Ok(Ok(connection))
            }
            Err(error) => Ok(Err(error)),
        }
    }

    async fn kept(&mut self) -> wasmtime::Result<Option<Resource<Connection>>> {
        let began = Instant::now();
        let kept = self.call.opening.kept(&mut self.call.kept)?;
        let since = kept.as_ref().and_then(|connection| connection.kept_since);
        self.call.note("dial.kept", began, || match since {
            Some(since) => format!("kept for {} s", began.saturating_duration_since(since).as_secs()),
            None => "none".to_owned(),
        });
        let Some(connection) = kept else { return Ok(None) };
        self.call.open += 1;
        Ok(Some(self.table.push(connection)?))
    }

    async fn keep(&mut self, connection: Resource<Connection>, farewell: Vec<u8>) -> wasmtime::Result<()> {
        let began = Instant::now();
        let connection = self.table.delete(connection)?;
        self.call.open = self.call.open.saturating_sub(1);
        if farewell.len() > FAREWELL {
            return Err(wasmtime::Error::msg(format!("dial.keep: a farewell of more than {FAREWELL} bytes")));
        }
        let farewell = farewell.into();
        self.call.opening.keeps(&farewell);
        self.call.kept = Some(Kept::new(connection, farewell));
        self.call.note("dial.keep", began, || "for the next check".to_owned());
        Ok(())
    }
}

/// Connects to the target of the current check.
pub(crate) async fn connect(call: &mut CallState, timeout_ms: Option<u32>) -> Result<Connection, DialError> {
    let Some(target) = call.target() else { return Err(DialError::Denied) };
    call.take_connection().ok_or(DialError::Denied)?;
    let sooner = timeout_ms.map(|ms| Duration::from_millis(ms.into())).filter(|t| *t < call.remaining());
    let connected = match sooner {
        // The call's deadline is the timeout.
        None => call.wait(connect_tcp(&[target])).await,
        Some(limit) => call
            .wait(tokio::time::timeout(limit, connect_tcp(&[target])))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
    };
    connected.map(|stream| Connection::new(Stream::Plain(stream))).map_err(dial_error)
}

impl HostConnection for GuestState {
    async fn read(&mut self, this: Resource<Connection>, max: u32) -> Answer<Vec<u8>> {
        let began = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let turn = call.turn::<Result<Bytes, DialError>>(
            "dial.read",
            |sent| json!({"connection": sent.connection(this.rep()), "max": max}),
        )?;
        let pending = match turn {
            Turn::Played(answer) => return Ok(answer.map(|bytes| bytes.0)),
            Turn::Live(pending) => pending,
        };
        let answer = match call.opening.reply(|made| matches!(made, Move::Read(most) if *most == max))? {
            Some(Reply::Read(answer)) => answer,
            _ => read(call, connection, max).await,
        };
        call.opening.hear(|| Move::Read(max), answer.is_ok());
        call.note("dial.read", began, || outcome(answer.as_ref().map(|b| format!("{} bytes", b.len()))));
        call.done(&pending, began, || answer.clone().map(Bytes));
        Ok(answer)
    }

    async fn write(&mut self, this: Resource<Connection>, bytes: Vec<u8>) -> Answer<()> {
        let began = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let turn = call.turn(
            "dial.write",
            |sent| json!({"connection": sent.connection(this.rep()), "bytes": sent.bytes(&bytes)}),
        )?;
        let pending = match turn {
            Turn::Played(answer) => return Ok(answer),
            Turn::Live(pending) => pending,
        };
        let answer = match call.opening.reply(|made| matches!(made, Move::Write(sent) if *sent == bytes))? {
            Some(Reply::Written(answer)) => answer,
            _ => write(call, connection, &bytes).await,
        };
        call.note("dial.write", began, || {
            outcome(answer.as_ref().map(|()| format!("{} bytes", bytes.len())))
        });
        call.done(&pending, began, || answer.clone());
        call.opening.hear(|| Move::Write(bytes), answer.is_ok());
        Ok(answer)
    }

    async fn start_tls(
        &mut self,
        this: Resource<Connection>,
        server_name: Option<String>,
        verify: bool,
    ) -> Answer<()> {
        let began = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let turn = call.turn("dial.start-tls", |sent| {
            json!({"connection": sent.connection(this.rep()), "server-name": server_name, "verify": verify})
        })?;
        let pending = match turn {
            Turn::Played(answer) => return Ok(answer),
            Turn::Live(pending) => pending,
        };
        // `start-tls` is never part of a cached prefix.
        call.opening.reply(|_| false)?;
        call.opening.end();
        let answer = start_tls(call, connection, server_name, verify).await;
        call.note("dial.start-tls", began, || outcome(answer.as_ref().map(|()| format!("verify {verify}"))));
        call.done(&pending, began, || answer.clone());
        Ok(answer)
    }

    async fn secure(
        &mut self,
        this: Resource<Connection>,
        how: Resource<Wishes>,
    ) -> wasmtime::Result<Result<Option<String>, SecureError>> {
        let began = Instant::now();
        let Self { table, call, .. } = self;
        let wishes = Arc::new(table.get(&how)?.clone());
        let connection = table.get_mut(&this)?;
        let turn = call.turn::<Result<Option<String>, SecureError>>(
            "dial.secure",
            |sent| json!({"connection": sent.connection(this.rep()), "wishes": sent.value(wishes.words())}),
        )?;
        let pending = match turn {
            Turn::Played(answer) => return Ok(answer),
            Turn::Live(pending) => pending,
        };
        let answer =
            match call.opening.reply(|made| matches!(made, Move::Secure(known) if *known == wishes))? {
                Some(Reply::Secured(answer)) => answer,
                _ => secure(call, connection, &wishes).await,
            };
        call.opening.hear(|| Move::Secure(wishes), answer.is_ok());
        call.note("dial.secure", began, || match &answer {
            Ok(Some(protocol)) => format!("encrypted, for {}", crate::sanitize::one_line(protocol, 64)),
            Ok(None) => "encrypted".to_owned(),
            Err(SecureError::Settings(problem)) => format!("setting {:?} {}", problem.key, problem.message),
            Err(SecureError::Failed(error)) => outcome(Err(error)),
        });
        call.done(&pending, began, || answer.clone());
        Ok(answer)
    }

    async fn drop(&mut self, this: Resource<Connection>) -> wasmtime::Result<()> {
        self.table.delete(this)?;
        self.call.open = self.call.open.saturating_sub(1);
        self.call.opening.end();
        Ok(())
    }
}

pub(crate) async fn read(
    call: &mut CallState,
    connection: &mut Connection,
    max: u32,
) -> Result<Vec<u8>, DialError> {
    let room = u64::from(max).min(MAX_READ).min(call.traffic);
    if room == 0 {
        if max > 0 {
            // At least one byte was requested.
            call.take_traffic(1).ok_or(DialError::Denied)?;
        }
        return Err(DialError::Denied);
    }
    let mut bytes = Vec::with_capacity(usize::try_from(room).unwrap_or(usize::MAX));
    let read = match &mut connection.stream {
        Stream::Plain(stream) => call.wait(stream.read_buf(&mut bytes)).await,
        Stream::Tls(stream, plan) => {
            let read = call.wait(stream.read_buf(&mut bytes)).await;
            // With TLS 1.3, a server rejects the client certificate only now, if it reports it at all.
            if let Some(why) = plan.explain_read(&read) {
                return Err(of_tls(&why));
            }
            read
        }
        Stream::Broken | Stream::Taped => return Err(DialError::Closed),
    };
    match read {
        Ok(count) => {
            // `with_capacity` may have rounded up.
            call.traffic = call.traffic.saturating_sub(count as u64);
            Ok(bytes)
        }
        // The TLS peer closed without `close_notify`; treat it as end of stream.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Vec::new()),
        Err(error) => Err(dial_error(error)),
    }
}

pub(crate) async fn write(
    call: &mut CallState,
    connection: &mut Connection,
    bytes: &[u8],
) -> Result<(), DialError> {
    call.take_traffic(bytes.len() as u64).ok_or(DialError::Denied)?;
    let written = match &mut connection.stream {
        Stream::Plain(stream) => call.wait(stream.write_all(bytes)).await,
        Stream::Tls(stream, _) => {
            call.wait(async {
                stream.write_all(bytes).await?;
                stream.flush().await
            })
            .await
        }
        Stream::Broken | Stream::Taped => return Err(DialError::Closed),
    };
    written.map_err(dial_error)
}

async fn start_tls(
    call: &mut CallState,
    connection: &mut Connection,
    name: Option<String>,
    verify: bool,
) -> Result<(), DialError> {
    let Some(target) = call.target() else { return Err(DialError::Denied) };
    let wishes = Wishes { server_name: name, any_certificate: !verify, ..Wishes::default() };
    let plan = Plan::new(Arc::new(wishes), &Settings::new(), &target.ip().to_string());
    let plan = plan.map_err(|problem| of_tls(&problem.message))?;
    encrypt(call, connection, plan).await.map(drop)
}

/// Upgrades the connection to TLS. Returns the negotiated ALPN protocol.
pub(crate) async fn secure(
    call: &mut CallState,
    connection: &mut Connection,
    wishes: &Arc<Wishes>,
) -> Result<Option<String>, SecureError> {
    let denied = SecureError::Failed(DialError::Denied);
    let Some(settings) = call.settings.clone() else { return Err(denied) };
    let Some(name) = call.target_name() else { return Err(denied) };
    let plan = Plan::new(Arc::clone(wishes), &settings, &name)?;
    Ok(encrypt(call, connection, plan).await?)
}

async fn encrypt(
    call: &mut CallState,
    connection: &mut Connection,
    plan: Plan,
) -> Result<Option<String>, DialError> {
    match std::mem::replace(&mut connection.stream, Stream::Broken) {
        Stream::Plain(stream) => {
            let stream = call.wait(plan.connect_aside(stream)).await.map_err(|why| of_tls(&why))?;
            let agreed = stream.get_ref().1.alpn_protocol();
            let agreed = agreed.map(|name| String::from_utf8_lossy(name).into_owned());
            connection.stream = Stream::Tls(Box::new(stream), plan);
            Ok(agreed)
        }
        already @ Stream::Tls(..) => {
            connection.stream = already;
            Err(DialError::Tls("TLS is already started".into()))
        }
        Stream::Broken | Stream::Taped => Err(DialError::Closed),
    }
}

fn of_tls(why: &str) -> DialError {
    DialError::Tls(crate::sanitize::one_line(why, 256))
}

impl From<DialError> for SecureError {
    fn from(error: DialError) -> Self {
        Self::Failed(error)
    }
}

impl From<SettingProblem> for SecureError {
    fn from(problem: SettingProblem) -> Self {
        Self::Settings(problem.into())
    }
}

impl From<SettingProblem> for Problem {
    fn from(SettingProblem { key, message }: SettingProblem) -> Self {
        Self { key, message }
    }
}

pub(crate) fn dial_error(error: io::Error) -> DialError {
    use io::ErrorKind as Kind;
    // Running out of file descriptors or local ports is not the target's fault.
    let own = [Errno::MFILE, Errno::NFILE, Errno::ADDRNOTAVAIL];
    if own.iter().any(|own| Some(own.raw_os_error()) == error.raw_os_error()) {
        static TOLD: Once = Once::new();
        TOLD.call_once(|| {
            tracing::warn!(%error, "health checks cannot connect: the node is out of file descriptors or local ports");
        });
        return DialError::Denied;
    }
    match error.kind() {
        Kind::ConnectionRefused => DialError::Refused,
        Kind::TimedOut => DialError::TimedOut,
        Kind::HostUnreachable | Kind::NetworkUnreachable | Kind::NetworkDown => DialError::Unreachable,
        Kind::ConnectionReset | Kind::ConnectionAborted | Kind::BrokenPipe | Kind::NotConnected => {
            DialError::Closed
        }
        _ => DialError::Other(crate::sanitize::one_line(&error.to_string(), 256)),
    }
}

fn outcome(answer: Result<String, &DialError>) -> String {
    answer.unwrap_or_else(|error| match error {
        DialError::Refused => "refused".to_owned(),
        DialError::TimedOut => "timed out".to_owned(),
        DialError::Unreachable => "unreachable".to_owned(),
        DialError::Closed => "closed".to_owned(),
        DialError::Denied => "denied".to_owned(),
        DialError::Tls(why) => format!("TLS: {why}"),
        DialError::Other(why) => why.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn that_this_machine_has_no_more_files_or_ports_is_not_the_targets_failure() {
        for full in [Errno::MFILE, Errno::NFILE, Errno::ADDRNOTAVAIL] {
            assert!(matches!(dial_error(full.into()), DialError::Denied));
        }
        assert!(matches!(dial_error(Errno::CONNREFUSED.into()), DialError::Refused));
    }
}
