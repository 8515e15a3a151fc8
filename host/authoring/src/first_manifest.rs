//! Derives the manifest of a project that has none from its component.

use super::{Failure, host, load_one};
use muster_core::verdicts::plugin::{Descriptor, PluginKind};
use muster_rollout::plugins::{self, PluginComponent};
use muster_wasm::{ComponentInfo, PluginManifest};
use std::path::Path;

/// Returns a manifest with the grants that the component's imports need.
pub(super) async fn derive(built: &Path) -> Result<String, Failure> {
    let wasm = plugins::read_component(built).map_err(Failure::failed)?;
    let inspection = muster_wasm::inspect(&wasm).map_err(|error| {
        Failure::failed(format!(
            "{}: {error}; implement a trait of muster-sdk, or a world from `muster plugin wit DIR`",
            built.display()
        ))
    })?;
    // Only the component knows its name and settings.
    let mut manifest =
        PluginManifest::parse(&render("unnamed", &inspection, None)).map_err(Failure::failed)?;
    manifest.plugin.name.clear();
    let info = load_one(&host()?, PluginComponent { origin: built.to_owned(), wasm, manifest }).await?;
    Ok(render(&info.descriptor.name, &inspection, Some(&info.descriptor)))
}

fn render(name: &str, inspection: &ComponentInfo, descriptor: Option<&Descriptor>) -> String {
    let imports = |prefixes: &[&str]| {
        inspection.imports.iter().any(|import| prefixes.iter().any(|prefix| import.starts_with(prefix)))
    };
    let setting = |word: &'static str| {
        let mut keys =
            descriptor.iter().flat_map(|descriptor| &descriptor.settings).map(|spec| spec.key.as_str());
        serde_json::Value::from(keys.find(|key| key.contains(word)).unwrap_or(word))
    };
    let uses_network = imports(&[
        "muster:plugin/dial",
        "muster:plugin/udp",
        "muster:plugin/fetch",
        "muster:plugin/tls",
        "wasi:http/",
    ]);
    let is_check = inspection.kind == PluginKind::HealthCheck;
    let grants = [
        (is_check && uses_network, "dial = true".to_owned()),
        (is_check && imports(&["wasi:sockets/"]), "wasi-sockets = true".to_owned()),
        (!is_check && uses_network, format!("fetch = [{}] # settings that hold a URL", setting("url"))),
        (
            imports(&["muster:plugin/names"]),
            format!("names = [{}] # settings that hold a DNS name", setting("name")),
        ),
        (imports(&["muster:plugin/files"]), "files = [\"cluster.conf\"] # files that it reads".to_owned()),
    ];
    let grants: String =
        grants.into_iter().filter(|(is_needed, _)| *is_needed).map(|(_, line)| line + "\n").collect();
    let name = serde_json::Value::from(name);
    let kind = inspection.kind.world();
    format!("[plugin]\nname = {name}\nkind = \"{kind}\"\napi = \"0.1\"\n\n[grants]\n{grants}")
}
