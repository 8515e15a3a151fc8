//! `examples/probes`: one probe in five languages, built as documented and loaded into a real node.
//!
//! Every language must return the same verdict and message for the same target. A language that fails to
//! build fails the run.

#[path = "probes/chaos.rs"]
mod chaos;
#[path = "probes/projects.rs"]
mod projects;

use muster_tests::lines::{LineScript, LineTarget};
use muster_tests::process::{build_dir, run};
use muster_tests::requests::register_persistent;
use muster_tests::target::BlackHole;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::net::TcpSocket;

const LANGUAGES: [&str; 5] = ["C", "GO", "JAVASCRIPT", "PYTHON", "RUST"];

/// Covers installing all tools and building all probes, which usually takes a quarter of this.
const BUILD_TIMEOUT: Duration = Duration::from_secs(900);

/// Timeout for a change of the target to take effect; takes two seconds on an idle machine.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(60);

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("the root of the repository")
}

/// Builds the probes once and returns the directory of components and manifests.
fn plugin_dir() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(|| {
        let target = build_dir().parent().expect("target/<profile>").to_path_buf();
        let mut build = Command::new(root().join("examples/probes/build"));
        run(build.env("CARGO_TARGET_DIR", &target), BUILD_TIMEOUT);
        target.join("probes/plugins")
    })
}

/// Returns the shared node with all probes. One verdict causes a health transition.
fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(|| {
        let config = Config::new()
            .text("plugins", "directory", &plugin_dir().to_string_lossy())
            .set("health", "rise", "1")
            .set("health", "fall", "1")
            .text("health", "first-delay", "100ms")
            .text("health", "first-spread", "500ms")
            .text("health", "max-interval", "1s")
            .text("health", "timeout", "2s");
        Node::with(config)
    })
}

/// Creates a persistent service checked by the probe in `language`.
#[track_caller]
fn service(name: &str, language: &str, settings: &Value) {
    node().post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
    put_checker(name, language, settings).ok();
}

#[track_caller]
fn put_checker(service: &str, language: &str, settings: &Value) -> muster_tests::Reply {
    let mut checker = settings.clone();
    checker["type"] = format!("LINE-{language}").into();
    let query = format!("serviceName={service}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
    node().put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(&checker.to_string())))
}

/// Returns the actual health of the only instance.
fn healthy(service: &str) -> bool {
    let list = node().get(format!("/nacos/v3/admin/ns/instance/list?serviceName={service}")).data();
    assert_eq!(list.as_array().map(Vec::len), Some(1), "{list}");
    list[0]["healthy"] == true
}

/// Returns the last probe result.
fn last_probe(service: &str, port: u16) -> Value {
    let query = format!("serviceName={service}&ip=127.0.0.1&port={port}");
    node().get(format!("/nacos/v3/admin/muster/explain?{query}")).data()["probe"]["last"].clone()
}

/// Returns the plugin status of the probe in `language`.
fn plugin(language: &str) -> Value {
    let all = node().get("/nacos/v3/admin/muster/plugins").data();
    let name = format!("LINE-{language}");
    let found =
        all.as_array().and_then(|all| all.iter().find(|entry| entry["name"] == name.as_str())).cloned();
    assert!(found.is_some(), "no {name}: {all}");
    found.unwrap_or_default()
}

/// Asserts that no probe has trapped, exceeded its own time limit or returned a fault.
#[track_caller]
fn assert_no_faults() {
    for language in LANGUAGES {
        let plugin = plugin(language);
        assert_eq!((&plugin["state"], &plugin["faults"]), (&json!("ready"), &json!({})), "{plugin}");
    }
}

/// A scenario and the verdict expected from every language.
struct ProbeCase {
    name: &'static str,
    settings: Value,
    script: LineScript,
    verdict: Value,
}

fn case(name: &'static str, settings: Value, script: LineScript, verdict: Value) -> ProbeCase {
    ProbeCase { name, settings, script, verdict }
}

fn passed(response: &str) -> Value {
    json!({"outcome": "passed", "code": "", "message": "", "facts": {"answer": response}})
}

fn verdict(outcome: &str, code: &str, message: &str) -> Value {
    json!({"outcome": outcome, "code": code, "message": message, "facts": {}})
}

/// Returns the cases in which the target accepts the connection.
fn cases() -> Vec<ProbeCase> {
    let defaults = || json!({});
    let mismatch = |word: &str| json!({ "mismatch": word });
    let loading = || LineScript::respond("-LOADING\r\n");
    let mismatch_message = "answered \"-LOADING\"";
    let chunked = LineScript::Respond(vec![b"+PO".to_vec(), b"NG so far\r".to_vec(), b"\nmore\r\n".to_vec()]);
    let long = format!("+PONG{}", "x".repeat(10_000));
    vec![
        case("right", defaults(), LineScript::respond("+PONG\r\n"), passed("+PONG")),
        case("in-pieces", defaults(), chunked, passed("+PONG so far")),
        case("without-end", defaults(), LineScript::respond("+PONG"), passed("+PONG")),
        case("long", defaults(), LineScript::respond(long.clone()), passed(&long[..200])),
        case(
            "own-words",
            json!({"send": "HELO x", "expect": "250"}),
            LineScript::respond("250 y\n"),
            passed("250 y"),
        ),
        case(
            "greeting",
            json!({"send": "", "expect": "220 "}),
            LineScript::Greet(b"220 ready\r\n".to_vec()),
            passed("220 ready"),
        ),
        case("wrong", defaults(), loading(), verdict("failed", "line.mismatch", mismatch_message)),
        case(
            "wrong-now",
            mismatch("failed-now"),
            loading(),
            verdict("failed-now", "line.mismatch", mismatch_message),
        ),
        case(
            "wrong-well",
            mismatch("warning"),
            loading(),
            verdict("warning", "line.mismatch", mismatch_message),
        ),
        case(
            "no-text",
            defaults(),
            LineScript::respond(*b"\xff\0\xc3(\r\r\n"),
            verdict("failed", "line.mismatch", "answered \"???(?\""),
        ),
        case(
            "silent",
            defaults(),
            LineScript::Close,
            verdict("failed", "line.silent", "closed without an answer"),
        ),
        case(
            "reset",
            defaults(),
            LineScript::Reset,
            verdict("failed", "line.broken", "the connection broke"),
        ),
    ]
}

/// Waits until the last probe result matches, ignoring its timestamp.
#[track_caller]
fn wait_verdict(service: &str, port: u16, expected: &Value) {
    eventually(VERDICT_TIMEOUT, || {
        let mut last = last_probe(service, port);
        if let Some(last) = last.as_object_mut() {
            last.remove("time");
        }
        ensure(last == *expected, || format!("{service}: {last}, not {expected}"))
    });
}

#[test]
fn every_language_gives_the_same_verdicts() {
    let targets: Vec<_> =
        cases().into_iter().map(|case| (LineTarget::open(case.script.clone()), case)).collect();
    let service_name =
        |language: &str, case: &ProbeCase| format!("{}-{}", case.name, language.to_lowercase());
    for language in LANGUAGES {
        for (target, case) in &targets {
            service(&service_name(language, case), language, &case.settings);
            register_persistent(node(), &service_name(language, case), target.port, false);
        }
    }
    for language in LANGUAGES {
        for (target, case) in &targets {
            wait_verdict(&service_name(language, case), target.port, &case.verdict);
        }
    }
    for (target, case) in &targets {
        let sent = case.settings["send"].as_str().unwrap_or("PING");
        let received = target.received();
        assert!(received.iter().all(|line| *line == format!("{sent}\r\n")), "{}: {received:?}", case.name);
    }
    assert_no_faults();
}

#[test]
fn every_language_distinguishes_connection_failures() {
    let hole = BlackHole::open();
    // Bound but not listening, so that the port cannot be reassigned.
    let closed = TcpSocket::new_v4().expect("a socket");
    closed.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
    let closed_port = closed.local_addr().expect("bound").port();
    let hung = LineTarget::open(LineScript::Hang);
    for language in LANGUAGES {
        let service_name = |scenario: &str| format!("{scenario}-{}", language.to_lowercase());
        for (scenario, port) in [("refused", closed_port), ("hole", hole.port), ("hung", hung.port)] {
            let settings = if scenario == "hole" { json!({"connect-timeout": 300}) } else { json!({}) };
            service(&service_name(scenario), language, &settings);
            register_persistent(node(), &service_name(scenario), port, false);
        }
    }
    for language in LANGUAGES {
        let service_name = |scenario: &str| format!("{scenario}-{}", language.to_lowercase());
        let refused = verdict("failed-now", "line.refused", "connection refused");
        wait_verdict(&service_name("refused"), closed_port, &refused);
        wait_verdict(
            &service_name("hole"),
            hole.port,
            &verdict("failed", "line.timed-out", "no connection in time"),
        );
        // The node times the probe out, so the plugin needs no timer of its own.
        eventually(VERDICT_TIMEOUT, || {
            let last = last_probe(&service_name("hung"), hung.port);
            ensure(last["outcome"] == "failed" && last["code"] == "timed-out", || {
                format!("{language}: {last}")
            })
        });
    }
    assert_no_faults();
}

#[test]
fn instance_health_follows_the_target_response() {
    let target = LineTarget::open(LineScript::respond("+PONG\r\n"));
    let service_name = |language: &str| format!("turning-{}", language.to_lowercase());
    let wait_all_health = |expected: bool| {
        for language in LANGUAGES {
            let state = || format!("{language}: {}", last_probe(&service_name(language), target.port));
            eventually(VERDICT_TIMEOUT, || ensure(healthy(&service_name(language)) == expected, state));
        }
    };
    for language in LANGUAGES {
        service(&service_name(language), language, &json!({}));
        register_persistent(node(), &service_name(language), target.port, false);
    }
    wait_all_health(true);
    target.set_script(LineScript::respond("-MASTERDOWN\r\n"));
    wait_all_health(false);
    target.set_script(LineScript::respond("+PONG\r\n"));
    wait_all_health(true);
    assert_no_faults();
}

#[test]
fn every_language_validates_its_settings() {
    for language in LANGUAGES {
        let name = format!("strict-{}", language.to_lowercase());
        service(&name, language, &json!({}));
        for (settings, message) in [
            // Rejected by the probe.
            (json!({"expect": ""}), "must not be empty"),
            (json!({"send": "two\nlines"}), "must be one line of printable ASCII"),
            (json!({"expect": "größer"}), "must be one line of printable ASCII"),
            // Rejected by the node, from the probe's settings schema.
            (json!({"mismatch": "fine"}), "failed-now"),
            (json!({"connect-timeout": 0}), "60000"),
            (json!({"exepct": "x"}), "exepct"),
        ] {
            let reply = put_checker(&name, language, &settings);
            let refused = reply.status == 400 && reply.body.contains(message);
            assert!(refused, "{language} {settings}: {} {}", reply.status, reply.body);
        }
    }
}

#[test]
fn component_imports_match_the_documentation() {
    for language in LANGUAGES {
        let plugin = plugin(language);
        let imports = plugin["inspection"]["imports"].as_array().cloned().unwrap_or_default();
        let wasi =
            imports.iter().filter(|import| import.as_str().is_some_and(|name| name.starts_with("wasi:")));
        assert_eq!(wasi.count() == 0, language == "C", "{language}: {imports:?}");
        assert!(
            imports
                .iter()
                .filter_map(|import| import.as_str())
                .any(|import| import.starts_with("muster:plugin/dial@0.1.")),
            "{language}: {imports:?}"
        );
        let settings = plugin["settings"].as_array().cloned().unwrap_or_default();
        let keys: Vec<_> = settings.iter().filter_map(|setting| setting["key"].as_str()).collect();
        assert_eq!(keys, ["send", "expect", "mismatch", "connect-timeout"], "{language}");
    }
}
