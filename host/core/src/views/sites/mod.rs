//! Reports on other sites: the destinations of calls, and the services without a copy.

mod coverage;
mod destination;

pub use coverage::{CoverageGap, GapReason, ServiceEndpoints, find_gaps};
pub use destination::{CallDestination, DestinationReason};
