//! Locates the node that runs on this machine.
//!
//! A running node records its endpoint in its data directory, because its settings file may change
//! at any time.

use crate::Failure;
use http::Uri;
use muster_base::atomic_file::{self, Fsync};
use muster_settings::{Settings, discover_data_dir, is_container};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

/// The path in a node's URL that stands for an empty context path. An empty path means `/nacos`.
pub const NO_CONTEXT_PATH: &str = "/.";
const ENDPOINT_FILE: &str = "muster.endpoint";
const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8848);

/// The node that commands contact by default. Outside the container image it must have the default address,
/// because scripts rely on that address, and a machine may run several nodes.
static DEFAULT_NODE: LazyLock<Option<Endpoint>> = LazyLock::new(|| {
    Endpoint::discover(None).ok().filter(|endpoint| is_container() || endpoint.address == DEFAULT_ADDRESS)
});

/// Returns the default of `--server`.
pub fn default_url() -> &'static str {
    static URL: LazyLock<String> = LazyLock::new(|| {
        DEFAULT_NODE.as_ref().map_or_else(|| format!("http://{DEFAULT_ADDRESS}/nacos"), Endpoint::url)
    });
    &URL
}

/// Returns the certificate of the default node in DER, if `url` is that node's.
pub(crate) fn own_certificate(url: &Uri) -> Option<Vec<u8>> {
    let is_addressed = |node: &&Endpoint| url.authority().is_some_and(|to| *to == *node.address.to_string());
    // A node that is still starting has recorded none.
    let configured = || {
        let file = Settings::discover(None).ok()?.http.tls.certificate?;
        Some(muster_client::read_certificates(&file).ok()?.first()?.to_vec())
    };
    DEFAULT_NODE.as_ref().filter(is_addressed)?.certificate.clone().or_else(configured)
}

/// The route from this machine to a node's HTTP port.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    pub address: SocketAddr,
    pub context_path: String,
    pub requires_tls: bool,
    pub requires_certificate: bool,
    /// The certificate that the port presents, in DER. Its file may have been replaced since.
    #[serde(default)]
    pub certificate: Option<Vec<u8>>,
}

impl Endpoint {
    /// Returns the endpoint of a node with these settings that listens on `bound`.
    fn new(settings: &Settings, bound: SocketAddr) -> Self {
        let tls = &settings.http.tls;
        Self {
            address: reachable(bound),
            context_path: settings.http.context_path.clone(),
            requires_tls: tls.enabled && !tls.plaintext,
            requires_certificate: tls.mutual,
            certificate: None,
        }
    }

    /// Returns what the node has recorded, or else what its settings say. `config` is as for `muster serve`.
    pub fn discover(config: Option<&Path>) -> Result<Self, Failure> {
        let recorded =
            discover_data_dir(config).and_then(|directory| fs::read(directory.join(ENDPOINT_FILE)).ok());
        if let Some(endpoint) = recorded.and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
            return Ok(endpoint);
        }
        let settings = Settings::discover(config).map_err(Failure::failed)?;
        Ok(Self::new(&settings, bound_address(&settings)?))
    }

    /// Returns whether commands use TLS. They prefer it, because the status names the clients that do not.
    pub const fn uses_tls(&self) -> bool {
        self.requires_tls || self.certificate.is_some()
    }

    /// Returns the URL in the form of `--server`.
    fn url(&self) -> String {
        let scheme = if self.uses_tls() { "https" } else { "http" };
        let path = Some(self.context_path.as_str()).filter(|path| !path.is_empty());
        format!("{scheme}://{}{}", self.address, path.unwrap_or(NO_CONTEXT_PATH))
    }
}

/// The record of a running node's endpoint. Dropping it removes the file.
pub struct EndpointFile {
    path: PathBuf,
    endpoint: Endpoint,
}

impl EndpointFile {
    pub fn create(settings: &Settings, bound: SocketAddr, certificate: Option<Vec<u8>>) -> Self {
        let path = settings.node.data_dir.join(ENDPOINT_FILE);
        let file = Self { path, endpoint: Endpoint { certificate, ..Endpoint::new(settings, bound) } };
        file.write();
        file
    }

    /// Records reloaded TLS settings. The address and the context path change only with a restart.
    pub fn update_tls(&mut self, settings: &Settings, certificate: Option<Vec<u8>>) {
        let context_path = std::mem::take(&mut self.endpoint.context_path);
        self.endpoint =
            Endpoint { context_path, certificate, ..Endpoint::new(settings, self.endpoint.address) };
        self.write();
    }

    fn write(&self) {
        let json = serde_json::to_vec(&self.endpoint).map_err(io::Error::from);
        if let Err(error) = json.and_then(|json| atomic_file::write(&self.path, &json, 0o600, Fsync::Never)) {
            tracing::warn!(
                file = %self.path.display(),
                %error,
                "failed to record the endpoint; `muster health` will rely on the settings"
            );
            self.remove();
        }
    }

    fn remove(&self) {
        // The file may not exist, and the next start replaces it.
        let _ = fs::remove_file(&self.path);
    }
}

impl Drop for EndpointFile {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Returns the address of the HTTP port.
fn bound_address(settings: &Settings) -> Result<SocketAddr, Failure> {
    if settings.http.bind.port() != 0 {
        return Ok(settings.http.bind);
    }
    let file = settings.node.data_dir.join("muster.ready");
    let line =
        fs::read_to_string(&file).map_err(|error| Failure::failed(format!("{}: {error}", file.display())))?;
    let bound = line.split_whitespace().find_map(|field| field.strip_prefix("http=")?.parse().ok());
    bound.ok_or_else(|| Failure::failed(format!("{}: no HTTP address", file.display())))
}

/// Replaces a wildcard address with loopback.
pub fn reachable(mut address: SocketAddr) -> SocketAddr {
    // `[::]` accepts IPv4 too, and containers often have no `::1`.
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_follows_the_settings() {
        for (http, expected) in [
            ("", "http://127.0.0.1:8848/nacos"),
            ("bind = '0.0.0.0:1'\ncontext-path = '/r'", "http://127.0.0.1:1/r"),
            ("bind = '[::1]:2'\ncontext-path = ''", "http://[::1]:2/."),
        ] {
            let settings = Settings::parse("f", &format!("[http]\n{http}"), []).unwrap();
            assert_eq!(Endpoint::new(&settings, settings.http.bind).url(), expected);
        }
    }
}
