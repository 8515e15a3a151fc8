//! Fuzzes the reader of embedded manifests: it never panics, and returns only a valid manifest.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_trust::{embedded_manifest, manifest_sections, named_digest, with_digest};

/// A component with an empty module, whose own section does not count, and then its manifest.
const COMPONENT: &[u8] = b"\0asm\x0d\0\x01\0\x01\x1a\0asm\x01\0\0\0\0\x10\x0fmuster-manifest\
    \0\x3a\x0fmuster-manifest[plugin]\nname = \"x\"\nkind = \"health-check\"\n";

#[test]
fn mutated_components_and_any_sections() {
    let digest = "a".repeat(64);
    let intact = embedded_manifest(COMPONENT).unwrap().unwrap();
    assert_eq!(named_digest(&with_digest(intact, &digest)), Some(digest.clone()));
    let checked = [COMPONENT, &manifest_sections(COMPONENT, intact)].concat();
    assert_eq!(embedded_manifest(&checked).unwrap(), Some(intact));
    for_each_input::<(Vec<Mutation>, Vec<u8>)>(|(edits, sections)| {
        for wasm in [apply(COMPONENT, edits), apply(&checked, edits), [&COMPONENT[..8], sections].concat()] {
            if let Ok(Some(manifest)) = embedded_manifest(&wasm) {
                assert!(manifest.contains("kind") && with_digest(manifest, &digest).len() >= manifest.len());
            }
        }
    });
}
