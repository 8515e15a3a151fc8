//! `muster plugin grant|revoke|grants`: manages the cluster's host and secret grants for health checks.

use super::super::node_api::Server;
use super::super::{Failure, exit, print_line, runtime};
use super::versions::{PATH, encode};
use super::{failed, pretty};
use http::Method;
use hyper::body::Bytes;
use serde_json::Value;
use std::fmt::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct Change {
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
    server: Server,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Grant {
    #[command(flatten)]
    change: Change,
    /// Revoke all cluster-wide grants of the plugin
    #[arg(long)]
    clear: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Revoke {
    #[command(flatten)]
    change: Change,
    /// Revoke all cluster-wide grants of the plugin
    #[arg(long, conflicts_with_all = ["hosts", "secrets"])]
    all: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Show {
    /// Name of the health check [default: all]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: Server,
}

impl Change {
    fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.secrets.is_empty()
    }

    async fn ask(&self, what: &str, more: &str) -> Result<Value, Failure> {
        let (name, hosts) = (encode(&self.name), encode(&self.hosts.join(",")));
        let secrets = encode(&self.secrets.join(","));
        let path = format!("{PATH}/{what}?name={name}&hosts={hosts}&secrets={secrets}{more}");
        self.server.ask(Method::POST, &path, Bytes::new()).await.map_err(failed)
    }
}

pub(super) fn grant(grant: &Grant) -> Result<u8, Failure> {
    let change = &grant.change;
    let shown = runtime()?.block_on(async {
        match (grant.clear, change.is_empty()) {
            (true, true) => change.ask("revoke", "&all=true").await,
            (true, false) => {
                Err(Failure::new(exit::USAGE, "--clear revokes all grants and cannot be combined with --hosts or --secrets"))
            }
            (false, _) => change.ask("grant", "").await,
        }
    })?;
    change.server.print(&as_text(&shown));
    Ok(exit::OK)
}

pub(super) fn revoke(revoke: &Revoke) -> Result<u8, Failure> {
    let more = if revoke.all { "&all=true" } else { "" };
    let shown = runtime()?.block_on(revoke.change.ask("revoke", more))?;
    revoke.change.server.print(&as_text(&shown));
    Ok(exit::OK)
}

pub(super) fn show(show: &Show) -> Result<u8, Failure> {
    let name = show.name.as_deref().map(|name| format!("?name={}", encode(name))).unwrap_or_default();
    let path = format!("{PATH}/grants{name}");
    let data = runtime()?.block_on(show.server.ask(Method::GET, &path, Bytes::new())).map_err(failed)?;
    if show.json {
        print_line(&pretty(&data));
        return Ok(exit::OK);
    }
    let all: Vec<String> = data.as_array().into_iter().flatten().map(as_text).collect();
    show.server.print(&all.join("\n"));
    Ok(exit::OK)
}

/// Formats a plugin's requested, granted and effective access.
fn as_text(one: &Value) -> String {
    let name = one["name"].as_str().unwrap_or("-");
    let mut text = name.to_owned();
    if one["loaded"] == false {
        text.push_str("  (not loaded)");
    }
    let requested = &one["requested"];
    let sealed = list(&requested["sealedSecrets"]);
    let mut asks = format!(
        "hosts {}; secrets in the settings {}",
        list(&requested["hosts"]),
        list(&requested["secretSettings"])
    );
    if sealed != "-" {
        let _ = write!(asks, " (sealed: {sealed})");
    }
    let _ = write!(text, "\n  requested       {asks}");
    for (words, key) in [("node grants", "byFile"), ("cluster grants", "byCluster"), ("effective", "inForce")]
    {
        let (hosts, secrets) = (list(&one[key]["hosts"]), list(&one[key]["secrets"]));
        let _ = write!(text, "\n  {words:<15} hosts {hosts}; secrets {secrets}");
        if one[key]["taken"] == false {
            text.push_str(" (ignored by this node: plugins.cluster-grants = false)");
        }
        let limits = one[key]["limits"].as_object().into_iter().flatten().filter(|(_, most)| !most.is_null());
        let limits: Vec<String> = limits.map(|(limit, most)| format!("{limit} {most}")).collect();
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
    fn both_sides_and_what_they_come_to_are_seen_at_a_glance() {
        let one = json!({
            "name": "PING", "loaded": true,
            "requested": {"hosts": ["auth.example:443"], "secretSettings": ["token"], "sealedSecrets": ["token"]},
            "byFile": {"hosts": [], "secrets": ["one"], "limits": {"connections": 4, "cpuMillis": null}},
            "byCluster": {"hosts": ["10.0.0.0/8:443"], "secrets": ["two"], "taken": true},
            "inForce": {"hosts": ["auth.example:443 within 10.0.0.0/8"], "secrets": ["one", "two"]},
        });
        let wanted = "PING\n  \
            requested       hosts auth.example:443; secrets in the settings token (sealed: token)\n  \
            node grants     hosts -; secrets one; at most connections 4\n  \
            cluster grants  hosts 10.0.0.0/8:443; secrets two\n  \
            effective       hosts auth.example:443 within 10.0.0.0/8; secrets one, two";
        assert_eq!(as_text(&one), wanted);
    }
}
