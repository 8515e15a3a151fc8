//! Compiles all bundled plugins to components in one nested Cargo build.
//!
//! A plugin is a directory in `plugins/` with a `plugin.toml`; its package is `muster-<directory>`. The
//! nested build uses its own target directory, because the outer build holds the lock on the main one while
//! this script runs.

#![allow(clippy::print_stdout, reason = "build scripts communicate with Cargo through stdout")]

use std::env;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, exit};

const TARGET: &str = "wasm32-wasip2";
const PROFILE: &str = "plugin";

/// Variables that the wasm build must not inherit: native flags, the Clippy wrapper and the outer target
/// directory.
const CLEARED_ENV_VARS: [&str; 11] = [
    "CARGO_BUILD_BUILD_DIR",
    "CARGO_BUILD_RUSTFLAGS",
    "CARGO_BUILD_TARGET",
    "CARGO_BUILD_TARGET_DIR",
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_TARGET_DIR",
    "RUSTFLAGS",
    "RUSTC_WORKSPACE_WRAPPER",
    "CARGO_BUILD_RUSTC_WORKSPACE_WRAPPER",
    "RUSTC_WRAPPER",
    "CARGO_BUILD_RUSTC_WRAPPER",
];

struct PluginCrate {
    dir: PathBuf,
    package: String,
    name: String,
    kind: String,
}

type BuildError = Box<dyn std::error::Error>;

fn main() {
    if let Err(error) = run() {
        for line in error.to_string().lines() {
            println!("cargo::error={line}");
        }
        exit(1);
    }
}

fn run() -> Result<(), BuildError> {
    let crate_dir = PathBuf::from(env_var("CARGO_MANIFEST_DIR")?);
    let root = crate_dir.join("../..").canonicalize()?;
    let out = PathBuf::from(env_var("OUT_DIR")?);
    let plugins = find_plugins(&root.join("plugins"))?;
    watch_inputs(&root, &plugins);
    let build_dir = outer_target_dir(&out).join("plugins");
    compile(&root, &build_dir, &plugins)?;
    let mut list = String::from("&[\n");
    for plugin in &plugins {
        list.push_str(&bundle(plugin, &build_dir, &out)?);
    }
    list.push_str("]\n");
    Ok(fs::write(out.join("bundled.rs"), list)?)
}

fn env_var(name: &str) -> Result<String, BuildError> {
    let value = env::var_os(name).ok_or_else(|| format!("{name} is not set"))?;
    value.into_string().map_err(|_| format!("{name} is not UTF-8").into())
}

/// Returns all plugins, sorted by directory.
fn find_plugins(dir: &Path) -> Result<Vec<PluginCrate>, BuildError> {
    let mut plugins = Vec::new();
    for entry in fs::read_dir(dir)? {
        let dir = entry?.path();
        let manifest = dir.join("plugin.toml");
        if manifest.is_file() {
            let text = fs::read_to_string(&manifest)?;
            let value = |key| {
                manifest_value(&text, key)
                    .ok_or_else(|| format!("{}: no {key} in [plugin]", manifest.display()))
            };
            let package = format!("muster-{}", dir.file_name().unwrap_or_default().to_string_lossy());
            plugins.push(PluginCrate { name: value("name")?, kind: value("kind")?, package, dir });
        }
    }
    plugins.sort_by(|a, b| a.dir.cmp(&b.dir));
    Ok(plugins)
}

/// Returns the string value of `key` in the `[plugin]` table. Only the host parses the manifest in full.
fn manifest_value(manifest: &str, key: &str) -> Option<String> {
    let section = manifest.split_once("[plugin]")?.1;
    let section = section.split("\n[").next()?;
    let line = section.lines().find_map(|line| line.trim().strip_prefix(key)?.trim().strip_prefix('='))?;
    Some(line.trim().split('"').nth(1)?.to_owned())
}

/// Tells Cargo to rerun this script when an input of a component changes.
fn watch_inputs(root: &Path, plugins: &[PluginCrate]) {
    for path in ["Cargo.toml", "Cargo.lock", "wit", "sdk/src", "sdk/wit", "sdk/Cargo.toml", "host/spring"] {
        println!("cargo::rerun-if-changed={}", root.join(path).display());
    }
    for plugin in plugins {
        for path in ["src", "Cargo.toml", "plugin.toml"] {
            println!("cargo::rerun-if-changed={}", plugin.dir.join(path).display());
        }
    }
    println!("cargo::rerun-if-changed=build.rs");
}

/// Returns the target directory of the outer build, so that all profiles and Clippy share one build of the
/// plugins. `OUT_DIR` is below `TARGET/PROFILE/build`.
fn outer_target_dir(out: &Path) -> PathBuf {
    let build = out.ancestors().find(|dir| dir.ends_with("build"));
    build.and_then(|build| build.ancestors().nth(2)).unwrap_or(out).to_owned()
}

/// Builds the plugins. `--locked` is unnecessary: the outer build has just updated the lock file.
fn compile(root: &Path, build_dir: &Path, plugins: &[PluginCrate]) -> Result<(), BuildError> {
    let mut cargo = Command::new(env_var("CARGO")?);
    cargo
        .current_dir(root)
        .args(["build", "--profile", PROFILE, "--target", TARGET, "--target-dir"])
        .arg(build_dir);
    for plugin in plugins {
        cargo.args(["-p", &plugin.package]);
    }
    for name in CLEARED_ENV_VARS {
        cargo.env_remove(name);
    }
    // Keeps the builder's home directory out of panic messages.
    // Paths inside the workspace are relative already.
    let home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(env::home_dir()?.join(".cargo"))).unwrap_or_default();
    cargo.env("CARGO_ENCODED_RUSTFLAGS", format!("--remap-path-prefix={}=cargo", home.display()));
    // Without it, the interpreter's hash keys and so its digest would differ in every build.
    cargo.env("CONST_RANDOM_SEED", "muster");
    let result = cargo.output()?;
    if result.status.success() {
        return Ok(());
    }
    Err(format!("failed to compile the plugins:\n{}", String::from_utf8_lossy(&result.stderr)).into())
}

/// Copies the component to `out` and returns its entry in the generated list.
fn bundle(plugin: &PluginCrate, build_dir: &Path, out: &Path) -> Result<String, BuildError> {
    let file = format!("{}.wasm", plugin.package.replace('-', "_"));
    let component = out.join(&file);
    let source = build_dir.join(TARGET).join(PROFILE).join(&file);
    fs::copy(&source, &component).map_err(|error| format!("{}: {error}", source.display()))?;
    let mut line = String::new();
    writeln!(
        line,
        "    BundledPlugin {{ name: {:?}, kind: {:?}, wasm: include_bytes!({:?}), manifest: \
         include_str!({:?}) }},",
        plugin.name,
        plugin.kind,
        component,
        plugin.dir.join("plugin.toml"),
    )?;
    Ok(line)
}
