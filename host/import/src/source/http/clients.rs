//! Lists the clients that are connected to a server.

use super::Server;
use super::api::text;
use crate::source::error::Error;
use serde_json::Value;

/// The gRPC connection of an SDK.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    /// The address that the client states.
    pub ip: String,
    /// Its application, if it names one.
    pub app: String,
    /// `naming` or `config`.
    pub module: String,
    /// The SDK and its version.
    pub sdk: String,
}

impl Server {
    /// Returns the connections to this server. Those to other servers of its cluster are not among them.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn connections(&self) -> Result<Vec<Connection>, Error> {
        let path = self.0.pick("/v2/core/loader/current", "/v3/admin/core/loader/current");
        let read = |meta: &Value| Connection {
            ip: text(meta, "clientIp"),
            app: text(meta, "appName"),
            module: text(&meta["labels"], "module"),
            sdk: text(meta, "version"),
        };
        self.0.session.get(path, &[]).await?.read(|all| {
            let all = all.as_object()?.values().map(|connection| &connection["metaInfo"]);
            Some(all.filter(|meta| meta["labels"]["source"] != "cluster").map(read).collect())
        })
    }
}
