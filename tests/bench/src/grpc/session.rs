//! A client that moves to the next member when its own is silent or sends it away, as SDKs do.

use super::payload::{self, Payload};
use super::{Client, Transport};
use crate::wait::with_timeout;
use bytes::Bytes;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::time::{Duration, sleep, timeout};

const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Silence after which a client gives up its connection.
const MAX_SILENCE: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) source: Ipv4Addr,
    /// The first is in use.
    pub(crate) members: Vec<SocketAddr>,
    /// The registrations and subscriptions, which every connection repeats.
    pub(crate) requests: Vec<Bytes>,
}

impl Session {
    /// Connects to the first member, and sends the requests.
    pub(crate) async fn open(&self) -> anyhow::Result<Client> {
        let transport =
            timeout(CONNECT_TIMEOUT, Transport::connect_from(self.source, self.members[0])).await??;
        with_timeout("registrations and subscriptions", async {
            let mut client = Client::set_up(transport).await?;
            for request in &self.requests {
                client.call(request).await?;
            }
            Ok(client)
        })
        .await
    }

    /// Stays connected, beginning with `client` if there is one. Ends only with an error of `on_push`.
    pub(crate) async fn run(
        mut self,
        mut client: Option<Client>,
        mut on_push: impl FnMut(&Payload) -> anyhow::Result<()>,
    ) -> anyhow::Result<Infallible> {
        loop {
            if client.is_none() {
                client = self.open().await.ok();
            }
            match client.take() {
                Some(client) => keep_alive(client, &mut on_push).await?,
                None => sleep(RECONNECT_DELAY).await,
            }
            self.members.rotate_left(1);
        }
    }
}

/// Returns when the member closes the connection, sends the client away, or is silent.
async fn keep_alive(
    mut client: Client,
    on_push: &mut impl FnMut(&Payload) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let request = payload::health_check();
    loop {
        match timeout(KEEP_ALIVE, client.next_push()).await {
            Ok(Ok(push)) if push.kind() != "ConnectResetRequest" => on_push(&push)?,
            Ok(_) => return Ok(()),
            Err(_) => {
                if !matches!(timeout(MAX_SILENCE, client.call(&request)).await, Ok(Ok(_))) {
                    return Ok(());
                }
            }
        }
    }
}
