//! Registry of the node's connections, with counts per client address.

use super::GrpcOptions;
use super::connection::Connection;
use crate::by_address::{ConnectionTicket, ConnectionsByAddress};
use arcstr::ArcStr;
use dashmap::DashMap;
use parking_lot::Mutex;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct ConnectionRegistry {
    by_id: DashMap<ArcStr, Arc<Connection>>,
    by_ip: Mutex<ConnectionsByAddress<Arc<Connection>>>,
}

impl ConnectionRegistry {
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn get(&self, id: &str) -> Option<Arc<Connection>> {
        self.by_id.get(id).map(|entry| entry.value().clone())
    }

    /// Admits a connection, unless it exceeds a limit. If the node is full, evicts the newest connection of
    /// the address with the most, so that established clients keep their instances.
    pub(super) fn add(
        &self,
        connection: &Arc<Connection>,
        options: &GrpcOptions,
    ) -> Option<ConnectionTicket> {
        let mut by_ip = self.by_ip.lock();
        let address = connection.remote.ip();
        if by_ip.count(address) >= options.max_connections_per_client {
            return None;
        }
        if by_ip.len() >= options.max_connections {
            let (newest, _) = by_ip.heaviest().next_back().filter(|_| by_ip.is_below_share(address))?;
            let evicted = by_ip.remove(newest)?;
            tracing::warn!(
                connection = &*evicted.id,
                "grpc.max-connections is reached; closing a connection of the address that has the most"
            );
            evicted.close.cancel();
        }
        self.by_id.insert(connection.id.clone(), connection.clone());
        Some(by_ip.insert(address, connection.clone()))
    }

    pub(super) fn remove(&self, connection: &Connection, ticket: ConnectionTicket) {
        self.by_id.remove(&connection.id);
        self.by_ip.lock().remove(ticket);
    }

    pub(super) fn all(&self) -> Vec<Arc<Connection>> {
        self.by_id.iter().map(|entry| entry.value().clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection::ConnectionSource;
    use super::*;
    use muster_core::Millis;

    fn connection(address: &str) -> Arc<Connection> {
        Arc::new(Connection::new(Millis(1), address.parse().unwrap(), ConnectionSource::Sdk))
    }

    #[test]
    fn connections_are_limited_per_node_and_per_address() {
        let options =
            GrpcOptions { max_connections: 3, max_connections_per_client: 2, ..GrpcOptions::default() };
        let registry = ConnectionRegistry::default();
        let [a, b, c, d] = ["10.0.0.1:1", "[::ffff:10.0.0.1]:2", "10.0.0.1:3", "10.0.0.2:1"].map(connection);
        let [ticket_a, ticket_b] = [&a, &b].map(|connection| registry.add(connection, &options).unwrap());
        assert_eq!(registry.add(&c, &options), None, "exceeds the limit per address");
        let ticket_d = registry.add(&d, &options).unwrap();
        assert_eq!(registry.add(&connection("10.0.0.2:2"), &options), None, "exceeds the limit per node");
        let e = connection("10.0.0.3:1");
        let ticket_e = registry.add(&e, &options).unwrap();
        assert_eq!([&a, &b, &d].map(|connection| connection.close.is_cancelled()), [false, true, false]);
        for (connection, ticket) in [(a, ticket_a), (b, ticket_b), (d, ticket_d), (e, ticket_e)] {
            registry.remove(&connection, ticket);
        }
        assert_eq!((registry.len(), registry.by_ip.lock().len()), (0, 0));
    }
}
