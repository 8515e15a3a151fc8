//! Warnings about likely mistakes in scripts, and the ways by which they reach the author.

use crate::script_checks::{DEADLINE, config, probe, register};
use muster_tests::Node;
use muster_tests::login::run_cli;
use muster_tests::node::binary;
use muster_tests::process::{cache_dir, run};
use muster_tests::target::HttpTarget;
use serde_json::Value;
use std::process::Command;

const BODY: &str = r#"{"status":"DOWN","ok":false,"used":"1000","limit":"900","free":5,"total":100}"#;

/// Returns the warnings of a test: first those about the script's text, then that of its probe.
pub(crate) fn warnings(test: &Value) -> Vec<&str> {
    let all = test["warnings"].as_array().into_iter().flatten();
    all.chain([&test["result"]["facts"]["likely-mistake"]]).filter_map(Value::as_str).collect()
}

/// Asserts that each script passes a server that is down, with only the given warning, or none for "".
fn assert_warnings(cases: &[(&str, &str)]) {
    let node = Node::with(config());
    let target = HttpTarget::open(503);
    target.set_body(BODY);
    let instance = register(&node, target.port);
    for (script, expected) in cases {
        let test =
            probe(&node, &instance, &format!("let p = http_get(`/`); let j = p.json;\n{script}\npassed()"));
        let is_expected = match warnings(&test)[..] {
            [] => expected.is_empty(),
            [only] => !expected.is_empty() && only.starts_with(&format!("line 2: {expected}")),
            _ => false,
        };
        assert!(is_expected && test["result"]["outcome"] == "passed", "{script}: {test}");
    }
}

#[test]
fn a_likely_mistake_gets_a_warning_with_its_line_and_keeps_its_verdict() {
    assert_warnings(&[
        ("if p.status == `503` { failed() }", "`==` compares a number with a string"),
        ("if j.ok == `false` { failed() }", "`==` compares a bool with a string"),
        ("if j.stauts == `DOWN` { failed() }", "`==` compares a missing value with a string"),
        ("if j.used > j.limit { failed() }", "`>` orders strings alphabetically"),
        ("if j.used > `2000` { failed() }", "`>` orders strings alphabetically"),
        ("let share = (j.total - j.free) / j.total;\nif share > 0.9 { failed() }", "`/` drops the fraction"),
        ("if 95 / j.total * 100 > 90 { failed() }", "`/` drops the fraction"),
        ("if !j.ok { warning(`x`) }", "warning() has no effect"),
        ("try { 1 / 0 } catch { inconclusive(`x`) }", "inconclusive() has no effect"),
        ("true || warning(`x`);", "warning() is no condition"),
        ("p.status == 200;", "this condition has no effect"),
        ("p.status == 200 && j.ok;", "this condition has no effect"),
        ("p.body.contains(`UP`);", "this condition has no effect"),
        ("fn up(j) { if !j.ok { return false; } true } up(j);", "the result of up() is dropped"),
        ("if j.ok { throw `down`; }", "`throw` makes the probe inconclusive"),
        ("if j.ok { exit(2); }", "a string or number is no verdict"),
        ("if j.ok { return `CRITICAL`; }", "a string or number is no verdict"),
        ("if j.ok { failed(`status ` + p.code) }", "a response has no property code"),
        (r"connect().send(`PASS ${secret()}\r\n`);", "in backticks"),
        (r"let line = `PING\n`; connect().send(line);", "in backticks"),
        ("let n = secret().to_blob().len();", "this is the length of the placeholder"),
        (
            "fn size(text) { text.len }\nlet n = size(`u:${secret()}`);",
            "this is the length of the placeholder",
        ),
    ]);
}

#[test]
fn similar_scripts_that_are_right_get_no_warning() {
    let scripts = [
        "if j.error != () || (j.error ?? ``) == `x` || j.free != 5.0 { failed() }",
        "if `2025-01-02` < `2025-01-01` || j.used.parse_int() < 900 { failed() }",
        "if j.free * 100 / j.total > 90 || j.free.to_float() / j.total > 0.9 { failed() }",
        "if p.status / 100 * 100 != 500 { false }",
        "p.status == 503 || failed();",
        "if previous(`n`, 5) == 5 { failed() }",
        "fn check(j) { if j.ok { return failed(); } passed() } check(j);",
        "fn name() { return `x`; } try { throw `x` } catch { fact(name(), 1) }",
        "for p in [j] { fact(`a`, p.free) } let p = j; fact(`b`, p.free);",
        r#"if p.body.matches(`\r\n`) { connect().send(`{"a":"\r\n"}` + "\r\n") }"#,
        "let n = sha256(secret()).len() + http_post(`/`, secret()).body.len();",
    ];
    assert_warnings(&scripts.map(|script| (script, "")));
}

#[test]
fn every_command_that_sets_or_runs_a_script_prints_its_warnings_once() {
    let script = "warning(`x`);\n1 != `1`";
    let node = Node::with(config());
    let target = HttpTarget::open(200);
    register(&node, target.port);
    let write = |name: &str, text: &str| {
        let path = node.directory().join(name);
        std::fs::write(&path, text).expect("written");
        path.to_string_lossy().into_owned()
    };
    let file = write("s.rhai", script);
    let check = "type = 'SCRIPT'\nscript-file = 's.rhai'";
    let service = write("s.toml", &format!("[[service]]\nname = 's'\n[[service.check]]\n{check}"));
    let binding = write("b.toml", &format!("[[binding]]\nservice = 's'\ninstances = 'all'\n{check}"));
    let local = |arguments: &[&str]| {
        run(Command::new(binary()).env("XDG_CACHE_HOME", cache_dir()).args(arguments), DEADLINE)
    };
    let address = format!("127.0.0.1:{}", target.port);
    let on_node =
        |command: &str, file: &str| run_cli(&node, &command.split(' ').chain([file]).collect::<Vec<_>>());
    for output in [
        local(&["probe", "run", "SCRIPT", "--script", &file, "--target", &address, "--deadline", "30s"]),
        on_node("service check s SCRIPT --dry-run --script", &file),
        on_node("check bind SCRIPT --service s --instances all --dry-run --script", &file),
        on_node("apply --dry-run --exit-code", &binding),
        on_node("apply --dry-run --exit-code", &service),
    ] {
        let counts =
            ["line 1: warning() has no", "line 2: `!=` compares"].map(|text| output.matches(text).count());
        assert_eq!(counts, [1, 1], "{output}");
    }
    // These probe only briefly, so a busy machine may miss the second warning.
    for output in [on_node("apply", &service), on_node("service check s SCRIPT --script", &file)] {
        assert_eq!(output.matches("line 1: warning() has no").count(), 1, "{output}");
    }
}
