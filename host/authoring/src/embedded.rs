//! Embedded project templates and SDK sources, so that a new project needs no registry or checkout.

/// Relative path and content of a file.
pub(super) type EmbeddedFile = (&'static str, &'static str);

macro_rules! files {
    ($root:literal: $($path:literal),+ $(,)?) => {
        &[$(($path, include_str!(concat!("../../../", $root, "/", $path)))),+]
    };
}

pub(super) use files;

/// The pages of the manual that a copy of the SDK has in `docs`.
pub(super) const PAGES: &[EmbeddedFile] = &[
    ("manifest.md", include_str!("../../docs/reference/manifest.md")),
    ("plugin-tools.md", include_str!("../../docs/reference/plugin-tools.md")),
    ("rust-api.md", include_str!("../../docs/reference/rust-api.md")),
    ("tutorial.md", include_str!("../../../sdk/docs/tutorial.md")),
];

/// The SDK sources.
pub(super) const SDK: &[EmbeddedFile] = files!("sdk":
    "README.md",
    "src/bindings/about.rs",
    "src/bindings/filter.rs",
    "src/bindings/hook.rs",
    "src/bindings/lookup.rs",
    "src/bindings/mod.rs",
    "src/bindings/prober.rs",
    "src/bindings/validator.rs",
    "src/config_validator.rs",
    "src/describe.rs",
    "src/event_hook.rs",
    "src/fake/connection.rs",
    "src/fake/datagrams.rs",
    "src/fake/endpoints.rs",
    "src/fake/mod.rs",
    "src/fake/net.rs",
    "src/fake/real.rs",
    "src/fake/sources.rs",
    "src/fake/view.rs",
    "src/health_check.rs",
    "src/lib.rs",
    "src/log.rs",
    "src/member_lookup.rs",
    "src/nacos.rs",
    "src/net.rs",
    "src/push_filter.rs",
    "src/rt.rs",
    "src/settings.rs",
    "src/target.rs",
    "src/tls.rs",
    "src/udp.rs",
    "src/validation.rs",
    "src/verdict.rs",
);

/// The current WIT files, which every project gets. A test ensures that they are the newest.
pub(super) const WIT: &[EmbeddedFile] = files!("wit/since_v0.1.8":
    "about.wit",
    "candidates.wit",
    "checker.wit",
    "dial.wit",
    "fetch.wit",
    "files.wit",
    "filter.wit",
    "hook.wit",
    "host.wit",
    "lookup.wit",
    "names.wit",
    "ports.wit",
    "prober.wit",
    "question.wit",
    "state.wit",
    "tls.wit",
    "types.wit",
    "udp.wit",
    "usage.wit",
    "validation.wit",
    "validator.wit",
    "worlds.wit",
);

/// Files common to all Rust projects.
// Not named Cargo.toml: `cargo install --git` parses every such file, and reports the placeholders as errors.
pub(super) const CARGO: &str = include_str!("../../../sdk/templates/rust/package.toml");
pub(super) const SDK_CARGO: &str = include_str!("../../../sdk/templates/rust/sdk.toml");
pub(super) const IGNORE: &str = include_str!("../../../sdk/templates/rust/gitignore");
pub(super) const README: &str = include_str!("../../../sdk/templates/rust/README.md");

/// Sample instances for trying a push filter.
pub(super) const INSTANCES: EmbeddedFile =
    ("instances.json", include_str!("../../../sdk/templates/instances.json"));

/// Template files for one plugin kind.
pub(super) struct RustTemplate {
    pub(super) manifest: &'static str,
    pub(super) source: &'static str,
    /// Example command for the README.
    pub(super) run: &'static str,
}

macro_rules! template {
    ($kind:literal, $run:literal) => {
        RustTemplate {
            manifest: include_str!(concat!("../../../sdk/templates/rust/", $kind, "/plugin.toml")),
            source: include_str!(concat!("../../../sdk/templates/rust/", $kind, "/lib.rs")),
            run: $run,
        }
    };
}

pub(super) const HEALTH_CHECK: RustTemplate = template!(
    "health-check",
    "muster plugin run dist/{{name}}.wasm --target 127.0.0.1:6379   # every host call, its time and cost"
);
pub(super) const MEMBER_LOOKUP: RustTemplate =
    template!("member-lookup", "muster plugin run dist/{{name}}.wasm url=http://127.0.0.1:8080/members");
pub(super) const PUSH_FILTER: RustTemplate = template!(
    "push-filter",
    "muster plugin run dist/{{name}}.wasm --instances instances.json --label zone=a"
);
pub(super) const EVENT_HOOK: RustTemplate =
    template!("event-hook", "muster plugin run dist/{{name}}.wasm url=http://127.0.0.1:8080/events");
pub(super) const CONFIG_VALIDATOR: RustTemplate = template!(
    "config-validator",
    "muster plugin check dist/{{name}}.wasm --content new.properties --previous old.properties   # its \
     findings"
);

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    /// Collects all files under `directory` as paths relative to `base`.
    pub(in super::super) fn collect_files(directory: &Path, base: &Path, found: &mut BTreeSet<String>) {
        for entry in fs::read_dir(directory).unwrap().flatten() {
            let path = entry.path();
            if path.is_dir() {
                collect_files(&path, base, found);
            } else {
                found.insert(path.strip_prefix(base).unwrap().to_string_lossy().into_owned());
            }
        }
    }

    #[test]
    fn all_sdk_files_are_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let sdk = root.join("sdk");
        let mut found = BTreeSet::new();
        collect_files(&sdk.join("src"), &sdk, &mut found);
        let embedded: BTreeSet<_> = SDK.iter().map(|(path, _)| (*path).to_owned()).collect();
        assert_eq!(embedded.difference(&found).collect::<Vec<_>>(), ["README.md"]);
        assert!(found.is_subset(&embedded), "{:?}", found.difference(&embedded));
        let mut found = BTreeSet::new();
        let version = |path: &Path| -> Option<Vec<u32>> {
            path.file_name()?
                .to_str()?
                .strip_prefix("since_v")?
                .split('.')
                .map(|part| part.parse().ok())
                .collect()
        };
        let versions = fs::read_dir(root.join("wit")).unwrap().map(|entry| entry.unwrap().path());
        let newest = versions.max_by_key(|path| version(path)).unwrap();
        assert!(WIT.iter().all(|(path, text)| fs::read_to_string(newest.join(path)).unwrap() == *text));
        collect_files(&newest, &newest, &mut found);
        assert_eq!(WIT.iter().map(|(path, _)| (*path).to_owned()).collect::<BTreeSet<_>>(), found);
    }
}
