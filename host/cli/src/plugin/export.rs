//! `muster plugin export`: writes the files of a plugin's active version.

use super::super::{Failure, exit, print_line, runtime};
use super::versions::PluginNameArgs;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use muster_api::plugins::{ExportPlugin, ExportedPlugin};
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_trust::{Package, sha256};
use muster_wasm::MAX_COMPONENT_BYTES;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    /// The component file to write or replace [default: NAME.wasm]
    #[arg(long, value_name = "FILE.wasm")]
    out: Option<PathBuf>,
    #[command(flatten)]
    plugin: PluginNameArgs,
}

pub(super) fn export(ExportArgs { out, plugin }: &ExportArgs) -> Result<u8, Failure> {
    let path = out.clone().unwrap_or_else(|| format!("{}.wasm", plugin.name).into());
    if path.extension().is_none_or(|extension| extension != "wasm") {
        return Err(Failure::usage("--out: must be a file whose name ends with .wasm"));
    }
    let package = runtime()?.block_on(download(plugin))?;
    let manifest = (!package.is_self_contained()).then_some(&*package.manifest);
    replace(&path.with_extension("sig"), package.signature.as_deref())?;
    replace(&path.with_extension("toml"), manifest)?;
    replace(&path, Some(&package.wasm))?;
    Ok(exit::OK)
}

async fn download(plugin: &PluginNameArgs) -> Result<Package, Failure> {
    let mut wasm = Vec::new();
    loop {
        let request = ExportPlugin { plugin: plugin.params(), offset: Some(wasm.len() as u64) };
        let ExportedPlugin { sha256: digest, size, part, manifest, signature } =
            plugin.server.call(&request).await?.data;
        wasm.extend(BASE64_STANDARD.decode(&part).map_err(Failure::failed)?);
        if !part.is_empty() && (wasm.len() as u64) < size && wasm.len() < MAX_COMPONENT_BYTES {
            continue;
        }
        if sha256(&wasm) != digest {
            return Err(Failure::failed("the active version has changed meanwhile; repeat the command"));
        }
        return Ok(Package {
            wasm: wasm.into(),
            manifest: manifest.into(),
            signature: signature.map(Into::into),
        });
    }
}

/// Writes a file, or removes that of another version if this one has none.
fn replace(path: &Path, content: Option<&[u8]>) -> Result<(), Failure> {
    let (action, result) = match content {
        Some(content) => ("Wrote", atomic_file::write(path, content, DEFAULT_MODE, Fsync::File)),
        None => ("Removed", std::fs::remove_file(path)),
    };
    match result {
        Ok(()) => print_line(&format!("{action} {}", path.display())),
        Err(error) if content.is_none() && error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(Failure::failed(format!("{}: {error}", path.display()))),
    }
    Ok(())
}
