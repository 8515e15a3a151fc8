//! Checks these properties of commands that change something, and of Nacos's write routes:
//!
//! 1. Success means that the named effect holds, at every member.
//! 2. Running it again changes nothing more: it writes no row, ends no login and pushes nothing.
//! 3. With a misspelt name, it does not claim to have changed that object.
//! 4. With another namespace, it touches nothing in this one.
//!
//! The rows are in `tests/effects`. `ROWS=TEXT,TEXT` runs only those whose step contains one of the texts.

mod observer;
mod properties;
mod steps;
mod table;

use muster_tests::cli::muster;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::observe::wait_all_up;
use muster_tests::{Cluster, Config, Node, Stopwatch};
use steps::Site;
use table::{Row, Table};
use tempfile::TempDir;

#[test]
fn commands_have_their_effect_and_are_safe_to_repeat() {
    let table = Table::read("commands");
    table.assert_covers(&commands());
    let check = |member_count: usize, rows: Vec<&Row>| {
        let cluster = Cluster::start_direct_with(member_count, |config| table.configure(config));
        wait_all_up(&cluster);
        check_rows(&rows, cluster.all().collect());
    };
    let (of_members, others): (_, Vec<_>) = table.rows.iter().partition(|row| row.changes_members());
    // The rows of a cluster run in turn, so two clusters halve the time.
    let (namespaced, global) = others.into_iter().partition(|row| row.run.contains("{ns}"));
    std::thread::scope(|scope| {
        scope.spawn(|| check(3, namespaced));
        check(3, global);
        // Three must remain once a member is lost.
        check(4, of_members);
    });
}

#[test]
fn write_routes_of_nacos_have_their_effect_and_are_safe_to_repeat() {
    let table = Table::read("routes");
    let node = Node::with(table.configure(Config::new()));
    table.assert_covers(&write_routes(&node));
    check_rows(&Vec::from_iter(&table.rows), vec![&node]);
}

fn check_rows(rows: &[&Row], members: Vec<&Node>) {
    bootstrap_admin(members[0]);
    let site = Site::new(UserSession::admin(members[0]).token, members);
    let filter = std::env::var_os("ROWS").unwrap_or_default();
    let is_selected = |run: &str| filter.to_string_lossy().split(',').any(|text| run.contains(text));
    let rows = rows.iter().enumerate().filter(|(_, row)| is_selected(&row.run));
    let mut failed = Vec::new();
    for (number, row) in rows {
        let clock = Stopwatch::start();
        let violations = properties::check(&site, row, number);
        eprintln!("{:.1?} {}", clock.elapsed(), row.run);
        violations.iter().for_each(|violation| eprintln!("  property {violation}"));
        failed.extend((!violations.is_empty()).then_some(&row.run));
    }
    assert!(failed.is_empty(), "these rows violate a property: {failed:#?}");
}

/// Returns the commands of the binary, such as `config set`, from its man pages.
fn commands() -> Vec<String> {
    let directory = TempDir::new().expect("a temporary directory");
    let (code, output) = muster(&["man", &directory.path().to_string_lossy()]);
    assert_eq!(code, Some(0), "{output}");
    let files = std::fs::read_dir(directory.path()).expect("the pages");
    let pages = files.map(|file| std::fs::read_to_string(file.expect("an entry").path()).expect("a page"));
    let name = |page: String| {
        let (_, synopsis) = page.split_once(".SH SYNOPSIS\n\\fBmuster ").expect("a synopsis");
        synopsis.split_once("\\fR").expect("a name").0.replace("\\-", "-")
    };
    pages.filter(|page| !page.contains(".SH SUBCOMMANDS")).map(name).collect()
}

/// Returns the routes of Nacos that need a write permission, or have a method that writes.
fn write_routes(node: &Node) -> Vec<String> {
    let routes = node.get("/nacos/v3/admin/muster/access/rights").data();
    let routes = routes.as_array().expect("routes").iter().filter_map(|route| {
        let [method, path, right] = ["method", "path", "right"].map(|key| route[key].as_str().expect("text"));
        let writes = right.starts_with("write") || !matches!(method, "GET" | "ANY" | "gRPC");
        (writes && !path.starts_with("/v3/admin/muster/")).then(|| format!("{method} {path}"))
    });
    routes.collect()
}
