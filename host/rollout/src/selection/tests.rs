use super::*;
use bytes::Bytes;
use muster_trust::{self as trust, UnsignedPolicy};
use std::fs;
use tempfile::TempDir;

const MANIFEST: &str = "[plugin]\nname = \"own\"\nkind = \"member-lookup\"\n";
const EMPTY_COMPONENT: &[u8] = b"\0asm\x0d\0\x01\0";

fn test_identity() -> PluginIdentity {
    (PluginKind::MemberLookup, "own".into())
}

/// The directories and settings of a node.
struct TestNode {
    root: TempDir,
    settings: Settings,
}

impl TestNode {
    fn new() -> Self {
        let (root, mut settings) = (tempfile::tempdir().unwrap(), Settings::default());
        fs::create_dir(root.path().join("F")).unwrap();
        settings.plugins.directory = Some(root.path().join("F"));
        settings.node.data_dir = root.path().join("data");
        Self { root, settings }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.path().join("F").join(name)
    }

    fn put(&self, stem: &str, wasm: &str, manifest: &str) {
        fs::write(self.file(&format!("{stem}.wasm")), wasm).unwrap();
        fs::write(self.file(&format!("{stem}.toml")), manifest).unwrap();
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.file(name)).unwrap();
    }

    fn message(&self, error: &PluginsError) -> String {
        error.to_string().replace(&format!("{}/", self.root.path().display()), "")
    }

    /// Starts the node without compiling, and returns the bytes of the active version of `own`.
    fn start(&self) -> Result<Option<Bytes>, String> {
        let selection =
            PluginSelection::from_settings(&self.settings).map_err(|error| self.message(&error))?;
        let wasm = selection.components.iter().find(|item| item.manifest.plugin.name == "own");
        let wasm = wasm.map(|item| item.wasm.clone());
        selection.store_files().unwrap().save().unwrap();
        Ok(wasm)
    }

    fn warnings(&self) -> Vec<String> {
        let selection = PluginSelection::from_settings(&self.settings).unwrap();
        selection.skipped.iter().map(|file| self.message(&file.error)).collect()
    }

    fn store(&self) -> PluginStore {
        PluginStore::load(&self.settings.node.data_dir).unwrap()
    }

    /// Records a file as refused, as a running node would.
    fn refuse(&self, name: &str) {
        let (package, mut store) = (PluginPackage::read(&self.file(name)).unwrap(), self.store());
        store.entry(&package.component.identity()).handled_file = Some(package.digests());
        store.save().unwrap();
    }

    /// Records an unsigned version as installed over the API.
    fn install(&mut self, wasm: &'static str) -> PluginDigests {
        self.settings.plugins.unsigned = Some(UnsignedPolicy::Warn);
        let files = trust::Package { wasm: wasm.into(), manifest: MANIFEST.into(), signature: None };
        let mut store = self.store();
        let digests = store.store(&PluginPackage::new("own".into(), files).unwrap()).unwrap();
        let entry = store.entry(&test_identity());
        entry.add_files(digests.clone(), VersionOrigin::Installed);
        entry.active = Some(digests.id());
        store.save().unwrap();
        digests
    }
}

fn runs(wasm: &'static str) -> Result<Option<Bytes>, String> {
    Ok(Some(wasm.into()))
}

#[test]
fn installed_version_survives_a_restart() {
    let mut node = TestNode::new();
    node.install("one");
    node.settings.lookup.kind = "own".into();
    assert_eq!(node.start(), runs("one"));
}

#[test]
fn corrupt_or_missing_stored_file_error_names_file_and_fix() {
    let mut node = TestNode::new();
    let digests = node.install("one");
    let stored = node.settings.node.data_dir.join("plugins");
    let file = stored.join(format!("{}.wasm", digests.component));
    fs::write(&file, "other").unwrap();
    let error = node.start().unwrap_err();
    assert!(error.contains("is corrupt") && error.contains("wanted.json"), "{error}");
    fs::remove_file(&file).unwrap();
    let error = node.start().unwrap_err();
    assert!(error.contains("is missing") && error.contains(&digests.component), "{error}");
    fs::write(stored.join("wanted.json"), "{").unwrap();
    let error = node.start().unwrap_err();
    assert!(error.contains("cannot be read") && error.contains("remove it"), "{error}");
}

#[test]
fn untrusted_installed_version_prevents_startup_only_if_the_settings_name_it() {
    let mut node = TestNode::new();
    node.install("one");
    node.settings.plugins.unsigned = Some(UnsignedPolicy::Deny);
    node.settings.lookup.kind = "own".into();
    assert!(node.start().unwrap_err().contains("it is not signed"));
    node.settings.lookup.kind = "file".into();
    assert!(node.warnings()[0].contains("it is not signed"));
    assert_eq!(node.start(), Ok(None));
}

#[test]
fn only_the_files_of_recent_versions_are_kept() {
    let mut node = TestNode::new();
    for wasm in ["1", "2", "3", "4", "5", "6", "7", "8"] {
        node.install(wasm);
    }
    let files = fs::read_dir(node.settings.node.data_dir.join("plugins")).unwrap().count();
    assert_eq!(files, 8, "the index, six components and the shared manifest");
}

#[test]
fn a_file_that_was_signed_later_replaces_the_stored_one() {
    let mut node = TestNode::new();
    node.put("own", "one", MANIFEST);
    assert_eq!(node.start(), runs("one"));
    let key = trust::SigningKey::create(&node.file("key")).unwrap();
    node.settings.plugins.trust_keys = vec![trust::TrustKey { key: key.public(), name: "team".into() }];
    assert!(node.warnings()[0].starts_with("plugin F/own.wasm: it is not signed"));
    let signature =
        trust::Signatures::sign(&key, &trust::PackageStatement::new(b"one", MANIFEST.as_bytes()), None);
    fs::write(node.file("own.sig"), signature.to_string()).unwrap();
    assert_eq!(node.start(), runs("one"));
    assert!(node.store().get(&test_identity()).unwrap().digests().any(|files| files.signature.is_some()));
}

#[test]
fn the_active_version_outlasts_its_file_but_not_the_directory() {
    let mut node = TestNode::new();
    node.put("a", "one", MANIFEST);
    assert_eq!(node.start(), runs("one"));
    node.remove("a.toml");
    assert_eq!(node.start(), runs("one"), "its manifest is gone");
    node.put("a", "two", MANIFEST);
    assert_eq!(node.start(), runs("one"), "a new version needs a rollout");
    node.put("a", "three", "[plugin");
    assert_eq!(node.start(), runs("one"), "a half-copied update");
    node.remove("a.wasm");
    assert_eq!(node.start(), runs("one"), "its file is gone");
    node.settings.plugins.directory = None;
    assert!(node.warnings()[0].contains("it is not signed"));
    assert_eq!(node.start(), Ok(None));
}

#[test]
fn a_changed_file_of_the_lookup_is_a_spare_for_a_recorded_version_and_replaces_a_provisional_one() {
    let mut node = TestNode::new();
    node.settings.lookup.kind = "own".into();
    for wasm in ["one", "two"] {
        node.put("own", wasm, MANIFEST);
        assert_eq!(node.start(), runs(wasm));
    }
    let mut store = node.store();
    store.entry(&test_identity()).is_provisional = false;
    store.save().unwrap();
    node.put("own", "three", MANIFEST);
    assert_eq!(node.start(), runs("two"));
    let spare = PluginSelection::from_settings(&node.settings).unwrap().lookup_file;
    assert_eq!(spare.unwrap().component.wasm, "three");
}

#[test]
fn selecting_writes_nothing() {
    let node = TestNode::new();
    node.put("own", "one", MANIFEST);
    assert!(
        PluginSelection::from_settings(&node.settings).unwrap().provisional_file(&test_identity()).is_some()
    );
    assert!(!node.settings.node.data_dir.exists());
}

#[test]
fn unusable_files_are_skipped_with_a_hint() {
    let node = TestNode::new();
    node.put("own", "one", MANIFEST);
    assert_eq!(node.start(), runs("one"));
    fs::write(node.file("a.wasm"), EMPTY_COMPONENT).unwrap();
    node.put("b", "", "[plugin]");
    node.put("c", "", &MANIFEST.replace("own", "file"));
    node.put("d", "other", MANIFEST);
    let warnings = node.warnings();
    assert_eq!(
        warnings[0],
        "plugins: F/a.wasm has no manifest; write F/a.toml, or run `muster plugin embed F/a.wasm`"
    );
    assert!(warnings[1].starts_with("plugin F/b.toml: manifest: "), "{warnings:?}");
    assert_eq!(
        warnings[2..],
        [
            "plugin F/c.wasm: \"file\" is the name of a bundled plugin; rename it, or set plugins.replace-bundled = true",
            "plugins: F/own.wasm and F/d.wasm are both named \"own\"; delete one, or rename its plugin"
        ]
    );
    assert_eq!(node.start(), runs("one"));
}

#[test]
fn unsigned_file_is_skipped() {
    let mut node = TestNode::new();
    node.settings.plugins.unsigned = Some(UnsignedPolicy::Deny);
    node.put("own", "one", MANIFEST);
    assert!(node.warnings()[0].contains("it is not signed"));
    node.refuse("own.wasm");
    // A running node skips these before it checks signatures.
    node.put("copy", "other", MANIFEST);
    node.put("taken", "other", &MANIFEST.replace("own", "file"));
    assert_eq!((node.start(), node.start()), (Ok(None), Ok(None)));
    node.remove("copy.wasm");
    node.settings.plugins.unsigned = Some(UnsignedPolicy::Warn);
    node.put("own", "two", MANIFEST);
    assert_eq!(node.start(), runs("two"));
}

#[test]
fn refused_file_is_reevaluated_when_the_settings_name_its_plugin() {
    let filter = "[[filter]]\nplugin = \"own\"\n";
    for (kind, setting, text) in [
        ("member-lookup", "lookup.type", "[lookup]\ntype = \"own\"\n"),
        ("push-filter", "filter.plugin", filter),
    ] {
        let mut node = TestNode::new();
        node.put("a", "one", &MANIFEST.replace("member-lookup", kind));
        node.refuse("a.wasm");
        assert_eq!(node.start(), Ok(None));

        fs::write(node.file("muster.toml"), text).unwrap();
        let named = Settings::load(&node.file("muster.toml")).unwrap();
        (node.settings.lookup, node.settings.filters) = (named.lookup, named.filters);
        node.settings.plugins.unsigned = Some(UnsignedPolicy::Deny);
        let error = node.start().unwrap_err();
        let expected =
            format!("{setting}: the file of \"own\" cannot be used: plugin F/a.wasm: it is not signed");
        assert!(error.starts_with(&expected), "{error}");
        node.settings.plugins.unsigned = None;
        assert_eq!(node.start(), runs("one"));
    }
}

#[test]
fn a_named_plugin_without_a_manifest_is_an_error_that_names_the_file() {
    let mut node = TestNode::new();
    node.settings.lookup.kind = "own".into();
    fs::write(node.file("own.wasm"), EMPTY_COMPONENT).unwrap();
    assert!(
        node.start().unwrap_err().ends_with(
            "F/own.wasm has no manifest; write F/own.toml, or run `muster plugin embed F/own.wasm`"
        )
    );
}

#[test]
fn a_file_replaces_a_bundled_plugin_if_the_settings_allow_it() {
    let mut node = TestNode::new();
    node.put("a", "mine", &MANIFEST.replace("own", "dns"));
    node.settings.plugins.replace_bundled = true;
    let all = PluginSelection::from_settings(&node.settings).unwrap().components;
    assert!(all.iter().any(|item| item.manifest.plugin.name == "dns" && item.wasm == "mine"));
    assert_eq!(all.len(), plugins::bundled().unwrap().len());
}

#[test]
fn missing_directory_error_names_it() {
    let node = TestNode::new();
    fs::remove_dir(node.file("")).unwrap();
    assert!(node.start().unwrap_err().starts_with("plugins: cannot read F: "));
}

#[test]
fn configured_member_file_is_granted() {
    let mut node = TestNode::new();
    node.settings.lookup.settings.insert("file".into(), "members.txt".into());
    let all = PluginSelection::from_settings(&node.settings).unwrap().components;
    let file = all.iter().find(|item| item.manifest.plugin.name == "file").unwrap();
    assert!(file.manifest.grants.files.contains(&"members.txt".to_owned()));
}
