//! `muster plugin install|rollout|rollback|quarantine|status`: manages plugin versions on a running node.

use super::super::backup::date;
use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::{failed, pretty};
use http::Method;
use hyper::body::Bytes;
use muster_registry::rollout::PluginPackage;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode, utf8_percent_encode};
use serde_json::Value;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

pub(super) const PATH: &str = "/v3/admin/muster/plugins";
/// Maximum number of former versions to show.
const MAX_FORMER_VERSIONS: usize = 2;
/// Interval between polls of a rollout.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Debug, clap::Args)]
pub(crate) struct InstallArgs {
    /// Component file, next to its manifest (same name, .toml) and signatures (.sig)
    #[arg(value_name = "FILE.wasm")]
    file: PathBuf,
    /// Approve additional capabilities, using the `package` digest from `muster plugin diff`
    #[arg(long, value_name = "DIGEST")]
    approve: Option<String>,
    /// Show progress and wait until the version is active (exit code 0) or rolled back (1)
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
    /// "next" promotes shadow to canary and canary to active; "active" activates immediately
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
    /// Print JSON
    #[arg(long)]
    json: bool,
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
    let (_, name) = package.component.identity();
    let (server, wasm) = (&install.server, package.component.wasm);
    runtime()?.block_on(async {
        let data = server.request(Method::POST, &path, wasm).await.map_err(failed)?;
        let sha256 = display_value(&data["sha256"]);
        server.print(&format!("{name}: stored, sha256 {sha256}"));
        if install.wait {
            return wait_for_rollout(server, &name, &data).await;
        }
        print_line(&format!("follow the rollout with `muster plugin status {name} --server {}`", server.url));
        Ok(exit::OK)
    })
}

/// Prints the rollout's progress until the version is active or rolled back.
async fn wait_for_rollout(server: &NodeClient, name: &str, stored: &Value) -> Result<u8, Failure> {
    // The same component with a different manifest is a different version.
    let is_installed_version =
        |plugin: &Value| ["sha256", "manifestSha256"].iter().all(|key| plugin[*key] == stored[*key]);
    let (mut last, mut printed) = (String::new(), 0);
    loop {
        let plugin = fetch_plugin(server, name).await?;
        let installed =
            plugin["versions"].as_array().into_iter().flatten().find(|version| is_installed_version(version));
        let history: Vec<String> = installed.map(history_lines).unwrap_or_default();
        history.iter().skip(printed).for_each(|line| print_line(line));
        printed = history.len().max(printed);
        let current = if history.is_empty() { step(&plugin) } else { waiting_for(&plugin["rollout"]) };
        if current != last && !current.is_empty() {
            print_line(&current);
        }
        last = current;
        if is_installed_version(&plugin["failed"]) && plugin["rollout"].is_null() {
            return Ok(exit::FAILED);
        }
        let is_active =
            plugin["versions"][0]["state"] == "active" && is_installed_version(&plugin["versions"][0]);
        if is_active {
            return Ok(exit::OK);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn fetch_plugin(server: &NodeClient, name: &str) -> Result<Value, Failure> {
    let path = format!("{PATH}/versions?name={}", encode(name));
    let data = server.request(Method::GET, &path, Bytes::new()).await.map_err(failed)?;
    let not_found = || failed(format!("the node has no plugin {name:?}"));
    data.get(0).cloned().ok_or_else(not_found)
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
        plugin.server.print(&as_text(&fetch_plugin(&plugin.server, &plugin.name).await?));
        Ok(exit::OK)
    })
}

pub(super) fn status(status: &PluginStatusArgs) -> Result<u8, Failure> {
    let name = status.name.as_deref().map(|name| format!("&name={}", encode(name))).unwrap_or_default();
    let scope = if status.cluster { "cluster" } else { "node" };
    let path = format!("{PATH}/versions?scope={scope}{name}");
    let data =
        runtime()?.block_on(status.server.request(Method::GET, &path, Bytes::new())).map_err(failed)?;
    if status.json {
        print_line(&pretty(&data));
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

fn all_as_text(plugins: &Value) -> String {
    plugins.as_array().into_iter().flatten().map(as_text).collect::<Vec<_>>().join("\n")
}

/// Formats each member with its plugins or its error.
fn members_as_text(members: &Value) -> String {
    let member = |entry: &Value| {
        let heading =
            format!("member {} ({})", display_value(&entry["member"]), display_value(&entry["state"]));
        let plugins = match entry["error"].as_str() {
            Some(error) => format!("{error}\n"),
            None => all_as_text(&entry["plugins"]) + "\n",
        };
        plugins.lines().fold(heading, |text, line| text + "\n  " + line)
    };
    members.as_array().into_iter().flatten().map(member).collect::<Vec<_>>().join("\n")
}

/// Formats a version's rollout history, one line per event. Older nodes report none.
fn history_lines(version: &Value) -> Vec<String> {
    let line = |event: &Value| {
        format!("{}  {}", date(event["time"].as_u64().unwrap_or_default()), display_value(&event["text"]))
    };
    version["story"].as_array().into_iter().flatten().map(line).collect()
}

/// Describes what a rollout is waiting for, without the progress count.
fn waiting_for(rollout: &Value) -> String {
    let waiting_for = rollout["waitsFor"].as_str().map(|text| {
        let counted = text.split_once(" of ").filter(|(count, _)| count.bytes().all(|c| c.is_ascii_digit()));
        format!("    waiting for {}", counted.map_or(text, |(_, rest)| rest))
    });
    waiting_for.unwrap_or_default()
}

/// Describes the rollout stage for an older node, which reports no history.
fn step(plugin: &Value) -> String {
    let rollout = &plugin["rollout"];
    let Some(stage) = rollout["stage"].as_str() else { return progress(plugin) };
    let unit = if stage == "shadow" { "probes" } else { "targets" };
    let share = rollout["share"].as_f64().map(|share| format!(" on {:.1} % of the {unit}", share * 100.0));
    let waits = waiting_for(rollout);
    let waits = if waits.is_empty() { waits } else { format!(", {}", waits.trim_start()) };
    format!("{}: {stage}{}{waits}", display_value(&plugin["name"]), share.unwrap_or_default())
}

fn progress(plugin: &Value) -> String {
    let (rollout, failed) = (&plugin["rollout"], &plugin["failed"]);
    let name = display_value(&plugin["name"]);
    match (rollout["stage"].as_str(), failed.is_null()) {
        (Some(stage), _) => {
            let waiting_for =
                rollout["waitsFor"].as_str().map(|text| format!(": {text}")).unwrap_or_default();
            format!("{name}: {stage}{waiting_for}")
        }
        (None, false) => format!("{name}: {}", rollback_reason(failed)),
        (None, true) => format!("{name}: active"),
    }
}

fn rollback_reason(failed: &Value) -> String {
    let example = failed["example"].as_str().map(|text| format!(" ({text})")).unwrap_or_default();
    format!(
        "rolled back in {}: {}{example}",
        display_value(&failed["stage"]),
        display_value(&failed["message"])
    )
}

/// Formats the versions and rollout of one plugin.
fn as_text(plugin: &Value) -> String {
    let mut text = format!("{} {}", display_value(&plugin["kind"]), display_value(&plugin["name"]));
    for version in plugin["versions"].as_array().into_iter().flatten() {
        let (state, sha256) = (display_value(&version["state"]), short_digest(&version["sha256"]));
        let history = history_lines(version);
        let _ = match state.as_str() {
            "failed" if !history.is_empty() => {
                write!(text, "\n  {state:<12} {sha256}  {}", display_value(&version["version"]))
            }
            // Older nodes report only the latest failure.
            "failed" => {
                let history =
                    if version["failed"].is_null() { &plugin["failed"] } else { &version["failed"] };
                write!(text, "\n  {state:<12} {sha256}  {}", rollback_reason(history))
            }
            _ => write!(text, "\n  {state:<12} {sha256}  {}", call_statistics(version)),
        };
        history.iter().for_each(|line| text.extend(["\n      ", line]));
    }
    if !plugin["rollout"].is_null() {
        let rollout = &plugin["rollout"];
        let (agreed, disagreed) = (display_value(&rollout["agreed"]), display_value(&rollout["disagreed"]));
        let stage = progress(plugin);
        let _ = write!(text, "\n  rollout      {stage}; {agreed} verdicts agree, {disagreed} disagree");
    }
    for version in plugin["former"].as_array().into_iter().flatten().take(MAX_FORMER_VERSIONS) {
        let (number, sha256) = (display_value(&version["version"]), short_digest(&version["sha256"]));
        let _ = write!(text, "\n  {:<12} {sha256}  {number}", "former");
        history_lines(version).iter().for_each(|line| text.extend(["\n      ", line]));
    }
    if plugin["hasPrevious"] == true {
        let previous = if plugin["previous"].is_null() {
            "the bundled version".into()
        } else {
            short_digest(&plugin["previous"])
        };
        let _ = write!(text, "\n  previous     {previous}");
    }
    text
}

fn call_statistics(version: &Value) -> String {
    if version["calls"].is_null() {
        return "not compiled yet".into();
    }
    let faults: u64 =
        version["faults"].as_object().into_iter().flatten().filter_map(|(_, count)| count.as_u64()).sum();
    format!(
        "{}, {} calls, {faults} faults, p50 {} us, p99 {} us, CPU {} ms, memory {} KiB",
        display_value(&version["version"]),
        version["calls"],
        version["p50Micros"],
        version["p99Micros"],
        version["cpuMillis"],
        version["memoryBytes"].as_u64().unwrap_or(0) / 1024,
    )
}

fn short_digest(sha256: &Value) -> String {
    sha256.as_str().map_or_else(|| "bundled     ".into(), |text| text.chars().take(12).collect())
}

fn display_value(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn unreachable_member_is_listed_with_its_error() {
        let plugin = json!({"kind": "health-check", "name": "PING", "versions": []});
        let members = json!([
            {"member": "10.0.0.1:8848", "state": "UP", "plugins": [plugin], "error": null},
            {"member": "10.0.0.2:8848", "state": "DOWN", "plugins": null, "error": "it is not reached"},
        ]);
        let text = "member 10.0.0.1:8848 (UP)\n  health-check PING\nmember 10.0.0.2:8848 (DOWN)\n  it is not reached";
        assert_eq!(members_as_text(&members), text);
    }

    #[test]
    fn output_shows_versions_and_rollout_progress() {
        let version = |state: &str, sha: &str| {
            json!({"state": state, "sha256": sha.repeat(16), "version": "1.2.0", "calls": 7,
                "faults": {"plugin.trap": 2}, "p50Micros": 90, "p99Micros": 900, "cpuMillis": 3, "memoryBytes": 2048})
        };
        let data = json!({
            "kind": "health-check", "name": "PING", "hasPrevious": true, "previous": null,
            "versions": [version("active", "abcd"), version("shadow", "0123"), version("failed", "9876")],
            "rollout": {"stage": "shadow", "waitsFor": "3 of 50 comparisons", "agreed": 3, "disagreed": 0},
            "failed": {"stage": "canary", "message": "trapped in 1 of 3 calls", "example": "PING: trapped: oh"},
        });
        let expected = "health-check PING\n  \
            active       abcdabcdabcd  1.2.0, 7 calls, 2 faults, p50 90 us, p99 900 us, CPU 3 ms, memory 2 KiB\n  \
            shadow       012301230123  1.2.0, 7 calls, 2 faults, p50 90 us, p99 900 us, CPU 3 ms, memory 2 KiB\n  \
            failed       987698769876  rolled back in canary: trapped in 1 of 3 calls (PING: trapped: oh)\n  \
            rollout      PING: shadow: 3 of 50 comparisons; 3 verdicts agree, 0 disagree\n  \
            previous     the bundled version";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn each_rolled_back_version_shows_its_own_reason() {
        let failed = |sha: &str, message: &str| {
            let failure = json!({"stage": "active", "message": message, "example": null});
            json!({"state": "failed", "sha256": sha.repeat(16), "failed": failure})
        };
        let data = json!({
            "kind": "health-check", "name": "PING",
            "versions": [failed("0123", "an operator rolled it back"), failed("4567", "trapped in 1 of 3 calls")],
        });
        let expected = "health-check PING\n  \
            failed       012301230123  rolled back in active: an operator rolled it back\n  \
            failed       456745674567  rolled back in active: trapped in 1 of 3 calls";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn rollout_history_is_printed_below_its_version() {
        let step = |seconds: u64, text: &str| json!({"time": seconds * 1_000, "text": text});
        let failed = json!({"stage": "shadow", "message": "trapped", "example": null});
        let bad = json!({"state": "failed", "sha256": "9876".repeat(16), "version": "1.1.0", "failed": failed,
            "story": [step(1, "installed by dana at 10.0.0.9"), step(3, "rolled back in shadow: trapped")]});
        let former =
            json!({"version": "1.0.0", "sha256": "0123".repeat(16), "story": [step(4, "replaced by 1.2.0")]});
        let data = json!({"kind": "health-check", "name": "PING", "versions": [bad], "former": [former]});
        let expected = "health-check PING\n  \
            failed       987698769876  1.1.0\n      \
            1970-01-01 00:00:01 UTC  installed by dana at 10.0.0.9\n      \
            1970-01-01 00:00:03 UTC  rolled back in shadow: trapped\n  \
            former       012301230123  1.0.0\n      \
            1970-01-01 00:00:04 UTC  replaced by 1.2.0";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn stage_line_does_not_change_with_progress() {
        let line_at = |count: u64, share: f64| {
            let waiting_for = format!("{count} of 50 answers, at least 60 s");
            step(
                &json!({"name": "PING", "rollout": {"stage": "canary", "share": share, "waitsFor": waiting_for}}),
            )
        };
        let line = "PING: canary on 10.0 % of the targets, waiting for 50 answers, at least 60 s";
        assert_eq!((line_at(0, 0.1).as_str(), line_at(49, 0.1).as_str()), (line, line));
        assert!(line_at(0, 0.3).contains("30.0 %"), "a larger share, since none of its targets was checked");
    }
}
