//! Generates the SDK's bindings from `wit/`, for the test that compares them with those committed in
//! `sdk/src/bindings`.
//!
//! This is part of a build script so that wit-bindgen does not affect the dependencies of the rest of the
//! workspace.

use std::fs;
use std::path::Path;
use wit_bindgen_core::{Files, WorldGenerator as _, wit_parser::Resolve};
use wit_bindgen_rust::{Opts, WithOption};

const TYPES: (&str, &str) = ("muster:plugin/types@0.1.5", "crate::bindings::about::muster::plugin::types");
const TLS: (&str, &str) = ("muster:plugin/tls@0.1.5", "crate::bindings::prober::muster::plugin::tls");
const FETCH: (&str, &str) = ("muster:plugin/fetch@0.1.5", "crate::bindings::prober::muster::plugin::fetch");

/// The modules to generate, each with the interfaces that it reuses from other modules.
const MODULES: [(&str, &[(&str, &str)]); 5] = [
    ("about", &[]),
    ("prober", &[TYPES]),
    ("lookup", &[TYPES, TLS, FETCH]),
    ("filter", &[TYPES]),
    ("hook", &[TYPES, TLS, FETCH]),
];

/// Writes all modules to `dir`.
pub(crate) fn write(root: &Path, dir: &Path) -> Result<(), super::BuildError> {
    fs::create_dir_all(dir)?;
    for (module, with) in MODULES {
        fs::write(dir.join(format!("{module}.rs")), generate(root, module, with)?)?;
    }
    Ok(())
}

fn generate(root: &Path, module: &str, with: &[(&str, &str)]) -> Result<Vec<u8>, super::BuildError> {
    let mut resolve = Resolve::default();
    let mut packages = Vec::new();
    for dir in ["wit/since_v0.1.5", "sdk/wit"] {
        packages.push(resolve.push_path(root.join(dir))?.0);
    }
    let world = resolve.select_world(&packages, Some(&format!("muster:sdk/{module}-part")))?;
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
    options.build().generate(&mut resolve, world, &mut files)?;
    let (_, text) = files.iter().next().ok_or("wit-bindgen generated no files")?;
    Ok(text.to_vec())
}
