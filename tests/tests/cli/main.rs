//! Command-line tests: settings validation, probes and plugin commands.

mod apply_limits;
mod approval;
mod bindings;
mod bulk;
mod check_headers;
mod check_options;
mod check_sources;
mod config;
mod config_apply;
mod config_archives;
mod distribution;
mod drain;
mod escaping;
mod first_mistakes;
mod guards;
mod host_limits;
mod import;
mod import_instances;
mod import_losses;
mod import_sources;
mod link_faults;
mod migration;
mod migration_random;
mod namespaces;
mod naming;
mod output;
mod packaging;
mod plugin_watch;
mod probe_run;
mod provisioning;
mod relaxed_names;
mod reminders;
mod roles;
mod rules;
mod secrets;
mod signals;
mod status;
mod trust;
mod user_errors;
mod validators;
mod verify;
mod wait;
mod wording;

use muster_tests::node::{binary, command};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, run};
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::{Config, Node};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);

/// Runs `muster check-config` on `text`. Returns whether it succeeded, and its output.
fn check_config(text: &(impl AsRef<[u8]> + ?Sized)) -> (bool, String) {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let file = dir.path().join("muster.toml");
    std::fs::write(&file, text).expect("written");
    let mut process = Process::start(Command::new(binary()).arg("check-config").arg(&file), None);
    let (status, output) = process.finish(DEADLINE);
    (status.success(), output)
}

#[test]
fn valid_settings_and_the_reference_file_pass() {
    for text in ["", "[http]\nbind = \"127.0.0.1:0\"\n", "[naming]\npush-delay = \"250ms\"\n"] {
        let (succeeded, output) = check_config(text);
        assert!(succeeded, "{text}: {output}");
    }
    let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/../host/server/reference.toml");
    run(Command::new(binary()).arg("check-config").arg(reference), DEADLINE);
}

#[test]
fn check_config_keeps_compiled_plugins_in_the_cache_of_the_user_but_never_in_the_data_directory() {
    let dir = TempDir::with_prefix("muster-cli-").unwrap();
    let file = dir.path().join("muster.toml");
    std::fs::write(&file, "[[validator]]\nplugin = 'json-schema'\nrules = 'SCHEMAS/{data-id}.json'\n")
        .unwrap();
    for home in ["user", "data"] {
        let mut command = Command::new(binary());
        command.env_remove("XDG_CACHE_HOME").env("HOME", dir.path().join(home));
        run(command.current_dir(dir.path()).args(["check-config", "muster.toml"]), DEADLINE);
    }
    let mut cached = std::fs::read_dir(dir.path().join("user/.cache/muster/compiled")).unwrap();
    assert!(cached.any(|entry| entry.unwrap().path().extension().is_some_and(|text| text == "cwasm")));
    assert!(!dir.path().join("data").exists());
}

#[test]
fn invalid_settings_errors_name_the_key() {
    for (text, key) in [
        ("[http]\nbnd = \"127.0.0.1:1\"\n", "bnd"),
        ("[htp]\n", "htp"),
        ("[http]\nbind = \"localhost\"\n", "bind"),
        ("[http]\nbind = \"127.0.0.1:99999\"\n", "bind"),
        ("[naming]\npush-delay = \"5 parsecs\"\n", "push-delay"),
        ("[naming]\npush-delay = 5\n", "push-delay"),
        ("[naming]\nmetadata-limit = -1\n", "metadata-limit"),
        ("[naming]\nprotection = \"maybe\"\n", "protection"),
        ("[http\n", ":1: not valid TOML"),
        (
            "[http]\nbind = 127.0.0.1:8848 # all\n",
            ":2: not valid TOML: strings need quotes, write bind = \"127.0.0.1:8848\"",
        ),
        ("[http]\nbind = \"127.0.0.1:65000\"\n", "http.bind: port 65000 plus 1000 is out of range"),
        ("[log]\nlevel = \"wran\"\n", "did you mean \"warn\"?"),
        ("[plugins.rollout]\ncanary-runs = 50\n", "plugins.rollout.canary-runs: unknown key"),
        ("[log]\nlevel = \"muster::http\"\n", "write \"muster::http=debug\""),
    ] {
        let (succeeded, output) = check_config(text);
        assert!(!succeeded, "accepted: {text}");
        assert!(output.contains(key), "{text}: {output}");
        assert!(!output.contains("panicked"), "{text}: {output}");
    }
}

#[test]
fn settings_accept_bom_crlf_and_utf16() {
    let text = "\u{feff}[log]\r\nlevel = \"wran\"\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &*utf16] {
        let (succeeded, output) = check_config(bytes);
        assert!(!succeeded && output.contains(":2: log.level"), "{output}");
    }
    let (succeeded, output) = check_config(b"# caf\xe9\n");
    assert!(!succeeded && output.contains("save it as UTF-8"), "{output}");
}

#[test]
fn all_settings_errors_are_reported_together() {
    let secrets = "[secrets]\na = { file = \"no-such-file\" }\nb = { env = \"MUSTER_NO_SUCH\" }\n";
    let tls = "[grpc.tls]\nenabled = true\ncertificate = \"no.pem\"\nkey = \"no.key\"\n";
    let (succeeded, output) = check_config(&format!("{secrets}{tls}"));
    assert!(!succeeded);
    for problem in ["secrets.a: cannot read", "secrets.b: the environment variable MUSTER_NO_SUCH", "no.pem"]
    {
        assert!(output.contains(problem), "{problem} in {output}");
    }
}

#[test]
fn env_variable_with_missing_underscore_gets_a_hint() {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let file = dir.path().join("muster.toml");
    std::fs::write(&file, "").expect("written");
    let output = |name: &str| {
        run(Command::new(binary()).arg("check-config").arg(&file).env(name, "127.0.0.1:28851"), DEADLINE)
    };
    assert!(output("MUSTER_HTTP_BIND").contains("did you mean MUSTER_HTTP__BIND?"));
    assert!(!output("MUSTER_PORT").contains("hint"), "other software may set this variable");
}

#[test]
fn serve_exits_on_invalid_settings() {
    let dir = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let config = Config::new().text("naming", "push-dealy", "1s");
    let (status, output) = Process::start(&mut command(&config, dir.path()), None).finish(DEADLINE);
    assert!(
        !status.success() && output.contains("push-dealy") && output.contains("push-delay"),
        "{status} {output}"
    );
    assert!(!output.contains("muster ready"), "{output}");
}

#[test]
fn the_environment_overrides_the_file() {
    let node = Node::with(Config::new().env("MUSTER_HTTP__CONTEXT_PATH", "/elsewhere"));
    assert_eq!(node.get("/elsewhere/v1/ns/operator/metrics").json()["status"], "UP");
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").status, 404);
}

#[test]
fn data_directory_is_locked_by_one_node() {
    let node = Node::start();
    let mut second = Process::start(&mut command(&Config::new(), node.directory()), None);
    let status = second.wait(DEADLINE);
    assert!(!status.success(), "{}", second.log.text());
    // The first node keeps running.
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
}

#[test]
fn ready_line_is_written_to_the_data_directory() {
    let node = Node::start();
    let text = std::fs::read_to_string(node.data().join("muster.ready")).expect("a ready file");
    assert!(text.contains(&format!("http=127.0.0.1:{}", node.port())), "{text}");
}

fn probe(plugin: &str, target: &str, settings: &str) -> String {
    let mut probe = Command::new(binary());
    probe.args(["probe", "run", plugin, "--target", target, "--settings", settings]);
    Process::start(&mut probe, None).finish(DEADLINE).1
}

#[test]
fn a_probe_runs_from_the_shell() {
    let open = TcpTarget::open();
    let output = probe("TCP", &format!("127.0.0.1:{}", open.port), "{}");
    assert!(output.contains("passed"), "{output}");
    let output = probe("TCP", &format!("127.0.0.1:{}", free_port()), "{}");
    assert!(output.contains("failed-now"), "{output}");
    let http = HttpTarget::open(503);
    let output = probe("HTTP", &format!("127.0.0.1:{}", http.port), r#"{"path":"/up"}"#);
    assert!(output.contains("failed") && !output.contains("failed-now"), "{output}");
    assert_eq!(http.requests()[0].line, "GET /up HTTP/1.1");
    let output = probe("TCP", "127.0.0.1:1", r#"{"nonsense":true}"#);
    assert!(output.contains("nonsense"), "{output}");
}

#[test]
fn bundled_plugins_can_be_inspected() {
    let output = run(Command::new(binary()).args(["plugin", "inspect", "MYSQL"]), DEADLINE);
    for word in ["muster:plugin", "health-probe", "user", "pwd", "cmd"] {
        assert!(output.contains(word), "{word}: {output}");
    }
}

const SAME_CLUSTER_FILTER: &str = "[[filter]]\nplugin = \"same-cluster-first\"\nservice = \"orders\"\non-fault = \"last\"\n\
                    [[subscriber]]\ncidr = \"10.1.0.0/16\"\nlabels = { cluster = \"HZ\" }\n";

#[test]
fn explain_shows_what_a_subscriber_receives() {
    let node = Node::with(Config::new().append(SAME_CLUSTER_FILTER));
    let server = format!("http://127.0.0.1:{}", node.port());
    for (port, extra) in
        [(1, "&clusterName=HZ"), (2, "&clusterName=SH"), (3, "&clusterName=HZ&enabled=false")]
    {
        let target = format!("/nacos/v1/ns/instance?serviceName=orders&ip=10.0.0.7&port={port}{extra}");
        node.post(target).ok();
    }
    let explain = |arguments: &[&str]| {
        let common = ["--server", &server];
        run(Command::new(binary()).arg("explain").args(arguments).args(common), DEADLINE)
    };
    let output = explain(&["subscriber", "orders", "10.1.2.3"]);
    for line in [
        "sees           1 of 3",
        "1. clusters    3 left, 0 removed: requested all",
        "2. disabled    2 left, 1 removed",
        "*  10.0.0.7:1  HZ       healthy  shown",
        "   10.0.0.7:2  SH       healthy  out: filter",
        "   10.0.0.7:3  HZ       healthy  out: disabled",
    ] {
        assert!(output.lines().any(|found| found == line), "{line}\nin\n{output}");
    }
    assert!(output.contains("labels cluster=HZ from 10.1.0.0/16"), "{output}");
    // The explanation matches the list that the subscriber receives.
    let list = node.get("/nacos/v1/ns/instance/list?serviceName=orders&clientIP=10.1.2.3").json();
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    assert_eq!(list["hosts"][0]["port"], 1);
    assert!(explain(&["subscriber", "orders", "10.2.2.3"]).contains("sees           2 of 3"));

    let output = explain(&["instance", "orders", "10.0.0.7:3"]);
    assert!(output.contains("lists       not shown: disabled"), "{output}");
    let output = explain(&["instance", "orders", "10.0.0.7:1", "-o", "json"]);
    assert!(output.contains("\"effectiveHealthy\": true"), "{output}");
    let missing = node.get("/nacos/v3/admin/muster/explain/subscriber?serviceName=nobody&ip=10.0.0.1");
    assert_eq!(missing.status, 404);

    node.post("/nacos/v1/ns/instance?serviceName=seata&groupName=SEATA_GROUP&ip=127.0.0.7&port=1").ok();
    let (_, output) = muster_tests::cli::muster_at(&node, &["explain", "subscriber", "seata", "10.1.2.3"]);
    assert!(output.contains(r#""seata" has instances in the group "SEATA_GROUP""#), "{output}");
}

/// Starts a server that sends the same response to every HTTP request. Returns its port.
fn spawn_http_stub(response: &'static [u8]) -> u16 {
    use std::io::{BufRead, BufReader, Write};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut writer = stream.try_clone().expect("a second handle");
            for _ in BufReader::new(stream).lines().map_while(Result::ok).filter(String::is_empty) {
                // End of a request. The client may have disconnected.
                let _ = writer.write_all(response);
            }
        }
    });
    port
}

#[test]
fn a_recorded_probe_is_replayed_without_its_target() {
    let dir = TempDir::with_prefix("muster-trace-").expect("a temporary directory");
    let port = spawn_http_stub(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nup");
    let trace = dir.path().join("http.trace");
    let muster = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.arg("plugin").args(arguments);
        let mut process = Process::start(&mut command, None);
        let (status, output) = process.finish(DEADLINE);
        (status.code(), output)
    };
    let file = trace.to_str().expect("a path");
    let target = format!("127.0.0.1:{port}");
    let (code, output) =
        muster(&["record", "HTTP", "--target", &target, "--settings", r#"{"path":"/up"}"#, "--out", file]);
    assert!(
        code == Some(0) && output.contains("verdict   passed") && output.contains("fetch.send"),
        "{output}"
    );
    let (code, output) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(0) && output.contains("the same build of HTTP matched the trace"), "{output}");
    let (code, output) = muster(&["run", "HTTP", "--trace", file, "-o", "json"]);
    assert!(code == Some(0) && output.contains("\"outcome\": \"passed\""), "{output}");
    let text = std::fs::read_to_string(&trace).expect("a trace");
    std::fs::write(&trace, text.replace("/up", "/down")).expect("written");
    let (code, output) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(0), "its settings are in the trace too: {output}");
    std::fs::write(
        &trace,
        text.replacen("\"path\":\"/up\",\"timeout-ms\"", "\"path\":\"/else\",\"timeout-ms\"", 1),
    )
    .expect("written");
    let (code, output) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(1) && output.contains("diverged at step 1"), "{output}");
    std::fs::write(&trace, "{}\n{}\n").expect("written");
    let (code, output) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(2) && output.contains("line 1"), "{output}");
}

#[test]
fn fuzzing_finds_no_fault_in_a_bundled_plugin() {
    let dir = TempDir::with_prefix("muster-fuzz-").expect("a temporary directory");
    let port = spawn_http_stub(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nup");
    let trace = dir.path().join("traces/http.trace");
    let file = trace.to_str().expect("a path");
    let target = format!("127.0.0.1:{port}");
    run(
        Command::new(binary()).args(["plugin", "record", "HTTP", "--target", &target, "--out", file]),
        DEADLINE,
    );
    let output =
        run(Command::new(binary()).args(["plugin", "fuzz", "HTTP", file, "--runs", "200"]), DEADLINE);
    assert!(output.contains("no faults, and no dead target passed (seed 1)"), "{output}");
}

#[test]
fn plugin_bench_reports_measurements() {
    let output = run(Command::new(binary()).args(["plugin", "bench", "TCP", "--calls", "50"]), DEADLINE);
    for line in ["load: from the compilation cache", "call as on a node", "baseline", "memory per instance"] {
        assert!(output.contains(line), "{line}: {output}");
    }
}
