//! The load pipeline: from bytes and a manifest to a callable plugin.
//!
//! Each step sees only what passed the previous one: size and format, digest, kind and version, imports
//! against grants (all before compiling), then compilation, linking and the descriptor.

use crate::input::sealed_secrets::Sealed;
use crate::runtime::call::{self, Describe, Failure, Request};
use crate::runtime::code_cache::Cache;
use crate::runtime::descriptor;
use crate::runtime::inspect::{self, inspect};
use crate::runtime::plugin::{Core, Plugin};
use crate::sandbox::linker;
use crate::sandbox::world::World;
use crate::{Inspection, LoadError, Manifest};
use std::sync::{Arc, PoisonError};
use wasmtime::component::Component;

/// Runs all checks that do not require compiling.
pub(crate) fn examine(wasm: &[u8], manifest: &Manifest) -> Result<Inspection, LoadError> {
    let found = inspect(wasm)?;
    let plugin = &manifest.plugin;
    let name = || plugin.name.clone();
    if let Some(expected) = plugin.sha256.as_ref().filter(|expected| **expected != found.sha256) {
        return Err(LoadError::Digest { plugin: name(), found: found.sha256, expected: expected.clone() });
    }
    if found.kind != plugin.kind {
        return Err(LoadError::Kind { plugin: name(), expected: plugin.kind, found: found.kind });
    }
    let promised = plugin.api.as_ref().is_none_or(|api| found.api.starts_with(api.as_str()));
    if !inspect::is_supported(&found.api) || !promised {
        let supported =
            plugin.api.clone().unwrap_or_else(|| format!("{}.{}", inspect::API.0, inspect::API.1));
        return Err(LoadError::Version { plugin: name(), found: found.api, supported });
    }
    for import in &found.imports {
        if let Err(hint) = linker::check(manifest, import) {
            return Err(LoadError::NotGranted { plugin: name(), import: import.clone(), hint });
        }
    }
    Ok(found)
}

/// Compiles the component, or loads it from the cache, and links it. Blocks for a long time: do not call on
/// async threads.
pub(crate) fn prepare<W: World>(
    core: &Arc<Core>,
    cache: Option<&Cache>,
    wasm: &[u8],
    manifest: Manifest,
    found: Inspection,
) -> Result<Plugin<W>, LoadError> {
    let fail = |error: wasmtime::Error| LoadError::Compile {
        plugin: manifest.plugin.name.clone(),
        text: crate::sanitize::one_line(&format!("{error:#}"), 512),
    };
    let component = compiled(core, cache, wasm, &found.sha256).map_err(fail)?;
    let pre = linker::linker(&core.engine, &manifest)
        .and_then(|linker| linker.instantiate_pre(&component))
        .and_then(W::prepare)
        .map_err(fail)?;
    Ok(Plugin::new(Arc::clone(core), manifest, found, pre))
}

fn compiled(core: &Core, cache: Option<&Cache>, wasm: &[u8], digest: &str) -> wasmtime::Result<Component> {
    let kept = || cache.and_then(|cache| cache.take(&core.engine, digest));
    if let Some(component) = kept() {
        return Ok(component);
    }
    let _turn = core.compiling.lock().unwrap_or_else(PoisonError::into_inner);
    // Another node sharing the cache may have compiled it in the meantime.
    if let Some(component) = kept() {
        return Ok(component);
    }
    let component = Component::from_binary(&core.engine, wasm)?;
    if let Some(Err(error)) = cache.map(|cache| cache.keep(&core.engine, digest, &component)) {
        tracing::warn!(%error, "failed to cache compiled code");
    }
    Ok(component)
}

/// Fetches and validates the plugin's descriptor.
pub(crate) async fn describe<W: World>(plugin: Plugin<W>) -> Result<Plugin<W>, LoadError> {
    let wrong = |text| LoadError::Description { plugin: plugin.name.to_string(), text };
    let report = call::call(&plugin, Request::about(), &Describe).await;
    let said = match report.result {
        Ok(said) => said,
        Err(Failure::Plugin(error)) => return Err(LoadError::Describe(error)),
        Err(Failure::OutsideTooSlow | Failure::EndpointTooSlow) => {
            return Err(wrong("describe timed out waiting for I/O".into()));
        }
    };
    let descriptor = descriptor::checked(said, &plugin.name).map_err(wrong)?;
    let sealed =
        Sealed::new(&plugin.manifest.grants.sealed_secrets, &descriptor).map_err(LoadError::Manifest)?;
    Ok(plugin.described(descriptor, sealed))
}
