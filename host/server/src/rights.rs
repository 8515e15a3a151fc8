//! Every API of a node with the right that it needs, as the manual lists them; a test holds that against what a node answers.

const TABLE: &str = include_str!("../RIGHTS.md");

/// One of them.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// a method of HTTP, `ANY`, or `gRPC`
    pub asked: &'static str,
    /// a path without the context path, or the type of a request
    pub what: &'static str,
    /// such as `write configs`
    pub right: &'static str,
}

/// All of them, by path.
pub fn apis() -> impl Iterator<Item = Api> {
    let cell = |text: &'static str| text.trim().trim_matches('`');
    TABLE.lines().filter_map(move |line| {
        let mut cells = line.strip_prefix("| `")?.split('|');
        Some(Api { asked: cell(cells.next()?), what: cell(cells.next()?), right: cell(cells.next()?) })
    })
}
