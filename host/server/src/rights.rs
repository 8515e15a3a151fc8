//! The permission that each API requires, read from the manual. A test compares the table with a running
//! node.

const TABLE: &str = include_str!("../RIGHTS.md");

/// One API and its required permission.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// An HTTP method, `ANY`, or `gRPC`.
    pub asked: &'static str,
    /// A path without the context path, or a gRPC request type.
    pub what: &'static str,
    /// For example `write configs`.
    pub right: &'static str,
}

/// Returns all APIs, sorted by path.
pub fn apis() -> impl Iterator<Item = Api> {
    let cell = |text: &'static str| text.trim().trim_matches('`');
    TABLE.lines().filter_map(move |line| {
        let mut cells = line.strip_prefix("| `")?.split('|');
        Some(Api { asked: cell(cells.next()?), what: cell(cells.next()?), right: cell(cells.next()?) })
    })
}
