//! `muster probe run`: its timeout, simulated faults, the state and other ports.

use crate::DEADLINE;
use muster_tests::node::binary;
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use serde_json::{Value, json};
use std::process::Command;

fn probe_run(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    let (status, output) =
        Process::start(command.args(["probe", "run"]).args(arguments), None).finish(DEADLINE);
    (status.code(), output)
}

fn run_script(settings: &Value, arguments: &[&str]) -> Value {
    let common = ["SCRIPT", "--deadline", "30s", "--output", "json", "--settings", &settings.to_string()];
    let (_, output) = probe_run(&[&common, arguments].concat());
    serde_json::from_str(&output).expect(&output)
}

#[test]
fn the_faults_of_a_plugin_are_those_in_the_manual_with_the_timeout_of_a_node() {
    let (code, output) = probe_run(&["HTTP", "--faults"]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("no response within 3000 ms"), "{output}");
    let page = include_str!("../../../host/docs/reference/plugin-tools.md");
    assert!(page.contains(output.trim()), "{output}");
}

#[test]
fn faults_show_that_a_script_passes_an_error_page() {
    let target = HttpTarget::open(200);
    target.set_body("DOWN");
    let settings = json!({"script": r#"!http_get("/").body.contains("DOWN")"#});
    let output = run_script(&settings, &["--faults", "--target", &format!("127.0.0.1:{}", target.port)]);
    let verdicts: Vec<_> = output["faults"].as_array().unwrap().iter().map(|row| &row["verdict"]).collect();
    assert_eq!(verdicts[..5], ["failed-now", "failed", "passed", "passed", "failed"], "{output}");
    assert_eq!((&output["verdict"], target.requests().len()), (&json!("failed"), 1));
}

#[test]
fn a_run_takes_metadata_ports_and_the_state_of_the_one_before() {
    let management = HttpTarget::open(200);
    let script = r#"use_port(target().metadata.admin); let n = http_get("/").json; previous("n", n) != n"#;
    let settings = json!({"script": script, "ports": [management.port]});
    let metadata = format!("admin={}", management.port);
    let mut state = String::new();
    let verdicts = ["1", "2", "2"].map(|counter| {
        management.set_body(counter);
        let output =
            run_script(&settings, &["--target", "127.0.0.1:1", "--metadata", &metadata, "--state", &state]);
        state = output["state"].as_str().unwrap_or_else(|| panic!("no state in {output}")).to_owned();
        output["verdict"].clone()
    });
    assert_eq!(verdicts[1..], ["passed", "failed"]);
}
