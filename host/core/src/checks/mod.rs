//! How health checks are configured: which check an instance has, and with which timing.
//!
//! A check can come from three places. A service cluster can have its *own* check, as in Nacos. A *binding*
//! is a stored rule that applies a check to a scope of services. A *named check* is defined in the node's
//! settings, and a *rule* of the settings selects it. A *profile* is the set of intervals and thresholds that
//! a check runs with.
//!
//! - `health.rs` has the rules of the settings, and chooses among the three places. It also has the
//!   arithmetic of verdicts: `rise` and `fall`, the majority of second opinions, and the next interval.
//! - `check_binding.rs` has the scope, the options and the stored row of a binding.
//! - `named_check.rs` has the named checks, and `SelectedCheck`, which is the result of the choice.
//! - `check_timing.rs` reads the interval, timeout and thresholds that a check sets in its own metadata.
//! - `check_profile.rs` combines the rules and that metadata into the final profile.
//! - `ignored_settings.rs` warns of settings that a bundled check accepts and ignores.
//! - `own_verdicts.rs` decides which of its own verdicts a disconnected member applies to its lists.
//!
//! Nothing here schedules a probe. [`naming`](crate::naming) runs the checks, in its module `checks`, and
//! [`verdicts`](crate::verdicts) has the types of their results.

pub mod check_binding;
pub mod check_profile;
pub mod check_timing;
pub mod health;
pub(crate) mod ignored_settings;
pub mod named_check;
pub(crate) mod own_verdicts;
