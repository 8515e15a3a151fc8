//! Runs `sdk/docs/tutorial.md` in an empty directory with only `muster`, cargo and the wasm target: the crate
//! registry is unreachable and its cache is empty.

mod pages;

use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use pages::{all_pages, blocks, sessions, toolchain};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const PAGE: &str = "sdk/docs/tutorial.md";

/// Five builds on a busy machine.
const DEADLINE: Duration = Duration::from_secs(540);

/// Returns a command with an empty cargo home and no network.
pub fn offline_command(program: &str, dir: &Path) -> Command {
    let mut command = Command::new(program);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let search_path = std::iter::once(build_dir()).chain(std::env::split_paths(&path));
    command
        .current_dir(dir)
        .env("PATH", std::env::join_paths(search_path).expect("a path"))
        .env("CARGO_HOME", dir.join("cargo-home"))
        .env("CARGO_NET_OFFLINE", "true")
        .env("RUSTUP_TOOLCHAIN", toolchain())
        .env_remove("CARGO_TARGET_DIR")
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS");
    command
}

/// Runs a bash script to completion and returns its output.
#[track_caller]
fn bash(dir: &Path, script: &str, environment: &[(&str, String)]) -> String {
    let mut command = offline_command("bash", dir);
    // Kill background jobs on exit.
    let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}");
    command
        .args(["-euo", "pipefail", "-c", &script])
        .envs(environment.iter().map(|(key, value)| (*key, value)));
    let (status, output) = Process::start(&mut command, Some(dir)).finish(DEADLINE);
    assert!(status.success(), "{status}: {output}");
    output
}

#[test]
fn tutorial_works_from_an_empty_directory() {
    let dir = TempDir::with_prefix("muster-tutorial-").expect("a temporary directory");
    let (port, node) = (free_port(), free_port());
    let environment = [("PORT", port.to_string()), ("MUSTER_HTTP__BIND", format!("127.0.0.1:{node}"))];
    let all = all_pages().into_iter().flat_map(|page| sessions(&page));
    let commands: String = all
        .filter(|session| session.setup == "tutorial")
        .flat_map(|session| session.steps)
        .map(|step| step.commands)
        .collect();
    let output = bash(dir.path(), &commands, &environment);
    let results: Vec<_> = output.lines().filter_map(|line| line.strip_suffix(", says your plugin")).collect();
    assert_eq!(results, ["healthy", "unhealthy", "refused"], "{output}");
    for line in [
        r"< +PONG\r\n",
        "test result: ok. 3 passed",
        "muster:plugin/health-probe@0.1.8",
        "ping: conforms",
        "verdict   passed",
        "dial.write",
        "replay    the same build of ping matched the trace",
        "no faults, and no dead target passed",
        "ping.wasm\n  package sha256:",
        "taken, it is signed by our team",
        "does not match these files",
        "refused, it was changed after it was signed",
        "keep-keys: conforms",
        "new.properties: error: port: must not be removed",
        "validation failed: port: must not be removed (keep-keys)",
    ] {
        assert!(output.contains(line), "no {line:?} in {output}");
    }
}

#[test]
fn tutorial_stops_if_its_port_is_in_use() {
    let dir = TempDir::with_prefix("muster-taken-").expect("a temporary directory");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("its address").port();
    let step =
        blocks(PAGE).into_iter().find(|block| block.text.contains("python3 pong.py")).expect("the stand-in");
    let environment = [("PORT", port.to_string()), ("STEP", step.text)];
    let output = bash(dir.path(), r#"! bash -euo pipefail -c "$STEP""#, &environment);
    assert!(output.contains(&format!("port {port} is taken?")), "{output}");
}

#[test]
fn the_other_kinds_build_pass_their_tests_and_conform() {
    let dir = TempDir::with_prefix("muster-kinds-").expect("a temporary directory");
    let script = r#"
        for kind in member-lookup push-filter; do
            muster plugin new "own-$kind" --kind $kind
            (cd "own-$kind" && cargo test && muster plugin build && muster plugin check .)
        done
        echo '[{"address":"10.0.0.1","port":80,"metadata":{"zone":"a"}},{"address":"10.0.0.2","port":80,"metadata":{"zone":"b"}}]' > list.json
        muster plugin record own-push-filter --instances list.json --label zone=b --out filter.trace
        muster plugin replay own-push-filter filter.trace
        ! muster plugin new own-push-filter --kind push-filter
    "#;
    let output = bash(dir.path(), script, &[]);
    for line in
        ["own-member-lookup: conforms", "own-push-filter: conforms", r#"{"only":[1]}"#, "already exists"]
    {
        assert!(output.contains(line), "no {line:?} in {output}");
    }
}

#[test]
fn a_hook_builds_conforms_and_is_rebuilt_without_its_manifest_and_has_backtraces() {
    let dir = TempDir::with_prefix("muster-hook-").expect("a temporary directory");
    let script = r#"
        muster plugin wit interfaces
        test -f interfaces/hook.wit
        muster plugin new own --kind event-hook
        cd own
        cargo test --lib
        muster plugin build
        muster plugin check .
        muster plugin run . --settings '{"url":"http://127.0.0.1:1/"}' || echo "run exits with $?"

        # A signature survives only an identical build.
        muster plugin keygen author.key --name author
        muster plugin sign . --key author.key
        muster plugin build
        test -f dist/own.sig
        # A crate that has neither a manifest nor a crate type.
        rm plugin.toml
        sed -i '/^crate-type/d' Cargo.toml
        # The same build gets some mistakes.
        sed -i 's/_\(: &Settings, endpoints.*\)/settings\1 mistakes::make(settings.text("url"));/' src/lib.rs
        echo 'mod mistakes;' >> src/lib.rs
        echo 'use std::{hint::black_box, time::Duration};
            pub fn make(url: &str) {
                if url.ends_with("panic") { black_box(Duration::ZERO - black_box(Duration::MAX)); }
                if url.ends_with("allocate") { black_box(vec![1_u8; 1 << 30]); }
                if url.ends_with("loop") { loop { black_box(url); } }
            }' > src/mistakes.rs
        muster plugin build
        test ! -e dist/own.sig
        test "$(wc -c < dist/own.wasm)" -lt 500000
        for mistake in panic allocate loop; do
            muster plugin run . --deadline 60s --settings '{"url":"http://127.0.0.1:1/'$mistake'"}' || true
        done
    "#;
    let output = bash(dir.path(), script, &[]);
    for line in 3..=5 {
        assert!(output.contains(&format!("own::mistakes::make at src/mistakes.rs:{line}")), "{output}");
    }
    for line in ["own: conforms", "run exits with 3", r#"fetch = ["url"]"#, "Removed ./dist/own.sig"] {
        assert!(output.contains(line), "no {line:?} in {output}");
    }
}

#[test]
fn missing_target_error_has_an_install_hint() {
    let dir = TempDir::with_prefix("muster-target-").expect("a temporary directory");
    // Simulate a toolchain without the target.
    let fake = dir.path().join("bin");
    std::fs::create_dir(&fake).expect("made");
    std::fs::write(fake.join("rustc"), "#!/bin/sh\necho /nowhere\n").expect("written");
    let script = r#"
        chmod +x bin/rustc
        muster plugin new probe --kind health-check
        ! PATH=$PWD/bin:$PATH muster plugin build probe
    "#;
    let output = bash(dir.path(), script, &[]);
    assert!(output.contains("rustup target add wasm32-wasip2"), "{output}");
}
