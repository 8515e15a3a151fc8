//! Checks that this crate has no I/O: its dependencies and its use of `std` are restricted.

#![cfg(test)]

use std::path::PathBuf;

/// The build check, which has no code; then shared strings, hex digests, networks, port formatting,
/// JSON schemas, serialization, names of variants, errors and logging.
const ALLOWED: [&str; 11] = [
    "muster-preflight",
    "arcstr",
    "hex",
    "ipnet",
    "itoa",
    "schemars",
    "serde",
    "serde_json",
    "strum",
    "thiserror",
    "tracing",
];

#[test]
fn core_depends_on_nothing_that_does_io() {
    let manifest = include_str!("../Cargo.toml");
    let section =
        manifest.split("[dependencies]").nth(1).and_then(|rest| rest.split("\n[").next()).unwrap_or("");
    let names: Vec<&str> = section.lines().filter_map(|line| line.split(['.', ' ', '=']).next()).collect();
    let names: Vec<&str> = names.into_iter().filter(|name| !name.is_empty()).collect();
    assert_eq!(names, ALLOWED, "domain logic needs no socket, clock, runtime or lock");
}

/// Returns the path and the text of each source file.
fn sources() -> Vec<(PathBuf, String)> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
            } else {
                let text = std::fs::read_to_string(&path).unwrap();
                files.push((path, text));
            }
        }
    }
    assert!(files.len() > 10, "only {} files were found", files.len());
    files
}

#[test]
fn core_reads_no_clock_and_opens_nothing() {
    let banned =
        ["std::fs", "std::net", "std::thread", "std::env", "SystemTime", "Instant::now", "Mutex", "RwLock"];
    for (path, text) in sources() {
        for word in banned {
            assert!(!text.contains(word), "{} uses {word}", path.display());
        }
    }
}

/// Returns whether `text` names a hasher of `std`, or a map that has one by default.
fn names_another_hasher(text: &str) -> bool {
    let is_map = |rest: &str| {
        let end = if rest.starts_with('{') { '}' } else { ':' };
        let names = rest.split([end, ';', '<', '(', '=']).next().unwrap_or(rest);
        ["HashMap", "HashSet", "*"].iter().any(|name| names.contains(name))
    };
    ["RandomState", "DefaultHasher", "SipHasher"].iter().any(|name| text.contains(name))
        || ["collections::", "hash_map::", "hash_set::"]
            .iter()
            .any(|path| text.split(path).skip(1).any(is_map))
}

#[test]
fn core_has_one_hasher() {
    for text in ["use std::collections::{BTreeMap,\nHashSet};", "std::collections::HashMap::new()"] {
        assert!(names_another_hasher(text), "{text}");
    }
    for (path, text) in sources().iter().filter(|(path, _)| !path.ends_with("src/base/hash.rs")) {
        assert!(!names_another_hasher(text), "{} must use the types of `crate::base::hash`", path.display());
    }
}
