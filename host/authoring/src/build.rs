//! `muster plugin build`: builds a project with cargo or its own script, and writes the component and
//! manifest to `dist/`.

use super::project::{self, MANIFEST, Toolchain, component_path, manifest, run_script, toolchain};
use super::sources::{SourceDigests, record_build};
use super::{Failure, debug_info, first_manifest, load_component, sdk_copy};
use muster_base::text::read_text;
use muster_command::{exit, print_line, runtime, warn};
use muster_core::verdicts::plugin::PluginKind;
use muster_trust::{manifest_sections, named_digest, with_digest};
use muster_wasm::{ComponentInfo, PluginManifest};
use serde_json::Value;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const TARGET: &str = "wasm32-wasip2";

#[derive(Debug, clap::Args)]
pub struct BuildArgs {
    /// Project directory
    #[arg(default_value = ".")]
    project: PathBuf,
    /// Rust: first replace the project's copy of the SDK with this program's
    #[arg(long)]
    update_sdk: bool,
}

pub(super) fn run(arguments: &BuildArgs) -> Result<u8, Failure> {
    if arguments.update_sdk {
        sdk_copy::update(&arguments.project)?;
        print_line("Updated the SDK.");
    }
    sdk_copy::outdated_warning(&arguments.project).into_iter().for_each(warn);
    let (component, inspection) = build(&arguments.project)?;
    let manifest = manifest(&arguments.project)?;
    // Load it as a node would, to catch a wrong name or a missing grant.
    runtime()?.block_on(async { load_component(&component.to_string_lossy()).await.map(drop) })?;
    print_line(&format!(
        "{}  {}  {} bytes\nsha256 {}\nnext: muster plugin check {}",
        component.display(),
        manifest.plugin.name,
        inspection.size,
        inspection.sha256,
        component.display()
    ));
    Ok(exit::OK)
}

/// Builds the project, and returns the path and the properties of its component.
pub(super) fn build(root: &Path) -> Result<(PathBuf, ComponentInfo), Failure> {
    let manifest_path = root.join(MANIFEST);
    if manifest_path.exists() {
        // Report a mistake before spending time on the build.
        manifest(root)?;
    }
    let toolchain = toolchain(root)?;
    let sources = SourceDigests::read(root);
    let is_rust = matches!(toolchain, Toolchain::Cargo);
    let built = match toolchain {
        Toolchain::Cargo => {
            check_target_installed(root)?;
            compile(root)?
        }
        Toolchain::Script { script, output } => run_script(&script, output)?,
    };
    if !manifest_path.exists() {
        let text = runtime()?.block_on(first_manifest::derive(&built))?;
        fs::write(&manifest_path, &text)
            .map_err(|error| Failure::failed(format!("{}: {error}", manifest_path.display())))?;
        print_line(&format!("Wrote {}. Review its grants:\n\n{text}", manifest_path.display()));
    }
    let component = component_path(root)?;
    let wasm = fs::read(&built).map_err(|error| Failure::failed(format!("{}: {error}", built.display())))?;
    let manifest = read_text(&manifest_path)
        .map_err(|error| Failure::failed(format!("{}: {error}", manifest_path.display())))?;
    // The inspection explains a malformed file.
    let stripped = debug_info::strip(&wasm).unwrap_or_else(|_| wasm.clone());
    let sections = embedding(&stripped, &manifest);
    let inspection = write_dist(&[&*stripped, &sections].concat(), &manifest, &component)?;
    // The runtimes of other languages import sockets whether they use them or not.
    if is_rust {
        ungranted_sockets(&inspection, &project::manifest(root)?).into_iter().for_each(warn);
    }
    project::write(&root.join(project::UNSTRIPPED), &[wasm, sections].concat())?;
    record_build(root, &sources, &built, &inspection.sha256)?;
    Ok((component, inspection))
}

/// Describes the use of sockets that the manifest does not grant. A library may link them without a call.
fn ungranted_sockets(inspection: &ComponentInfo, manifest: &PluginManifest) -> Option<String> {
    let has_sockets = inspection.imports.iter().any(|import| import.starts_with("wasi:sockets/"));
    let remedy = match inspection.kind {
        PluginKind::HealthCheck => format!("add to [grants] in {MANIFEST}: wasi-sockets = true"),
        _ => "only a health check can be granted sockets".to_owned(),
    };
    (has_sockets && !manifest.grants.wasi_sockets)
        .then(|| format!("the component uses std::net, and its connections will be denied; {remedy}"))
}

fn check_target_installed(root: &Path) -> Result<(), Failure> {
    let output = Command::new("rustc")
        .current_dir(root)
        .args(["--print", "target-libdir", "--target", TARGET])
        .output()
        .map_err(|error| not_found("rustc", &error))?;
    let directory = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
    let is_std = |entry: fs::DirEntry| entry.file_name().to_string_lossy().starts_with("libstd-");
    if fs::read_dir(directory).is_ok_and(|entries| entries.flatten().any(is_std)) {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "the Rust toolchain has no target {TARGET}; run: rustup target add {TARGET}"
    )))
}

fn not_found(program: &str, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot run {program}: {error}; install Rust from https://rustup.rs"))
}

/// Runs cargo and returns the path of the component.
fn compile(root: &Path) -> Result<PathBuf, Failure> {
    if let Some(component) = cargo(root, &["build"])? {
        return Ok(component);
    }
    // The crate does not declare the crate type.
    cargo(root, &["rustc", "--lib", "--crate-type=cdylib"])?
        .ok_or_else(|| Failure::failed("cargo produced no component"))
}

/// Runs a cargo command and returns the component that it produced, if any.
fn cargo(root: &Path, command: &[&str]) -> Result<Option<PathBuf>, Failure> {
    let cargo = Command::new("cargo")
        .current_dir(root)
        .args(command)
        .args(["--release", "--target", TARGET, "--message-format=json-render-diagnostics"])
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| not_found("cargo", &error))?;
    if !cargo.status.success() {
        return Err(Failure::failed("the project does not compile"));
    }
    let mut found = None;
    for line in String::from_utf8_lossy(&cargo.stdout).lines() {
        let Ok(message) = serde_json::from_str::<Value>(line) else { continue };
        let mut files = message["filenames"].as_array().into_iter().flatten().filter_map(Value::as_str);
        // The last artifact is the package itself.
        found = files.rfind(|file| file.ends_with(".wasm")).map(PathBuf::from).or(found);
    }
    Ok(found)
}

/// Returns the sections that embed a manifest, or none if it names the digest that they would change.
fn embedding(component: &[u8], manifest: &str) -> Vec<u8> {
    let can_embed = named_digest(manifest).is_none() && muster_wasm::inspect(component).is_ok();
    if can_embed { manifest_sections(component, manifest) } else { Vec::new() }
}

/// Writes the component and its manifest, with the component's digest, to `dist/`.
fn write_dist(wasm: &[u8], manifest: &str, component: &Path) -> Result<ComponentInfo, Failure> {
    let unwritable = |error: io::Error| Failure::failed(format!("{}: {error}", component.display()));
    let inspection = muster_wasm::inspect(wasm)
        .map_err(|error| Failure::failed(format!("the result of the build: {error}")))?;
    component.parent().map_or(Ok(()), fs::create_dir_all).map_err(unwritable)?;
    let manifest_path = component.with_extension("toml");
    let manifest = with_digest(manifest, &inspection.sha256);
    let holds = |path: &Path, bytes: &[u8]| fs::read(path).is_ok_and(|old| old == bytes);
    let signature = component.with_extension("sig");
    if signature.exists() && !(holds(component, wasm) && holds(&manifest_path, manifest.as_bytes())) {
        fs::remove_file(&signature)
            .map_err(|error| Failure::failed(format!("{}: {error}", signature.display())))?;
        print_line(&format!("Removed {}, which signed the previous build. Sign again.", signature.display()));
    }
    fs::write(component, wasm).map_err(unwritable)?;
    fs::write(manifest_path, manifest).map_err(unwritable)?;
    Ok(inspection)
}
