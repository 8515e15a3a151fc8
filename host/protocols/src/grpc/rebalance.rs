//! Connection rebalancing: counts connections and asks clients to reconnect to other members.
//!
//! Source: Nacos `ServerLoaderController`, `ConnectionManager.loadCount`.

use super::GrpcServer;
use super::connection::{Connection, ConnectionSource, ServerRequest};
use super::counters::increment;
use super::encoded::EncodedMessage;
use super::payload::encode_server_request;
use futures_util::future::BoxFuture;
use muster_api::members::{GrpcConnection, GrpcConnectionInfo, GrpcConnectionLabels};
use muster_core::Millis;
use serde::Serialize;
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The server to which a client is redirected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectTarget {
    ip: String,
    port: String,
}

impl RedirectTarget {
    /// Parses `ip:port`.
    pub fn parse(text: &str) -> Option<Self> {
        let (ip, port) = text.trim().rsplit_once(':')?;
        let _: NonZeroU16 = port.parse().ok()?;
        let is_host = !ip.is_empty() && !ip.contains(['/', ',', ' ']);
        is_host.then(|| Self { ip: ip.into(), port: port.into() })
    }
}

/// `ConnectResetRequest`: asks a client to reconnect to the given server, or to any other.
#[derive(Debug)]
struct ResetRequest {
    target: Option<RedirectTarget>,
    queued_at: Millis,
}

/// The fields specific to a reset request.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResetBody<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    server_ip: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    server_port: Option<&'a str>,
    connection_id: &'a str,
}

impl ServerRequest for ResetRequest {
    fn needs_login(&self) -> bool {
        false
    }

    fn encode(&self, id: u64, connection: &Connection) -> EncodedMessage {
        let (server_ip, server_port) =
            self.target.as_ref().map(|target| (&*target.ip, &*target.port)).unzip();
        let body = ResetBody { server_ip, server_port, connection_id: &connection.id };
        encode_server_request("ConnectResetRequest", "internal", id, &body).into()
    }

    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        connection.record_ignored_reset(self.queued_at);
        Box::pin(std::future::ready(()))
    }
}

/// Connection counts of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Client connections that have completed setup.
    pub clients: usize,
    /// All connections.
    pub total: usize,
}

impl GrpcServer {
    /// Returns the connection counts.
    pub fn connection_counts(&self) -> ConnectionCounts {
        let all = self.connections.all();
        ConnectionCounts {
            clients: all.iter().filter(|connection| is_client(connection)).count(),
            total: all.len(),
        }
    }

    /// Returns all clients by connection id, in Nacos's format.
    pub fn client_connections(&self) -> BTreeMap<String, GrpcConnection> {
        let all = self.connections.all();
        let clients = all.iter().filter(|connection| is_client(connection));
        clients.map(|connection| (connection.id.to_string(), connection_view(connection))).collect()
    }

    /// Asks one client to reconnect to `redirect` or to any other server. Returns whether the client exists.
    pub fn reload_client(&self, id: &str, redirect: Option<&RedirectTarget>) -> bool {
        let connection = self.connections.get(id).filter(|connection| is_client(connection));
        connection.is_some_and(|connection| {
            self.reset(&connection, redirect);
            true
        })
    }

    /// Asks the clients in excess of `keep` to reconnect elsewhere, and returns their number.
    pub fn reload(&self, keep: usize, redirect: Option<&RedirectTarget>) -> usize {
        let clients = self.clients_newest_first();
        let surplus = clients.len().saturating_sub(keep);
        clients.iter().take(surplus).for_each(|connection| self.reset(connection, redirect));
        surplus
    }

    /// Asks one client to reconnect for each `ip:port` in `targets`; returns how many were asked.
    pub fn redirect<'a>(&self, targets: impl Iterator<Item = &'a str>) -> usize {
        let mut redirected = 0;
        for (connection, target) in self.clients_newest_first().iter().zip(targets) {
            self.reset(connection, RedirectTarget::parse(target).as_ref());
            redirected += 1;
        }
        redirected
    }

    /// Returns the clients in redirect order: newest first, because they have the least state to register
    /// again.
    pub fn clients_newest_first(&self) -> Vec<Arc<Connection>> {
        let mut clients = self.connections.all();
        clients.retain(|connection| is_client(connection));
        clients.sort_by_key(|connection| std::cmp::Reverse(connection.since));
        clients
    }

    fn reset(&self, connection: &Arc<Connection>, redirect: Option<&RedirectTarget>) {
        increment(&self.metrics.resets);
        connection.mark_moving();
        let target = redirect.cloned();
        let now = self.clock.now();
        connection.send_request(now, Arc::new(ResetRequest { target, queued_at: now }));
    }
}

fn is_client(connection: &Connection) -> bool {
    connection.source == ConnectionSource::Sdk && connection.setup().is_some()
}

fn connection_view(connection: &Connection) -> GrpcConnection {
    let setup = connection.setup().cloned().unwrap_or_default();
    let meta_info = GrpcConnectionInfo {
        connect_type: "GRPC".into(),
        connection_id: connection.id.to_string(),
        client_ip: connection.client_ip().to_string(),
        remote_ip: connection.ip.to_string(),
        remote_port: connection.remote.port(),
        version: setup.agent.to_string(),
        app_name: setup.app.to_string(),
        tenant: setup.tenant.to_string(),
        create_time: connection.since.0,
        last_active_time: connection.last_active().0,
        tls_protected: connection.tls.load(Ordering::Relaxed),
        labels: GrpcConnectionLabels {
            source: connection.source.as_str().into(),
            module: setup.module.to_string(),
        },
        sdk_source: connection.source == ConnectionSource::Sdk,
        cluster_source: connection.source == ConnectionSource::Cluster,
    };
    GrpcConnection { connected: !connection.close.is_cancelled(), traced: false, meta_info }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_target_needs_host_and_port() {
        let target = RedirectTarget { ip: "10.0.0.2".into(), port: "8848".into() };
        assert_eq!(RedirectTarget::parse(" 10.0.0.2:8848"), Some(target));
        assert!(["", ":1", "a", "a:b", "a:70000"].iter().all(|text| RedirectTarget::parse(text).is_none()));
    }
}
