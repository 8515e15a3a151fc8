//! Read-only views of the naming state, for operators, metrics and other registries.

pub(super) mod causes;
pub(super) mod census;
pub(super) mod comparison;
pub(super) mod drain;
pub(super) mod evacuation;
pub(super) mod primary;
pub(super) mod registrations;
mod serving;
pub(super) mod summary;
pub(super) mod view;
