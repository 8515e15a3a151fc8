//! Checks that `sdk/src/bindings` matches what wit-bindgen generates from `wit/`. The bindings are committed
//! so that plugin authors need neither the generator nor a package registry to build the SDK.
//!
//! After changing `wit/` or updating wit-bindgen, run:
//! `cargo test -p muster-plugins-bundle --test bindings -- --ignored`.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

use std::fs;
use std::path::{Path, PathBuf};
use wit_bindgen_core::{Files, WorldGenerator as _, wit_parser::Resolve};
use wit_bindgen_rust::{Opts, WithOption};

const TYPES: (&str, &str) = ("muster:plugin/types@0.1.8", "crate::bindings::about::muster::plugin::types");
const TLS: (&str, &str) = ("muster:plugin/tls@0.1.8", "crate::bindings::prober::muster::plugin::tls");
const FETCH: (&str, &str) = ("muster:plugin/fetch@0.1.8", "crate::bindings::prober::muster::plugin::fetch");

/// The modules to generate, each with the interfaces that it reuses from other modules.
const MODULES: [(&str, &[(&str, &str)]); 6] = [
    ("about", &[]),
    ("prober", &[TYPES]),
    ("lookup", &[TYPES, TLS, FETCH]),
    ("filter", &[TYPES]),
    ("hook", &[TYPES, TLS, FETCH]),
    ("validator", &[TYPES]),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn committed_path(module: &str) -> PathBuf {
    root().join("sdk/src/bindings").join(format!("{module}.rs"))
}

fn generate(module: &str, with: &[(&str, &str)]) -> String {
    let mut resolve = Resolve::default();
    let mut packages = Vec::new();
    for dir in ["wit/since_v0.1.8", "sdk/wit"] {
        packages.push(resolve.push_path(root().join(dir)).unwrap().0);
    }
    let world = resolve.select_world(&packages, Some(&format!("muster:sdk/{module}-part"))).unwrap();
    let path = |&(name, path): &(&str, &str)| (name.to_owned(), WithOption::Path(path.to_owned()));
    let options = Opts {
        format: true,
        pub_export_macro: true,
        generate_all: true,
        default_bindings_module: Some(format!("muster_sdk::bindings::{module}")),
        runtime_path: Some("crate::rt".to_owned()),
        additional_derive_attributes: vec!["PartialEq".to_owned()],
        with: with.iter().map(path).collect(),
        ..Opts::default()
    };
    let mut files = Files::default();
    options.build().generate(&mut resolve, world, &mut files).unwrap();
    let (_, text) = files.iter().next().unwrap();
    String::from_utf8(text.to_vec()).unwrap()
}

#[test]
fn committed_bindings_are_up_to_date() {
    for (module, with) in MODULES {
        let text = fs::read_to_string(committed_path(module)).unwrap();
        assert!(
            text == generate(module, with),
            "{} is out of date: see the comment at the top of this file",
            committed_path(module).display()
        );
    }
}

#[test]
#[ignore = "writes sdk/src/bindings"]
fn regenerate_bindings() {
    for (module, with) in MODULES {
        fs::write(committed_path(module), generate(module, with)).unwrap();
    }
}
