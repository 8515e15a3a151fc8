//! Command-line tests: settings validation, probes and plugin commands.

mod config;
mod config_archives;
mod escaping;
mod host_limits;
mod ship;
mod signals;
mod slips;
mod trust;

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
fn check(text: &(impl AsRef<[u8]> + ?Sized)) -> (bool, String) {
    let folder = TempDir::with_prefix("muster-cli-").expect("a temporary folder");
    let file = folder.path().join("muster.toml");
    std::fs::write(&file, text).expect("written");
    let mut process = Process::start(Command::new(binary()).arg("check-config").arg(&file), None);
    let (status, said) = process.finish(DEADLINE);
    (status.success(), said)
}

#[test]
fn good_settings_pass_and_the_reference_is_good() {
    for text in ["", "[http]\nbind = \"127.0.0.1:0\"\n", "[naming]\npush-delay = \"250ms\"\n"] {
        let (good, said) = check(text);
        assert!(good, "{text}: {said}");
    }
    let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/../host/server/reference.toml");
    run(Command::new(binary()).arg("check-config").arg(reference), DEADLINE);
}

#[test]
fn bad_settings_are_refused_with_the_key() {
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
        ("[log]\nlevel = \"muster::http\"\n", "write \"muster::http=debug\""),
    ] {
        let (good, said) = check(text);
        assert!(!good, "accepted: {text}");
        assert!(said.contains(key), "{text}: {said}");
        assert!(!said.contains("panicked"), "{text}: {said}");
    }
}

#[test]
fn settings_may_be_saved_by_editors_of_windows() {
    let text = "\u{feff}[log]\r\nlevel = \"wran\"\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &*utf16] {
        let (good, said) = check(bytes);
        assert!(!good && said.contains(":2: log.level"), "{said}");
    }
    let (good, said) = check(b"# caf\xe9\n");
    assert!(!good && said.contains("save it as UTF-8"), "{said}");
}

#[test]
fn all_that_is_wrong_is_said_at_once() {
    let secrets = "[secrets]\na = { file = \"no-such-file\" }\nb = { env = \"MUSTER_NO_SUCH\" }\n";
    let tls = "[grpc.tls]\nenabled = true\ncertificate = \"no.pem\"\nkey = \"no.key\"\n";
    let (good, said) = check(&format!("{secrets}{tls}"));
    assert!(!good);
    for wrong in ["secrets.a: cannot read", "secrets.b: the environment variable MUSTER_NO_SUCH", "no.pem"] {
        assert!(said.contains(wrong), "{wrong} in {said}");
    }
}

#[test]
fn a_variable_that_lacks_an_underscore_is_pointed_out() {
    let folder = TempDir::with_prefix("muster-cli-").expect("a temporary folder");
    let file = folder.path().join("muster.toml");
    std::fs::write(&file, "").expect("written");
    let said = |name: &str| {
        run(Command::new(binary()).arg("check-config").arg(&file).env(name, "127.0.0.1:28851"), DEADLINE)
    };
    assert!(said("MUSTER_HTTP_BIND").contains("did you mean MUSTER_HTTP__BIND?"));
    assert!(!said("MUSTER_PORT").contains("hint"), "others may set it");
}

#[test]
fn serve_stops_at_bad_settings_as_well() {
    let folder = TempDir::with_prefix("muster-cli-").expect("a temporary folder");
    let config = Config::new().text("naming", "push-dealy", "1s");
    let (status, said) = Process::start(&mut command(&config, folder.path()), None).finish(DEADLINE);
    assert!(
        !status.success() && said.contains("push-dealy") && said.contains("push-delay"),
        "{status} {said}"
    );
    assert!(!said.contains("muster ready"), "{said}");
}

#[test]
fn the_environment_overrides_the_file() {
    let node = Node::with(Config::new().env("MUSTER_HTTP__CONTEXT_PATH", "/elsewhere"));
    assert_eq!(node.get("/elsewhere/v1/ns/operator/metrics").json()["status"], "UP");
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").status, 404);
}

#[test]
fn one_node_at_a_time_has_the_data() {
    let node = Node::start();
    let mut second = Process::start(&mut command(&Config::new(), node.folder()), None);
    let status = second.wait(DEADLINE);
    assert!(!status.success(), "{}", second.log.text());
    // The first node keeps running.
    assert_eq!(node.get("/nacos/v1/ns/operator/metrics").json()["status"], "UP");
}

#[test]
fn the_ready_line_is_in_the_data_folder_too() {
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
    let said = probe("TCP", &format!("127.0.0.1:{}", open.port), "{}");
    assert!(said.contains("passed"), "{said}");
    let said = probe("TCP", &format!("127.0.0.1:{}", free_port()), "{}");
    assert!(said.contains("failed-now"), "{said}");
    let http = HttpTarget::open(503);
    let said = probe("HTTP", &format!("127.0.0.1:{}", http.port), r#"{"path":"/up"}"#);
    assert!(said.contains("failed") && !said.contains("failed-now"), "{said}");
    assert_eq!(http.asked()[0].line, "GET /up HTTP/1.1");
    let said = probe("TCP", "127.0.0.1:1", r#"{"nonsense":true}"#);
    assert!(said.contains("nonsense"), "{said}");
}

#[test]
fn bundled_plugins_can_be_inspected() {
    let said = run(Command::new(binary()).args(["plugin", "inspect", "MYSQL"]), DEADLINE);
    for word in ["muster:plugin", "0.1.0", "user", "pwd", "cmd"] {
        assert!(said.contains(word), "{word}: {said}");
    }
}

const NEAR: &str = "[[filter]]\nplugin = \"same-cluster-first\"\nservice = \"orders\"\non-fault = \"last\"\n\
                    [[subscriber]]\ncidr = \"10.1.0.0/16\"\nlabels = { cluster = \"HZ\" }\n";

#[test]
fn a_node_explains_what_a_subscriber_sees() {
    let node = Node::with(Config::new().more(NEAR));
    let server = format!("http://127.0.0.1:{}", node.port());
    for (port, more) in [(1, "&clusterName=HZ"), (2, "&clusterName=SH"), (3, "&clusterName=HZ&enabled=false")]
    {
        let target = format!("/nacos/v1/ns/instance?serviceName=orders&ip=10.0.0.7&port={port}{more}");
        node.post(target).ok();
    }
    let explain = |arguments: &[&str]| {
        let common = ["--server", &server];
        run(Command::new(binary()).arg("explain").args(arguments).args(common), DEADLINE)
    };
    let said = explain(&["subscriber", "orders", "10.1.2.3"]);
    for line in [
        "sees           1 of 3",
        "1. clusters    3 left, 0 removed: requested all",
        "2. disabled    2 left, 1 removed",
        "*  10.0.0.7:1  HZ       healthy  shown",
        "   10.0.0.7:2  SH       healthy  out: filter",
        "   10.0.0.7:3  HZ       healthy  out: disabled",
    ] {
        assert!(said.lines().any(|found| found == line), "{line}\nin\n{said}");
    }
    assert!(said.contains("labels cluster=HZ from 10.1.0.0/16"), "{said}");
    // The explanation matches the list that the subscriber receives.
    let list = node.get("/nacos/v1/ns/instance/list?serviceName=orders&clientIP=10.1.2.3").json();
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    assert_eq!(list["hosts"][0]["port"], 1);
    assert!(explain(&["subscriber", "orders", "10.2.2.3"]).contains("sees           2 of 3"));

    let said = explain(&["instance", "orders", "10.0.0.7:3"]);
    assert!(said.contains("lists       not shown: disabled"), "{said}");
    let said = explain(&["instance", "orders", "10.0.0.7:1", "--json"]);
    assert!(said.contains("\"effectiveHealthy\": true"), "{said}");
    let missing = node.get("/nacos/v3/admin/muster/explain/subscriber?serviceName=nobody&ip=10.0.0.1");
    assert_eq!(missing.status, 404);
}

/// Starts a server that sends the same response to every HTTP request. Returns its port.
fn answering(answer: &'static [u8]) -> u16 {
    use std::io::{BufRead, BufReader, Write};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut writer = stream.try_clone().expect("a second handle");
            for _ in BufReader::new(stream).lines().map_while(Result::ok).filter(String::is_empty) {
                // End of a request. The client may have disconnected.
                let _ = writer.write_all(answer);
            }
        }
    });
    port
}

#[test]
fn a_recorded_probe_is_replayed_without_its_target() {
    let folder = TempDir::with_prefix("muster-trace-").expect("a temporary folder");
    let port = answering(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nup");
    let trace = folder.path().join("http.trace");
    let muster = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.arg("plugin").args(arguments);
        let mut process = Process::start(&mut command, None);
        let (status, said) = process.finish(DEADLINE);
        (status.code(), said)
    };
    let file = trace.to_str().expect("a path");
    let target = format!("127.0.0.1:{port}");
    let (code, said) =
        muster(&["record", "HTTP", "--target", &target, "--settings", r#"{"path":"/up"}"#, "--out", file]);
    assert!(code == Some(0) && said.contains("verdict   passed") && said.contains("fetch.send"), "{said}");
    let (code, said) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(0) && said.contains("the same build of HTTP matched the trace"), "{said}");
    let (code, said) = muster(&["run", "HTTP", "--trace", file, "--json"]);
    assert!(code == Some(0) && said.contains("\"outcome\": \"passed\""), "{said}");
    let text = std::fs::read_to_string(&trace).expect("a trace");
    std::fs::write(&trace, text.replace("/up", "/down")).expect("written");
    let (code, said) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(0), "its settings are in the trace too: {said}");
    std::fs::write(
        &trace,
        text.replacen("\"path\":\"/up\",\"timeout-ms\"", "\"path\":\"/else\",\"timeout-ms\"", 1),
    )
    .expect("written");
    let (code, said) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(1) && said.contains("diverged at step 1"), "{said}");
    std::fs::write(&trace, "{}\n{}\n").expect("written");
    let (code, said) = muster(&["replay", "HTTP", file]);
    assert!(code == Some(2) && said.contains("line 1"), "{said}");
}

#[test]
fn fuzzing_finds_no_break_in_a_bundled_plugin() {
    let folder = TempDir::with_prefix("muster-fuzz-").expect("a temporary folder");
    let port = answering(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nup");
    let trace = folder.path().join("http.trace");
    let file = trace.to_str().expect("a path");
    let target = format!("127.0.0.1:{port}");
    run(
        Command::new(binary()).args(["plugin", "record", "HTTP", "--target", &target, "--out", file]),
        DEADLINE,
    );
    let said = run(Command::new(binary()).args(["plugin", "fuzz", "HTTP", file, "--runs", "200"]), DEADLINE);
    assert!(said.contains("no faults, and no dead target passed (seed 1)"), "{said}");
}

#[test]
fn a_plugin_can_be_measured() {
    let said = run(Command::new(binary()).args(["plugin", "bench", "TCP", "--calls", "50"]), DEADLINE);
    for line in ["load: from the compilation cache", "call as on a node", "baseline", "memory per instance"] {
        assert!(said.contains(line), "{line}: {said}");
    }
}
