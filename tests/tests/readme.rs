//! Runs the commands of the READMEs against new nodes. `tests/README.md` describes the markup.

mod pages;

use pages::{blocks, root, run_page, sessions};

const README: &str = "README.md";
const CHINESE_README: &str = "host/docs/README.zh-CN.md";

/// Returns a script that runs `commands`, and fails unless they print exactly the lines of `shown`.
///
/// Spacing and the order of lines are ignored, because both depend on the ports that a session gets.
fn with_comparison(commands: &str, shown: &str) -> String {
    format!(
        "cat > shown.log << 'SHOWN'\n{shown}SHOWN\n\
         (set +x; exec > printed.log 2>&1\n{commands})\n\
         diff <(tr -s ' ' < shown.log | sort) <(tr -s ' ' < printed.log | sort)\n"
    )
}

/// Runs the README's session with this setup. Each `text` block is the output of the block before it.
fn run_and_compare(setup: &str) {
    let mut session = sessions(README).into_iter().find(|session| session.setup == setup).expect("a session");
    let mut blocks = blocks(README);
    blocks.retain(|block| block.session.as_ref().is_some_and(|(_, name)| name == setup));
    let examples: Vec<_> = blocks.windows(2).filter(|pair| pair[1].language == "text").collect();
    assert!(!examples.is_empty(), "the session {setup} shows no output");
    for pair in examples {
        let commands = &pair[0].text;
        assert_eq!(session.commands.matches(commands).count(), 1, "must run once: {commands}");
        session.commands = session.commands.replace(commands, &with_comparison(commands, &pair[1].text));
    }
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
