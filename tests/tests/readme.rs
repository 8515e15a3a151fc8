//! Runs the commands of the READMEs against new nodes. `tests/README.md` describes the markup.

mod pages;

use pages::output::Comparison;
use pages::{blocks, root, run_page, sessions};

const README: &str = "README.md";
const CHINESE_README: &str = "host/docs/README.zh-CN.md";

/// Runs the README's session with this setup. Each `text` block is the whole output of the block before it.
fn run_and_compare(setup: &str) {
    let mut session = sessions(README).into_iter().find(|session| session.setup == setup).expect("a session");
    assert!(session.steps.iter().any(|step| step.shown.is_some()), "the session {setup} shows no output");
    session.comparison = Comparison::Whole;
    session.run();
}

/// Needs only the binary and `examples/`, so it also tests packaged binaries.
#[test]
fn readme_tour_works() {
    run_and_compare("example");
}

#[test]
fn readme_plugin_works() {
    run_and_compare("cluster");
}

#[test]
fn output_that_differs_from_a_page_is_detected() {
    let printed = "health  unhealthy\nchecked 1.2 s ago by 4f2a\n";
    for (comparison, shown, differences) in [
        (Comparison::Whole, "checked 1.2 s ago by 4f2a\nhealth unhealthy", 0),
        (Comparison::Whole, "checked 1.3 s ago by 4f2a\nhealth unhealthy", 2),
        (Comparison::Whole, "health unhealthy", 1),
        (Comparison::Excerpt, "checked 88 ms ago by c801\n…", 0),
        (Comparison::Excerpt, "checked … by …", 0),
        (Comparison::Excerpt, "checked … ago", 1),
        (Comparison::Excerpt, "health healthy", 1),
        (Comparison::Excerpt, "health unhealthy\nhealth unhealthy", 1),
    ] {
        assert_eq!(comparison.differences(shown, printed).len(), differences, "{shown}");
    }
}

#[test]
fn readme_has_no_untested_session() {
    let setups: Vec<_> = sessions(README).into_iter().map(|session| session.setup).collect();
    assert_eq!(setups, ["example", "cluster"]);
}

#[test]
fn readme_shows_the_settings_of_the_example() {
    let shown = blocks(README).into_iter().find(|block| block.language == "toml").expect("the settings");
    let file = std::fs::read_to_string(root().join("examples/standalone/muster.toml")).expect("the example");
    let parse = |text: &str| text.parse::<toml::Table>().expect("valid TOML");
    assert_eq!(parse(&shown.text), parse(&file));
}

#[test]
fn chinese_readme_has_the_same_examples() {
    // The first block has translated comments.
    let examples = |page: &str| blocks(page).into_iter().skip(1).map(|block| block.text).collect::<Vec<_>>();
    assert_eq!(examples(CHINESE_README), examples(README));
}

#[test]
fn standalone_example_works() {
    run_page("examples/standalone/README.md");
}

#[test]
fn three_nodes_example_works() {
    run_page("examples/three-nodes/README.md");
}

#[test]
fn two_sites_example_works() {
    run_page("examples/two-sites/README.md");
}
