//! Runs the commands of the READMEs against new nodes. [`pages`] describes the markup.

mod pages;

use pages::run_page;

#[test]
fn readme_tour_works() {
    run_page("README.md");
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
