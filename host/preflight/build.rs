//! Fails if the WebAssembly target of the bundled plugins is missing.

#![allow(clippy::print_stdout, reason = "build scripts communicate with Cargo through stdout")]

use std::process::Command;
use std::{env, fs, io};

const TARGET: &str = "wasm32-wasip2";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc).args(["--print", "target-libdir", "--target", TARGET]).output()?;
    let has_std = fs::read_dir(String::from_utf8_lossy(&output.stdout).trim()).is_ok_and(|entries| {
        entries.flatten().any(|entry| entry.file_name().to_string_lossy().starts_with("libstd-"))
    });
    if !has_std {
        println!(
            "cargo::error=the bundled plugins need the WebAssembly target: run `rustup target add {TARGET}`"
        );
        println!("cargo::error=without rustup, run .ci/wasm-target.sh in a checkout of Muster");
    }
    Ok(())
}
