//! `muster plugin grant|revoke|grants`: manages the cluster's host and secret grants for health checks.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::failed;
use super::versions::{PATH, encode};
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use serde_json::Value;
use std::fmt::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct GrantChangeArgs {
    /// Name of the health check
    #[arg(value_name = "NAME")]
    name: String,
    /// Hosts other than its targets: a name, address or network with a port, a port range (8000-8100) or "*"
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Names of the secrets that service settings may pass to it
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    secrets: Vec<String>,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct GrantArgs {
    #[command(flatten)]
    change: GrantChangeArgs,
    /// Revoke all cluster-wide grants of the plugin
    #[arg(long)]
    clear: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RevokeArgs {
    #[command(flatten)]
    change: GrantChangeArgs,
    /// Revoke all cluster-wide grants of the plugin
    #[arg(long, conflicts_with_all = ["hosts", "secrets"])]
    all: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct GrantListArgs {
    /// Name of the health check [default: all]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl GrantChangeArgs {
    fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.secrets.is_empty()
    }

    async fn request(&self, action: &str, extra_query: &str) -> Result<Value, Failure> {
        let (name, hosts) = (encode(&self.name), encode(&self.hosts.join(",")));
        let secrets = encode(&self.secrets.join(","));
        let path = format!("{PATH}/{action}?name={name}&hosts={hosts}&secrets={secrets}{extra_query}");
        self.server.request(Method::POST, &path, Bytes::new()).await.map_err(failed)
    }
}

pub(super) fn grant(grant: &GrantArgs) -> Result<u8, Failure> {
    let change = &grant.change;
    let response = runtime()?.block_on(async {
        match (grant.clear, change.is_empty()) {
            (true, true) => change.request("revoke", "&all=true").await,
            (true, false) => Err(Failure::new(
                exit::USAGE,
                "--clear revokes all grants and cannot be combined with --hosts or --secrets",
            )),
            (false, _) => change.request("grant", "").await,
        }
    })?;
    change.server.print(&as_text(&response));
    Ok(exit::OK)
}

pub(super) fn revoke(revoke: &RevokeArgs) -> Result<u8, Failure> {
    let extra_query = if revoke.all { "&all=true" } else { "" };
    let response = runtime()?.block_on(revoke.change.request("revoke", extra_query))?;
    revoke.change.server.print(&as_text(&response));
    Ok(exit::OK)
}

pub(super) fn show(show: &GrantListArgs) -> Result<u8, Failure> {
    let name = show.name.as_deref().map(|name| format!("?name={}", encode(name))).unwrap_or_default();
    let path = format!("{PATH}/grants{name}");
    let data = runtime()?.block_on(show.server.request(Method::GET, &path, Bytes::new())).map_err(failed)?;
    if show.output.is_structured() {
        print_line(&show.output.format(&data));
        return Ok(exit::OK);
    }
    let sections: Vec<String> = data.as_array().into_iter().flatten().map(as_text).collect();
    show.server.print(&sections.join("\n"));
    Ok(exit::OK)
}

/// Formats a plugin's requested, granted and effective access.
fn as_text(plugin: &Value) -> String {
    let name = plugin["name"].as_str().unwrap_or("-");
    let mut text = name.to_owned();
    if plugin["loaded"] == false {
        text.push_str("  (not loaded)");
    }
    let requested = &plugin["requested"];
    let sealed = list(&requested["sealedSecrets"]);
    let mut requests = format!(
        "hosts {}; secrets in the settings {}",
        list(&requested["hosts"]),
        list(&requested["secretSettings"])
    );
    if sealed != "-" {
        let _ = write!(requests, " (sealed: {sealed})");
    }
    let _ = write!(text, "\n  requested       {requests}");
    for (label, key) in [("node grants", "byFile"), ("cluster grants", "byCluster"), ("effective", "inForce")]
    {
        let (hosts, secrets) = (list(&plugin[key]["hosts"]), list(&plugin[key]["secrets"]));
        let _ = write!(text, "\n  {label:<15} hosts {hosts}; secrets {secrets}");
        if plugin[key]["taken"] == false {
            text.push_str(" (ignored by this node: plugins.cluster-grants = false)");
        }
        let limits =
            plugin[key]["limits"].as_object().into_iter().flatten().filter(|(_, max)| !max.is_null());
        let limits: Vec<String> = limits.map(|(limit, max)| format!("{limit} {max}")).collect();
        if !limits.is_empty() {
            let _ = write!(text, "; at most {}", limits.join(", "));
        }
    }
    text
}

fn list(value: &Value) -> String {
    let texts: Vec<&str> = value.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if texts.is_empty() { "-".into() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn output_shows_requested_granted_and_effective() {
        let plugin = json!({
            "name": "PING", "loaded": true,
            "requested": {"hosts": ["auth.example:443"], "secretSettings": ["token"], "sealedSecrets": ["token"]},
            "byFile": {"hosts": [], "secrets": ["one"], "limits": {"connections": 4, "cpuMillis": null}},
            "byCluster": {"hosts": ["10.0.0.0/8:443"], "secrets": ["two"], "taken": true},
            "inForce": {"hosts": ["auth.example:443 within 10.0.0.0/8"], "secrets": ["one", "two"]},
        });
        let expected = "PING\n  \
            requested       hosts auth.example:443; secrets in the settings token (sealed: token)\n  \
            node grants     hosts -; secrets one; at most connections 4\n  \
            cluster grants  hosts 10.0.0.0/8:443; secrets two\n  \
            effective       hosts auth.example:443 within 10.0.0.0/8; secrets one, two";
        assert_eq!(as_text(&plugin), expected);
    }
}
