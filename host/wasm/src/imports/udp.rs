//! The `udp` interface: datagrams to the target of the current check, within the limits of `dial`.

use super::dial::{DialResult, describe_result, step_error};
use crate::bindings::since_v0_1_8::dial::DialError;
use crate::bindings::since_v0_1_8::udp::{Host, HostSocket};
use crate::call_clock::timeout;
use crate::net::datagram::{TargetSocket, is_unicast};
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::trace::HostCallSource;
use crate::trace::json::TraceBytes;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;
use wasmtime::component::Resource;

/// Size of the IPv4 and UDP headers. Charged with each datagram sent, so that empty ones are limited too.
const HEADER_BYTES: u64 = 28;

impl Host for GuestState {
    async fn open(&mut self) -> DialResult<Resource<TargetSocket>> {
        let started = Instant::now();
        let call = &mut self.call;
        let result = match call.begin_host_call::<Result<(), DialError>>("udp.open", |_| Value::Null)? {
            HostCallSource::Replayed(result) => result.map(|()| TargetSocket::replayed()),
            HostCallSource::Live(pending) => {
                // Datagrams are never part of a cached prefix.
                call.replay.next_reply(|_| false)?;
                call.replay.stop_recording();
                let result = open(call).await;
                call.end_host_call(&pending, started, || result.as_ref().map(drop).map_err(Clone::clone));
                result
            }
        };
        call.log_host_call("udp.open", started, || {
            describe_result(result.as_ref().map(|_| "opened".to_owned()))
        });
        Ok(match result {
            Ok(socket) => {
                let socket = self.table.push(socket)?;
                self.call.open_connections += 1;
                Ok(socket)
            }
            Err(error) => Err(error),
        })
    }
}

impl HostSocket for GuestState {
    async fn send(&mut self, this: Resource<TargetSocket>, datagram: Vec<u8>) -> DialResult<()> {
        let started = Instant::now();
        let socket = self.table.get(&this)?;
        let call = &mut self.call;
        let pending =
            match call.begin_host_call("udp.send", |encoder| json!({"bytes": encoder.bytes(&datagram)}))? {
                HostCallSource::Replayed(result) => return Ok(result),
                HostCallSource::Live(pending) => pending,
            };
        let result = match call.charge_traffic((datagram.len() as u64 + HEADER_BYTES) * socket.peers()) {
            Some(()) => call.wait(socket.send(&datagram)).await.map_err(|error| step_error(call, error)),
            None => Err(DialError::Denied),
        };
        call.log_host_call("udp.send", started, || {
            describe_result(result.as_ref().map(|()| format!("{} bytes", datagram.len())))
        });
        call.log_data(&datagram, &[]);
        call.end_host_call(&pending, started, || result.clone());
        Ok(result)
    }

    async fn receive(
        &mut self,
        this: Resource<TargetSocket>,
        timeout_ms: Option<u32>,
    ) -> DialResult<Vec<u8>> {
        let started = Instant::now();
        let socket = self.table.get_mut(&this)?;
        let call = &mut self.call;
        let source = call.begin_host_call::<Result<TraceBytes, DialError>>(
            "udp.receive",
            |_| json!({"timeout-ms": timeout_ms}),
        )?;
        let pending = match source {
            HostCallSource::Replayed(result) => return Ok(result.map(|bytes| bytes.0)),
            HostCallSource::Live(pending) => pending,
        };
        let result = receive(call, socket, timeout_ms).await;
        call.log_host_call("udp.receive", started, || {
            describe_result(result.as_ref().map(|datagram| format!("{} bytes", datagram.len())))
        });
        call.log_data(&[], result.as_deref().unwrap_or_default());
        call.end_host_call(&pending, started, || result.clone().map(TraceBytes));
        Ok(result)
    }

    async fn drop(&mut self, this: Resource<TargetSocket>) -> wasmtime::Result<()> {
        self.table.delete(this)?;
        self.call.open_connections = self.call.open_connections.saturating_sub(1);
        Ok(())
    }
}

async fn open(call: &mut CallState) -> Result<TargetSocket, DialError> {
    let mut addresses = call.scope.route_mut().ok_or(DialError::Denied)?.begin_attempt();
    addresses.retain(|address| is_unicast(address.ip()));
    if addresses.is_empty() {
        return Err(DialError::Unreachable);
    }
    call.charge_connection().ok_or(DialError::Denied)?;
    TargetSocket::connect(addresses).await.map_err(|error| step_error(call, error))
}

async fn receive(
    call: &mut CallState,
    socket: &mut TargetSocket,
    timeout_ms: Option<u32>,
) -> Result<Vec<u8>, DialError> {
    // A timeout beyond the call's deadline has no effect.
    let limit =
        timeout_ms.map(|ms| Duration::from_millis(ms.into())).filter(|limit| *limit < call.remaining());
    let received = match limit {
        None => call.wait(socket.receive()).await,
        Some(limit) => call.wait(timeout(limit, socket.receive())).await.map_err(|_| DialError::TimedOut)?,
    };
    let (datagram, sender) = received.map_err(|error| step_error(call, error))?;
    call.scope.note_reached(sender);
    call.notes.note_answer();
    call.charge_traffic(datagram.len() as u64).ok_or(DialError::Denied)?;
    Ok(datagram)
}
