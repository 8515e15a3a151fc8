//! The read-only view of the routes that request handlers get.

use crate::request_stats::{RequestStatsSnapshot, RequestTotals};
use muster_core::access::AccessRequirement;

/// Metric labels of the status classes.
pub const STATUS_CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

/// Statistics of one route.
pub struct RouteStats<'a> {
    /// The accepted methods.
    pub method: &'static str,
    /// The route's pattern, never a client-supplied path.
    pub route: &'a str,
    /// Statistics by [`STATUS_CLASSES`].
    pub snapshot: RequestStatsSnapshot<{ STATUS_CLASSES.len() }>,
    /// Totals by status code. All of 2xx count as 200.
    pub statuses: Vec<(u16, RequestTotals)>,
}

/// Version of the Nacos API. Names, booleans and required parameters differ between versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiVersion {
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
    fn requirements(&self) -> Box<dyn Iterator<Item = (&'static str, &str, AccessRequirement)> + '_>;

    /// Returns the statistics of the routes that have received a request.
    fn route_stats(&self) -> Box<dyn Iterator<Item = RouteStats<'_>> + '_>;
}
