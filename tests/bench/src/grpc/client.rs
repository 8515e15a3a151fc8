//! A Nacos gRPC client: one connection with its stream for server pushes.

use super::payload::{self, Payload};
use super::wire::{Frame, Messages, Transport};
use crate::wait::TIMEOUT;
use anyhow::Context;
use bytes::Bytes;
use memchr::memmem;
use prost::Message;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(crate) const UNARY: &str = "/Request/request";
const STREAM: &str = "/BiRequestStream/requestBiStream";
pub(crate) const SUCCESS: &[u8] = br#""resultCode":200"#;
/// The error for a call that overtakes the connection's setup message.
const UNREGISTERED: &[u8] = br#""errorCode":301"#;
/// Nacos's error for a registration or subscription on a connection that its naming module has not heard of yet.
const UNKNOWN_TO_NAMING: &[u8] = b"connection already disconnect";
/// The pauses after which such a call is repeated, as SDKs repeat a failed call.
const SETUP_PAUSES: [Duration; 3] = [Duration::from_millis(500); 3];

#[derive(Debug)]
pub(crate) struct Client {
    transport: Transport,
    stream: u32,
    pushes: Messages,
}

impl Client {
    /// Connects and waits until the server accepts calls. Not every server acknowledges the setup, so this polls.
    pub(crate) async fn connect(address: SocketAddr) -> anyhow::Result<Self> {
        Self::set_up(Transport::connect(address).await?).await
    }

    /// Like [`Client::connect`], on a new `transport`.
    pub(crate) async fn set_up(mut transport: Transport) -> anyhow::Result<Self> {
        let stream = transport.open(STREAM, &payload::setup(), false);
        let mut client = Self { transport, stream, pushes: Messages::default() };
        let (probe, start) = (payload::query("none"), Instant::now());
        loop {
            let response = client.exchange(&probe).await?;
            if memmem::find(&response, UNREGISTERED).is_none() || start.elapsed() > TIMEOUT {
                return ensure_success(response).map(|_| client);
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Returns the transport, the id of the stream for pushes, and what that stream has received.
    pub(crate) fn into_parts(self) -> (Transport, u32, Messages) {
        (self.transport, self.stream, self.pushes)
    }

    /// Makes a unary call, which must succeed, and returns the encoded response.
    pub(crate) async fn call(&mut self, request: &[u8]) -> anyhow::Result<Bytes> {
        for pause in SETUP_PAUSES {
            let response = self.exchange(request).await?;
            match ensure_success(response.clone()) {
                Err(_) if memmem::find(&response, UNKNOWN_TO_NAMING).is_some() => sleep(pause).await,
                result => return result,
            }
        }
        ensure_success(self.exchange(request).await?)
    }

    async fn exchange(&mut self, request: &[u8]) -> anyhow::Result<Bytes> {
        self.transport.call(UNARY, request, |data| self.pushes.extend(data)).await
    }

    /// Waits for the next push of type `kind`. Pushes are acknowledged with the next write or wait.
    pub(crate) async fn push(&mut self, kind: &str) -> anyhow::Result<Payload> {
        loop {
            let push = self.next_push().await?;
            if push.kind() == kind {
                return Ok(push);
            }
        }
    }

    /// Like [`Client::push`], for any type.
    pub(super) async fn next_push(&mut self) -> anyhow::Result<Payload> {
        loop {
            if let Some(push) = self.buffered_push()? {
                return Ok(push);
            }
            match self.transport.frame().await? {
                Frame::Data(_, data) => self.pushes.extend(&data),
                Frame::End(_) | Frame::Closed => anyhow::bail!("the server closed the connection"),
            }
        }
    }

    /// Discards the pushes received so far and sends all acknowledgements.
    pub(crate) async fn acknowledge(&mut self) -> anyhow::Result<()> {
        while self.buffered_push()?.is_some() {}
        self.transport.flush().await
    }

    fn buffered_push(&mut self) -> anyhow::Result<Option<Payload>> {
        let Some(message) = self.pushes.pop() else { return Ok(None) };
        let push = Payload::decode(message).context("cannot decode a push")?;
        if let Some(acknowledgement) = push.acknowledgement() {
            self.transport.send(self.stream, &acknowledgement, false);
        }
        Ok(Some(push))
    }
}

fn ensure_success(response: Bytes) -> anyhow::Result<Bytes> {
    anyhow::ensure!(memmem::find(&response, SUCCESS).is_some(), "a call failed: {}", response.escape_ascii());
    Ok(response)
}
