//! Checks that pass with a warning.

use super::*;

fn node(metadata: &[(&str, &str)]) -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    let metadata = metadata.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    node.propose(Command::CreateService {
        service: web(),
        metadata: ServiceMetadata { metadata, ..ServiceMetadata::default() },
    });
    node.register_persistent(Instance { ephemeral: false, ..Instance::new(IP, 80) });
    node
}

/// Completes a probe, and returns the published warning and the number of targets with one.
fn warning_after(node: &mut TestNode, outcome: Outcome) -> (Option<String>, usize) {
    run_until_probe(node);
    node.report(outcome);
    let seen = node.published[&web()].instances[0].metadata.get("muster.warning").map(str::to_owned);
    (seen, node.naming.view().counters().warned.first().map_or(0, |(_, count)| *count))
}

#[test]
fn warning_is_cleared_after_three_verdicts_without_one() {
    let mut node = node(&[]);
    assert_eq!(warning_after(&mut node, Outcome::Passed), (None, 0));
    assert_eq!(warning_after(&mut node, Outcome::Warning), (None, 1));
    assert!(node.listed()[0].1, "a warning does not change health");
    let after = [Outcome::Passed, Outcome::Inconclusive, Outcome::Passed, Outcome::Passed];
    assert_eq!(after.map(|outcome| warning_after(&mut node, outcome).1), [1, 1, 1, 0]);
    warning_after(&mut node, Outcome::Warning);
    node.propose(Command::DeregisterInstance { service: web(), address: at(80).address() });
    assert_eq!(node.naming.view().counters().warned, []);
}

#[test]
fn warning_is_published_if_the_service_opts_in() {
    let mut node = node(&[("muster.warnings", "true")]);
    let code = Some("test".to_owned());
    assert_eq!(warning_after(&mut node, Outcome::Warning), (code.clone(), 1));
    assert_eq!(warning_after(&mut node, Outcome::Passed), (code.clone(), 1));
    assert_eq!(warning_after(&mut node, Outcome::Passed), (code, 1));
    assert_eq!(warning_after(&mut node, Outcome::Passed), (None, 0));
}
