//! The load pipeline: from bytes and a manifest to a callable plugin.
//!
//! Each step sees only what passed the previous one: size and format, digest, kind and version, imports
//! against grants (all before compiling), then compilation, linking and the descriptor. A plugin whose
//! descriptor is known in advance is compiled and linked at its first call instead.

use crate::input::sealed_secrets::SealedSecrets;
use crate::runtime::backtrace::without_oversized_names;
use crate::runtime::call::{self, CallFailure, CallRequest, DescribeCall};
use crate::runtime::code_cache::CodeCache;
use crate::runtime::descriptor;
use crate::runtime::inspect::{self, inspect};
use crate::runtime::plugin::{HostShared, LoadedPlugin};
use crate::sandbox::linker;
use crate::sandbox::world::LinkedWorld;
use crate::{ComponentInfo, LoadError, PluginManifest};
use muster_core::verdicts::plugin::{Descriptor, PluginKind, SettingKind, SettingSpec};
use wasmtime::component::Component;

/// Runs all checks that do not require compiling.
pub(crate) fn verify_component(wasm: &[u8], manifest: &PluginManifest) -> Result<ComponentInfo, LoadError> {
    let inspection = inspect(wasm)?;
    let plugin = &manifest.plugin;
    let name = || plugin.name.clone();
    if let Some(expected) = plugin.sha256.as_ref().filter(|expected| **expected != inspection.sha256) {
        return Err(LoadError::Digest {
            plugin: name(),
            found: inspection.sha256,
            expected: expected.clone(),
        });
    }
    if inspection.kind != plugin.kind {
        return Err(LoadError::Kind { plugin: name(), expected: plugin.kind, found: inspection.kind });
    }
    let matches_manifest = plugin.api.as_ref().is_none_or(|api| inspection.api.starts_with(api.as_str()));
    if !inspect::is_supported(&inspection.api) || !matches_manifest {
        let supported =
            plugin.api.clone().unwrap_or_else(|| format!("{}.{}", inspect::API.0, inspect::API.1));
        return Err(LoadError::Version { plugin: name(), found: inspection.api, supported });
    }
    for import in &inspection.imports {
        if let Err(hint) = linker::check_import(manifest, import) {
            return Err(LoadError::NotGranted { plugin: name(), import: import.clone(), hint });
        }
    }
    Ok(inspection)
}

/// Compiles the component, or loads it from the cache, and links it. Blocks for a long time: do not call on
/// async threads.
pub(crate) fn compile(
    shared: &HostShared,
    cache: Option<&CodeCache>,
    wasm: &[u8],
    manifest: &PluginManifest,
    digest: &str,
) -> Result<LinkedWorld, LoadError> {
    let fail = |error: wasmtime::Error| LoadError::Compile {
        plugin: manifest.plugin.name.clone(),
        text: crate::sanitize::one_line(&format!("{error:#}"), 512),
    };
    let component = load_or_compile(shared, cache, wasm, digest).map_err(fail)?;
    linker::linker(&shared.engine, manifest)
        .and_then(|linker| linker.instantiate_pre(&component))
        .and_then(|pre| LinkedWorld::new(manifest.plugin.kind, pre))
        .map_err(fail)
}

fn load_or_compile(
    shared: &HostShared,
    cache: Option<&CodeCache>,
    wasm: &[u8],
    digest: &str,
) -> wasmtime::Result<Component> {
    let cached = || cache.and_then(|cache| cache.load(&shared.engine, digest));
    if let Some(component) = cached() {
        return Ok(component);
    }
    let _turn_guard = shared.compiling.lock();
    // Another node sharing the cache may have compiled it in the meantime.
    if let Some(component) = cached() {
        return Ok(component);
    }
    let component = Component::from_binary(&shared.engine, &without_oversized_names(wasm))?;
    if let Some(Err(error)) = cache.map(|cache| cache.store(&shared.engine, digest, &component)) {
        tracing::warn!(%error, "failed to cache compiled code");
    }
    Ok(component)
}

/// Fetches and validates the plugin's descriptor.
pub(crate) async fn describe(plugin: &LoadedPlugin) -> Result<Descriptor, LoadError> {
    let invalid = |text| LoadError::InvalidDescriptor { plugin: plugin.name.to_string(), text };
    let report = call::call(plugin, CallRequest::for_metadata(), &DescribeCall).await;
    let reported = match report.result {
        Ok(reported) => reported,
        Err(CallFailure::Plugin(error)) => return Err(LoadError::Describe(error)),
        Err(CallFailure::IoTimedOut | CallFailure::EndpointTimedOut) => {
            return Err(invalid("describe timed out waiting for I/O".into()));
        }
    };
    descriptor::validate(reported, &plugin.name).map_err(invalid)
}

/// Checks the manifest against the descriptor, and returns the complete plugin.
pub(crate) fn finish(plugin: LoadedPlugin, descriptor: Descriptor) -> Result<LoadedPlugin, LoadError> {
    if let Some(key) = descriptor.secrets().next().filter(|_| plugin.kind() == PluginKind::ConfigValidator) {
        let text =
            format!("setting {key:?}: a validator cannot have secrets, because publishers read its messages");
        return Err(LoadError::InvalidDescriptor { plugin: plugin.name.to_string(), text });
    }
    let sealed = SealedSecrets::new(&plugin.manifest.grants.sealed_secrets, &descriptor)
        .map_err(LoadError::Manifest)?;
    // A misspelt key would leave the setting unprotected.
    let mut privileged = plugin.manifest.grants.privileged_settings.iter();
    if let Some(key) = privileged.find(|key| descriptor.settings.iter().all(|spec| spec.key != **key)) {
        return Err(LoadError::Manifest(format!(
            "grants.privileged-settings: the plugin has no setting {key:?}"
        )));
    }
    if let Some(key) = &plugin.manifest.grants.ports {
        // Anyone may set a privileged setting to its default.
        let can_list_ports = |spec: &SettingSpec| {
            spec.key == *key
                && spec.kind == SettingKind::Text
                && spec.default.as_deref().is_none_or(str::is_empty)
        };
        if !descriptor.settings.iter().any(can_list_ports) {
            let text =
                format!("grants.ports: {key:?} must be a text setting of the plugin, without a default");
            return Err(LoadError::Manifest(text));
        }
    }
    Ok(plugin.with_descriptor(descriptor, sealed))
}
