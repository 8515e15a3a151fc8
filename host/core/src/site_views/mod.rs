//! What operators are told about other sites: where calls go, and which services have nowhere to go.

mod coverage;
mod destination;

pub use coverage::{CoverageGap, GapReason, ServiceEndpoints, find_gaps};
pub use destination::{CallDestination, DestinationReason};
