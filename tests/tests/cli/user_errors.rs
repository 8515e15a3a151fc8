//! Common user errors: each gets a specific diagnostic, and none prevents a node from starting.

use super::DEADLINE;
use muster_tests::cli::muster;
use muster_tests::dns::DnsServer;
use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// A core module, as built for wasm32-unknown-unknown or wasm32-wasip1, that exports a function `check`.
const CORE_MODULE: &[u8] =
    b"\0asm\x01\0\0\0\x01\x05\x01\x60\0\x01\x7f\x03\x02\x01\0\x07\x09\x01\x05check\0\0\
                      \x0a\x06\x01\x04\0\x41\x01\x0b";

fn temp_dir() -> TempDir {
    TempDir::with_prefix("muster-slips-").expect("a temporary directory")
}

fn write(dir: &Path, name: &str, text: impl AsRef<[u8]>) -> String {
    let path = dir.join(name);
    std::fs::write(&path, text).expect("written");
    path.to_string_lossy().into_owned()
}

#[test]
fn every_command_diagnoses_a_core_module() {
    let dir = temp_dir();
    let file = write(dir.path(), "core.wasm", CORE_MODULE);
    let assert_diagnosed = |arguments: &[&str]| {
        let (code, output) = muster(arguments);
        let is_diagnosed = output.contains("it is a core module") && output.contains("wasm32-wasip2");
        assert!(code != Some(0) && is_diagnosed, "{arguments:?}: {code:?} {output}");
    };
    let all = || {
        for command in ["inspect", "check", "install"] {
            assert_diagnosed(&["plugin", command, &file]);
        }
        assert_diagnosed(&["plugin", "run", &file, "--target", "127.0.0.1:1"]);
    };
    all();
    write(
        dir.path(),
        "core.toml",
        "[plugin]\nname = \"core\"\nkind = \"health-check\"\n[grants]\ndial = true\n",
    );
    for command in ["inspect", "check"] {
        assert_diagnosed(&["plugin", command, &file]);
    }
}

#[test]
fn ignored_plugin_files_do_not_prevent_a_restart() {
    let plugins = temp_dir();
    let config = Config::new().text("plugins", "directory", &plugins.path().to_string_lossy());
    let mut node = Node::with(config);
    write(plugins.path(), "forgotten.wasm", CORE_MODULE);
    write(plugins.path(), "nameless.wasm", b"\0asm\x0d\0\x01\0");
    write(plugins.path(), "taken.wasm", CORE_MODULE);
    write(plugins.path(), "taken.toml", "[plugin]\nname = \"TCP\"\nkind = \"health-check\"\n");
    let warned = |node: &Node| {
        eventually(DEADLINE, || {
            let log = node.log();
            let names = ["forgotten.wasm", "nameless.wasm", "taken.wasm"];
            let warned = |name: &&str| {
                log.lines()
                    .any(|line| line.contains("skipping file in plugins.directory") && line.contains(*name))
            };
            ensure(names.iter().all(warned), || log.clone())
        });
    };
    warned(&node);
    node.stop();
    node.start_again();
    warned(&node);
}

#[test]
fn lookup_run_uses_the_name_server_and_settings_of_the_node() {
    let (dir, server) = (temp_dir(), DnsServer::open());
    server.set_addresses("muster.example", &[Ipv4Addr::LOCALHOST]);
    let text = format!(
        "[lookup]\ntype = \"dns\"\nname-server = \"{}\"\n[lookup.settings]\nname = \"muster.example\"\nrecords = \"address\"\n",
        server.address
    );
    let config = write(dir.path(), "muster.toml", text);
    let (code, output) = muster(&["plugin", "run", "dns", "--config", &config]);
    assert!(code == Some(0) && output.contains("127.0.0.1"), "{code:?} {output}");
    assert_eq!(server.query_count(), 2, "one A and one AAAA query");
}

#[test]
fn file_lookup_run_parses_members_like_a_node() {
    let dir = temp_dir();
    let config = write(dir.path(), "muster.toml", "[lookup]\ntype = \"file\"\n");
    let run = |list: &[u8]| {
        write(dir.path(), "cluster.conf", list);
        muster(&["plugin", "run", "file", "--config", &config])
    };
    let utf16: Vec<u8> = "\u{feff}127.0.0.2:8848\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let (code, output) = run(&utf16);
    assert!(code == Some(0) && output.contains("127.0.0.2"), "{code:?} {output}");
    for (list, expected_text) in [
        ("127.0.0.1:8848\n2001:db8::7:8848\n", "needs brackets, as in [2001:db8::7]:8848"),
        ("127.0.0.1:8848\n192.0.2.256:8848\n", "line 2: '192.0.2.256:8848' is not a host"),
        ("\u{200b}127.0.0.1\n", "U+200B"),
    ] {
        let (code, output) = run(list.as_bytes());
        assert!(code != Some(0) && output.contains(expected_text), "{list:?}: {code:?} {output}");
    }
}

#[test]
fn muster_server_selects_the_node_and_only_a_terminal_shows_it() {
    let node = Node::start();
    let url = format!("http://127.0.0.1:{}/nacos", node.port());
    for arguments in [&["plugin", "status", "TCP"][..], &["plugin", "filters"], &["raft", "status"]] {
        let output = run(Command::new(binary()).args(arguments).env("MUSTER_SERVER", &url), DEADLINE);
        assert!(!output.contains("server: "), "{arguments:?}: {output}");
    }
    // Only standard error is a terminal.
    let script = "import os, subprocess, sys\n\
                  reader, terminal = os.openpty()\n\
                  subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, stderr=terminal, check=True)\n\
                  os.write(terminal, b'end')\n\
                  print(os.read(reader, 4096).decode())";
    let mut command = Command::new("python3");
    command.args(["-c", script]).arg(binary()).args(["plugin", "filters"]).env("MUSTER_SERVER", &url);
    let output = run(&mut command, DEADLINE);
    assert!(output.starts_with(&format!("server: {url}")), "{output}");
    let (_, help) = muster(&["plugin", "status", "--help"]);
    assert!(help.contains("MUSTER_SERVER"), "{help}");
}

#[test]
fn fuzzing_reports_a_baseline_trace_that_no_longer_passes() {
    let (dir, healthy_target) = (temp_dir(), HttpTarget::open(200));
    let trace = dir.path().join("good.trace");
    let file = trace.to_string_lossy();
    let target = format!("127.0.0.1:{}", healthy_target.port);
    let (code, output) = muster(&["plugin", "record", "HTTP", "--target", &target, "--out", &file]);
    assert_eq!(code, Some(0), "{output}");
    // Simulate a plugin that no longer accepts the recorded response.
    let text = std::fs::read_to_string(&trace).expect("a trace").replace("\"status\":200", "\"status\":500");
    std::fs::write(&trace, text).expect("written");
    let (code, output) = muster(&["plugin", "fuzz", "HTTP", &file, "--runs", "10"]);
    assert!(
        code == Some(1) && output.contains("no longer passes: failed-now http.status"),
        "{code:?} {output}"
    );
    let hint = format!("muster plugin record HTTP --target HOST:PORT --out {file}");
    assert!(output.contains(&hint) && output.contains("no mutations were run"), "{output}");
}
