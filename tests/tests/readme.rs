//! Runs the commands of the READMEs against new nodes. `tests/README.md` describes the markup.

mod pages;

use pages::{run_page, sessions};

/// Needs only the binary, so it also tests packaged ones.
#[test]
fn readme_tour_works() {
    sessions("README.md")[0].run();
}

#[test]
fn readme_plugin_works() {
    for session in &sessions("README.md")[1..] {
        session.run();
    }
}

#[test]
fn chinese_readme_tour_works() {
    run_page("host/docs/README.zh-CN.md");
}

#[test]
fn standalone_example_works() {
    run_page("examples/standalone/README.md");
}

#[test]
fn three_nodes_example_works() {
    run_page("examples/three-nodes/README.md");
}
