//! The `dial` interface: connections to the target of the current check. The guest supplies no address, so
//! none needs validating.
//!
//! Recorded and replayed calls get no pooled connection, so traces never contain `kept` or `keep`.

use crate::bindings::since_v0_1_8::dial::{DialError, Host, HostConnection, SecureError};
use crate::bindings::since_v0_1_8::tls::Certificate;
use crate::bindings::since_v0_1_8::types::Problem;
use crate::call_clock;
use crate::net::connection::{ConnectMode, TargetConnection, TargetStream, is_local_shortage, reach};
use crate::net::route::TargetRoute;
use crate::net::tls::{self, GuestTlsOptions, TlsHandshake};
use crate::own_trouble::OwnTrouble;
use crate::sandbox::connection_pool::{MAX_GOODBYE_BYTES, PooledConnection};
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::{PrefixCall, PrefixReply};
use crate::trace::json::TraceBytes;
use crate::trace::{HostCallSource, TraceTape};
use muster_core::verdicts::plugin::{SettingError, Settings};
use serde_json::json;
use std::{
    io,
    sync::{Arc, Once},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::Instant,
};
use wasmtime::component::Resource;

/// Maximum number of bytes returned by one read.
const MAX_READ_BYTES: u64 = 64 << 10;

pub(super) type DialResult<T> = wasmtime::Result<Result<T, DialError>>;

impl Host for GuestState {
    async fn connect(&mut self, timeout_ms: Option<u32>) -> DialResult<Resource<TargetConnection>> {
        let (connection, number) = match self.call.dial(timeout_ms, ConnectMode::Open).await? {
            Ok((Some(connection), number)) => (connection, number),
            Ok((None, _)) => return Ok(Err(DialError::Closed)),
            Err(error) => return Ok(Err(error)),
        };
        let connection = self.table.push(connection)?;
        if let Some(tape) = &self.call.tape {
            tape.bind(connection.rep(), number);
        }
        self.call.open_connections += 1;
        Ok(Ok(connection))
    }

    async fn probe_port(&mut self, timeout_ms: Option<u32>) -> DialResult<()> {
        let result = self.call.dial(timeout_ms, ConnectMode::ProbePort).await?;
        if result.is_ok() {
            // Later calls are on other connections, as after a `drop`.
            self.call.replay.stop_recording();
        }
        Ok(result.map(drop))
    }

    async fn kept(&mut self) -> wasmtime::Result<Option<Resource<TargetConnection>>> {
        let started = Instant::now();
        let kept = self.call.replay.take_pooled(&mut self.call.pooled)?;
        let since = kept.as_ref().and_then(|connection| connection.pooled_since);
        self.call.log_host_call("dial.kept", started, || match since {
            Some(since) => format!("kept for {} s", started.saturating_duration_since(since).as_secs()),
            None => "none".to_owned(),
        });
        let Some(connection) = kept else { return Ok(None) };
        self.call.open_connections += 1;
        Ok(Some(self.table.push(connection)?))
    }

    async fn keep(
        &mut self,
        connection: Resource<TargetConnection>,
        goodbye: Vec<u8>,
    ) -> wasmtime::Result<()> {
        let started = Instant::now();
        let connection = self.table.delete(connection)?;
        self.call.open_connections = self.call.open_connections.saturating_sub(1);
        if goodbye.len() > MAX_GOODBYE_BYTES {
            return Err(wasmtime::Error::msg(format!(
                "dial.keep: a farewell of more than {MAX_GOODBYE_BYTES} bytes"
            )));
        }
        let goodbye = goodbye.into();
        self.call.replay.record_keep(&goodbye);
        self.call.pooled = Some(PooledConnection::new(connection, goodbye));
        self.call.log_host_call("dial.keep", started, || "for the next check".to_owned());
        Ok(())
    }
}

impl CallState {
    /// Handles `connect` and `probe-port`. Returns the connection, if `mode` keeps one, and its number in
    /// the trace.
    ///
    /// Traces record both as `dial.connect`, so that a version of a check with either replays the other's.
    async fn dial(
        &mut self,
        timeout_ms: Option<u32>,
        mode: ConnectMode,
    ) -> DialResult<(Option<TargetConnection>, u32)> {
        let started = Instant::now();
        let source = self.begin_host_call::<Result<u32, DialError>>(
            "dial.connect",
            |_| json!({"timeout-ms": timeout_ms}),
        )?;
        let result = match source {
            HostCallSource::Replayed(result) => {
                result.map(|number| (Some(TargetConnection::replayed()), number))
            }
            HostCallSource::Live(pending) => {
                let is_cached =
                    |cached: &PrefixCall| matches!(cached, PrefixCall::Connect(_, one) if *one == mode);
                let result = match self.replay.next_reply(is_cached)? {
                    Some(PrefixReply::Connected(result)) => result.map(|()| self.replay.take_connection()),
                    _ => connect(self, timeout_ms, mode).await,
                };
                self.replay.record(|| PrefixCall::Connect(timeout_ms, mode), result.is_ok());
                let next_number = || self.tape.as_ref().map_or(0, TraceTape::next_connection_number);
                let result = result.map(|connection| (connection, next_number()));
                let recorded = || result.as_ref().map(|(_, number)| *number).map_err(Clone::clone);
                self.end_host_call(&pending, started, recorded);
                result
            }
        };
        self.log_host_call("dial.connect", started, || {
            describe_result(result.as_ref().map(|_| "connected".to_owned()))
        });
        Ok(result)
    }
}

/// Connects to the target of the current check.
pub(crate) async fn connect(
    call: &mut CallState,
    timeout_ms: Option<u32>,
    mode: ConnectMode,
) -> Result<Option<TargetConnection>, DialError> {
    call.target().ok_or(DialError::Denied)?;
    call.charge_connection().ok_or(DialError::Denied)?;
    let timeout = timeout_ms.map(|ms| Duration::from_millis(ms.into()));
    let stream = connect_target(call, timeout, mode).await.map_err(dial_error)?;
    Ok(stream.map(|stream| TargetConnection::new(TargetStream::Plain(stream))))
}

/// Connects to whichever address of the target accepts first. It charges no connection.
pub(crate) async fn connect_target(
    call: &mut CallState,
    timeout: Option<Duration>,
    mode: ConnectMode,
) -> io::Result<Option<TcpStream>> {
    let addresses = call.scope.route_mut().map(TargetRoute::begin_attempt).unwrap_or_default();
    let remaining = call.remaining();
    let connected = match timeout.filter(|timeout| *timeout < remaining) {
        // The call's deadline is the timeout.
        None => match call.take_handover() {
            Some(handover) => {
                let connecting = handover.connect(addresses, mode, call.deadline, call.notes.is_specific);
                call.wait(Box::pin(connecting)).await
            }
            None => call.wait(reach(&addresses, remaining, mode)).await,
        },
        Some(limit) => {
            let connecting = call_clock::timeout(limit, Box::pin(reach(&addresses, limit, mode)));
            call.wait(connecting).await.unwrap_or_else(|timed_out| Err(timed_out.into()))
        }
    };
    let (peer, stream) = connected.inspect_err(|error| {
        call.notes.trouble = is_local_shortage(error).then(OwnTrouble::out_of_sockets);
    })?;
    if let Some(route) = call.scope.route_mut() {
        route.note_connected(peer);
    }
    call.notes.note_request();
    Ok(stream)
}

impl HostConnection for GuestState {
    async fn read(&mut self, this: Resource<TargetConnection>, max: u32) -> DialResult<Vec<u8>> {
        let started = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let source = call.begin_host_call::<Result<TraceBytes, DialError>>(
            "dial.read",
            |encoder| json!({"connection": encoder.connection(this.rep()), "max": max}),
        )?;
        let pending = match source {
            HostCallSource::Replayed(result) => return Ok(result.map(|bytes| bytes.0)),
            HostCallSource::Live(pending) => pending,
        };
        let result = match call
            .replay
            .next_reply(|cached| matches!(cached, PrefixCall::Read(cached_max) if *cached_max == max))?
        {
            Some(PrefixReply::Read(result)) => result,
            _ => read(call, connection, max).await,
        };
        call.replay.record(|| PrefixCall::Read(max), result.is_ok());
        call.log_host_call("dial.read", started, || {
            describe_result(result.as_ref().map(|b| format!("{} bytes", b.len())))
        });
        call.log_data(&[], result.as_deref().unwrap_or_default());
        call.end_host_call(&pending, started, || result.clone().map(TraceBytes));
        Ok(result)
    }

    async fn write(&mut self, this: Resource<TargetConnection>, bytes: Vec<u8>) -> DialResult<()> {
        let started = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let source = call.begin_host_call(
            "dial.write",
            |sent| json!({"connection": sent.connection(this.rep()), "bytes": sent.bytes(&bytes)}),
        )?;
        let pending = match source {
            HostCallSource::Replayed(result) => return Ok(result),
            HostCallSource::Live(pending) => pending,
        };
        let result = match call
            .replay
            .next_reply(|cached| matches!(cached, PrefixCall::Write(sent) if *sent == bytes))?
        {
            Some(PrefixReply::Written(result)) => result,
            _ => write(call, connection, &bytes).await,
        };
        call.log_host_call("dial.write", started, || {
            describe_result(result.as_ref().map(|()| format!("{} bytes", bytes.len())))
        });
        call.log_data(&bytes, &[]);
        call.end_host_call(&pending, started, || result.clone());
        call.replay.record(|| PrefixCall::Write(bytes), result.is_ok());
        Ok(result)
    }

    async fn start_tls(
        &mut self,
        this: Resource<TargetConnection>,
        server_name: Option<String>,
        verify: bool,
    ) -> DialResult<()> {
        let started = Instant::now();
        let Self { table, call, .. } = self;
        let connection = table.get_mut(&this)?;
        let source = call.begin_host_call("dial.start-tls", |encoder| {
            json!({
                "connection": encoder.connection(this.rep()),
                "server-name": server_name,
                "verify": verify,
            })
        })?;
        let pending = match source {
            HostCallSource::Replayed(result) => return Ok(result),
            HostCallSource::Live(pending) => pending,
        };
        // `start-tls` is never part of a cached prefix.
        call.replay.next_reply(|_| false)?;
        call.replay.stop_recording();
        let result = start_tls(call, connection, server_name, verify).await;
        call.log_host_call("dial.start-tls", started, || {
            describe_result(result.as_ref().map(|()| format!("verify {verify}")))
        });
        call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }

    async fn secure(
        &mut self,
        this: Resource<TargetConnection>,
        tls_options: Resource<GuestTlsOptions>,
    ) -> wasmtime::Result<Result<Option<String>, SecureError>> {
        let started = Instant::now();
        let Self { table, call, .. } = self;
        let options = Arc::new(table.get(&tls_options)?.clone());
        let connection = table.get_mut(&this)?;
        let source =
            call.begin_host_call::<Result<Option<String>, SecureError>>("dial.secure", |encoder| {
                json!({
                    "connection": encoder.connection(this.rep()),
                    "wishes": encoder.value(options.to_json()),
                })
            })?;
        let pending = match source {
            HostCallSource::Replayed(result) => return Ok(result),
            HostCallSource::Live(pending) => pending,
        };
        let result = match call.replay.next_reply(
            |cached| matches!(cached, PrefixCall::Secure(cached_options) if *cached_options == options),
        )? {
            Some(PrefixReply::Secured(result)) => result,
            _ => secure(call, connection, &options).await,
        };
        call.replay.record(|| PrefixCall::Secure(options), result.is_ok());
        call.log_host_call("dial.secure", started, || match &result {
            Ok(Some(protocol)) => format!("encrypted, for {}", crate::sanitize::one_line(protocol, 64)),
            Ok(None) => "encrypted".to_owned(),
            Err(SecureError::Settings(problem)) => format!("setting {:?} {}", problem.key, problem.message),
            Err(SecureError::Failed(error)) => describe_result(Err(error)),
        });
        call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }

    async fn peer_certificate(
        &mut self,
        this: Resource<TargetConnection>,
    ) -> wasmtime::Result<Option<Certificate>> {
        let der = match &self.table.get(&this)?.stream {
            TargetStream::Tls(stream, _) => tls::peer_certificate(stream),
            TargetStream::Plain(_) | TargetStream::Broken | TargetStream::Replayed => None,
        };
        self.call.describe_certificate(
            "dial.peer-certificate",
            |encoder| json!({"connection": encoder.connection(this.rep())}),
            der.map(|der| &**der),
        )
    }

    async fn drop(&mut self, this: Resource<TargetConnection>) -> wasmtime::Result<()> {
        self.table.delete(this)?;
        self.call.open_connections = self.call.open_connections.saturating_sub(1);
        self.call.replay.stop_recording();
        Ok(())
    }
}

pub(crate) async fn read(
    call: &mut CallState,
    connection: &mut TargetConnection,
    max: u32,
) -> Result<Vec<u8>, DialError> {
    let capacity = u64::from(max).min(MAX_READ_BYTES).min(call.traffic);
    if capacity == 0 {
        if max > 0 {
            // At least one byte was requested.
            call.charge_traffic(1).ok_or(DialError::Denied)?;
        }
        return Err(DialError::Denied);
    }
    let mut bytes = Vec::with_capacity(usize::try_from(capacity).unwrap_or(usize::MAX));
    let read = match &mut connection.stream {
        TargetStream::Plain(stream) => {
            let read = call.wait(stream.read_buf(&mut bytes)).await;
            call.notes.note_read(&bytes);
            read
        }
        TargetStream::Tls(stream, handshake) => {
            let read = call.wait(stream.read_buf(&mut bytes)).await;
            call.notes.note_read(&bytes);
            if let Some(identity) = &handshake.identity {
                match read {
                    Ok(0) => {}
                    Ok(_) => identity.observe_data(&bytes),
                    Err(_) => identity.observe_failure(stream),
                }
                call.notes.note_identity(identity);
            }
            // With TLS 1.3, a server rejects the client certificate only now, if it reports it at all.
            if let Some(reason) = handshake.explain_read(&read) {
                return Err(tls_error(&reason));
            }
            read
        }
        TargetStream::Broken | TargetStream::Replayed => return Err(DialError::Closed),
    };
    match read {
        Ok(count) => {
            // `with_capacity` may have rounded up.
            call.traffic = call.traffic.saturating_sub(count as u64);
            Ok(bytes)
        }
        // The TLS peer closed without `close_notify`; treat it as end of stream.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Vec::new()),
        Err(error) => Err(step_error(call, error)),
    }
}

pub(crate) async fn write(
    call: &mut CallState,
    connection: &mut TargetConnection,
    bytes: &[u8],
) -> Result<(), DialError> {
    call.charge_traffic(bytes.len() as u64).ok_or(DialError::Denied)?;
    call.notes.note_request();
    let written = match &mut connection.stream {
        TargetStream::Plain(stream) => call.wait(stream.write_all(bytes)).await,
        TargetStream::Tls(stream, handshake) => {
            let writing = call.wait(async {
                stream.write_all(bytes).await?;
                stream.flush().await
            });
            let written = writing.await;
            if let Some(identity) = handshake.identity.as_ref().filter(|_| written.is_err()) {
                identity.observe_failure(stream);
                call.notes.note_identity(identity);
            }
            written
        }
        TargetStream::Broken | TargetStream::Replayed => return Err(DialError::Closed),
    };
    written.map_err(|error| step_error(call, error))
}

async fn start_tls(
    call: &mut CallState,
    connection: &mut TargetConnection,
    name: Option<String>,
    verify: bool,
) -> Result<(), DialError> {
    let Some(target) = call.target() else { return Err(DialError::Denied) };
    let options =
        GuestTlsOptions { server_name: name, any_certificate: !verify, ..GuestTlsOptions::default() };
    let handshake = TlsHandshake::new(Arc::new(options), &Settings::new(), &target.ip().to_string());
    let handshake = handshake.map_err(|problem| tls_error(&problem.message))?;
    encrypt(call, connection, handshake).await.map(drop)
}

/// Upgrades the connection to TLS. Returns the negotiated ALPN protocol.
pub(crate) async fn secure(
    call: &mut CallState,
    connection: &mut TargetConnection,
    options: &Arc<GuestTlsOptions>,
) -> Result<Option<String>, SecureError> {
    let denied = SecureError::Failed(DialError::Denied);
    let Some(settings) = call.settings.clone() else { return Err(denied) };
    let Some(name) = call.target_name() else { return Err(denied) };
    let handshake = TlsHandshake::new(Arc::clone(options), &settings, &name).inspect_err(|problem| {
        call.notes.trouble = Some(OwnTrouble::tls_setting(&problem.key, &problem.message));
    })?;
    Ok(encrypt(call, connection, handshake).await?)
}

async fn encrypt(
    call: &mut CallState,
    connection: &mut TargetConnection,
    handshake: TlsHandshake,
) -> Result<Option<String>, DialError> {
    match std::mem::replace(&mut connection.stream, TargetStream::Broken) {
        TargetStream::Plain(stream) => {
            call.notes.note_request();
            let connected = call.wait(handshake.connect_on_task(stream)).await;
            if connected.is_err() {
                call.notes.note_hangup();
            }
            match &handshake.identity {
                Some(identity) if connected.is_err() => call.notes.note_identity(identity),
                Some(identity) => call.notes.certificate_expiry = identity.not_after(),
                None => {}
            }
            let stream = connected.map_err(|reason| tls_error(&reason))?;
            let negotiated = stream.get_ref().1.alpn_protocol();
            let negotiated = negotiated.map(|name| String::from_utf8_lossy(name).into_owned());
            connection.stream = TargetStream::Tls(Box::new(stream), handshake);
            Ok(negotiated)
        }
        already @ TargetStream::Tls(..) => {
            connection.stream = already;
            Err(DialError::Tls("TLS is already started".into()))
        }
        TargetStream::Broken | TargetStream::Replayed => Err(DialError::Closed),
    }
}

fn tls_error(reason: &str) -> DialError {
    DialError::Tls(crate::sanitize::one_line(reason, 256))
}

impl From<DialError> for SecureError {
    fn from(error: DialError) -> Self {
        Self::Failed(error)
    }
}

impl From<SettingError> for SecureError {
    fn from(problem: SettingError) -> Self {
        Self::Settings(problem.into())
    }
}

impl From<SettingError> for Problem {
    fn from(SettingError { key, message }: SettingError) -> Self {
        Self { key, message }
    }
}

/// Converts the error of a step, and notes if the node caused it.
pub(super) fn step_error(call: &mut CallState, error: io::Error) -> DialError {
    let error = dial_error(error);
    match error {
        DialError::Denied => call.notes.trouble = Some(OwnTrouble::out_of_sockets()),
        DialError::Closed => call.notes.note_hangup(),
        _ => {}
    }
    error
}

pub(crate) fn dial_error(error: io::Error) -> DialError {
    use io::ErrorKind as Kind;
    if is_local_shortage(&error) {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            tracing::warn!(%error, "health checks cannot connect: the node is out of file descriptors or \
                local ports");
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

pub(super) fn describe_result(result: Result<String, &DialError>) -> String {
    result.unwrap_or_else(|error| match error {
        DialError::Refused => "refused".to_owned(),
        DialError::TimedOut => "timed out".to_owned(),
        DialError::Unreachable => "unreachable".to_owned(),
        DialError::Closed => "closed".to_owned(),
        DialError::Denied => "denied".to_owned(),
        DialError::Tls(reason) => format!("TLS: {reason}"),
        DialError::Other(reason) => reason.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;

    #[test]
    fn local_resource_exhaustion_is_not_a_target_failure() {
        for errno in [Errno::MFILE, Errno::NFILE, Errno::ADDRNOTAVAIL, Errno::NOBUFS, Errno::NOMEM] {
            assert!(matches!(dial_error(errno.into()), DialError::Denied));
        }
        assert!(matches!(dial_error(Errno::CONNREFUSED.into()), DialError::Refused));
    }
}
