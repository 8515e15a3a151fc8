//! Runs `muster plugin check` on plugins that violate a rule, and expects that rule to fail.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers may panic")]

use muster_tests::lines::{LineScript, LineTarget};
use muster_tests::node::binary;
use muster_tests::target::HttpTarget;
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::Command;

/// Returns the failure reason of each check that was not skipped, by name, and whether the command succeeded.
fn check(guest: &str, kind: &str, settings: &str) -> (BTreeMap<String, Option<String>>, bool) {
    let dir = tempfile::tempdir().unwrap();
    let component = dir.path().join("guest.wasm");
    std::fs::write(&component, muster_test_guests::component(guest)).unwrap();
    let name = if guest == "well_behaved" { "good" } else { "guest" };
    let grants = match kind {
        "health-check" if guest == "dials_elsewhere" => "wasi-sockets = true",
        "health-check" if guest == "watches_counter" => "dial = true\nports = \"ports\"",
        "health-check" => "dial = true",
        "event-hook" => "fetch = [\"url\"]",
        "member-lookup" => "fetch = [\"url\"]\nfiles = [\"list\"]",
        _ => "",
    };
    let manifest = format!("[plugin]\nname = \"{name}\"\nkind = \"{kind}\"\n[grants]\n{grants}\n");
    std::fs::write(component.with_extension("toml"), manifest).unwrap();
    let output = Command::new(binary())
        .args(["plugin", "check", "-o", "json", "--settings", settings])
        .arg(&component)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let report: Value = serde_json::from_str(&text).unwrap_or_else(|error| {
        panic!("{error}: {text} {}", String::from_utf8_lossy(&output.stderr));
    });
    assert_eq!(report["ok"], output.status.success(), "{report}");
    let entry = |check: &Value| {
        (check["check"].as_str().unwrap().to_owned(), check["why"].as_str().map(str::to_owned))
    };
    (report["checks"].as_array().unwrap().iter().map(entry).collect(), output.status.success())
}

#[track_caller]
fn assert_violates(guest: &str, kind: &str, settings: &str, rules: &[(&str, &str)]) {
    let (checks, ok) = check(guest, kind, settings);
    assert!(!ok, "{guest}: {checks:?}");
    for (rule, reason) in rules {
        let output = checks.get(*rule).unwrap_or_else(|| panic!("{guest}: no check {rule}: {checks:?}"));
        assert!(output.as_ref().is_some_and(|output| output.contains(reason)), "{guest}: {rule}: {output:?}");
    }
}

#[test]
fn each_rule_detects_a_violating_plugin() {
    assert_violates(
        "forbids:crashing",
        "config-validator",
        "{}",
        &[("inspects", "plugin.trap"), ("broken-rules", "trapped")],
    );
    let health = "health-check";
    assert_violates(
        "does_nothing",
        health,
        "{}",
        &[("closed-port", "passed"), ("describes-settings", "summary")],
    );
    assert_violates(
        "endless_loop",
        health,
        "{}",
        &[("closed-port", "plugin.cpu"), ("honours-deadline", "plugin.cpu")],
    );
    assert_violates("sleeps", health, "{}", &[("honours-deadline", "plugin.deadline")]);
    assert_violates("memory_bomb", health, "{}", &[("noise", "plugin.trap")]);
    assert_violates("hoards_memory", health, "{}", &[("bounded-memory", "memory grew")]);
    assert_violates("panics", health, "{}", &[("target-hangs-up", "plugin.trap")]);
    assert_violates("panics", health, r#"{"what":"trap"}"#, &[("accepts-settings", "trapped")]);
    assert_violates("well_behaved", health, "{}", &[("own-errors", "denied")]);
    assert_violates("dials_elsewhere", health, "{}", &[("own-errors", "denied")]);
    assert_violates("tells_secrets", health, "{}", &[("keeps-secrets", "closed port")]);
    assert_violates("tells_secrets", health, r#"{"what":"log"}"#, &[("keeps-secrets", "closed port")]);
    assert_violates("huge_output", health, "{}", &[("closed-port", "warning"), ("accepts-settings", "")]);
    assert_violates("lies_about_name", health, "{}", &[("loads", "the component is named")]);
    assert_violates("lies_about_schema", health, "{}", &[("loads", "default")]);
    assert_violates("loops_when_described", health, "{}", &[("loads", "describe failed")]);
    assert_violates("asks_for_more", health, "{}", &[("loads", "files")]);
    assert_violates(
        "wrong_indices",
        "push-filter",
        r#"{"what":"twice"}"#,
        &[("many-instances", "plugin.wrong-answer")],
    );
    assert_violates("huge_cookie", "member-lookup", "{}", &[("without-sources", "plugin.output-too-large")]);
}

#[test]
fn each_rule_on_faults_covers_the_later_steps_of_a_recorded_probe() {
    let dir = tempfile::tempdir().unwrap();
    let manifest =
        "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[grants]\ndial = true\nports = \"ports\"\n";
    std::fs::write(dir.path().join("guest.toml"), manifest).unwrap();
    let greeter = LineTarget::open(LineScript::Greet(b"well".to_vec()));
    let monitor = HttpTarget::open(200);
    monitor.set_body("7");
    let plugin = |variant: &str, arguments: &str| {
        let component = muster_test_guests::component(&format!("asks_two_ports:{variant}"));
        std::fs::write(dir.path().join("guest.wasm"), component).unwrap();
        let line = format!(r#"plugin {arguments} guest.wasm --settings {{"ports":"{}"}}"#, monitor.port);
        let output = Command::new(binary()).args(line.split(' ')).current_dir(&dir).output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let target = format!("--target 127.0.0.1:{} --deadline 30s", greeter.port);
    let step = format!("step 3 (GET /varz on port {})", monitor.port);
    let check = "check --trace good.trace";
    for (variant, arguments, expected_code, expected) in [
        ("honest", &*format!("record --out good.trace {target}"), 0, "passed"),
        ("honest", check, 0, "ok      broken-steps"),
        ("unwraps", "check", 0, "skipped broken-steps"),
        ("unwraps", check, 1, &*format!("status 500 at {step} (and 1 more): guest: trapped")),
        ("unwraps", &*format!("run --faults {target}"), 0, "status 500        inconclusive  plugin.trap"),
        ("any-status", check, 0, &*format!("at {step}, it passes despite: status 500\n")),
        ("optional-port", check, 0, &*format!("at {step}, it passes despite: closed port")),
    ] {
        let (code, output) = plugin(variant, arguments);
        assert!(code == Some(expected_code) && output.contains(expected), "{variant}, {arguments}: {output}");
    }
}

#[test]
fn a_listed_port_leads_to_the_mock_and_not_to_a_real_server() {
    let real = LineTarget::open(LineScript::Greet(b"7".to_vec()));
    let settings = format!(r#"{{"what":"{0}","ports":"{0}"}}"#, real.port);
    let (checks, _) = check("watches_counter", "health-check", &settings);
    assert_eq!((&checks["closed-port"], &checks["echo"]), (&None, &None));
}

#[test]
fn satisfied_rules_are_not_reported() {
    let (checks, _) = check("well_behaved", "health-check", "{}");
    for rule in ["closed-port", "honours-deadline", "noise", "replays", "bounded-memory", "refuses-unknown"] {
        assert_eq!(checks[rule], None, "{rule}");
    }
    let (checks, _) = check("watches_clocks", "health-check", "{}");
    assert_eq!(checks["replays"], None, "time and randomness are replayed");
}

#[test]
fn a_hook_must_send_some_kind_of_event() {
    let (checks, _) = check("posts", "event-hook", r#"{"only":"nothing"}"#);
    assert!(checks["sends"].as_ref().is_some_and(|why| why.contains("got no request")), "{checks:?}");
    assert!(!checks.contains_key("dead-endpoint") && !checks.contains_key("server-error"), "{checks:?}");
    let (checks, _) = check("posts", "event-hook", r#"{"only":"service.down"}"#);
    assert_eq!((&checks["sends"], &checks["dead-endpoint"]), (&None, &None));
}

#[test]
fn rules_that_were_not_exercised_are_skipped() {
    let (checks, _) = check("does_nothing", "health-check", "{}");
    for rule in ["noise", "honours-deadline", "own-errors", "refuses-bad"] {
        assert!(!checks.contains_key(rule), "{rule}: {checks:?}");
    }
    let output = Command::new(binary()).args(["plugin", "check", "file"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("skipped dead-endpoint ") && text.contains("file: conforms; "), "{text}");
}

#[test]
fn every_way_to_reach_the_network_can_be_checked() {
    for (guest, kind, rules) in [
        ("dials_elsewhere", "health-check", ["closed-port", "honours-deadline", "noise"]),
        ("sends_datagrams", "health-check", ["closed-port", "noise", "replays"]),
        ("posts", "event-hook", ["sends", "server-error", "replays"]),
    ] {
        let (checks, _) = check(guest, kind, "{}");
        for rule in rules {
            assert_eq!(checks[rule], None, "{guest}: {rule}");
        }
    }
}

#[test]
fn run_needs_the_secret_grant_that_a_node_needs() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("dev.toml");
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let run = |grants: &str| {
        std::fs::write(&config, format!("[secrets]\nprobe = \"made-up\"\n{grants}")).unwrap();
        let args =
            ["plugin", "run", "HTTP", "--target", &closed, "--settings", r#"{"token":"secret:probe"}"#];
        Command::new(binary()).args(args).arg("--config").arg(&config).output().unwrap()
    };
    let refused = run("");
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(2) && message.contains("plugins.grants.HTTP"), "{message}");
    let granted = run("[plugins.grants.HTTP]\nsecrets = [\"probe\"]\n");
    assert!(String::from_utf8_lossy(&granted.stdout).contains(" 1 connection, "), "{granted:?}");
}

#[test]
fn the_bundled_plugins_conform() {
    for (name, settings) in [
        ("TCP", "{}"),
        ("HTTP", "{}"),
        ("HTTP", r#"{"tls":"true"}"#),
        ("MYSQL", r#"{"user":"probe"}"#),
        ("GRPC", "{}"),
        ("GRPC", r#"{"tls":"true"}"#),
        ("TCP", r#"{"send":"ping","expect":"pong"}"#),
        ("HTTP", r#"{"expect-regex":"UP","expect-json":"/status"}"#),
        ("POSTGRES", "{}"),
        ("REDIS", "{}"),
        ("DNS", r#"{"name":"db.test"}"#),
        ("SCRIPT", r#"{"script":"http_get(\"/\").status == 200"}"#),
        ("file", "{}"),
        ("address-server", "{}"),
        ("dns", r#"{"name":"muster.example"}"#),
        ("kubernetes", r#"{"url":"https://127.0.0.1:1","namespace":"infra","service":"muster"}"#),
        ("standalone", "{}"),
        ("webhook", "{}"),
        ("json-schema", "{}"),
        ("same-cluster-first", "{}"),
        ("canary", "{}"),
        ("version-match", "{}"),
        ("subset", r#"{"size":"1"}"#),
    ] {
        let check =
            Command::new(binary()).args(["plugin", "check", name, "--settings", settings]).output().unwrap();
        assert!(check.status.success(), "{}", String::from_utf8_lossy(&check.stdout));
    }
}

/// `chaos` passes on one particular byte from its target and misbehaves on nearly all others.
#[test]
fn fuzzing_finds_crashing_inputs() {
    let dir = tempfile::tempdir().unwrap();
    let (component, trace) = (dir.path().join("chaos.wasm"), dir.path().join("good.trace"));
    std::fs::write(&component, muster_test_guests::component("chaos")).unwrap();
    let manifest = "[plugin]\nname = \"CHAOS\"\nkind = \"health-check\"\n[grants]\ndial = true\n";
    std::fs::write(component.with_extension("toml"), manifest).unwrap();
    let target = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = target.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = target.accept().unwrap();
        std::io::Write::write_all(&mut stream, b"g").unwrap();
    });
    let plugin = |args: &[&str]| {
        let output = Command::new(binary()).arg("plugin").args(args).output().unwrap();
        let output_text =
            [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
        (output.status.code(), output_text.concat())
    };
    let [component, trace] = [&component, &trace].map(|path| path.to_str().unwrap());
    let (code, output_text) = plugin(&["record", component, "--target", &address, "--out", trace]);
    assert_eq!(code, Some(0), "{output_text}");
    server.join().unwrap();
    let (code, output_text) =
        plugin(&["fuzz", component, trace, "--runs", "12", "--seed", "3", "-o", "json"]);
    assert_eq!(code, Some(1), "{output_text}");
    let report: Value =
        serde_json::from_str(&output_text).unwrap_or_else(|error| panic!("{error}: {output_text}"));
    let broken = report["broken"].as_array().unwrap();
    assert!(broken.iter().any(|entry| entry["what"] == "target noise"), "{report}");
    assert!(broken.iter().any(|entry| entry["what"].as_str().unwrap().starts_with("run ")), "{report}");
}
