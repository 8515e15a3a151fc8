//! `muster plugin embed`: makes a component that any toolchain has built a plugin of one file.

use super::{Failure, first_manifest, host, load_one};
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_base::text::read_text;
use muster_command::{exit, print_line, runtime, warn};
use muster_rollout::plugins::{self, PluginComponent};
use muster_trust::{embedded_manifest, manifest_sections, named_digest};
use muster_wasm::PluginManifest;
use std::fmt::Display;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub struct EmbedArgs {
    /// Component file
    #[arg(value_name = "FILE.wasm")]
    file: PathBuf,
    /// Manifest to embed [default: FILE.toml, or else one derived from the component]
    #[arg(long, value_name = "FILE")]
    manifest: Option<PathBuf>,
    /// File to write [default: the component file]
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(super) fn run(EmbedArgs { file, manifest, out }: &EmbedArgs) -> Result<u8, Failure> {
    let component = plugins::read_component(file).map_err(Failure::failed)?;
    let embedded = embedded_manifest(&component).map_err(|error| failure(file, &error))?;
    let beside = Some(file.with_extension("toml")).filter(|path| path.exists() && embedded.is_none());
    let source = manifest.clone().or(beside);
    let runtime = runtime()?;
    let text = match (&source, embedded) {
        (Some(path), _) => read_text(path).map_err(|error| failure(path, &error))?,
        (None, Some(embedded)) => embedded.to_owned(),
        (None, None) => runtime.block_on(first_manifest::derive(file))?,
    };
    let manifest_path = source.as_deref().unwrap_or(file);
    let parsed = PluginManifest::parse(&text).map_err(|error| failure(manifest_path, &error))?;
    if named_digest(&text).is_some() {
        return Err(failure(manifest_path, &"remove the key sha256, because embedding changes the digest"));
    }
    let wasm = match embedded {
        None => [&component[..], &manifest_sections(&component, &text)].concat(),
        Some(embedded) if embedded == text => component.to_vec(),
        Some(_) => return Err(failure(file, &"it contains another manifest; build the component again")),
    };
    // Load it as a node would, to catch a wrong name or a missing grant.
    let plugin = PluginComponent { origin: file.clone(), wasm: wasm.clone().into(), manifest: parsed };
    let info = runtime.block_on(async { load_one(&host()?, plugin).await })?;
    let out = out.as_deref().unwrap_or(file);
    atomic_file::write(out, &wasm, DEFAULT_MODE, Fsync::File).map_err(|error| failure(out, &error))?;
    if source.is_none() && embedded.is_none() {
        print_line(&format!(
            "Embedded this manifest. For another, build again and pass --manifest.\n\n{text}"
        ));
    }
    if embedded.is_none() && out.with_extension("sig").exists() {
        warn(format!("{} signs the previous file; sign again", out.with_extension("sig").display()));
    }
    let inspection = info.inspection;
    print_line(&format!(
        "{}  {}  {} bytes\nsha256 {}",
        out.display(),
        info.name,
        inspection.size,
        inspection.sha256
    ));
    Ok(exit::OK)
}

fn failure(path: &Path, error: &dyn Display) -> Failure {
    Failure::failed(format!("{}: {error}", path.display()))
}
