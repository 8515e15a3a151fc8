//! `muster plugin diff`: compares the capabilities of two versions.

use super::{Failure, PluginLocation, failed, load_component, locate, pretty};
use crate::{exit, print_line, runtime};
use muster_registry::plugins::PluginComponent;
use muster_trust::{Capabilities, CapabilityChange, CapabilityDifference, Package, differences};
use muster_wasm::PluginInfo;
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
pub(crate) struct PluginDiffArgs {
    /// Current version: component file, project directory or bundled plugin name
    old: String,
    /// New version
    new: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(diff: &PluginDiffArgs) -> Result<u8, Failure> {
    let runtime = runtime()?;
    let (_, old, old_info) = runtime.block_on(load_component(&diff.old))?;
    let (_, new, new_info) = runtime.block_on(load_component(&diff.new))?;
    let all = differences(&capabilities(&old, &old_info), &capabilities(&new, &new_info));
    let more = all.iter().any(|one| one.change == CapabilityChange::More);
    let digest = digest(&diff.new)?;
    print_line(&if diff.json {
        pretty(&json!({ "more": more, "differences": as_json(&all), "package": digest }))
    } else {
        as_text(&all, more, digest.as_deref())
    });
    Ok(if more { exit::FAILED } else { exit::OK })
}

fn capabilities<'a>(component: &'a PluginComponent, info: &'a PluginInfo) -> Capabilities<'a> {
    Capabilities { manifest: &component.manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}

/// Returns the package digest for `--approve`, or `None` for a bundled plugin or one without a manifest.
fn digest(plugin: &str) -> Result<Option<String>, Failure> {
    match locate(plugin)? {
        PluginLocation::File(path) if path.with_extension("toml").is_file() => {
            Ok(Some(Package::read(&path).map_err(failed)?.statement().digest()))
        }
        _ => Ok(None),
    }
}

fn as_json(all: &[CapabilityDifference]) -> Value {
    let way = |way| match way {
        CapabilityChange::More => "more",
        CapabilityChange::Less => "less",
        CapabilityChange::Other => "other",
    };
    all.iter().map(|one| json!({ "way": way(one.change), "text": one.text })).collect()
}

fn as_text(all: &[CapabilityDifference], more: bool, digest: Option<&str>) -> String {
    let mut lines: Vec<String> = all.iter().map(ToString::to_string).collect();
    lines.push(match (more, all.is_empty()) {
        (_, true) => "requests the same capabilities".into(),
        (false, _) => "requests no additional capabilities".into(),
        (true, _) => "requests additional capabilities".into(),
    });
    lines.extend(digest.map(|digest| format!("package    {digest}")));
    lines.join("\n")
}
