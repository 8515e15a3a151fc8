//! How health checks are configured: bindings, named checks, rules and timing.
//!
//! [`naming`](crate::naming) runs the checks, in its module `checks`.

pub mod check_binding;
pub mod check_profile;
pub mod check_timing;
pub mod health;
pub(crate) mod ignored_settings;
pub mod named_check;
pub(crate) mod own_verdicts;
