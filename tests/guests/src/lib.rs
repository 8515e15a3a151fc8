//! Builds deliberately misbehaving plugins, once per test process, and returns their components.
//!
//! The guests are `[[example]]`s of this package, so one Cargo run builds them all. In a native build each is
//! an empty library.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

/// The guest directories, one per world.
pub const KINDS: [&str; 6] = ["check", "probe", "lookup", "filter", "hook", "validator"];

/// Returns the component of a guest, by file name. `NAME:DEFECT` returns it patched to have that defect.
///
/// # Panics
/// Panics if the guest does not exist or cannot be built.
#[allow(clippy::panic, reason = "used by tests only")]
pub fn component(name: &str) -> Vec<u8> {
    let (name, defect) = name.split_once(':').unwrap_or((name, ""));
    let path = build_dir().join(format!("{name}.wasm"));
    let mut bytes = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    if !defect.is_empty() {
        let found = bytes.windows(DEFECT_PLACEHOLDER.len()).position(|bytes| bytes == DEFECT_PLACEHOLDER);
        let at = found.unwrap_or_else(|| panic!("{name} has no defect placeholder"));
        let written = format!("wrong={defect:<16}");
        bytes[at..at + DEFECT_PLACEHOLDER.len()].copy_from_slice(written.as_bytes());
    }
    bytes
}

/// Returns a component with its manifest embedded. It has no checksum, which is optional.
pub fn with_manifest(component: &[u8], manifest: &str) -> Vec<u8> {
    let content = [b"\x0fmuster-manifest", manifest.as_bytes()].concat();
    // The size is in LEB128, which may be padded.
    let size = [content.len() as u8 | 0x80, (content.len() >> 7) as u8];
    [component, &[0], &size, &content].concat()
}

/// The bytes that a guest with selectable defects contains until it is patched.
const DEFECT_PLACEHOLDER: &[u8] = b"wrong=honest          ";

/// Returns the names of all guest source files.
///
/// # Panics
/// Panics if a directory cannot be read.
#[allow(clippy::panic, reason = "used by tests only")]
pub fn guest_names() -> Vec<String> {
    let mut names = Vec::new();
    for kind in KINDS {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(kind);
        let files = fs::read_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
        let stem =
            |file: fs::DirEntry| file.path().file_stem().map(|stem| stem.to_string_lossy().into_owned());
        names.extend(files.flatten().filter_map(stem));
    }
    names.sort();
    names
}

/// Builds the guests on first use and returns their directory.
#[allow(clippy::panic, reason = "used by tests only")]
fn build_dir() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(|| {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        let target = package.join("../../target/guests");
        let status = Command::new(env!("CARGO"))
            .args(["build", "--quiet", "--examples", "--features", "components", "--release"])
            .args(["--target", "wasm32-wasip2", "--manifest-path"])
            .arg(package.join("Cargo.toml"))
            .arg("--target-dir")
            .arg(&target)
            // The outer build's flags do not apply to the guests.
            .env_remove("CARGO_ENCODED_RUSTFLAGS")
            .env_remove("RUSTFLAGS")
            .env_remove("CARGO_TARGET_DIR")
            // Smaller components compile faster.
            .env("CARGO_PROFILE_RELEASE_STRIP", "symbols")
            .env("CARGO_PROFILE_RELEASE_DEBUG", "false")
            .status();
        match status {
            Ok(status) if status.success() => target.join("wasm32-wasip2/release/examples"),
            Ok(status) => panic!(
                "the guests cannot be built ({status}); if the target is missing: rustup target add wasm32-wasip2"
            ),
            Err(error) => panic!("cargo cannot be run: {error}"),
        }
    })
}
