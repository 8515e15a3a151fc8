//! Finds the plugin that an argument names, and loads it into a host of its own.

use crate::{backtrace, project, sources};
use muster_base::shell;
use muster_command::Failure;
use muster_core::verdicts::plugin::PluginKind;
use muster_rollout::plugins::{self, PluginComponent};
use muster_settings::Settings;
use muster_trust::Package;
use muster_wasm::{PluginHost, PluginHostOptions, PluginInfo, PluginManifest};
use std::path::{Path, PathBuf};

/// Loads a bundled plugin, a project's component or a component file.
pub(crate) async fn load_component(
    plugin: &str,
) -> Result<(PluginHost, PluginComponent, PluginInfo), Failure> {
    load_with_grants(plugin, &Settings::default()).await
}

/// Loads a plugin into a host with the grants, limits and name server from `settings`.
pub(crate) async fn load_with_grants(
    plugin: &str,
    settings: &Settings,
) -> Result<(PluginHost, PluginComponent, PluginInfo), Failure> {
    let mut component = find(plugin)?;
    // The origin of a bundled plugin is its name.
    let is_bundled = component.origin == Path::new(&component.manifest.plugin.name);
    let cache =
        if is_bundled { project::user_cache() } else { project::compile_cache_dir(&component.origin) };
    let host = host_with(settings, cache)?;
    let mut info = load_one(&host, component.clone()).await?;
    if component.manifest.plugin.name.is_empty() {
        // Without a manifest only the component itself knows its name.
        component.manifest.plugin.name.clone_from(&info.descriptor.name);
        info = load_one(&host, component.clone()).await?;
    }
    Ok((host, component, info))
}

pub(crate) async fn load_one(host: &PluginHost, component: PluginComponent) -> Result<PluginInfo, Failure> {
    let _progress = muster_command::Progress::start("Compiling the plugin");
    let loaded = plugins::load(host, vec![component.clone()]).await;
    let mut infos = loaded.map_err(|error| backtrace::failure(error, host, &component))?;
    infos.pop().ok_or_else(|| Failure::failed("no plugin was loaded"))
}

pub(crate) fn host() -> Result<PluginHost, Failure> {
    host_with(&Settings::default(), None)
}

fn host_with(settings: &Settings, cache_dir: Option<PathBuf>) -> Result<PluginHost, Failure> {
    let hosts = settings.plugins.granted_hosts();
    let bounds = settings.plugins.bounds();
    let name_server = settings.lookup.name_server;
    let defaults =
        PluginHostOptions { pool: 64, max_in_flight: 32, name_server, ..PluginHostOptions::default() };
    PluginHost::new(PluginHostOptions { hosts, limit_caps: bounds, cache_dir, ..defaults })
        .map_err(Failure::failed)
}

/// Where a plugin argument resolves to.
pub(crate) enum PluginLocation {
    /// Bundled with this binary.
    Bundled(Box<PluginComponent>),
    /// A component file.
    File(PathBuf),
}

/// Resolves a plugin argument: first as a bundled name, then as a project, then as a file.
pub(crate) fn locate(plugin: &str) -> Result<PluginLocation, Failure> {
    let mut bundled = plugins::bundled().map_err(Failure::failed)?;
    if let Some(index) = bundled.iter().position(|component| component.manifest.plugin.name == plugin) {
        return Ok(PluginLocation::Bundled(Box::new(bundled.swap_remove(index))));
    }
    let mut path = PathBuf::from(plugin);
    if path.join(project::MANIFEST).is_file() {
        path = project::component_path(&path)?;
        if !path.is_file() {
            let fix = format!("run `muster plugin build {}`", shell::quote(plugin));
            return Err(Failure::usage(format!("{} has not been built; {fix}", path.display())));
        }
    }
    if !path.is_file() {
        let names: Vec<_> = bundled.iter().map(|component| component.manifest.plugin.name.as_str()).collect();
        let text = format!(
            "{plugin:?} is neither a file nor a bundled plugin; the bundled plugins are: {}",
            names.join(", ")
        );
        return Err(Failure::usage(text));
    }
    Ok(PluginLocation::File(path))
}

fn find(plugin: &str) -> Result<PluginComponent, Failure> {
    match locate(plugin)? {
        PluginLocation::Bundled(component) => Ok(*component),
        PluginLocation::File(path) if Package::has_manifest(&path) => {
            sources::check_build(plugin, &path)?;
            plugins::read_plugin(&path).map_err(Failure::failed)
        }
        PluginLocation::File(path) => without_manifest(&path),
    }
}

/// Reads a component without a manifest, giving it the default grants of its kind.
fn without_manifest(path: &Path) -> Result<PluginComponent, Failure> {
    let wasm = plugins::read_component(path).map_err(Failure::failed)?;
    let load_error = |error| Failure::failed(format!("{}: {error}", path.display()));
    let inspection = muster_wasm::inspect(&wasm).map_err(load_error)?;
    let mut manifest = PluginManifest::bundled("", inspection.kind);
    if matches!(inspection.kind, PluginKind::MemberLookup | PluginKind::EventHook) {
        manifest.grants.fetch = vec!["url".into()];
    }
    if inspection.kind == PluginKind::MemberLookup {
        manifest.grants.files = vec!["cluster.conf".into()];
        manifest.grants.names = vec!["name".into()];
    }
    Ok(PluginComponent { origin: path.to_owned(), wasm, manifest })
}
