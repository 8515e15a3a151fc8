//! Checks that `sdk/src/bindings` matches what wit-bindgen generates from `wit/`. The bindings are committed
//! so that plugin authors need neither the generator nor a package registry to build the SDK.
//!
//! After changing `wit/` or updating wit-bindgen, run:
//! `cargo test -p muster-plugins-bundle --test bindings -- --ignored`.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

use std::fs;
use std::path::{Path, PathBuf};

const MODULES: [&str; 5] = ["about", "filter", "hook", "lookup", "prober"];

fn committed_path(module: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sdk/src/bindings").join(format!("{module}.rs"))
}

fn generated(module: &str) -> String {
    fs::read_to_string(Path::new(env!("OUT_DIR")).join("bindings").join(format!("{module}.rs"))).unwrap()
}

#[test]
fn committed_bindings_are_up_to_date() {
    for module in MODULES {
        let text = fs::read_to_string(committed_path(module)).unwrap();
        assert!(
            text == generated(module),
            "{} is out of date: see the comment at the top of this file",
            committed_path(module).display()
        );
    }
}

#[test]
#[ignore = "writes sdk/src/bindings"]
fn regenerate_bindings() {
    for module in MODULES {
        fs::write(committed_path(module), generated(module)).unwrap();
    }
}
