//! The permission that each API requires. A test compares the table with a running node.

const TABLE: &str = include_str!("permissions.md");

/// One API and its required permission.
#[derive(Clone, Copy, Debug)]
pub struct ApiPermission {
    /// An HTTP method, `ANY`, or `gRPC`.
    pub method: &'static str,
    /// A path without the context path, or a gRPC request type.
    pub target: &'static str,
    /// For example `write configs`.
    pub permission: &'static str,
}

/// Returns all APIs, sorted by path.
pub fn apis() -> impl Iterator<Item = ApiPermission> {
    let cell = |text: &'static str| text.trim().trim_matches('`');
    TABLE.lines().filter_map(move |line| {
        let mut cells = line.strip_prefix("| `")?.split('|');
        Some(ApiPermission {
            method: cell(cells.next()?),
            target: cell(cells.next()?),
            permission: cell(cells.next()?),
        })
    })
}
