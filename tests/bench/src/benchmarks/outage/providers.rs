//! gRPC clients that register instances, and move to the next member when theirs is silent, as SDKs do.

use super::layout::Layout;
use crate::grpc::{Client, Transport, payload};
use crate::wait::with_timeout;
use bytes::Bytes;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::task::JoinSet;
use tokio::time::{Duration, sleep, timeout};

const SERVICES_PER_CLIENT: usize = 10;
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Silence after which a client gives up its connection.
const MAX_SILENCE: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// Clients that run until this is dropped.
#[derive(Debug)]
pub(crate) struct Providers {
    _clients: JoinSet<()>,
}

impl Providers {
    /// Spreads clients over `members`, and returns once they have registered all instances.
    pub(crate) async fn start(layout: Layout, members: &[SocketAddr]) -> anyhow::Result<Self> {
        let mut clients = JoinSet::new();
        let per_client = SERVICES_PER_CLIENT.max(layout.interfaces);
        for first in (0..layout.services).step_by(per_client) {
            let mut starting = JoinSet::new();
            for slot in 0..layout.size {
                let services = first..layout.services.min(first + per_client);
                let register = |service| {
                    payload::register_at(&layout.name(service), &layout.address(service, slot).to_string())
                };
                let mut provider = Provider {
                    source: layout.address(first, slot),
                    members: members.to_vec(),
                    registrations: services.map(register).collect(),
                };
                provider.members.rotate_left(slot % members.len());
                starting.spawn(async move { provider.register().await.map(|client| (provider, client)) });
            }
            while let Some(started) = starting.join_next().await {
                let (provider, client) = started??;
                clients.spawn(provider.run(client));
            }
        }
        Ok(Self { _clients: clients })
    }
}

struct Provider {
    /// In the network of its instances, so that the connection goes dark with them.
    source: Ipv4Addr,
    /// The first is in use.
    members: Vec<SocketAddr>,
    registrations: Vec<Bytes>,
}

impl Provider {
    async fn register(&self) -> anyhow::Result<Client> {
        let transport =
            timeout(CONNECT_TIMEOUT, Transport::connect_from(self.source, self.members[0])).await??;
        with_timeout("registrations", async {
            let mut client = Client::set_up(transport).await?;
            for registration in &self.registrations {
                client.call(registration).await?;
            }
            Ok(client)
        })
        .await
    }

    async fn run(mut self, client: Client) {
        keep_alive(client).await;
        loop {
            self.members.rotate_left(1);
            match self.register().await {
                Ok(client) => keep_alive(client).await,
                Err(_) => sleep(RECONNECT_DELAY).await,
            }
        }
    }
}

/// Returns when the member closes the connection, sends the client away, or is silent.
async fn keep_alive(mut client: Client) {
    let request = payload::health_check();
    while timeout(KEEP_ALIVE, client.push("ConnectResetRequest")).await.is_err() {
        if !matches!(timeout(MAX_SILENCE, client.call(&request)).await, Ok(Ok(_))) {
            return;
        }
    }
}
