//! The gRPC connection of one process, which acknowledges pushes even while it waits for a response.

use super::decoder::{DecodeError, Decoded};
use super::fleet::Shared;
use super::layout::Replica;
use crate::grpc::payload::{self, Payload};
use crate::grpc::{Client, Frame, Message, Messages, SUCCESS, Transport, UNARY};
use anyhow::Context;
use memchr::memmem;
use prost::Message as _;
use tokio::time::{Duration, timeout};

/// Source: the Java SDK's `serverCheckTimeOut`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which an unanswered request ends the connection. The Java SDK tries three times, for 3 s each.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Times that a refused request is repeated.
const MAX_RETRIES: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) struct Connection<'a> {
    shared: &'a Shared,
    replica: Replica,
    member: usize,
    transport: Transport,
    push_stream: u32,
    pushes: Messages,
}

impl<'a> Connection<'a> {
    /// Connects from the address of `replica`, so that the connection goes dark with its zone.
    pub(super) async fn open(shared: &'a Shared, replica: Replica, member: usize) -> anyhow::Result<Self> {
        let connect = Transport::connect_from(replica.address(), shared.address(member));
        let transport = timeout(CONNECT_TIMEOUT, connect).await??.accept_gzip(shared.accepts_gzip);
        let client = timeout(REQUEST_TIMEOUT, Client::set_up(transport)).await??;
        let (transport, push_stream, pushes) = client.into_parts();
        Ok(Self { shared, replica, member, transport, push_stream, pushes })
    }

    /// Makes a unary call, which must succeed.
    pub(super) async fn call(&mut self, request: &[u8]) -> anyhow::Result<()> {
        let mut retries = 0;
        loop {
            let response =
                timeout(REQUEST_TIMEOUT, self.exchange(request)).await.context("no response")??;
            if response.list.is_some() || memmem::find(&response.payload, SUCCESS).is_some() {
                return Ok(());
            }
            anyhow::ensure!(retries < MAX_RETRIES, "a call failed: {}", response.payload.escape_ascii());
            retries += 1;
            self.listen(RETRY_DELAY).await?;
        }
    }

    /// Handles pushes for `duration`.
    pub(super) async fn listen(&mut self, duration: Duration) -> anyhow::Result<()> {
        let listening = async {
            loop {
                let frame = self.transport.frame().await?;
                self.handle(frame)?;
            }
        };
        timeout(duration, listening).await.unwrap_or(Ok(()))
    }

    async fn exchange(&mut self, request: &[u8]) -> anyhow::Result<Decoded> {
        let call = self.transport.open(UNARY, request, true);
        let mut response = Messages::default();
        let mut decoded = None;
        loop {
            match self.transport.frame().await? {
                Frame::Data(stream, data) if stream == call => response.extend(&data),
                Frame::End(stream) if stream == call => {
                    return decoded.context("a call returned an error status");
                }
                frame => self.handle(frame)?,
            }
            // Before the trailers, so that lists count in the order of their arrival.
            if let Some(message) = response.pop_message() {
                decoded = Some(self.record(message, false)?);
            }
        }
    }

    /// Handles a frame that is no part of a response.
    fn handle(&mut self, frame: Frame) -> anyhow::Result<()> {
        let Frame::Data(_, data) = frame else { anyhow::bail!("the server closed the connection") };
        self.pushes.extend(&data);
        while let Some(message) = self.pushes.pop_message() {
            let push = self.record(message, true)?;
            let acknowledgement = if push.list.is_some() {
                let id = payload::request_id(&push.payload).ok_or(DecodeError::NoRequestId)?;
                Some(payload::acknowledge("NotifySubscriberResponse", id))
            } else {
                let request = Payload::decode(push.payload).map_err(DecodeError::from)?;
                anyhow::ensure!(request.kind() != "ConnectResetRequest", "the server asked it to reconnect");
                request.acknowledgement()
            };
            if let Some(acknowledgement) = acknowledgement {
                self.transport.send(self.push_stream, &acknowledgement, false);
            }
        }
        Ok(())
    }

    fn record(&mut self, message: Message, is_push: bool) -> Result<Decoded, DecodeError> {
        let decoded = self.shared.decode(message)?;
        let mut ledger = self.shared.ledger();
        ledger.counts.bytes += self.transport.take_read_bytes();
        if let Some(list) = &decoded.list {
            ledger.receive(self.replica, self.member, list.clone(), is_push);
        }
        Ok(decoded)
    }
}
