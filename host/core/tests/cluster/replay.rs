//! A seed has the same effects in every process, whatever else runs in it.

use std::collections::BTreeMap;
use std::process::Command;

/// Between them they have every fault of the network, crashes, subscribers and deployments.
const TESTS: [&str; 2] =
    ["deployments_keep_their_rules_under_every_fault", "deployments_keep_their_rules_while_members_restart"];

/// Runs one seed of those tests in a new process, and returns the effects of each.
fn effects(threads: usize) -> BTreeMap<String, Vec<String>> {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(TESTS)
        .args(["--exact", "--show-output", &format!("--test-threads={threads}")])
        .envs([("SEEDS", "2..3"), ("TRACE", "1")])
        .env_remove("RUST_TEST_NOCAPTURE")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let sections = text.split("\n---- ").skip(1).filter_map(|section| section.split_once(" stdout ----"));
    let effects =
        |lines: &str| lines.lines().filter(|line| line.starts_with("at ")).map(Into::into).collect();
    sections.map(|(test, lines)| (test.into(), effects(lines))).collect()
}

#[test]
fn a_seed_has_the_same_effects_in_two_processes() {
    let [first, second] = [1, TESTS.len()].map(effects);
    for test in TESTS {
        assert!(first[test].len() > 1_000, "{test} has printed {} effects", first[test].len());
        first[test].iter().zip(&second[test]).for_each(|(one, other)| assert_eq!(one, other, "{test}"));
        assert_eq!(first[test].len(), second[test].len(), "{test}");
    }
}
