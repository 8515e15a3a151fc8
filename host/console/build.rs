//! Lists the files in `dist` for `embed.rs`.

#![allow(clippy::print_stdout, reason = "a build script talks to cargo on standard output")]
#![allow(clippy::disallowed_methods, reason = "cargo passes OUT_DIR in the environment")]

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=dist");
    let mut files = Vec::new();
    collect("", &mut files)?;
    files.sort();
    let entry = |name: &String| {
        format!("({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/dist/\", {name:?}))),\n")
    };
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(
        Path::new(&out).join("files.rs"),
        format!("&[\n{}]", files.iter().map(entry).collect::<String>()),
    )
}

/// Adds the files below `dist/PREFIX`, except hidden ones.
fn collect(prefix: &str, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new("dist").join(prefix))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            collect(&format!("{prefix}{name}/"), files)?;
        } else {
            files.push(format!("{prefix}{name}"));
        }
    }
    Ok(())
}
