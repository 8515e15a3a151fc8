//! Checks that every bundled component has the exports of its world, and imports nothing outside it except
//! inert WASI interfaces.

#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, reason = "test helpers")]

use muster_plugins_bundle::{BundledPlugin, plugins};
use std::collections::BTreeSet;
use std::path::Path;
use wit_parser::{Resolve, WorldId, WorldKey};

/// The WASI interfaces that the standard library always links, plus randomness for RSA padding. None gives
/// access to sockets, files or HTTP.
const INERT_IMPORTS: [&str; 6] = [
    "wasi:cli/",
    "wasi:io/",
    "wasi:clocks/",
    "wasi:random/",
    "wasi:filesystem/",
    "muster:plugin/types@0.1.8",
];

/// Every component is compiled on a cold start; a larger one would delay it noticeably.
const MAX_COMPONENT_BYTES: usize = 440 << 10;
/// The interpreter is compiled only once a check uses it.
const MAX_SCRIPT_BYTES: usize = 2640 << 10;

fn names(resolve: &Resolve, world: WorldId) -> (BTreeSet<String>, BTreeSet<String>) {
    let world = &resolve.worlds[world];
    let key_names = |keys: Vec<&WorldKey>| keys.into_iter().map(|key| resolve.name_world_key(key)).collect();
    (key_names(world.imports.keys().collect()), key_names(world.exports.keys().collect()))
}

/// Returns the imports and exports of a world in `wit/since_v0.1.8`.
fn world_interfaces(kind: &str) -> (BTreeSet<String>, BTreeSet<String>) {
    let mut resolve = Resolve::default();
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../wit/since_v0.1.8");
    let (package, _) = resolve.push_dir(&dir).unwrap();
    let world = resolve.packages[package].worlds[kind];
    names(&resolve, world)
}

fn component_interfaces(plugin: &BundledPlugin) -> (BTreeSet<String>, BTreeSet<String>) {
    let decoded = wit_component::decode(plugin.wasm).unwrap();
    let wit_component::DecodedWasm::Component(resolve, world) = decoded else {
        panic!("{} is not a component", plugin.name)
    };
    names(&resolve, world)
}

#[test]
fn imports_and_exports_match_the_world() {
    for plugin in plugins() {
        let world = if plugin.kind == "health-check" { "health-probe" } else { plugin.kind };
        let (may_import, must_export) = world_interfaces(world);
        let (imports, exports) = component_interfaces(plugin);
        assert_eq!(exports, must_export, "{}", plugin.name);
        let unexpected: Vec<_> = imports
            .iter()
            .filter(|name| {
                !may_import.contains(*name) && !INERT_IMPORTS.iter().any(|inert| name.starts_with(inert))
            })
            .collect();
        assert!(unexpected.is_empty(), "{} imports {unexpected:?}", plugin.name);
        let muster_imports: Vec<_> = imports.iter().filter(|name| name.starts_with("muster:")).collect();
        println!("{:20} {:>7} bytes {muster_imports:?}", plugin.name, plugin.wasm.len());
    }
}

#[test]
fn checks_import_only_the_network_interface_they_use() {
    let imports = |name: &str| component_interfaces(plugins().iter().find(|p| p.name == name).unwrap()).0;
    for (name, used, unused) in [
        ("TCP", "dial", "fetch"),
        ("HTTP", "fetch", "dial"),
        ("MYSQL", "dial", "fetch"),
        ("GRPC", "dial", "fetch"),
    ] {
        assert!(imports(name).contains(&format!("muster:plugin/{used}@0.1.8")), "{name}");
        assert!(!imports(name).contains(&format!("muster:plugin/{unused}@0.1.8")), "{name}");
    }
}

#[test]
fn all_plugins_are_bundled_and_within_the_size_limit() {
    let names: BTreeSet<_> = plugins().iter().map(|plugin| plugin.name).collect();
    let checks = ["TCP", "HTTP", "MYSQL", "GRPC", "POSTGRES", "REDIS", "DNS", "SCRIPT"].into_iter();
    let lookups = ["standalone", "file", "address-server", "dns", "kubernetes"];
    let filters = ["same-cluster-first", "canary", "version-match", "subset"];
    let expected = checks.chain(lookups).chain(filters).chain(["webhook", "json-schema"]).collect();
    assert_eq!(names, expected);
    for plugin in plugins() {
        let limit = if plugin.name == "SCRIPT" { MAX_SCRIPT_BYTES } else { MAX_COMPONENT_BYTES };
        assert!(plugin.wasm.len() < limit, "{} has {} bytes", plugin.name, plugin.wasm.len());
        assert!(plugin.manifest.contains(&format!("name = \"{}\"", plugin.name)));
    }
}
