//! `muster plugin diff`: compares the capabilities of two versions.

use super::{Failure, PluginLocation, load_component, locate};
use muster_command::output::OutputArgs;
use muster_command::{exit, runtime};
use muster_rollout::plugins::PluginComponent;
use muster_trust::{Capabilities, CapabilityChange, CapabilityDifference, Package, differences};
use muster_wasm::PluginInfo;
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
pub struct PluginDiffArgs {
    /// Current version: component file, project directory or bundled plugin name
    old: String,
    /// New version
    new: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(diff: &PluginDiffArgs) -> Result<u8, Failure> {
    let runtime = runtime()?;
    let (_, old, old_info) = runtime.block_on(load_component(&diff.old))?;
    let (_, new, new_info) = runtime.block_on(load_component(&diff.new))?;
    let changes = differences(&capabilities(&old, &old_info), &capabilities(&new, &new_info));
    let requests_more = changes.iter().any(|difference| difference.change == CapabilityChange::More);
    let digest = digest(&diff.new)?;
    let json = json!({ "more": requests_more, "differences": as_json(&changes), "package": digest });
    diff.output.show(&json, &as_text(&changes, requests_more, digest.as_deref()))?;
    Ok(if requests_more { exit::FAILED } else { exit::OK })
}

fn capabilities<'a>(component: &'a PluginComponent, info: &'a PluginInfo) -> Capabilities<'a> {
    Capabilities { manifest: &component.manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}

/// Returns the package digest for `--approve`, or `None` for a bundled plugin or one without a manifest.
fn digest(plugin: &str) -> Result<Option<String>, Failure> {
    match locate(plugin)? {
        PluginLocation::File(path) if Package::has_manifest(&path) => {
            Ok(Some(Package::read(&path).map_err(Failure::failed)?.statement().digest()))
        }
        _ => Ok(None),
    }
}

fn as_json(changes: &[CapabilityDifference]) -> Value {
    let change = |change| match change {
        CapabilityChange::More => "more",
        CapabilityChange::Less => "less",
        CapabilityChange::Other => "other",
    };
    changes
        .iter()
        .map(|difference| json!({ "way": change(difference.change), "text": difference.text }))
        .collect()
}

fn as_text(changes: &[CapabilityDifference], requests_more: bool, digest: Option<&str>) -> String {
    let mut lines: Vec<String> = changes.iter().map(ToString::to_string).collect();
    lines.push(match (requests_more, changes.is_empty()) {
        (_, true) => "requests the same capabilities".into(),
        (false, _) => "requests no additional capabilities".into(),
        (true, _) => "requests additional capabilities".into(),
    });
    lines.extend(digest.map(|digest| format!("package    {digest}")));
    lines.join("\n")
}
