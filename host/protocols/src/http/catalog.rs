//! The read-only view of the routes that request handlers get.

use muster_base::tally::Tallied;
use muster_core::access::Right;

/// Metric labels of the status classes.
pub const CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

/// Statistics of one route.
pub struct Answered<'a> {
    /// The accepted methods.
    pub method: &'static str,
    /// The route's pattern, never a client-supplied path.
    pub route: &'a str,
    /// Statistics by [`CLASSES`].
    pub tallied: Tallied<{ CLASSES.len() }>,
}

/// Version of the Nacos API. Names, booleans and required parameters differ between versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// Grouped names and loose booleans.
    V1,
    /// Plain names with a separate group.
    V2,
    /// Like v2.
    V3,
}

/// Lists the routes of a server and their statistics.
pub trait RouteCatalog: Sync {
    /// Returns the methods, the path and the required permission of each route.
    fn declared(&self) -> Box<dyn Iterator<Item = (&'static str, &str, Right)> + '_>;

    /// Returns the statistics of the routes that have received a request.
    fn answered(&self) -> Box<dyn Iterator<Item = Answered<'_>> + '_>;
}
