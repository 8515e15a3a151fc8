//! Plugin signatures and how a node enforces them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_tests::node::{START_DEADLINE, binary, command};
use muster_tests::process::Process;
use muster_tests::{Config, Node};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Manifest of the test plugin: an archived build of the bundled TCP check, under its own name.
const MANIFEST: &str = "[plugin]\nname = \"TCP\"\nkind = \"health-check\"\n\n[grants]\ndial = true\n";

/// A directory with a plugin, a signing key and a signature.
pub(super) struct PluginAuthor {
    dir: TempDir,
}

impl PluginAuthor {
    /// Creates the directory and signs the plugin with `team.key`.
    pub(super) fn new() -> Self {
        let dir = TempDir::with_prefix("muster-trust-").expect("a temporary directory");
        let plugins = dir.path().join("plugins");
        std::fs::create_dir(&plugins).expect("made");
        std::fs::write(plugins.join("tcp.wasm"), component()).expect("written");
        std::fs::write(plugins.join("tcp.toml"), MANIFEST).expect("written");
        let author = Self { dir };
        author.run_ok(&["keygen", "team.key"]);
        author.run_ok(&["sign", "plugins/tcp.wasm", "--key", "team.key"]);
        author
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).expect("a file")
    }

    pub(super) fn text(&self, name: &str) -> String {
        String::from_utf8(self.read(name)).expect("text")
    }

    pub(super) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), bytes).expect("written");
    }

    /// Runs `muster plugin …` in the directory. Returns the exit code and the output.
    pub(super) fn muster(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let mut command = Command::new(binary());
        command.arg("plugin").args(arguments).current_dir(self.dir.path());
        wait_for_exit(&mut Process::start(&mut command, None))
    }

    #[track_caller]
    pub(super) fn run_ok(&self, arguments: &[&str]) -> String {
        let (code, output) = self.muster(arguments);
        assert_eq!(code, Some(0), "{arguments:?}: {output}");
        output
    }

    #[track_caller]
    pub(super) fn assert_rejected(&self, arguments: &[&str], fragments: &[&str]) {
        let (code, output) = self.muster(arguments);
        assert!(code.is_some_and(|code| code == 1 || code == 2), "{arguments:?}: {code:?} {output}");
        for fragment in fragments {
            assert!(output.contains(fragment), "no {fragment:?} in {output}");
        }
    }

    /// Returns the public key in the format used in the settings.
    pub(super) fn key(&self) -> String {
        self.text("team.key.pub").trim().to_owned()
    }

    /// Returns settings for a node that loads these plugins and trusts the key.
    fn node_config(&self) -> Config {
        Config::new()
            .text("plugins", "directory", &self.path("plugins").to_string_lossy())
            .set("plugins", "replace-bundled", "true")
            .set("plugins", "trust-keys", &format!("[{:?}]", self.key()))
    }

    /// Asserts that a node would skip the plugin's file, with the given messages.
    #[track_caller]
    fn assert_skipped(&self, config: Config, fragments: &[&str]) {
        let dir = TempDir::with_prefix("muster-refused-").expect("a temporary directory");
        // Writes the settings.
        drop(command(&config, dir.path()));
        let settings = dir.path().join("muster.toml");
        let output = self.run_ok(&["list", "--config", &settings.to_string_lossy()]);
        for fragment in fragments.iter().chain(&["the node will skip this file"]) {
            assert!(output.contains(fragment), "no {fragment:?} in {output}");
        }
    }
}

fn wait_for_exit(process: &mut Process) -> (Option<i32>, String) {
    let (status, output) = process.finish(START_DEADLINE);
    (status.code(), output)
}

fn component() -> Vec<u8> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/museum/0.1.0/health-check.wasm");
    std::fs::read(path).expect("an archived component")
}

/// Computes the digest with coreutils.
fn sha256(path: &Path) -> String {
    let out = Command::new("sha256sum").arg(path).output().expect("sha256sum");
    String::from_utf8_lossy(&out.stdout).split(' ').next().expect("a digest").to_owned()
}

#[test]
fn signature_covers_both_files_in_the_documented_format() {
    let author = PluginAuthor::new();
    assert_eq!(author.path("team.key").metadata().expect("a key").permissions().mode() & 0o777, 0o600);
    let file = author.text("plugins/tcp.sig");
    let lines: Vec<&str> = file.lines().collect();
    let [version, line] = lines[..] else { panic!("{file}") };
    assert_eq!(version, "muster plugin signature v1");
    let (key, signature) = line.split_once(' ').expect("a key and a signature");
    assert_eq!(author.key(), format!("{key} team"));
    let statement = format!(
        "muster plugin statement v1\ncomponent sha256:{}\nmanifest sha256:{}\n",
        sha256(&author.path("plugins/tcp.wasm")),
        sha256(&author.path("plugins/tcp.toml"))
    );
    let key = STANDARD.decode(key.strip_prefix("ed25519:").expect("its scheme")).expect("base64");
    let signature = STANDARD.decode(signature).expect("base64");
    ring::signature::UnparsedPublicKey::new(&ring::signature::ED25519, key)
        .verify(statement.as_bytes(), &signature)
        .expect("an independent implementation verifies the signature");
    author.run_ok(&["verify", "plugins/tcp.wasm"]);
    let output = author.run_ok(&["verify", "plugins/tcp.wasm", "--key", "team.key.pub"]);
    assert!(output.contains("trusted, team"), "{output}");
    author.assert_rejected(&["keygen", "team.key"], &["already exists"]);
    author.assert_rejected(&["sign", "TCP", "--key", "team.key"], &["a bundled plugin"]);
    author.assert_rejected(&["keygen", "review.key", "--name", &"n".repeat(65)], &["at most 64 characters"]);
    // A reviewer adds a second signature; either one is sufficient.
    author.run_ok(&["keygen", "review.key", "--name", "the reviewers"]);
    author.run_ok(&["sign", "plugins/tcp.wasm", "--key", "review.key"]);
    for key in ["team.key.pub", "review.key.pub"] {
        author.run_ok(&["verify", "plugins/tcp.wasm", "--key", key]);
    }
    author.run_ok(&["keygen", "other.key"]);
    author.assert_rejected(
        &["verify", "plugins/tcp.wasm", "--key", "other.key.pub"],
        &["not in plugins.trust-keys", "trust-keys = [\"ed25519:"],
    );
}

#[test]
fn node_loads_only_unmodified_plugins_signed_by_a_trusted_key() {
    let author = PluginAuthor::new();
    let (wasm, manifest, signature) =
        (author.read("plugins/tcp.wasm"), author.text("plugins/tcp.toml"), author.text("plugins/tcp.sig"));
    let node = Node::with(author.node_config());
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
    drop(node);
    let mismatch_error =
        ["tcp.wasm", "the signature by ed25519:", "does not match these files", "muster plugin sign"];
    let without_trust_keys = |author: &PluginAuthor| author.node_config().set("plugins", "trust-keys", "[]");
    let mut changed = wasm.clone();
    changed.extend(*b"\x00\x02\x01x"); // A custom section does not change behaviour.
    author.write("plugins/tcp.wasm", changed);
    author.assert_skipped(author.node_config(), &mismatch_error);
    author.assert_skipped(without_trust_keys(&author), &mismatch_error);
    author.assert_rejected(&["verify", "plugins/tcp.wasm"], &["does not match these files"]);
    author.write("plugins/tcp.wasm", &wasm);
    author.write("plugins/tcp.toml", manifest.replace("dial = true", "dial = true # and more"));
    author.assert_skipped(author.node_config(), &mismatch_error);
    author.assert_skipped(without_trust_keys(&author).text("plugins", "unsigned", "allow"), &mismatch_error);
    author.write("plugins/tcp.toml", &manifest);
    let mut bytes = STANDARD.decode(signature.trim_end().rsplit(' ').next().expect("one")).expect("base64");
    bytes[40] ^= 1;
    let flipped = signature.trim_end().rsplit_once(' ').expect("two words").0.to_owned();
    author.write("plugins/tcp.sig", format!("{flipped} {}\n", STANDARD.encode(bytes)));
    author.assert_skipped(author.node_config(), &mismatch_error);
    author.write("plugins/tcp.sig", "nonsense");
    author.assert_skipped(author.node_config(), &["invalid signature file"]);
    std::fs::remove_file(author.path("plugins/tcp.sig")).expect("removed");
    author.assert_skipped(
        author.node_config(),
        &["it is not signed", "muster plugin sign", "unsigned = \"warn\""],
    );
    author.run_ok(&["keygen", "other.key"]);
    author.run_ok(&["sign", "plugins/tcp.wasm", "--key", "other.key"]);
    author.assert_skipped(author.node_config(), &["not in plugins.trust-keys", "trust-keys = [\"ed25519:"]);
    // With a permissive policy the same plugin loads.
    let node = Node::with(author.node_config().text("plugins", "unsigned", "warn"));
    muster_tests::eventually(START_DEADLINE, || {
        muster_tests::wait::ensure(node.log().contains("without a trusted signature"), || node.log())
    });
}

#[test]
fn cluster_member_cannot_allow_unsigned_plugins() {
    let config = |unsigned: &str| {
        format!(
            "[cluster]\nsecret = \"a secret of some length\"\n[lookup]\ntype = \"file\"\n\
             [plugins]\nunsigned = \"{unsigned}\"\n"
        )
    };
    let (succeeded, output) = super::check_config(&config("allow"));
    assert!(
        !succeeded && output.contains("plugins.unsigned: \"allow\" is only for standalone nodes"),
        "{output}"
    );
    let (succeeded, output) = super::check_config("[plugins]\ntrust-keys = [\"ed25519:short\"]\n");
    assert!(!succeeded && output.contains("plugins.trust-keys: must be a list of public keys"), "{output}");
}

#[test]
fn inspect_shows_the_signer() {
    let author = PluginAuthor::new();
    author.write("node.toml", format!("[plugins]\ntrust-keys = [{:?}]\n", author.key()));
    let output = author.run_ok(&["inspect", "plugins/tcp.wasm", "--config", "node.toml"]);
    assert!(output.contains("trusted, team") && output.contains("package   sha256:"), "{output}");
    author.write("plugins/tcp.toml", format!("{MANIFEST}\n"));
    let output = author.run_ok(&["inspect", "plugins/tcp.wasm"]);
    assert!(output.contains("INVALID, does not match these files"), "{output}");
    let output = author.run_ok(&["inspect", "plugins/tcp.wasm", "-o", "json"]);
    assert!(output.contains("\"good\": false"), "{output}");
    let output = author.run_ok(&["inspect", "TCP"]);
    assert!(output.contains("a bundled plugin"), "{output}");
}

#[test]
fn diff_shows_increased_grants_and_limits() {
    let author = PluginAuthor::new();
    let version = |name: &str, extra: &str| {
        author.write(&format!("{name}.wasm"), component());
        author.write(&format!("{name}.toml"), format!("{MANIFEST}{extra}"));
    };
    version("old", "[limits]\nmemory = \"8MiB\"\n");
    version("more", "wasi-sockets = true\n[limits]\nmemory = \"32MiB\"\ncpu = \"10ms\"\n");
    version("less", "[limits]\nmemory = \"4MiB\"\n");
    let (code, output) = author.muster(&["diff", "old.wasm", "more.wasm"]);
    assert_eq!(code, Some(1), "{output}");
    for line in [
        "+ grants.wasi-sockets = true",
        "+ limits.memory = 32MiB, was 8MiB",
        "- limits.cpu = 10ms, was 50ms",
        "requests additional capabilities",
        "package    sha256:",
    ] {
        assert!(output.contains(line), "no {line:?} in {output}");
    }
    let output = author.run_ok(&["diff", "old.wasm", "less.wasm"]);
    assert!(
        output.contains("- limits.memory") && output.contains("requests no additional capabilities"),
        "{output}"
    );
    let output = author.run_ok(&["diff", "old.wasm", "old.wasm", "-o", "json"]);
    assert!(output.contains("\"more\": false"), "{output}");
    // Compare the archived TCP plugin with the bundled one.
    let (code, output) = author.muster(&["diff", "TCP", "more.wasm"]);
    assert!(code == Some(1) && output.contains("wasi-sockets"), "{output}");
}

/// Lets the key replace bundled plugins, with a short probation.
fn trusting(key: &str) -> Config {
    let config = Config::new().text("plugins.rollout", "probation", "100ms").text(
        "plugins.rollout",
        "stall-timeout",
        "100ms",
    );
    config.set("plugins", "replace-bundled", "true").set("plugins", "trust-keys", &format!("[{key:?}]"))
}

#[test]
fn install_requires_a_trusted_signature_and_approval() {
    let author = PluginAuthor::new();
    let node = Node::with(trusting(&author.key()));
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let install = |file: &str, approve: Option<&str>| {
        let approve = approve.into_iter().flat_map(|digest| ["--approve", digest]);
        let arguments: Vec<_> =
            ["install", file, "--wait", "--server", &server].into_iter().chain(approve).collect();
        author.muster(&arguments)
    };
    // The digest to approve, as printed by `diff`.
    let digest = |file: &str| {
        let (_, output) = author.muster(&["diff", "TCP", file]);
        let line = output.lines().find_map(|line| line.strip_prefix("package")).expect("a digest");
        line.trim().to_owned()
    };
    let sign = |file: &str| author.run_ok(&["sign", file, "--key", "team.key"]);
    // The bundled version is active.
    let first = digest("plugins/tcp.wasm");
    let (code, output) = install("plugins/tcp.wasm", Some(&first));
    assert_eq!(code, Some(0), "{output}");
    // Same behaviour, different bytes, and a higher memory limit.
    let mut component = component();
    component.extend(*b"\x00\x02\x01y");
    author.write("more.wasm", component);
    author.write("more.toml", format!("{MANIFEST}[limits]\nmemory = \"32MiB\"\n"));
    let (code, output) = install("more.wasm", None);
    assert!(code == Some(1) && output.contains("it is not signed"), "{output}");
    sign("more.wasm");
    let (code, output) = install("more.wasm", None);
    assert!(code == Some(1) && output.contains("limits.memory = 32MiB, was 16MiB"), "{output}");
    let second = digest("more.wasm");
    assert!(output.contains(&format!("--approve {second}")), "{output}");
    let (code, output) = install("more.wasm", Some(&first));
    assert!(
        code == Some(1) && output.contains("requests more capabilities"),
        "another version was approved: {output}"
    );
    let (code, output) = install("more.wasm", Some(&second));
    assert_eq!(code, Some(0), "{output}");
    author.write("more.toml", author.text("more.toml") + "# and more\n");
    let (code, output) = install("more.wasm", Some(&second));
    assert!(code == Some(1) && output.contains("does not match these files"), "{output}");
    let output = author.run_ok(&["status", "TCP", "--server", &server]);
    assert!(output.contains("active"), "{output}");
}

#[test]
fn installed_plugins_are_verified_again_at_startup() {
    let author = PluginAuthor::new();
    let mut node = Node::with(trusting(&author.key()));
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let output = author.muster(&["diff", "TCP", "plugins/tcp.wasm"]).1;
    let digest =
        output.lines().find_map(|line| line.strip_prefix("package")).expect("a digest").trim().to_owned();
    author.run_ok(&["install", "plugins/tcp.wasm", "--wait", "--server", &server, "--approve", &digest]);
    node.stop();
    node.start_again();
    node.stop();
    // The key is no longer trusted.
    author.run_ok(&["keygen", "other.key"]);
    let other = author.text("other.key.pub").trim().to_owned();
    node.start_again_with(trusting(&other));
    let plugins = node.get("/nacos/v3/admin/muster/plugins/versions?name=TCP").data();
    assert!(plugins[0]["versions"][0]["manifestSha256"].is_null(), "the bundled version runs: {plugins}");
    muster_tests::eventually(START_DEADLINE, || {
        muster_tests::wait::ensure(node.log().contains("not in plugins.trust-keys"), || node.log())
    });
}
