//! The read-only view of the routes that request handlers get.

use muster_base::tally::Tallied;
use muster_core::access::Right;

/// Classes of statuses, as metrics call them.
pub const CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

/// How requests to one route went.
pub struct Answered<'a> {
    /// the methods that it takes
    pub method: &'static str,
    /// its pattern, never what a client sent
    pub route: &'a str,
    /// by [`CLASSES`]
    pub tallied: Tallied<{ CLASSES.len() }>,
}

/// The generation of the API: names, truth values and required parameters differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// grouped names, loose truth values
    V1,
    /// bare names with a separate group
    V2,
    /// as v2
    V3,
}

/// Lists the routes of a server and their statistics.
pub trait RouteCatalog: Sync {
    /// Returns the methods, the path and the required permission of each route.
    fn declared(&self) -> Box<dyn Iterator<Item = (&'static str, &str, Right)> + '_>;

    /// Returns the statistics of the routes that have received a request.
    fn answered(&self) -> Box<dyn Iterator<Item = Answered<'_>> + '_>;
}
