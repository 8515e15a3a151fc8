//! `muster plugin grant|revoke|grants`: manages the cluster's host and secret grants for health checks.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime, warn};
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::plugins::{
    GrantPluginAccess, ListPluginGrants, PluginAccess, PluginGrantParams, PluginGrants, PluginLimits,
    RevokePluginAccess,
};
use muster_core::base::host_rule::{HostRule, effective_hosts};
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
    fn params(&self) -> PluginGrantParams {
        let hosts = Some(self.hosts.join(","));
        let secrets = Some(self.secrets.join(","));
        PluginGrantParams { name: self.name.clone(), hosts, secrets }
    }

    /// Sends a change and prints the resulting access.
    fn send(&self, request: &impl Route<Response = PluginGrants>) -> Result<u8, Failure> {
        let grants = runtime()?.block_on(self.server.call(request))?;
        print_line(&as_text(&grants.data));
        Ok(exit::OK)
    }
}

pub(super) fn grant(GrantArgs { change, clear }: &GrantArgs) -> Result<u8, Failure> {
    match (clear, change.hosts.is_empty() && change.secrets.is_empty()) {
        (true, true) => change.send(&RevokePluginAccess { grant: change.params(), all: true }),
        (true, false) => {
            Err(Failure::usage("--clear revokes all grants and cannot be combined with --hosts or --secrets"))
        }
        (false, _) => change.send(&GrantPluginAccess { grant: change.params() }),
    }
}

pub(super) fn revoke(RevokeArgs { change, all }: &RevokeArgs) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        // The permission to revoke does not include that to list.
        let before = change.server.call(&ListPluginGrants { name: Some(change.name.clone()) }).await;
        let request = RevokePluginAccess { grant: change.params(), all: *all };
        let after = change.server.call(&request).await?.data;
        print_line(&as_text(&after));
        ensure_revoked(change, &after)?;
        for grants in before.iter().flat_map(|listed| &listed.data) {
            let PluginAccess { hosts, secrets } = &grants.by_cluster.access;
            let is_granted =
                |host: &&String| host.trim().parse().is_ok_and(|one| rules(hosts).contains(&one));
            let hosts = change.hosts.iter().filter(|host| !is_granted(host));
            let secrets = change.secrets.iter().filter(|name| !secrets.iter().any(|one| one == name.trim()));
            for absent in hosts.chain(secrets) {
                warn(format!("nothing to revoke: {} had no cluster-wide grant of {absent}", change.name));
            }
        }
        Ok(exit::OK)
    })
}

fn rules(hosts: &[String]) -> Vec<HostRule> {
    hosts.iter().filter_map(|host| host.trim().parse().ok()).collect()
}

/// Returns the hosts and secrets of `change` that `access` includes, in whole or in part.
fn included(change: &GrantChangeArgs, access: &PluginAccess) -> Vec<String> {
    // Whether a name lies within a network depends on its records, so that is no rule.
    let hosts = rules(&effective_hosts(&rules(&change.hosts), &rules(&access.hosts)));
    let secrets = access.secrets.iter().filter(|one| change.secrets.iter().any(|name| name.trim() == *one));
    hosts.iter().map(ToString::to_string).chain(secrets.cloned()).collect()
}

/// Fails if the plugin still has some of the access that `change` names.
fn ensure_revoked(change: &GrantChangeArgs, grants: &PluginGrants) -> Result<(), Failure> {
    let remaining = included(change, &grants.in_force);
    if remaining.is_empty() {
        return Ok(());
    }
    let name = &grants.name;
    let cause = if included(change, &grants.by_file.access).is_empty() {
        format!("another of the cluster grants {}; revoke that too", list(&grants.by_cluster.access.hosts))
    } else {
        format!("[plugins.grants.{name}] in the node's settings; remove it there on every member, and reload")
    };
    Err(Failure::failed(format!("{name} still has {}, through {cause}", list(&remaining))))
}

pub(super) fn show(show: &GrantListArgs) -> Result<u8, Failure> {
    let grants = runtime()?.block_on(show.server.call(&ListPluginGrants { name: show.name.clone() }))?;
    show.output.show(&grants.json, &grants.data.iter().map(as_text).collect::<Vec<_>>().join("\n"))?;
    Ok(exit::OK)
}

/// Formats a plugin's requested, granted and effective access.
fn as_text(plugin: &PluginGrants) -> String {
    let PluginGrants { name, loaded, requested, by_file, by_cluster, in_force } = plugin;
    let mut text = format!("{name}{}", if *loaded { "" } else { "  (not loaded)" });
    let hosts = list(&requested.hosts);
    let settings = list(&requested.secret_settings);
    let _ = write!(text, "\n  requested       hosts {hosts}; secrets in the settings {settings}");
    if let Some(sealed) = requested.sealed_secrets.as_ref().filter(|sealed| !sealed.is_empty()) {
        let _ = write!(text, " (sealed: {})", list(sealed));
    }
    let mut add = |label: &str, access: &PluginAccess, note: &str| {
        let hosts = list(&access.hosts);
        let secrets = list(&access.secrets);
        let _ = write!(text, "\n  {label:<15} hosts {hosts}; secrets {secrets}{note}");
    };
    let ignored =
        if by_cluster.taken { "" } else { " (ignored by this node: plugins.cluster-grants = false)" };
    add("node grants", &by_file.access, &limits_note(&by_file.limits));
    add("cluster grants", &by_cluster.access, ignored);
    add("effective", in_force, "");
    text
}

fn limits_note(limits: &PluginLimits) -> String {
    let limits = [
        limits.connections.map(|max| format!("connections {max}")),
        limits.cpu_millis.map(|max| format!("cpu {max}ms")),
        limits.memory_bytes.map(|max| format!("memory {max}B")),
        limits.traffic_bytes.map(|max| format!("traffic {max}B")),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if limits.is_empty() { String::new() } else { format!("; at most {}", limits.join(", ")) }
}

fn list(texts: &[String]) -> String {
    if texts.is_empty() { "-".into() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_wider_grant_includes_a_revoked_host() {
        #[derive(clap::Parser)]
        struct Arguments {
            #[command(flatten)]
            change: GrantChangeArgs,
        }
        let line = ["revoke", "PING", "--hosts", "10.0.0.1:443,10.0.0.1:80,auth.example:443"];
        let change = <Arguments as clap::Parser>::parse_from(line).change;
        let access = PluginAccess { hosts: vec!["10.0.0.0/8:443".into()], secrets: vec!["other".into()] };
        assert_eq!(included(&change, &access), ["10.0.0.1:443"]);
    }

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
        assert_eq!(as_text(&serde_json::from_value(plugin).unwrap()), expected);
    }
}
