//! `muster plugin install|accept|rollout|rollback|quarantine|status`: manages plugin versions on a running node.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::failed;
use super::version_text::{
    all_as_text, as_text, decision_lines, display_value, history_lines, members_as_text, rollback_reason,
    waiting_for,
};
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use muster_registry::rollout::PluginPackage;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode, utf8_percent_encode};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

pub(super) const PATH: &str = "/v3/admin/muster/plugins";
/// Interval between polls of a rollout.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Number of further polls after a pause, in which more differences arrive.
const POLLS_AFTER_PAUSE: u32 = 5;

#[derive(Debug, clap::Args)]
pub(crate) struct InstallArgs {
    /// Component file, next to its manifest (same name, .toml) and signatures (.sig)
    #[arg(value_name = "FILE.wasm")]
    file: PathBuf,
    /// Approve additional capabilities, using the `package` digest from `muster plugin diff`
    #[arg(long, value_name = "DIGEST")]
    approve: Option<String>,
    /// Show progress and wait until the version is active (exit code 0) or is paused or rolled back (1)
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PluginNameArgs {
    /// Name of the plugin
    #[arg(value_name = "NAME")]
    name: String,
    /// health-check, member-lookup, push-filter or event-hook, if the name is ambiguous
    #[arg(long)]
    kind: Option<String>,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PromoteArgs {
    #[command(flatten)]
    plugin: PluginNameArgs,
    /// "next" promotes shadow to canary and canary to active; "active" activates immediately and accepts all differences
    #[arg(long, value_name = "STAGE", default_value = "next", value_parser = ["next", "active"])]
    to: String,
}

#[derive(Debug, clap::Args)]
pub(crate) struct QuarantineArgs {
    #[command(flatten)]
    plugin: PluginNameArgs,
    /// Release the plugin from quarantine
    #[arg(long)]
    release: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PluginStatusArgs {
    /// Name of the plugin [default: all]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Show all members, not only this node
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

pub(super) fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

pub(super) fn install(install: &InstallArgs) -> Result<u8, Failure> {
    let package = PluginPackage::read(&install.file).map_err(|error| failed(error.to_string()))?;
    let encode = |bytes: &[u8]| percent_encode(bytes, NON_ALPHANUMERIC).to_string();
    let signature = package.files.signature.as_deref();
    let signature = signature.map(|bytes| format!("&signature={}", encode(bytes))).unwrap_or_default();
    let approve = install.approve.as_ref();
    let approve = approve.map(|digest| format!("&approve={}", encode(digest.as_bytes()))).unwrap_or_default();
    let path = format!("{PATH}/install?manifest={}{signature}{approve}", encode(&package.files.manifest));
    let (kind, name) = package.component.identity();
    let (server, wasm) = (&install.server, package.component.wasm);
    runtime()?.block_on(async {
        let data = server.request(Method::POST, &path, wasm).await.map_err(failed)?;
        let sha256 = display_value(&data["sha256"]);
        server.print(&format!("{name}: stored, sha256 {sha256}"));
        if install.wait {
            return wait_for_rollout(server, &name, kind.world(), &data).await;
        }
        print_line(&format!("follow the rollout with `muster plugin status {name} --server {}`", server.url));
        Ok(exit::OK)
    })
}

/// Prints the rollout's progress until the version is active, paused or rolled back.
async fn wait_for_rollout(
    server: &NodeClient,
    name: &str,
    kind: &str,
    stored: &Value,
) -> Result<u8, Failure> {
    // The same component with a different manifest is a different version.
    let is_installed_version =
        |plugin: &Value| ["sha256", "manifestSha256"].iter().all(|key| plugin[*key] == stored[*key]);
    let (mut last, mut printed, mut paused_polls) = (String::new(), Vec::new(), 0);
    loop {
        let plugins = fetch_plugins(server, name).await?;
        let plugin = select(&plugins, Some(kind), name)?;
        let installed =
            plugin["versions"].as_array().into_iter().flatten().find(|version| is_installed_version(version));
        let history = installed.map(history_lines).unwrap_or_default();
        history.iter().filter(|line| !printed.contains(*line)).for_each(|line| print_line(line));
        printed = history;
        match installed.and_then(|version| version["state"].as_str()) {
            Some("active" | "quarantined") => return Ok(exit::OK),
            Some("failed" | "withdrawn") => {
                // Older nodes report no history.
                if printed.is_empty() {
                    print_line(&format!("{name}: {}", rollback_reason(&plugin["failed"])));
                }
                return Ok(exit::FAILED);
            }
            Some("paused") if paused_polls == POLLS_AFTER_PAUSE => {
                let kind = if plugins.len() > 1 { format!(" --kind {kind}") } else { String::new() };
                let arguments = format!("{name}{kind} --server {}", server.url);
                decision_lines(&plugin["rollout"], &arguments).iter().for_each(|line| print_line(line));
                return Ok(exit::FAILED);
            }
            Some("paused") => paused_polls += 1,
            _ => {
                let current = waiting_for(&plugin["rollout"]);
                if current != last && !current.is_empty() {
                    print_line(&current);
                }
                last = current;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the plugins of all kinds with this name.
async fn fetch_plugins(server: &NodeClient, name: &str) -> Result<Vec<Value>, Failure> {
    let path = format!("{PATH}/versions?name={}", encode(name));
    let data = server.request(Method::GET, &path, Bytes::new()).await.map_err(failed)?;
    Ok(data.as_array().cloned().unwrap_or_default())
}

fn select<'a>(plugins: &'a [Value], kind: Option<&str>, name: &str) -> Result<&'a Value, Failure> {
    let found = plugins.iter().find(|plugin| kind.is_none_or(|kind| plugin["kind"] == kind));
    found.ok_or_else(|| failed(format!("the node has no plugin {name:?}")))
}

pub(super) fn accept(plugin: &PluginNameArgs) -> Result<u8, Failure> {
    send_command(plugin, "accept", "")
}

pub(super) fn promote(promote: &PromoteArgs) -> Result<u8, Failure> {
    send_command(&promote.plugin, "rollout", &format!("&to={}", promote.to))
}

pub(super) fn rollback(plugin: &PluginNameArgs) -> Result<u8, Failure> {
    send_command(plugin, "rollback", "")
}

pub(super) fn quarantine(quarantine: &QuarantineArgs) -> Result<u8, Failure> {
    send_command(&quarantine.plugin, "quarantine", &format!("&on={}", !quarantine.release))
}

/// Sends a command and prints the plugin's resulting status.
fn send_command(plugin: &PluginNameArgs, action: &str, extra_query: &str) -> Result<u8, Failure> {
    let kind = plugin.kind.as_deref().map(|kind| format!("&kind={}", encode(kind))).unwrap_or_default();
    let path = format!("{PATH}/{action}?name={}{kind}{extra_query}", encode(&plugin.name));
    runtime()?.block_on(async {
        plugin.server.request(Method::POST, &path, Bytes::new()).await.map_err(failed)?;
        let plugins = fetch_plugins(&plugin.server, &plugin.name).await?;
        plugin.server.print(&as_text(select(&plugins, plugin.kind.as_deref(), &plugin.name)?));
        Ok(exit::OK)
    })
}

pub(super) fn status(status: &PluginStatusArgs) -> Result<u8, Failure> {
    let name = status.name.as_deref().map(|name| format!("&name={}", encode(name))).unwrap_or_default();
    let scope = if status.cluster { "cluster" } else { "node" };
    let path = format!("{PATH}/versions?scope={scope}{name}");
    let data =
        runtime()?.block_on(status.server.request(Method::GET, &path, Bytes::new())).map_err(failed)?;
    if status.output.is_structured() {
        print_line(&status.output.format(&data));
        return Ok(exit::OK);
    }
    let text = if status.cluster { members_as_text(&data) } else { all_as_text(&data) };
    if text.is_empty() {
        let name = status.name.as_deref().unwrap_or_default();
        return Err(failed(format!("the node has no plugin {name:?}")));
    }
    status.server.print(&text);
    Ok(exit::OK)
}
