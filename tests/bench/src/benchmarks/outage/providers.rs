//! gRPC clients that register the instances of the outage.

use super::layout::Layout;
use crate::grpc::{Session, payload};
use std::convert::Infallible;
use std::net::SocketAddr;
use tokio::task::JoinSet;

const SERVICES_PER_CLIENT: usize = 10;

/// Clients that run until this is dropped.
#[derive(Debug)]
pub(crate) struct Providers {
    _clients: JoinSet<anyhow::Result<Infallible>>,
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
                let mut provider = Session {
                    // In the network of its instances, so that the connection goes dark with them.
                    source: layout.address(first, slot),
                    members: members.to_vec(),
                    requests: services.map(register).collect(),
                };
                provider.members.rotate_left(slot % members.len());
                starting.spawn(async move { provider.open().await.map(|client| (provider, client)) });
            }
            while let Some(started) = starting.join_next().await {
                let (provider, client) = started??;
                clients.spawn(provider.run(Some(client), |_| Ok(())));
            }
        }
        Ok(Self { _clients: clients })
    }
}
