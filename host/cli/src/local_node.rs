//! Locates the node that runs on this machine, from the settings that `muster serve` would use.

use muster_settings::{Settings, is_container};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

/// The path in a node's URL that stands for an empty context path. An empty path means `/nacos`.
pub(super) const NO_CONTEXT_PATH: &str = "/.";

/// Returns the default of `--server`. It follows the settings only in the container image: elsewhere, scripts
/// rely on the fixed address, and a machine may run several nodes.
pub(super) fn default_url() -> &'static str {
    static URL: LazyLock<String> = LazyLock::new(|| {
        let settings = is_container().then(|| Settings::discover(None).ok()).flatten();
        let url = settings.and_then(|settings| url(&settings).ok());
        url.unwrap_or_else(|| "http://127.0.0.1:8848/nacos".to_owned())
    });
    &URL
}

/// Returns the node's URL in the form of `--server`.
pub(super) fn url(settings: &Settings) -> Result<String, String> {
    let scheme = if requires_tls(settings) { "https" } else { "http" };
    let path = Some(settings.http.context_path.as_str()).filter(|path| !path.is_empty());
    Ok(format!("{scheme}://{}{}", address(settings)?, path.unwrap_or(NO_CONTEXT_PATH)))
}

pub(super) fn requires_tls(settings: &Settings) -> bool {
    settings.http.tls.enabled && !settings.http.tls.plaintext
}

/// Returns the address at which this machine reaches the node's HTTP port.
pub(super) fn address(settings: &Settings) -> Result<SocketAddr, String> {
    let mut address = settings.http.bind;
    if address.port() == 0 {
        let file = settings.node.data_dir.join("muster.ready");
        let line = std::fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))?;
        let bound = line.split_whitespace().find_map(|field| field.strip_prefix("http=")?.parse().ok());
        address = bound.ok_or_else(|| format!("{}: no HTTP address", file.display()))?;
    }
    Ok(reachable(address))
}

/// Replaces a wildcard address with loopback.
pub(super) fn reachable(mut address: SocketAddr) -> SocketAddr {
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
            assert_eq!(
                url(&Settings::parse("f", &format!("[http]\n{http}"), []).unwrap()).unwrap(),
                expected
            );
        }
    }
}
