//! Read-only views of the naming state, for operators, metrics and other registries.

pub(super) mod causes;
pub(super) mod census;
mod checks;
pub(super) mod comparison;
pub(super) mod drain;
pub(super) mod evacuation;
pub(super) mod primary;
pub(super) mod registrations;
mod serving;
pub(super) mod summary;
pub(super) mod view;

use super::Naming;

/// The queries that only read the naming state. They cause no effects, and no step depends on their results.
#[derive(Clone, Copy, Debug)]
pub struct NamingView<'a> {
    naming: &'a Naming,
}

impl Naming {
    /// Returns a view for the queries of operators, metrics and other registries.
    pub const fn view(&self) -> NamingView<'_> {
        NamingView { naming: self }
    }
}
